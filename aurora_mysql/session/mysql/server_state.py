"""The services and state that all connections of one server share. server.py adds listeners and the registry."""

from __future__ import annotations

import asyncio
import logging
import math
from abc import ABC, abstractmethod
from collections.abc import Callable

from aurora_mysql.catalog.accounts import User
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.session.admission import AdmissionControl
from aurora_mysql.session.eager_tasks import run_eagerly
from aurora_mysql.session.executor_api import ExecutorLike
from aurora_mysql.session.mysql.auth import Authenticator
from aurora_mysql.session.mysql.protocol.results import ResultEncoderCache
from aurora_mysql.session.mysql.session_states import SessionStates
from aurora_mysql.session.server_certificate import ServerCertificate
from aurora_mysql.session.settings import ServerOptions
from aurora_mysql.session.tls import HandshakeLimiter, LoginKey, TlsContext
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.util.threads import ThreadPool

log = logging.getLogger(__name__)

#: A whole login may take this many times connect_timeout, which is one for each step of a login with TLS.
_MAX_LOGIN_TIMEOUTS = 6


class ServerState(ABC):
    """The part of `SqlServer` that logins and commands use."""

    def __init__(self, executor: ExecutorLike, services: InstanceServices, settings: ServerOptions) -> None:
        self.executor = executor
        self.services = services
        self.settings = settings
        self.loop = asyncio.get_running_loop()
        self.handshakes = HandshakeLimiter()
        self.admission = AdmissionControl(self.loop)
        self.result_encoders = ResultEncoderCache()
        self.session_states = SessionStates(executor, services)
        self._pool = ThreadPool(2, "login")
        self.certificate = services.certificate = ServerCertificate(settings, self._pool)
        #: If a command arrives after this monotonic time, the process may have been paused: `on_waking` runs first.
        self.awake_until_s = math.inf
        self.on_waking: Callable[[], None] = lambda: None
        self.follows_upgrade: Callable[[], bool] = lambda: False
        login_key = LoginKey(settings.data_dir, settings.secrets_key)
        self.authenticator = Authenticator(
            executor.find_account,
            login_key,
            settings.default_authentication_plugin,
            self._pool,
            getattr(executor, "native_share", None),
        )
        self.authenticator.on_attempt = services.logins.record_attempt
        services.auth_plugins = self.authenticator.plugins.names
        self._is_administrator: Callable[[User], bool] | None = getattr(executor, "is_administrator", None)
        self.is_draining = self.is_transferring = False
        self._ending: set[asyncio.Task[None]] = set()

    @property
    def tls_context(self) -> TlsContext | None:
        """Return the TLS context for new connections, or None when TLS is off."""
        return self.certificate.context

    @property
    def prepared_count(self) -> int:
        """The number of open prepared statements in all sessions."""
        return self.services.status["Prepared_stmt_count"]

    @prepared_count.setter
    def prepared_count(self, count: int) -> None:
        self.services.status["Prepared_stmt_count"] = count

    def compute_login_deadline_s(self, opened_s: float, waiting_since_s: float) -> float:
        """Return when a login expires. connect_timeout limits each wait for the client, as in MySQL."""
        timeout_s = self.services.logins.connect_timeout_s or self.settings.connect_timeout_s
        return min(waiting_since_s + timeout_s, opened_s + _MAX_LOGIN_TIMEOUTS * timeout_s)

    def refuse_over_limit(self) -> MySQLError:
        """Count a connection that exceeds max_connections, and return its error."""
        self.services.status["Connection_errors_max_connections"] += 1
        return mysql_error(1040)

    def is_administrator(self, user: User) -> bool:
        return self._is_administrator is not None and self._is_administrator(user)

    @abstractmethod
    def admits(self, user: User) -> bool:
        """Return True if `user` gets a session slot."""

    @abstractmethod
    def count_sessions(self, user: User, except_id: int) -> int:
        """Return the number of the account's sessions on this instance, without the connection `except_id`."""

    @abstractmethod
    def statistics_text(self) -> str:
        """Return the response to COM_STATISTICS, which ``mysqladmin status`` prints."""

    def end_session(self, ctx: SessionContext) -> None:
        """Leave the process list, after a rollback in the background if the session needs one."""
        work = self._end_session(ctx)
        task = run_eagerly(self.loop, work) if ctx.transaction is None else self.loop.create_task(work)
        if task is not None:
            self._ending.add(task)
            task.add_done_callback(self._ending.discard)

    async def _end_session(self, ctx: SessionContext) -> None:
        try:
            await self.executor.close_session(ctx)
        except Exception:
            log.exception("connection %d: session did not close cleanly", ctx.connection_id)
        finally:
            if self.services.processes.get(ctx.connection_id) is ctx:
                self.services.processes.remove(ctx.connection_id)
