"""EXPLAIN shows the plan that runs, and has effects only with ANALYZE."""

import psycopg
import pytest

SETUP = """
    CREATE TABLE t (id int PRIMARY KEY, a int NOT NULL, b int NOT NULL, s text); CREATE SEQUENCE numbers;
    CREATE INDEX by_a ON t (a); CREATE INDEX by_b ON t (b);
    INSERT INTO t SELECT g, greatest(g - 990, 0), least(g / 5, 10), 'x' FROM generate_series(1, 1000) g"""


@pytest.fixture(scope="module")
def database(endpoint):
    """The tests share this database, so they must not change its rows."""
    with endpoint.use_new_database() as name:
        with endpoint.connect(name) as pg:
            pg.execute(SETUP)
        yield name


def explain(connection, sql, params=None):
    return "\n".join(line for (line,) in connection.execute(f"EXPLAIN {sql}", params))


@pytest.mark.parametrize("binary", [False, True])
def test_plan_follows_the_parameters(pg, binary):
    sql = "EXPLAIN (FORMAT JSON) SELECT * FROM t WHERE a = %s AND b = %s"
    for params, expected in [((0, 3), ("by_b", 5)), ((4, 10), ("by_a", 1))] * 3:
        plan = pg.execute(sql, params, prepare=True, binary=binary).fetchone()[0][0]["Plan"]
        assert (plan["Index Name"], plan["Plan Rows"]) == expected


@pytest.mark.parametrize(
    "sql",
    [
        "(COSTS OFF) SELECT * FROM t x WHERE id = 5",
        "(costs false, format 'text') (SELECT * FROM t ORDER BY b DESC LIMIT 3)",
        "(COSTS 0) DELETE FROM t WHERE id = 5",
        "(COSTS OFF) SELECT * FROM t WHERE id = 5 FOR UPDATE",
        "(COSTS OFF) INSERT INTO t VALUES (0, 0, 0)",
        "(COSTS OFF) EXECUTE p (7)",
    ],
)
def test_simple_plans_read_like_postgresql(pg, oracle, sql):
    oracle.execute(SETUP)
    for connection in (pg, oracle):
        connection.execute("PREPARE p (int) AS SELECT * FROM t WHERE id = $1")
    assert explain(pg, sql) == explain(oracle, sql)


@pytest.mark.parametrize("rest", ["ORDER BY b", "ORDER BY b DESC", "WHERE a = 0", "ORDER BY b FOR UPDATE SKIP LOCKED"])
def test_index_ends_a_page_within_a_run_of_ties(pg, rest):
    text = explain(pg, f"ANALYZE SELECT * FROM t {rest} LIMIT 3")
    assert "Sort" not in text and "Rows Read: 3\n" in text and "Execution Time" in text


@pytest.mark.parametrize(
    ("sql", "shown", "effects"),
    [
        ("SELECT nextval('numbers') FROM t WHERE b = 1", "using by_b", 5),
        ("SELECT nextval('numbers'), rank() OVER (ORDER BY a) FROM t WHERE b = 1", "WindowAgg", 5),
        ("SELECT nextval('numbers')", "Result", 1),
        ("UPDATE t SET a = nextval('numbers') WHERE b = 1 OR a = 2", "BitmapOr", 6),
        ("INSERT INTO t SELECT -nextval('numbers'), 0, 0 FROM t JOIN t u USING (id) WHERE u.b = 1", "Nested Loop", 5),
        ("WITH d AS (DELETE FROM t WHERE b = 1 RETURNING id) SELECT nextval('numbers') FROM d", "Delete on t", 5),
    ],
)
def test_only_analyze_has_effects_and_has_them_once(endpoint, sql, shown, effects):
    with endpoint.use_new_database() as name, endpoint.connect(name) as pg:
        pg.execute(SETUP)
        assert shown in explain(pg, sql)
        assert pg.execute("SELECT nextval('numbers')").fetchone() == (1,)
        assert shown in explain(pg, f"ANALYSE VERBOSE {sql}")
        assert pg.execute("SELECT currval('numbers')").fetchone() == (1 + effects,)


def test_plan_of_duckdb_has_its_reason_and_rows(pg):
    sql = "WITH c AS MATERIALIZED (SELECT a FROM t WHERE b = 1) TABLE c UNION ALL SELECT rank() OVER () FROM c"
    first, second, *_ = explain(pg, f"(ANALYZE, TIMING OFF) {sql}").splitlines()
    assert first.endswith("(actual rows=10 loops=1)") and second == "  Executor: DuckDB (query_form)"
    assert "DuckDB (many_rows)" in explain(pg, "ANALYZE SELECT sum(t.a + u.b) FROM t, t u")


def test_count_reads_only_an_index(pg):
    assert "Index Only Scan using by_b on t  (rows=5)" in explain(pg, "SELECT count(*) FROM t WHERE b = 1")


def test_errors_of_rows_come_only_with_analyze(pg):
    sql = "SELECT * FROM t WHERE b = 1 AND s::inet IS NULL"
    assert "using by_b" in explain(pg, sql)
    with pytest.raises(psycopg.DataError):
        explain(pg, f"ANALYZE {sql}")


@pytest.mark.parametrize(
    ("sql", "sqlstate"),
    [("(NOPE) TABLE t", "42601"), ("TABLE nope", "42P01"), ("(FORMAT XML) TABLE t", "0A000"), ("EXECUTE p", "26000")],
)
def test_bad_statements_are_refused(pg, sql, sqlstate):
    with pytest.raises(psycopg.Error) as raised:
        explain(pg, sql)
    assert raised.value.sqlstate == sqlstate


def test_explain_needs_the_privileges_of_its_statement(endpoint, database):
    endpoint.cluster.query("CREATE USER explainer IDENTIFIED BY 'secret'")
    endpoint.cluster.query(f"GRANT SELECT (id), INSERT ON {database}.t TO explainer")
    with psycopg.connect(endpoint.dsn(database, "explainer", "secret"), autocommit=True) as limited:
        assert "on t" in explain(limited, "SELECT id FROM t")
        for sql in ("SELECT id FROM t WHERE a = 1", "DELETE FROM t", "ANALYZE UPDATE t SET a = 1"):
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                explain(limited, sql)
