"""Encode the results of a session's statements and write them at the pace at which the client reads."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any

from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import mysql_error
from aurora_mysql.session.mysql.channel import Channel
from aurora_mysql.session.mysql.local_infile import receive_infile
from aurora_mysql.session.mysql.protocol import constants, server_packets
from aurora_mysql.session.mysql.protocol.charsets import (
    choose_result_collation,
    codec_of,
    detect_codec,
    hex_encode_binary_literals,
)
from aurora_mysql.session.mysql.protocol.results import WIDE_RESULT_THRESHOLD, Buffer, ResultEncoder
from aurora_mysql.session.mysql.protocol.session_tracking import SessionTracker
from aurora_mysql.session.mysql.protocol.wire import frame
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.variables.variable_definitions import VARIABLES
from aurora_mysql.sql.context.variables.variable_values import validate_value
from aurora_mysql.sql.result import (
    Batch,
    EncodedResult,
    EncodedRows,
    LocalInfile,
    Ok,
    OutParameters,
    Result,
    ResultColumn,
    ResultSet,
)

#: Rows encoded between checks of the socket's write buffer.
ROWS_PER_CHUNK = 1000
_VALUES_PER_CHUNK = 30_000
#: Approximate maximum size of one write.
CHUNK_BYTES = 256 * 1024


def _result_status_flags(result: Result) -> int:
    return constants.STATUS_PS_OUT_PARAMS | constants.STATUS_MORE_RESULTS if isinstance(result, OutParameters) else 0


def _rows_per_chunk(result: ResultSet | EncodedResult) -> int:
    return min(ROWS_PER_CHUNK, _VALUES_PER_CHUNK // (len(result.columns) + 1) + 1)


class ResponseWriter:
    """Holds what the client negotiated at login, and writes responses accordingly. `CommandHandler` extends it."""

    def __init__(
        self,
        connection: Channel,
        ctx: SessionContext,
        capabilities: int,
        collation_id: int,
        *,
        password_expired: bool,
    ) -> None:
        self.connection = connection
        self.server = connection.server
        self.executor = connection.server.executor
        self.ctx = ctx
        self.capabilities = capabilities
        self.collation_id = collation_id
        self.password_expired = password_expired
        self.deprecate_eof = bool(capabilities & constants.CLIENT_DEPRECATE_EOF)
        self.tracker = SessionTracker(ctx) if capabilities & constants.CLIENT_SESSION_TRACK else None
        #: Receives the running command's result, and the tracked changes that are sent with it.
        self.on_result: Callable[[Result, bytes], None] | None = None

    def apply_limits(self) -> None:
        """Apply the client's options, and the packet limit from the session's variables, at login and after a reset."""
        if self.capabilities & constants.CLIENT_INTERACTIVE:
            timeout_s = self.executor.session_variable(self.ctx, "interactive_timeout")
            self.ctx.set_variables({"wait_timeout": timeout_s})
        if self.capabilities & constants.CLIENT_IGNORE_SPACE:
            modes = f"{self.executor.session_variable(self.ctx, 'sql_mode')},IGNORE_SPACE".lstrip(",")
            self.ctx.set_variables(
                {"sql_mode": validate_value("sql_mode", VARIABLES["sql_mode"], modes, self.ctx.warn)}
            )
        self.connection.max_packet_bytes = int(self.executor.session_variable(self.ctx, "max_allowed_packet"))

    def decode(self, data: bytes) -> str:
        """Decode text from the client. Invalid bytes become surrogates (see ExecutorLike)."""
        if data.isascii():
            return data.decode()
        codec = detect_codec(data, self.ctx.variables.get("character_set_client"))
        return hex_encode_binary_literals(data, codec).decode(codec, "surrogateescape")

    def results_collation(self) -> str:
        get = self.ctx.variables.get
        return choose_result_collation(get("character_set_results"), get("collation_connection"))

    def results_codec(self) -> str:
        return codec_of(self.ctx.variables.get("character_set_results"))

    async def send_all(self, results: AsyncIterator[Result], *, binary: bool = False) -> None:
        """Send each result as it is produced, and always close `results`."""
        try:
            await self._send_results(results, binary=binary)
        finally:
            close = getattr(results, "aclose", None)
            if close is not None:
                await close()

    async def _send_results(self, results: AsyncIterator[Result], *, binary: bool) -> None:
        """Send the results with a lookahead of one, because each must say whether another follows."""
        result = await anext(results, None)
        if result is None:
            raise mysql_error(1065)
        while result is not None:
            if isinstance(result, LocalInfile):
                result = await self._receive_infile(result)
            rest: list[Buffer] = []
            if isinstance(result, ResultSet | EncodedResult):
                rest = await self._send_rows(result, binary=binary)
            # Capture this statement's status and session state before the next one runs.
            finish = self._prepare_final_packet(result)
            try:
                next_result = await anext(results, None)
            except Exception:  # internal errors also produce an ERR packet
                rest.append(finish(constants.STATUS_MORE_RESULTS))
                self.connection.write(b"".join(rest))
                raise
            rest.append(finish(0 if next_result is None else constants.STATUS_MORE_RESULTS))
            self.connection.write(b"".join(rest))
            result = next_result

    async def send_result(self, result: Result) -> None:
        if isinstance(result, LocalInfile):
            result = await self._receive_infile(result)
        rest = await self._send_rows(result) if isinstance(result, ResultSet | EncodedResult) else []
        rest.append(self._prepare_final_packet(result)(0))
        self.connection.write(b"".join(rest))

    async def _receive_infile(self, request: LocalInfile) -> Ok:
        """Receive the client's file for LOAD DATA LOCAL and return the statement's result."""
        timeout_s = float(self.executor.session_variable(self.ctx, "net_read_timeout"))
        return await receive_infile(self.connection, self.ctx, request, timeout_s)

    def try_send(self, result: Result, *, binary: bool = False) -> bool:
        """Send the result in one write without blocking. Return False if it is too large or streamed."""
        if isinstance(result, Ok):
            self.connection.write(self._prepare_final_packet(result)(0))
            return True
        if isinstance(result, ResultSet) and len(result.columns) <= WIDE_RESULT_THRESHOLD:
            rows = result.rows
            if (rows.__class__ is list or isinstance(rows, Sequence)) and len(rows) <= _rows_per_chunk(result):
                connection = self.connection
                sequence = connection.sequence
                try:
                    out: list[Buffer] = [self.encode_header(result)]
                    self._encode(result, rows, out, binary=binary)
                    out.append(self._prepare_final_packet(result)(0))
                except BaseException:
                    connection.sequence = sequence  # nothing was written, so the ERR packet comes first
                    raise
                connection.write(b"".join(out))
                return True
        return False

    def encode_header(self, result: ResultSet | EncodedResult, *, status: int = 0, force_end: bool = False) -> bytes:
        """Return the packets with the column count, the column definitions and, if needed, their EOF."""
        data = self.encode_columns(result.columns)
        if self.deprecate_eof and not force_end:
            return data
        return data + self.end_of_rows(status | _result_status_flags(result), result.warnings)

    def encode_columns(self, columns: list[ResultColumn]) -> bytes:
        """Return the packets with the column count and the column definitions."""
        connection, encoder = self.connection, self.server.result_encoders.get(columns, self.results_collation())
        data, connection.sequence = encoder.encode_header(connection.sequence)
        return data

    def _get_encoder(self, result: ResultSet | EncodedResult) -> ResultEncoder:
        return self.server.result_encoders.get(result.columns, self.results_collation())

    def end_of_rows(self, extra_status: int, warnings: int) -> bytes:
        """Return the packet that ends the rows or, for older clients, the column definitions."""
        status = self.executor.status_flags(self.ctx) | extra_status
        return self._packet(server_packets.end_of_rows(status, warnings, deprecate_eof=self.deprecate_eof))

    def _packet(self, payload: bytes) -> bytes:
        connection = self.connection
        data = frame(payload, connection.sequence)
        connection.sequence = connection.sequence + 1 & 0xFF
        return data

    def _encode(
        self, result: ResultSet | EncodedResult, rows: Sequence[Sequence[Any]], out: list[Buffer], *, binary: bool
    ) -> None:
        connection = self.connection
        data, connection.sequence = self._get_encoder(result).encode_rows(rows, connection.sequence, binary=binary)
        out.append(data)
        if self.ctx.running is not None:
            self.ctx.running.rows_sent += len(rows)

    def _prepare_final_packet(self, result: Result) -> Callable[[int], bytes]:
        """Capture the session's state. Return a function that builds the final packet from MORE_RESULTS or 0."""
        status = self.executor.status_flags(self.ctx) | _result_status_flags(result)
        if (running := self.ctx.running) is not None and not isinstance(result, LocalInfile):
            running.warnings = result.warnings
            running.rows_affected = result.affected_rows if isinstance(result, Ok) else 0
        if isinstance(result, Ok):
            state = self.tracker.changes() if self.tracker is not None else b""
            if self.on_result is not None:
                self.on_result(result, state)
            info = result.info.encode() if result.info else b""

            def finish_ok(more: int) -> bytes:
                return self._packet(
                    server_packets.ok(
                        status | more,
                        affected_rows=result.affected_rows,
                        insert_id=result.insert_id,
                        warnings=result.warnings,
                        info=info,
                        state=state,
                    )
                )

            return finish_ok
        warnings = result.warnings if isinstance(result, ResultSet | EncodedResult) else 0
        state = self.tracker.changes(has_rows=True) if self.tracker is not None and self.deprecate_eof else b""
        if self.on_result is not None:
            self.on_result(result, state)

        def finish_rows(more: int) -> bytes:
            end = server_packets.end_of_rows(status | more, warnings, deprecate_eof=self.deprecate_eof, state=state)
            return self._packet(end)

        return finish_rows

    async def _send_rows(self, result: ResultSet | EncodedResult, *, binary: bool = False) -> list[Buffer]:
        """Send a result set except for its final packet, and return the packets that are still unwritten. Rows are
        fetched only as fast as the client reads them."""
        if len(result.columns) > WIDE_RESULT_THRESHOLD:
            await self.server.result_encoders.build_in_thread(result.columns, self.results_collation())
        out: list[Buffer] = [self.encode_header(result)]
        try:
            if isinstance(result.rows, AsyncIterator):
                async for batch in result.rows:
                    await self.send_batches(result, batch, out, binary=binary)
            else:
                await self.send_batches(result, result.rows, out, binary=binary)
        except BaseException:
            # The encoded rows already have sequence numbers, so they must precede the ERR packet.
            self.connection.write(b"".join(out))
            raise
        finally:
            close = getattr(result.rows, "aclose", None)
            if close is not None:
                await close()
        return out

    async def _send_packets(self, result: ResultSet | EncodedResult, rows: EncodedRows, out: list[Buffer]) -> None:
        if self.ctx.kill_query:
            raise mysql_error(1317)
        connection = self.connection
        connection.sequence = self._get_encoder(result).encoded_rows(rows, connection.sequence, out)
        if self.ctx.running is not None:
            self.ctx.running.rows_sent += len(rows)
        for data in out:  # joining would copy megabytes
            connection.write(data)
        out.clear()
        with Waiting(self.ctx, Wait.CLIENT):
            await connection.drain()

    async def send_batches(
        self, result: ResultSet | EncodedResult, rows: Batch, out: list[Buffer], *, binary: bool
    ) -> None:
        """Encode `rows` into `out`, and flush `out` whenever it reaches CHUNK_BYTES.

        Raises:
            MySQLError: 1317 if the statement is killed.
            ConnectionError: the client disconnected.
        """
        if isinstance(rows, EncodedRows):
            await self._send_packets(result, rows, out)
            return
        size = sum(map(len, out))
        step, time_slice = _rows_per_chunk(result), TimeSlice(self.ctx)
        for start in range(0, len(rows), step):
            if time_slice.is_over():
                await time_slice.yield_now()
            if self.ctx.kill_query:
                raise mysql_error(1317)
            self._encode(result, rows[start : start + step], out, binary=binary)
            size += len(out[-1])
            if size >= CHUNK_BYTES:
                self.connection.write(b"".join(out))
                out.clear()
                size = 0
                with Waiting(self.ctx, Wait.CLIENT):
                    await self.connection.drain()

    async def send_binary(self, result: Result) -> None:
        """Send the result of a prepared statement in the binary protocol."""
        if isinstance(result, ResultSet | EncodedResult):
            rest = await self._send_rows(result, binary=True)
            rest.append(self._prepare_final_packet(result)(0))
            self.connection.write(b"".join(rest))
        else:
            await self.send_result(result)

    def send_ok(self, result: Ok | None = None) -> None:
        self.connection.write(self._prepare_final_packet(result or Ok())(0))

    def send_eof(self) -> None:
        self.connection.write(self.end_of_rows(0, 0))
