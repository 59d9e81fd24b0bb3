"""Read the result of a query that runs as a part of another statement, and pass such rows on to the client."""

from __future__ import annotations

import json
import struct
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager

from aurora_mysql.engine.transaction.write_input import RowCollector, WriteInput, read_batches
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.bind.value_types import NoOpcode, find_type, find_zone, make_codec
from aurora_mysql.postgresql.messages import HEADER, Field
from aurora_mysql.postgresql.mirror.builtins import Builtins, load_builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.rows.expressions import Expressions, map_rows
from aurora_mysql.postgresql.statement import Outcome, RowBatch, Session
from aurora_mysql.util.closing_stream import close

_GROUP_ROWS = 2_000
_SIZE = struct.Struct("!i")


@asynccontextmanager
async def open_batches(outcome: Outcome) -> AsyncIterator[AsyncIterator[RowBatch]]:
    async def iterate(batch: RowBatch | None) -> AsyncIterator[RowBatch]:
        if batch is not None:
            yield batch

    rows = outcome.rows
    batches = iterate(rows) if rows is None or isinstance(rows, RowBatch) else rows
    try:
        yield batches
    finally:
        await close(batches)


async def read_all(session: Session, outcome: Outcome) -> RowBatch | AsyncIterator[RowBatch]:
    """Read a result to its end, so that the transaction can run other queries. A large one goes to a temporary file."""
    collector = RowCollector(session.executor.services.engine)
    async with open_batches(outcome) as batches:
        async for batch in batches:
            await collector.add([(bytes(batch.data), batch.row_count)])
    if isinstance(parts := await collector.finish(), list):
        return join_batches([RowBatch(*part) for part in parts])
    return (RowBatch(*part) async for some in read_batches(parts) for part in some)


async def encode_returning(
    session: Session, returning: Expressions, params: Parameters, rows: WriteInput, formats: Sequence[int]
) -> RowBatch | AsyncIterator[RowBatch]:
    """Compute RETURNING for all rows, so that its errors and effects don't depend on what the client fetches."""
    if isinstance(rows, list):
        return await returning.encode(session, params, rows, formats)
    batches = (await returning.encode(session, params, list(batch), formats) async for batch in read_batches(rows))
    return await read_all(session, Outcome("", batches))


def join_batches(parts: Sequence[RowBatch]) -> RowBatch:
    return RowBatch(b"".join(part.data for part in parts), sum(part.row_count for part in parts))


def split_rows(data: bytes) -> Iterator[list[bytes]]:
    """Yield the bodies of DataRow messages in groups."""
    bodies, start = [], 0
    while start < len(data):
        end = start + 1 + HEADER.unpack_from(data, start)[1]
        bodies.append(data[start + HEADER.size : end])
        start = end
        if len(bodies) == _GROUP_ROWS or start == len(data):
            yield bodies
            bodies = []


def split_values(body: bytes) -> list[bytes | None]:
    """Return the values of a DataRow that we or the mirror have made, which needs no checks."""
    values: list[bytes | None] = []
    end = 2
    while end < len(body):
        start = end + 4
        (size,) = _SIZE.unpack_from(body, end)
        end = start if size < 0 else start + size
        values.append(None if size < 0 else body[start:end])
    return values


def decode_texts(batch: RowBatch) -> list[list[str | None]]:
    rows = (split_values(body) for bodies in split_rows(batch.data) for body in bodies)
    return [[None if value is None else value.decode() for value in row] for row in rows]


async def _try_encode(
    session: Session,
    builtins: Builtins,
    fields: Sequence[Field],
    rows: Sequence[Sequence[str | None]],
    formats: Sequence[int],
) -> list[bytes] | None:
    try:
        outputs = [find_type(builtins, field.type_oid, field.typmod).describe_result() for field in fields]
    except NoOpcode:
        return None
    codec = make_codec([{"one": one} for one in outputs], outputs, find_zone(session.settings["TimeZone"]))

    def encode(texts: Sequence[str | None]) -> bytes:
        values = codec.decode(texts)
        return (values is not None and codec.encode([values], formats)) or b""

    messages = await map_rows(session, encode, rows)
    return messages if all(messages) else None


async def encode_texts(
    session: Session, fields: Sequence[Field], rows: Sequence[Sequence[str | None]], formats: Sequence[int]
) -> RowBatch:
    """Return the messages for rows of PostgreSQL's texts, in which a timestamptz may have any time zone."""
    builtins = await load_builtins(session.mirror, (await session.database.refresh(session.ctx)).added)
    data = await _try_encode(session, builtins, fields, rows, formats)
    if data is None:
        items = ", ".join(f"(r->>{at})::{builtins.get_type(field.type_oid).sql}" for at, field in enumerate(fields))
        sql, data = f"SELECT {items} FROM pg_catalog.jsonb_array_elements($1) r", []
        for start in range(0, len(rows), _GROUP_ROWS):
            group = json.dumps(rows[start : start + _GROUP_ROWS])
            data += (await session.mirror.query(sql, [group], [types.JSONB], formats)).data_rows
    return RowBatch(b"".join(data), len(rows))
