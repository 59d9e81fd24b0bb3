"""Fuzz the parsers of redo records and stream frames. They may raise only their documented errors."""

from __future__ import annotations

import asyncio
import socket
from contextlib import suppress
from datetime import date, datetime, timedelta
from decimal import Decimal
from itertools import filterfalse

import msgpack
import pyarrow as pa
import pytest

from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.core._native import Core, Counters, Rows
from aurora_mysql.errors import CorruptRecordError, StorageError, VolumeFormatError
from aurora_mysql.redo import codec
from aurora_mysql.redo.column_rows import ColumnRows, ColumnsBefore, is_columnar
from aurora_mysql.redo.frames import HEARTBEAT, HELLO, REDO, encode_frame, read_frame
from aurora_mysql.redo.header import peek_commit_time
from aurora_mysql.redo.record import Commit, RowsBefore, SchemaChange, TableChange
from aurora_mysql.storage.quorum.layout import Record
from tests.support.byte_mutations import generate_mutations
from tests.support.engine_world import ITEMS
from tests.support.stream_links import open_link

MUTATIONS = 2000
ROW = (1, None, 1.5, "żółw", b"\xff", Decimal("-0.10"), date(2020, 1, 2), datetime(2020, 1, 2, 3), timedelta(hours=5))
ARROW = pa.table({"id": [1, 2, 3], "name": ["a", None, "żółw"]})
COMMITS = {
    "rows": Commit(changes=[TableChange(1, [ROW], [(2,)], RowsBefore([(0, 7)], [ROW]))], counters={1: 9}),
    "group": Commit(changes=[TableChange(1, [ROW, (ZeroDate(1, 0, 0, 0),)], (), RowsBefore([None, ()]), bytes(4))]),
    "arrow": Commit(changes=[TableChange(1, ColumnRows(ARROW), [], RowsBefore(ColumnsBefore((0, 1), ARROW), []))]),
    "schema": Commit(schema=SchemaChange(CatalogDelta(tables={("d", "items"): ITEMS}), ["SELECT 1"])),
}


def has_arrow_before(change: TableChange) -> bool:
    parts = (change.before.upserts, change.before.deletes) if change.before else ()
    return any(isinstance(part, ColumnRows | ColumnsBefore) for part in parts)


def parse_records(payloads: list[bytes]) -> None:
    assembler = codec.CommitAssembler()
    for lsn, payload in enumerate(payloads, start=1):
        record = Record(lsn, 1, lsn == len(payloads), payload)
        codec.is_large_record(payload)
        with suppress(CorruptRecordError, VolumeFormatError):
            peek_commit_time(record)
        with suppress(CorruptRecordError, VolumeFormatError):
            if (commit := assembler.feed(record)) is not None:
                for change in filter(is_columnar, commit.changes):
                    # DuckDB reads these buffers without checking their bounds.
                    change.upserts.table.validate()
                    with suppress(UnicodeDecodeError):
                        list(change.upserts)
                # The core must be able to read and write again whatever it has accepted.
                for change in filterfalse(is_columnar, commit.changes):
                    if type(change.upserts) is Rows and not has_arrow_before(change):
                        again = codec.decode_body(0, b"\x94\0" + codec.encode_changes([change]) + b"\x80\xc0")
                        assert repr(again.changes[0].upserts) == repr(change.upserts)


@pytest.mark.parametrize("seed", [0, 1])
@pytest.mark.parametrize("kind", COMMITS)
def test_damaged_record(kind: str, seed: int) -> None:
    (payload,) = codec.encode_commit(COMMITS[kind])
    for mutant in generate_mutations(payload, seed, MUTATIONS):
        parse_records([mutant])


def test_damaged_columns_of_an_earlier_release() -> None:
    columns = [1, (0, ["a"]), (1, ["1.5E-7"]), *((kind, bytes(8)) for kind in (2, 3, 4))]
    payload = b"\1\0" + msgpack.packb((0, [(1, None, [], columns)], {}, None))
    for mutant in generate_mutations(payload, 0, 5 * MUTATIONS):
        parse_records([mutant])


def test_damaged_part_of_a_commit() -> None:
    parts = codec.encode_commit(COMMITS["rows"], part_bytes=60)
    for number, part in enumerate(parts):
        for mutant in generate_mutations(part, number, MUTATIONS):
            parse_records([*parts[:number], mutant, *parts[number + 1 :]])


def test_row_count_without_columns_is_refused() -> None:
    with pytest.raises(CorruptRecordError):
        codec.decode_body(0, msgpack.packb((0, [(1, None, [], [1_000_000])], {}, None)))


def test_both_frame_readers_agree_on_a_damaged_stream() -> None:
    stream = encode_frame(HELLO, {"id": "reader", "lsn": 7}) + encode_frame(REDO, [9, [[8, 1, True, b"record"]]])
    stream += encode_frame(HEARTBEAT, [9, 1, 1 << 50, []])
    core = Core(Counters(), 1)

    async def try_read(read) -> str | None:
        with suppress(StorageError, ValueError, ConnectionError, asyncio.IncompleteReadError):
            return repr(await read())  # NaN differs from itself
        return None

    async def compare(data: bytes) -> None:
        reader = asyncio.StreamReader()
        reader.feed_data(data)
        reader.feed_eof()
        with open_link(core, next_lsn=8) as (link, sender):
            sender.sendall(data)
            sender.shutdown(socket.SHUT_WR)
            frame = await try_read(link.read)
            assert frame == await try_read(lambda: read_frame(reader))
            # The core interprets the later frames, so it refuses more of them.
            while frame is not None:
                frame = await try_read(link.read)

    async def work() -> None:
        for mutant in generate_mutations(stream, 0, MUTATIONS // 4):
            await compare(mutant)

    asyncio.run(work())
