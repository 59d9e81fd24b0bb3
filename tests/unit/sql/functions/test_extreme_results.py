"""The results for extreme arguments are MySQL's, on both executors."""

from __future__ import annotations

from contextlib import closing

import pymysql
import pytest

from tests.support.local_server import query, run_local_server

DIGITS = "9" * 5000
ZERO = "0000-00-00 00:00:00"
#: Expressions over the row of `t`, with their value as text or the number of their error.
RESULTS = {
    "TRUNCATE(2.25, -2000000000)": "0",
    "TRUNCATE(n, -10000000)": "0",
    "ROUND(n, -3000000000)": "0",
    "ROUND(n, 18446744073709551615)": "2.25",
    "SUBSTRING_INDEX('a,b', ',', 18446744073709551615)": "a,b",
    "LENGTH(CAST('z' AS BINARY(70000000)))": None,
    "LENGTH(CAST(id AS CHAR(70000000) CHARACTER SET binary))": None,
    "LENGTH(CAST(id AS BINARY(2000000)))": "2000000",
    "CAST(id AS BINARY(4294967296))": 1439,
    "CAST(last AS DATETIME(31))": 1426,
    "STATEMENT_DIGEST(CONCAT('SELECT ', REPEAT('(', 3000)))": 1436,
    "CAST(n AS DECIMAL(0))": "2",
    "LEAST(DATE(last), '0000-00-00')": "0000-00-00",
    "DATE_FORMAT(last, '') <=> 'a'": "0",
    "'a' REGEXP '((a{20}){20}){20}'": "0",
    "ST_ASTEXT(ST_LINEINTERPOLATEPOINTS(LINESTRING(POINT(-big, 0), POINT(big, 0)), 0)) IS NULL": "0",
    "LENGTH(WEIGHT_STRING('z' AS BINARY(70000000)))": None,
    "LENGTH(WEIGHT_STRING('z' COLLATE utf8mb4_bin AS CHAR(400000000)))": None,
    "HEX(WEIGHT_STRING('z' COLLATE utf8mb4_bin AS CHAR(3)))": "00007A000020000020",
    "LENGTH(CONCAT_WS(SPACE(1000000)" + ", id" * 70 + "))": None,
    "LENGTH(CONCAT(SPACE(34000000), SPACE(34000000)))": None,
    "CONCAT_WS(SPACE(1), NULL, id, 2)": "1 2",
    "LENGTH(REGEXP_REPLACE(REPEAT('a', 10000), 'a', REPEAT('b', 10000)))": 3684,
    "LENGTH(REGEXP_REPLACE(REPEAT('a', 100000), '.+', REPEAT('$0', 1000), 1, 1))": 3684,
    "LENGTH(REGEXP_REPLACE(REPEAT('ab', 5000), '(a)(b)', '$2$1$1'))": "15000",
    r"HEX(REGEXP_REPLACE('ab', 'a', '\\uD83D\\uDE00'))": "F09F988062",
    "REGEXP_INSTR('a', '((a{100}){100}){100}')": 3698,
    "REGEXP_INSTR('a', 'a{1000}|a{1,16000000}')": "1",
    f"CAST('{'0' * 5000}7' AS SIGNED)": "7",
    f"last - INTERVAL '1:{DIGITS}' HOUR_MINUTE": None,
    f"CAST('1:{DIGITS}' AS TIME)": None,
    "last - INTERVAL '1e999999' SECOND": None,
    "CONCAT(ADDTIME(last, '10:00:00'))": None,
    "CONCAT(TIMESTAMP(last, '10:00:00'))": None,
    "CONCAT(big * 10)": 1690,
    "HOUR(big * 10)": 1690,
    "HOUR(DEGREES(big))": 1690,
    "CONVERT_TZ(last, 'UTC', REPEAT('a/', 3000))": None,
    r"""JSON_UNQUOTE('"\\ud800"')""": 3141,
    r"""JSON_EXTRACT('1', '$."\\x"')""": 3143,
    f"JSON_EXTRACT('1', '$[{' ' * 300}x')": 3143,
    f"""JSON_SEARCH('{"[" * 24}"a"{"]" * 24}', 'one', 'a', NULL, '${"**[0]" * 8}')""": f'"${"[0]" * 24}"',
    """(SELECT v FROM JSON_TABLE('"1e99999"', '$' COLUMNS (v DECIMAL(9,2) PATH '$')) AS j)""": None,
    "COUNT(*) OVER (ORDER BY id ROWS 18446744073709551615 PRECEDING)": "1",
    "COUNT(*) OVER (ORDER BY wide RANGE 1 PRECEDING)": "1",
    "COUNT(*) OVER (ORDER BY last RANGE INTERVAL -1 DAY PRECEDING)": 3586,
    "ROW_NUMBER() OVER (PARTITION BY NULL ORDER BY NULL)": "1",
    "ROW_NUMBER() OVER (ORDER BY n RANGE 1 PRECEDING)": "1",
}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("server")) as server, closing(server.connect()) as session:
        query(session, "SET sql_mode = ''")
        columns = "n DECIMAL(9,2), wide DECIMAL(65,30), big DOUBLE, last DATETIME, body MEDIUMTEXT"
        query(session, f"CREATE TABLE t (id INT PRIMARY KEY, {columns})")
        query(session, f"CREATE TABLE post (id INT PRIMARY KEY, n INT, seen TIMESTAMP NOT NULL DEFAULT '{ZERO}')")
        # Only literals, because a table is not in the row store after a write that needed DuckDB.
        query(session, f"INSERT INTO t VALUES (1, 2.25, 1, 1.7e308, '9999-12-31 23:00:00', '{' ' * 1_500_000}')")
        query(session, "INSERT INTO post (id, n) VALUES (1, 0)")
        yield server


