"""Test that DuckDB's memory and its row groups are bounded in bytes."""

import random
from contextlib import closing
from dataclasses import replace

import pytest

from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.row_widths import VECTOR_ROWS, RowWidths
from aurora_mysql.redo.record import RowsBefore, TableChange
from tests.support import schema_session
from tests.support.cluster import wait_for
from tests.support.engine_world import ITEMS, OPTIONS
from tests.support.local_server import query, run_local_server
from tests.unit.engine.columnstore.test_deltas import apply, create

LIMIT_BYTES = 24 << 20
DOCUMENTS = replace(ITEMS, indexes=ITEMS.indexes[:1])


def open_store(path):
    return closing(ColumnStore(path / "m.duckdb", threads=2, memory_limit_bytes=LIMIT_BYTES, bootstrap=()))


def load(applier, rows, row_bytes):
    dice = random.Random(1)
    create(applier, DOCUMENTS)
    for first in range(0, rows, 100):
        added = [(key, dice.randbytes(row_bytes // 2).hex(), 0) for key in range(first, first + 100)]
        apply(applier, TableChange(1, added, (), RowsBefore()))


@pytest.mark.parametrize("part_rows", [1, 700, 5000])
def test_the_largest_vector_is_found_however_the_rows_arrive(part_rows):
    widths = RowWidths(None)
    for row_bytes in (10, 1000, 10):
        for _ in range(0, 10_000, part_rows):
            widths.add("t1", part_rows, part_rows * row_bytes)
    assert RowWidths(widths.encode()).vector_bytes == 1000 * VECTOR_ROWS
    widths.retain([])
    assert widths.vector_bytes == 0


def test_wide_row_groups_are_compacted_only_to_free_much_space():
    widths, rows = RowWidths(None), {"narrow": 10**6, "wide": 10**5}
    widths.add("narrow", 10**6, 200 * 10**6)
    assert widths.allows_compaction(rows)
    widths.add("wide", 10**5, 4000 * 10**5)
    for live, expected in ((rows, False), (rows | {"wide": 90_000}, False), (rows | {"narrow": 500_000}, True)):
        widths.record_checkpoint(rows, live, has_compacted=False)
        assert widths.allows_compaction(rows) == expected


def test_a_raised_limit_is_not_filled_with_blocks(tmp_path):
    with open_store(tmp_path) as store:
        load(Applier(store), 4000, 20_000)
        sql = "SELECT sum(memory_usage_bytes) FROM duckdb_memory()"
        cursor = store.borrow()
        with store.memory.relaxed():
            assert cursor.execute("SELECT sum(strlen(code)) FROM t1").fetchall() == [(80_000_000,)]
            wait_for(lambda: cursor.execute(sql).fetchall()[0][0] < 2 * LIMIT_BYTES, 30, "the eviction")
        store.release(cursor)


def test_the_rows_of_an_earlier_release_are_measured(tmp_path):
    with open_store(tmp_path) as store:
        applier = Applier(store)
        load(applier, 200, 20_000)
        applier.checkpoint()
        store.root.execute("DELETE FROM aurora_meta WHERE k = 'row_widths'")
    with open_store(tmp_path) as store:
        assert Applier(store).widths.vector_bytes == pytest.approx(200 * 20_000, rel=0.01)


def test_a_scan_may_hold_more_values_than_the_limit(tmp_path, monkeypatch):
    monkeypatch.setattr(schema_session, "EngineOptions", lambda **_: replace(OPTIONS, memory_limit_bytes=LIMIT_BYTES))
    with run_local_server(tmp_path) as server, server.connect() as session:
        query(session, "CREATE TABLE t (id INT PRIMARY KEY, v LONGBLOB)")
        for first in range(0, 4000, 100):
            rows = ", ".join(f"({number}, REPEAT(RANDOM_BYTES(100), 200))" for number in range(first, first + 100))
            query(session, f"INSERT INTO t VALUES {rows}")
        query(session, "FLUSH ENGINE LOGS")
        queue = server.services.engine.apply_queue
        wait_for(lambda: queue.checkpointed_lsn, 30, "a checkpoint that is due by its bytes")
        assert query(session, "SELECT SUM(LENGTH(v)), COUNT(DISTINCT LEFT(v, 8)) FROM t") == [(80_000_000, 4000)]
