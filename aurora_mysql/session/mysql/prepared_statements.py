"""Prepared statements of one session: prepare, execute, long data, cursors."""

from __future__ import annotations

import struct
import weakref
from collections.abc import Iterable, Sequence

from aurora_mysql.core._native import StatementIdentity, read_plain_parameters
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.session.mysql.native_lookup import MANY_PARAMETERS
from aurora_mysql.session.mysql.native_session import NativeSession, read_types
from aurora_mysql.session.mysql.protocol import constants
from aurora_mysql.session.mysql.protocol.binary_encoding import read_parameters
from aurora_mysql.session.mysql.protocol.charsets import codec_of
from aurora_mysql.session.mysql.protocol.prepare_cache import PreparedText
from aurora_mysql.session.mysql.protocol.results import Buffer
from aurora_mysql.session.mysql.protocol.wire import Reader
from aurora_mysql.session.mysql.responses import ResponseWriter
from aurora_mysql.session.mysql.shared_statements import SharedStatements
from aurora_mysql.session.mysql.statement_state import Statement
from aurora_mysql.sql.context.prepared_statement import Prepared, StatementSource
from aurora_mysql.sql.context.quarantine import encode_text, identify, refuse_if_quarantined
from aurora_mysql.sql.result import LocalInfile, ResultSet, Value
from aurora_mysql.util.closing_stream import close

CURSOR_READ_ONLY = 1
_NATIVE_ROOM = 8
#: The position of the bitmap of NULLs in COM_STMT_EXECUTE.
_NULLS_OFFSET = 10
#: The errors of KILL QUERY and of max_execution_time.
_INTERRUPTIONS = (ER.QUERY_INTERRUPTED, ER.QUERY_TIMEOUT)


#: The last id, and each statement's id, text and parameter types.
ExportedStatements = tuple[int, list[tuple[int, str, Sequence[int] | None]]]


def _try_read_many(payload: bytes, statement: Statement) -> tuple[list[Value], Sequence[int]] | None:
    """Return the values and the types of many parameters, if the core can read them."""
    count = statement.param_count
    if count <= MANY_PARAMETERS or (types := read_types(payload, statement)) is None or len(types) != 2 * count:
        return None
    values = read_plain_parameters(payload[5:], types)
    return None if values is None else (values, struct.unpack(f"<{count}H", types))


