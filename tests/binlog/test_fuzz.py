"""Show that damaged events raise nothing but BinlogError, within bounded time and memory."""

import struct
import time
import tracemalloc
import zlib
from collections import Counter
from contextlib import contextmanager

import pytest
import zstandard

from aurora_mysql.binlog import events
from aurora_mysql.binlog.decoder import MAX_TABLE_MAP_BYTES, EventDecoder
from aurora_mysql.binlog.encoder import encode_query, frame_event
from aurora_mysql.binlog.events import CHECKSUM_BYTES, HEADER, HEADER_BYTES, EventType, Header
from aurora_mysql.binlog.json_binary import decode_json, encode_json
from aurora_mysql.binlog.query_settings import QuerySettings
from aurora_mysql.binlog.row_reader import RowReader
from aurora_mysql.binlog.table_map import encode_table_map
from aurora_mysql.binlog.wire import BinlogError, pack_length, pack_sized
from tests.support.binlog_recordings import RECORDED_KINDS, decode_all, load_recordings
from tests.support.byte_mutations import generate_mutations
from tests.support.exhaustive import mark_seeds

MIB = 1 << 20
MAX_CPU_S = 2
MAX_MEMORY_BYTES = 8 * MIB
MUTANTS_PER_EVENT = 8


@contextmanager
def check_resources():
    started_s = time.thread_time()
    tracemalloc.start()
    try:
        yield
        assert tracemalloc.get_traced_memory()[1] < MAX_MEMORY_BYTES
    finally:
        tracemalloc.stop()
    assert time.thread_time() - started_s < MAX_CPU_S


def frame(event_type, body):
    return frame_event(event_type, body, 0, 1, 0)


def get_type(data):
    return Header(*HEADER.unpack_from(data)).type


def start_decoder(**options):
    decoder = EventDecoder(**options)
    list(decoder.decode(load_recordings("mysql")["changes"][0]))
    return decoder


def generate_damaged_streams(stream, seed):
    """Yield short streams in which one event has another body or type, but a valid size and checksum."""
    table_map, types = [], list(EventType)
    for index, data in enumerate(stream):
        event_type, body, event_seed = get_type(data), data[HEADER_BYTES:-CHECKSUM_BYTES], seed * 1000 + index
        mutants = [frame(event_type, mutant) for mutant in generate_mutations(body, event_seed, MUTANTS_PER_EVENT)]
        for mutant in (*mutants, frame(types[event_seed % len(types)], body)):
            if event_type == EventType.TABLE_MAP:
                yield [stream[0], mutant, stream[index + 1]]
            else:
                yield [stream[0], *table_map, mutant]
        if "ROWS" not in EventType(event_type).name:
            table_map = [data] if event_type == EventType.TABLE_MAP else []


def is_accepted(stream, tables):
    try:
        for event in decode_all(stream, events.Rows):
            table, _ = tables.get(event.table_map.name, tables["notes"])
            list(RowReader(event.table_map, table).read(event))
    except BinlogError:
        return False
    return True


@pytest.mark.parametrize("seed", mark_seeds(range(16), default={0}))
@pytest.mark.parametrize("kind", RECORDED_KINDS)
def test_damage_behind_a_valid_checksum(databases, kind, seed):
    outcomes = Counter()
    for stream in load_recordings(kind).values():
        for damaged in generate_damaged_streams(stream, seed):
            with check_resources():
                outcomes[is_accepted(damaged, databases[kind])] += 1
    assert min(outcomes[True], outcomes[False]) > 300


@pytest.mark.parametrize("kind", RECORDED_KINDS)
def test_checksums_detect_damage(kind):
    description, *stream = load_recordings(kind)["compressed"]
    for seed, data in enumerate(stream):
        for mutant in set(generate_mutations(data, seed, 100)) - {data}:
            with pytest.raises(BinlogError):
                decode_all([description, mutant])


def build_payload(content, declared_bytes):
    fields = b"\2\1\0\3" + pack_sized(pack_length(declared_bytes)) + b"\0"
    return frame(EventType.TRANSACTION_PAYLOAD, fields + zstandard.compress(content, 1))


def test_a_large_payload_is_streamed_and_its_sizes_are_checked():
    inner = frame_event(EventType.ROWS_QUERY, bytes(MIB), 0, 1, 0, checksum=False)
    payload = build_payload(inner * 64, len(inner) * 64)
    invalid = [
        build_payload(inner, len(inner) * 2),
        build_payload(inner * 2, len(inner)),
        build_payload(HEADER.pack(0, EventType.QUERY, 1, 1000 * MIB, 0, 0), 1000 * MIB),
        build_payload(payload, len(payload)),
    ]
    with check_resources():
        assert sum(1 for _ in start_decoder().decode(payload)) == 64
        with pytest.raises(BinlogError, match="invalid size"):
            list(start_decoder(max_event_bytes=MIB).decode(payload))
        for data in invalid:
            with pytest.raises(BinlogError):
                list(start_decoder().decode(data))


@pytest.mark.parametrize("declared_bytes", [0, 100, 16 * MIB])
def test_mariadb_compression_is_bounded(declared_bytes):
    content = b"\x84" + declared_bytes.to_bytes(4, "big") + zlib.compress(bytes(16 * MIB), 1)
    data = frame(EventType.MARIADB_COMPRESSED_QUERY, encode_query("d", content, QuerySettings()))
    with check_resources(), pytest.raises(BinlogError, match="size"):
        list(start_decoder(max_event_bytes=MIB).decode(data))


def test_shared_json_values_do_not_expand():
    kind, *array = encode_json([])
    for _ in range(60):
        array = struct.pack("<HHBHBH", 2, 10 + len(array), kind, 10, kind, 10) + bytes(array)
    with check_resources(), pytest.raises(BinlogError, match="offsets"):
        decode_json(bytes([kind]) + array)


def test_images_without_columns_do_not_loop(databases):
    event = decode_all(load_recordings("mysql")["changes"], events.Rows)[0]
    event.after_columns = 0
    with pytest.raises(BinlogError, match="size"):
        next(RowReader(event.table_map, databases["mysql"]["notes"][0]).read(event))


def test_table_maps_of_a_statement_are_bounded(databases):
    body = encode_table_map(databases["mysql"]["members"][0], 1, full_metadata=True)
    maps = [frame(EventType.TABLE_MAP, body)] * (MAX_TABLE_MAP_BYTES // len(body) + 1)
    with pytest.raises(BinlogError, match="table maps of one statement"):
        decode_all([load_recordings("mysql")["changes"][0], *maps])
