"""One client of the routing endpoint: send each command to the writer or to a reader."""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Coroutine
from typing import Protocol, cast

from aurora_mysql.core._native import SharedState, is_worth_reader
from aurora_mysql.core.types import RelayDeparture, RelayOptions
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.network.firewall import Firewall
from aurora_mysql.session.eager_tasks import run_eagerly
from aurora_mysql.session.mysql.channel_types import Phase
from aurora_mysql.session.mysql.packet_channel import PacketChannel
from aurora_mysql.session.mysql.protocol import server_packets
from aurora_mysql.session.routing import commands
from aurora_mysql.session.routing import link_protocol as protocol
from aurora_mysql.session.routing.link import Link
from aurora_mysql.session.routing.reader_choice import ReaderChoice
from aurora_mysql.session.routing.relays import Relays
from aurora_mysql.session.routing.routes import Routes
from aurora_mysql.session.routing.shared_state import LIMITS
from aurora_mysql.session.routing.writer_session import WriterSession
from aurora_mysql.session.settings import ServerOptions
from aurora_mysql.session.tls import HandshakeLimiter, TlsContext
from aurora_mysql.util.addresses import get_local_port

log = logging.getLogger(__name__)

#: After this long, a read is shown in the writer's process list, and its reader is asked for a sign of life.
SLOW_READ_S = 0.1
#: A reader that doesn't give that sign within this time is bypassed.
READER_TIMEOUT_S = 0.5
#: The pause after a failed attempt to open an idle session on the writer.
_REOPEN_RETRY_S = 0.5
#: A relay thread gets a session after this many commands. The number doubles, up to the limit, whenever the session
#: comes back after fewer.
_LEND_AFTER, _MAX_LEND_AFTER = 2, 64
#: A relay thread leaves longer commands to Python.
_MAX_RELAYED_BYTES = 60 << 10


class SessionOwner(Protocol):
    """The part of `Router` that sessions use."""

    options: ServerOptions
    firewall: Firewall
    handshakes: HandshakeLimiter
    counters: dict[str, int]
    routes: Routes
    readers: ReaderChoice
    relays: Relays

    @property
    def may_lend(self) -> bool: ...

    @property
    def tls_context(self) -> TlsContext | None: ...

    def session_opened(self, session: RoutedSession) -> MySQLError | None: ...

    def session_logged_in(self, session: RoutedSession) -> None: ...

    def session_closed(self, session: RoutedSession) -> None: ...

    def watch(self, session: RoutedSession) -> None:
        """Call the session's :meth:`~RoutedSession.check` regularly, until it returns False."""


