"""The server behind the routing endpoint: its listener, its sessions and their timeouts."""

from __future__ import annotations

import asyncio
import logging
import resource
from collections import Counter, OrderedDict

from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.network.firewall import Firewall
from aurora_mysql.network.listeners import Listeners
from aurora_mysql.session.routing.reader_choice import ReaderChoice
from aurora_mysql.session.routing.relays import Relays
from aurora_mysql.session.routing.routed_session import SLOW_READ_S, RoutedSession
from aurora_mysql.session.routing.routes import Routes
from aurora_mysql.session.server_certificate import ServerCertificate
from aurora_mysql.session.settings import ServerOptions
from aurora_mysql.session.tls import HandshakeLimiter, TlsContext
from aurora_mysql.sql.context.variables.tls_policy import TlsPolicy
from aurora_mysql.util.threads import ThreadPool

log = logging.getLogger(__name__)

_BACKLOG = 1024
_WATCH_INTERVAL_S = 0.05
#: A session has a socket to its client, to the writer and to a reader. A relay thread needs as many again.
_FILES_PER_SESSION, _RESERVED_FILES = 3, 64
_REPORTED = ("statements_on_readers", "statements_on_writer", "readers_bypassed", "security_group_refusals")


class Router:
    """Serves the routing endpoint. Create and use it only on the running event loop.

    Raises (constructor):
        ConfigError: the TLS certificate cannot be loaded.
    """

    def __init__(self, options: ServerOptions) -> None:
        self.options = options
        self.firewall = Firewall()
        self.handshakes = HandshakeLimiter()
        self.counters: dict[str, int] = Counter()
        self.routes = Routes()
        self.relays = Relays(self.counters, SLOW_READ_S)
        self.readers = ReaderChoice(self.relays.outdate_routes)
        self._loop = asyncio.get_running_loop()
        self.certificate = ServerCertificate(options, ThreadPool(1, "certificate"))
        self.listeners = Listeners(options.run_dir, _BACKLOG)
        self._logging_in: OrderedDict[RoutedSession, None] = OrderedDict()
        self._sessions: set[RoutedSession] = set()
        self._watched: set[RoutedSession] = set()
        self._watch_timer: asyncio.TimerHandle | None = None
        self._emptied = asyncio.Event()
        max_files = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (max_files, max_files))
        self._max_sessions = (max_files - _RESERVED_FILES) // _FILES_PER_SESSION
        self._maintenance = self._loop.create_task(self._maintain())

    @property
    def tls_context(self) -> TlsContext | None:
        return self.certificate.context

    def restrict_tls(self, policy: TlsPolicy) -> None:
        self.certificate.restrict(policy)

    async def listen(self, host: str, port: int) -> int:
        """Accept clients, and return the port. Raises OSError if the address is in use or not local."""
        return await self.listeners.add(host, port, lambda: RoutedSession(self))

    def stop_listening(self) -> None:
        self.listeners.clear()

    @property
    def client_count(self) -> int:
        """The number of sessions and unfinished logins."""
        return len(self._sessions) + len(self._logging_in)

    async def wait_until_empty(self) -> None:
        while self._sessions or self._logging_in:
            self._emptied.clear()
            await self._emptied.wait()

    def close(self) -> None:
        self._maintenance.cancel()
        self.certificate.cancel_file_check()
        self.disconnect_clients()
        self.relays.close()

    def disconnect_clients(self) -> None:
        """Stop listening and disconnect every client."""
        self.stop_listening()
        for session in [*self._logging_in, *self._sessions]:
            session.leave_relay()
            session.sequence = 0
            session.close(None if session.busy else mysql_error(ER.SERVER_SHUTDOWN))

    def set_routes(self, routes: Routes) -> None:
        for session in list(self._sessions):
            session.leave_relay()  # first, because a command that it resumes was sent under the old routes
        self.routes = routes
        self.readers.set_readers(routes.readers)
        for session in [*self._logging_in, *self._sessions]:
            session.follow_routes()

    def report(self) -> dict[str, int]:
        report = {"sessions": len(self._sessions), **{name: self.counters[name] for name in _REPORTED}}
        on_writer, on_readers = self.relays.count_statements()
        report["statements_on_writer"] += on_writer
        report["statements_on_readers"] += on_readers
        return report | {"sessions_in_threads": len(self.relays)}

    # -- called by sessions ---------------------------------------------------------------------------------------

    @property
    def may_lend(self) -> bool:
        """True if there are descriptors for one more session in a relay thread."""
        return len(self._sessions) + len(self._logging_in) + len(self.relays) < self._max_sessions

    def session_opened(self, session: RoutedSession) -> MySQLError | None:
        """Register a new client, or return the error to refuse it with. The writer applies max_connections."""
        if len(self._sessions) >= self._max_sessions:
            return mysql_error(ER.CON_COUNT_ERROR)
        if not self.may_lend and self.relays:
            self.relays.take_back_oldest()
        self._logging_in[session] = None
        if len(self._logging_in) > min(self.options.max_half_open, self._max_sessions - len(self._sessions)):
            next(iter(self._logging_in)).close()
        return None

    def session_logged_in(self, session: RoutedSession) -> None:
        self._logging_in.pop(session, None)
        self._sessions.add(session)

    def session_closed(self, session: RoutedSession) -> None:
        self._logging_in.pop(session, None)
        self._sessions.discard(session)
        self._watched.discard(session)
        self.readers.release(session)
        if not (self._sessions or self._logging_in):
            self._emptied.set()

    def watch(self, session: RoutedSession) -> None:
        self._watched.add(session)
        if self._watch_timer is None:
            self._watch_timer = self._loop.call_later(_WATCH_INTERVAL_S, self._check_watched)

    # -- timers ---------------------------------------------------------------------------------------------------

    def _check_watched(self) -> None:
        sessions, self._watched, self._watch_timer = self._watched, set(), None
        now_s = self._loop.time()
        for session in sessions:
            if session.check(now_s):
                self.watch(session)

    async def _maintain(self) -> None:
        """Enforce the timeouts of clients, and follow changes of the TLS certificate's files."""
        while True:
            await asyncio.sleep(self.options.timeout_check_interval_s)
            self._check_timeouts()
            self.certificate.check_files()

    def _check_timeouts(self) -> None:
        self.relays.refresh_idle_times()
        now_s = self._loop.time()
        for session in list(self._sessions):
            paused_s = session.write_paused_since_s
            if paused_s is not None and now_s - paused_s > self.options.net_write_timeout_s:
                session.close()
            elif not session.busy and now_s - session.idle_since_s > session.wait_timeout_s:
                session.leave_relay()
                session.sequence = 0
                session.close(mysql_error(ER.CLIENT_INTERACTION_TIMEOUT))
