"""Test lookups in a table that is too large for DuckDB to index."""

from aurora_mysql.engine.columnstore.local_indexes import LARGE_TABLE_ROWS
from tests.support.local_server import query


def test_a_query_that_only_duckdb_runs_finds_keys_without_a_scan(pg, mysql):
    def count_scans():
        return int(query(mysql, "SHOW GLOBAL STATUS LIKE 'Handler_read_first'")[0][1])

    pg.execute("CREATE TABLE t (id int PRIMARY KEY, u uuid UNIQUE, code varchar(99) UNIQUE, v int)")
    pg.execute(f"INSERT INTO t (id) SELECT generate_series(1, {LARGE_TABLE_ROWS})")
    pg.execute(f"UPDATE t SET u = '{7:032}', code = 'seven', v = 1 WHERE id = 7")
    for condition, scans in (("v = 1", 1), ("id = 7", 0), (f"u = '{7:032}'", 0), ("code IN ('seven', 'none')", 0)):
        before = count_scans()
        rows = pg.execute(f"SELECT id, sum(v) FROM t WHERE {condition} GROUP BY CUBE (id) ORDER BY 1").fetchall()
        assert (rows, count_scans() - before) == ([(7, 1), (None, 1)], scans), condition
    with pg.transaction(force_rollback=True):
        pg.execute("UPDATE t SET v = 2 WHERE id = 7")
        part = "WITH u AS (UPDATE t SET v = 3 WHERE id IN (7, 8) RETURNING v)"
        rows = pg.execute(f"{part} SELECT sum(v), (SELECT sum(v) FROM u) FROM t WHERE id IN (7, 8) GROUP BY CUBE (id)")
        assert sorted(rows, key=str) == [(2, 6), (2, 6), (None, 6)]
