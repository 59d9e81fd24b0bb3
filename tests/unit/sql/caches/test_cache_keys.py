"""Test that a cached statement never takes anything from earlier values or from the session that cached it.

The expected results are those of MySQL 8.0.
"""

from __future__ import annotations

from contextlib import closing
from decimal import Decimal

import pytest

from tests.rig.observation import observe
from tests.rig.ways.binary_protocol import execute, prepare
from tests.support.local_server import query, run_local_server

#: After this many executions, a statement has passed through every cache.
WARM = 6


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("cache_keys")) as server:
        yield server


@pytest.fixture
def sessions(server):
    with closing(server.connect()) as first, closing(server.connect()) as second:
        query(first, "DROP TABLE IF EXISTS t")
        yield first, second


@pytest.mark.parametrize("times", [1, WARM])
@pytest.mark.parametrize(
    ("column", "template", "zero", "number"),
    [
        ("DECIMAL(9,2)", "INSERT INTO t VALUES ({id},-{value})", "0.00", "25.00"),
        ("INT", "REPLACE INTO t VALUES ({id}, - {value})", "0", "25"),
        ("DOUBLE", "INSERT INTO t VALUES ({id}, -{value}), (1{id}, -{value})", "0.0", "25.0"),
        ("BIGINT", "INSERT INTO t SET id = {id}, d = -{value}", "0", "25"),
    ],
)
def test_negative_zero_does_not_drop_later_signs(sessions, times, column, template, zero, number):
    first, second = sessions
    query(first, f"CREATE TABLE t (id INT PRIMARY KEY, d {column})")
    for key in range(10, 10 + times):
        query(first, template.format(id=key, value=zero))
    query(second, template.format(id=99, value=number))
    assert query(first, "SELECT d FROM t WHERE id = 99") == [(-25,)]


@pytest.mark.parametrize(("zero", "number"), [(0, 25), (Decimal("0.00"), Decimal("25.00")), (0.0, 25.0)])
def test_negated_parameter_keeps_its_sign_after_zero(sessions, zero, number):
    first, _ = sessions
    query(first, "CREATE TABLE t (id INT PRIMARY KEY, d DECIMAL(9,2))")
    statement = prepare(first, "INSERT INTO t VALUES (?, -?)")
    for key in range(2 * WARM):
        execute(first, statement, [key, zero if key < WARM else number])
    assert query(first, "SELECT d, COUNT(*) FROM t GROUP BY d ORDER BY d") == [(-25, WARM), (0, WARM)]


@pytest.mark.parametrize(("zero", "number"), [("- 0", "- 25"), ("-\n0.0", "-\n25.0"), ("-  0.00", "-  25.00")])
def test_long_insert_keeps_signs_after_a_first_row_with_zero(sessions, zero, number):
    first, _ = sessions
    query(first, "CREATE TABLE t (id INT PRIMARY KEY, d DECIMAL(9,2))")
    query(first, f"INSERT INTO t VALUES (0, {zero})" + "".join(f", ({key}, {number})" for key in range(1, 500)))
    assert query(first, "SELECT d, COUNT(*) FROM t GROUP BY d ORDER BY d") == [(-25, 499), (0, 1)]


@pytest.mark.parametrize("rows", [16, 17, 40])
def test_upsert_of_equal_values_does_not_fix_their_order(sessions, rows):
    first, _ = sessions
    query(first, "CREATE TABLE t (id INT PRIMARY KEY, n INT DEFAULT 0)")

    def upsert(keys, value):
        values = ", ".join(f"(ABS({key}))" for key in keys)
        query(first, f"INSERT INTO t (id) VALUES {values} ON DUPLICATE KEY UPDATE n = {value}")

    upsert([1], 1)
    upsert([1] * rows, 1)
    upsert(range(1, rows + 1), 77)
    assert query(first, "SELECT id, n FROM t ORDER BY id") == [(1, 77), *[(key, 0) for key in range(2, rows + 1)]]


def read_name(session, sql):
    return observe(session, sql).columns[0][0]


@pytest.mark.parametrize("template", ["SELECT {} FROM t WHERE id = 1", "SELECT * FROM (SELECT {} FROM t) x"])
@pytest.mark.parametrize(
    "items", [("n+1", "n + 1", "n +2"), ("count(*)", "count( * )"), ("n+n", "n /* twice */ + n"), ("n>1.5", "n>1.50")]
)
def test_column_is_named_as_this_statement_spells_it(sessions, template, items):
    first, second = sessions
    query(first, "CREATE TABLE t (id INT PRIMARY KEY, n INT)")
    for _ in range(3):
        assert read_name(first, template.format(items[0])) == items[0]
    assert tuple(read_name(second, template.format(item)) for item in items) == items


def test_procedures_name_columns_by_their_own_variables(sessions):
    first, _ = sessions
    for name in "vw":
        query(first, f"DROP PROCEDURE IF EXISTS {name}")
        query(first, f"CREATE PROCEDURE {name}({name} INT) SELECT {name}+1")
    assert [read_name(first, f"CALL {name}(1)") for name in "vw"] == ["v+1", "w+1"]


def test_each_spelling_keeps_one_plan_for_all_comments_and_literals(server, sessions):
    first, _ = sessions
    query(first, "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9))")
    plans = []
    for number in range(3):
        sql = f'/* {number} */ SELECT COUNT(*), MAX(id + {number}) FROM t WHERE s = "{number}" /* {number} */'
        for text in (sql, sql.replace(" + ", "+")):
            plans.append(server.call(lambda text=text: find_plan(server, first, text)))
    assert len(set(map(id, plans))) == 2


def find_plan(server, session, sql):
    planning, ctx = server.services.run_inner.planning, server.services.processes.get(session.thread_id())
    return planning.plan(ctx, planning.split(ctx, sql)[0])[0]


@pytest.mark.parametrize(
    ("setting", "item", "expected"),
    [
        ("time_zone = '+05:00'", "CAST(ts AS CHAR)", "2024-01-01 00:00:00"),
        ("div_precision_increment = 1", "CAST(id / 3 AS CHAR)", "259.3333"),
        ("sql_mode = 'PAD_CHAR_TO_FULL_LENGTH'", "s", "x778"),
    ],
)
def test_other_like_pattern_ignores_later_settings_of_the_first_session(sessions, setting, item, expected):
    first, second = sessions
    query(first, "CREATE TABLE t (id INT PRIMARY KEY, s CHAR(9), ts TIMESTAMP NULL)")
    for session in sessions:
        query(session, "SET time_zone = '+00:00'")
    numbers = "WITH RECURSIVE r(i) AS (SELECT 1 UNION ALL SELECT 2 * i + b FROM r, (SELECT 0 b UNION SELECT 1) bits"
    query(first, f"INSERT INTO t {numbers} WHERE i < 16384) SELECT i, CONCAT('x', i), '2024-01-01' FROM r")
    query(first, f"SELECT {item} FROM t WHERE s LIKE 'x777'")
    query(first, f"SET {setting}")
    assert query(second, f"SELECT {item} FROM t WHERE s LIKE 'x778'") == [(expected,)]


@pytest.mark.parametrize("zero", ["-0", "-0.00", "-0.0000000000000"])
def test_decimal_parameter_has_no_negative_zero(sessions, zero):
    first, _ = sessions
    query(first, "CREATE TABLE t (s VARCHAR(20))")
    execute(first, prepare(first, "INSERT INTO t VALUES (?)"), [Decimal(zero)])
    assert query(first, "SELECT s FROM t") == [(zero[1:],)]
