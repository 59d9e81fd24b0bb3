"""Refuse a statement that has recently aborted an instance, and tell the core which statement each thread runs.

A panic of the core records the running statement of its thread (see `core/native/src/quarantine/`). The event loop runs
many statements in turn, so a statement is the running one only during the steps of its own coroutine.
"""

from __future__ import annotations

import types
from collections.abc import Awaitable, Callable, Coroutine, Generator, Sequence
from functools import partial
from typing import Any

from aurora_mysql.core._native import StatementIdentity
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.session import SessionContext


def encode_text(text: str) -> bytes:
    """Return the bytes that stand for `text` in an identity. Surrogates in it hold binary data."""
    return text.encode(errors="surrogatepass")


def identify(ctx: SessionContext, text: bytes, values: Sequence[bytes | None] = ()) -> StatementIdentity:
    """Return the identity of a session's statement, which must equal the one that the core computes."""
    return StatementIdentity(encode_text(ctx.database), text, values)


def refuse_if_quarantined() -> None:
    """Raise 1815 if the running statement is in quarantine."""
    statement = StatementIdentity.get_running()
    if statement is not None and (remaining_s := statement.find_refusal_s()):
        raise mysql_error(
            ER.INTERNAL_ERROR, f"this statement has crashed an instance, and is refused for {remaining_s} seconds"
        )


def run_as[T](statement: StatementIdentity | None, work: Coroutine[object, None, T]) -> Awaitable[T]:
    """Return `work` as a part of `statement`."""
    return work if statement is None else _run_steps(statement, work)


def bind_to_running[T](job: Callable[..., T]) -> Callable[..., T]:
    """Return a job for another thread as a part of the statement that is running on this one."""
    statement = StatementIdentity.get_running()
    return job if statement is None else partial(statement.call, job)


@types.coroutine
def _run_steps[T](statement: StatementIdentity, work: Coroutine[object, None, T]) -> Generator[object, None, T]:
    step: Callable[[Any], object] = work.send
    argument: object = None
    while True:
        try:
            awaited = statement.call(step, argument)
        except StopIteration as stop:
            result: T = stop.value
            return result
        finally:
            argument = None  # an exception's traceback holds this frame, which would make a cycle
        try:
            step, argument = work.send, (yield awaited)
        except BaseException as error:
            step, argument = work.throw, error
