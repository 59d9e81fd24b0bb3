"""An instance's end of a link: a session whose client is connected to a router or to a forwarding reader."""

from __future__ import annotations

import asyncio
import logging
import math
import secrets
import time
from collections.abc import Callable, Coroutine
from typing import cast

from aurora_mysql.core._native import Session
from aurora_mysql.core.types import Departure, LinkOptions
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.redo.direct_write import write_through
from aurora_mysql.session.mysql.channel_types import Phase, ProxiedClient
from aurora_mysql.session.mysql.command_runner import CommandRunner
from aurora_mysql.session.mysql.commands import CommandHandler
from aurora_mysql.session.mysql.connection import Connection, ConnectionOwner
from aurora_mysql.session.mysql.login import log_in
from aurora_mysql.session.mysql.protocol.constants import MAX_FRAME
from aurora_mysql.session.routing import link_protocol as link
from aurora_mysql.session.routing.commands import (
    CHANGE_USER,
    LONG_DATA,
    QUERY,
)
from aurora_mysql.session.routing.link_protocol import Request, encode_frame, encode_message
from aurora_mysql.session.routing.read_policy import ReadPolicy
from aurora_mysql.session.routing.request_gate import RequestGate
from aurora_mysql.session.routing.session_reporter import SessionReporter
from aurora_mysql.session.routing.shared_state import IDENTITY
from aurora_mysql.session.routing.state_tracker import create_copy
from aurora_mysql.sql.access.server_modes import check_online

log = logging.getLogger(__name__)

#: Response data is sent before the end of its command once this much has accumulated.
_FLUSH_BYTES = 64 << 10
#: A routed session has one id on all instances. Random ids from this range don't meet those that instances count up.
_FIRST_ROUTED_ID, _ROUTED_IDS = 1 << 30, 1 << 30


