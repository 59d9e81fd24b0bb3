"""Test that a statement's answer shows nothing of an earlier statement that has made its cached plan."""

from __future__ import annotations

import pymysql
import pytest

from tests.rig.ways.binary_protocol import execute, prepare
from tests.support.local_server import query, run_local_server

#: Enough executions for a statement to enter every cache.
REPEATS = 4
PLANTED = {"s": "'4711'", "n": "4711", "x": "x'34373131'"}
#: Values of another length, and of the same length, because some plans depend on that.
OTHERS = ({"s": "'rubbish'", "n": "99999", "x": "x'ff'"}, {"s": "'junk'", "n": "9999", "x": "x'fffefdfc'"})
STATEMENTS = [
    "SELECT f({s}) v",
    "SELECT f({s}), d.f({n})",
    "SELECT f(CONCAT({n}, '0')) + 1",
    "SELECT f({s}) AS {s}",
    "SELECT id FROM t WHERE a = f({s})",
    "UPDATE t SET a = f({s}) WHERE id = 1",
    "INSERT INTO t VALUES (2, f({s}), {s}), (3, f({s}), {s}), (4, f({s}), {s})",
    "INSERT INTO t SELECT 2, {s}, {n}",
    "INSERT IGNORE INTO t VALUES (1, {s}, {x})",
    "DO f({s})",
    "SET @v = f({s})",
    "CALL p({s})",
    "SELECT {s}, {n}, CONCAT(s, {s}), (SELECT {s}), -{n} FROM t WHERE id = 1",
    "SELECT {s} {s}, _latin1{s}, N{s}, NAME_CONST({s}, {n}), {x}",
    "SELECT * FROM (SELECT {s}, {n} + 1) d",
    "WITH c AS (SELECT CONCAT({s})) SELECT * FROM c UNION SELECT {n}",
    "SELECT * FROM (VALUES ROW({x}, {s})) d",
    "SELECT {s}, a FROM t WHERE s = {x} OR id IN (1, 2, 3, {n})",
    "SELECT CAST({s} AS DATE), CAST({n} AS DECIMAL(2)), {s} + 0, STR_TO_DATE(s, {s}) FROM t",
    "SELECT a + 9223372036854770000 + {n} FROM t",
    "SELECT JSON_EXTRACT('[]', {s}) v FROM t",
    "SELECT JSON_VALUE('[]', '$.a' RETURNING DATE DEFAULT {s} ON EMPTY) v",
    "SELECT * FROM JSON_TABLE('[1]', '$[*]' COLUMNS (v TEXT PATH '$.a' DEFAULT '{n}' ON EMPTY)) j",
    "SELECT GROUP_CONCAT(s, s SEPARATOR {s}), COUNT({n}) FROM t WHERE s LIKE {s} OR s REGEXP {s} OR a",
    "SELECT @w := {s}, f({s}) FROM t",
    "SELECT a /* {n} */ + 1 FROM t",
    "SELECT /*+ NO_INDEX(t i{n}) */ a FROM t",
    "EXPLAIN FORMAT=TREE SELECT a FROM t WHERE s = {s} AND a > f({n})",
    "SHOW TABLES LIKE {s}",
]


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("planted")) as running, running.connect() as connection:
        query(connection, "CREATE TABLE t (id INT PRIMARY KEY, a INT, s VARCHAR(20))")
        query(connection, "INSERT INTO t VALUES (1, 1, 'a')")
        query(connection, "CREATE FUNCTION f(s VARCHAR(20)) RETURNS SMALLINT DETERMINISTIC RETURN s")
        query(connection, "CREATE PROCEDURE p(s VARCHAR(20)) DO f(s)")
        yield running


def observe(connection, sql, way):
    """Return the columns, rows, error and warnings of a statement, and undo its changes."""
    connection.begin()
    with connection.cursor() as cursor:
        try:
            if way == "binary":
                answer = execute(connection, prepare(connection, sql), ())
            else:
                cursor.execute(sql)
                answer = cursor.description, cursor.fetchall()
        except pymysql.MySQLError as error:
            answer = error.args
    warnings = query(connection, "SHOW WARNINGS")
    connection.rollback()
    return answer, warnings


@pytest.mark.parametrize("way", ["rows", "duckdb", "binary"])
@pytest.mark.parametrize("template", STATEMENTS)
def test_answer_does_not_depend_on_an_earlier_statement(server, template, way):
    with server.connect() as first, server.connect() as second, server.connect() as alone:
        for connection in (first, second, alone):
            query(connection, f"SET aurora_memory_plans = {way != 'duckdb'}")
        # A session with a temporary table shares no plans.
        query(alone, "CREATE TEMPORARY TABLE own (a INT)")
        for _ in range(REPEATS):
            observe(first, template.format(**PLANTED), way)
        for values in OTHERS:
            sql = template.format(**values)
            answer = observe(second, sql, way)
            assert "4711" not in repr(answer)
            assert "Internal error" not in repr(answer)
            assert answer == observe(alone, sql, way)


@pytest.mark.parametrize(("item", "name"), [("f('junk') v", "v"), ("f(s)", "f(s)"), ("1 + f('junk')", "f")])
def test_error_names_the_result_of_a_function(server, item, name):
    with server.connect() as connection, pytest.raises(pymysql.MySQLError) as raised:
        query(connection, f"SELECT {item} FROM t")
    assert f"for column '{name}'" in raised.value.args[1]
