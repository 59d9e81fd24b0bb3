"""Test deltas that survive DuckDB's checkpoints."""

import random
import shutil
from contextlib import closing
from dataclasses import replace

import duckdb
import pytest

from aurora_mysql.backup.materialise import RestoredFile
from aurora_mysql.catalog.duckdb_schema import create_table_statements, drop_table_statements
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.engine.columnstore import batch_writer
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.apply_sql import RowStatements
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.snapshot import end_snapshot, open_snapshot
from aurora_mysql.errors import StorageError, UnappliableError
from aurora_mysql.redo.record import RowsBefore, SchemaChange, TableChange
from aurora_mysql.redo.spilled_changes import ChangeSpool
from aurora_mysql.util.formats import READABLE_FORMATS, FixedFormats
from replicas import proof
from tests.support.engine_world import ITEMS
from tests.support.exhaustive import mark_seeds
from tests.unit.engine.columnstore.test_deltas import apply, count_calls, create, make_rows, read

ROWS = 5000
ACTIVE = FixedFormats(READABLE_FORMATS)


class Instance:
    """An applier whose process can be killed, which leaves the file at its last checkpoint."""

    def __init__(self, directory):
        self._directory = directory
        self._starts = 0
        self._open(ACTIVE)
        create(self.applier, ITEMS)
        apply(self.applier, TableChange(1, make_rows(range(ROWS)), (), RowsBefore()))
        self.applier.checkpoint()

    def _get_path(self):
        path = self._directory / str(self._starts) / "m.duckdb"
        path.parent.mkdir(exist_ok=True)
        return path

    def _open(self, formats, failed_before=range(0)):
        self.store = ColumnStore(self._get_path(), threads=2, memory_limit_bytes=256 << 20, bootstrap=())
        self.applier = Applier(self.store, failed_before, ROWS // 2, formats)

    def copy_file(self):
        self._starts += 1
        return shutil.copy(self.store.path, self._get_path())

    def kill(self, formats=ACTIVE, failed_before=range(0)):
        self.copy_file()
        self.store.close()
        self._open(formats, failed_before)

    def read(self):
        snapshot = open_snapshot(self.store, 0, (), self.applier.catalog)
        try:
            return read(snapshot.cursor, snapshot.get_source(ITEMS))
        finally:
            end_snapshot(self.store, snapshot)


@pytest.fixture
def instance(tmp_path):
    instance = Instance(tmp_path)
    yield instance
    instance.store.close()


def store_changes(instance):
    """Update one row and delete another, checkpoint, and return the table's rows."""
    apply(instance.applier, TableChange(1, make_rows([0], 1), [(1,)]))
    instance.applier.checkpoint()
    return make_rows([0], 1) + make_rows(range(2, ROWS))


def test_checkpoints_scan_no_keys(instance, monkeypatch):
    merges = count_calls(monkeypatch, "merge")
    for key in range(ROWS // 100):
        assert not merges
        apply(instance.applier, TableChange(1, make_rows([key], 1)))
        if key % 10 == 0:
            instance.applier.checkpoint()
    assert len(merges) == 1 and not instance.store.deltas
    assert read(instance.store.root) == make_rows(range(ROWS // 100), 1) + make_rows(range(ROWS // 100, ROWS))


@pytest.mark.parametrize("seed", mark_seeds(range(6), default=[0]))
def test_kills_lose_no_row_and_revive_none(instance, seed):
    dice = random.Random(seed)
    model = {row[0]: row for row in make_rows(range(ROWS))}
    durable = dict(model)
    stored_steps = 0
    for step in range(40):
        keys = dice.sample(range(ROWS - 6, ROWS + 6), 4)
        apply(instance.applier, TableChange(1, make_rows(keys[1:], step), [(keys[0],)]))
        model.pop(keys[0], None)
        model |= {row[0]: row for row in make_rows(keys[1:], step)}
        if dice.random() < 0.1:
            instance.applier.merge()
        if dice.random() < 0.4:
            instance.applier.checkpoint()
            durable = dict(model)
        if dice.random() < 0.15:
            instance.kill()
            model = dict(durable)
        stored_steps += any(delta.is_stored for delta in instance.store.deltas.values())
        assert instance.read() == sorted(model.values())
    assert stored_steps > 10
    instance.applier.merge()
    assert read(instance.store.root) == sorted(model.values())


def test_a_kill_during_a_merge_keeps_the_delta(instance, monkeypatch):
    expected = store_changes(instance)
    merge = RowStatements.merge

    def copy_after_merge(*arguments):
        merge(*arguments)
        copies.append(instance.copy_file())

    copies = []
    with monkeypatch.context() as patch:
        patch.setattr(RowStatements, "merge", copy_after_merge)
        instance.applier.merge()
    instance.store.close()
    instance._open(ACTIVE)
    assert instance.store.path == copies[0] and instance.store.deltas["t1"].is_stored
    assert instance.read() == expected


def test_an_old_snapshot_keeps_a_merged_delta_and_blocks_no_checkpoint(instance):
    before = open_snapshot(instance.store, 0, (), instance.applier.catalog)
    expected = store_changes(instance)
    snapshot = open_snapshot(instance.store, 0, (), instance.applier.catalog)
    apply(instance.applier, TableChange(1, make_rows([1, 2], 2)))
    instance.applier.merge()
    instance.applier.checkpoint()
    assert read(before.cursor, before.get_source(ITEMS)) == make_rows(range(ROWS))
    assert read(snapshot.cursor, snapshot.get_source(ITEMS)) == expected
    for one in (before, snapshot):
        end_snapshot(instance.store, one)


@pytest.mark.parametrize("formats", [None, FixedFormats()])
def test_a_file_for_other_readers_gets_no_new_delta(instance, formats):
    instance.kill(formats)
    expected = store_changes(instance)
    assert read(instance.store.root) == expected


def test_a_restored_file_has_no_delta(instance):
    expected = store_changes(instance)
    with closing(RestoredFile(instance.copy_file())) as unmerged, pytest.raises(StorageError, match="not merged"):
        unmerged.count_rows(ITEMS)
    instance.kill(None)
    instance.applier.checkpoint()
    instance.kill()
    assert not instance.store.deltas and read(instance.store.root) == expected


def test_a_schema_change_merges_only_its_own_tables(instance):
    expected = store_changes(instance)
    create(instance.applier, replace(ITEMS, id=2, name="other"))
    assert instance.store.deltas["t1"].is_stored and instance.read() == expected
    change = SchemaChange(CatalogDelta(tables={("d", "items"): None}), drop_table_statements([ITEMS]))
    apply(instance.applier, schema=change)
    assert not instance.store.deltas
    assert not [name for name in instance.store.table_rows() if name.startswith("t1")]


def test_a_delta_outgrows_its_memory_without_a_scan(tmp_path, instance, monkeypatch):
    monkeypatch.setattr(batch_writer, "_DELTA_MEMORY_DIVISOR", 1 << 30)
    scans = [count_calls(monkeypatch, name) for name in ("merge", "delete_queued")]
    apply(instance.applier, TableChange(1, make_rows([0], 1)))
    parts = [TableChange(1, make_rows([0, 1], 2)), TableChange(1, (), [(1,)])]
    apply(instance.applier, *map(ChangeSpool(tmp_path, 0).add, parts))
    assert scans == [[], []] and not instance.store.deltas["t1"].is_in_memory
    assert instance.read() == make_rows([0], 2) + make_rows(range(2, ROWS))


def test_a_staged_schema_change_may_come_with_many_rows_of_a_table_that_has_a_delta(tmp_path, instance, monkeypatch):
    expected = store_changes(instance)
    monkeypatch.setattr(batch_writer, "_DELTA_MEMORY_DIVISOR", 1 << 30)
    other = replace(ITEMS, id=2, name="other")
    change = SchemaChange(CatalogDelta(tables={("d", "other"): other}), create_table_statements(other))
    instance.applier.merge_for_schema_change(change)
    instance.applier.stage_schema_change(change)
    apply(instance.applier, ChangeSpool(tmp_path, 0).add(TableChange(1, make_rows([ROWS]))), schema=change)
    assert instance.read() == expected + make_rows([ROWS]) and read(instance.store.root, "t2") == []


def test_a_stored_delta_that_fails_twice_marks_its_table_as_crashed(instance, monkeypatch):
    store_changes(instance)
    monkeypatch.setattr(RowStatements, "merge", lambda self, *_: self._con.execute("SELECT CAST('x' AS INTEGER)"))
    with pytest.raises(UnappliableError) as caught:
        instance.applier.merge()
    instance.kill(failed_before=caught.value.lsns)
    assert instance.applier.crashed.ids == {ITEMS.id} and not instance.store.deltas
    instance.applier.checkpoint()
    instance.kill()
    assert instance.applier.crashed.ids == {ITEMS.id}


def test_a_failed_store_is_repeated_once(instance, monkeypatch):
    finish = batch_writer.BatchWriter.finish

    def fail_once(*arguments, **options):
        finish(*arguments, **options)
        monkeypatch.setattr(batch_writer.BatchWriter, "finish", finish)
        raise duckdb.OutOfMemoryException

    apply(instance.applier, TableChange(1, make_rows([0], 1)))
    monkeypatch.setattr(batch_writer.BatchWriter, "finish", fail_once)
    instance.applier.checkpoint()
    instance.kill()
    assert instance.read() == make_rows([0], 1) + make_rows(range(1, ROWS))


def test_a_proof_reads_the_delta_tables(instance, monkeypatch):
    store_changes(instance)
    scanned = []
    monkeypatch.setattr(proof, "_scan_table", lambda _connection, _memory, name: scanned.append(name))
    proof.prove_file(instance.copy_file(), None, instance.applier.applied_lsn, 0)
    assert scanned == ["t1", "t1_delta_keys", "t1_delta_rows"]
