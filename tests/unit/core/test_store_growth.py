"""Test the store's space and page reads with random text keys, after a load and after bulk writes."""

import os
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


@pytest.fixture(scope="module")
def parts():
    rng = random.Random(1)
    keys = [[str(uuid.UUID(int=rng.getrandbits(128))) for _ in range(PART_ROWS)] for _ in range(PARTS)]
    return [[(key.upper(), rng.randrange(1000), "x" * 160, key) for key in part] for part in keys]


@pytest.fixture
def file(tmp_path):
    with tempfile.TemporaryFile(dir=tmp_path) as opened:
        yield opened


@pytest.fixture
def store(file):
    return Store(file, b"", 16 << 20, 1 << 30)


def measure_row_bytes(store, file):
    """The file has holes, so its length says little."""
    store.save("volume", [], False)
    return os.fstat(file.fileno()).st_blocks * 512 / (PARTS * PART_ROWS)


def load(table, parts, directory):
    filler = table.begin_load(directory)
    for rows in parts:
        columns = [_copy_buffers(pa.array([row[at] for row in rows]), kind) for at, kind in enumerate(KINDS)]
        filler.load(table.encode_for_load([(len(rows), columns)]))
    filler.finish()
    table.finish_load(0)


def assert_searchable(table, parts):
    expected = sorted(row[:3] for rows in parts for row in rows if row[1] == 7)
    assert list(table.scan(2, [((7,), (7,))], PARTS, 9999, 0, True, False)) == expected[::-1]
    assert [table.get((row[0].lower(),), PARTS)[0] for row in expected] == expected


def test_a_load_sorts_its_rows_and_stores_them_compactly(store, file, parts, tmp_path):
    table = store.create_table(SCHEMA)
    load(table, parts, tmp_path)
    assert store.pages_read < PARTS * PART_ROWS // 8 and measure_row_bytes(store, file) < 450
    assert_searchable(table, parts)


def test_a_load_finds_a_duplicate_in_another_sorted_run(store, parts, tmp_path):
    with pytest.raises(UnstorableError, match="same primary key"):
        load(store.create_table(SCHEMA), [*parts, parts[0][:1]], tmp_path)


def write_in_bulk(store, parts, directory):
    table, records = store.create_table(SCHEMA), Records()
    load(table, [], directory)
    for lsn, rows in enumerate(parts, 1):
        table.expect_bulk_rows(len(rows))
        table.collect(records, (), rows, [])
        table.ingest(records, lsn, lsn)
    return table


def test_a_merge_ends_although_the_store_is_reopened_after_each_step(store, file, parts, tmp_path):
    table = write_in_bulk(store, parts, tmp_path)
    for _ in range(30):
        if not store.merge(quiet_s=0):
            break
        store.save("volume", [(table, b"")], False)
        store.close()
        store = Store(file, b"", 16 << 20, 1 << 30)
        table = store.open_table(store.read_saved()[1][0], SCHEMA)
        store.finish_opening()
        table.finish_load(0)
        assert_searchable(table, parts)
    assert not store.unmerged_partitions


def test_bulk_writes_add_partitions_that_are_merged_in_little_space(store, file, parts, tmp_path):
    table = write_in_bulk(store, parts, tmp_path)
    assert store.unmerged_partitions and not store.merge(quiet_s=3600)
    assert_searchable(table, parts)
    while store.merge(quiet_s=0):
        assert_searchable(table, parts)
    assert not store.unmerged_partitions and measure_row_bytes(store, file) < 560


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


def test_idle_threads_do_not_keep_the_memory_of_evicted_pages():
    command = [sys.executable, "-c", FILL_CACHE_IN_TURN]
    sizes_mib = subprocess.check_output(command, cwd=Path(__file__).parents[3]).split()
    assert int(sizes_mib[-1]) - int(sizes_mib[5]) < 80, sizes_mib


def test_a_large_dropped_table_is_freed_in_steps_that_continue_after_a_restart(file, store):
    def fill(store):
        table = store.create_table((["int", "text"], 2, [], [[(0, None)]], []))
        table.finish_load(0)
        table.apply((), [(number, "x" * 3900) for number in range(20_000)], 1, 1)
        store.flush(1)
        return table

    table = fill(store)
    size, pages = measure_row_bytes(store, file), store.pages_read
    table.drop()
    store.flush(1)
    assert store.pages_read - pages < 100 and store.merge(0) and store.pages_read - pages < 10_000
    store.save("volume", [], False)
    store.close()
    store = Store(file, b"", 16 << 20, 1 << 30)
    store.read_saved()
    store.finish_opening()
    assert store.pages_read < 200 and store.unmerged_partitions == 1
    while store.merge(0):
        store.save("volume", [], False)
    fill(store)
    assert not store.unmerged_partitions and measure_row_bytes(store, file) < 1.6 * size
