"""Test the applier on tables without indexes: deltas, large commits, and temporary indexes."""

import random
from contextlib import closing
from dataclasses import replace

import duckdb
import pytest

from aurora_mysql.catalog.duckdb_schema import create_table_statements
from aurora_mysql.catalog.model import INTERNAL_DATABASE, REBUILD_PREFIX, CatalogDelta
from aurora_mysql.engine.columnstore import batch_writer
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.apply_sql import RowStatements
from aurora_mysql.engine.columnstore.crashed_tables import CrashedTables
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.snapshot import end_snapshot, open_snapshot
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import Commit, RowsBefore, SchemaChange, TableChange
from aurora_mysql.redo.spilled_changes import ChangeSpool
from tests.support.engine_world import ITEMS
from tests.support.exhaustive import mark_seeds

ROWS = 3000


def open_store(path):
    return closing(ColumnStore(path / "m.duckdb", threads=2, memory_limit_bytes=256 << 20, bootstrap=()))


def make_rows(keys, value=0):
    return [(key, f"C{key}", value) for key in keys]


def apply(applier, *changes, schema=None):
    applier.apply([Commit(applier.applied_lsn + 1, changes=changes, schema=schema)], None)


def create(applier, table):
    delta = CatalogDelta(tables={(table.database, table.name): table})
    apply(applier, schema=SchemaChange(delta, create_table_statements(table)))


def read(cursor, source="t1"):
    return cursor.execute(f"SELECT id, code, v FROM {source} ORDER BY id").fetchall()


def count_calls(monkeypatch, name):
    calls, method = [], getattr(RowStatements, name)
    monkeypatch.setattr(RowStatements, name, lambda *arguments: calls.append(method(*arguments)))
    return calls


@pytest.fixture
def store(tmp_path):
    with open_store(tmp_path) as opened:
        yield opened


@pytest.fixture
def applier(store):
    applier = Applier(store, large_rows=ROWS)
    create(applier, ITEMS)
    apply(applier, TableChange(1, make_rows(range(ROWS)), (), RowsBefore()))
    return applier


def test_only_small_tables_of_users_have_indexes(store, applier):
    create(applier, replace(ITEMS, id=2, name="small"))
    create(applier, replace(ITEMS, id=3, database=INTERNAL_DATABASE, name=f"{REBUILD_PREFIX}3"))
    for value in range(3):
        apply(applier, TableChange(2, make_rows(range(ROWS - 1), value), (), None if value else RowsBefore()))
    assert store.root.execute("SELECT table_name FROM duckdb_indexes()").fetchall() == [("t2",), ("t2",)]


def test_one_scan_deletes_a_hundredth_of_the_table(store, applier, monkeypatch):
    merges = count_calls(monkeypatch, "merge")
    for key in range(60):
        apply(applier, TableChange(1, make_rows([key], 1)))
    assert len(merges) == 2
    assert read(store.root) == make_rows(range(60), 1) + make_rows(range(60, ROWS))


@pytest.mark.parametrize("seed", mark_seeds(range(2), default=[0]))
def test_snapshots_match_a_model(store, applier, seed):
    dice, model, snapshots = random.Random(seed), {row[0]: row for row in make_rows(range(ROWS))}, []
    for step in range(20):
        keys = dice.sample(range(ROWS - 10, ROWS + 10), 6)
        deleted, rows = [key for key in keys[:2] if key in model], make_rows(keys[2:], step)
        old = [(2, model[key][2]) if key in model else None for key in keys[2:]]
        change = TableChange(1, rows, [(key,) for key in deleted], RowsBefore(old, [model.pop(key) for key in deleted]))
        if dice.random() < 0.3:
            apply(applier, TableChange(1, (), change.deletes))
            change = TableChange(1, ColumnRows(ArrowLayout(ITEMS).rows(rows).select([0, 1, 2])))
        apply(applier, change)
        model |= {row[0]: row for row in rows}
        snapshots.append((open_snapshot(store, 0, (), applier.catalog), dict(model)))
        if dice.random() < 0.1:
            applier.checkpoint()
            assert read(store.root) == sorted(model.values())
    assert any(delta.steps > 3 for snapshot, _ in snapshots for delta in snapshot.deltas.values())
    for snapshot, state in snapshots:
        assert read(snapshot.cursor, snapshot.get_source(ITEMS)) == sorted(state.values())
        end_snapshot(store, snapshot)


