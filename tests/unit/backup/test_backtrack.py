"""Test backtrack on a real volume in one process, with and without before-images in the redo."""

from __future__ import annotations

import time
from collections.abc import Awaitable, Callable
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.backup.backtrack import Backtrack, BacktrackState
from aurora_mysql.backup.history import BackupHistory
from aurora_mysql.backup.materialise import RestoredFile, materialise
from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.duckdb_schema import create_table_statements
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.row_reads import read_row
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.record import Commit, TableChange
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from replicas.checkpointer import Checkpointer
from tests.support.redo_cluster import CLUSTER_ID, TABLE, Node, create_statements, new_volume, run

CTX = SessionContext(1, User("a"))


def instant_us() -> int:
    """Return a timestamp strictly between the previous commit and the next one."""
    time.sleep(0.002)
    found = time.time_ns() // 1000
    time.sleep(0.002)
    return found


async def write(node: Node, **rows: str | None) -> None:
    """Write through a transaction, so that the redo has before-images."""
    transaction = node.engine.begin(CTX)
    table = node.engine.catalog.table("d", "t")
    assert table is not None
    for name, value in rows.items():
        key = int(name[1:])
        old = await get_for_update(transaction, table, (key,))
        if value is None:
            assert old is not None
            transaction.delete(table, old)
        elif old is None:
            transaction.insert(table, (key, value))
        else:
            transaction.update(table, old, (key, value))
    await transaction.commit()


async def write_without_before_images(node: Node, *rows: tuple[int, str], deletes: tuple[int, ...] = ()) -> None:
    """Commit redo without before-images, as older versions did."""
    change = TableChange(TABLE.id, list(rows), [(key,) for key in deletes])
    await node.engine.commit_log.commit(Commit(changes=[change]))


async def backtrack_to(node: Node, until_us: int) -> BacktrackState:
    assert node.volume is not None
    past = BackupHistory(node.root, CLUSTER_ID, node.engine.visible_lsn)
    backtrack = Backtrack(node.engine, past, node.volume.read, CTX, data_dir=node.root, close_sessions=lambda: None)
    return await backtrack.run(until_us)


async def read_rows(node: Node) -> dict[int, str]:
    engine = node.engine
    await engine.apply_queue.wait(engine.visible_lsn)
    table = engine.catalog.table("d", "t")
    assert table is not None
    cursor = engine.column_store.borrow()
    try:
        return dict(cursor.execute(f"SELECT id, v FROM {table.physical_name}").fetchall())
    finally:
        engine.column_store.release(cursor)


def with_nodes(root: Path, work: Callable[[Node, Node], Awaitable[None]]) -> None:
    async def main() -> None:
        new_volume(root)
        writer = await Node(root, "instance-1").open()
        await writer.promote()
        await writer.create_table()
        reader = await Node(root, "instance-2").open()
        reader.follow(writer)
        try:
            await work(writer, reader)
            await reader.receiver.stop()
            await reader.receiver.catch_up(writer.engine.visible_lsn)
            assert await read_rows(reader) == await read_rows(writer)
            assert reader.engine.catalog == writer.engine.catalog
            assert not (writer.engine.directory / "backtrack").exists()
        finally:
            await reader.crash()
            await writer.crash()

    run(main)


@pytest.mark.parametrize("checkpoint", [False, True])
def test_repeated_backtracks_move_in_both_directions(tmp_path: Path, checkpoint: bool) -> None:
    async def work(writer: Node, reader: Node) -> None:
        moments: list[tuple[int, dict[int, str]]] = []
        await write(writer, k1="a", k2="b", k3="c")
        if checkpoint:
            await Checkpointer(writer.engine, CheckpointStore(tmp_path / "volume", CLUSTER_ID)).take()
        for rows in ({"k1": "A"}, {"k2": None, "k4": "d"}, {"k2": "again", "k1": None}, {"k5": "e"}):
            moments.append((instant_us(), await read_rows(writer)))
            await write(writer, **rows)
        moments.append((instant_us(), await read_rows(writer)))
        for at in (2, 4, 0, 3, 1, 4):
            state = await backtrack_to(writer, moments[at][0])
            assert await read_rows(writer) == moments[at][1], at
            assert state.state == "done" and state.filled_tables == 0
        # A point read from the row store returns the same row.
        transaction = writer.engine.begin(CTX)
        assert await read_row(transaction, TABLE, (2,)) == (2, "again")
        await transaction.rollback()

    with_nodes(tmp_path, work)


def test_backtrack_works_without_before_images(tmp_path: Path) -> None:
    async def work(writer: Node, reader: Node) -> None:
        await write_without_before_images(writer, (1, "a"), (2, "b"), (3, "c"))
        before = instant_us()
        await write_without_before_images(writer, (1, "A"), (4, "d"), deletes=(2,))
        await write(writer, k3="C")
        await backtrack_to(writer, before)
        assert await read_rows(writer) == {1: "a", 2: "b", 3: "c"}

    with_nodes(tmp_path, work)


