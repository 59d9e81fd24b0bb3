"""Run a client's commands that must wait, one at a time, and report their errors."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Coroutine
from functools import partial

from aurora_mysql.core._native import StatementIdentity
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.session.eager_tasks import run_eagerly
from aurora_mysql.session.mysql.channel import Channel
from aurora_mysql.session.mysql.channel_types import Phase
from aurora_mysql.sql.context.quarantine import run_as


class CommandRunner:
    """Keeps the connection busy from the start of a login or a command until its response is complete."""

    __slots__ = ("_connection", "_is_eager", "_task")

    def __init__(self, connection: Channel) -> None:
        self._connection = connection
        self._task: asyncio.Task[None] | None = None
        self._is_eager = False

    def start(self, work: Coroutine[object, None, None]) -> None:
        """Run the rest of a command as a task. No other command is processed until it ends."""
        connection = self._connection
        connection.busy = True
        self._task = connection.loop.create_task(self._run(run_as(StatementIdentity.get_running(), work)))

    def start_eagerly(self, work: Coroutine[object, None, None], *, is_short: bool = False) -> None:
        """Run `work` synchronously until it first suspends, unless admission control defers it."""
        connection = self._connection
        steps = run_as(StatementIdentity.get_running(), work)
        if not connection.server.admission.try_admit(is_short=is_short):
            connection.busy = True
            connection.server.admission.defer(partial(self._start_deferred, steps))
            return
        connection.busy = self._is_eager = True
        try:
            self._task = run_eagerly(connection.loop, self._run(steps))
        finally:
            self._is_eager = False

    def _start_deferred(self, work: Awaitable[None]) -> None:
        self._task = run_eagerly(self._connection.loop, self._run(work))

    def defer_response(self) -> None:
        """Mark the connection busy until :meth:`send_deferred` delivers the running command's response."""
        self._connection.busy = True

    def send_deferred(self, outcome: bytes | Exception) -> None:
        """Send a deferred response or error. The next command is processed in a later event loop iteration."""
        connection = self._connection
        connection.begin_deferred_response()
        try:
            if isinstance(outcome, bytes):
                connection.write_response(outcome)
            elif isinstance(outcome, MySQLError):
                connection.send_error(outcome)
            else:
                connection.send_internal_error(outcome)
        finally:
            connection.busy = False
            connection.command_done()
        if connection.phase == Phase.COMMAND and connection.has_pending_input:
            connection.loop.call_soon(connection.process)

    async def _run(self, work: Awaitable[None]) -> None:
        connection = self._connection
        try:
            await work
        except MySQLError as exc:
            connection.send_error(exc)
        except ConnectionError:
            connection.note_failure(ER.NET_ERROR_ON_WRITE)
            connection.close()
        except Exception:
            connection.send_internal_error()
        finally:
            connection.busy = False
            self._task = None
            if not self._is_eager:
                connection.command_done()
        if self._is_eager:
            return  # the caller of start_eagerly() continues
        if connection.phase == Phase.COMMAND and connection.has_pending_input:
            connection.process()
