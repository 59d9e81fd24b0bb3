"""The open connections of an instance, and the limits and timeouts that apply to them."""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from collections.abc import Callable
from typing import Protocol

from aurora_mysql.catalog.accounts import User
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.session.executor_api import ExecutorLike
from aurora_mysql.session.mysql.connection import Connection
from aurora_mysql.session.settings import ServerOptions
from aurora_mysql.sql.context import fd_limit
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext

log = logging.getLogger(__name__)

#: An idle session leaves the native core after this time, which frees its second descriptor for a busy one.
NATIVE_IDLE_S = 5.0
#: A whole login may take this many times connect_timeout, which is one for each step of a login with TLS.
_MAX_LOGIN_TIMEOUTS = 6


class OtherSession(Protocol):
    """A session of another protocol. `is_idle` is True between commands, outside a transaction."""

    ctx: SessionContext
    is_idle: bool

    def disconnect(self, error: MySQLError | None = None) -> None: ...

    def check_timeouts(self, now_s: float) -> None: ...


class ConnectionRegistry:
    """Belongs to the event loop."""

    def __init__(
        self,
        executor: ExecutorLike,
        services: InstanceServices,
        settings: ServerOptions,
        is_administrator: Callable[[User], bool],
    ) -> None:
        self._executor, self._services, self._settings = executor, services, settings
        self._loop, self._is_administrator = asyncio.get_running_loop(), is_administrator
        #: The connections that have not logged in yet, oldest first.
        self.half_open: OrderedDict[Connection, None] = OrderedDict()
        self.sessions: dict[int, Connection] = {}
        #: These sessions count towards the connection limits, and end together with the server's own.
        self.other_sessions: dict[int, OtherSession] = {}
        self._configured_limit = self._effective_limit = 0
        self._max_logins = fd_limit.get_max_logins()

    def get_session_limit(self) -> int:
        """Return the effective max_connections, and raise the file descriptor limit if the setting has changed."""
        limit = self._executor.get_max_connections() or self._settings.max_connections
        if limit != self._configured_limit:
            self._configured_limit = self._effective_limit = limit
            if not fd_limit.raise_soft_limit(limit):
                self._effective_limit = min(limit, fd_limit.get_max_connections() or limit)
        return self._effective_limit

    def connection_opened(self, connection: Connection, *, is_draining: bool) -> MySQLError | None:
        """Register a new connection, or return the error to reject it with."""
        self._services.status["Connections"] += 1
        if is_draining:
            return mysql_error(ER.SERVER_SHUTDOWN)
        if len(self.sessions) > self.get_session_limit():
            return self.refuse_over_limit()
        self.half_open[connection] = None
        if len(self.half_open) > min(self._settings.max_half_open, self._max_logins):
            oldest = next(iter(self.half_open))
            oldest.close()
        return None

    def admits(self, user: User) -> bool:
        """Apply max_connections. One slot above the limit is reserved for administrators."""
        count = len(self.sessions) + len(self.other_sessions)
        limit = self.get_session_limit()
        return count < limit or (count == limit and self._is_administrator(user))

    def count_sessions(self, user: User, except_id: int) -> int:
        """Return the number of the account's sessions on this instance, without the connection `except_id`."""
        sessions = (
            connection.handler.client.ctx for connection in self.sessions.values() if connection.handler is not None
        )
        return sum(
            ctx.user.user == user.user and ctx.user.host == user.host and ctx.connection_id != except_id
            for ctx in (*sessions, *(other.ctx for other in self.other_sessions.values()))
        )

    def session_opened(self, connection: Connection) -> None:
        self.half_open.pop(connection, None)
        self.sessions[connection.connection_id] = connection

    def connection_closed(self, connection: Connection, *, aborted: bool) -> None:
        """Unregister a closed or closing connection. May be called twice."""
        if connection in self.half_open:
            del self.half_open[connection]
            self._services.status["Aborted_connects"] += 1
        elif self.sessions.pop(connection.connection_id, None) is not None and aborted:
            self._services.status["Aborted_clients"] += 1

    def refuse_over_limit(self) -> MySQLError:
        """Count a connection that exceeds max_connections, and return its error."""
        self._services.status["Connection_errors_max_connections"] += 1
        return mysql_error(ER.CON_COUNT_ERROR)

    def compute_login_deadline_s(self, opened_s: float, waiting_since_s: float) -> float:
        """Return when a login expires. connect_timeout limits each wait for the client, as in MySQL."""
        timeout_s = self._services.logins.connect_timeout_s or self._settings.connect_timeout_s
        return min(waiting_since_s + timeout_s, opened_s + _MAX_LOGIN_TIMEOUTS * timeout_s)

    def check_timeouts(self) -> None:
        """Close the logins, idle sessions and unread responses that have timed out."""
        self._max_logins = fd_limit.get_max_logins()
        now_s = self._loop.time()
        for other in list(self.other_sessions.values()):
            other.check_timeouts(now_s)
        for connection in list(self.half_open):
            if now_s >= self.compute_login_deadline_s(connection.opened_s, connection.idle_since_s):
                log.info(
                    "connection %d from %s: no login within %.0f s",
                    connection.connection_id,
                    connection.peer_host,
                    now_s - connection.opened_s,
                )
                connection.close()
        for connection in list(self.sessions.values()):
            if connection.handler is not None and connection.handler.native.is_in_core:
                connection.handler.native.refresh_activity()
                if now_s - connection.idle_since_s > NATIVE_IDLE_S:
                    connection.leave_core()
            paused_s = connection.write_paused_since_s
            if paused_s is not None and now_s - paused_s > self._get_write_timeout_s(connection):
                connection.disconnect()
                continue
            if connection.busy or connection.handler is None or now_s - connection.idle_since_s < 1.0:
                continue
            if now_s - connection.idle_since_s > connection.get_idle_timeout_s():
                connection.disconnect(mysql_error(ER.CLIENT_INTERACTION_TIMEOUT))

    def _get_write_timeout_s(self, connection: Connection) -> float:
        variables = {} if connection.handler is None else connection.handler.client.ctx.variables
        return float(variables.get("net_write_timeout", self._settings.net_write_timeout_s))
