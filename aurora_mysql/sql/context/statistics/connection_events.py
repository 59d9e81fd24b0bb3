"""Report logins, failed logins and disconnects to the logs."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import NamedTuple

from aurora_mysql.sql.context.session import SessionContext

CONNECT, FAILED_CONNECT, DISCONNECT, INIT_DB = "CONNECT", "FAILED_CONNECT", "DISCONNECT", "INIT_DB"
#: A handshake packet may hold far longer names than any account or database has.
_MAX_NAME_CHARS = 256


class ConnectionEvent(NamedTuple):
    """An event of a connection other than a statement. `time_s` is a Unix time."""

    operation: str
    time_s: float
    connection_id: int
    user: str
    host: str
    database: str
    errno: int = 0
    is_tls: bool = False


class ConnectionEvents:
    """Passes the connection events of one server to `consumer`, if there is one.

    Only a session that logged in here, or was adopted, has a DISCONNECT. A routed session's copy on a reader has none.
    """

    def __init__(self) -> None:
        self.consumer: Callable[[ConnectionEvent], None] | None = None
        self._sessions: dict[int, SessionContext] = {}

    def report_login(self, ctx: SessionContext) -> None:
        self.adopt(ctx)
        self._report(CONNECT, ctx)

    def report_failed_login(self, connection_id: int, user: str, host: str, database: str, errno: int) -> None:
        if self.consumer is not None:
            user, database = user[:_MAX_NAME_CHARS], database[:_MAX_NAME_CHARS]
            self.consumer(ConnectionEvent(FAILED_CONNECT, time.time(), connection_id, user, host, database, errno))

    def report_database_change(self, ctx: SessionContext) -> None:
        self._report(INIT_DB, ctx)

    def report_disconnect(self, ctx: SessionContext) -> None:
        if self.release(ctx):
            self._report(DISCONNECT, ctx)

    def adopt(self, ctx: SessionContext) -> None:
        """Report the end of this session, which logged in elsewhere."""
        self._sessions[id(ctx)] = ctx

    def release(self, ctx: SessionContext) -> bool:
        """Don't report the end of this session. Return True if it would have been reported."""
        return self._sessions.pop(id(ctx), None) is not None

    def _report(self, operation: str, ctx: SessionContext) -> None:
        if self.consumer is not None:
            session = ctx.connection_id, ctx.client.login_user, ctx.client.login_host, ctx.database
            self.consumer(ConnectionEvent(operation, time.time(), *session, is_tls=ctx.client.tls))
