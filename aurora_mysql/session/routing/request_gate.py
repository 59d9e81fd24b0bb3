"""Decide whether and when an instance runs a command that has arrived on a link."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from functools import partial
from typing import Protocol

from aurora_mysql.core._native import ends_transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.session.mysql.commands import CommandHandler
from aurora_mysql.session.routing import link_protocol as link
from aurora_mysql.session.routing.commands import (
    get_text,
)
from aurora_mysql.session.routing.link_protocol import Request, encode_frame
from aurora_mysql.session.routing.read_policy import GLOBAL, ReadPolicy
from aurora_mysql.session.routing.state_tracker import StateTracker
from aurora_mysql.sql.context.variables.variable_definitions import READ_CONSISTENCY
from aurora_mysql.sql.executor.classifier import Access

_READER_ACCESS = (Access.READ, Access.BEGIN_READ_ONLY, Access.END)


class GatedConnection(Protocol):
    """The part of `LinkConnection` that its gate uses."""

    loop: asyncio.AbstractEventLoop
    busy: bool

    def send_frame(self, frame: bytes = b"") -> None: ...
    def resume[T](self, then: Callable[[T], None], result: T) -> None: ...
    def run_command(self, request: Request, error: MySQLError | None = None) -> None: ...


class RequestGate:
    """Waits for fresh data, declines what needs the writer, and prepares the statement that a command uses."""

    def __init__(
        self, connection: GatedConnection, handler: CommandHandler, tracker: StateTracker, policy: ReadPolicy
    ) -> None:
        self._connection, self._handler, self._tracker, self._policy = connection, handler, tracker, policy
        self._task: asyncio.Task[object] | None = None

    def admit(self, request: Request) -> None:
        """Run the command now or after a wait, or tell the front why it does not run here."""
        if not request.options & link.ONLY_READ:
            self._prepare_and_run(request)
            return
        ctx, tracker = self._handler.client.ctx, self._tracker
        level = ctx.variables.get(READ_CONSISTENCY) or GLOBAL
        is_end = ctx.transaction is not None and ends_transaction(get_text(request.payload, tracker.find_sql))
        if not is_end and self._policy.must_wait(ctx, level, request.lsn):
            self._connection.busy = True
            self._policy.wait(partial(self._connection.resume, partial(self._check_access, request)))
        else:
            self._check_access(request, bool(request.options & link.NO_WRITER) or not self._policy.is_far_behind(ctx))

    def _check_access(self, request: Request, is_fresh: bool) -> None:
        """Run a command that only reads, or decline it. This follows the wait, so that the catalog is fresh too."""
        handler, tracker = self._handler, self._tracker
        if not is_fresh:
            self._connection.send_frame(encode_frame(link.LAGGING))
        elif (access := self._policy.try_classify(handler, tracker, request.payload)) is not None:
            self._run_if_read(request, access)
        else:
            self._await(self._policy.classify(handler, tracker, request.payload), partial(self._run_if_read, request))

    def _run_if_read(self, request: Request, access: Access) -> None:
        if access in _READER_ACCESS:
            self._prepare_and_run(request, access is Access.READ)
        else:
            self._connection.send_frame(encode_frame(link.NEEDS_WRITER))

    def _prepare_and_run(self, request: Request, is_read: bool = False) -> None:
        self._handler.native.is_replicated_read = is_read
        statement_id = self._tracker.find_unprepared(request.payload)
        if statement_id is None:
            self._connection.run_command(request)
        else:
            self._await(self._try_prepare(statement_id), partial(self._connection.run_command, request))

    async def _try_prepare(self, statement_id: int) -> MySQLError | None:
        try:
            await self._tracker.prepare(statement_id)
        except MySQLError as error:
            return error
        return None

    def _await[T](self, work: Coroutine[object, None, T], then: Callable[[T], None]) -> None:
        """Run `work`, and pass its result to `then` outside the task, because a command must start its own task."""

        def finish(task: asyncio.Task[T]) -> None:
            self._task = None
            self._connection.resume(lambda done: then(done.result()), task)

        self._connection.busy = True
        started = self._connection.loop.create_task(work)
        started.add_done_callback(finish)
        self._task = started
