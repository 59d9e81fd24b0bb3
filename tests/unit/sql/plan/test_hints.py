"""Test that hints decide the plan. The expected plans and warnings are those of MySQL 8.0."""

from __future__ import annotations

import mysql.connector
import pytest

from tests.support.local_server import query, run_local_server

BOTH = "* FROM t WHERE a = 1 AND b = 1"
JOIN = "* FROM t JOIN u ON t.id = u.id WHERE u.b = 1"
SETUP = [
    "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, n INT, KEY ka (a), KEY kb (b))",
    f"INSERT INTO t VALUES {', '.join(str((at, at % 2, at % 100, at)) for at in range(1000))}",
    "CREATE TABLE u LIKE t",
    "INSERT INTO u SELECT * FROM t",
]
PLANS = {
    f"SELECT /*+ INDEX(t ka) */ {BOTH}": "t.ka",
    f"SELECT /*+ no_index(`t` KB) */ {BOTH}": "t.ka",
    f"SELECT /*+ NO_JOIN_INDEX(t) */ {BOTH}": "t",
    f"SELECT /*+ JOIN_INDEX(t@`select#1` ka) */ {BOTH}": "t.ka",
    "SELECT /*+ NO_INDEX(t ka) */ * FROM t FORCE INDEX (ka) WHERE a = 1 AND b = 1": "t.kb",
    "SELECT /*+ ORDER_INDEX(t ka) */ * FROM t WHERE b = 1 ORDER BY a LIMIT 1": "t.ka",
    "SELECT /*+ NO_ORDER_INDEX(t ka) */ * FROM t ORDER BY a LIMIT 1": "t",
    "SELECT /*+ GROUP_INDEX(t ka) */ a, SUM(n) FROM t WHERE b = 1 GROUP BY a": "t.ka",
    "SELECT /*+ NO_GROUP_INDEX(t ka) */ a, SUM(n) FROM t GROUP BY a": "t",
    "SELECT /*+ NO_INDEX_MERGE(t ka) */ * FROM t WHERE a = 3 OR b = 1": "t",
    "SELECT /*+ INDEX_MERGE(t ka, kb) */ * FROM t WHERE a = 1 OR b = 1 ORDER BY id LIMIT 1": "t.ka,kb",
    "SELECT /*+ NO_INDEX(@q u) */ (SELECT /*+ QB_NAME(q) */ SUM(n) FROM u WHERE b = 1) FROM t WHERE b = 1": "t.kb u",
    "SELECT * FROM t WHERE b = 1 UNION ALL SELECT /*+ NO_INDEX(t) */ * FROM t WHERE b = 1": "t.kb t",
    "UPDATE /*+ INDEX(t ka) */ t SET n = 0 WHERE a = 1 AND b = 1": "t.ka",
    "DELETE /*+ INDEX(t ka) */ FROM t WHERE a = 1 AND b = 1": "t.ka",
    f"SELECT {JOIN}": "u.kb t.PRIMARY",
    f"SELECT STRAIGHT_JOIN {JOIN}": "t u.PRIMARY",
    f"SELECT /*+ JOIN_FIXED_ORDER() */ {JOIN}": "t u.PRIMARY",
    f"SELECT /*+ JOIN_PREFIX(t) */ {JOIN}": "t u.PRIMARY",
    f"SELECT /*+ JOIN_SUFFIX(u) */ {JOIN}": "t u.PRIMARY",
    f"SELECT /*+ JOIN_ORDER(t, u) JOIN_ORDER(u, t) */ {JOIN}": "t u.PRIMARY",
    "SELECT /*+ JOIN_ORDER(u, t) */ * FROM t LEFT JOIN u ON t.id = u.id": "t u.PRIMARY",
    "UPDATE /*+ JOIN_ORDER(t, u) */ u JOIN t ON t.id = u.id SET t.n = 0 WHERE u.b = 1": "t u.PRIMARY",
    "SELECT * FROM t FORCE INDEX (ka) ORDER BY a": "t.ka",
    "SELECT * FROM t USE INDEX (ka) ORDER BY a": "t",
    "SELECT * FROM t USE INDEX FOR ORDER BY (ka) WHERE b = 1": "t.kb",
    "SELECT * FROM t IGNORE INDEX FOR JOIN (ka) ORDER BY a LIMIT 1": "t.ka",
    "SELECT * FROM t IGNORE INDEX FOR ORDER BY (ka) ORDER BY a LIMIT 1": "t",
}
WARNINGS = {
    "INDEX(t zz, ka)": (3128, "Unresolved name `t`@`select#1` `zz` for INDEX hint"),
    "QB_NAME(q) NO_INDEX(x@q)": (3128, "Unresolved name `x`@`q` for NO_INDEX hint"),
    "JOIN_ORDER(x, t)": (3128, "Unresolved name `x` for JOIN_ORDER hint"),
    "INDEX(@q t ka)": (3127, "Query block name `q` is not found for INDEX hint"),
    "INDEX(t ka) NO_INDEX(t kb)": (3126, "Hint NO_INDEX(`t`  `kb`) is ignored as conflicting/duplicated"),
    "JOIN_INDEX(t ka) INDEX(t kb, ka)": (3126, "Hint INDEX(`t`  `kb`, `ka`) is ignored as conflicting/duplicated"),
    "JOIN_PREFIX(t) JOIN_PREFIX(u, t)": (3126, "Hint JOIN_PREFIX( `u`,`t`) is ignored as conflicting/duplicated"),
    "JOIN_ORDER(u, t) JOIN_FIXED_ORDER()": (3126, "Hint JOIN_FIXED_ORDER( ) is ignored as conflicting/duplicated"),
    "QB_NAME(q) QB_NAME(r)": (3126, "Hint QB_NAME(`r`) is ignored as conflicting/duplicated"),
    "INDEX_MERGE(t ka)": (3614, "Invalid number of arguments for hint INDEX_MERGE(`t`  `ka`)"),
}
#: The first row of `RANGES` in each index shows which one a statement has read.
RANGES, FIRST_IDS = "WHERE a >= 0 AND b >= 1 LIMIT 1", {"ka": 2, "kb": 1}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("hints")) as started:
        with started.connect() as opened:
            for sql in SETUP:
                query(opened, sql)
        yield started


