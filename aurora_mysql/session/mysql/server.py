"""The SQL server of an instance: listeners, the connection registry, timeouts and graceful shutdown."""

from __future__ import annotations

import asyncio
import logging
import time
from collections import OrderedDict
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

from aurora_mysql.catalog.accounts import User
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.network.firewall import Firewall
from aurora_mysql.network.listeners import Listeners
from aurora_mysql.session.executor_api import ExecutorLike
from aurora_mysql.session.mysql.binlog_dump import DUMP_COMMANDS
from aurora_mysql.session.mysql.connection import FIREWALL_REFUSALS, Connection, ConnectionOwner, Forwarding
from aurora_mysql.session.mysql.protocol.constants import STATUS_IN_TRANS
from aurora_mysql.session.mysql.transfer_gate import TransferGate
from aurora_mysql.session.settings import ServerOptions
from aurora_mysql.sql.context import fd_limit
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.util.unix_sockets import bind_unix_socket

log = logging.getLogger(__name__)

BACKLOG = 1024
#: An idle session leaves the native core after this time, which frees its second descriptor for a busy one.
NATIVE_IDLE_S = 5.0


class OtherSession(Protocol):
    """A session of another protocol. `is_idle` is True between commands, outside a transaction."""

    ctx: SessionContext
    is_idle: bool

    def disconnect(self, error: MySQLError | None = None) -> None: ...

    def check_timeouts(self, now_s: float) -> None: ...


