"""A client connection and its session: greeting, login, command dispatch, KILL and transfer."""

from __future__ import annotations

import asyncio
import logging
import sys
import time
from collections.abc import Callable, Coroutine
from typing import Protocol, cast

from aurora_mysql.core._native import Session, renumber_packets
from aurora_mysql.core.types import Departure, LinkOptions
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.network.firewall import Firewall
from aurora_mysql.session.mysql.auth import new_scramble
from aurora_mysql.session.mysql.channel_types import Phase, ProxiedClient
from aurora_mysql.session.mysql.command_runner import CommandRunner
from aurora_mysql.session.mysql.commands import CommandHandler
from aurora_mysql.session.mysql.login import log_in
from aurora_mysql.session.mysql.multi_statements import Continuation, split_first
from aurora_mysql.session.mysql.packet_channel import LINGER_S, PacketChannel
from aurora_mysql.session.mysql.protocol import server_packets
from aurora_mysql.session.mysql.protocol.client_packets import is_tls_request
from aurora_mysql.session.mysql.protocol.compression import frame_as_client
from aurora_mysql.session.mysql.protocol.constants import CLIENT_SSL, SERVER_CAPABILITIES, STATUS_MORE_RESULTS
from aurora_mysql.session.mysql.protocol.wire import frames
from aurora_mysql.session.mysql.relay import Relay
from aurora_mysql.session.mysql.server_state import ServerState, SessionLimits
from aurora_mysql.session.mysql.session_setup import report_failed_login
from aurora_mysql.session.mysql.session_transfer import RESUME, resume, try_serialize_session
from aurora_mysql.session.mysql.transfer_gate import TransferGate
from aurora_mysql.session.tls import TlsContext
from aurora_mysql.sql.context.variables.variable_definitions import READ_CONSISTENCY
from aurora_mysql.util.addresses import get_local_port

log = logging.getLogger(__name__)

#: The status variable that counts the clients that no security group allowed.
FIREWALL_REFUSALS = "Connection_errors_security_group"


class Forwarding(Protocol):
    """Runs a reader session's writes on the writer. See :class:`aurora_mysql.session.routing.forwarder.Forwarder`."""

    def handle_command(self, payload: bytes) -> None: ...
    def handle_interrupt(self) -> None: ...
    def follow_writer(self) -> None: ...
    def close(self) -> None: ...
    @property
    def in_transaction(self) -> bool: ...
    @property
    def can_transfer(self) -> bool: ...


class Registry(SessionLimits, Protocol):
    """The part of `ConnectionRegistry` that a connection uses."""

    def connection_opened(self, connection: Connection, *, is_draining: bool) -> MySQLError | None: ...
    def session_opened(self, connection: Connection) -> None: ...
    def connection_closed(self, connection: Connection, *, aborted: bool) -> None: ...


class ConnectionOwner(ServerState, Protocol):
    """The part of `SqlServer` that a connection uses."""

    create_forwarder: Callable[[Connection], Forwarding] | None
    firewall: Firewall
    transfer_gate: TransferGate
    is_draining: bool
    is_transferring: bool
    awake_until_s: float
    on_waking: Callable[[], None]

    @property
    def connections(self) -> Registry: ...
    def try_release_session(self, connection: Connection, command: bytes | None = None) -> bool: ...


