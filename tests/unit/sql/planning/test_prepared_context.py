"""Test that a prepared statement keeps the database and the syntax of the moment when it was prepared.

The expected results are those of MySQL 8.0.
"""

from __future__ import annotations

from contextlib import closing

import pymysql
import pytest

from tests.rig.observation import observe
from tests.rig.ways.binary_protocol import execute, prepare
from tests.support.local_server import query, run_local_server

WARM = 6


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("prepared_context")) as server:
        yield server


@pytest.fixture
def sessions(server):
    with closing(server.connect()) as first, closing(server.connect()) as second:
        for name in "ab":
            query(first, f"DROP DATABASE IF EXISTS {name}")
            query(first, f"CREATE DATABASE {name}")
            query(first, f"CREATE TABLE {name}.t (id INT PRIMARY KEY, n INT, s VARCHAR(9))")
            query(first, f"INSERT INTO {name}.t VALUES (1, 0, 'in {name}')")
        for session in (first, second):
            query(session, "USE a")
        yield first, second


def prepare_in_protocol(session, sql):
    statement = prepare(session, sql)
    return lambda *values: execute(session, statement, values)[0].rows


def prepare_in_sql(session, sql):
    query(session, f"SET @sql = CONVERT(x'{sql.encode().hex()}' USING utf8mb4)")
    query(session, "PREPARE s FROM @sql")

    def run(*values):
        if values:
            query(session, f"SET @value = {values[0]}")
        answer = observe(session, "EXECUTE s USING @value" if values else "EXECUTE s")
        assert not answer.error
        return [[None if value is None else str(value) for value in row] for row in answer.rows]

    return run


both_ways = pytest.mark.parametrize("make", [prepare_in_protocol, prepare_in_sql])


@both_ways
@pytest.mark.parametrize("switch", [lambda s: query(s, "USE b"), lambda s: s.select_db("b")], ids=["USE", "INIT_DB"])
def test_update_stays_in_its_database(sessions, make, switch):
    first, second = sessions
    sql = "UPDATE t SET n = n + 1 WHERE id = ?"
    query(second, "USE b")
    in_a, in_b = make(first, sql), make(second, sql)
    for _ in range(WARM):
        in_a(1)
        in_b(1)
    switch(first)
    for _ in range(WARM):
        in_a(1)
    assert query(first, "SELECT a.t.n, b.t.n, DATABASE() FROM a.t, b.t") == [(2 * WARM, WARM, "b")]


@both_ways
@pytest.mark.parametrize(
    ("sql", "value", "expected"),
    [
        ("SELECT s FROM t WHERE id = ?", 1, "in a"),
        ("SELECT s FROM t WHERE id > ?", -1, "in a"),
        ("SELECT DATABASE() FROM t WHERE id = ?", 1, "a"),
        ("CALL p(?)", 1, "procedure a"),
    ],
)
def test_read_stays_in_its_database(sessions, make, sql, value, expected):
    first, _ = sessions
    for name in "ab":
        query(first, f"CREATE PROCEDURE {name}.p(x INT) SELECT 'procedure {name}'")
    run = make(first, sql)
    query(first, "USE b")
    assert [run(value) for _ in range(WARM)] == [[[expected]]] * WARM
    assert query(first, "SELECT s FROM t") == [("in b",)]


@both_ways
def test_schema_change_stays_in_its_database(sessions, make):
    first, _ = sessions
    run = make(first, "DROP TABLE t")
    query(first, "USE b")
    run()
    assert query(first, "SELECT table_schema FROM information_schema.tables WHERE table_schema IN ('a', 'b')") == [
        ("b",)
    ]


@both_ways
def test_dropping_the_current_database_deselects_it(sessions, make):
    first, _ = sessions
    run = make(first, "DROP DATABASE b")
    query(first, "USE b")
    run()
    assert query(first, "SELECT DATABASE()") == [(None,)]


@both_ways
def test_statement_without_a_database_gets_none(server, sessions, make):
    with closing(server.connect(database=None)) as session:
        run = make(session, "SELECT DATABASE()")
        query(session, "USE b")
        assert run() == [[None]]