class LinkConnection(Connection):
    """Runs the commands that arrive on a link, and reports the session's changes after each of them."""

    is_link = True

    def __init__(self, server: ConnectionOwner, proxied: ProxiedClient, policy: ReadPolicy) -> None:
        super().__init__(server, proxied)
        self._policy, self._services = policy, server.services
        self._decoder = link.FrameDecoder()
        #: These exist from the login to the end of the session.
        self._reporter: SessionReporter | None = None
        self._gate: RequestGate | None = None
        self._tls_details: tuple[str, str] | None = None
        self._is_forwarded = False
        self._output: list[bytes | bytearray] = []
        self._output_bytes = 0
        #: The command that is running, from when it can have effects until its DONE. It is b"" during a login.
        self._running: bytes | None = None
        self._began_s = 0.0
        #: The last frame was a command that the core has run.
        self._may_lend = False
        self._is_reading_file = False

    # -- frames from the front ------------------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._attach(cast(asyncio.Transport, transport))

    def data_received(self, data: bytes) -> None:
        for kind, body in self._decoder.feed(data):
            if self.phase == Phase.CLOSED:
                return
            self._may_lend = False
            if kind == link.COMMAND:
                self._accept_command(Request(*link.decode_message(body)))
            elif kind == link.INPUT:
                super().data_received(body)
            elif kind == link.PING:
                if self.phase != Phase.COMMAND:
                    self._note_login_progress()
                self.send_frame(encode_frame(link.PONG))
            elif kind == link.LOGIN:
                self._begin_login()
            elif kind == link.OPEN:
                self._open_copy(link.Opening(*link.decode_message(body)))
            elif kind == link.SECURE:
                self._tls_details, self._expected = link.decode_message(body), 2
            elif kind == link.ACTIVITY:
                self._show_activity(body)
            elif kind == link.INTERRUPT and self.handler is not None and self._running is not None:
                self.handler.client.ctx.interrupt(whole_connection=False)

    def _begin_login(self) -> None:
        self.connection_id = _FIRST_ROUTED_ID + secrets.randbelow(_ROUTED_IDS)
        while self._services.processes.get(self.connection_id) is not None:
            self.connection_id = _FIRST_ROUTED_ID + secrets.randbelow(_ROUTED_IDS)
        if self.server.is_draining:
            self.phase = Phase.LOGIN  # the front tries the next writer, so this is not a failed handshake
            self.close()
            return
        self._running = b""
        self._greet()
        self._request_input(is_file=False)

    def _handle_first_packet(self, payload: bytes) -> None:
        self.phase = Phase.LOGIN
        self._login = CommandRunner(self)
        self._login.start(log_in(self, payload, self.logged_in))

    def logged_in(self, handler: CommandHandler) -> None:
        super().logged_in(handler)
        self._reporter = SessionReporter(handler, is_forwarded=self._is_forwarded)
        self._gate = RequestGate(self, handler, self._reporter.tracker, self._policy)
        self._reporter.drop_implied_consistency()

    def _open_copy(self, opening: link.Opening) -> None:
        state, counters, is_forwarded = opening
        self.phase = Phase.LOGIN  # no client takes part, so a refusal is not a failed handshake
        try:
            refusal = self.server.connections.connection_opened(self, is_draining=self.server.is_draining)
            if refusal is not None:
                raise refusal
            handler = create_copy(self, state[IDENTITY] or b"", keeps_id=not is_forwarded)
            check_online(self._services, handler.client.ctx)
        except MySQLError as error:
            if is_forwarded and error.errno == ER.CON_COUNT_ERROR:
                self._status["Aurora_fwd_writer_errors_session_limit"] += 1
            self.send_frame(encode_message(link.REFUSED, link.Refusal(error.errno, error.sqlstate, error.message)))
            self.close()
            return
        self._is_forwarded = is_forwarded
        self._status["Aurora_fwd_writer_open_sessions"] += is_forwarded
        if is_forwarded:  # this copy has a connection id of its own, which the logs must introduce
            self._services.connection_events.report_login(handler.client.ctx)
        handler.begin()
        self.logged_in(handler)
        assert self._reporter is not None
        self._reporter.tracker.apply(state, counters)
        self._running = b""
        self._finish_command()

    def _show_activity(self, text: bytes) -> None:
        handler = self.handler
        if handler is None or self.busy:
            return
        handler.mark_idle()
        if text:
            ctx = handler.client.ctx
            ctx.activity.command, ctx.activity.state, ctx.activity.info = (
                "Query",
                "executing on a reader",
                handler.client.decode(text),
            )

    # -- running a command ----------------------------------------------------------------------------------------

    def _accept_command(self, request: Request) -> None:
        assert self._reporter is not None and self._gate is not None, "the front sends commands only to an open session"
        self._reporter.apply(request)
        self.sequence = len(request.payload) // MAX_FRAME + 1 & 0xFF
        self._gate.admit(request)

    def resume[T](self, then: Callable[[T], None], result: T) -> None:
        """Continue a command after a wait by calling `then`, unless the session has ended meanwhile."""
        self.busy = False
        if self.phase == Phase.CLOSED or (self.handler is not None and self.handler.client.ctx.killed):
            self.command_done()
            return
        try:
            then(result)
        except Exception:
            log.exception("connection %d: a routed command failed unexpectedly", self.connection_id)
            self.close()

    def run_command(self, request: Request, error: MySQLError | None = None) -> None:
        assert self.handler is not None
        if self.server.is_draining and self.handler.client.ctx.transaction is None:
            self.close()
            return
        if request.options & link.CONFIRM_START:
            self.send_frame(encode_frame(link.STARTED))
        self._running = request.payload
        self._began_s = time.perf_counter()
        if error is None:
            self.run_here(request.payload)
        elif request.payload[0] != LONG_DATA:  # that command has no response
            self.send_error(error)
        if not self.busy:
            self._finish_command()

    def command_done(self) -> None:
        self._finish_command()
        super().command_done()

    def _finish_command(self) -> None:
        """Send the rest of the response, and DONE."""
        payload, handler, reporter = self._running, self.handler, self._reporter
        if payload is None or handler is None or reporter is None or self.phase != Phase.COMMAND:
            return
        self._running, self._is_reading_file = None, False
        was_native = handler.native.is_in_core
        self.leave_core()  # the report has the state that the command has left
        report = reporter.finish_command(payload, self._began_s)
        self.send_frame(encode_message(link.DONE, report))
        if was_native and not self._is_forwarded:
            self._may_lend = not report.flags & link.CONTINUES_READ_ONLY
            self.loop.call_soon(self._lend_if_due, report.flags)

    def _lend_if_due(self, flags: int) -> None:
        handler, reporter = self.handler, self._reporter
        if handler is None or reporter is None or not self._may_lend or self.phase != Phase.COMMAND:
            return
        self._may_lend = False
        handler.native.lend_link_if_due(lambda: reporter.describe_for_core(flags) if self._decoder.is_empty else None)

    # -- frames to the front --------------------------------------------------------------------------------------

    def write(self, data: bytes | bytearray) -> None:
        """Buffer response packets, so that a short response and its DONE take one system call."""
        if self.phase == Phase.CLOSED or not data:
            return
        if self._unsent:
            data, self._unsent = self._unsent + data, b""
        self._status["Bytes_sent"] += len(data)
        if self.busy and not self._output:
            self.loop.call_soon(self.send_frame)
        self._output.append(data)
        self._output_bytes += len(data)
        if self._output_bytes >= _FLUSH_BYTES:
            self.send_frame()

    def send_frame(self, frame: bytes = b"") -> None:
        """Send the buffered response data, and then `frame`."""
        if self._output:
            frame = b"".join((link.HEADER.pack(self._output_bytes, link.DATA), *self._output, frame))
            self._output, self._output_bytes = [], 0
        if frame and self._transport is not None and self.phase != Phase.CLOSED:
            write_through(self._transport, self._descriptor, frame)

    async def receive(self) -> bytes:
        if not self._is_reading_file:
            is_login = not self._running or self._running[0] == CHANGE_USER
            self._request_input(is_file=not is_login)
        return await super().receive()

    def _request_input(self, *, is_file: bool) -> None:
        self._is_reading_file = is_file
        self.send_frame(encode_message(link.READ, link.InputRequest(self.sequence, is_file)))

    # -- what differs from a client's own connection --------------------------------------------------------------

    @property
    def secure(self) -> bool:
        return self._tls_details is not None or (self.handler is not None and self.handler.client.ctx.client.tls)

    @property
    def tls_details(self) -> tuple[str, str]:
        if self._tls_details is None and self.handler is not None:
            status = self.handler.client.ctx.status
            return str(status.get("Ssl_version", "")), str(status.get("Ssl_cipher", ""))
        return self._tls_details or ("", "")

    def try_lend_socket(self, session: Session, options: LinkOptions | None) -> bool:
        """Lend the socket only between two commands, with the `options` for their reports."""
        return options is not None and super().try_lend_socket(session, options)

    def take_back(self, left: Departure, *, was_lent: bool) -> None:
        """Take over the core's frames, or run a command again that the core has undone while the command waited."""
        if was_lent:
            assert self._reporter is not None
            self._reporter.tracker.skip_native_changes()
            if left.commit is not None or left.failed is not None:
                self.busy, self._running = True, bytes((QUERY,))
            self.resume_after_lending(b"", left.unsent, is_broken=left.is_broken)
            self._decoder.add(left.unread)
            self.loop.call_soon(self.data_received, b"")
            return
        if left.unread:
            self.loop.call_soon(self.resume, self._repeat_command, self._running or b"")
        else:
            self.busy = left.commit is not None or left.failed is not None

    def _leave_worker(self) -> None:
        """Take the socket back if it is lent, so that `_running` is accurate and frames can be sent."""
        self._may_lend = False
        if self._running is None:
            self.leave_core()

    def _repeat_command(self, payload: bytes) -> None:
        self.run_here(payload)
        if not self.busy:
            self._finish_command()

    def start_compression(self) -> None:
        """Do nothing, because the front compresses."""

    def get_idle_timeout_s(self) -> float:
        """Return no timeout for a routed session, which may be busy elsewhere. Its router enforces wait_timeout."""
        if not self._is_forwarded:
            return math.inf
        return float(self._services.variables.global_value("aurora_fwd_writer_idle_timeout"))

    def try_transfer(self, command: bytes | None) -> Coroutine[object, None, None] | None:
        """Decline, because the front opens the session again wherever it is needed."""
        return None

    def handle_kill(self) -> None:
        self._leave_worker()
        if self._running is None and self.handler is not None and not self.handler.client.ctx.killed:
            self.send_frame(encode_frame(link.INTERRUPT))  # the statement may be running on another instance
        super().handle_kill()

    def close(self, error: MySQLError | None = None) -> None:
        if self.phase == Phase.CLOSED:
            return
        self._leave_worker()
        if self._running is not None and error is not None:
            self.send_error(error)
        if self.handler is not None and self.handler.client.ctx.killed:
            self.send_frame(encode_frame(link.KILLED))
        else:
            self.send_frame(encode_frame(link.GOODBYE) if self._running is None else b"")
        super().close()

    def eof_received(self) -> bool:
        """Treat the front's close as COM_QUIT if the session is idle, so that it doesn't count as aborted."""
        if not self.busy:
            self.close()
        return False

    def _end_session(self) -> None:
        if self.handler is not None:
            self._status["Aurora_fwd_writer_open_sessions"] -= self._is_forwarded
            # A routed session ends where its current writer sees it end, and outlives a writer that steps down.
            events = self._services.connection_events
            if not self._is_forwarded:
                is_end = self._services.engine.is_writer and not self.server.is_draining
                (events.adopt if is_end else events.release)(self.handler.client.ctx)
        self._reporter = self._gate = None
        super()._end_session()