@pytest.fixture
def connection(server):
    with server.connect() as opened:
        yield opened


@pytest.mark.parametrize("sql", PLANS)
def test_hint_decides_the_plan(connection, sql):
    steps = query(connection, f"EXPLAIN {sql}")
    assert " ".join(".".join(filter(None, (step[2], step[6]))) for step in steps) == PLANS[sql]


@pytest.mark.parametrize("hint", WARNINGS)
def test_every_execution_warns_about_a_bad_hint(connection, hint):
    for _ in range(3):
        assert len(query(connection, f"SELECT /*+ {hint} */ {JOIN}")) == 10
        assert [row[1:] for row in query(connection, "SHOW WARNINGS")] == [WARNINGS[hint]]


@pytest.mark.parametrize(
    ("write", "check"),
    [
        ("SELECT {} id INTO @id FROM t {}", "SELECT @id"),
        ("SELECT {} id INTO @id FROM t {} FOR UPDATE", "SELECT @id"),
        ("UPDATE {} t SET n = -1 {}", "SELECT id FROM t WHERE n = -1"),
        ("DELETE {} FROM t {}", "SELECT id FROM u WHERE id NOT IN (SELECT id FROM t)"),
        ("INSERT u (id, n) SELECT {} -1, id FROM t {}", "SELECT n FROM u WHERE id = -1"),
    ],
)
def test_statements_with_different_hints_share_no_plan(connection, write, check):
    for index, first_id in [*FIRST_IDS.items()] * 4:
        query(connection, "BEGIN")
        query(connection, write.format(f"/*+ INDEX(t {index}) */", RANGES))
        assert query(connection, check)[0] == (first_id,)
        query(connection, "ROLLBACK")


def test_hints_apply_in_stored_programs(connection):
    for index, first_id in FIRST_IDS.items():
        body = f"DECLARE v INT; SELECT /*+ INDEX(t {index}) */ id INTO v FROM t {RANGES}; SET @id = v"
        query(connection, f"CREATE PROCEDURE {index}() BEGIN {body}; END")
        query(connection, f"CALL {index}()")
        assert query(connection, "SELECT @id")[0] == (first_id,)


def test_prepared_statements_keep_their_hints_and_warnings_in_the_core(server, connection):
    def count_native():
        return query(connection, "SELECT COALESCE(SUM(native_count), 0) FROM sys.statement_analysis")[0][0]

    options = {"user": "admin", "database": "d", "autocommit": True, "ssl_disabled": True, "use_pure": True}
    with mysql.connector.connect(host="127.0.0.1", port=server.port, **options) as client:
        for index, first_id in FIRST_IDS.items():
            sql = f"SELECT /*+ INDEX(t {index}, zz) */ id FROM t WHERE a >= ? AND b >= ? LIMIT 1"
            cursor, before = client.cursor(prepared=True), count_native()
            for _ in range(30):
                cursor.execute(sql, (0, 1))
                assert (cursor.fetchall(), cursor.warning_count) == ([(first_id,)], 1)
            assert count_native() > before + 10
