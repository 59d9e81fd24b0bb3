"""Test the store's space, reads and writes with random text keys, after loads, bulk writes, updates and deletes."""

import random
import subprocess
import sys
import tempfile
import uuid
from pathlib import Path

import pyarrow as pa
import pytest

from aurora_mysql.core._native import Records, Store, UnstorableError
from aurora_mysql.engine.ordering import load_collation
from aurora_mysql.engine.rowstore.layout import _copy_buffers

COLLATION = load_collation("utf8mb4_0900_ai_ci")
KINDS = ["text", "int", "text", "text"]
SCHEMA = KINDS, 3, [(0, COLLATION)], [[(3, None)], [(0, COLLATION)], [(1, None), (0, COLLATION)]], []
PARTS, PART_ROWS = 6, 20_000
ROWS = PARTS * PART_ROWS
#: No table counts as quiet with this time.
NEVER_S = 3600


@pytest.fixture(scope="module")
def parts():
    rng = random.Random(1)
    keys = [[str(uuid.UUID(int=rng.getrandbits(128))) for _ in range(PART_ROWS)] for _ in range(PARTS)]
    return [[(key.upper(), rng.randrange(1000), rng.randbytes(80).hex(), key) for key in part] for part in keys]


@pytest.fixture
def file(tmp_path):
    with tempfile.TemporaryFile(dir=tmp_path) as opened:
        yield opened


@pytest.fixture
def store(file):
    return Store(file, b"", 16 << 20, 1 << 30)


def measure_row_bytes(store, *tables):
    """Return the space in use for each row, and the size of the file for each."""
    store.save("volume", [(table, b"") for table in tables], False)
    return store.used_bytes / ROWS, store.file_bytes / ROWS


def merge_all(store, quiet_s=0):
    while store.merge(quiet_s):
        pass


def load(table, parts, directory):
    filler = table.begin_load(directory)
    for rows in parts:
        columns = [_copy_buffers(pa.array([row[at] for row in rows]), kind) for at, kind in enumerate(KINDS)]
        filler.load(table.encode_for_load([(len(rows), columns)]))
    filler.finish()
    table.finish_load(0)


def assert_searchable(table, parts, lsn=PARTS):
    expected = sorted(row[:3] for rows in parts for row in rows if row[1] == 7)
    assert list(table.scan(2, [((7,), (7,))], lsn, 9999, 0, True, False)) == expected[::-1]
    assert [table.get((row[0].lower(),), lsn)[0] for row in expected] == expected


def test_a_load_sorts_its_rows_and_stores_them_compactly(store, parts, tmp_path):
    table = store.create_table(SCHEMA)
    load(table, parts, tmp_path)
    assert measure_row_bytes(store, table)[1] < 200
    assert not store.blocks_read and store.written_bytes <= store.file_bytes and not store.unmerged_runs
    assert_searchable(table, parts)


def test_a_load_finds_a_duplicate_in_another_sorted_run(store, parts, tmp_path):
    with pytest.raises(UnstorableError, match="same primary key"):
        load(store.create_table(SCHEMA), [*parts, parts[0][:1]], tmp_path)


def write_in_bulk(store, parts, directory):
    table, records = store.create_table(SCHEMA), Records()
    load(table, [], directory)
    for lsn, rows in enumerate(parts, 1):
        table.collect(records, (), rows, [])
        table.ingest(records, lsn, lsn)
    return table


def test_interrupted_merges_lose_nothing_and_are_repeated_after_a_restart(store, file, parts, tmp_path):
    table = write_in_bulk(store, parts, tmp_path)
    for steps in range(1, 4):
        assert all(store.merge(quiet_s=0) for _ in range(steps)) and store.unmerged_runs
        store.save("volume", [(table, b"")], False)
        store.close()
        store = Store(file, b"", 16 << 20, 1 << 30)
        table = store.open_table(store.read_saved()[1][0], SCHEMA)
        table.finish_load(0)
        assert_searchable(table, parts)
    merge_all(store)
    assert not store.unmerged_runs
    assert_searchable(table, parts)


def test_bulk_writes_add_runs_that_are_merged_in_little_space(store, parts, tmp_path):
    table = write_in_bulk(store, parts, tmp_path)
    assert store.unmerged_runs
    assert_searchable(table, parts)
    while store.merge(quiet_s=0):
        assert_searchable(table, parts)
    assert not store.unmerged_runs
    used_bytes, file_bytes = measure_row_bytes(store, table)
    assert used_bytes < 200 and file_bytes < 450 and store.written_bytes < 550 * ROWS


