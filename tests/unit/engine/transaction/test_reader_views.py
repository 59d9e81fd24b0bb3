"""Test a reader's read views that start while it applies a schema change from the writer."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.read_view import start_snapshot
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError, StalePlanError
from tests.support.engine_world import ITEMS, World, bootstrap, with_world

OTHER = replace(ITEMS, id=2, name="other")


async def load_tables(reader: Engine) -> None:
    """Finish the loads, which also wait for the applier."""
    for table in (ITEMS, OTHER):
        assert await reader.row_store.require(reader.row_store.table(table.id))


def test_view_opened_during_a_schema_change_reads_other_tables(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def work(w: World) -> None:
        reader = await Engine.open(tmp_path / "reader", instance_id="reader", options=w.options, bootstrap=bootstrap)
        try:
            await w.create(OTHER)
            await w.put(ITEMS, (1, "a", 1))
            await reader.ingest(w.commits, w.commits[-1].lsn)
            await load_tables(reader)
            begun: list[Transaction] = []
            wait = reader.apply_queue.wait

            async def wait_and_begin(lsn: int, *_: object) -> None:
                await wait(lsn, ())
                begun.append(reader.begin(w.session(), read_only=True))
                await start_snapshot(begun[-1])
                await reader.read_views.pin_before(begun[-1].snapshot_lsn + 1)

            wider = await w.add_column(OTHER, Column("w", ColumnType("bigint")))
            with monkeypatch.context() as patch:
                patch.setattr(reader.apply_queue, "wait", wait_and_begin)
                await reader.ingest(w.commits, w.commits[-1].lsn)
            await w.put(ITEMS, (2, "b", 1))
            await reader.ingest(w.commits, w.commits[-1].lsn)
            (tx,) = begun
            assert (await run_query(tx, "SELECT id FROM t1", tables=[ITEMS])).rows == [(1,)]
            with pytest.raises(MySQLError) as caught:
                await run_query(tx, "SELECT id FROM t2", tables=[wider])
            assert caught.value.errno == 1412
            await tx.rollback()
        finally:
            await reader.close()

    with_world(tmp_path, work)


def test_query_that_a_schema_change_overtakes_is_planned_again(tmp_path: Path) -> None:
    async def work(w: World) -> None:
        reader = await Engine.open(tmp_path / "reader", instance_id="reader", options=w.options, bootstrap=bootstrap)
        try:
            await reader.ingest(w.commits, w.commits[-1].lsn)
            await w.put(ITEMS, (1, "a", 1))
            await w.drop(ITEMS)
            ingesting = asyncio.create_task(reader.ingest(w.commits, w.commits[-1].lsn))
            await asyncio.sleep(0)
            with pytest.raises(StalePlanError, match="dropped or altered"):
                await run_query(reader.begin(w.session(), autocommit=True), "SELECT id FROM t1", tables=[ITEMS])
            await ingesting
        finally:
            await reader.close()

    with_world(tmp_path, work)


def test_view_that_is_pinned_only_after_later_schema_changes_arrive(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def work(w: World) -> None:
        reader = await Engine.open(tmp_path / "reader", instance_id="reader", options=w.options, bootstrap=bootstrap)
        try:
            await w.create(OTHER)
            await reader.ingest(w.commits, w.commits[-1].lsn)
            await load_tables(reader)
            other = OTHER
            for number in range(4):
                await w.put(ITEMS, (number, f"item {number}", 1))
                other = await w.add_column(other, Column(f"w{number}", ColumnType("bigint")))
            begun: list[Transaction] = []
            wait = reader.apply_queue.wait

            async def wait_and_begin(lsn: int, *_: object) -> None:
                await wait(lsn, ())
                begun.append(reader.begin(w.session(), read_only=True))
                await start_snapshot(begun[-1])

            with monkeypatch.context() as patch:
                patch.setattr(reader.apply_queue, "wait", wait_and_begin)
                await reader.ingest(w.commits, w.commits[-1].lsn)
            counts = []
            for tx in begun:
                counts += (await run_query(tx, "SELECT count(*) FROM t1", tables=[ITEMS])).rows
                await tx.rollback()
            assert counts == [(1,), (2,), (3,), (4,)]
        finally:
            await reader.close()

    with_world(tmp_path, work)