class Connection(PacketChannel):
    """A client connection on an instance. All methods run on the event loop."""

    #: True if the peer is the router or a reader that forwards a client's commands.
    is_link = False

    def __init__(self, server: ConnectionOwner, proxied: ProxiedClient | None = None) -> None:
        super().__init__(server.settings, server.services.status, server.handshakes, proxied)
        self.server = server
        self.connection_id = server.services.processes.next_id()
        #: Runs the login. Like `handler`, it refers to this connection, so the end of the session drops it.
        self._login: CommandRunner | None = None
        self.handler: CommandHandler | None = None
        self.forwarder: Forwarding | None = None
        self._may_log_in = True
        #: Set while a command with several statements runs.
        self._continuation: Continuation | None = None
        #: The status flag for the running statement's response if another statement follows, and otherwise 0.
        self.more_results = 0

    @property
    def tls_context(self) -> TlsContext | None:
        return self.server.tls_context

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        transport = cast(asyncio.Transport, transport)
        self._attach(transport, has_keepalive=self._proxied is None)
        firewall = self.server.firewall
        port = self._find_dialled_port(transport)
        self.dialled_port = port or 0
        if port is None or firewall.is_allowed(self.peer_host, port):
            self._greet()
            return
        self._may_log_in = False

        def decide(is_transfer: bool) -> None:
            if is_transfer:
                self._greet()
                return
            self._status[FIREWALL_REFUSALS] += 1
            firewall.log_refusal(self.peer_host, port)
            self.phase = Phase.CLOSED
            transport.abort()

        if not (self.is_from_cluster and self.server.transfer_gate.try_hold(transport, decide)):
            decide(False)

    def _find_dialled_port(self, transport: asyncio.Transport) -> int | None:
        """Return the port that the client connected to, or None if security groups don't apply to the client."""
        if self._proxied is not None:
            return self._proxied.dialled_port
        return None if self.is_unix_socket else get_local_port(transport)

    def _greet(self) -> None:
        refusal = self.server.connections.connection_opened(self, is_draining=self.server.is_draining)
        if refusal is not None:
            self.send(server_packets.error(refusal, greeted=False))
            report_failed_login(self, None, refusal)
            super().close()
            return
        self.scramble = new_scramble()
        capabilities = SERVER_CAPABILITIES | (CLIENT_SSL if self.server.tls_context is not None else 0)
        plugin = self.server.settings.default_authentication_plugin
        version = self.server.services.engine_version.server_version
        self.send(server_packets.greeting(version, self.connection_id, self.scramble, capabilities, plugin))

    def connection_lost(self, exc: Exception | None) -> None:
        if self.phase == Phase.CLOSED and self.handler is None:
            self._transport = None
            return  # close() has done the rest
        if self.busy and self.handler is not None and self.handler.native.is_in_core:
            # A statement that waits in the core then ends with 1317, so that the logs have it.
            self.handler.client.ctx.kill_query = True
        self.leave_core()
        aborted = self.phase != Phase.CLOSED
        self.phase = Phase.CLOSED
        self._transport = None
        self._buffer.clear()
        self._wake(ConnectionResetError("client went away"))
        self.server.connections.connection_closed(self, aborted=aborted)
        if self.busy:
            if self.handler is not None:
                self.handler.client.ctx.interrupt(whole_connection=True)
        else:
            self._end_session()

    def _handle_first_packet(self, payload: bytes) -> None:
        """Handle a TLS request, or the handshake response that starts the login."""
        if not (self._may_log_in or payload.startswith(RESUME)):
            self.close()
            return
        if is_tls_request(payload) and self.try_start_tls():
            return
        self.phase = Phase.LOGIN
        self._login = CommandRunner(self)
        self._login.start_eagerly(
            (resume if payload.startswith(RESUME) else log_in)(self, payload, self.logged_in), is_short=True
        )
        if not self.busy:
            self.command_done()

    def logged_in(self, handler: CommandHandler) -> None:
        """Enter the command phase after a successful login.

        Raises:
            ConnectionError: the client disconnected during the login.
        """
        if self.phase == Phase.CLOSED:
            raise ConnectionResetError("connection closed")
        self.handler = handler
        self.phase = Phase.COMMAND
        self.server.connections.session_opened(self)

    def _handle_command(self, payload: bytes) -> None:
        assert self.handler is not None
        if self.server.is_transferring and self.server.try_release_session(self, payload):
            return
        if self.forwarder is None and self.handler.client.ctx.variables.get(READ_CONSISTENCY):
            create = self.server.create_forwarder
            if create is not None and not self.server.services.engine.is_writer:
                self.forwarder = create(self)
        self._continuation, self.more_results = None, 0
        if self.forwarder is not None:
            self.leave_core()  # the forwarder needs the state that the last command has left
            self.forwarder.handle_command(payload)
        elif payload[:1] == b"\x03" and b";" in payload and not self.is_link:
            self._run_first_statement(payload)
        else:
            self.run_here(payload)

    # --- commands with several statements ---

    def _run_first_statement(self, payload: bytes) -> None:
        assert self.handler is not None
        statement, rest = split_first(self.handler, payload)
        if rest or self._continuation is not None:
            self._continuation = Continuation(payload, rest)
        self.more_results = STATUS_MORE_RESULTS if rest else 0
        self.run_here(statement)

    def _schedule_rest(self) -> None:
        """Stay busy, and run the command's next statement after the other sessions have had their turn."""
        if (continuation := self._continuation) is not None and continuation.rest and not self.busy:
            self.busy = True
            if not continuation.is_scheduled:
                continuation.is_scheduled = True
                self.loop.call_soon(self._run_rest, continuation)

    def _run_rest(self, continuation: Continuation) -> None:
        continuation.is_scheduled, self.busy, handler = False, False, self.handler
        if handler is None or self.phase == Phase.CLOSED:
            self.command_done()
        elif handler.client.ctx.kill_query:
            self.send_error(mysql_error(ER.QUERY_INTERRUPTED))
            self.command_done()
        elif self.write_paused:
            self.leave_core()  # which assumes that a busy session waits for the core
            handler.client.runner.start(self.drain())
        else:
            self._run_first_statement(continuation.rest)
        if not self.busy and self.has_pending_input:
            self.process()

    def write_response(self, packets: bytes) -> None:
        """Write the complete response of a statement, whose packets are numbered from 1."""
        if self._continuation is not None:
            packets, self.sequence = renumber_packets(packets, self.sequence)
        self.write(packets)

    def begin_deferred_response(self) -> None:
        """Set the number of the next packet, which is unknown if a worker has read the command."""
        if self._continuation is None:
            self.sequence = 1

    # --- the native core ---

    @property
    def may_use_core(self) -> bool:
        """True if the core may run the session's commands."""
        return not self.server.is_draining

    def try_lend_socket(self, session: Session, link: LinkOptions | None) -> bool:
        """Let a thread of the core serve the idle connection until :meth:`take_back`. Raises OSError."""
        if self.forwarder is not None or (lendable := self.find_lendable_socket()) is None:
            return False
        session.lend_socket(*lendable, link, b"")
        self._continuation = None
        self.pause_for_lending()
        return True

    def take_back(self, left: Departure, *, was_lent: bool) -> None:
        """Continue where the core has stopped. Commands run in a later event loop iteration."""
        transport, was_waiting = self._transport, self.busy
        self.busy = left.commit is not None or left.failed is not None
        if transport is None or transport.is_closing() or not (was_lent or was_waiting):
            return
        unread = left.unread
        if left.continuation is not None:
            self.sequence, rest = left.continuation
            self._continuation = Continuation(rest, rest)
        elif self._continuation is not None and unread:  # the core has undone the statement
            self._continuation.rest, unread = self._continuation.current, b""
        self._schedule_rest()
        self.resume_after_lending(unread, left.unsent, is_broken=left.is_broken, was_paused=was_lent)

    def leave_core(self) -> None:
        """Take the session and its socket back from the native core, if it is there."""
        if self.handler is not None:
            self.handler.native.leave()

    def stop_forwarding(self) -> None:
        forwarder, self.forwarder = self.forwarder, None
        if forwarder is not None:
            forwarder.close()

    def get_idle_timeout_s(self) -> float:
        assert self.handler is not None
        return self.handler.client.wait_timeout_s()

    def run_here(self, payload: bytes) -> None:
        """Run a command on this instance."""
        handler = self.handler
        assert handler is not None
        if time.monotonic() > self.server.awake_until_s:
            self.server.on_waking()
        try:
            if handler.native.try_command(payload):
                if not self.is_link:
                    self._expected = 0  # the core keeps the session's activity
                    if self.more_results:
                        self._schedule_rest()
                    return
            elif (answer := handler.dispatch(payload)) is not None:
                self.write(answer)
                self._expected = 0
                self.idle_since_s = self.loop.time()
                handler.client.ctx.activity.command_started_s = time.time()
                return
        except MySQLError as exc:
            self.send_error(exc)
        except Exception:
            self.send_internal_error()
        if not self.busy:
            self.command_done()

    def command_done(self) -> None:
        """Mark the session idle after a complete response, or close the connection if the session cannot continue."""
        self._expected = 0
        self.idle_since_s = self.loop.time()
        handler = self.handler
        if handler is not None:
            handler.mark_idle()
        if self.phase == Phase.CLOSED:
            self._end_session()
        elif self.phase != Phase.COMMAND or (handler is not None and handler.client.ctx.killed):
            self.close()  # a failed login or a killed session
        elif self._continuation is not None:
            self._schedule_rest()

    def try_transfer(self, command: bytes | None) -> Coroutine[object, None, None] | None:
        """End the session here and return a coroutine that resumes it in another instance and relays its traffic.

        `command` is a received command that has not started. Return None, changing nothing, if the session cannot move.
        """
        if self.forwarder is not None and not self.forwarder.can_transfer:
            return None
        session = None if self.handler is None else try_serialize_session(self.handler)
        if self.handler is None or session is None or self._transport is None:
            return None
        self.server.services.connection_events.release(self.handler.client.ctx)
        self._flush_compression()
        transport, self._transport = self._transport, None
        listener = transport.get_extra_info("sockname") if self._proxied is None else self._proxied.listener
        relay, unread = Relay(transport, self._tls), b"" if command is None else frames(command, 0)[0] + self._buffer
        if self._compression is not None:
            unread = frame_as_client(unread) + self._compression.received
        if self.write_paused:
            relay.pause_writing()
        self.close()
        return relay.run(listener, self.server.settings.cluster_token, self.server.firewall, session, unread)

    def close(self, error: MySQLError | None = None) -> None:
        self.leave_core()
        if self.phase == Phase.GREETED:  # the handshake has timed out or failed before the client named a user
            report_failed_login(self, None, error)
        super().close(error)

    def disconnect(self, error: MySQLError | None = None) -> None:
        """Close the socket and interrupt the running command. `error` is sent only to an idle session."""
        if self.phase == Phase.CLOSED:
            return
        self.leave_core()
        running = self.busy and self.handler is not None
        if not self.busy:
            self.sequence = 0
        self.close(None if self.busy else error)
        if running and self.handler is not None:
            self.handler.client.ctx.interrupt(whole_connection=True)

    def handle_kill(self) -> None:
        """Handle KILL. This is the session's on_kill callback."""
        self.leave_core()
        handler = self.handler
        if self.forwarder is not None:
            self.forwarder.handle_interrupt()
        if handler is None or not handler.client.ctx.killed or self.phase == Phase.CLOSED:
            return
        if not self.busy:
            self.close()
            return
        # The statement fails with 1317 and then the socket closes. The timer covers a statement that doesn't end.
        self._wake(ConnectionAbortedError("connection killed"))
        self.loop.call_later(LINGER_S, self.close)

    def send_error(self, exc: MySQLError) -> None:
        self.note_failure(exc.errno)
        if self._continuation is not None:  # an error ends the command
            self._continuation.rest = b""
        super().send_error(exc)

    def send_internal_error(self, error: Exception | None = None) -> None:
        """Log an unexpected exception (by default the one being handled) and send the client a generic error."""
        if isinstance(error or sys.exception(), MemoryError):
            log.warning("connection %d: out of memory while running a command", self.connection_id)
            self.send_error(mysql_error(ER.OUT_OF_RESOURCES))
            return
        log.error("connection %d: command failed unexpectedly", self.connection_id, exc_info=error or True)
        self.send_error(mysql_error(ER.INTERNAL_ERROR, "unexpected failure, see the server's log"))

    def note_failure(self, errno: int) -> None:
        """Store the error number in the record of the running statement, if there is one."""
        if self.handler is not None and self.handler.client.ctx.statement.running is not None:
            self.handler.client.ctx.statement.running.errno = errno

    def _results_codec(self) -> str:
        return self.handler.client.results_codec() if self.handler is not None else "utf-8"

    def _handle_closed(self, *, aborted: bool) -> None:
        self.server.connections.connection_closed(self, aborted=aborted)
        if not self.busy:
            self._end_session()

    def _end_session(self) -> None:
        """Release the session's resources exactly once, after its last command has ended."""
        self.stop_forwarding()
        handler, self.handler, self._login = self.handler, None, None
        if handler is not None:
            handler.end()
