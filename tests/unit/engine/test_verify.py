"""Test the check that compares the row store with DuckDB."""

from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.verify import find_mismatched_indexes, find_mismatched_keys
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
        assert await find_mismatched_indexes(engine, schema.ctx, table) == []

    with_session(tmp_path, work)


def test_an_index_that_differs_from_the_rows_is_named(tmp_path):
    async def work(schema):
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, KEY (a))")
        await schema.rows("t", [(1, 10, 11), (2, 20, 21)])
        engine, table = schema.engine, schema.engine.catalog.tables["d", "t"]
        stored = engine.row_store.table(table.id)
        assert await engine.row_store.require(stored)
        engine.row_store.file.store.flush(NEWEST)
        assert await find_mismatched_indexes(engine, schema.ctx, table) == []
        # The two columns trade places, and the index keeps its entries.
        stored.copy.native = stored.copy.native.redefine(stored.layout.schema, [0, 2, 1], [1], None, engine.visible_lsn)
        assert await find_mismatched_indexes(engine, schema.ctx, table) == ["a"]

    with_session(tmp_path, work)
