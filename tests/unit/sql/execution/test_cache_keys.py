"""Test that a cached statement never takes anything from earlier values or from the session that cached it.

The expected results are those of MySQL 8.0.
"""

from __future__ import annotations

from contextlib import closing
from decimal import Decimal

import pytest

from aurora_mysql.sql.execution.native_statements import COMPILE_AFTER
from tests.rig.ways.binary_protocol import execute, prepare
from tests.support.local_server import query, run_local_server

#: After this many executions, a statement has passed through every cache.
WARM = COMPILE_AFTER + 4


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


@pytest.mark.parametrize("expression", ["n > {}", "{} = n", "n BETWEEN 1 AND {}"])
def test_column_names_show_each_spelling_of_a_decimal(sessions, expression):
    first, _ = sessions
    query(first, "CREATE TABLE t (id INT PRIMARY KEY, n DECIMAL(5,2))")
    query(first, "INSERT INTO t VALUES (1, 2)")
    for text in ["1.5"] * 4 + ["1.50", "1.500"]:
        with first.cursor() as cursor:
            cursor.execute(f"SELECT {expression.format(text)} FROM t WHERE id = 1")
            assert cursor.description[0][0] == expression.format(text)
