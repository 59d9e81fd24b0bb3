"""Write forwarding: run a reader session's writes and read-write transactions on the writer."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable

from aurora_mysql.core._native import SharedState, StateCopy, is_query
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.session.mysql.connection import Connection
from aurora_mysql.session.mysql.packet_channel import PacketChannel
from aurora_mysql.session.routing import commands
from aurora_mysql.session.routing import link_protocol as protocol
from aurora_mysql.session.routing.link import Link
from aurora_mysql.session.routing.read_policy import ReadPolicy
from aurora_mysql.session.routing.routes import Target
from aurora_mysql.session.routing.state_tracker import StateTracker
from aurora_mysql.session.routing.writer_session import WriterSession
from aurora_mysql.sql.context.variables.variable_definitions import READ_CONSISTENCY
from aurora_mysql.sql.executor.classifier import Access
from aurora_mysql.sql.statements.transactions import statements

log = logging.getLogger(__name__)

#: Commands that end or replace the session, including its copy on the writer.
_ENDS_SESSION = (commands.QUIT, commands.CHANGE_USER, commands.RESET_CONNECTION)
#: COM_STMT_SEND_LONG_DATA, COM_STMT_RESET and COM_STMT_FETCH use state that is kept on the writer.
_WRITER_COMMANDS = (commands.LONG_DATA, 0x1A, 0x1C)
#: COM_INIT_DB and COM_FIELD_LIST read the catalog.
_CATALOG_COMMANDS = (0x02, 0x04)
_READS = (Access.READ, Access.INSTANCE_READ, Access.BEGIN_READ_ONLY)

STATUS_VARIABLES = (
    *(
        f"Aurora_fwd_{side}_{kind}_stmt_{measure}"
        for side in ("replica", "writer")
        for kind in ("dml", "select")
        for measure in ("count", "duration")
    ),
    *(
        f"Aurora_fwd_{side}_{name}"
        for side in ("replica", "writer")
        for name in ("open_sessions", "errors_session_limit")
    ),
    *("Aurora_fwd_replica_read_wait_count", "Aurora_fwd_replica_read_wait_duration"),
)


class _Promoted(Exception):
    """This instance has become the writer while a command was waiting for one."""


class Forwarder:
    """Handles every command of a session from when it sets aurora_replica_read_consistency on a reader."""

    def __init__(self, connection: Connection, policy: ReadPolicy, find_writer: Callable[[], Target | None]) -> None:
        assert connection.handler is not None
        self._connection, self._handler, self._policy = connection, connection.handler, policy
        self._services = connection.server.services
        self._status = self._services.status
        self.state = SharedState()
        self._copy, self._tracker = StateCopy(self.state), StateTracker(self._handler)
        self._writer = WriterSession(self, find_writer, is_forwarded=True)
        #: The last command, if it ran here and its changes have not been collected yet.
        self._uncollected: bytes | None = b""
        self._task: asyncio.Task[bool] | None = None
        self._status["Aurora_fwd_replica_open_sessions"] += 1

    @property
    def client(self) -> PacketChannel:
        return self._connection

    @property
    def in_transaction(self) -> bool:
        return self._writer.link is not None and self._writer.link.in_transaction

    @property
    def can_transfer(self) -> bool:
        """True if the session on this instance is complete, so that a rolling upgrade may move it."""
        writer = self._writer
        is_affected = writer.is_pinned or writer.has_lost_transaction or writer.has_lost_resources
        return not is_affected and not self._tracker.has_unprepared

    def close(self) -> None:
        self._writer.close()
        self._status["Aurora_fwd_replica_open_sessions"] -= 1

    def follow_writer(self) -> None:
        self._writer.follow_writer()

    def handle_link_closed(self, link: Link) -> None:
        self._writer.handle_link_closed(link)

    def handle_interrupt(self) -> None:
        link = self._writer.link
        if link is not None and link.is_busy:
            link.notify(protocol.INTERRUPT)

    def handle_command(self, payload: bytes) -> None:
        """Run a command here or on the writer."""
        if self._uncollected is not None:
            self._copy.publish(self._tracker.collect(self._uncollected))
            self._uncollected = None
        if not payload or payload[0] in _ENDS_SESSION:
            if payload:
                self._connection.stop_forwarding()
            self._connection.run_here(payload)
            return
        self._connection.busy = True
        self._task = self._connection.loop.create_task(self._decide(payload))
        # A command that runs here must start outside this task, because it may need a task of its own.
        self._task.add_done_callback(lambda task: self._finish(payload, task))

    def _finish(self, payload: bytes, task: asyncio.Task[bool]) -> None:
        connection, runs_here = self._connection, False
        connection.busy, self._task = False, None
        try:
            runs_here = task.result() and not connection.is_closed
        except MySQLError as error:
            self._status["Aurora_fwd_replica_errors_session_limit"] += error.errno == ER.CON_COUNT_ERROR
            if payload[0] != commands.LONG_DATA:
                connection.send_error(error)
        except ConnectionError:
            connection.close()
        except Exception:
            connection.send_internal_error()
        if runs_here:
            self._uncollected = payload
            connection.run_here(payload)
        else:
            connection.command_done()
        connection.process()  # the next command may have arrived, or reading may be paused

    async def _decide(self, payload: bytes) -> bool:
        """Run the command on the writer and return False, or make it ready to run here and return True."""
        text = commands.get_text(payload, self._tracker.find_sql)
        if not self._writer.check_losses(payload, text):
            return False
        ctx = self._handler.client.ctx
        if ctx.transaction is not None and not ctx.transaction.read_only and self._is_forwarding():
            await statements.commit(ctx)  # it began implicitly before forwarding was turned on, and is empty
        options = await self._choose_writer(payload)
        if options is not None:
            try:
                await self._forward(payload, text, options)
            except _Promoted:
                log.debug("connection %d: running a write here after a promotion", ctx.connection_id)
            else:
                return False
        if (statement_id := self._tracker.find_unprepared(payload)) is not None:
            await self._tracker.prepare(statement_id)
        return True

    def _is_forwarding(self) -> bool:
        return bool(self._handler.client.ctx.variables.get(READ_CONSISTENCY)) and not self._services.engine.is_writer

    async def _choose_writer(self, payload: bytes) -> int | None:
        """Return the options with which to send the command to the writer, or None if it should run here."""
        ctx, writer = self._handler.client.ctx, self._writer
        if not (writer.is_pinned or self._is_forwarding()):
            return None
        catalog = self._services.engine.catalog
        access = await self._classify(payload)
        if writer.is_pinned:
            assert writer.link is not None
            reads_snapshot = ctx.transaction is not None and access is Access.READ
            is_kill = access is Access.LOCAL and commands.is_kill(payload)
            if not (is_kill or reads_snapshot) or (reads_snapshot and writer.link.flags & protocol.HOLDS_DATA):
                return 0
        if access in _READS and self._policy.must_wait(ctx, ctx.variables.get(READ_CONSISTENCY, ""), self.state.lsn):
            if not await self._policy.catch_up():
                return protocol.ONLY_READ if access is Access.READ else 0
            if self._services.engine.catalog is not catalog:
                access = await self._classify(payload)
        return 0 if access in (Access.WRITE, Access.BEGIN) else None

    async def _classify(self, payload: bytes) -> Access:
        code = payload[0]
        if code in (commands.QUERY, commands.PREPARE, commands.EXECUTE):
            return await self._policy.classify(self._handler, self._tracker, payload)
        if code in _WRITER_COMMANDS:
            return Access.WRITE
        return Access.INSTANCE_READ if code in _CATALOG_COMMANDS else Access.LOCAL

    async def _forward(self, payload: bytes, text: bytes, options: int) -> None:
        ctx, began_s = self._handler.client.ctx, time.perf_counter()
        ctx.activity.command, ctx.activity.state, ctx.activity.info = (
            "Query",
            "executing on the writer",
            self._handler.client.decode(text),
        )
        ctx.activity.command_started_s = time.time()
        self.state.set_counters(self._tracker.counters)
        link = await self._writer.run(
            payload,
            text,
            autocommit=ctx.autocommit,
            options=options,
            read_only_isolation=None if ctx.transaction is None else ctx.transaction.isolation,
            before_opening=self._refuse_if_promoted,
        )
        if link is None:
            return
        self._tracker.apply(self._copy.catch_up(), self.state.counters)
        if ctx.transaction is not None and not link.flags & protocol.CONTINUES_READ_ONLY:
            await statements.rollback(ctx)
        if payload[0] in (commands.QUERY, commands.EXECUTE):
            kind = "select" if is_query(text) else "dml"
            self._status[f"Aurora_fwd_replica_{kind}_stmt_count"] += 1
            self._status[f"Aurora_fwd_replica_{kind}_stmt_duration"] += int((time.perf_counter() - began_s) * 1e6)

    def _refuse_if_promoted(self) -> None:
        if self._services.engine.is_writer:
            raise _Promoted
