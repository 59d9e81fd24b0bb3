"""Test the applier and the apply queue: batches, schema changes within a batch, and crashes between batches."""

from __future__ import annotations

import asyncio
import random
import subprocess
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.duckdb_schema import create_table_statements
from aurora_mysql.catalog.model import CatalogDelta, Column, ColumnType, Database, Index, IndexPart, Table
from aurora_mysql.engine.columnstore import statement_cache
from aurora_mysql.engine.columnstore.applier import Applier
from aurora_mysql.engine.columnstore.apply_queue import ApplyQueue
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.record import Commit, RowsBefore, SchemaChange, TableChange, diff_rows
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from tests.support.engine_world import ITEMS, OPTIONS, until

PAIRS = Table(
    2,
    "d",
    "pairs",
    (
        Column("a", ColumnType("varchar", 20, charset="utf8mb4", collation="utf8mb4_general_ci"), nullable=False),
        Column("b", ColumnType("bigint"), nullable=False),
        Column("v", ColumnType("varchar", 20, charset="utf8mb4", collation="utf8mb4_bin")),
    ),
    (Index("PRIMARY", (IndexPart("a"), IndexPart("b")), unique=True),),
)


def open_applier(path: Path) -> Applier:
    return Applier(ColumnStore(path / "m.duckdb", threads=1, memory_limit_bytes=256 << 20, bootstrap=bootstrap))


def close(applier: Applier) -> None:
    applier._column_store.close()


def create_commit(lsn: int, *tables: Table) -> Commit:
    delta = CatalogDelta(databases={"d": Database("d")}, tables={(t.database, t.name): t for t in tables})
    return Commit(lsn, schema=SchemaChange(delta, [s for t in tables for s in create_table_statements(t)]))


def upsert_commit(lsn: int, *rows: tuple[Any, ...], table_id: int = 1) -> Commit:
    return Commit(lsn, changes=[TableChange(table_id, list(rows))])


def delete_commit(lsn: int, *keys: tuple[Any, ...], table_id: int = 1) -> Commit:
    return Commit(lsn, changes=[TableChange(table_id, (), list(keys))])


def read_rows(applier: Applier, table: Table = ITEMS) -> list[tuple[Any, ...]]:
    names = ", ".join(f'"{c.name}"' for c in table.columns)
    return applier._column_store.root.execute(
        f"SELECT {names} FROM vol.main.{table.physical_name} ORDER BY ALL"
    ).fetchall()


def test_changes_of_a_key_coalesce(tmp_path: Path) -> None:
    applier = open_applier(tmp_path)
    batch = [
        create_commit(1, ITEMS),
        upsert_commit(2, (1, "a", 1), (2, "b", 1)),
        upsert_commit(3, (1, "a", 2)),
        delete_commit(4, (2,)),
        upsert_commit(5, (2, "c", 9)),
    ]
    applier.apply(batch, None)
    assert read_rows(applier) == [(1, "a", 2), (2, "c", 9)]
    assert applier.applied_lsn == 5 and applier.batches == 1
    assert applier.rows_applied == 2, "five images, two rows"
    close(applier)


@pytest.mark.parametrize(
    ("kind", "keys"),
    [
        (ColumnType("bigint", unsigned=True), [0, 1, 2, 1 << 31, 1 << 63, (1 << 64) - 1, (1 << 64) - 2]),
        (
            ColumnType("varchar", 9, charset="utf8mb4", collation="utf8mb4_general_ci"),
            ["", "A", "b ", "é", "1", "'", "z"],
        ),
        (ColumnType("varbinary", 9), [b"", b"a", b"A", b"\0", b"\xff", b"\\x41", b"z"]),
    ],
)
def test_keys_are_deleted_through_the_index_while_blocks_are_missing(tmp_path, monkeypatch, kind, keys) -> None:
    table = Table(
        1, "d", "t", (Column("id", kind, nullable=False),), (Index("PRIMARY", (IndexPart("id"),), unique=True),)
    )
    applier = open_applier(tmp_path)
    applier.apply([create_commit(1, table), upsert_commit(2, *zip(keys))], None)
    with monkeypatch.context() as patch:
        patch.setattr(type(applier._column_store.file), "is_complete", False)
        patch.setattr(applier._layouts[1]._keys, "run", lambda *_: pytest.fail("it has joined"))
        applier.apply([delete_commit(3, *zip(keys[:-1]))], None)
    assert read_rows(applier, table) == [(keys[-1],)]
    close(applier)


