"""COPY FROM STDIN."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Sequence
from functools import partial
from typing import Any

from aurora_mysql.engine.transaction.locking import lock_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.postgresql import messages, types
from aurora_mysql.postgresql.bind.value_types import ValueType, find_type, make_codec
from aurora_mysql.postgresql.copy.formats import BinaryReader, LineReader, encode_response
from aurora_mysql.postgresql.copy.syntax import Copy
from aurora_mysql.postgresql.errors import PgError, protocol_violation, unsupported
from aurora_mysql.postgresql.mirror.builtins import Builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.mirror.relative_words import TIME_TYPES, is_relative, read_times, replace_words
from aurora_mysql.postgresql.query.privileges import collect_privileges
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.statement import Outcome, Session
from aurora_mysql.postgresql.write.events import postpone_triggers, use_table
from aurora_mysql.postgresql.write.execution import check_write, run_write
from aurora_mysql.postgresql.write.inserter import Inserter
from aurora_mysql.postgresql.write.target import Target

_CHUNK_BYTES = 256 << 10
_MAX_ROW_BYTES = 64 << 20
_MIRROR_VALUES = 1_000
#: From this version on, PostgreSQL doesn't expect an end marker in CSV, and psql doesn't send one.
_NO_CSV_MARKER_VERSION = 18
_SAFE_DIGITS = {types.INT2: 4, types.INT4: 9, types.INT8: 18}


class LoadPlan:
    """Converts the client's rows a chunk and a column at a time, and passes them to the row writer."""

    def __init__(self, copy: Copy, target: Target) -> None:
        self._copy, self._target, self._scope = copy, target, target.scope
        self._codecs = [self._scope.codecs[entry["resno"]] for entry in self._scope.tree["targetList"]]
        self._needs = collect_privileges(self._scope.statement)

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        check_write(session, "COPY FROM", self._needs)
        async with postpone_triggers(session):
            with use_table(session, self._target.table):
                inserter = await run_write(session, self._scope.statement.schema, partial(self._load, session))
            await inserter.end()
        return Outcome(f"COPY {inserter.affected}")

    async def _load(self, session: Session, tx: Transaction) -> Inserter:
        await lock_table(tx, self._target.table, "IX")  # a stale plan must be noticed before the client sends data
        inserter = Inserter(session, tx, self._target, self._codecs)
        await inserter.begin()
        session.client.send(encode_response(b"G", self._copy))
        await session.client.flush()
        reader = self._make_reader(session)
        data, is_last, line = b"", False, 1 + self._copy.has_header
        while not is_last:
            data, is_last = await _receive_chunk(session, data)
            try:
                rows, data = await asyncio.to_thread(reader.read, data, is_last)
            except PgError as error:
                error.fields["W"] = f"COPY {self._scope.relation.name}, line {reader.line_number}"
                raise
            columns = [await self._read_column(session, rows, at, line) for at in range(len(self._codecs))]
            await inserter.add_columns(columns, len(rows))
            line += len(rows)
        await inserter.finish()
        if isinstance(reader, LineReader) and reader.may_have_skipped_value:
            if session.database.version >= _NO_CSV_MARKER_VERSION:  # Only an older psql means the end of the data.
                hint = "Put a value \\. in quotes, or use psql 18, which sends no such line to end the data."
                raise unsupported("a last line \\. in CSV with one column from psql", hint)
            message = "the last line \\. has ended the data; put it in quotes if it is a value"
            session.client.send(
                messages.encode_notice(b"N", {"S": "WARNING", "V": "WARNING", "C": "01000", "M": message})
            )
        return inserter

    def _make_reader(self, session: Session) -> BinaryReader | LineReader:
        if self._copy.format == "binary":
            return BinaryReader(self._copy)
        # An older psql sends the marker to any server, and nothing shows a client's version.
        is_expected = session.database.version < _NO_CSV_MARKER_VERSION
        return LineReader(self._copy, may_send_marker=is_expected or session.settings["application_name"] == "psql")

    async def _read_column(self, session: Session, rows: list[Parameters], at: int, line: int) -> Sequence[object]:
        """Convert one column of the rows that start at `line`. After an error, bisect them to report its line."""
        codec = self._codecs[at]
        try:
            return await self._convert(session, codec, [row[at] for row in rows])
        except PgError as error:
            if (half := len(rows) // 2) and error.sqlstate.startswith(("22", "0A")):
                await self._read_column(session, rows[:half], at, line)
                await self._read_column(session, rows[half:], at, line + half)
            error.fields["W"] = f"COPY {self._scope.relation.name}, line {line}, column {codec.attribute.name}"
            raise

    async def _convert(self, session: Session, codec: ColumnCodec, values: Parameters) -> Sequence[object]:
        if self._copy.format != "binary" and await asyncio.to_thread(_are_plain, codec, values):
            return values
        converted, unusual = await asyncio.to_thread(_convert_usual, codec, self._scope.builtins, values)
        type_oid, typmod = codec.attribute.type_oid, codec.attribute.typmod
        type_oid, typmod = (codec.attribute.domain_oid, -1) if codec.attribute.domain_oid else (type_oid, typmod)
        if unusual:
            ((name,),) = (await session.mirror.query(f"SELECT format_type({type_oid}, {typmod})")).decode_rows()
        for start in range(0, len(unusual), _MIRROR_VALUES):
            batch = unusual[start : start + _MIRROR_VALUES]
            sql = "SELECT " + ",".join(f"${number + 1}::{name}" for number in range(len(batch)))
            inputs = await _pin_times(session, batch) if codec.attribute.type_oid in TIME_TYPES else batch
            (texts,) = (await session.mirror.query(sql, inputs, [type_oid] * len(batch))).decode_rows()
            converted.update(zip(batch, await asyncio.to_thread(_parse_all, codec, texts), strict=True))
        return [converted[value] for value in values]


async def _pin_times(session: Session, values: Parameters) -> Parameters:
    """Return the values with the transaction's time in the place of 'now' and the like."""
    if not (relative := {value for value in values if isinstance(value, str) and is_relative(value)}):
        return values
    times = await read_times(session.mirror)
    return [replace_words(str(value), times) if value in relative else value for value in values]


async def _receive_chunk(session: Session, incomplete: bytes) -> tuple[bytes, bool]:
    """Append the next data to an incomplete row, and tell whether it was the last."""
    if len(incomplete) > _MAX_ROW_BYTES:
        raise PgError("54000", f"a row of COPY exceeds {_MAX_ROW_BYTES >> 20} MiB")
    data = bytearray(incomplete)
    while len(data) < max(_CHUNK_BYTES, 2 * len(incomplete)):  # doubling reads a long row in linear time
        kind, body = await session.client.receive()
        if session.ctx.kill_query:
            raise mysql_error(ER.QUERY_INTERRUPTED)
        if kind == b"d":
            data += body
        elif kind == b"c":
            return bytes(data), True
        elif kind == b"f":
            raise PgError("57014", f"COPY from stdin failed: {messages.Reader(body).read_string()}")
        elif kind not in (b"H", b"S"):  # the protocol says to ignore Flush and Sync
            raise protocol_violation(f"unexpected message type 0x{kind[0]:02X} during COPY from stdin")
    return bytes(data), False


def _are_plain(codec: ColumnCodec, values: Sequence[Any]) -> bool:
    """Return True if all texts are strings or numbers that fit the column, which the engine converts much faster."""
    type_oid, typmod = codec.attribute.type_oid, codec.attribute.typmod
    texts = [value for value in values if value is not None]
    if not codec.accepts_text:
        return False
    if type_oid in (types.TEXT, types.VARCHAR, types.BPCHAR):
        length = types.decode_length(typmod)
        return length is None or max(map(len, texts), default=0) <= length
    limits = types.decode_precision(typmod) if type_oid == types.NUMERIC else None
    precision, scale = limits or (_SAFE_DIGITS.get(type_oid, 0), 0)
    form = rf"-?[0-9]{{1,{precision - scale}}}" + (rf"(?:\.[0-9]{{1,{scale}}})?" if scale else "")
    return precision > scale and all(map(re.compile(form).fullmatch, texts))


def _convert_usual(
    codec: ColumnCodec, builtins: Builtins, values: Parameters
) -> tuple[dict[str | bytes | None, object], Parameters]:
    """Return the engine's inputs for the distinct values, and the values that the mirror must read."""
    own = find_type(builtins, codec.attribute.type_oid, codec.attribute.typmod)
    if codec.attribute.domain_oid or own.family in ("opaque", "enum"):
        return {}, list(dict.fromkeys(values))
    reader = make_codec([own.describe_parameter()], [own.describe(is_printed=False)])
    converted: dict[str | bytes | None, str | None] = {None: None}
    unusual = []
    for value in dict.fromkeys(values):
        row = None if value is None else reader.decode([value])
        texts = row and reader.format(row)
        if texts and (text := _apply_modifier(own, str(texts[0]))) is not None:
            converted[value] = text
        elif value is not None:
            unusual.append(value)
    return dict(zip(converted, _parse_all(codec, list(converted.values())), strict=True)), unusual


def _apply_modifier(own: ValueType, text: str) -> str | None:
    """Fit a text to its column's length as an assignment does. Return None if the mirror must round the value."""
    if own.family in ("text", "char") and (length := types.decode_length(own.typmod)) is not None:
        if text[length:].strip(" "):
            name = "character" if own.family == "char" else "character varying"
            raise PgError("22001", f"value too long for type {name}({length})")
        return text[:length]
    whole, _, fraction = text.removesuffix("+00").partition(".")
    if own.family == "numeric" and (digits := types.decode_precision(own.typmod)):
        precision, scale = digits
        fits = len(fraction) <= scale and len(whole.lstrip("-0")) <= precision - scale
        return f"{whole}.{fraction.ljust(scale, '0')}".removesuffix(".") if fits else None
    return text if own.typmod < 0 or len(fraction) <= own.typmod else None


def _parse_all(codec: ColumnCodec, texts: list[str | None]) -> Sequence[object]:
    """Return the engine's inputs. Numbers stay text, as in plain chunks."""
    values = list(map(codec.parse, texts))
    return texts if codec.accepts_text and codec.attribute.type_oid in (*types.INTEGERS, types.NUMERIC) else values
