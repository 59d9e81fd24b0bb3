"""Test that a schema change runs in DuckDB before it is logged, while other transactions commit."""

from __future__ import annotations

import asyncio
from pathlib import Path

import duckdb
import pytest

from aurora_mysql.catalog.duckdb_schema import create_table_statements
from aurora_mysql.catalog.model import CatalogDelta, Table
from aurora_mysql.errors import MySQLError
from tests.support.engine_world import ITEMS, LINES, World, until, with_world


async def change(world: World, table: Table, *more: str) -> int:
    delta = CatalogDelta(tables={(table.database, table.name): table}, next_table_id=table.id + 1)
    return await world.engine.schema.commit(world.session(), delta, [*create_table_statements(table), *more])


def test_change_that_duckdb_refuses_is_not_logged(tmp_path: Path) -> None:
    async def work(world: World) -> None:
        logged = world.volume.next
        with pytest.raises(duckdb.Error):
            await change(world, LINES, "ALTER TABLE vol.main.nothing ADD COLUMN a INT")
        assert world.volume.next == logged
        assert ("d", "line") not in world.engine.catalog.tables
        await world.put(ITEMS, (1, "a", 1))
        await change(world, LINES)
        await world.put(LINES, (1, 2, 3))
        assert await world.rows(table=LINES) == [(1, 2, 3)]

    with_world(tmp_path, work)


def test_other_transactions_commit_during_a_schema_change(tmp_path: Path) -> None:
    async def work(world: World) -> None:
        world.volume.holding = True
        before = asyncio.create_task(world.put(ITEMS, (1, "a", 1)))
        await until(lambda: world.volume.next == 2, "the row before it")
        changing = asyncio.create_task(change(world, LINES))
        await until(lambda: world.volume.next == 3, "the schema change")
        after = asyncio.create_task(world.put(ITEMS, (2, "b", 2)))
        await until(lambda: world.volume.next == 4, "the row behind it")
        world.volume.make_durable(2)
        await before
        # DuckDB's transaction is open: the new table is invisible, and the row store serves the row.
        assert ("d", "line") not in world.engine.catalog.tables
        world.volume.make_durable()
        assert [await changing, await after] == [3, 4]
        world.volume.holding = False
        assert await world.rows() == [(1, "a", 1), (2, "b", 2)]
        assert await world.rows(table=LINES) == []

    with_world(tmp_path, work)


def test_unlogged_change_is_rolled_back(tmp_path: Path) -> None:
    async def work(world: World) -> None:
        world.volume.refuse(is_full=True)
        with pytest.raises(MySQLError):
            await change(world, LINES)
        world.volume.accept()
        await world.put(ITEMS, (1, "a", 1))
        assert await world.rows() == [(1, "a", 1)]
        await change(world, LINES)
        assert await world.rows(table=LINES) == []

    with_world(tmp_path, work)


def test_schema_change_waits_beyond_the_commit_timeout(tmp_path: Path) -> None:
    """Without a quorum, row commits time out with an unknown outcome, but a schema change keeps waiting."""

    async def work(world: World) -> None:
        world.volume.holding = True
        changing = asyncio.create_task(change(world, LINES))
        await until(lambda: world.volume.next == 2, "the schema change")
        with pytest.raises(MySQLError) as raised:
            await world.put(ITEMS, (1, "a", 1))
        assert raised.value.errno == 1180
        assert not changing.done()
        world.volume.holding = False
        world.volume.make_durable()
        assert await changing == 2
        await world.put(LINES, (1, 2, 3))
        assert (await world.rows(), await world.rows(table=LINES)) == ([(1, "a", 1)], [(1, 2, 3)])

    with_world(tmp_path, work, commit_timeout_s=0.2)


def test_reads_continue_without_a_quorum(tmp_path: Path) -> None:
    """Earlier durable commits reach DuckDB while the schema change is still undecided."""

    async def work(world: World) -> None:
        world.volume.holding = True
        before = asyncio.create_task(world.put(ITEMS, (1, "a", 1)))
        await until(lambda: world.volume.next == 2, "the row")
        changing = asyncio.create_task(change(world, LINES))
        await until(lambda: world.volume.next == 3, "the schema change")
        world.volume.make_durable(2)
        await before
        assert await world.rows() == [(1, "a", 1)]
        assert not changing.done()
        world.volume.make_durable()
        assert await changing == 3
        assert await world.rows(table=LINES) == []

    with_world(tmp_path, work)


def test_demotion_fails_a_pending_schema_change(tmp_path: Path) -> None:
    async def work(world: World) -> None:
        world.volume.holding = True
        changing = asyncio.create_task(change(world, LINES))
        await until(lambda: world.volume.next == 2, "the schema change")
        world.engine.become_reader()
        with pytest.raises(MySQLError) as raised:
            await changing
        assert raised.value.errno == 1836
        assert ("d", "line") not in world.engine.catalog.tables

    with_world(tmp_path, work)