class RoutedSession(PacketChannel):
    """A client connection with a session on the writer, and a copy of that session on at most one reader."""

    def __init__(self, router: SessionOwner) -> None:
        super().__init__(router.options, router.counters, router.handshakes)
        self._router = router
        self.state = SharedState()
        self._writer = WriterSession(self, lambda: router.routes.writer, is_forwarded=False)
        self._reader: Link | None = None
        #: The session's number in the relays while one of their threads has its sockets, or else 0.
        self._relayed = 0
        self._commands, self._lend_after = 0, _LEND_AFTER
        self._limits: bytes | None = None
        self.wait_timeout_s = math.inf
        self._task: asyncio.Task[None] | None = None
        self._is_eager = False
        self._reopen_after_s = 0.0
        #: When the request to the reader was sent and when the reader was pinged, or 0.
        self._read_began_s = self._pinged_s = 0.0
        self._read_text = b""
        self._is_read_shown = False

    @property
    def client(self) -> PacketChannel:
        return self

    @property
    def tls_context(self) -> TlsContext | None:
        return self._router.tls_context

    # -- the client's connection ----------------------------------------------------------------------------------

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._attach(cast(asyncio.Transport, transport))
        port, firewall = get_local_port(transport), self._router.firewall
        if not firewall.is_allowed(self.peer_host, port):
            self._router.counters["security_group_refusals"] += 1
            firewall.log_refusal(self.peer_host, port)
            self.close()
        elif (refusal := self._router.session_opened(self)) is not None:
            self._refuse(refusal)
        else:
            self._start(self._log_in())

    def _note_login_progress(self) -> None:
        super()._note_login_progress()
        self._writer.report_login_progress()

    def _refuse(self, error: MySQLError) -> None:
        self.send(server_packets.error(error, greeted=False))
        self.close()

    async def _log_in(self) -> None:
        try:
            await self._writer.log_in()
        except MySQLError as error:
            self._refuse(error)
            return
        if not self.is_closed:
            self.phase = Phase.COMMAND
            self.start_compression()
            self._router.session_logged_in(self)
            self._apply_limits()

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self.close()

    def close(self, error: MySQLError | None = None) -> None:
        self.leave_relay()
        super().close(error)

    def _handle_closed(self, *, aborted: bool) -> None:
        self._writer.close()
        self._drop_reader()
        self._router.session_closed(self)

    def _handle_first_packet(self, payload: bytes) -> None:
        raise AssertionError("the login task reads the first packet")

    def _results_codec(self) -> str:
        return "utf-8"

    def _handle_command(self, payload: bytes) -> None:
        if not payload:
            self.send_error(mysql_error(ER.UNKNOWN_COM_ERROR))
            self._expected = 0
        elif payload[0] == commands.QUIT:
            self.close()
        else:
            self._start(self._route(payload))

    def _start(self, work: Coroutine[object, None, None]) -> None:
        self.busy = self._is_eager = True
        self._task = run_eagerly(self.loop, self._run(work))
        self._is_eager = False

    async def _run(self, work: Coroutine[object, None, None]) -> None:
        try:
            await work
        except MySQLError as error:
            self.send_error(error)
        except ConnectionError:
            self.close()
        except Exception:
            log.exception("a command of the client at %s failed unexpectedly", self.peer_host)
            self.close()
        self.busy, self._task, self._expected = False, None, 0
        if not self._is_eager and self.has_pending_input:
            self.process()
        self._commands += 1
        if self._commands > self._lend_after:
            self.loop.call_soon(self._try_lend)

    # -- routing --------------------------------------------------------------------------------------------------

    async def _route(self, payload: bytes, sent: tuple[bool, int] | None = None) -> None:
        """Run a command. If a relay thread has `sent` it already, that says whether to the reader, and its options."""
        try:
            text, writer = self.state.get_text(payload), self._writer
            if (writer.has_lost_transaction or writer.has_lost_resources) and not writer.check_losses(payload, text):
                return
            if payload[0] == commands.CLOSE_STATEMENT and not writer.is_pinned:
                self.state.close_statement(payload)
                return
            copies = [None if link is None else link.copy for link in (writer.link, self._reader)]
            is_read, options = sent or (self.state.may_be_read(payload, *copies), 0)
            options, failures = options & protocol.ONLY_READ, 0
            if is_read:
                outcome = await self._try_reader(payload, text, is_sent=sent is not None)
                if outcome == protocol.DONE or self.is_closed or not writer.check_losses(payload, text):
                    return
                options = 0 if outcome == protocol.NEEDS_WRITER else protocol.ONLY_READ
                failures = int(outcome == protocol.LOST)
            await self._run_on_writer(payload, text, options, failures=failures)
        finally:
            self.idle_since_s = self.loop.time()

    async def _try_reader(self, payload: bytes, text: bytes, *, is_sent: bool) -> int:
        """Try to run a command on a reader. Return the outcome, which is LAGGING if no reader is usable or needed."""
        router, link = self._router, self._reader
        if link is None and self._writer.link is not None and not is_worth_reader(text):
            return protocol.LAGGING
        if link is None or not (link.in_transaction or is_sent):
            if self._writer.link is None and self.loop.time() >= self._reopen_after_s:
                await self._reopen_writer()
            link = await self._choose_reader()
            if link is None:
                return protocol.LAGGING
        options = protocol.ONLY_READ | (protocol.NO_WRITER if router.routes.writer is None else 0)
        self._begin_read(text)
        outcome = await link.run(payload, options)
        self._end_read()
        if outcome == protocol.DONE:
            router.counters["statements_on_readers"] += 1
            self._apply_limits()
        elif outcome != protocol.NEEDS_WRITER and not self.is_closed:
            router.counters["readers_bypassed"] += 1
            router.readers.avoid(link.target, self.loop.time())
            if link.has_answered:
                raise ConnectionAbortedError("the reader was lost during a response")
            if outcome == protocol.LAGGING and link.in_transaction:
                # A reader declines only if the transaction has no snapshot to preserve, so the transaction can move.
                self._drop_reader()
                await self._run_on_writer(payload, text, 0, link.isolation)
                return protocol.DONE
        return outcome

    async def _choose_reader(self) -> Link | None:
        """Return a link to the reader that should serve this session now, or None if there is none."""
        readers, link = self._router.readers, self._reader
        target = None if self.is_closed else readers.choose(self, self.loop.time())
        if target is None:
            return None
        if link is not None and link.target == target and link.is_same_login:
            return link
        self._drop_reader()
        link = self._reader = Link(self, target, to_writer=False)
        self._begin_read(b"")
        try:
            await link.open(is_forwarded=False)
        except MySQLError as error:  # for example, the reader doesn't have the account yet
            log.debug("%s refused a session: %s", target.id, error)
            self._drop_reader()
        self._end_read()
        if self._reader is None:
            readers.avoid(target, self.loop.time())
        return self._reader

    async def _run_on_writer(
        self, payload: bytes, text: bytes, options: int, isolation: str | None = None, *, failures: int = 0
    ) -> None:
        reader = self._reader
        if reader is not None and reader.in_transaction:
            isolation = reader.isolation
        link = await self._writer.run(
            payload,
            text,
            autocommit=bool(self.state.flags & protocol.AUTOCOMMIT),
            options=options,
            read_only_isolation=isolation,
            failures=failures,
            before_opening=self._adopt_promoted_reader,
        )
        if link is None:
            return
        self._router.counters["statements_on_writer"] += payload[0] in (commands.QUERY, commands.EXECUTE)
        self._apply_limits()
        reader = self._reader
        if reader is not None and reader.in_transaction and not link.flags & protocol.CONTINUES_READ_ONLY:
            self._drop_reader()

    def _apply_limits(self) -> None:
        if (limits := self.state.get(LIMITS)) != self._limits and limits is not None:
            self._limits = limits
            self.wait_timeout_s, self.max_packet_bytes = protocol.decode_message(limits)

    def _drop_reader(self) -> None:
        link, self._reader = self._reader, None
        if link is not None:
            link.close()

    # -- relay threads --------------------------------------------------------------------------------------------

    def _try_lend(self) -> None:
        """Let a relay thread serve the session if it is idle, and nothing about it needs attention."""
        router, writer, reader = self._router, self._writer, self._reader
        if self._relayed or self.busy or self.phase != Phase.COMMAND or writer.link is None or not router.may_lend:
            return
        if writer.has_lost_transaction or writer.has_lost_resources or router.routes.writer is None:
            return
        client, on_writer = self.find_lendable_socket(), writer.link.find_lendable()
        on_reader = None if reader is None else reader.find_lendable()
        if client is None or on_writer is None or (reader is not None and on_reader is None):
            return
        now_s, readers, reads_on_reader = self.loop.time(), router.readers, None
        if not readers.list_usable(now_s):
            reads_on_reader = False
        elif reader is not None and reader.is_same_login and readers.choose(self, now_s) == reader.target:
            reads_on_reader = True
        max_bytes, is_local = min(self.max_packet_bytes, _MAX_RELAYED_BYTES), not writer.link.target.machine
        options = RelayOptions(reads_on_reader, readers.valid_until_s - now_s, max_bytes, is_local)
        self._commands = 0
        try:
            self._relayed = router.relays.lend(self, client, on_writer, on_reader, options)
        except OSError as error:
            log.debug("the client at %s stays on the event loop: %s", self.peer_host, error)
            return
        for end in (self, writer.link, reader):
            if end is not None:
                end.pause_for_lending()

    def leave_relay(self) -> None:
        if self._relayed:
            self._router.relays.take_back(self._relayed)

    def continue_in_python(self, left: RelayDeparture) -> None:
        """Take over where the relay thread has stopped. Only `Relays.take_back` calls this."""
        writer, reader, self._relayed = self._writer.link, self._reader, 0
        assert writer is not None, "nothing closes the links of a lent session"
        self._lend_after = min(2 * self._lend_after, _MAX_LEND_AFTER) if left.commands < _LEND_AFTER else _LEND_AFTER
        self.idle_since_s = self.loop.time() - left.age_s
        self._apply_limits()
        self.resume_after_lending(*left.client, is_broken=left.is_broken)
        writer.resume_after_lending(*left.writer)
        if reader is not None and left.reader is not None:
            reader.resume_after_lending(*left.reader)
        if left.running is not None:
            payload, is_on_reader, options, has_started, has_answered = left.running
            link = reader if is_on_reader and reader is not None else writer
            link.adopt_command(has_started=has_started, has_answered=has_answered)
            self.sequence = 1
            self._start(self._route(payload, (is_on_reader, options)))
            if self._read_began_s:
                self._read_began_s -= left.age_s

    # -- failovers ------------------------------------------------------------------------------------------------

    def _adopt_promoted_reader(self) -> None:
        """Use the copy on a reader that has become the writer, because one instance can't have the session twice."""
        reader = self._reader
        if reader is not None and reader.target == self._router.routes.writer:
            if reader.is_same_login:
                self._writer.link, self._reader = reader, None
            else:
                self._drop_reader()

    async def _reopen_writer(self) -> None:
        """Open the session on a new writer although no command needs it, so that KILL and the process list find it."""
        if self._router.routes.writer is None:
            return
        self._adopt_promoted_reader()
        try:
            if self._writer.link is None:
                await self._writer.try_open()
        except MySQLError as error:  # the next command for the writer reports it
            log.debug("the writer refused a session: %s", error)
        if self._writer.link is None:
            self._reopen_after_s = self.loop.time() + _REOPEN_RETRY_S

    def follow_routes(self) -> None:
        """Leave instances that the routes no longer name. An open transaction or a running read finishes first."""
        routes, reader = self._router.routes, self._reader
        self._writer.follow_writer()
        if routes.writer is None:
            return  # the reader may be in its promotion, and would then log the end of its link as that of the session
        is_unlisted = reader is not None and reader.target not in (routes.writer, *routes.readers)
        if reader is not None and is_unlisted and not (reader.in_transaction or reader.is_busy):
            self._drop_reader()

    def handle_link_closed(self, link: Link) -> None:
        if link is self._reader:
            self._reader = None
            self._writer.has_lost_transaction |= link.in_transaction
            if link.in_transaction and self._writer.link is not None and self._writer.link.in_transaction:
                self._writer.link.close()
            if link.closed_by == protocol.KILLED:
                self.close()
            return
        self._writer.handle_link_closed(link)
        if self.phase == Phase.COMMAND:
            self._router.watch(self)

    def handle_interrupt(self) -> None:
        if self._reader is not None and self._reader.is_busy:
            self._reader.notify(protocol.INTERRUPT)

    # -- regular checks -------------------------------------------------------------------------------------------

    def _begin_read(self, text: bytes) -> None:
        self._read_began_s, self._read_text = self.loop.time(), text
        self._router.watch(self)

    def _end_read(self) -> None:
        self._read_began_s = self._pinged_s = 0.0
        if self._is_read_shown:
            self._is_read_shown = False
            if self._writer.link is not None:
                self._writer.link.notify(protocol.ACTIVITY)

    def check(self, now_s: float) -> bool:
        """Watch a slow read, or reconnect to the writer. Return True if the session needs further checks."""
        if self.is_closed:
            return False
        if self._read_began_s:
            if self._reader is not None and now_s - self._read_began_s >= SLOW_READ_S:
                self._check_slow_read(self._reader, now_s)
            return True
        if self._writer.link is None and not self.busy and not self.is_receiving and now_s >= self._reopen_after_s:
            self._start(self._reopen_writer())
        return self._writer.link is None

    def _check_slow_read(self, reader: Link, now_s: float) -> None:
        if self._read_text and not self._is_read_shown and self._writer.link is not None:
            self._is_read_shown = True
            self._writer.link.notify(protocol.ACTIVITY, self._read_text)
        if reader.has_answered or reader.in_transaction:
            # The statement can't start again elsewhere, so wait for as long as the supervisor keeps the reader.
            routes = self._router.routes
            if reader.target in (routes.writer, *routes.readers) or reader.is_waiting_for_client:
                self._pinged_s = 0.0
                return
        if not self._pinged_s or reader.has_heard:
            self._pinged_s = now_s
            reader.ping()
        elif now_s - self._pinged_s > READER_TIMEOUT_S:
            self._router.readers.avoid(reader.target, now_s, is_silent=True)
            reader.close()
