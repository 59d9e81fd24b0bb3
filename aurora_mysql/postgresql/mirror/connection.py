"""A connection to the mirror, which both the event loop and worker threads can use."""

from __future__ import annotations

import asyncio
import datetime as dt
import json
import logging
import re
import select
import socket
import struct
import threading
from collections.abc import Awaitable, Callable, Generator, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from aurora_mysql.postgresql import messages
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.messages import HEADER, Field, Reader
from aurora_mysql.postgresql.mirror.callbacks import REQUEST_SQLSTATE, Caller, CodeRun, ReplyFile
from aurora_mysql.postgresql.mirror.clock import write_statement_time

log = logging.getLogger(__name__)

MAX_RESPONSE_BYTES = 256 << 20
_READ_BYTES = 64 << 10
#: The errors of an attempt to become another role. Their difference would show who has recently connected.
_ROLE_SWITCH_ERROR = re.compile(
    '42501 permission denied to set (?:role|session authorization) .*|22023 role ".*" does not exist', re.DOTALL
)
_READS_STATEMENT_TIME = re.compile(b"statement_timestamp|STATEMENT_TIMESTAMP")
_LOCK_RETRY_S = 0.001
_MAX_UNANSWERED = 32
_MAX_CANCELLERS = 8
_SAVEPOINT = messages.encode_query("SAVEPOINT request")
_RELEASE = messages.encode_query("RELEASE request")
_UNDO = messages.encode_query("ROLLBACK TO request; RELEASE request")
_PRINT_TREES = messages.encode_query(
    "SAVEPOINT request; SET LOCAL debug_pretty_print = off; SET LOCAL debug_print_parse = on;"
    "SET LOCAL client_min_messages = log"
)

Parameters = Sequence[str | bytes | None]


@dataclass(slots=True)
class Response:
    """The mirror's answer to one request. `tag` is empty while a portal has more rows."""

    data_rows: list[bytes] = field(default_factory=list)
    notices: list[dict[str, str]] = field(default_factory=list)
    param_types: tuple[int, ...] = ()
    fields: tuple[Field, ...] | None = None
    tag: str = ""
    error: PgError | None = None

    def decode_values(self) -> list[list[bytes | None]]:
        return [Reader(row[HEADER.size :]).read_values() for row in self.data_rows]

    def decode_rows(self) -> list[list[str | None]]:
        return [[None if value is None else value.decode() for value in row] for row in self.decode_values()]


#: An exchange yields the socket that it has to wait for, or work that the event loop must do for the session.
_Exchange = Generator[socket.socket | Callable[[], Awaitable[None]], None, Response]


