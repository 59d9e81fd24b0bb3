"""Run a client connection's commands on an instance, one at a time, and report their errors."""

from __future__ import annotations

import asyncio
import logging
import sys
from abc import abstractmethod
from collections.abc import Awaitable, Coroutine
from functools import partial
from typing import Any

from aurora_mysql.core._native import Session, StatementIdentity
from aurora_mysql.core.types import Departure, LinkOptions
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.session.eager_tasks import run_eagerly
from aurora_mysql.session.mysql.channel_types import Phase, ProxiedClient
from aurora_mysql.session.mysql.packet_channel import PacketChannel
from aurora_mysql.session.mysql.server_state import ServerState
from aurora_mysql.session.tls import TlsContext
from aurora_mysql.sql.context.quarantine import run_as

log = logging.getLogger(__name__)

#: The error number in the record of a statement whose client disconnected.
_NET_ERROR_ON_WRITE = 1160


class Channel(PacketChannel):
    """A client connection that runs commands. `Connection` adds the session."""

    #: True if the peer is the router or a reader that forwards a client's commands.
    is_link = False

    def __init__(self, server: ServerState, proxied: ProxiedClient | None = None) -> None:
        super().__init__(server.settings, server.services.status, server.handshakes, proxied)
        self.server = server
        self.connection_id = server.services.processes.next_id()
        self._task: asyncio.Task[Any] | None = None
        self._eager = False

    @property
    def tls_context(self) -> TlsContext | None:
        return self.server.tls_context

    # --- implemented by Connection ---

    @abstractmethod
    def command_done(self) -> None: ...
    @abstractmethod
    def _note_failure(self, errno: int) -> None: ...
    @abstractmethod
    def handle_kill(self) -> None: ...

    # --- running commands ---

    def start(self, work: Coroutine[Any, Any, None]) -> None:
        """Run the rest of a command as a task. No other command is processed until it ends."""
        self.busy = True
        self._task = self.loop.create_task(self._run(run_as(StatementIdentity.get_running(), work)))

    def start_eagerly(self, work: Coroutine[Any, Any, None], *, is_short: bool = False) -> None:
        """Run `work` synchronously until it first suspends, unless admission control defers it."""
        steps = run_as(StatementIdentity.get_running(), work)
        if not self.server.admission.try_admit(is_short=is_short):
            self.busy = True
            self.server.admission.defer(partial(self._start_deferred, steps))
            return
        self.busy = self._eager = True
        try:
            self._task = run_eagerly(self.loop, self._run(steps))
        finally:
            self._eager = False

    def _start_deferred(self, work: Awaitable[None]) -> None:
        self._task = run_eagerly(self.loop, self._run(work))

    def defer_response(self) -> None:
        """Mark the connection busy until :meth:`send_deferred` delivers the running command's response."""
        self.busy = True

    def send_deferred(self, outcome: bytes | Exception) -> None:
        """Send a deferred response or error. The next command is processed in a later event loop iteration."""
        self.sequence = 1
        try:
            if isinstance(outcome, bytes):
                self.write(outcome)
            elif isinstance(outcome, MySQLError):
                self.send_error(outcome)
            else:
                self.send_internal_error(outcome)
        finally:
            self.busy = False
            self.command_done()
        if self.phase == Phase.COMMAND and (self._unread_bytes or self._reading_paused):
            self.loop.call_soon(self.process)

    async def _run(self, work: Awaitable[None]) -> None:
        try:
            await work
        except MySQLError as exc:
            self.send_error(exc)
        except ConnectionError:
            self._note_failure(_NET_ERROR_ON_WRITE)
            self.close()
        except Exception:
            self.send_internal_error()
        finally:
            self.busy = False
            self._task = None
            if not self._eager:
                self.command_done()
        if self._eager:
            return  # the caller of start_eagerly() continues
        if self.phase == Phase.COMMAND and (self._unread_bytes or self._reading_paused):
            self.process()

    # --- the native core ---

    @property
    def may_use_core(self) -> bool:
        """True if the core may run the session's commands."""
        return False

    def try_lend_socket(self, session: Session, link: LinkOptions | None) -> bool:
        """Let a thread of the core serve the idle connection until :meth:`take_back`. Raises OSError."""
        if (lendable := self.find_lendable_socket()) is None:
            return False
        session.lend_socket(*lendable, link, b"")
        self.pause_for_lending()
        return True

    def take_back(self, left: Departure, *, was_lent: bool) -> None:
        """Continue where the core has stopped. Commands run in a later event loop iteration."""
        transport, was_waiting = self._transport, self.busy
        self.busy = left.commit is not None or left.failed is not None
        if transport is None or transport.is_closing() or not (was_lent or was_waiting):
            return
        self.resume_after_lending(left.unread, left.unsent, is_broken=left.is_broken, was_paused=was_lent)

    # --- errors ---

    def send_error(self, exc: MySQLError) -> None:
        self._note_failure(exc.errno)
        super().send_error(exc)

    def send_internal_error(self, error: Exception | None = None) -> None:
        """Log an unexpected exception (by default the one being handled) and send the client a generic error."""
        if isinstance(error or sys.exception(), MemoryError):
            log.warning("connection %d: out of memory while running a command", self.connection_id)
            self.send_error(mysql_error(1041))
            return
        log.error("connection %d: command failed unexpectedly", self.connection_id, exc_info=error or True)
        self.send_error(mysql_error(1815, "unexpected failure, see the server's log"))
