"""Statements as drivers send them share a plan in the core, and get the same packets as from Python."""

from __future__ import annotations

import datetime as dt
import struct
from decimal import Decimal

import pytest

from tests.support.native_twins import Twins

_SCHEMA = (
    "CREATE TABLE t (id INT PRIMARY KEY, s VARCHAR(9), u BINARY(2), x DOUBLE, n DECIMAL(5,2), at DATETIME(6),"
    " KEY (s), KEY (u), KEY (x), KEY (n), KEY (at))",
    "INSERT INTO t VALUES (-1, 'it''s', x'00ff', -0.5, -1.25, '2024-01-01'), (0, '5%', 'ab', 0, 0, NULL),"
    " (1, NULL, x'8000', 1e300, 1.25, '2024-01-01 10:00:00.5'), (2, '2', NULL, NULL, NULL, '2024-01-02')",
)
_WARM_UP_RUNS = 3


@pytest.mark.parametrize(
    ("template", "values"),
    [
        ("/* request {0} */ SELECT s FROM t WHERE id = {0}", range(3)),
        ("SELECT /* Page::load 10.0.0.{0} */ s FROM t WHERE id = {0}", range(3)),
        ("SELECT s FROM t WHERE id = {0} /*controller='{0}'*/;", range(3)),
        ("SELECT s FROM t WHERE id = {0}; -- {0}", range(3)),
        ("SELECT s FROM t WHERE id = -{}", range(3)),
        ("SELECT id FROM t WHERE s = '{}'", ["it''s", r"it\'s", r"5\%", "2"]),
        ('SELECT id FROM t WHERE s = "{}"', ["it's", 'a""b', "2"]),
        ("SELECT id FROM t WHERE u = x'{}'", ["00ff", "8000", "6162"]),
        ("SELECT id FROM t WHERE u IN (0x{}, _binary x'6162')", ["00ff", "8000"]),
        ("SELECT id FROM t WHERE x = {}", ["1e300", "0e0", "5E-1"]),
        ("SELECT id FROM t WHERE n >= {}", ["1.25", "1.26", "9.99"]),
    ],
)
def test_texts_share_a_plan(twins: Twins, template, values) -> None:
    twins.set_up(*_SCHEMA)
    for _ in range(_WARM_UP_RUNS):
        twins.compare(template.format(values[0]))
    assert all([twins.compare(template.format(value)) for value in values])


def test_prepared_statements_take_values_of_every_kind(twins: Twins) -> None:
    twins.set_up(*_SCHEMA)
    numbers = [1, -1, 0, None, Decimal("1.25"), Decimal("-1.25"), -0.5, 1e3, "2", "-1"]
    times = [dt.date(2024, 1, 2), dt.datetime(2024, 1, 1), dt.datetime(2024, 1, 1, 10, 0, 0, 500000), None]
    cases = {"id": numbers, "x": numbers, "n": numbers, "u": [b"\0\xff", b"ab", None], "at": times}
    for column, values in cases.items():
        sql = f"SELECT id FROM t WHERE {column} <=> ?"
        for _ in range(_WARM_UP_RUNS + 1):
            declined = [value for value in values if not twins.compare(sql, [value], is_binary=True)]
        assert declined == [], column


def test_prepare_and_close_for_every_query(twins: Twins) -> None:
    twins.set_up(*_SCHEMA)
    sql = "SELECT s FROM t WHERE id = ?"
    for number in range(3 * _WARM_UP_RUNS):
        is_native = twins.compare(sql, [number % 3], is_binary=True)
        closed = [client.close_statement(sql) for client in (twins.native, twins.python)]
    assert is_native and closed[0] == closed[1]
    reply = twins.native.command(b"\x17" + closed[0] + struct.pack("<BI", 0, 1))
    assert struct.unpack_from("<BH", reply) == (0xFF, 1243)
    # Python takes over a statement that the core has prepared.
    assert [twins.compare(sql, [1], is_binary=True) for _ in range(2)][-1]
    twins.native.close_statement(sql), twins.python.close_statement(sql)
    assert twins.compare(sql, [1], is_binary=True)
    twins.set_up("ALTER TABLE t MODIFY s TEXT, DROP KEY s")
    assert not twins.compare(sql, [2], is_binary=True)


def test_session_statements_stay_in_the_core(twins: Twins) -> None:
    twins.set_up(*_SCHEMA)
    statements = (
        "SET autocommit=0",
        "UPDATE t SET x = 3 WHERE id = 2",
        "ROLLBACK",
        "UPDATE t SET n = 3 WHERE id = 2",
        "SET autocommit=1",
        "SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED",
        "START TRANSACTION READ ONLY",
        "SELECT x, n FROM t WHERE id = 2",
        "COMMIT",
        "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
        "SELECT SQL_CALC_FOUND_ROWS id FROM t LIMIT 1, 1",
        "SELECT FOUND_ROWS()",
    )
    for _ in range(_WARM_UP_RUNS + 2):
        declined = [sql for sql in statements if not twins.compare(sql)]
    assert declined == []
    for sql in statements:
        twins.compare(sql)
        twins.compare("SHOW WARNINGS")
        twins.compare("SHOW VARIABLES WHERE variable_name IN ('autocommit', 'transaction_isolation')")
    twins.compare("START TRANSACTION READ ONLY")
    assert not twins.compare("UPDATE t SET x = 3 WHERE id = 2")


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT at + INTERVAL 1 DAY, DATE_SUB(at, INTERVAL id MONTH), INTERVAL '2' HOUR + at FROM t WHERE id = 1",
        "SELECT id FROM t WHERE at > NOW() - INTERVAL 1 DAY",
        "SELECT CAST(id AS CHAR(20)), EXTRACT(YEAR_MONTH FROM at) FROM t WHERE id = 1",
        "SELECT s FROM wide WHERE s LIKE '77!_%' ESCAPE '!'",
        "SELECT n FROM (SELECT k, COUNT(*) AS n FROM wide GROUP BY k) d WHERE k = 7",
        "SELECT n FROM (SELECT k, RANK() OVER (PARTITION BY k ORDER BY id) AS n FROM wide) d WHERE k = 7",
        "SELECT * FROM (SELECT id FROM wide UNION SELECT k FROM wide) d WHERE id IN (7, 8)",
        "SELECT d.n FROM t LEFT JOIN (SELECT id, k + 1 AS n FROM wide) d ON d.id = t.id",
        "WITH c AS (SELECT id, k FROM wide) SELECT b.k FROM c a JOIN c b ON b.id = a.k WHERE a.id = 70",
        "SELECT id FROM wide WHERE state = 'paid' AND k = 7",
    ],
)
def test_usual_forms_search_an_index(twins: Twins, sql: str) -> None:
    numbers = "WITH RECURSIVE n (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 79)"
    twins.set_up(
        *_SCHEMA,
        "CREATE TABLE wide (id INT PRIMARY KEY, k INT, s VARCHAR(9) CHARACTER SET latin1, state VARCHAR(9),"
        " KEY (state), KEY (k, s), KEY (s))",
        f"INSERT INTO wide {numbers} SELECT a.i * 80 + b.i, a.i * 10, CONCAT(a.i, '_'), 'paid' FROM n a, n b",
        "SELECT id FROM wide WHERE id = 1",
    )
    assert any([twins.compare(sql) for _ in range(_WARM_UP_RUNS + 2)])
