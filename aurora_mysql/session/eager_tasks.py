"""Starts a coroutine immediately, and makes it a task only when it first waits.

Most statements of an OLTP session are answered from memory. A task for each costs as much as the answer. So nothing
that runs here may need a current task before its first wait (see engine/time_slice.py).
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Generator


class _Begun:
    """The rest of a coroutine that has been started and now waits for `future`."""

    def __init__(self, work: Coroutine[object, None, None], future: object) -> None:
        self._work, self._future = work, future

    def __await__(self) -> Generator[object]:
        work, waited = self._work, self._future
        while True:
            thrown: BaseException | None = None
            try:
                yield waited  # a task resumes its coroutine only with None
            except BaseException as error:
                thrown = error
            try:
                waited = work.send(None) if thrown is None else work.throw(thrown)
            except StopIteration:
                return


async def _rest(begun: _Begun) -> None:
    await begun


def run_eagerly(loop: asyncio.AbstractEventLoop, work: Coroutine[object, None, None]) -> asyncio.Task[None] | None:
    """Run `work` to its first wait; the task that runs the rest, None when there is no rest.

    `work` must not need a current task before its first wait (asyncio.timeout does: see :func:`ensure_task`).
    """
    try:
        future = work.send(None)
    except StopIteration:
        return None
    return loop.create_task(_rest(_Begun(work, future)))
