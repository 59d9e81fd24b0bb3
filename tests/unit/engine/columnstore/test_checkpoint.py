"""Test DuckDB checkpoints while transactions read an older state."""

from __future__ import annotations

import asyncio
from pathlib import Path
from unittest.mock import Mock

import duckdb
import pytest

from aurora_mysql.engine.columnstore import apply_queue, snapshot
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.snapshot import Snapshot, open_snapshot
from aurora_mysql.errors import StorageError
from tests.support.redo_cluster import Node, new_volume, run


def test_checkpoint_succeeds_with_an_old_read_view_open(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(apply_queue, "_SHORT_READ_S", 0.1)

    async def work() -> None:
        new_volume(tmp_path)
        node = await Node(tmp_path, "instance-1").open()
        await node.promote()
        await node.create_table()
        await node.insert(1, 2, 3)
        engine = node.engine
        await engine.checkpoint()
        view = open_snapshot(engine.column_store, engine.visible_lsn, [], engine.catalog)
        count = "SELECT count(*) FROM t1"
        assert view.cursor.execute(count).fetchall() == [(3,)]
        for number in range(4, 9):
            await node.insert(number, value="new")
            await node.insert(1, value=str(number))
            assert await engine.checkpoint() == engine.visible_lsn
        assert view.cursor.execute(count).fetchall() == [(3,)]
        view.cursor.execute("ROLLBACK")
        engine.column_store.release(view.cursor)
        assert await node.ids() == [*range(1, 9)]
        assert engine.failure is None
        await node.crash()

    run(work)


def test_full_disk_during_the_shutdown_checkpoint_is_a_warning(tmp_path: Path, monkeypatch, caplog) -> None:
    async def work() -> None:
        new_volume(tmp_path)
        node = await Node(tmp_path, "instance-1").open()
        await node.promote()
        await node.create_table()
        monkeypatch.setattr(ColumnStore, "checkpoint", Mock(side_effect=duckdb.IOException("No space left")))
        await node.engine.checkpoint_for_shutdown()
        await node.crash()

    run(work)
    assert "failed to write the shutdown checkpoint" in caplog.text


def test_deleted_rows_are_vacuumed_despite_overlapping_transactions(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(apply_queue, "_SHORT_READ_S", 600)

    async def work() -> None:
        new_volume(tmp_path)
        node = await Node(tmp_path, "instance-1").open()
        await node.promote()
        await node.create_table()
        engine, is_waiting = node.engine, asyncio.Event()
        wait_for_short_reads = engine.apply_queue._wait_for_short_reads

        async def report_and_wait() -> None:
            is_waiting.set()
            await wait_for_short_reads()

        monkeypatch.setattr(engine.apply_queue, "_wait_for_short_reads", report_and_wait)

        def end(view: Snapshot) -> None:
            assert view.cursor.execute("SELECT count(*) FROM t1").fetchall() == [(3,)]
            view.cursor.execute("ROLLBACK")
            engine.column_store.release(view.cursor)

        async def replace_rows() -> None:
            await node.insert(1, 2, 3)
            await engine.apply_queue.wait(engine.visible_lsn)

        async def begin_checkpoint() -> asyncio.Task[int]:
            await replace_rows()
            is_waiting.clear()
            checkpoint = asyncio.create_task(engine.checkpoint())
            await is_waiting.wait()
            return checkpoint

        await replace_rows()
        view = open_snapshot(engine.column_store, engine.visible_lsn, [], engine.catalog)
        for _ in range(6):
            checkpoint = await begin_checkpoint()
            older, view = view, open_snapshot(engine.column_store, engine.visible_lsn, [], engine.catalog)
            end(older)
            await checkpoint
        assert engine.column_store.table_rows()["t1"] <= 12, "of 21 that were written"
        checkpoint = await begin_checkpoint()
        await asyncio.wait_for(asyncio.gather(replace_rows(), checkpoint), 60)  # commits don't wait for the checkpoint
        end(view)
        await node.crash()

    run(work)


def test_nothing_but_a_checkpoint_changes_the_file(tmp_path: Path) -> None:
    """The file is copied while commits are applied, so DuckDB's automatic checkpoint at 16 MiB must be off."""
    duck = ColumnStore(tmp_path / "a.duckdb", threads=1, memory_limit_bytes=256 << 20, bootstrap=())
    duck.root.execute("CREATE TABLE t (id BIGINT PRIMARY KEY, v VARCHAR)")
    duck.checkpoint()
    before = duck.path.read_bytes()
    for start in range(0, 100_000, 5000):
        duck.root.execute(
            "INSERT INTO t SELECT range, repeat(random()::VARCHAR, 20) FROM range($1, $1 + 5000)", [start]
        )
    assert duck.path.read_bytes() == before
    duck.checkpoint()
    assert duck.path.read_bytes() != before
    duck.close()


def test_a_checkpoint_waits_for_older_readers_after_a_schema_change(tmp_path: Path, monkeypatch) -> None:
    """DuckDB can't write a catalog that changed under an open transaction. The engine must survive this."""
    monkeypatch.setattr(apply_queue, "_SHORT_READ_S", 0.1)

    async def work() -> None:
        new_volume(tmp_path)
        node = await Node(tmp_path, "instance-1").open()
        await node.promote()
        engine = node.engine
        view = open_snapshot(engine.column_store, engine.visible_lsn, [], engine.catalog)
        await node.create_table()
        await node.insert(1)
        with pytest.raises(StorageError, match="older transaction"):
            await engine.checkpoint()
        await node.insert(2)
        assert await node.ids() == [1, 2]
        view.cursor.execute("ROLLBACK")
        engine.column_store.release(view.cursor)
        assert await engine.checkpoint() == engine.visible_lsn
        assert engine.failure is None
        await node.crash()

    run(work)


def test_cursor_is_released_if_its_first_statement_fails(tmp_path: Path, monkeypatch) -> None:
    async def work() -> None:
        new_volume(tmp_path)
        node = await Node(tmp_path, "instance-1").open()
        store = node.engine.column_store
        failing = Mock(**{"execute.side_effect": duckdb.OutOfMemoryException("out of memory")})
        with monkeypatch.context() as patch:
            patch.setattr(store, "_root", Mock(**{"cursor.return_value": failing}))
            patch.setattr(store, "_pool", [])
            with pytest.raises(duckdb.OutOfMemoryException):
                store.borrow()
        assert not store.has_open_cursors
        with monkeypatch.context() as patch:
            patch.setattr(snapshot, "_APPLIED", "SELECT * FROM missing")
            with pytest.raises(duckdb.CatalogException):
                open_snapshot(store, node.engine.visible_lsn, [], node.engine.catalog)
        assert not store.has_open_cursors
        await node.crash()

    run(work)


def test_limit_finds_the_first_row_after_an_update_of_checkpointed_rows(tmp_path: Path) -> None:
    """The old row group's statistics still include its deleted rows."""
    duck = ColumnStore(tmp_path / "a.duckdb", threads=1, memory_limit_bytes=256 << 20, bootstrap=())
    duck.root.execute("CREATE TABLE t (id BIGINT, v VARCHAR); INSERT INTO t VALUES (1, 'a'), (3, 'b'), (7, 'c')")
    duck.checkpoint()
    duck.root.execute("DELETE FROM t WHERE id < 7; INSERT INTO t VALUES (3, 'd')")
    rows = duck.borrow().execute("SELECT v FROM t ORDER BY id NULLS FIRST LIMIT 1").fetchall()
    duck.close()
    assert rows == [("d",)]