def test_scattered_updates_write_little_and_their_old_rows_are_freed(store, parts, tmp_path):
    table, rng = store.create_table(SCHEMA), random.Random(2)
    load(table, parts, tmp_path)
    rows, loaded_bytes, written_bytes = [row for part in parts for row in part], store.used_bytes, store.written_bytes
    flushes, flush_rows, peak_bytes = 60, 1000, 0
    for lsn in range(1, flushes + 1):
        places = rng.sample(range(ROWS), flush_rows)
        for at in places:
            rows[at] = rows[at][0], rng.randrange(1000), *rows[at][2:]
        table.apply((), [rows[at] for at in places], lsn, lsn)
        store.flush(lsn)
        merge_all(store, NEVER_S)
        peak_bytes = max(peak_bytes, store.used_bytes)
    assert (store.written_bytes - written_bytes) / (flushes * flush_rows) < 1800
    assert peak_bytes < 1.4 * loaded_bytes and store.file_bytes < 2.3 * loaded_bytes
    assert_searchable(table, [rows], flushes)


def test_the_space_of_deleted_rows_is_freed(store, parts, tmp_path):
    table = store.create_table(SCHEMA)
    load(table, parts, tmp_path)
    loaded, _ = measure_row_bytes(store, table)
    for lsn, deleted, left in [(1, parts[:3], parts[3:]), (2, parts[3:], [])]:
        table.apply([(row[3],) for rows in deleted for row in rows], [], lsn, lsn)
        store.flush(lsn)
        merge_all(store, NEVER_S)
        assert measure_row_bytes(store, table)[0] < loaded * (len(left) / PARTS + 0.02)
        assert_searchable(table, left, lsn)
    assert store.file_bytes < 64 << 10


def test_merges_wait_while_the_file_is_full(store, parts, tmp_path):
    table = write_in_bulk(store, parts, tmp_path)
    assert store.merge(quiet_s=0)
    size_bytes = store.file_bytes
    store.set_file_limit(size_bytes)
    merge_all(store)
    assert store.unmerged_runs and store.file_bytes == size_bytes
    assert_searchable(table, parts)
    store.set_file_limit(1 << 30)
    merge_all(store)
    assert not store.unmerged_runs
    assert_searchable(table, parts)


PLAIN = ["int", "bytes"], 2, [], [[(0, None)]], []


def write(store, table, lsn, deleted, rows):
    table.apply(deleted, rows, lsn, lsn)
    store.flush(lsn)


def test_flushes_alone_keep_a_tight_file_usable_although_it_was_saved(store):
    table, rng = store.create_table(PLAIN), random.Random(3)
    table.finish_load(0)
    rows = {key: rng.randbytes(400) for key in range(20_000)}
    write(store, table, 1, (), list(rows.items()))
    store.save("volume", [(table, b"")], False)
    store.set_file_limit(limit_bytes := int(1.35 * store.file_bytes))
    for lsn in range(2, 100):
        changed = {rng.randrange(len(rows)): rng.randbytes(400) for _ in range(300)}
        write(store, table, lsn, (), list(changed.items()))
        rows |= changed
    assert store.file_bytes <= limit_bytes
    assert all(table.get((key,), lsn)[0] == (key, value) for key, value in rows.items())


def save_and_drop_table(store, room_bytes):
    """Leave a saved state whose 16 MB are no longer needed, and `room_bytes` besides."""
    table, rng = store.create_table(PLAIN), random.Random(3)
    table.finish_load(0)
    write(store, table, 1, (), [(key, rng.randbytes(400)) for key in range(40_000)])
    store.save("volume", [(table, b"")], False)
    table.drop()
    store.flush(1)
    store.set_file_limit(store.file_bytes + room_bytes)


def test_a_save_may_use_the_space_of_the_saved_state(store):
    save_and_drop_table(store, 1 << 20)
    table, rng = store.create_table(PLAIN), random.Random(4)
    table.finish_load(1)
    table.apply((), [(key, rng.randbytes(400)) for key in range(10_000)], 2, 2)
    assert store.save("volume", [(table, b"")], False)


def test_a_load_may_use_the_space_of_the_saved_state(store, parts, tmp_path):
    save_and_drop_table(store, 1 << 20)
    load(table := store.create_table(SCHEMA), parts[:2], tmp_path)
    assert_searchable(table, parts[:2])