@pytest.fixture(params=["ON", "OFF"], ids=["rows", "duckdb"])
def connect(server, request):
    return lambda: server.connect(conv={}, init_command=f"SET aurora_memory_plans = {request.param}")


def evaluate(session, expression):
    try:
        return query(session, f"SELECT {expression} FROM t WHERE id = 1")[0][0]
    except pymysql.MySQLError as error:
        return error.args[0]


@pytest.mark.parametrize("expression", RESULTS, ids=lambda expression: expression[:60])
def test_result(connect, expression):
    with connect() as session:
        assert evaluate(session, expression) == RESULTS[expression]


@pytest.mark.parametrize("zone", ["+05:30", "Europe/Berlin"])
@pytest.mark.parametrize("mode", ["''", "DEFAULT"])
def test_zero_timestamp_is_the_same_in_every_zone(connect, zone, mode):
    with connect() as session:
        query(session, f"SET sql_mode = {mode}, time_zone = '{zone}'")
        for _ in range(3):  # the third execution runs in the core
            assert query(session, "SELECT seen FROM post WHERE id = 1") == [(ZERO,)]
            assert query(session, "SELECT id, YEAR(seen) FROM post WHERE seen < '2000-01-01'") == [("1", "0")]
            query(session, "UPDATE post SET n = n + 1 WHERE seen < '2000-01-01'")
            assert session.affected_rows() == 1
        assert query(session, "SELECT seen FROM post") == [(ZERO,)]


def test_long_decimal_is_no_datetime(connect):
    with connect() as session, pytest.raises(pymysql.MySQLError, match="1292"):
        query(session, f"UPDATE t SET last = {'9' * 35}.5")


def test_results_follow_max_allowed_packet(connect):
    def evaluate_with(limit_bytes, expression):
        with connect() as admin:
            query(admin, f"SET GLOBAL max_allowed_packet = {limit_bytes}")
            with connect() as session:
                query(admin, "SET GLOBAL max_allowed_packet = DEFAULT")
                return evaluate(session, expression), sorted({row[1] for row in query(session, "SHOW WARNINGS")})

    assert evaluate_with(1024, "LENGTH(CAST(id AS BINARY(1024)))") == ("1024", [])
    assert evaluate_with(1024, "LENGTH(CAST(id AS BINARY(1025)))") == (None, ["1301"])
    assert evaluate_with(2 << 20, "LENGTH(CONCAT(body, body))") == (None, ["1301"])
    assert evaluate_with(2 << 20, "LENGTH(CONCAT_WS(body, 1, 2, 3))") == (None, ["1301"])
    assert evaluate_with(2 << 20, "RPAD('a', 9007199254740993, 'b')") == (None, ["1301"])
    assert evaluate_with(128 << 20, "LENGTH(CAST(id AS BINARY(70000000)))") == ("70000000", [])


@pytest.mark.parametrize("call", ["CAST(a.id AS BINARY(60000000))", "LPAD(a.id, 16000000, 'x')"])
def test_long_results_of_many_rows_are_refused_before_they_are_built(server, call):
    numbers = "WITH RECURSIVE a (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM a WHERE id < 200) SELECT id FROM a"
    with server.connect() as session:
        query(session, f"CREATE TABLE IF NOT EXISTS many {numbers}")
        with pytest.raises(pymysql.MySQLError, match="1041"):
            query(session, f"SELECT MAX(LENGTH({call})) FROM many a")