def test_last_change_to_a_key_wins(tmp_path: Path) -> None:
    applier = open_applier(tmp_path)
    applier.apply([create_commit(1, ITEMS), upsert_commit(2, (1, "a", 1))], None)
    applier.apply([delete_commit(3, (1,)), upsert_commit(4, (1, "a", 2)), delete_commit(5, (1,))], None)
    assert read_rows(applier) == []
    applier.apply([upsert_commit(6, (1, "z", 3)), delete_commit(7, (1,)), upsert_commit(8, (1, "a", 4))], None)
    assert read_rows(applier) == [(1, "a", 4)]
    close(applier)


def test_string_keys_are_stored_uncompressed(tmp_path: Path) -> None:
    """DuckDB reads keys one by one when it deletes rows, which is slow if a checkpoint has compressed them."""
    applier = open_applier(tmp_path)
    applier.apply(
        [create_commit(1, PAIRS), upsert_commit(2, *((f"k{n}", n, "a text") for n in range(5000)), table_id=2)], None
    )
    applier.checkpoint()
    texts = "FROM pragma_storage_info('vol.main.t2') WHERE segment_type = 'VARCHAR'"
    stored = dict(applier._column_store.root.execute(f"SELECT DISTINCT column_name, compression {texts}").fetchall())
    assert stored["__k_a"] == "Uncompressed" != stored["v"], stored
    close(applier)


def test_keys_that_differ_in_case_are_equal(tmp_path: Path) -> None:
    applier = open_applier(tmp_path)
    applier.apply([create_commit(1, PAIRS), upsert_commit(2, ("Ab ", 1, "x"), ("b", 1, "y"), table_id=2)], None)
    applier.apply([upsert_commit(3, ("aB", 1, "z"), table_id=2), delete_commit(4, ("B  ", 1), table_id=2)], None)
    assert read_rows(applier, PAIRS) == [("aB", 1, "z")]
    many = [(f"K{n}", n, "q") for n in range(20)]
    applier.apply([upsert_commit(5, *many, table_id=2)], None)
    applier.apply([delete_commit(6, *[(f"k{n}", n) for n in range(10)], table_id=2)], None)
    assert len(read_rows(applier, PAIRS)) == 11
    close(applier)


def test_schema_changes_inside_a_batch(tmp_path: Path) -> None:
    """Rows before, between and after the changes each use the table definition at their LSN."""
    applier = open_applier(tmp_path)
    wider = replace(ITEMS, columns=(*ITEMS.columns, Column("w", ColumnType("bigint"))))
    add = CatalogDelta(tables={("d", "items"): wider})
    drop = CatalogDelta(tables={("d", "pairs"): None})
    applier.apply(
        [
            create_commit(1, ITEMS, PAIRS),
            upsert_commit(2, (1, "a", 1)),
            upsert_commit(3, ("k", 1, "v"), table_id=2),
            Commit(4, schema=SchemaChange(add, ["ALTER TABLE t1 ADD COLUMN w BIGINT"])),
            upsert_commit(5, (2, "b", 2, 7)),
            Commit(6, schema=SchemaChange(drop, ["DROP TABLE t2"])),
            upsert_commit(7, (1, "a", 1, 8)),
        ],
        None,
    )
    assert read_rows(applier, wider) == [(1, "a", 1, 8), (2, "b", 2, 7)]
    assert set(applier.catalog.tables_by_id) == {1}
    assert applier.applied_lsn == 7
    close(applier)


def test_a_batch_that_fails_changes_nothing(tmp_path: Path) -> None:
    applier = open_applier(tmp_path)
    applier.apply([create_commit(1, ITEMS), upsert_commit(2, (1, "a", 1))], None)
    bad = Commit(4, schema=SchemaChange(CatalogDelta(databases={"e": Database("e")}), ["CREATE NONSENSE"]))
    with pytest.raises(StorageError, match=r"redo 3\.\.5"):
        applier.apply([upsert_commit(3, (1, "a", 2)), bad, upsert_commit(5, (3, "c", 1))], b"counters")
    assert read_rows(applier) == [(1, "a", 1)]
    assert applier.applied_lsn == 2 == applier._column_store.applied_lsn()
    assert "e" not in applier.catalog.databases and applier._column_store.meta("counters") is None
    applier.apply([upsert_commit(3, (1, "a", 3))], None)
    assert read_rows(applier) == [(1, "a", 3)]
    close(applier)


