"""Test that a table that doesn't fit in the row store is reported, and leaves the other tables alone."""

from __future__ import annotations

import math

import pytest

from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore import loader
from tests.support.engine_world import until
from tests.support.random_text import make_text
from tests.support.restartable import with_restartable

MIB = 1 << 20
WARNING = "'d.t' is served by DuckDB, because it doesn't fit in the row store: increase "


@pytest.fixture(autouse=True)
def small_limits(monkeypatch):
    monkeypatch.setattr(loader, "_LOAD_BYTES", 100_000)
    monkeypatch.setattr(loader, "SMALL_TABLE_ROWS", 10)


async def create_unloaded(instance, name, rows):
    """Create a large table of incompressible rows of 1 KB, which only DuckDB has."""
    await instance.run(f"CREATE TABLE {name} (id INT PRIMARY KEY, s BLOB)")
    stored = instance.get_stored(name)
    stored.unload()
    stored.retry._retry_at_s = math.inf
    values = (f"({n}, x'{make_text(n, 1800)}')" for n in range(rows))
    await instance.run(f"INSERT INTO {name} VALUES {', '.join(values)}")
    await instance.engine.checkpoint()
    stored.retry.end_suspension()
    return stored


@pytest.mark.parametrize(
    ("options", "setting"),
    [
        ({"cache_file_bytes": MIB}, "cache_file_bytes"),
        ({"disk_cache_bytes": 2 * MIB}, "disk_cache_bytes"),
        ({"cache_file_bytes": 0}, "row_store_bytes"),
    ],
)
def test_a_table_is_reported_until_a_later_load_succeeds(options, setting, tmp_path, caplog):
    async def work(instance):
        store, stored = instance.engine.row_store, await create_unloaded(instance, "t", 1500)
        assert not await store.require(stored)
        assert not await store.require(stored) and await instance.fetch("SELECT id FROM t WHERE id = 7") == [(7,)]
        assert instance.loads == ["t"] and caplog.text.count(WARNING + setting) == 1
        assert store.loader.list_unfit() == [("d.t", setting)]
        await until(lambda: store.warming.is_warm)
        await instance.run("DELETE FROM t WHERE id >= 200")
        await instance.engine.checkpoint()
        stored.retry.end_suspension()
        await until(lambda: stored.readable is not None and not store.loader.list_unfit())
        await instance.assert_stored()

    with_restartable(tmp_path, work, row_store_bytes=MIB, **options)


def test_a_load_that_fills_the_file_leaves_the_other_tables_in_it(tmp_path, caplog):
    async def work(instance):
        store = instance.engine.row_store
        assert await store.require(await create_unloaded(instance, "first", 2600))
        assert not await store.require(await create_unloaded(instance, "t", 2400))
        assert store.loader.list_unfit() == [("d.t", "cache_file_bytes")]
        await instance.run("UPDATE first SET s = 'new' WHERE id < 100", "DROP TABLE t")
        await instance.save()
        await instance.assert_stored("first")
        assert instance.loads == ["first", "t"] and "is discarded" not in caplog.text
        assert store.loader.list_unfit() == []

    with_restartable(tmp_path, work, row_store_bytes=MIB, cache_file_bytes=4 * MIB)


def test_duckdb_gets_the_disk_cache_that_the_row_store_leaves():
    options = EngineOptions(disk_cache_bytes=1024 * MIB)
    assert options.row_file_bytes == 960 * MIB
    assert [options.size_block_cache(size * MIB) // MIB for size in (0, 500, 960)] == [1024, 508, 64]
    assert EngineOptions().size_block_cache(500 * MIB) == 0
