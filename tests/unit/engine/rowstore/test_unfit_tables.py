"""Test that a table that doesn't fit in the row store is tried and reported once."""

from __future__ import annotations

from dataclasses import replace

import pytest

from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore import load_policy, loader, unfit_tables
from tests.support.engine_world import until
from tests.support.random_text import make_text
from tests.support.restartable import with_restartable

MIB = 1 << 20
WARNING = "'d.t' is served by DuckDB, because it doesn't fit in the row store: increase "


@pytest.fixture(autouse=True)
def small_limits(monkeypatch):
    monkeypatch.setattr(load_policy, "LARGE_TABLE_ROWS", 100)
    monkeypatch.setattr(load_policy, "_FIRST_RETRY_S", 0)
    monkeypatch.setattr(loader, "_LOAD_BYTES", 100_000)
    monkeypatch.setattr(unfit_tables, "_REVIEW_INTERVAL_S", 0.01)
    monkeypatch.setattr(load_policy, "SMALL_TABLE_ROWS", 10)


async def create_unloaded(instance, name, rows):
    """Create a large table of incompressible rows of 1 KB, which only DuckDB has."""
    await instance.run(f"CREATE TABLE {name} (id INT PRIMARY KEY, s BLOB)")
    stored = instance.get_stored(name)
    stored.policy.is_unfit = True
    values = (f"({n}, x'{make_text(n, 1800)}')" for n in range(rows))
    await instance.run(f"INSERT INTO {name} VALUES {', '.join(values)}")
    await instance.engine.checkpoint()
    stored.policy.is_unfit = False
    return stored


async def wait_for_reviews(instance, count=3):
    file, reviews = instance.engine.row_store.file, []
    file.measure_limit = lambda: reviews.append(1) or type(file).measure_limit(file)
    await until(lambda: len(reviews) >= count)


@pytest.mark.parametrize(
    ("options", "setting"),
    [
        ({"cache_file_bytes": MIB}, "cache_file_bytes"),
        ({"disk_cache_bytes": 2 * MIB}, "disk_cache_bytes"),
        ({"cache_file_bytes": 0}, "row_store_bytes"),
    ],
)
def test_a_table_is_tried_again_only_after_it_has_shrunk(options, setting, tmp_path, caplog):
    async def work(instance):
        store, stored = instance.engine.row_store, await create_unloaded(instance, "t", 1500)
        assert not await store.require(stored)
        await wait_for_reviews(instance)
        assert not await store.require(stored) and await instance.fetch("SELECT id FROM t WHERE id = 7") == [(7,)]
        assert instance.loads == ["t"] and caplog.text.count(WARNING + setting) == 1
        assert store.unfit.report == [("d.t", setting)]
        await until(lambda: store.warming.is_warm)
        await instance.run("DELETE FROM t WHERE id >= 200")
        await instance.engine.checkpoint()
        await until(lambda: stored.readable is not None and not store.unfit.report)
        await instance.assert_stored()

    with_restartable(tmp_path, work, row_store_bytes=MIB, **options)


def test_a_table_that_shrinks_during_its_load_is_tried_again(tmp_path):
    async def work(instance):
        store, stored = instance.engine.row_store, await create_unloaded(instance, "t", 1500)
        fill = store.loader._fill

        async def fill_and_delete(*arguments):
            store.loader._fill = fill
            try:
                await fill(*arguments)
            finally:
                await instance.run("DELETE FROM t WHERE id >= 200")

        store.loader._fill = fill_and_delete
        assert not await store.require(stored)
        await instance.engine.checkpoint()
        await until(lambda: stored.readable is not None and not store.unfit.report)
        await instance.assert_stored()

    with_restartable(tmp_path, work, row_store_bytes=MIB, cache_file_bytes=MIB)


def test_a_table_that_fits_only_alone_stays_out_until_a_setting_changes(tmp_path, caplog):
    async def work(instance):
        store = instance.engine.row_store
        first = await create_unloaded(instance, "first", 2600)
        assert await store.require(first)
        await instance.save()
        await store.require(await create_unloaded(instance, "t", 2400))
        await instance.save()
        await wait_for_reviews(instance)
        assert await store.require(first)
        await instance.save()
        await instance.restart()
        assert not await instance.engine.row_store.require(instance.get_stored())
        await instance.assert_stored("first")
        assert instance.loads == ["first", "t", "first"] and caplog.text.count(WARNING) == 2
        instance.options = replace(instance.options, cache_file_bytes=16 * MIB)
        await instance.restart()
        assert await instance.engine.row_store.require(instance.get_stored())

    with_restartable(tmp_path, work, row_store_bytes=MIB, cache_file_bytes=4 * MIB)


def test_duckdb_gets_the_disk_cache_that_the_row_store_leaves():
    options = EngineOptions(disk_cache_bytes=1024 * MIB)
    assert options.row_file_bytes == 960 * MIB
    assert [options.size_block_cache(size * MIB) // MIB for size in (0, 500, 960)] == [1024, 508, 64]
    assert EngineOptions().size_block_cache(500 * MIB) == 0