def test_redo_of_an_unknown_table_is_refused(tmp_path: Path) -> None:
    applier = open_applier(tmp_path)
    with pytest.raises(StorageError, match="table id 9"):
        applier.apply([upsert_commit(1, (1, "a", 1), table_id=9)], None)
    close(applier)


def test_replay_after_a_crash_gives_the_same_rows(tmp_path: Path) -> None:
    """After a crash the file is at its last checkpoint, and replaying the redo gives the same rows."""
    dice = random.Random(7)
    commits = [create_commit(1, ITEMS)]
    model: dict[int, tuple[int, str, int]] = {}
    states = {1: dict(model)}
    for lsn in range(2, 60):
        key = dice.randrange(12)
        if key in model and dice.random() < 0.3:
            commits.append(delete_commit(lsn, (key,)))
            del model[key]
        else:
            model[key] = (key, f"c{key}", lsn)
            commits.append(upsert_commit(lsn, model[key]))
        states[lsn] = dict(model)
    applier = open_applier(tmp_path)
    at = durable = 0
    while at < len(commits):
        size = dice.randrange(1, 6)
        applier.apply(commits[at : at + size], str(at).encode())
        at = min(at + size, len(commits))
        assert read_rows(applier) == sorted(states[applier.applied_lsn].values())
        if dice.random() < 0.3:
            durable = applier.checkpoint()
        if dice.random() < 0.3:
            # Closing would checkpoint, so copy the file to simulate a crash.
            place = tmp_path / f"crash-{at}-{dice.random()}"
            place.mkdir()
            subprocess.run(["cp", str(applier._column_store.path), str(place / "m.duckdb")], check=True)
            close(applier)
            applier = open_applier(place)
            assert applier.applied_lsn == durable, "a whole commit, that of the last checkpoint"
            if durable:
                assert read_rows(applier) == sorted(states[durable].values())
            at = durable
    assert read_rows(applier) == sorted(model.values())
    close(applier)


def test_rows_marked_new_are_applied_correctly(tmp_path: Path) -> None:
    """New rows skip the delete step, whatever this batch or earlier batches did to their keys."""
    dice = random.Random(11)
    model: dict[int, tuple[int, str, int]] = {}
    applier = open_applier(tmp_path)
    applier.apply([create_commit(1, ITEMS)], None)
    lsn = 1
    for _ in range(40):
        batch = []
        for _ in range(dice.randrange(1, 5)):
            lsn += 1
            touched = dice.sample(range(30), dice.randrange(1, 14))
            gone = [key for key in touched if key in model and dice.random() < 0.4]
            new = {key: (key, f"c{key}", lsn) for key in touched if key not in gone}
            old = [None if key not in model else diff_rows(model[key], row) for key, row in new.items()]
            before = RowsBefore(old if any(old) else None, [model[key] for key in gone])
            change = TableChange(1, list(new.values()), [(key,) for key in gone], before)
            batch.append(Commit(lsn, changes=[change]))
            model = {key: row for key, row in model.items() if key not in gone} | new
        applier.apply(batch, None)
        assert read_rows(applier) == sorted(model.values())
    close(applier)


async def _nothing_to_pin(lsn: int) -> None:
    """Do nothing, since these tests have no read views."""


class Queue:
    def __init__(self, path: Path, **options: Any) -> None:
        self.applier = open_applier(path)
        self.applied: list[list[int]] = []
        self.failures: list[Exception] = []
        self.queue = ApplyQueue(
            self.applier,
            replace(OPTIONS, **options),
            counters=lambda _: None,
            layout_of=ArrowLayout,
            before_apply=_nothing_to_pin,
            on_applied=lambda batch: self.applied.append([c.lsn for c in batch]),
            on_failure=self.failures.append,
        )
        self.queue.start()

    def add(self, commit: Commit) -> None:
        self.queue.add(CommitBatch.of(commit))

    async def close(self) -> None:
        await self.queue.close()
        close(self.applier)


def with_queue(path: Path, work: Any, **options: Any) -> None:
    async def main() -> None:
        queue = Queue(path, **options)
        try:
            async with asyncio.timeout(20):
                await work(queue)
        finally:
            await queue.close()

    asyncio.run(main())


