"""Test the check that compares the row store with DuckDB."""

from aurora_mysql.engine.verify import find_mismatched_keys
from tests.support.schema_session import with_session


def test_missing_changed_and_extra_rows_are_detected(tmp_path):
    async def work(schema):
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, n INT)")
        await schema.rows("t", [(1, 10), (2, 20)])
        engine = schema.engine
        table = engine.catalog.tables["d", "t"]
        await engine.apply_queue.wait(engine.visible_lsn)
        stored = engine.row_store.table(table.id)
        await engine.row_store.load(stored)
        await engine.row_store.loader.wait_until_idle()
        assert await find_mismatched_keys(engine, schema.ctx, table) == []
        stored.copy.native.apply([(1,)], [(2, 21), (9, 90)], engine.visible_lsn, 0)
        assert await find_mismatched_keys(engine, schema.ctx, table) == [(1,), (2,), (9,)]

    with_session(tmp_path, work)
