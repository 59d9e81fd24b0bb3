"""Handle the messages of the simple and the extended query protocol."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import nullcontext

from aurora_mysql.postgresql import messages
from aurora_mysql.postgresql.demand import Demand
from aurora_mysql.postgresql.errors import PgError, protocol_violation, unsupported
from aurora_mysql.postgresql.lexer import split_statements
from aurora_mysql.postgresql.messages import BINARY, TEXT, Reader, encode
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.session.analyser import ChangedResultError
from aurora_mysql.postgresql.session.cache import CachedStatement
from aurora_mysql.postgresql.session.portals import Portal
from aurora_mysql.postgresql.session.recording import Recording, convert_exception
from aurora_mysql.postgresql.session.relative_times import pin_parameters
from aurora_mysql.postgresql.session.session import ClientSession
from aurora_mysql.postgresql.statement import change_write_context
from aurora_mysql.sql.context.quarantine import identify, refuse_if_quarantined, run_as

_THREAD_THRESHOLD_CHARS = 8192
#: Query, Sync and FunctionCall are answered with ReadyForQuery, also after an error.
_ENDS_BATCH = (b"Q", b"S", b"F")
#: CopyData, CopyDone and CopyFail may still arrive after a COPY has failed.
_COPY_MESSAGES = (b"d", b"c", b"f")
_COUNTED_TAGS = ("INSERT", "UPDATE", "DELETE", "COPY")


class MessageHandler:
    def __init__(self, session: ClientSession) -> None:
        self._session, self._client, self._transaction = session, session.client, session.transaction
        self._reported: dict[str, str] = {}
        self._skips_until_sync = False
        #: True if the client has sent nothing since the last ReadyForQuery.
        self.is_ready = False
        #: Receives each statement that has run, and the name of its prepared statement if it has one.
        self.on_executed: Callable[[CachedStatement, str | None], None] = lambda *_: None

    async def handle(self, kind: bytes, body: bytes) -> None:
        """Answer one message. Raises an error that ends the session."""
        if kind in _COPY_MESSAGES or (self._skips_until_sync and kind != b"S"):
            return
        if kind not in _HANDLERS:
            raise protocol_violation(f"invalid frontend message type {kind[0]}")
        ctx = self._session.ctx
        if self.is_ready:
            ctx.kill_query = ctx.killed  # a cancel request has no effect on an idle session
        self.is_ready = self._skips_until_sync = False
        try:
            await _HANDLERS[kind](self, Reader(body))
        except ConnectionError:
            raise
        except Exception as exception:
            await self._fail(convert_exception(exception))
            self._skips_until_sync = kind not in _ENDS_BATCH
        if kind in _ENDS_BATCH:
            await self.send_ready()

    async def send_ready(self) -> None:
        is_standby = not self._session.executor.engine.is_writer
        parameters = self._session.mirrors.own.parameters
        parameters["in_hot_standby"] = "on" if is_standby else "off"
        if parameters != self._reported:
            for name, value in sorted(parameters.items() - self._reported.items()):
                self._client.send(encode(b"S", messages.encode_string(name) + messages.encode_string(value)))
            self._reported = parameters.copy()
        if not self._transaction.is_block:
            self._client.send(self._transaction.notifications.take_messages())
        self.is_ready, self._session.is_in_batch, self._session.lock_error = True, False, 0
        self._client.send(encode(b"Z", self._transaction.status))
        await self._client.flush()

    async def fail_request(self, error: PgError) -> None:
        """Report the failure of a request whose messages the core has read."""
        await self._fail(error)
        if self.is_ready:
            await self.send_ready()
        self._skips_until_sync = not self.is_ready

    async def _fail(self, error: PgError) -> None:
        if error.is_fatal:
            raise error
        self._client.send(messages.encode_notice(b"E", error.fields))
        await self._transaction.fail()
        await self._client.flush()

    def _record(self, sql: str, params: Parameters | None = None) -> Recording:
        session = self._session
        return Recording(session.executor.services, session.ctx, sql, params, session.settings.statement_timeout_s)

    async def _query(self, reader: Reader) -> None:
        text = reader.read_string()
        await run_as(identify(self._session.ctx, text.encode()), self._run_query(text))

    async def _run_query(self, text: str) -> None:
        statements = await self._split(text)
        self._session.prepared.remove("")
        self._session.is_in_batch |= len(statements) > 1
        for offset, sql in statements:
            try:
                await self._run_text(sql, is_last=offset == statements[-1][0])
            except PgError as error:
                if "P" in error.fields:
                    error.fields["P"] = str(int(error.fields["P"]) + offset)
                raise
            if len(statements) > 1:
                await self._client.flush()
                await asyncio.sleep(0)

    async def _split(self, sql: str) -> list[tuple[int, str]]:
        if ";" not in sql.rstrip().removesuffix(";"):
            return [(0, sql)]
        is_long = len(sql) > _THREAD_THRESHOLD_CHARS
        statements = await asyncio.to_thread(split_statements, sql) if is_long else split_statements(sql)
        if len(statements) > 1:
            with self._record(sql):
                await self._session.analyser.check_syntax(sql)
        return statements or [(0, "")]

    async def _run_text(self, sql: str, *, is_last: bool) -> None:
        with self._record(sql) as recording:
            refuse_if_quarantined()
            entry, portal = await self._start_text(sql, recording)
            if portal.prepared.fields is not None:
                self._client.send(messages.encode_row_description(portal.prepared.fields, portal.formats))
            completion = await self._send_rows(portal, 0, recording)
            if is_last and not self._transaction.is_block:
                await self._transaction.commit()
            self._client.send(completion)
            self.on_executed(entry, None)

    async def _start_text(self, sql: str, recording: Recording) -> tuple[CachedStatement, Portal]:
        session = self._session
        while True:
            entry, params = await session.look_up_text(sql)
            params = await pin_parameters(session.mirror, entry.statement, params)
            prepared, recording.shape = session.prepared.describe(entry.statement), entry.shape
            formats = [TEXT] * len(prepared.fields or ())
            if entry.statement.keyword == "FETCH":  # a BINARY cursor decides the format
                formats = list(session.portals.get(entry.statement.tokens[-1].name, "cursor").formats)
            portal = Portal(prepared, params, formats, len(self._transaction.savepoints))
            await session.portals.add("", portal)
            try:
                portal.start(await session.run(entry, params, portal.formats))
            except ChangedResultError as error:
                # The statement has waited for a schema change, and the client doesn't know its columns yet.
                if error.sql != entry.statement.sql or entry.statement.tree is None:
                    raise
            else:
                return entry, portal

    async def _parse(self, reader: Reader) -> None:
        name, sql, declared_types = reader.read_name(), reader.read_string(), reader.read_ints(4)
        with self._record(sql):
            await self._session.prepare(name, sql, declared_types)
        self._client.send(encode(b"1"))

    async def _bind(self, reader: Reader) -> None:
        portal_name, name = reader.read_name(), reader.read_name()
        codes, values, result_codes = reader.read_ints(2), reader.read_values(), reader.read_ints(2)
        prepared = self._session.prepared.get(name)
        self._session.analyser.check_usable(prepared.sql)
        if len(values) != len(prepared.param_types):
            raise protocol_violation(
                f'bind message supplies {len(values)} parameters, but prepared statement "{name}" requires'
                f" {len(prepared.param_types)}"
            )
        params = [
            value if value is None or code == BINARY else messages.decode_text(value)
            for value, code in zip(values, _expand_formats(codes, len(values)), strict=True)
        ]
        formats = () if prepared.fields is None else _expand_formats(result_codes, len(prepared.fields))
        await self._session.portals.add(
            portal_name, Portal(prepared, params, formats, len(self._transaction.savepoints), statement_name=name)
        )
        self._client.send(encode(b"2"))

    async def _describe(self, reader: Reader) -> None:
        is_portal, name = _read_target(reader)
        if is_portal:
            portal = self._session.portals.get(name)
            fields, formats = portal.prepared.fields, portal.formats
        else:
            prepared = self._session.prepared.get(name)
            fields, formats = prepared.fields, [TEXT] * len(prepared.fields or ())
            self._client.send(encode(b"t", messages.encode_ints(prepared.param_types, 4)))
        self._client.send(encode(b"n") if fields is None else messages.encode_row_description(fields, formats))

    async def _execute(self, reader: Reader) -> None:
        session, name, max_rows = self._session, reader.read_name(), max(reader.read_int(4, signed=True), 0)
        portal = session.portals.get(name)
        values = [value.encode() if isinstance(value, str) else value for value in portal.params]
        statement = identify(session.ctx, portal.prepared.sql.encode(), values)
        await run_as(statement, self._run_portal(portal, name, max_rows))

    async def _run_portal(self, portal: Portal, name: str, max_rows: int) -> None:
        session = self._session
        with self._record(portal.prepared.sql, portal.params) as recording:
            refuse_if_quarantined()
            session.analyser.check_usable(portal.prepared.sql)
            if portal.tag is None:
                session.is_in_batch |= self._client.peek() != b"S"
                entry = await session.analyser.revalidate(portal.prepared)
                portal.params = await pin_parameters(session.mirror, entry.statement, portal.params)
                recording.shape = entry.shape
                portal.demand = Demand(entry.statement.sql, is_stepwise=max_rows > 0)
                with change_write_context(session, demand=portal.demand) if max_rows else nullcontext():
                    portal.start(await session.run(entry, portal.params, portal.formats))
                is_prepared = session.prepared.by_name.get(portal.statement_name) is portal.prepared
                self.on_executed(entry, portal.statement_name if is_prepared else None)
            elif portal.prepared.fields is None:
                raise PgError("55000", f'portal "{name}" cannot be run')
            completion = await self._send_rows(portal, max_rows, recording)
            if portal.demand.is_deferred:
                await session.apply_changed_settings()
            self._client.send(completion)

    async def _send_rows(self, portal: Portal, max_rows: int, recording: Recording) -> bytes:
        """Send up to `max_rows` rows, or all if that is 0. Return the message that follows them."""
        count = 0
        while (batch := await self._session.portals.fetch(portal, max_rows and max_rows - count)) is not None:
            self._client.send(batch.data)
            recording.running.rows_sent = count = count + batch.row_count
            if max_rows and count == max_rows:
                return encode(b"s")
            if portal.stream is not None or portal.batches:
                await self._client.flush()
                self._session.check_cancelled()
        if not portal.tag:
            return encode(b"I")
        if portal.tag.startswith(_COUNTED_TAGS):
            recording.running.rows_affected = int(portal.tag.rpartition(" ")[2])
        return encode(b"C", messages.encode_string(f"SELECT {count}" if portal.tag == "SELECT" else portal.tag))

    async def _close(self, reader: Reader) -> None:
        is_portal, name = _read_target(reader)
        if is_portal:
            await self._session.portals.close(name)
        else:
            self._session.prepared.remove(name)
        self._client.send(encode(b"3"))

    async def _flush(self, reader: Reader) -> None:
        await self._client.flush()

    async def _sync(self, reader: Reader) -> None:
        if not self._transaction.is_block:
            await self._transaction.commit()

    async def _call_function(self, reader: Reader) -> None:
        raise unsupported("the function call message", "Call the function in a SELECT.")


_HANDLERS = {
    b"Q": MessageHandler._query,
    b"P": MessageHandler._parse,
    b"B": MessageHandler._bind,
    b"D": MessageHandler._describe,
    b"E": MessageHandler._execute,
    b"C": MessageHandler._close,
    b"H": MessageHandler._flush,
    b"S": MessageHandler._sync,
    b"F": MessageHandler._call_function,
}


def _read_target(reader: Reader) -> tuple[bool, str]:
    """Return whether Describe or Close refers to a portal, and the name."""
    kind = reader.read(1)
    if kind not in (b"P", b"S"):
        raise protocol_violation(f"invalid message subtype {kind[0]}")
    return kind == b"P", reader.read_name()


def _expand_formats(codes: tuple[int, ...], count: int) -> Sequence[int]:
    """Return one format code for each value. No code means text, and a single code applies to all values."""
    if max(codes, default=TEXT) > BINARY:
        raise PgError("22023", f"unsupported format code: {max(codes)}")
    if len(codes) <= 1:
        return (codes or (TEXT,)) * count
    if len(codes) != count:
        raise protocol_violation(f"bind message has {len(codes)} formats for {count} values")
    return codes