@pytest.mark.parametrize(("is_merged", "is_prepared"), [(False, True), (True, False), (True, True)])
def test_a_closed_file_never_claims_a_commit_that_it_lacks(tmp_path, store, applier, is_merged, is_prepared):
    lsn = applier.checkpoint()
    apply(applier, TableChange(1, make_rows([0], 1)))
    if is_merged:
        applier.merge()
    if is_prepared:
        applier.prepare_close()
    store.close()
    kept = int(is_merged and is_prepared)
    with open_store(tmp_path) as reopened:
        assert (reopened.applied_lsn(), read(reopened.root)[0][2]) == (lsn + kept, kept)


def test_a_merge_without_memory_is_repeated(store, applier, monkeypatch):
    merge = RowStatements.merge

    def fail_once(*arguments):
        merge(*arguments)
        monkeypatch.setattr(RowStatements, "merge", merge)
        raise duckdb.OutOfMemoryException

    apply(applier, TableChange(1, make_rows([0], 1)))
    apply(applier, TableChange(1, make_rows([ROWS]), (), RowsBefore()))
    monkeypatch.setattr(RowStatements, "merge", fail_once)
    applier.merge()
    assert read(store.root) == make_rows([0], 1) + make_rows(range(1, ROWS + 1))


def test_a_spilled_commit_takes_one_scan(tmp_path, store, applier, monkeypatch):
    """Its rows fill more than a row group, and its last parts replace rows of the first."""
    apply(applier, TableChange(1, make_rows([5], 7)))
    monkeypatch.setattr(batch_writer, "_DELTA_MEMORY_DIVISOR", 1000)
    monkeypatch.setattr(batch_writer, "PART_BYTES", 1)
    scans = count_calls(monkeypatch, "delete_queued")
    parts = [TableChange(1, make_rows(range(first, first + 35_000), 1)) for first in range(0, 140_000, 35_000)]
    parts += [TableChange(1, make_rows([1], 2)), TableChange(1, (), [(0,), (139_999,)])]
    apply(applier, *map(ChangeSpool(tmp_path, 0).add, parts))
    assert len(scans) == 1 and not store.deltas
    assert read(store.root) == make_rows([1], 2) + make_rows(range(2, 139_999), 1)


def test_a_spilled_commit_without_memory_is_repeated(tmp_path, store, applier, monkeypatch):
    delete_queued = RowStatements.delete_queued

    def fail_once(_):
        monkeypatch.setattr(RowStatements, "delete_queued", delete_queued)
        raise duckdb.OutOfMemoryException

    monkeypatch.setattr(batch_writer, "_DELTA_MEMORY_DIVISOR", 1 << 20)
    monkeypatch.setattr(RowStatements, "delete_queued", fail_once)
    apply(applier, ChangeSpool(tmp_path, 0).add(TableChange(1, make_rows(range(ROWS), 1))))
    assert RowStatements.delete_queued is delete_queued
    assert read(store.root) == make_rows(range(ROWS), 1)


@pytest.mark.parametrize("way", ["delta", "several deltas", "streamed"])
def test_scattered_deletes_may_need_more_than_the_memory_limit(tmp_path, monkeypatch, caplog, way):
    rows, get_limit = 6_000_000, "SELECT current_setting('memory_limit')"
    if way == "streamed":
        monkeypatch.setattr("aurora_mysql.engine.columnstore.applier.is_large", lambda _: True)
        monkeypatch.setattr("aurora_mysql.engine.columnstore.applier.get_max_delta_bytes", lambda _: 0)
    with closing(ColumnStore(tmp_path / "m.duckdb", threads=1, memory_limit_bytes=40 << 20, bootstrap=())) as store:
        applier, limit = Applier(store), store.root.execute(get_limit).fetchall()
        create(applier, ITEMS)
        applier.indexes.drop("t1")
        with store.memory.relaxed():
            store.root.execute(f"INSERT INTO vol.main.t1 (id) FROM range({rows})")
        applier.checkpoint()
        parts = 6 if way == "several deltas" else 1
        for part in range(parts):
            apply(applier, TableChange(1, (), [(key,) for key in range(2000 * part, rows, 2000 * parts)]))
            applier.merge()
        applier.checkpoint()
        assert store.root.execute("SELECT count(*) FROM vol.main.t1").fetchall() == [(rows - 3000,)]
        assert store.root.execute(get_limit).fetchall() == limit and "memory_limit_bytes" not in caplog.text


def test_a_conflict_with_the_marks_of_a_failed_delete_does_not_mark_the_table_as_crashed():
    error = duckdb.TransactionException("Conflict on tuple deletion!")
    assert not CrashedTables(None, range(9)).should_mark_crashed(error, range(9))