@pytest.mark.parametrize("what", ["drop", "drop and create", "rename", "altered and back"])
def test_backtrack_undoes_schema_changes(tmp_path: Path, what: str) -> None:
    async def work(writer: Node, reader: Node) -> None:
        engine = writer.engine
        await write(writer, **{f"k{i}": f"v{i}" for i in range(1, 20)})
        before, catalog = instant_us(), engine.catalog
        key = ("d", "t")
        if what == "rename":
            await engine.schema.commit(CTX, CatalogDelta(tables={key: None, ("d", "z"): replace(TABLE, name="z")}), ())
        elif what == "altered and back":
            await engine.schema.commit(CTX, CatalogDelta(tables={key: replace(TABLE, comment="new")}), ())
        else:
            await engine.schema.commit(CTX, CatalogDelta(tables={key: None}), ["DROP TABLE t1"])
        if what == "drop and create":
            new = replace(TABLE, id=2)
            statements = [s.replace("t1", "t2") for s in create_statements()]
            await engine.schema.commit(CTX, CatalogDelta(tables={key: new}, next_table_id=3), statements)
        after, gone = instant_us(), engine.catalog
        state = await backtrack_to(writer, before)
        assert await read_rows(writer) == {i: f"v{i}" for i in range(1, 20)}
        assert state.filled_tables == (1 if what.startswith("drop") else 0)
        assert state.change_records == (2 if what == "drop and create" else 1)
        assert set(engine.catalog.tables) == set(catalog.tables)
        await write(writer, k100="more")
        await backtrack_to(writer, after)
        assert set(engine.catalog.tables) == set(gone.tables)

    async def and_there(writer: Node, reader: Node) -> None:
        await work(writer, reader)
        if writer.engine.catalog.table("d", "t") is None:
            # `with_nodes` compares the instances by this table, so it must exist.
            await writer.engine.schema.commit(
                CTX,
                CatalogDelta(
                    tables={("d", "t"): _table_with_new_id(writer)},
                    next_table_id=writer.engine.catalog.next_table_id + 1,
                ),
                [s.replace("t1", f"t{_table_with_new_id(writer).id}") for s in create_statements()],
            )

    with_nodes(tmp_path, and_there)


@pytest.mark.parametrize("is_copied", [False, True])
def test_a_replay_skips_other_tables_unless_a_schema_change_reads_them(tmp_path: Path, is_copied: bool) -> None:
    async def work(writer: Node, reader: Node) -> None:
        engine, other = writer.engine, replace(TABLE, id=2, name="other")
        await writer.insert(1, 2, 3)
        engine.row_store.file.holds_all = False  # only earlier releases copy rows by a statement
        statements = create_table_statements(other) + ["INSERT INTO vol.main.t2 SELECT * FROM vol.main.t1"] * is_copied
        await engine.schema.commit(CTX, CatalogDelta(tables={("d", "other"): other}, next_table_id=3), statements)
        rows = [(number, "x" * 100_000) for number in range(10, 210)]
        await engine.commit_log.commit(Commit(changes=[TableChange(other.id, rows)]))
        with BackupHistory(tmp_path, CLUSTER_ID, engine.visible_lsn).at(instant_us()) as state:
            materialise(state, tmp_path / "past", threads=1, memory_bytes=256 << 20, storage_names=["t2"])
        with closing(RestoredFile(tmp_path / "past", memory_bytes=16 << 20)) as file:
            assert file.count_rows(TABLE) == 3 * is_copied
            batches = list(file.rows(other, 5000))
        assert sum(map(len, batches)) == 200 + 3 * is_copied
        assert max(batch.size_bytes for batch in batches) < 10 << 20

    with_nodes(tmp_path, work)


def _table_with_new_id(node: Node) -> Any:
    return replace(TABLE, id=node.engine.catalog.next_table_id)


def test_unreachable_target_changes_nothing(tmp_path: Path) -> None:
    async def work(writer: Node, reader: Node) -> None:
        store = CheckpointStore(tmp_path / "volume", CLUSTER_ID)
        await write(writer, k1="a")
        early = instant_us()
        for key in range(2, 5):
            await write(writer, **{f"k{key}": "x" * 50})
            await Checkpointer(writer.engine, store).take()
        assert writer.volume is not None
        for path in (tmp_path / "volume").glob("az-*/copy-*/seg-*"):
            path.rename(path.with_suffix(".gone"))
        lsn = writer.engine.visible_lsn
        with pytest.raises(StorageError):
            await backtrack_to(writer, early)
        assert writer.engine.visible_lsn == lsn
        for path in (tmp_path / "volume").glob("az-*/copy-*/seg-*"):
            path.rename(path.with_suffix(".redo"))

    with_nodes(tmp_path, work)