class SqlServer(ConnectionOwner):
    """Accepts and tracks client connections. Create and use it only on the running event loop.

    Raises (constructor):
        ConfigError: certificates or keys cannot be loaded or generated.
    """

    def __init__(self, executor: ExecutorLike, services: InstanceServices, settings: ServerOptions) -> None:
        super().__init__(executor, services, settings)
        self.firewall = Firewall()
        self.transfer_gate = TransferGate(settings.cluster_token)
        services.status[FIREWALL_REFUSALS] = 0
        self.listeners = Listeners(settings.run_dir, BACKLOG)
        self._unix_listener: tuple[Path, asyncio.Server] | None = None
        self._half_open: OrderedDict[Connection, None] = OrderedDict()
        self._sessions: dict[int, Connection] = {}
        #: These sessions count towards the connection limits, and end together with the server's own.
        self.other_sessions: dict[int, OtherSession] = {}
        self._configured_limit = self._effective_limit = 0
        self._max_logins = fd_limit.get_max_logins()
        #: If not None, :meth:`drain` transfers sessions instead of closing them and collects the relay tasks here.
        self.relays: list[asyncio.Task[None]] | None = None
        self._timeout_timer: asyncio.TimerHandle | None = None

    # --- listeners ---

    async def add_listener(
        self, host: str, port: int, *, reuse_port: bool = False, protocol: Callable[[], asyncio.Protocol] | None = None
    ) -> int:
        """Listen on (`host`, `port`) and return the port. Port 0 picks a free one. `protocol` replaces MySQL's.

        Raises:
            OSError: the address is in use or not local.
        """
        self._get_session_limit()
        self.is_draining = False
        actual = await self.listeners.add(host, port, protocol or (lambda: Connection(self)), reuse_port=reuse_port)
        if self._timeout_timer is None:
            self._timeout_timer = self.loop.call_later(self.settings.timeout_check_interval_s, self._check_timeouts)
        return actual

    async def remove_listener(self, host: str, port: int) -> None:
        """Stop listening on an address, leaving its connections open. Unknown addresses are ignored."""
        self.listeners.remove(host, port)
        await asyncio.sleep(0)

    async def add_unix_listener(self, path: Path) -> None:
        """Listen on a Unix socket too. Raises OSError if the path is unusable or in use."""
        listener = await asyncio.to_thread(bind_unix_socket, path)
        server = await self.loop.create_unix_server(lambda: Connection(self), sock=listener, backlog=BACKLOG)
        self._unix_listener = path, server
        log.info("listening on %s", path)

    async def remove_unix_listener(self) -> None:
        """Stop listening on the Unix socket, if there is one, and delete its file."""
        if self._unix_listener is None:
            return
        (path, server), self._unix_listener = self._unix_listener, None
        try:
            # The file is deleted first, because the next writer may replace it as soon as nothing listens.
            await asyncio.to_thread(path.unlink, missing_ok=True)
        except OSError as error:
            log.warning("cannot delete %s: %s", path, error)
        server.close()

    def _get_session_limit(self) -> int:
        """Return the effective max_connections, and raise the file descriptor limit if the setting has changed."""
        limit = self.executor.get_max_connections() or self.settings.max_connections
        if limit != self._configured_limit:
            self._configured_limit = self._effective_limit = limit
            if not fd_limit.raise_soft_limit(limit):
                self._effective_limit = min(limit, fd_limit.get_max_connections() or limit)
        return self._effective_limit

    # --- registry (called by connections) ---

    def connection_opened(self, connection: Connection) -> MySQLError | None:
        """Register a new connection, or return the error to reject it with."""
        self.services.status["Connections"] += 1
        if self.is_draining:
            return mysql_error(1053)
        if len(self._sessions) > self._get_session_limit():
            return self.refuse_over_limit()
        self._half_open[connection] = None
        if len(self._half_open) > min(self.settings.max_half_open, self._max_logins):
            oldest = next(iter(self._half_open))
            oldest.close()
        return None

    def admits(self, user: User) -> bool:
        """Apply max_connections. One slot above the limit is reserved for administrators."""
        count = len(self._sessions) + len(self.other_sessions)
        limit = self._get_session_limit()
        return count < limit or (count == limit and self.is_administrator(user))

    def count_sessions(self, user: User, except_id: int) -> int:
        sessions = (connection.handler.ctx for connection in self._sessions.values() if connection.handler is not None)
        return sum(
            ctx.user.user == user.user and ctx.user.host == user.host and ctx.connection_id != except_id
            for ctx in (*sessions, *(other.ctx for other in self.other_sessions.values()))
        )

    def session_opened(self, connection: Connection) -> None:
        self._half_open.pop(connection, None)
        self._sessions[connection.connection_id] = connection

    def connection_closed(self, connection: Connection, *, aborted: bool) -> None:
        """Unregister a closed or closing connection. May be called twice."""
        if connection in self._half_open:
            del self._half_open[connection]
            self.services.status["Aborted_connects"] += 1
        elif self._sessions.pop(connection.connection_id, None) is not None and aborted:
            self.services.status["Aborted_clients"] += 1

    def list_forwarders(self) -> list[Forwarding]:
        """Return the forwarders of the sessions that have write forwarding on."""
        return [connection.forwarder for connection in self._sessions.values() if connection.forwarder is not None]

    # --- timeouts ---

    def _check_timeouts(self) -> None:
        self._timeout_timer = self.loop.call_later(self.settings.timeout_check_interval_s, self._check_timeouts)
        self.certificate.check_expiry()
        self._max_logins = fd_limit.get_max_logins()
        now_s = self.loop.time()
        for other in list(self.other_sessions.values()):
            other.check_timeouts(now_s)
        for connection in list(self._half_open):
            if now_s >= self.compute_login_deadline_s(connection.opened_s, connection.idle_since_s):
                log.info(
                    "connection %d from %s: no login within %.0f s",
                    connection.connection_id,
                    connection.peer_host,
                    now_s - connection.opened_s,
                )
                connection.close()
        for connection in list(self._sessions.values()):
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
                connection.disconnect(mysql_error(4031))

    def _get_write_timeout_s(self, connection: Connection) -> float:
        variables = {} if connection.handler is None else connection.handler.ctx.variables
        return float(variables.get("net_write_timeout", self.settings.net_write_timeout_s))

    # --- shutdown ---

    def close_sessions(
        self, predicate: Callable[[SessionContext], bool] | None = None, error: MySQLError | None = None
    ) -> int:
        """Close matching sessions now and return their number. Statements are interrupted and not acknowledged. Idle
        sessions are sent `error`. Without `predicate`, all sessions and unfinished logins are closed."""
        victims: list[Connection | OtherSession] = [
            connection
            for connection in self._sessions.values()
            if predicate is None or (connection.handler is not None and predicate(connection.handler.ctx))
        ]
        victims += [other for other in self.other_sessions.values() if predicate is None or predicate(other.ctx)]
        if predicate is None:
            victims += list(self._half_open)
        for connection in victims:
            connection.disconnect(error)
        return len(victims)

    async def drain(self, timeout_s: float) -> None:
        """Stop accepting clients and wait for all sessions to end. Idle sessions close immediately, others after their
        transaction or statement, and all after `timeout_s`."""
        self.is_draining, self.is_transferring = True, self.relays is not None
        for connection in self._sessions.values():
            connection.leave_core()
        if self.other_sessions:
            self.services.engine.native.take_back_all()
        await asyncio.sleep(0)  # the statements that waited for locks in the core start again
        await self.remove_unix_listener()
        self.listeners.clear()
        await asyncio.sleep(0)
        for connection in () if self.is_transferring else list(self._half_open):
            connection.disconnect(mysql_error(1053))
        deadline_s = self.loop.time() + timeout_s
        while self.client_count:
            for other in [other for other in self.other_sessions.values() if other.is_idle]:
                other.disconnect(mysql_error(1053))
            for connection in list(self._sessions.values()):
                if connection.handler is not None and connection.handler.ctx.command in DUMP_COMMANDS.values():
                    connection.disconnect()  # the command never ends, and the replica reconnects
                elif not (connection.busy or (self.is_transferring and connection.is_receiving)):
                    self.try_release_session(connection)
            if not self.client_count or self.loop.time() >= deadline_s:
                break
            await asyncio.sleep(0.02)
        self.close_sessions(error=mysql_error(1053))
        await self._wait_for_sessions(max(1.0, timeout_s))
        if self._timeout_timer is not None:
            self._timeout_timer.cancel()
            self._timeout_timer = None

    @property
    def client_count(self) -> int:
        """The number of sessions and unfinished logins."""
        return len(self._sessions) + len(self._half_open) + len(self.other_sessions)

    def try_release_session(self, connection: Connection, command: bytes | None = None) -> bool:
        """Close or transfer a session between commands. Return False if it has an open transaction. `command` has
        arrived but not started. This is the only chance to catch a client that is never idle."""
        handler = connection.handler
        if handler is None or self.executor.status_flags(handler.ctx) & STATUS_IN_TRANS:
            return False
        if connection.forwarder is not None and connection.forwarder.in_transaction:
            return False
        if self.relays is not None and (relay := connection.try_transfer(command)) is not None:
            self.relays.append(self.loop.create_task(relay))
        elif command is None:
            connection.disconnect(mysql_error(1053))
        else:
            connection.close(mysql_error(1053))
        return True

    async def _wait_for_sessions(self, timeout_s: float) -> None:
        """Wait for interrupted statements to stop and their sessions to roll back."""
        deadline_s = self.loop.time() + timeout_s
        while self.loop.time() < deadline_s and len(self.services.processes):
            await asyncio.sleep(0.005)
        if len(self.services.processes):
            log.warning("%d sessions are still rolling back after the drain", len(self.services.processes))

    async def stop(self, timeout_s: float = 5.0) -> None:
        """Drain the sessions, then shut down the login threads."""
        await self.drain(timeout_s)
        self._pool.shutdown(wait=False)

    # --- statistics ---

    def statistics_text(self) -> str:
        self.services.statements.flush()
        uptime_s = max(1, int(time.time() - self.services.cluster.started_s))
        status = self.services.status
        questions = status["Questions"]
        return (
            f"Uptime: {uptime_s}  Threads: {len(self._sessions)}  Questions: {questions}  "
            f"Slow queries: {self.services.statements.slow_count}  Opens: {status['Opened_tables']}  "
            f"Flush tables: {status['Flush_commands']}  Open tables: {status['Open_tables']}  "
            f"Queries per second avg: {questions / uptime_s:.3f}"
        )
