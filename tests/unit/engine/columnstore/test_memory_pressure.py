"""Test that the applier survives a query that holds all of DuckDB's memory."""

from contextlib import suppress

import duckdb
import pytest

from aurora_mysql.errors import MySQLError
from tests.support.redo_cluster import Node, new_volume, run


class StarvedConnection:
    """Fails each of `words` once, in order. As in DuckDB, the statement takes effect, but its result has no room."""

    def __init__(self, connection, words):
        self._connection, self._words = connection, words

    def __getattr__(self, name):
        return getattr(self._connection, name)

    def execute(self, statement, *arguments):
        result = self._connection.execute(statement, *arguments)
        if self._words and self._words[0] in getattr(statement, "query", statement):
            del self._words[0]
            raise duckdb.OutOfMemoryException("Out of Memory Error: failed to allocate data of size 4.0 KiB")
        return result


@pytest.mark.parametrize(
    "words", [["BEGIN"], ["CREATE", "ROLLBACK"], ["aurora_applied", "ROLLBACK", "SET"], ["ART_INDEX", "BEGIN"]], ids=str
)
def test_the_applier_survives(tmp_path, monkeypatch, words):
    monkeypatch.setattr("aurora_mysql.engine.columnstore.applier._TABLES_PER_MEMORY_CHECK", 1)

    async def work():
        new_volume(tmp_path)
        node = await Node(tmp_path, "instance-1").open()
        await node.promote()
        engine, store, remaining = node.engine, node.engine.column_store, list(words)
        for owner, name in ((store, "_root"), (store, "_stats_cursor"), (store.memory, "_connection")):
            setattr(owner, name, StarvedConnection(getattr(owner, name), remaining))
        with suppress(duckdb.OutOfMemoryException, MySQLError):  # a schema change that is not yet logged may fail
            await node.create_table()
        if not engine.catalog.tables:
            await node.create_table()
        await node.insert(1)
        await engine.apply_queue.wait(engine.visible_lsn)
        assert (await node.ids(), engine.failure, remaining) == ([1], None, [])
        await node.crash()

    run(work)
