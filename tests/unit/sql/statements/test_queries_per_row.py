"""Test that the values of a write need no query for each row, and that they equal those that DuckDB computes."""

from __future__ import annotations

from collections.abc import Iterator

import pymysql
import pytest

from aurora_mysql.sql.lower.rows import single_node
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression
from aurora_mysql.sql.statements.select import stateful_plan
from tests.support.local_server import in_duckdb, query, run_local_server

UPSERT = "INSERT INTO t (i) VALUES (1), (2), (3), (4) ON DUPLICATE KEY UPDATE r = "
_OF_DATES = (
    "YEAR(#)", "QUARTER(#)", "DAY(#)", "HOUR(#)", "MINUTE(#)", "SECOND(#)", "LAST_DAY(#)", "DATE(#)", "# + 0",
    "# + INTERVAL 1 DAY", "DATE_FORMAT(#, '%Y/%d %H')", "DAYNAME(#)", "DATEDIFF(#, '2024-01-01')", "WEEKOFYEAR(#)",
    "UNIX_TIMESTAMP(#)", "TIMESTAMPDIFF(DAY, #, '2025-01-01')", "CAST(# AS DATETIME(2))", "TO_SECONDS(#)", "WEEKDAY(#)",
    "EXTRACT(YEAR_MONTH FROM #)", "WEEK(#)", "MONTHNAME(#)", "JSON_ARRAY(#)", "TIME(#)", "NOT #", "# < s", "# > 0",
    "ADDTIME(#, '1:00')", "# + INTERVAL 9000 YEAR", "EXTRACT(DAY_HOUR FROM #)", "# = 20240304",
)  # fmt: skip
EXPRESSIONS = (
    "(SELECT v FROM o WHERE k = i)", "i + (SELECT AVG(v) FROM o)", "EXISTS (SELECT * FROM o WHERE k = t.i + @a)",
    "(SELECT j FROM o LIMIT 1)", "(SELECT k / 3 FROM o WHERE k = i) * 3", "(SELECT 1 UNION SELECT 1)",
    "@a + i, IFNULL(@unset, s)", "RAND(3), RAND(i)", "IS_FREE_LOCK(i), SLEEP(0)",
    "HEX(b & ~b), HEX(b << i), HEX(b ^ b >> 1)",
    "j BETWEEN 1 AND 9", "j BETWEEN '1' AND '5'", "GREATEST(j, 5), LEAST(j, '5')", "GREATEST(j, CAST(i AS JSON))",
    "CASE j WHEN 7 THEN 1 WHEN '10' THEN 2 END", "w DIV 0.7, i DIV w", "s + INTERVAL 1 DAY, DATEDIFF(s, d), WEEK(s)",
    "DATE(s), CAST(s AS DATETIME), COALESCE(d, z)", "STR_TO_DATE(REPLACE(s, '31', '11'), '%Y-%m-%d')",
    "i IN (SELECT k FROM o), i > ALL (SELECT k FROM o WHERE k < 3), w < ANY (SELECT k FROM o WHERE k <= i)",
    "(i, 20) IN (SELECT * FROM o), (i, 20) = (SELECT * FROM o WHERE k = i), (SELECT * FROM o WHERE k = 2) < (i, 0)",
    "@a, d, (SELECT MAX(k) FROM o WHERE k > MONTH(d))", "CAST(i AS DECIMAL(50,2)) / 3 * 3, w / 0, w % 0, LN(w)",
    "FIELD(i, '2', 3), FIELD(z, d, z), STRCMP(j, i), CONV(b'11', i, 2), BENCHMARK(1, i), HEX(LOAD_FILE(s)), YEAR(s)",
    "GREATEST(z, '2024-01-02'), LEAST(d, s), LEAST(i, s), TIMEDIFF(i, '1:00'), w = '1.5', d BETWEEN i AND 3e7",
    "s IN ('a' COLLATE utf8mb4_bin, s), (i, s) IN ((1, s), (2, 'a')), TIME(ADDTIME(i, 1) + INTERVAL 1 HOUR)",
    *(", ".join(_OF_DATES).replace("#", column) for column in "zd"),
)  # fmt: skip


@pytest.fixture(scope="module")
def connection(tmp_path_factory: pytest.TempPathFactory) -> Iterator[pymysql.Connection]:
    with run_local_server(tmp_path_factory.mktemp("server")) as server, server.connect() as connection:
        for sql in (
            "SET sql_mode = '', @a = 1",
            "CREATE TABLE o (k INT PRIMARY KEY, v INT)",
            "INSERT INTO o VALUES (1, 10), (2, 20), (3, 31)",
            "CREATE TABLE t (i INT PRIMARY KEY, r TEXT, z DATETIME, d DATE, s TEXT, b BLOB, j JSON, w DECIMAL(65,30))",
            "INSERT INTO t VALUES (1, '', 0, 0, '0000-00-00', 'ab', '7', 1.5),"
            " (2, '', '2024-02-00 01:02:03', '2024-00-15', '2024-02-31', '', '10', -2.25),"
            " (3, '', '2024-03-04 05:06:07', '2024-03-04', '2024-03-04', x'ff01', '2.5', 0.001),"
            " (4, '', NULL, NULL, NULL, NULL, NULL, NULL)",
        ):
            query(connection, sql)
        yield connection


