"""Test that a large commit which DuckDB lacks delays only the sessions that need its tables."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore import overlay_limits
from aurora_mysql.engine.columnstore.backlog import Backlog, BatchSize
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore import table_copy
from aurora_mysql.engine.rowstore.workers import Workers
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.row_reads import read_row
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Commit, TableChange
from tests.support.engine_world import ITEMS, World, bootstrap, has_read_views, until, with_world

LARGE = replace(ITEMS, id=2, name="large")
ROWS = overlay_limits.MAX_COMMIT_ROWS + 1


def build_rows(first: int) -> list[tuple[int, str, int]]:
    return [(number, f"c{number}", 0) for number in range(first, first + ROWS)]


async def commit_large(w: World, first: int = 0) -> None:
    await w.engine.commit_log.commit(Commit(changes=[TableChange(LARGE.id, build_rows(first))]))


async def count(tx: Transaction, table: Table) -> int:
    return (await run_query(tx, f"SELECT count(*) FROM {table.physical_name}", tables=[table])).rows[0][0]


@pytest.mark.parametrize("on_reader", [False, True])
def test_other_tables_are_read_and_written_meanwhile(tmp_path: Path, on_reader: bool) -> None:
    async def work(w: World) -> None:
        reader = await Engine.open(tmp_path / "reader", instance_id="reader", options=w.options, bootstrap=bootstrap)
        engine = reader if on_reader else w.engine
        try:
            await w.create(LARGE)
            await reader.ingest(w.commits, w.commits[-1].lsn)
            async with engine.apply_queue._apply_lock, asyncio.timeout(20):
                await commit_large(w)
                for number in (1, 2):
                    await w.put(ITEMS, (number, str(number), 1))
                    await reader.ingest(w.commits[-2:] if number == 1 else w.commits[-1:], w.commits[-1].lsn)
                assert engine.backpressure.get_pressure() < 0.5
                tx = engine.begin(w.session(), read_only=True)
                assert await read_row(tx, ITEMS, (2,)) == (2, "2", 1)
                assert await count(tx, ITEMS) == 2
                assert await count(engine.begin(w.session(), autocommit=True), ITEMS) == 2
                waiting = [
                    asyncio.create_task(count(one, LARGE)) for one in (tx, engine.begin(w.session(), autocommit=True))
                ]
                await until(lambda: len(engine.apply_queue._waiters) == 2)
            assert await asyncio.gather(*waiting) == [ROWS, ROWS]
        finally:
            await reader.close()

    with_world(tmp_path, work, dirty_rows_limit=1000)


@pytest.mark.parametrize("has_snapshot", [False, True])
@pytest.mark.parametrize("is_passed", [False, True])
def test_a_view_after_a_large_commit_sees_exactly_its_lsn(tmp_path: Path, has_snapshot: bool, is_passed: bool) -> None:
    async def work(w: World) -> None:
        await w.create(LARGE)
        queue = w.engine.apply_queue
        async with queue._apply_lock, asyncio.timeout(20):
            await commit_large(w)
            await w.engine.commit_log.commit(Commit(changes=[TableChange(LARGE.id, [(-1, "before", 0)])]))
            tx = w.begin()
            assert await read_row(tx, ITEMS, (1,)) is None
            if has_snapshot:
                assert await count(tx, ITEMS) == 0
            await w.engine.commit_log.commit(Commit(changes=[TableChange(LARGE.id, [], [(0,), (1,), (2,)])]))
            await w.put(ITEMS, (1, "a", 1))
            await commit_large(w, ROWS)
        if is_passed:
            await queue.wait(w.engine.visible_lsn)
        assert (await count(tx, LARGE), await count(tx, ITEMS)) == (ROWS + 1, 0)
        await queue.wait(w.engine.visible_lsn)
        assert (await count(tx, LARGE), await read_row(tx, LARGE, (0,))) == (ROWS + 1, (0, "c0", 0))
        assert not w.engine.read_views.get_snapshot(tx.id).sources  # the table was not copied
        await tx.rollback()
        await until(lambda: not has_read_views(w.engine) and not w.engine.column_store.has_open_cursors)

    with_world(tmp_path, work)


def test_a_second_large_commit_waits_for_the_first(tmp_path: Path) -> None:
    async def work(w: World) -> None:
        await w.create(LARGE)
        async with w.engine.apply_queue._apply_lock:
            await commit_large(w)
            second = asyncio.create_task(w.put(LARGE, *build_rows(ROWS)))
            await until(lambda: w.engine.apply_queue.is_awaited)
            await w.put(ITEMS, (1, "a", 1))
            assert not second.done()
        await second

    with_world(tmp_path, work, dirty_rows_limit=1000)


def test_the_row_store_limits_small_commits_separately(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(w: World) -> None:
        await w.create(LARGE)
        store = w.engine.row_store
        assert await store.require(store.table(LARGE.id))
        released = asyncio.Event()
        run_steps = Workers.run_steps

        async def run_later(*arguments: Any) -> None:
            await released.wait()
            await run_steps(*arguments)

        monkeypatch.setattr(Workers, "run_steps", run_later)
        await commit_large(w)
        await w.engine.commit_log.commit(Commit(changes=[TableChange(LARGE.id, [(-1, "small", 0)])]))
        assert not store.has_room(for_large=True) and store.has_room(for_large=False)
        await w.engine.commit_log.commit(Commit(changes=[TableChange(LARGE.id, [(-2, "x" * (1 << 20), 0)])]))
        assert not store.has_room(for_large=False)
        released.set()
        await store.wait_for_capacity()

    monkeypatch.setattr(table_copy, "_MAX_BACKLOG_ROWS", 1000)
    monkeypatch.setattr(table_copy, "_MAX_BACKLOG_BYTES", 1 << 20)
    with_world(tmp_path, work)


def test_a_snapshot_overlays_a_limited_size(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(w: World) -> None:
        async with w.engine.apply_queue._apply_lock:
            for number in range(5):
                await w.put(ITEMS, (number, f"{number:40}", 1))
            tx = w.begin()
            counting = asyncio.create_task(count(tx, ITEMS))
            await until(lambda: w.engine.apply_queue.is_awaited)
            await w.put(ITEMS, (9, "later", 1))
        assert await counting == 5

    monkeypatch.setattr(overlay_limits, "MAX_TABLE_BYTES", 100)
    with_world(tmp_path, work)


def test_a_schema_change_does_not_make_a_view_overlay_a_large_commit(tmp_path: Path) -> None:
    async def work(w: World) -> None:
        await w.create(LARGE)
        queue = w.engine.apply_queue
        await queue.wait(w.engine.visible_lsn)
        async with queue._apply_lock:
            creating = asyncio.create_task(w.create(replace(ITEMS, id=3, name="other")))
            await until(lambda: queue._schema_changes == 1)
            await commit_large(w)
            tx = w.begin()
            await read_row(tx, ITEMS, (1,))
        await creating
        assert await count(tx, LARGE) == ROWS
        assert not w.engine.read_views.get_snapshot(tx.id).pending
        await tx.rollback()

    with_world(tmp_path, work)


def test_a_long_queue_of_large_commits_holds_small_ones_back() -> None:
    backlog = Backlog(EngineOptions(dirty_rows_limit=1000))
    backlog.add(BatchSize(1_000_000, 0, is_large=True))
    for _ in range(4):
        assert backlog.has_room(for_large=False)
        backlog.add(BatchSize(1000, 0, is_large=True))
    assert (backlog.pressure, backlog.total_pressure, backlog.has_room(for_large=False)) == (0, 4, False)
    backlog.remove_oldest()
    assert backlog.total_pressure == 3