def test_failed_execution_restores_the_database(sessions):
    first, _ = sessions
    statement = prepare(first, "INSERT INTO t (id) VALUES (?)")
    query(first, "DELETE FROM b.t")
    query(first, "USE b")
    with pytest.raises(pymysql.IntegrityError):
        execute(first, statement, [1])
    assert query(first, "SELECT DATABASE()") == [("b",)]


@pytest.mark.parametrize("text", ["SELECT missing", "SELECT FROM", "UPDATE missing SET n = 1"])
def test_failed_prepare_removes_the_earlier_statement_of_its_name(sessions, text):
    first, _ = sessions
    query(first, "PREPARE s FROM 'DELETE FROM t'")
    assert observe(first, f"PREPARE s FROM '{text}'").error
    assert observe(first, "EXECUTE s").error == 1243


def test_statement_that_a_procedure_prepares_keeps_its_database(sessions):
    first, _ = sessions
    query(first, "CREATE PROCEDURE b.make() PREPARE s FROM 'UPDATE t SET n = n + 1'")
    query(first, "CREATE PROCEDURE a.run() EXECUTE s")
    for sql in ("CALL b.make()", "EXECUTE s", "CALL run()"):
        query(first, sql)
    assert query(first, "SELECT a.t.n, b.t.n FROM a.t, b.t") == [(0, 2)]


@both_ways
@pytest.mark.parametrize(
    ("mode", "expression", "in_mode", "by_default"),
    [
        ("ANSI_QUOTES", '"s"', "in a", "s"),
        ("PIPES_AS_CONCAT", "id || 5", "15", "1"),
        ("NO_BACKSLASH_ESCAPES", r"LENGTH('a\nb')", "4", "3"),
        ("HIGH_NOT_PRECEDENCE", "NOT id BETWEEN -5 AND 5", "1", "0"),
    ],
)
def test_statement_keeps_its_syntax_and_shares_it_with_nobody(sessions, make, mode, expression, in_mode, by_default):
    first, second = sessions
    sql = f"SELECT {expression} k FROM t WHERE id = ?"
    query(first, f"SET sql_mode = '{mode}'")
    special = make(first, sql)
    query(first, "SET sql_mode = DEFAULT")
    plain = make(second, sql)
    assert [(special(1), plain(1)) for _ in range(WARM)] == [([[in_mode]], [[by_default]])] * WARM


@both_ways
def test_update_keeps_its_syntax(sessions, make):
    first, second = sessions
    sql = 'UPDATE t SET s = "n" WHERE id = ?'
    plain = make(first, sql)
    for session in sessions:
        query(session, "SET sql_mode = 'ANSI_QUOTES'")
    special = make(second, sql)
    for run, expected in [(plain, "n"), (special, "0")] * WARM:
        run(1)
        assert query(first, "SELECT s FROM t") == [(expected,)]


@both_ways
@pytest.mark.parametrize(
    ("mode", "later", "sql", "expected"),
    [
        ("NO_BACKSLASH_ESCAPES", "", r"SELECT CONCAT('a\', s) FROM t", r"a\in a"),
        ("", "NO_BACKSLASH_ESCAPES", r"SELECT CONCAT('a\'', s) FROM t", "a'in a"),
        ("", "ANSI_QUOTES", 'SELECT CONCAT("a", s) FROM t', "ain a"),
    ],
)
def test_text_that_is_invalid_in_the_later_mode_still_runs(sessions, make, mode, later, sql, expected):
    first, _ = sessions
    query(first, f"SET sql_mode = '{mode}'")
    run = make(first, sql)
    query(first, f"SET sql_mode = '{later}'")
    assert run() == [[expected]]


@both_ways
def test_strictness_is_that_of_the_execution(sessions, make):
    first, _ = sessions
    run = make(first, "UPDATE t SET s = 'longer than nine'")
    query(first, "SET sql_mode = ''")
    run()
    assert query(first, "SELECT s FROM t") == [("longer th",)]