@pytest.fixture(autouse=True)
def _forbid_queries(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(single_node._Query, "__call__")
    monkeypatch.delattr(RowExpression, "_evaluate_in_duckdb")


def upsert(connection: pymysql.Connection, value: str) -> list[str]:
    query(connection, UPSERT + value)
    return [text for (text,) in query(connection, "SELECT r FROM t ORDER BY i")]


@pytest.mark.parametrize("values", EXPRESSIONS, ids=lambda sql: sql[:40])
def test_a_value_equals_that_of_duckdb(connection: pymysql.Connection, values: str) -> None:
    value = f"CONCAT_WS('|', {values})"
    expected = sorted(query(connection, in_duckdb(f"SELECT i, {value} FROM t")))
    assert upsert(connection, value) == [text for _, text in expected]


def test_rows_see_the_effects_of_earlier_rows(connection: pymysql.Connection) -> None:
    query(connection, "SET @n = 0")
    assert upsert(connection, "(@n := @n + 1), r = (SELECT v FROM o WHERE k = @n)") == ["10", "20", "31", None]
    assert upsert(connection, "CONCAT(IFNULL(@last, '-'), @last := i)")[1:] == ["12", "23", "34"]
    assert upsert(connection, "GET_LOCK('a', 0)") == ["1"] * 4
    assert query(connection, "SELECT RELEASE_ALL_LOCKS()") == [(4,)]
    assert len(set(upsert(connection, "(SELECT UUID() FROM o LIMIT 1)"))) == 4
    with pytest.raises(pymysql.MySQLError, match="1242"):
        upsert(connection, "(SELECT v FROM o)")


def test_stored_functions_combine_with_variables_and_subqueries(connection: pymysql.Connection) -> None:
    query(connection, "CREATE FUNCTION add_up(x INT) RETURNS INT BEGIN SET @sum = @sum + x; RETURN x; END")
    query(connection, "CREATE FUNCTION clear() RETURNS INT BEGIN DELETE FROM t; RETURN 1; END")
    query(connection, "SET @sum = 0")
    assert upsert(connection, "add_up(i IN (SELECT k FROM o)) + @sum") == ["2", "3", "4", "3"]
    with pytest.raises(pymysql.MySQLError, match="1442"):
        upsert(connection, "@sum + clear()")


def test_a_seeded_sequence_continues_when_a_variable_changes_its_type(connection: pymysql.Connection) -> None:
    assert upsert(connection, "LEFT(CONCAT(RAND(3), @new, @new := i), 4)")[1:] == ["0.37", "0.14", "0.62"]


def test_each_row_of_values_has_its_own_seed_and_literals(connection: pymysql.Connection) -> None:
    query(connection, "CREATE TABLE v (a DOUBLE)")
    query(connection, "INSERT INTO v VALUES (RAND(3)), (RAND(3)), (RAND(3))")
    query(connection, "INSERT INTO v VALUES " + ",".join(f"((SELECT v FROM o WHERE k = {k}))" for k in (1, 2)))
    query(connection, "CREATE PROCEDURE p(x INT) INSERT INTO v VALUES (x + (SELECT v FROM o WHERE k = x))")
    for k in (1, 2, 3):
        query(connection, f"CALL p({k})")
    found = [a for (a,) in query(connection, "SELECT a FROM v ORDER BY a")]
    assert found == [0.9057697559760601] * 3 + [10, 11, 20, 22, 34]


def test_a_subquery_runs_once_in_each_execution(
    connection: pymysql.Connection, monkeypatch: pytest.MonkeyPatch
) -> None:
    run, calls = stateful_plan._Subquery.__call__, []
    monkeypatch.setattr(stateful_plan._Subquery, "__call__", lambda *args: calls.append(1) or run(*args))
    query(connection, "CREATE TABLE c (a INT)")
    for count in (1, 2):
        query(connection, "INSERT INTO c VALUES (1)")
        assert upsert(connection, "i * (SELECT SUM(a) FROM c)") == [str(i * count) for i in range(1, 5)]
        assert len(calls) == count


def test_json_strings_and_json_bytes_mix_as_in_earlier_releases(connection: pymysql.Connection) -> None:
    document = "CAST(CAST(JSON_OBJECT('a', i) AS BINARY) AS JSON)"
    same = f"JSON_VALUE({document}, '$.a') = JSON_UNQUOTE(JSON_EXTRACT({document}, '$.a'))"
    assert upsert(connection, same) == ["1"] * 4