class MirrorConnection:
    """Runs one request at a time. Every method raises the mirror's error as PgError, which is fatal if the mirror died.

    A client's connection `is_guarded`: a query begins a transaction if there is none, and runs in a savepoint. So
    now() is the same until the session ends that transaction, and a failed query leaves the transaction usable.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.setblocking(False)
        self._lock = threading.Lock()
        self._input, self._output = bytearray(), bytearray()
        #: The number of requests, sent or queued, whose responses nobody waits for.
        self._unanswered = 0
        self._cancel_key = b""
        #: The connections of cancel requests. The mirror closes each one after it has signalled the backend.
        self._cancellers: list[socket.socket] = []
        self.is_guarded = self.in_transaction = self._may_hold_locks = False
        #: Set while guarded requests may call users' code, and if some of that code uses the mirror's own tables.
        self.runs_code = self.counts_table_uses = False
        #: The settings after the last request that may have run code.
        self.code_settings: dict[str, str | None] = {}
        #: The names with a dot that this connection has ever set.
        self.custom_settings: set[str] = set()
        #: Set while DuckDB waits for a request, so that the transaction can't run another statement.
        self.is_in_scan = False
        #: Stands for the call of setseed() that this connection's random() follows, if there is one.
        self.seeded_by: object = None
        self.caller: Caller | None = None
        #: Returns the statements with which a guarded connection catches up with its session's transaction.
        self.write_begin: Callable[[], str] = lambda: "BEGIN"
        self.get_statement_time: Callable[[], dt.datetime | None] = lambda: None
        self._loop = asyncio.get_running_loop()
        self._replies: ReplyFile | None = None
        self._code = CodeRun(None)
        self._prepared: dict[str, str] = {}
        self._generation = 0
        #: The settings that PostgreSQL reports by itself, such as TimeZone and server_version.
        self.parameters: dict[str, str] = {}

    @classmethod
    async def open(cls, path: Path, startup: Mapping[str, str]) -> MirrorConnection:
        connection = cls(path)
        try:
            connection._socket.connect(str(path))
            await connection._run(connection._exchange(messages.encode_startup(startup)))
        except BaseException as error:
            connection.close()
            if isinstance(error, OSError):
                raise _describe_loss(error) from error
            raise
        return connection

    @property
    def is_closed(self) -> bool:
        return self._socket.fileno() < 0

    def close(self) -> None:
        for own in (self._socket, *self._cancellers):
            own.close()
        if self._replies is not None:
            self._replies.close()

    def cancel(self) -> None:
        """Interrupt the running request, if there is one. No later request is affected."""
        if not self._lock.locked() or len(self._cancellers) >= _MAX_CANCELLERS:
            return
        try:
            with ExitStack() as on_error:
                canceller = on_error.enter_context(socket.socket(socket.AF_UNIX))
                canceller.setblocking(False)
                canceller.connect(str(self._path))
                self._cancellers.append(canceller)  # before the request, which a worker thread could overtake
                on_error.pop_all()
            canceller.send(struct.pack("!II", 16, messages.CANCEL_REQUEST) + self._cancel_key)
        except OSError as error:
            log.info("cannot cancel a request to the mirror: %s", error)

    async def query(
        self, sql: str, params: Parameters = (), types: Sequence[int] = (), result_formats: Sequence[int] = ()
    ) -> Response:
        """Run one statement. A parameter of type `bytes` is in binary format."""
        return await self.request(encode_portal(sql, params, types, result_formats) + messages.encode_execute())

    def query_blocking(
        self, sql: str, params: Parameters = (), types: Sequence[int] = (), result_formats: Sequence[int] = ()
    ) -> Response:
        """Do the same as :meth:`query` on a worker thread."""
        exchange = self._guard(encode_portal(sql, params, types, result_formats) + messages.encode_execute())
        with self._lock:
            while True:
                try:
                    awaited = next(exchange)
                except StopIteration as done:
                    return _check(done.value)
                if callable(awaited):
                    asyncio.run_coroutine_threadsafe(self._serve(awaited), self._loop).result()
                    continue
                poller = select.poll()
                poller.register(awaited, select.POLLIN | (select.POLLOUT if self._has_output_for(awaited) else 0))
                poller.poll(1000)

    async def query_prepared(self, sql: str, params: Sequence[str]) -> Response:
        """Run one of our own queries, which takes longer to plan than to run."""
        name = self._prepared.get(sql)
        if name is None:
            name = f"query{len(self._prepared)}"
            await self.request(messages.encode_parse(sql, (), name))
            self._prepared[sql] = name
        values = [value.encode() for value in params]
        return await self.request(messages.encode_bind(values, (), (), "", name) + messages.encode_execute())

    async def request(self, request: bytes) -> Response:
        """Send messages of the extended protocol, followed by Sync."""
        return await self._run(self._guard(request))

    async def run_script(self, sql: str) -> Response:
        """Run any number of our own statements, without a savepoint."""
        return await self._run(self._exchange(messages.encode_query(sql)))

    async def post(self, sql: str) -> None:
        """Send a statement that cannot fail, usually without waiting for its response."""
        await self._run(self._post(messages.encode_query(sql)))

    async def end_transaction(self, command: str) -> None:
        """Send COMMIT or ROLLBACK. If the transaction can hold no locks, that waits for the next request."""
        self.in_transaction = False
        if self._may_hold_locks:
            self._may_hold_locks = False
            await self.post(command)
        else:
            self._queue(messages.encode_query(command))

    async def close_portal(self, name: str) -> None:
        await self._run(self._post(messages.encode(b"C", b"P" + messages.encode_string(name)) + messages.SYNC))

    async def analyse(self, sql: str, types: Sequence[int]) -> Response:
        """Describe a statement without running it or keeping its locks. The query tree is among the notices."""
        request = messages.encode_parse(sql, types) + messages.DESCRIBE_STATEMENT
        return await self._run(self._guard(request, is_analysis=True))

    async def catch_up(self, generation: int) -> None:
        """Make an open transaction see the updates of its database, which PostgreSQL reads only for a new lock."""
        if generation > self._generation and self.in_transaction:
            # Unlike a query, LOCK takes no snapshot, after which SET TRANSACTION would fail.
            request = encode_portal("LOCK pg_catalog.pg_seclabel IN ACCESS SHARE MODE", (), (), ())
            await self._run(self._guard(request + messages.encode_execute(), is_analysis=True))
        self._generation = generation

    async def explain(self, sql: str, types: Sequence[int]) -> Response:
        """Return the plan of a statement for NULL parameters as JSON, without keeping its locks."""
        request = encode_portal(f"EXPLAIN (FORMAT JSON) {sql}", [None] * len(types), types, ())
        return await self._run(self._guard(request + messages.encode_execute(), is_analysis=True))

    async def _run(self, exchange: _Exchange) -> Response:
        while not self._lock.acquire(blocking=False):  # DuckDB may be computing the next rows of an open portal
            await asyncio.sleep(_LOCK_RETRY_S)
        try:
            while True:
                try:
                    awaited = next(exchange)
                except StopIteration as done:
                    return _check(done.value)
                await (self._serve(awaited) if callable(awaited) else self._wait_for_socket(awaited))
        except asyncio.CancelledError:
            self.close()  # the rest of the response would be taken for the next one
            raise
        finally:
            self._lock.release()

    async def _serve(self, work: Callable[[], Awaitable[None]]) -> None:
        try:
            await work()
        except BaseException:
            self.close()  # the backend would wait for the reply
            raise

    async def _answer(self, request: str, notices: Sequence[Mapping[str, str]]) -> None:
        path = self._path.with_name(f"reply.{int.from_bytes(self._cancel_key[:4])}")
        self._replies = self._replies or ReplyFile(path)
        reply = await self._code.answer(request, notices)
        try:
            self._replies.write(reply)
        except OSError as error:
            raise _describe_loss(error) from error

    def _has_output_for(self, awaited: socket.socket) -> bool:
        return awaited is self._socket and bool(self._output)

    async def _wait_for_socket(self, awaited: socket.socket) -> None:
        loop, ready, descriptor = asyncio.get_running_loop(), asyncio.Event(), awaited.fileno()
        loop.add_reader(descriptor, ready.set)
        if self._has_output_for(awaited):
            loop.add_writer(descriptor, ready.set)
        try:
            await ready.wait()
        finally:
            loop.remove_reader(descriptor)
            loop.remove_writer(descriptor)

    def _queue(self, request: bytes) -> None:
        self._output += request
        self._unanswered += 1

    def _post(self, request: bytes) -> _Exchange:
        if self._unanswered >= _MAX_UNANSWERED:
            return (yield from self._exchange(request))
        yield from self._wait_for_cancels()
        self._queue(request)
        self._send()
        return Response()

    def _wait_for_cancels(self) -> Generator[socket.socket]:
        """Wait until every cancel request has arrived. An idle backend ignores them; a later request would not."""
        while self._cancellers:
            try:
                self._cancellers[0].recv(1)
            except BlockingIOError:
                yield self._cancellers[0]
                continue
            except OSError as error:
                log.info("a cancel request to the mirror has failed: %s", error)
            self._cancellers.pop(0).close()

    def _guard(self, request: bytes, *, is_analysis: bool = False) -> _Exchange:
        self._code = CodeRun(self.caller)
        if not self.is_guarded:
            return (yield from self._exchange(request + messages.SYNC))
        self._may_hold_locks = True
        if not self.in_transaction:
            self.in_transaction = True
            self._queue(messages.encode_query(self.write_begin()))
        self._queue(_PRINT_TREES if is_analysis else self._write_savepoint(request))
        if self.runs_code and not is_analysis:
            response = yield from self._run_code(request)
        else:
            response = yield from self._exchange(request + messages.SYNC)
        response.error = self._code.choose_error(response.error)
        if is_analysis or response.error is not None:
            yield from self._wait_for_cancels()
            self._queue(_UNDO)
            self._send()
        else:
            self._queue(_RELEASE)
        return response

    def _write_savepoint(self, request: bytes) -> bytes:
        """Begin a request, and tell the mirror the time of the client's statement if it may need that."""
        if (self.runs_code or _READS_STATEMENT_TIME.search(request)) and (started := self.get_statement_time()):
            return messages.encode_query(f"SAVEPOINT request; {write_statement_time(started)}")
        return _SAVEPOINT

    def _run_code(self, request: bytes) -> _Exchange:
        """Run a request that may call users' code, and undo what its last handler has rolled back."""
        earlier_uses = "NULL"
        if self.counts_table_uses:
            counted = yield from self._exchange(messages.encode_query("SELECT pg_catalog.mirror_count_uses()"))
            if counted.error is not None:
                return counted
            earlier_uses = str(counted.decode_rows()[0][0])
        response = yield from self._exchange(request + messages.SYNC)
        if response.notices:
            yield partial(self._code.send_notices, response.notices)
            response.notices = []
        if response.error is not None:
            return response
        sql = f"SELECT pg_catalog.mirror_finish({earlier_uses}), pg_catalog.mirror_export_settings()"
        finished = yield from self._exchange(messages.encode_query(sql))
        if finished.error is not None:
            return finished
        ((step, settings),) = finished.decode_rows()
        self.code_settings = json.loads(str(settings))
        if self._code.has_steps_after(step or ""):
            yield partial(self._code.undo_to, step or "")
        return response

    def _exchange(self, request: bytes) -> _Exchange:
        yield from self._wait_for_cancels()
        self._output += request
        self._send()
        earlier_error = None
        while self._unanswered:
            skipped = yield from self._read_response()
            earlier_error = earlier_error or skipped.error
            self._unanswered -= 1
        response = yield from self._read_response()
        if response.error is not None and earlier_error is not None:
            response.error = earlier_error  # a cancel request has hit one of the queued statements
        return response

    def _read_response(self) -> _Exchange:
        response, total_bytes, buffer = Response(), 0, self._input
        while True:
            while len(buffer) < HEADER.size:
                yield from self._receive()
            kind, size = HEADER.unpack_from(buffer)
            size += 1
            total_bytes += size
            if total_bytes > MAX_RESPONSE_BYTES:
                self.close()
                raise PgError("54000", f"an intermediate result exceeds {MAX_RESPONSE_BYTES >> 20} MiB").as_fatal()
            while len(buffer) < size:
                yield from self._receive()
            message = bytes(buffer[:size])
            del buffer[:size]
            if kind == b"D":
                response.data_rows.append(message)
            elif kind == b"Z":
                return response
            else:
                self._handle_message(response, kind, message[HEADER.size :])
                if kind == b"N" and response.notices[-1]["C"] == REQUEST_SQLSTATE:
                    request = response.notices.pop()["M"]
                    notices, response.notices = response.notices, []
                    total_bytes -= size
                    yield partial(self._answer, request, notices)

    def _handle_message(self, response: Response, kind: bytes, body: bytes) -> None:
        if kind == b"C":
            response.tag = body[:-1].decode()
        elif kind == b"T":
            response.fields = Reader(body).read_fields()
        elif kind == b"t":
            response.param_types = Reader(body).read_ints(4)
        elif kind == b"N":
            response.notices.append(messages.decode_notice(body))
        elif kind == b"S":
            name, value, _ = body.decode(errors="replace").split("\0")
            self.parameters[name] = value
        elif kind == b"K":
            self._cancel_key = body
        elif kind == b"E":
            response.error = _build_error(messages.decode_notice(body))
            if response.error.is_fatal:
                raise response.error

    def _send(self) -> None:
        try:
            del self._output[: self._socket.send(self._output)]
        except BlockingIOError:
            return  # the next wait also watches for space in the socket
        except OSError as error:
            raise _describe_loss(error) from error

    def _receive(self) -> Generator[socket.socket]:
        yield self._socket
        if self._output:
            self._send()
        try:
            data = self._socket.recv(_READ_BYTES)
        except BlockingIOError:
            return
        except OSError as error:
            raise _describe_loss(error) from error
        if not data:
            raise _describe_loss("connection closed")
        self._input += data


def encode_portal(
    sql: str, params: Parameters, types: Sequence[int], result_formats: Sequence[int], name: str = ""
) -> bytes:
    """Return the Parse and Bind messages that create a portal."""
    values = [value.encode() if isinstance(value, str) else value for value in params]
    formats = [int(isinstance(value, bytes)) for value in params]
    return messages.encode_parse(sql, types) + messages.encode_bind(values, formats, result_formats, name)


def _build_error(fields: Mapping[str, str]) -> PgError:
    if _ROLE_SWITCH_ERROR.fullmatch(f"{fields['C']} {fields['M']}"):
        severity = {code: fields[code] for code in "SV"}
        return PgError("42501", "permission denied to switch to another role", fields=severity)
    # The fields that the session's error lacks come back empty.
    return PgError(fields["C"], fields["M"], fields={code: text for code, text in fields.items() if text})


def _check(response: Response) -> Response:
    if response.error is not None:
        raise response.error
    return response


def _describe_loss(cause: object) -> PgError:
    message = f"the PostgreSQL process that analyses statements is not available: {cause}"
    return PgError("57P02", message, hint="Connect again.").as_fatal()
