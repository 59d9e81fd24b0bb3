"""Test the check that compares the row store with DuckDB."""

import pytest

from aurora_mysql.engine import verify
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.verify import check_row_store, find_mismatched_keys
from tests.support.restartable import with_restartable
from tests.support.schema_session import with_session


def test_missing_changed_and_extra_rows_are_detected(tmp_path):
    async def work(schema):
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, n INT, s VARCHAR(9), KEY (s, n))")
        await schema.rows("t", [(1, 10, "a"), (2, -1, None), (3, 30, "c")])
        engine = schema.engine
        table = engine.catalog.tables["d", "t"]
        await engine.apply_queue.wait(engine.visible_lsn)
        stored = engine.row_store.table(table.id)
        await engine.row_store.load(stored)
        await engine.row_store.loader.wait_until_idle()
        lookups, get = [], stored.get
        stored.get = lambda key, lsn: lookups.append(key) or get(key, lsn)
        assert await find_mismatched_keys(engine, schema.ctx, table) == [] and not lookups
        rows = stored.layout.derived_values.extend([(2, -2, None), (9, 90, "z")])
        stored.copy.native.apply([(1,)], rows, engine.visible_lsn, 0)
        assert await find_mismatched_keys(engine, schema.ctx, table) == [(1,), (2,), (9,)]
        engine.row_store.file.store.flush(NEWEST)
        assert await check_row_store(engine, schema.ctx, table) == []

    with_session(tmp_path, work)


def test_an_index_that_differs_from_the_rows_is_named(tmp_path):
    async def work(schema):
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, KEY (a))")
        await schema.rows("t", [(1, 10, 11), (2, 20, 21)])
        engine, table = schema.engine, schema.engine.catalog.tables["d", "t"]
        stored = engine.row_store.table(table.id)
        assert await engine.row_store.require(stored)
        engine.row_store.file.store.flush(NEWEST)
        assert await check_row_store(engine, schema.ctx, table) == []
        # The two columns trade places, and the index keeps its entries.
        stored.copy.native = stored.copy.native.redefine(stored.layout.schema, [0, 2, 1], [1], None, engine.visible_lsn)
        assert await check_row_store(engine, schema.ctx, table) == [
            "The row store's index of (a) doesn't match its rows"
        ]

    with_session(tmp_path, work)


async def plant_row(instance, row):
    await instance.load()
    stored = instance.get_stored()
    stored.copy.native.apply([], [row], instance.engine.visible_lsn, 0)
    return stored


async def check(instance):
    return [text for *_, text in await instance.fetch("CHECK TABLE t EXTENDED")]


@pytest.mark.parametrize(("count", "size_bytes"), [(70, 140_000), (3, 1_100_000)])
def test_an_extra_row_is_detected_after_wide_ones(tmp_path, count, size_bytes):
    async def work(instance):
        await instance.run("CREATE TABLE t (id INT PRIMARY KEY, s LONGBLOB)")
        await instance.run(*(f"INSERT INTO t VALUES ({n}, REPEAT('x', {size_bytes}))" for n in range(count)))
        await instance.load()
        assert await check(instance) == ["OK"]
        await plant_row(instance, (99, b"extra"))
        assert await check(instance) == ["Memory and DuckDB differ at key (99,)", "Corrupt"]

    with_restartable(tmp_path, work)


def test_a_check_waits_for_a_large_commit_and_reports_a_snapshot_that_it_cannot_read(tmp_path, monkeypatch):
    async def work(instance):
        await instance.run("CREATE TABLE t (id INT PRIMARY KEY, n INT)", "INSERT INTO t VALUES (1, 1), (2, 2)")
        stored, compare = await plant_row(instance, (1, 99)), verify._compare_groups

        async def commit_and_compare(*arguments):
            await instance.run("REPLACE INTO t VALUES " + ", ".join(f"({n}, 0)" for n in range(10, 25_000)))
            return await compare(*arguments)

        monkeypatch.setattr(verify, "_compare_groups", commit_and_compare)
        assert await check(instance) == ["Memory and DuckDB differ at key (1,)", "Corrupt"]
        stored.copy.native.finish_load(NEWEST)
        finding, status = await check(instance)
        assert "was not compared" in finding and status == "Operation failed"

    with_restartable(tmp_path, work)