class PreparedStatements:
    """A session's prepared statements by id, and the handlers of the COM_STMT_* commands."""

    def __init__(self, responses: ResponseWriter, shared: SharedStatements, native: NativeSession) -> None:
        client = self._client = responses.client
        self._responses, self._shared, self._native = responses, shared, native
        self._executor = client.executor
        self._connection = client.connection
        self._server = client.server
        self._statements: dict[int, Statement] = {}
        self._last_id = 0
        #: The ids of statements that may have long data.
        self._with_long_data: set[int] = set()
        native.prepared = weakref.proxy(self)  # a cycle would keep an ended session in memory

    def __len__(self) -> int:
        return len(self._statements)

    def clear(self) -> None:
        self._native.reset()
        self.forget_all()

    def forget_all(self) -> None:
        """Close all statements without telling the core."""
        self._server.prepared_count -= len(self._statements)
        self._statements.clear()
        self._with_long_data.clear()

    def export_state(self) -> ExportedStatements | None:
        """Return the last id and each statement's id, text and types, or None if any has long data or a cursor."""
        entries = self._statements.items()
        if any(
            statement.long_data or statement.error is not None or statement.cursor is not None
            for _, statement in entries
        ):
            return None
        return self._last_id, [(statement_id, statement.sql, statement.types) for statement_id, statement in entries]

    @property
    def sources(self) -> dict[int, StatementSource]:
        return {statement_id: statement.prepared.source for statement_id, statement in self._statements.items()}

    async def restore(self, statement_id: int, source: StatementSource, types: Sequence[int] | None) -> None:
        """Prepare a statement that another process has prepared. Raises MySQLError, for example without its table."""
        prepared = await self._executor.prepare(self._client.ctx, source)
        self._statements[statement_id] = Statement(prepared, source.sql, prepared.param_count, types)
        self._server.prepared_count += 1

    @property
    def ids(self) -> list[int]:
        return list(self._statements)

    @property
    def last_id(self) -> int:
        return self._last_id

    @property
    def has_long_data(self) -> bool:
        """True if a statement has parameter data, or an error about it, that its next execution needs."""
        if self._with_long_data:
            statements = {number: self._statements.get(number) for number in self._with_long_data}
            self._with_long_data = {n for n, one in statements.items() if one and (one.long_data or one.error)}
        return bool(self._with_long_data)

    def find(self, statement_id: int) -> Statement | None:
        return self._statements.get(statement_id)

    def remove(self, statement_id: int) -> None:
        self._native.unbind(statement_id)
        self._with_long_data.discard(statement_id)
        if self._statements.pop(statement_id, None) is not None:
            self._server.prepared_count -= 1

    def set_last_id(self, last_id: int) -> None:
        self._last_id = last_id

    def count_room(self) -> int:
        """Return how many statements the core may open for a session, so that all sessions stay within the limit."""
        services = self._server.services
        free = services.variables.global_value("max_prepared_stmt_count") - self._server.prepared_count
        return _NATIVE_ROOM if free > _NATIVE_ROOM * (len(services.engine.native.clients) + 1) else 0

    def apply_changes(self, last_id: int, changes: Iterable[tuple[int, Prepared | None, bytes | None]]) -> None:
        """Take over what the core has opened, closed or received new types for."""
        self._last_id = last_id
        for statement_id, opened, types in changes:
            if opened is not None:
                self._statements[statement_id] = Statement(opened, opened.sql, opened.param_count)
                self._server.prepared_count += 1
            if types is None:
                self.remove(statement_id)
            elif types:
                statement = self._statements[statement_id]
                statement.types = struct.unpack(f"<{statement.param_count}H", types)

    def _get(self, reader: Reader, command: str) -> tuple[int, Statement]:
        statement_id = reader.uint(4)
        statement = self._statements.get(statement_id)
        if statement is None:
            raise mysql_error(ER.UNKNOWN_STMT_HANDLER, statement_id, command)
        return statement_id, statement

    # --- COM_STMT_PREPARE ---

    def prepare(self, payload: bytes) -> None:
        client = self._client
        sql = client.decode(payload[1:])
        client.ctx.activity.command = "Prepare"
        client.ctx.activity.info = sql
        if client.password_expired:
            raise mysql_error(ER.MUST_CHANGE_PASSWORD)
        limit = self._get_limit()
        if self._server.prepared_count >= limit:
            raise mysql_error(ER.MAX_PREPARED_STMT_COUNT_REACHED, limit)
        self._client.runner.start(self._prepare(sql))

    async def _prepare(self, sql: str) -> None:
        client = self._client
        try:
            prepared = await self._executor.prepare(client.ctx, client.ctx.make_source(sql))
        except MySQLError:
            # The statement will never be executed, so this is the only record of the attempt.
            self._server.services.statements.begin(client.ctx, "Prepare", sql)
            raise
        text = PreparedText(prepared, client.results_collation(), deprecate_eof=client.deprecate_eof)
        self._shared.add_prepared(text)
        self._connection.write(
            text.build_response(self._register(prepared, sql), self._executor.status_flags(client.ctx))
        )

    def _get_limit(self) -> int:
        return int(self._executor.session_variable(self._client.ctx, "max_prepared_stmt_count"))

    def _register(self, prepared: Prepared, sql: str) -> int:
        self._last_id += 1
        self._statements[self._last_id] = Statement(prepared, sql, prepared.param_count)
        self._server.prepared_count += 1
        return self._last_id

    def try_prepare_cached(self, payload: bytes) -> bytes | None:
        """Prepare from the cache shared by equivalent sessions. Return the response, or None without side effects."""
        if self._server.prepared_count >= self._get_limit():
            return None
        sql = self._client.decode(payload[1:])
        text = self._shared.find_prepared(sql)
        if text is None:
            return None
        return text.build_response(self._register(text.prepared, sql), self._executor.status_flags(self._client.ctx))

    # --- COM_STMT_EXECUTE ---

    def identify_execution(self, payload: bytes) -> StatementIdentity:
        """Return the identity of the command's statement. It leaves out the types, which clients send only once."""
        if (statement := self._statements.get(int.from_bytes(payload[1:5], "little"))) is None:
            return identify(self._client.ctx, payload)
        end = _NULLS_OFFSET + (statement.param_count + 7) // 8
        start = end + 1 + (2 * statement.param_count if payload[end : end + 1] == b"\1" else 0)
        values = (payload[_NULLS_OFFSET:end], payload[start:], *map(bytes, statement.long_data.values()))
        return identify(self._client.ctx, encode_text(statement.sql), values)

    def try_execute_natively(self, payload: bytes) -> bool:
        """Start the command in the native core. Return False if Python must run it."""
        statement = self._statements.get(statement_id := int.from_bytes(payload[1:5], "little"))
        self._native.unbind(statement_id)
        return statement is not None and self._native.try_execute(payload, statement_id, statement)

    def execute(self, payload: bytes) -> None:
        client = self._client
        client.ctx.activity.command = "Execute"
        if client.password_expired:
            raise mysql_error(ER.MUST_CHANGE_PASSWORD)
        reader = Reader(payload, 1)
        _, statement = self._get(reader, "mysqld_stmt_execute")
        client.ctx.activity.info = statement.sql
        client.ctx.activity.state = "executing"
        running = self._server.services.statements.begin(client.ctx, "Execute", statement.sql)
        flags = reader.uint(1)
        reader.take(4)  # iteration count, always 1
        error, long_data = statement.error, statement.long_data
        statement.long_data = {}
        statement.reset()
        if error is not None:
            raise error
        params: list[Value] = []
        if statement.param_count:
            codec = codec_of(client.ctx.variables.get("character_set_client"))
            count = statement.param_count
            found = _try_read_many(payload, statement) if codec == "utf-8" and not long_data else None
            params, statement.types = found or read_parameters(reader, count, statement.types, long_data, codec)
        running.params = params
        refuse_if_quarantined()
        results = self._executor.call_prepared(client.ctx, statement.prepared, params)
        if results is not None:
            self._client.runner.start(self._responses.send_all(results, binary=True))
            return
        if flags & CURSOR_READ_ONLY:
            self._client.runner.start(self._open_cursor(statement, params))
            return
        self._client.runner.start_eagerly(self._execute(statement, params))

    async def _execute(self, statement: Statement, params: Sequence[Value]) -> None:
        self._client.ctx.activity.wire_format = "binary"
        try:
            await self._native.lookup.compile_folded()
            result = await self._executor.execute_prepared(self._client.ctx, statement.prepared, params)
        except MySQLError as error:
            self._announce_columns(error, statement, has_cursor=False)
            raise
        if not self._responses.try_send(result, binary=True):
            await self._responses.send_binary(result)

    def _announce_columns(self, error: MySQLError, statement: Statement, *, has_cursor: bool) -> None:
        """Put the column definitions before the error of an interrupted query, as MySQL does.

        Connector/J reports a query timeout only if the response doesn't begin with the error. It then discards the
        packets that have arrived, so they must all be in one write.
        """
        responses, columns = self._responses, statement.prepared.columns
        if columns and error.errno in _INTERRUPTIONS:
            header = (
                responses.encode_columns(columns) if has_cursor else responses.encode_header(ResultSet(columns, []))
            )
            self._connection.hold_framed(header)

    # --- cursors ---

    async def _open_cursor(self, statement: Statement, params: Sequence[Value]) -> None:
        """Execute and materialize the rows for COM_STMT_FETCH, as MySQL does: other commands run between fetches."""
        client = self._client
        try:
            result = await self._executor.execute_prepared(client.ctx, statement.prepared, params)
            if isinstance(result, ResultSet):
                result = ResultSet(result.columns, await self._read_rows(result), result.warnings)
        except MySQLError as error:
            self._announce_columns(error, statement, has_cursor=True)
            raise
        if not isinstance(result, ResultSet):
            if isinstance(result, LocalInfile):
                await result.abandon()
                raise mysql_error(ER.UNSUPPORTED_PS)
            self._responses.try_send(result)
            return
        statement.cursor = result
        statement.fetched = 0
        if (running := client.ctx.statement.running) is not None and isinstance(result.rows, Sequence):
            # The statement ends here, because other statements may run between the fetches.
            running.rows_sent, running.warnings = len(result.rows), result.warnings
        data = self._responses.encode_header(result, status=constants.STATUS_CURSOR_EXISTS, force_end=True)
        self._connection.write(data)

    async def _read_rows(self, result: ResultSet) -> Sequence[Sequence[Value]]:
        if isinstance(result.rows, Sequence):
            return result.rows
        rows: list[Sequence[Value]] = []
        try:
            async for batch in result.rows:
                if self._client.ctx.kill_query:
                    raise mysql_error(ER.QUERY_INTERRUPTED)
                rows.extend(batch)
        finally:
            await close(result.rows)
        return rows

    def fetch(self, payload: bytes) -> None:
        """Handle COM_STMT_FETCH: send the next rows of the cursor."""
        client = self._client
        client.ctx.activity.command = "Fetch"
        reader = Reader(payload, 1)
        statement_id, statement = self._get(reader, "mysqld_stmt_fetch")
        count = reader.uint(4)
        cursor = statement.cursor
        if cursor is None or not isinstance(cursor.rows, Sequence):
            raise mysql_error(ER.STMT_HAS_NO_OPEN_CURSOR, statement_id)
        rows = cursor.rows[statement.fetched : statement.fetched + count]
        statement.fetched += len(rows)
        done = statement.fetched >= len(cursor.rows)
        if done:
            statement.cursor = None
        self._client.runner.start(self._send_fetched(cursor, rows, done=done))

    async def _send_fetched(self, cursor: ResultSet, rows: Sequence[Sequence[Value]], *, done: bool) -> None:
        rest: list[Buffer] = []
        await self._responses.send_batches(cursor, rows, rest, binary=True)
        status = constants.STATUS_CURSOR_EXISTS | (constants.STATUS_LAST_ROW_SENT if done else 0)
        rest.append(self._responses.end_of_rows(status, cursor.warnings))
        self._connection.write(b"".join(rest))

    # --- other commands ---

    def send_long_data(self, payload: bytes) -> None:
        """Handle COM_STMT_SEND_LONG_DATA. It has no response, so the next execution reports its errors."""
        self._client.ctx.activity.command = "Long Data"
        reader = Reader(payload, 1)
        if reader.remaining < 6:
            return
        statement = self._statements.get(statement_id := reader.uint(4))
        if statement is None:
            return
        self._native.unbind(statement_id)
        self._with_long_data.add(statement_id)
        index = reader.uint(2)
        data = reader.rest()
        if index >= statement.param_count:
            statement.error = mysql_error(ER.WRONG_ARGUMENTS, "mysqld_stmt_send_long_data")
            return
        if statement.long_data_bytes + len(data) > self._connection.max_packet_bytes:
            statement.error = MySQLError(
                ER.UNKNOWN_ERROR,
                "HY000",
                "Parameter of prepared statement which is set through mysql_send_long_data() is longer than "
                "'max_allowed_packet' bytes",
            )
            statement.long_data.clear()
            return
        statement.long_data_bytes += len(data)
        statement.long_data.setdefault(index, bytearray()).extend(data)

    def close(self, payload: bytes) -> None:
        """Handle COM_STMT_CLOSE, which has no response."""
        self._client.ctx.activity.command = "Close stmt"
        if len(payload) < 5:
            return
        self.remove(Reader(payload, 1).uint(4))

    def reset(self, payload: bytes) -> None:
        """COM_STMT_RESET: drop long data and the cursor."""
        self._client.ctx.activity.command = "Reset stmt"
        _, statement = self._get(Reader(payload, 1), "mysqld_stmt_reset")
        statement.reset()
        self._responses.send_ok()