def test_a_flush_merges_in_a_file_that_has_less_room_than_the_reserve(store):
    table, rng = store.create_table(PLAIN), random.Random(5)
    table.finish_load(0)
    for lsn, count in enumerate((40_000, 30_000), 1):
        write(store, table, lsn, (), [(key, rng.randbytes(400)) for key in range(count)])
    store.set_file_limit(limit_bytes := store.file_bytes + (1600 << 10))
    write(store, table, 3, (), rows := [(key, rng.randbytes(400)) for key in range(6000)])
    assert store.file_bytes <= limit_bytes and all(table.get(row[:1], 3)[0] == row for row in rows)


def test_long_keys_are_found_in_both_directions(store):
    table, rng = store.create_table((["bytes"], 1, [], [[(0, None)]], [])), random.Random(4)
    table.finish_load(0)
    rows = [(b"x" * 3000 + rng.randbytes(8),) for _ in range(4000)]
    for lsn in range(1, 5):
        write(store, table, lsn, (), rows[lsn - 1 :: 4])
    merge_all(store)
    assert all(table.get(row, 4)[0] == row for row in rows)
    assert list(table.scan(0, [((), ())], 4, 1000, 0, True, False)) == sorted(rows, reverse=True)[:1000]


def test_an_old_snapshot_does_not_make_later_reads_pass_deleted_rows(store):
    table, count = store.create_table(PLAIN), 150_000
    table.finish_load(0)
    write(store, table, 1, (), [(key, b"") for key in range(count + 1)])
    table.apply([(key,) for key in range(count)], (), 2, 1)
    store.flush(1, moves_all=True)
    merge_all(store)
    assert len(table.get((0,), 1)) == 1
    assert list(table.scan(0, [((), ())], 2, 1, 0, False, False)) == [(count, b"")]
    merge_all(store)
    assert table.get((0,), 1) is None and store.used_bytes < 64 << 10


def test_a_flush_leaves_each_of_thousands_of_small_tables_with_one_run(store):
    tables = [store.create_table(PLAIN) for _ in range(3000)]
    for lsn in (1, 2):
        for table in tables:
            table.finish_load(0)
            table.apply((), [(lsn, b"x")], lsn, lsn)
        store.flush(lsn)
    assert not store.unmerged_runs and store.used_bytes <= (len(tables) + 2) * 4096
    assert all(len(table.scan(0, [((), ())], 2, 9, 0, False, False)) == 2 for table in tables)


FILL_CACHE_IN_TURN = """
import os, random, tempfile
from concurrent.futures import ThreadPoolExecutor
from aurora_mysql.core._native import Store, release_unused_memory
from tests.support.process_cost import resident_kib

store = Store(tempfile.TemporaryFile(), b"", 32 << 20, 1 << 30)
table, rng = store.create_table((["int", "text"], 2, [], [[(0, None)]], [])), random.Random(1)
table.finish_load(0)
for lsn, thread in enumerate([ThreadPoolExecutor(1) for _ in range(14)], 1):
    table.apply((), [(rng.getrandbits(60), "x" * 900) for _ in range(4000)], lsn, lsn)
    thread.submit(store.flush, lsn).result()
    release_unused_memory()
    print(resident_kib(os.getpid()) >> 10)
"""


def test_idle_threads_do_not_keep_the_memory_of_evicted_blocks():
    command = [sys.executable, "-c", FILL_CACHE_IN_TURN]
    sizes_mib = subprocess.check_output(command, cwd=Path(__file__).parents[3]).split()
    assert int(sizes_mib[-1]) - int(sizes_mib[5]) < 80, sizes_mib


@pytest.mark.parametrize("is_restarted", [False, True])
def test_the_next_save_frees_a_dropped_table_without_reading_it(file, store, parts, tmp_path, is_restarted):
    table = store.create_table(SCHEMA)
    load(table, parts[:2], tmp_path)
    measure_row_bytes(store, table)
    size_bytes = store.file_bytes
    if is_restarted:
        store.close()
        store = Store(file, b"", 16 << 20, 1 << 30)
        store.read_saved()
    else:
        table.drop()
        store.flush(1)
    assert store.unfreed_bytes > 0.9 * size_bytes
    measure_row_bytes(store)
    assert store.blocks_read < 10 and store.used_bytes < 64 << 10 and not store.unmerged_runs
    load(store.create_table(SCHEMA), parts[:2], tmp_path)
    assert store.file_bytes < 1.05 * size_bytes
