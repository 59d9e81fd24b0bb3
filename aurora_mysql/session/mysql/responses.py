"""Encode the results of a session's statements and write them at the pace at which the client reads."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Sequence

from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.session.mysql.client import Client
from aurora_mysql.session.mysql.local_infile import receive_infile
from aurora_mysql.session.mysql.protocol import constants, server_packets
from aurora_mysql.session.mysql.protocol.results import WIDE_RESULT_THRESHOLD, Buffer, ResultEncoder
from aurora_mysql.session.mysql.protocol.wire import frame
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
    Value,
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
    """Writes responses in the form that the client has negotiated."""

    def __init__(self, client: Client) -> None:
        self.client = client
        self._connection, self._server, self._executor = client.connection, client.server, client.executor
        #: Receives the running command's result, and the tracked changes that are sent with it.
        self.on_result: Callable[[Result, bytes], None] | None = None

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
            raise mysql_error(ER.EMPTY_QUERY)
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
                self._connection.write(b"".join(rest))
                raise
            rest.append(finish(0 if next_result is None else constants.STATUS_MORE_RESULTS))
            self._connection.write(b"".join(rest))
            result = next_result

    async def send_result(self, result: Result) -> None:
        if isinstance(result, LocalInfile):
            result = await self._receive_infile(result)
        rest = await self._send_rows(result) if isinstance(result, ResultSet | EncodedResult) else []
        rest.append(self._prepare_final_packet(result)(0))
        self._connection.write(b"".join(rest))

    async def _receive_infile(self, request: LocalInfile) -> Ok:
        """Receive the client's file for LOAD DATA LOCAL and return the statement's result."""
        timeout_s = float(self._executor.session_variable(self.client.ctx, "net_read_timeout"))
        return await receive_infile(self._connection, self.client.ctx, request, timeout_s)

    def try_send(self, result: Result, *, binary: bool = False) -> bool:
        """Send the result in one write without blocking. Return False if it is too large or streamed."""
        if isinstance(result, Ok):
            self._connection.write(self._prepare_final_packet(result)(0))
            return True
        if isinstance(result, ResultSet) and len(result.columns) <= WIDE_RESULT_THRESHOLD:
            rows = result.rows
            if (rows.__class__ is list or isinstance(rows, Sequence)) and len(rows) <= _rows_per_chunk(result):
                connection = self._connection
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
        if self.client.deprecate_eof and not force_end:
            return data
        return data + self.end_of_rows(status | _result_status_flags(result), result.warnings)

    def encode_columns(self, columns: list[ResultColumn]) -> bytes:
        """Return the packets with the column count and the column definitions."""
        connection, encoder = (
            self._connection,
            self._server.result_encoders.get(columns, self.client.results_collation()),
        )
        data, connection.sequence = encoder.encode_header(connection.sequence)
        return data

    def _get_encoder(self, result: ResultSet | EncodedResult) -> ResultEncoder:
        return self._server.result_encoders.get(result.columns, self.client.results_collation())

    def end_of_rows(self, extra_status: int, warnings: int) -> bytes:
        """Return the packet that ends the rows or, for older clients, the column definitions."""
        status = self._executor.status_flags(self.client.ctx) | extra_status | self._connection.more_results
        return self.frame_packet(server_packets.end_of_rows(status, warnings, deprecate_eof=self.client.deprecate_eof))

    def frame_packet(self, payload: bytes) -> bytes:
        """Return `payload` as the next packet of the response, without sending it."""
        connection = self._connection
        data = frame(payload, connection.sequence)
        connection.sequence = connection.sequence + 1 & 0xFF
        return data

    def _encode(
        self, result: ResultSet | EncodedResult, rows: Sequence[Sequence[Value]], out: list[Buffer], *, binary: bool
    ) -> None:
        connection = self._connection
        data, connection.sequence = self._get_encoder(result).encode_rows(rows, connection.sequence, binary=binary)
        out.append(data)
        if self.client.ctx.statement.running is not None:
            self.client.ctx.statement.running.rows_sent += len(rows)

    def _prepare_final_packet(self, result: Result) -> Callable[[int], bytes]:
        """Capture the session's state. Return a function that builds the final packet from MORE_RESULTS or 0."""
        status = self._executor.status_flags(self.client.ctx) | _result_status_flags(result)
        status |= self._connection.more_results
        if (running := self.client.ctx.statement.running) is not None and not isinstance(result, LocalInfile):
            running.warnings = result.warnings
            running.rows_affected = result.affected_rows if isinstance(result, Ok) else 0
        if isinstance(result, Ok):
            state = self.client.tracker.changes() if self.client.tracker is not None else b""
            if self.on_result is not None:
                self.on_result(result, state)
            info = result.info.encode() if result.info else b""

            def finish_ok(more: int) -> bytes:
                return self.frame_packet(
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
        state = (
            self.client.tracker.changes(has_rows=True)
            if self.client.tracker is not None and self.client.deprecate_eof
            else b""
        )
        if self.on_result is not None:
            self.on_result(result, state)

        def finish_rows(more: int) -> bytes:
            end = server_packets.end_of_rows(
                status | more, warnings, deprecate_eof=self.client.deprecate_eof, state=state
            )
            return self.frame_packet(end)

        return finish_rows

    async def _send_rows(self, result: ResultSet | EncodedResult, *, binary: bool = False) -> list[Buffer]:
        """Send a result set except for its final packet, and return the packets that are still unwritten. Rows are
        fetched only as fast as the client reads them."""
        if len(result.columns) > WIDE_RESULT_THRESHOLD:
            await self._server.result_encoders.build_in_thread(result.columns, self.client.results_collation())
        out: list[Buffer] = [self.encode_header(result)]
        try:
            if isinstance(result.rows, AsyncIterator):
                async for batch in result.rows:
                    await self.send_batches(result, batch, out, binary=binary)
            else:
                await self.send_batches(result, result.rows, out, binary=binary)
        except BaseException:
            # The encoded rows already have sequence numbers, so they must precede the ERR packet.
            self._connection.write(b"".join(out))
            raise
        finally:
            close = getattr(result.rows, "aclose", None)
            if close is not None:
                await close()
        return out

    async def _send_packets(self, result: ResultSet | EncodedResult, rows: EncodedRows, out: list[Buffer]) -> None:
        if self.client.ctx.kill_query:
            raise mysql_error(ER.QUERY_INTERRUPTED)
        connection = self._connection
        connection.sequence = self._get_encoder(result).encoded_rows(rows, connection.sequence, out)
        if self.client.ctx.statement.running is not None:
            self.client.ctx.statement.running.rows_sent += len(rows)
        for data in out:  # joining would copy megabytes
            connection.write(data)
        out.clear()
        with Waiting(self.client.ctx, Wait.CLIENT):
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
            await self._send_packets(result, await self._get_encoder(result).convert_packets(rows, binary=binary), out)
            return
        size = sum(map(len, out))
        step, time_slice = _rows_per_chunk(result), TimeSlice(self.client.ctx)
        for start in range(0, len(rows), step):
            if time_slice.is_over():
                await time_slice.yield_now()
            if self.client.ctx.kill_query:
                raise mysql_error(ER.QUERY_INTERRUPTED)
            self._encode(result, rows[start : start + step], out, binary=binary)
            size += len(out[-1])
            if size >= CHUNK_BYTES:
                self._connection.write(b"".join(out))
                out.clear()
                size = 0
                with Waiting(self.client.ctx, Wait.CLIENT):
                    await self._connection.drain()

    async def send_binary(self, result: Result) -> None:
        """Send the result of a prepared statement in the binary protocol."""
        if isinstance(result, ResultSet | EncodedResult):
            rest = await self._send_rows(result, binary=True)
            rest.append(self._prepare_final_packet(result)(0))
            self._connection.write(b"".join(rest))
        else:
            await self.send_result(result)

    def send_ok(self, result: Ok | None = None) -> None:
        self._connection.write(self._prepare_final_packet(result or Ok())(0))

    def send_eof(self) -> None:
        self._connection.write(self.end_of_rows(0, 0))
