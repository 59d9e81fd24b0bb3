"""Dispatch the protocol commands (COM_*) of a session."""

from __future__ import annotations

import asyncio
import re
import time
from collections.abc import Callable, Coroutine

from aurora_mysql.binlog.commands import COM_REGISTER_SLAVE
from aurora_mysql.engine.waits import Wait
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.session.mysql import binlog_dump
from aurora_mysql.session.mysql.change_user import change_user
from aurora_mysql.session.mysql.client import Client
from aurora_mysql.session.mysql.native_session import NativeSession
from aurora_mysql.session.mysql.prepared_statements import PreparedStatements
from aurora_mysql.session.mysql.protocol import server_packets
from aurora_mysql.session.mysql.protocol.charsets import (
    THREAD_DECODE_THRESHOLD_BYTES,
    decode_long,
    detect_codec,
)
from aurora_mysql.session.mysql.protocol.wire import Reader
from aurora_mysql.session.mysql.reply_recorder import record_command, record_statement
from aurora_mysql.session.mysql.responses import ResponseWriter
from aurora_mysql.session.mysql.session_setup import apply_charset
from aurora_mysql.session.mysql.shared_statements import SharedStatements
from aurora_mysql.sql.caches.text_cache import cut_in_mode
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.quarantine import identify, refuse_if_quarantined
from aurora_mysql.sql.parse.text_patterns import Cut
from aurora_mysql.sql.result import Result

#: COM_REFRESH bits. TABLES comes last because FLUSH would parse the next word as a table name.
_REFRESH = {1: "PRIVILEGES", 2: "LOGS", 8: "HOSTS", 16: "STATUS", 4: "TABLES"}
#: Commands that don't count as Questions: PING, STATISTICS, STMT_PREPARE and STMT_RESET.
_UNCOUNTED = frozenset((0x0E, 0x09, 0x16, 0x1A))
#: Statements allowed in a session whose password has expired.
_PASSWORD_CHANGE = re.compile(r"\s*(alter\s+user|set)\b", re.IGNORECASE)