def test_a_waiter_does_not_wait_for_the_interval(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        q.add(upsert_commit(2, (1, "a", 1)))
        await q.queue.wait(2)
        assert q.queue.applied_lsn == 2 and not q.queue.pending and q.queue.pending_rows == 0
        await q.queue.wait(1)

    with_queue(tmp_path, work, apply_interval_s=100.0)


def test_a_waiter_can_be_ahead_of_the_queue(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        waiter = asyncio.create_task(q.queue.wait(2))
        await until(lambda: q.queue.applied_lsn == 1)
        q.add(upsert_commit(2, (1, "a", 1)))
        await waiter
        assert q.applied == [[1], [2]]

    with_queue(tmp_path, work, apply_interval_s=100.0)


def test_commits_are_applied_in_the_background(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        await until(lambda: q.queue.applied_lsn == 1)

    with_queue(tmp_path, work, apply_interval_s=0.01)


def test_batches_are_larger_without_readers(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        for lsn in range(2, 20):
            q.add(upsert_commit(lsn, (lsn, f"c{lsn}", 1)))
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.05):
                await until(lambda: q.applied)
        q.add(upsert_commit(20, (20, "c20", 1), (21, "c21", 1)))
        await until(lambda: q.queue.applied_lsn == 20)
        q.queue.record_read()
        q.add(upsert_commit(21, *[(n, f"d{n}", 1) for n in range(100, 105)]))
        await until(lambda: q.queue.applied_lsn == 21)

    with_queue(tmp_path, work, apply_interval_s=100.0, apply_soon_rows=5, apply_unasked_rows=20)


def test_pause_in_commits_flushes_the_batch(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        q.add(upsert_commit(2, *[(n, f"c{n}", 1) for n in range(1000)]))
        await until(lambda: q.queue.applied_lsn == 2)

    with_queue(tmp_path, work, apply_interval_s=0.01)


def test_large_batch_is_published_in_steps(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        for lsn in range(2, 32):
            q.add(upsert_commit(lsn, *[(lsn * 100 + n, f"c{lsn}.{n}", 1) for n in range(100)]))
        await q.queue.wait(3)
        assert 3 <= q.queue.applied_lsn < 31 and q.queue.pending[0].lsn == q.queue.applied_lsn + 1
        await q.queue.wait(31)
        assert not q.queue.pending and q.queue.pending_rows == 0
        assert [lsn for batch in q.applied for lsn in batch] == list(range(1, 32))
        assert max(map(len, q.applied)) <= 6

    with_queue(tmp_path, work, apply_interval_s=100.0)


def test_batches_are_bounded(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        for lsn in range(2, 30):
            q.add(upsert_commit(lsn, (lsn, f"c{lsn}", 1), (lsn + 100, f"c{lsn + 100}", 1)))
        q.add(upsert_commit(30, *[(n, f"d{n}", 2) for n in range(1000, 1050)]))  # larger than a batch, but not split
        await q.queue.wait(30)
        sizes = [sum(1 if lsn == 1 else 50 if lsn == 30 else 2 for lsn in batch) for batch in q.applied]
        assert all(size <= 11 or size == 50 for size in sizes), sizes
        assert [lsn for batch in q.applied for lsn in batch] == list(range(1, 31))
        assert len(read_rows(q.applier)) == 28 * 2 + 50

    with_queue(tmp_path, work, apply_interval_s=100.0, apply_batch_rows=10)


def test_backpressure_limits_pending_rows(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        for lsn in range(2, 20):
            q.add(upsert_commit(lsn, (lsn, f"c{lsn}", 1)))
        await q.queue.wait_for_capacity()
        assert q.queue.pending_rows <= 5

    with_queue(tmp_path, work, apply_interval_s=100.0, dirty_rows_limit=5, apply_batch_rows=3)


def test_applier_failure_reaches_all_waiters(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(upsert_commit(1, (1, "a", 1)))  # no such table
        early = asyncio.create_task(q.queue.wait(1))
        with pytest.raises(StorageError):
            await early
        assert len(q.failures) == 1
        with pytest.raises(StorageError):
            await q.queue.wait(1)

    with_queue(tmp_path, work)


def test_checkpoint_waits_for_the_file_lock(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        async with q.queue.file_lock:
            for lsn in range(2, 10):
                q.add(upsert_commit(lsn, (lsn, f"c{lsn}", 1)))
            await q.queue.wait(9)
            assert q.queue.checkpointed_lsn == 0
            task = asyncio.create_task(q.queue.checkpoint())
            await asyncio.sleep(0.05)
            assert not task.done()
        assert await task == 9 and q.queue.checkpointed_lsn == 9

    with_queue(tmp_path, work, checkpoint_rows=3, apply_interval_s=0.01)


def test_row_threshold_triggers_a_checkpoint(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        q.add(upsert_commit(2, *[(n, f"c{n}", 1) for n in range(5)]))
        await until(lambda: q.queue.checkpointed_lsn == 2)

    with_queue(tmp_path, work, checkpoint_rows=3, apply_interval_s=0.01)


def test_delayed_checkpoint_runs_as_soon_as_possible(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        async with q.queue.file_lock:
            await q.queue.wait(1)
            q.queue._mark_overdue()  # as the timer does, after a minute
            await until(lambda: not q.queue._is_overdue)
        assert q.queue.checkpointed_lsn == 0
        await until(lambda: q.queue.checkpointed_lsn == 1)

    with_queue(tmp_path, work, checkpoint_after_s=60.0)


def test_dropped_table_leaves_no_cache_entries(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        q.add(upsert_commit(2, (1, "c1", 1)))
        await q.queue.wait(2)
        applier, kept = q.queue._applier, statement_cache._STATEMENTS._statements
        insert = applier._layouts[ITEMS.id]._insert
        assert insert in kept and ITEMS.id in applier.case_stats._tables
        delta = CatalogDelta(tables={(ITEMS.database, ITEMS.name): None})
        q.add(Commit(3, schema=SchemaChange(delta, (f"DROP TABLE vol.main.{ITEMS.storage_name}",))))
        await q.queue.wait(3)
        assert insert not in kept and not applier.case_stats._tables

    with_queue(tmp_path, work)


def test_small_tables_are_checkpointed_after_fewer_rows(tmp_path: Path) -> None:
    """This keeps the file small and frees the memory of replaced rows."""

    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        for lsn in range(2, 42):  # twenty rows, changed twice
            q.add(upsert_commit(lsn, (lsn % 20, f"c{lsn}", 1)))
            await q.queue.wait(lsn)
        await until(lambda: q.queue.checkpointed_lsn > 0)

    with_queue(tmp_path, work, checkpoint_rows=50)


@pytest.mark.parametrize(("commits", "pause_s"), [(2, 3600), (20, 0)])
def test_many_small_commits_make_a_checkpoint_due(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, commits, pause_s
) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        q.add(upsert_commit(2, (1, "c1", 1)))
        await q.queue.wait(2)
        await until(lambda: q.queue.checkpointed_lsn == 2)

    monkeypatch.setattr("aurora_mysql.engine.columnstore.apply_queue._CHECKPOINT_COMMITS", commits)
    monkeypatch.setattr("aurora_mysql.engine.columnstore.apply_queue._CHEAP_PAUSE_S", pause_s)
    with_queue(tmp_path, work)


def test_large_tables_are_checkpointed_after_more_rows(tmp_path: Path) -> None:
    async def work(q: Queue) -> None:
        q.add(create_commit(1, ITEMS))
        q.add(upsert_commit(2, *[(n, f"c{n}", 1) for n in range(100)]))
        await until(lambda: q.queue.checkpointed_lsn == 2)
        for lsn in range(3, 43):
            q.add(upsert_commit(lsn, (lsn, "again", 1)))
            await q.queue.wait(lsn)
        assert q.queue.checkpointed_lsn == 2

    with_queue(tmp_path, work, checkpoint_rows=50)


@pytest.mark.parametrize(
    ("limit_mib", "is_read", "is_lifted"), [(1024, False, False), (1024, True, True), (256, False, True)]
)
def test_memory_limit_is_raised_only_when_a_commit_needs_it(tmp_path, monkeypatch, limit_mib, is_read, is_lifted):
    duck = ColumnStore(tmp_path / "m.duckdb", threads=1, memory_limit_bytes=limit_mib << 20, bootstrap=bootstrap)
    applier, lifted, lifts = Applier(duck), duck.memory.relaxed, []
    monkeypatch.setattr(duck.memory, "relaxed", lambda: lifts.append(True) or lifted())
    if is_read:
        duck.borrow()
    applier.apply([create_commit(1, ITEMS), upsert_commit(2, *[(n, "a", n) for n in range(11_000)])], None)
    assert len(read_rows(applier)) == 11_000 and bool(lifts) == is_lifted
    close(applier)
