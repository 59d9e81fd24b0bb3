"""Test statements on large tables, which have no index in DuckDB."""

import asyncio
import random
import time

import pytest

from aurora_mysql.engine.columnstore import local_indexes
from aurora_mysql.engine.transaction import query_cursor
from aurora_mysql.engine.transaction.queries import find_by_columns, run_query
from aurora_mysql.redo.record import Commit, TableChange
from tests.support.engine_world import ITEMS, with_world
from tests.support.local_server import in_duckdb, query, run_local_server

ROWS = 2000


@pytest.fixture(autouse=True)
def small_limits(monkeypatch):
    monkeypatch.setattr(local_indexes, "LARGE_TABLE_ROWS", ROWS // 2)


@pytest.fixture
def supplied(monkeypatch):
    """Collect the number of rows that stood for a table in each query."""
    counts, put_rows = [], query_cursor.put_rows
    monkeypatch.setattr(query_cursor, "put_rows", lambda *it: counts.append(len(it[2])) or put_rows(*it))
    return counts


@pytest.fixture
def server(tmp_path):
    with run_local_server(tmp_path) as server:
        with server.connect() as session:
            query(session, "CREATE TABLE t (id INT PRIMARY KEY, code VARCHAR(20) UNIQUE, v INT)")
            query(session, "CREATE TABLE s (id INT PRIMARY KEY, total INT)")
            query(session, "INSERT INTO s VALUES (1, 0)")
            query(session, "INSERT INTO t VALUES " + ", ".join(f"({n}, 'C{n}', 0)" for n in range(ROWS)))
        apply_all(server)
        assert run(server, server.services.engine.row_store.require(get_stored(server)))
        yield server


def run(server, work):
    return asyncio.run_coroutine_threadsafe(work, server.loop).result(60)


def apply_all(server):
    engine = server.services.engine
    run(server, engine.apply_queue.wait(engine.visible_lsn, ()))


def get_stored(server):
    engine = server.services.engine
    return engine.row_store.table(engine.catalog.tables["d", "t"].id)


def exclude_from_row_store(stored):
    stored.suspend("the test excludes it")
    stored.retry.record_failure(time.monotonic() + 3600)


#: Each query, its result after row 7 got the value 1, and whether it needs no scan of `t`.
QUERIES = [
    ("SELECT v FROM t WHERE id = 7", [(1,)], True),
    ("SELECT id, v FROM t WHERE code = 'c7' AND v < 5", [(7, 1)], True),
    ("SELECT id FROM t WHERE code IN ('c7', 'C8', 'none') ORDER BY id", [(7,), (8,)], True),
    ("SELECT SUM(v) FROM t WHERE id IN (6, 3 + 4, -1) OR id = 9", [(1,)], True),
    ("SELECT v FROM t WHERE id = 99999", [], True),
    ("SELECT v FROM (SELECT id AS k, v FROM t) d WHERE k = 7", [(1,)], True),
    ("SELECT a.v, b.v FROM t a, t b WHERE a.id = 7 AND b.id = 8", [(1, 0)], True),
    ("SELECT total, v FROM s LEFT JOIN t ON t.id = 7", [(0, 1)], True),
    ("SELECT (SELECT v FROM t WHERE id = 7) FROM s", [(1,)], True),
    ("SELECT v FROM s JOIN t ON t.id = s.id WHERE s.id = 1", [(0,)], True),
    ("SELECT total FROM t LEFT JOIN s ON s.id = t.v WHERE t.id <=> 7", [(0,)], True),
    ("SELECT v FROM s LEFT JOIN t ON t.id = s.id WHERE s.id = 2", [], True),
    ("SELECT COUNT(*) FROM s RIGHT JOIN t ON t.id = s.id AND s.id = 1", [(ROWS,)], False),
    ("SELECT COUNT(*) FROM t LEFT JOIN s ON t.id = 7", [(ROWS,)], False),
    ("SELECT COUNT(*) FROM t WHERE id = 8 OR v = 1", [(2,)], False),
    ("SELECT (SELECT COUNT(*) FROM t) FROM t WHERE id = 7", [(ROWS,)], False),
    ("SELECT v FROM (SELECT id, v FROM t ORDER BY id LIMIT 3) d WHERE id = 7", [], False),
    ("SELECT n FROM (SELECT id, COUNT(*) OVER () n FROM t) d WHERE id = 7", [(ROWS,)], False),
    ("SELECT v FROM t WHERE id = 7.5", [], False),
]


@pytest.mark.parametrize("is_served", [True, False])
def test_key_conditions_of_duckdb_queries_use_an_index(server, supplied, is_served):
    if not is_served:
        server.call(lambda: exclude_from_row_store(get_stored(server)))
    with server.connect() as session:
        for statements in (["BEGIN", "UPDATE t SET v = 1 WHERE id = 7"], ["COMMIT"]):
            for statement in statements:
                query(session, statement)
            for sql, rows, is_lookup in QUERIES:
                supplied.clear()
                assert query(session, in_duckdb(sql)) == rows, sql
                assert is_lookup == bool(supplied) and sum(supplied) <= 3, sql
        assert query(session, "SELECT id FROM t WHERE code = 'C9'") == [(9,)]


@pytest.mark.parametrize("is_served", [True, False])
def test_keys_of_other_types_are_looked_up(server, supplied, is_served):
    with server.connect() as session:
        query(session, "RENAME TABLE t TO numbers")
        keys = "b BINARY(16) PRIMARY KEY, d DATETIME UNIQUE, n DECIMAL(20, 2) UNIQUE, u BIGINT UNSIGNED UNIQUE"
        query(session, f"CREATE TABLE t ({keys})")
        values = "UNHEX(LPAD(id, 32, '0')), '2000-01-01' + INTERVAL id DAY, id / 2, id"
        query(session, f"INSERT INTO t SELECT {values} FROM numbers")
        apply_all(server)
        assert run(server, server.services.engine.row_store.require(get_stored(server)))
        if not is_served:
            server.call(lambda: exclude_from_row_store(get_stored(server)))
        for condition in (f"b = UUID_TO_BIN('{4:032}')", "d = '2000-01-05'", "n = 2", "n IN (2.0, 2.001)", "u = 4") * 3:
            supplied.clear()
            assert query(session, in_duckdb(f"SELECT u FROM t WHERE {condition}")) == [(4,)], condition
            assert supplied == [1], condition
        assert get_stored(server).is_loaded == is_served


def test_read_views_loads_and_schema_changes_see_deltas(server):
    dice, engine, views, total = random.Random(1), server.services.engine, [], 0
    with server.connect() as session:
        for step in range(6):
            for _ in range(3):
                query(session, f"UPDATE t SET v = v + 1 WHERE id = {dice.randrange(3)}")
                query(session, "UPDATE s SET total = total + 1")
                apply_all(server)
                total += 1
            assert engine.column_store.deltas
            views.append((server.connect(), total))
            query(views[-1][0], "START TRANSACTION WITH CONSISTENT SNAPSHOT")
            assert query(views[-1][0], in_duckdb("SELECT total FROM s")) == [(total,)]
            if step == 1:
                server.call(get_stored(server).unload)
                assert run(server, engine.row_store.require(get_stored(server)))
            elif step == 2:
                query(session, "ALTER TABLE t ADD COLUMN w INT DEFAULT 2, RENAME COLUMN code TO name")
            elif step == 4:
                assert query(session, in_duckdb("SELECT SUM(v), MAX(total) FROM t, s")) == [(total, total)]
            assert query(session, "SELECT SUM(v) FROM t WHERE id < 3") == [(total,)]
        for view, seen in views:
            with view:
                assert query(view, in_duckdb("SELECT SUM(v) FROM t WHERE id IN (0, 1, 2)")) == [(seen,)]
                assert query(view, in_duckdb("SELECT SUM(v), SUM(w), COUNT(name) FROM t")) == [(seen, 2 * ROWS, ROWS)]
        query(session, "ALTER TABLE t DROP INDEX code, MODIFY v DOUBLE")
        assert query(session, "SELECT SUM(v), COUNT(*) FROM t") == [(total, ROWS)]


async def fill(world, table=ITEMS):
    await world.put(table, *[(n, f"c{n}", n) for n in range(ROWS)])
    await world.rows(table=table)


def test_columns_named_by_position_and_foreign_keys_are_looked_up(tmp_path, supplied):
    """The PostgreSQL endpoint names columns by position."""

    async def work(world):
        await fill(world)
        tx, renamed = world.begin(autocommit=True), "t1 a(c0, c1, c2)"
        for source in (renamed, f"(SELECT *, true AS is_present FROM {renamed}) a"):
            sql = f"SELECT a.c2 FROM {source} WHERE a.c0 = CAST('5' AS BIGINT)"
            assert (await run_query(tx, sql, tables=[ITEMS])).rows == [(5,)]
        exclude_from_row_store(world.engine.row_store.table(ITEMS.id))
        assert await find_by_columns(tx, ITEMS, ["id"], [6], [None]) == [(6, "c6", 6)]
        assert supplied == [1, 1, 1]

    with_world(tmp_path, work)


def test_the_queue_is_bounded_in_bytes(tmp_path):
    async def work(world):
        queue = world.engine.apply_queue
        async with queue._apply_lock:
            rows = [(n, "x" * 5000, 0) for n in range(5000)]
            await world.engine.commit_log.commit(Commit(changes=[TableChange(1, rows)]))
            assert not queue.backlog.has_room(for_large=True)
        await queue.wait_for_capacity()
        assert queue.backlog.memory_bytes == 0

    with_world(tmp_path, work, memory_limit_bytes=64 << 20)