class CommandHandler:
    """Runs the commands of one session, one at a time."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self._connection, self._server, self._executor = client.connection, client.server, client.executor
        self.responses = ResponseWriter(client)
        self.shared = SharedStatements(client)
        self.native = NativeSession(client, self.shared)
        self.statements = PreparedStatements(self.responses, self.shared, self.native)
        if client.tracker is not None:
            client.tracker.list_statements = lambda: tuple(self.statements.ids)
        self._status = client.server.services.status

    # --- lifecycle ---

    def begin(self) -> None:
        """Add the session to the process list and register its KILL callback."""
        self._server.services.processes.add(self.client.ctx)
        self.client.ctx.on_kill.append(self._connection.handle_kill)

    def end(self) -> None:
        """End the session. Clearing all attributes breaks reference cycles, so memory is freed immediately."""
        self._server.services.connection_events.report_disconnect(self.client.ctx)
        self._server.end_session(self.client.ctx)
        self.statements.clear()
        self.responses.on_result = None
        vars(self).clear()

    def mark_idle(self) -> None:
        """End the command, and produce the record of its last statement."""
        ctx, self.responses.on_result = self.client.ctx, None
        if ctx.statement.running is not None:
            self.native.lookup.refine_reason(ctx.statement.running)
            self._server.services.statements.end(ctx)
        ctx.activity.command = "Sleep"
        ctx.activity.info = None
        ctx.activity.state = ""
        ctx.activity.command_started_s = time.time()

    def dispatch(self, payload: bytes) -> bytes | None:
        """Start one command. Return its complete response if that is known in advance, else None.

        After None, any response is written to the connection, which stays busy while a task or commit is pending.

        Raises:
            MySQLError: the error to send as the response.
        """
        code = payload[0] if payload else -1
        if code == 0x01:
            self._status["Questions"] += 1
            self._connection.close()
            return None
        if code == 0x17:
            self.statements.identify_execution(payload).call(self._execute, payload)
            return None
        if code == 0x03:
            identify(self.client.ctx, payload).call(self._query, payload)
            return None
        if code == 0x16:
            data = self.statements.try_prepare_cached(payload)
            if data is not None:
                return data
        elif code == 0x19:
            self.statements.close(payload)
            return None
        command = _COMMANDS.get(code)
        if command is None:
            raise mysql_error(ER.UNKNOWN_COM_ERROR)
        self._begin(counted=code not in _UNCOUNTED)
        command(self, payload)
        return None

    def _begin(self, *, counted: bool = True) -> None:
        """Reset the per-command state before Python runs a command."""
        ctx = self.client.ctx
        ctx.kill_query = ctx.killed
        ctx.activity.wire_format = ""
        ctx.activity.command_started_s = time.time()
        self.shared.forget()
        if counted:
            self._status["Questions"] += 1

    def _execute(self, payload: bytes) -> None:
        if not self.statements.try_execute_natively(payload):
            self._begin()
            self.statements.execute(payload)

    # --- COM_QUERY ---

    def _query(self, payload: bytes) -> None:
        if len(payload) > THREAD_DECODE_THRESHOLD_BYTES:
            self.native.decline(PythonReason.TOO_LARGE)
            self._begin()
            self._run_long(payload)
            return
        # Some clients include the C string's terminating NUL in the SQL text.
        sql = self.client.decode(payload[1:].rstrip(b"\0"))
        normalized = cut_in_mode(sql, self.client.ctx.settings)
        if self.native.try_query(payload, sql, normalized):
            return
        self._begin()
        record_statement(self.responses, self.shared, payload, sql)
        self.run_text(sql, None if normalized is None or self.native.lookup.has_missed(normalized) else normalized)

    def run_text(self, sql: str, normalized: Cut | None = None) -> None:
        """Run SQL text: eagerly if `normalized` is in the text cache, otherwise as a task."""
        ctx = self.client.ctx
        ctx.activity.command = "Query"
        ctx.activity.state = "executing"
        ctx.activity.info = sql
        ctx.activity.wire_format = "text"
        self._server.services.statements.begin(ctx, "Query", sql)
        refuse_if_quarantined()
        if self.client.password_expired:
            self._check_sandbox(sql)
        else:
            work = self._executor.try_run_cached(ctx, sql, normalized)
            if work is not None:
                self.client.runner.start_eagerly(self._await_and_send(work))
                return
        ctx.usage.wait = Wait.PLANNING  # which includes the wait for the event loop, until the statement runs
        self.client.runner.start(self._run_text(sql))

    def _run_long(self, payload: bytes) -> None:
        """Run a long query, decoding it in a thread: BLOB literals are invalid text, which is slow to decode."""
        ctx = self.client.ctx
        ctx.activity.command, ctx.activity.state, ctx.activity.info, ctx.activity.wire_format = (
            "Query",
            "executing",
            "",
            "text",
        )

        running = self._server.services.statements.begin(ctx, "Query", "")

        async def work() -> None:
            codec = detect_codec(payload, ctx.variables.get("character_set_client"), 1)
            sql = ctx.activity.info = running.sql = await asyncio.to_thread(decode_long, payload, codec, 1)
            refuse_if_quarantined()
            if self.client.password_expired:
                self._check_sandbox(sql)
            await self._run_text(sql)

        ctx.usage.wait = Wait.PLANNING
        self.client.runner.start(work())

    async def _await_and_send(self, work: Coroutine[object, None, Result]) -> None:
        """Await and send the result of a single-statement command."""
        result = await work
        if not self.responses.try_send(result):
            await self.responses.send_result(result)

    def _check_sandbox(self, sql: str) -> None:
        account = self._executor.find_account(self.client.ctx.user.user, self.client.ctx.user.host)
        self.client.password_expired = account is not None and self._server.services.logins.has_password_expired(
            account
        )
        if self.client.password_expired and not _PASSWORD_CHANGE.match(sql):
            raise mysql_error(ER.MUST_CHANGE_PASSWORD)

    async def _run_text(self, sql: str) -> None:
        await self._server.admission.wait_for_slot()
        await self.native.lookup.compile_folded()
        await self.responses.send_all(self._executor.execute(self.client.ctx, sql))

    # --- other commands ---

    def _ping(self, _payload: bytes) -> None:
        self.client.ctx.activity.command = "Ping"
        self._connection.send(server_packets.ok(self._executor.status_flags(self.client.ctx)))

    def _init_db(self, payload: bytes) -> None:
        self.client.ctx.activity.command = "Init DB"
        self._refuse_in_sandbox()

        async def work() -> None:
            await self._executor.change_database(self.client.ctx, self.client.decode(payload[1:]))
            self._server.services.connection_events.report_database_change(self.client.ctx)
            self.responses.send_ok()

        self.client.runner.start_eagerly(work())

    def _refuse_in_sandbox(self) -> None:
        if self.client.password_expired:
            self._check_sandbox("")

    def _field_list(self, payload: bytes) -> None:
        self.client.ctx.activity.command = "Field List"
        self._refuse_in_sandbox()
        reader = Reader(payload, 1)
        table = self.client.decode(reader.null_terminated())
        wildcard = self.client.decode(reader.rest())

        async def work() -> None:
            columns = await self._executor.field_list(self.client.ctx, table, wildcard)
            collation = self.client.results_collation()
            # 0xFB means no default value, which MySQL 8 sends for most columns.
            out = [
                self.responses.frame_packet(server_packets.column_definition(column, collation) + b"\xfb")
                for column in columns
            ]
            self._connection.write(b"".join(out) + self.responses.end_of_rows(0, 0))

        self.client.runner.start(work())

    def _refresh(self, payload: bytes) -> None:
        """Handle COM_REFRESH (``mysqladmin refresh``) as the equivalent FLUSH statement."""
        bits = payload[1] if len(payload) > 1 else 0
        names = [name for bit, name in _REFRESH.items() if bits & bit]
        self.run_text(f"FLUSH {', '.join(names or ['STATUS'])}")

    def _statistics(self, _payload: bytes) -> None:
        self.client.ctx.activity.command = "Statistics"
        self._connection.send(self._server.statistics_text().encode())

    def _process_info(self, _payload: bytes) -> None:
        self.run_text("SHOW PROCESSLIST")

    def _process_kill(self, payload: bytes) -> None:
        """Handle COM_PROCESS_KILL as a KILL statement, which checks the privileges."""
        self.run_text(f"KILL {Reader(payload, 1).uint(4)}")

    def _debug(self, _payload: bytes) -> None:
        """Handle COM_DEBUG. MySQL dumps its state to the error log; this server only checks the privilege."""
        if not self._server.is_administrator(self.client.ctx.user):
            raise mysql_error(ER.SPECIFIC_ACCESS_DENIED_ERROR, "SUPER")
        self.responses.send_eof()

    def _set_option(self, payload: bytes) -> None:
        self.client.ctx.activity.command = "Set option"
        option = Reader(payload, 1).uint(2)
        if option > 1:
            raise mysql_error(ER.UNKNOWN_COM_ERROR)
        self.client.ctx.client.multi_statements = option == 0
        self.responses.send_eof()

    def _reset_connection(self, payload: bytes) -> None:
        self.client.ctx.activity.command = "Reset Connection"
        record_command(self.responses, self.shared, payload)

        async def work() -> None:
            self.statements.clear()
            await self._executor.reset_session(self.client.ctx)
            apply_charset(self.client.ctx, self.client.collation_id)
            if self._connection.handle_kill not in self.client.ctx.on_kill:
                self.client.ctx.on_kill.append(self._connection.handle_kill)
            self.client.apply_limits()
            self.responses.send_ok()

        self.client.runner.start(work())

    def _change_user(self, payload: bytes) -> None:
        self.client.ctx.activity.command = "Change user"
        self.client.runner.start(change_user(self.responses, self.statements, payload[1:]))


_COMMANDS: dict[int, Callable[[CommandHandler, bytes], None]] = {
    0x02: CommandHandler._init_db,
    0x04: CommandHandler._field_list,
    0x07: CommandHandler._refresh,
    0x09: CommandHandler._statistics,
    0x0A: CommandHandler._process_info,
    0x0C: CommandHandler._process_kill,
    0x0D: CommandHandler._debug,
    0x0E: CommandHandler._ping,
    0x11: CommandHandler._change_user,
    0x16: lambda handler, payload: handler.statements.prepare(payload),
    0x18: lambda handler, payload: handler.statements.send_long_data(payload),
    0x1A: lambda handler, payload: handler.statements.reset(payload),
    0x1B: CommandHandler._set_option,
    0x1C: lambda handler, payload: handler.statements.fetch(payload),
    0x1F: CommandHandler._reset_connection,
    COM_REGISTER_SLAVE: lambda handler, payload: binlog_dump.register_replica(handler.responses, payload),
    **dict.fromkeys(
        binlog_dump.DUMP_COMMANDS, lambda handler, payload: binlog_dump.start_dump(handler.responses, payload)
    ),
}
