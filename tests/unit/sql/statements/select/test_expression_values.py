"""Test that the row executor's results equal DuckDB's, down to the bytes that a client receives."""

from __future__ import annotations

import datetime as dt
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.errors import MySQLError, StalePlanError
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.sql.run.row_query import RowQuery
from aurora_mysql.sql.statements.row_expressions.compiled_expression import try_compile_expression
from aurora_mysql.sql.statements.select.planner import plan_select
from tests.support.query_session import QuerySession, parse
from tests.support.result_encoding import column_encoder
from tests.support.schema_session import SchemaSession, with_session

CREATE = """CREATE TABLE t (id INT PRIMARY KEY, n INT, u INT UNSIGNED, big BIGINT, c DECIMAL(10,2), f DOUBLE,
    s VARCHAR(40), b VARCHAR(20) COLLATE utf8mb4_bin, d DATE, at DATETIME, fine DATETIME(3), x VARBINARY(10),
    must DATETIME NOT NULL, g INT, j JSON)"""
_DAY, _MOMENT = dt.date(2024, 2, 29), dt.datetime(2024, 12, 31, 23, 59, 58)
ROWS: list[tuple[Any, ...]] = [
    (
        1,
        5,
        7,
        2**62,
        Decimal("12.50"),
        1.5,
        "Anna",
        "Anna",
        _DAY,
        _MOMENT,
        _MOMENT,
        b"ab",
        _MOMENT,
        1,
        '{"a": 3, "b": ["x", 1], "t": "Text"}',
    ),
    (
        2,
        -3,
        0,
        -1,
        Decimal("-0.05"),
        -0.25,
        "  Ünïcode ß ",
        "x",
        _DAY,
        _MOMENT,
        _MOMENT,
        b"",
        _MOMENT,
        1,
        '{"a": 2.5, "b": [], "c": 5}',
    ),
    (3, None, None, None, None, None, None, None, None, None, None, None, _MOMENT, None, None),
    (
        4,
        0,
        4294967295,
        0,
        Decimal("99999999.99"),
        1e300,
        "",
        "A",
        dt.date(1, 1, 1),
        _MOMENT,
        None,
        b"\xff",
        _MOMENT,
        2,
        '{"a": null, "t": "7"}',
    ),
    (
        5,
        2147483647,
        1,
        9,
        Decimal("0.00"),
        0.1,
        "anna ",
        "a%b",
        _DAY,
        dt.datetime(1970, 1, 1),
        None,
        b"a",
        _MOMENT,
        2,
        "[1, 2]",
    ),
    (
        6,
        10,
        10,
        10,
        Decimal("1.00"),
        3.0,
        "2024-02-29",
        "10",
        ZeroDate(0, 0, 0),
        _MOMENT,
        None,
        b"1",
        _MOMENT,
        2,
        '{"a": "12", "b": {"k": 1}, "c": 0}',
    ),
]
EXPRESSIONS = """
1 | n + 1 | n - u | -n | -c | c * 2.5 | c * c | c + n | n * f | u * 2 | 7 DIV 2 | n DIV 3 | n % 3 | c / 3
n / u | n / 7.25
s IN (_utf8mb4'anna', _utf8mb3'x') | b = _utf8mb4'anna' | CONCAT(s, _utf8mb4' é') | n = _utf8mb4'5'
JSON_UNQUOTE(JSON_EXTRACT(j, _utf8mb4'$.t')) | d > _utf8mb4'2024-01-01' | s LIKE _utf8mb4'a%'
n = 5 | n <> 5 | n < u | c > 0 | c = 12.5 | f > 1 | n <=> NULL | n <=> 5 | s <=> NULL | n IS NULL | s IS NOT NULL
n * c | c * 0 | c / -4 | n IS TRUE | n IS FALSE | NOT n | n AND u | n OR NULL | n > 1 AND c < 5 OR s = 'anna'
n BETWEEN 0 AND 10 | n + 1 BETWEEN 0 AND u | n + 1 IN (6, 2.5, c) | LOWER(s) IN ('ANNA', s) | NULLIF(n + 1, 6)
CASE n + 1 WHEN c THEN 'a' WHEN 6 THEN s ELSE 'b' END | NULLIF(LOWER(s), 'Anna') | (n + 1 BETWEEN 0 AND 6) IN (1, n)
s = 'anna' | s = 'ANNA' | s <> 'x' | s < 'b' | b = 'anna' | b = 'Anna' | b > 'B' | s LIKE 'a%' | s LIKE '%N_a'
s NOT LIKE 'a%' | b LIKE 'a%' | b LIKE 'a\\%b' | n IN (1, 5, 10) | n IN (1, NULL) | s IN ('anna', 'x') | n NOT IN (5)
d = '2024-02-29' | d > '2024-01-01' | d < '2024-02-29 10:00:00' | at > '2024-01-01'
at BETWEEN '2024-01-01' AND '2025-01-01'
at > d | d <= at | at = must | n = '5' | '10' = n
IF(n > 1, 'big', 'small') | IF(n, c, 0) | IF(n, c, n) | IF(n > 1, n, s) | IF(n > 1, d, at) | IF(n, f, 1)
CASE WHEN n > 5 THEN 'a' WHEN n < 0 THEN 'b' END | CASE n WHEN 5 THEN c WHEN 10 THEN 1.25 ELSE 0 END
CASE s WHEN 'ANNA' THEN 1 ELSE 2 END | COALESCE(n, 0) | COALESCE(n, c, 1) | IFNULL(s, 'none') | IFNULL(c, 0)
IFNULL(d, at)
NULLIF(n, 5) | NULLIF(s, 'anna') | ISNULL(n) | GREATEST(n, u) | LEAST(n, c) | GREATEST(n, 2.5, f)
ABS(n) | ABS(c) | CEIL(c) | FLOOR(c) | FLOOR(n) | ROUND(c) | ROUND(c, 1) | ROUND(c, 4) | ROUND(n, 2) | ROUND(n)
UPPER(s) | LOWER(s) | UPPER('ß') | LOWER('ẞİ') | LENGTH(s) | CHAR_LENGTH(s) | LENGTH(n) | CONCAT(s, '-', n)
CONCAT(s, c)
CONCAT(f, 'x')
CONCAT(d, ' ', at) | CONCAT(fine) | CONCAT_WS(',', s, n, c) | CONCAT_WS(NULL, s) | LEFT(s, 2) | LEFT(s, -1)
RIGHT(s, 3)
RIGHT(s, 0) | SUBSTRING(s, 2) | SUBSTRING(s, 2, 2) | SUBSTRING(s, -3, 2) | SUBSTRING(s, 0, 2) | SUBSTR(s, 3)
MID(s, 1, 1)
TRIM(s) | LTRIM(s) | RTRIM(s) | TRIM(LEADING 'A' FROM s) | TRIM(BOTH 'a' FROM s) | REPLACE(s, 'n', 'mm')
REPLACE(s, '', 'x')
REPLACE(s, 'n', NULL) | MD5(s) | SHA1(n)
DATE(at) | DATE(d) | YEAR(d) | MONTH(at) | DAY(d) | QUARTER(at) | HOUR(at) | MINUTE(at) | SECOND(at)
DAYOFWEEK(d) | WEEKDAY(at)
DAYOFYEAR(d) | DATE_FORMAT(at, '%Y-%m') | DATE_FORMAT(d, '%W %e %M %y') | DATEDIFF(at, d) | UNIX_TIMESTAMP(at)
at + INTERVAL 1 DAY | d + INTERVAL 1 MONTH | d - INTERVAL 1 YEAR | d + INTERVAL 5 HOUR | at - INTERVAL '2' WEEK
DATE_ADD(d, INTERVAL 1 QUARTER) | DATE_SUB(at, INTERVAL 10 SECOND) | fine + INTERVAL 1 MINUTE
DATABASE() | CONNECTION_ID() | USER() | CURRENT_USER | CURDATE() | NOW() > at | LAST_INSERT_ID()
NOW(3) > fine | CURRENT_TIMESTAMP(6) > at | UTC_TIMESTAMP(1) > at | CURTIME(2) >= "00:00:00"
j->'$.a' | j->>'$.t' | JSON_UNQUOTE(JSON_EXTRACT(j, '$.b[0]')) | j->'$.a' = 3 | j->'$.t' = 'Text' | j->>'$.t' = 'text'
JSON_CONTAINS(j, '"x"', '$.b') | JSON_LENGTH(j) | JSON_LENGTH(j, '$.b') | CAST(j->>'$.a' AS DECIMAL(10,1)) | j->'$.b'
CAST(JSON_UNQUOTE(JSON_EXTRACT(j, '$.a')) AS DECIMAL) = 3 | j->'$.c' > 1 | JSON_EXTRACT(j, '$.a', '$.t')
CAST(n AS CHAR) | CAST(c AS SIGNED) | CAST(s AS CHAR) | CAST(c AS DECIMAL(12,1)) | CAST(n AS DECIMAL(12,3))
CONVERT_TZ(at, 'UTC', '+02:00') | CONVERT_TZ(fine, 'Europe/Berlin', 'UTC') | CONVERT_TZ(d, 'UTC', 'nowhere')
j->>'$.a' = 3 | j->>'$.a' > 2.4 | COALESCE(c, 0) + 1 | JSON_LENGTH(j->'$.b') | JSON_UNQUOTE(j->'$.c') = n
CAST(at AS DATE) | CAST(u AS SIGNED) | CAST(n AS UNSIGNED) | CONVERT(d, CHAR) | CAST(f AS CHAR) | CAST(d AS DATE)
"""
GROUPED = """
g, COUNT(*) | g, SUM(n) | g, SUM(c), AVG(c) | g, AVG(n), MIN(d), MAX(at) | g, COUNT(DISTINCT s) | g, MAX(c) - MIN(c)
g, IFNULL(SUM(n), 0) | g + 1, COUNT(n) > 1 | g, SUM(n * c) | g, COUNT(*) AS many
"""


def split_cases(text: str) -> list[str]:
    return [part.strip() for line in text.strip().splitlines() for part in line.split(" | ")]


def encode_rows(rows: list[Any], columns: list[ResultColumn]) -> list[list[bytes]]:
    encoders = [column_encoder(column) for column in columns]
    return [[encode(value) for encode, value in zip(encoders, row, strict=True)] for row in rows]


async def encode_outcome(pending: Any) -> Any:
    try:
        result = await pending
    except MySQLError as error:
        return error.errno
    return result and encode_rows(result.rows, result.columns)


async def run_both_paths(q: QuerySession, sql: str) -> tuple[list[list[bytes]] | None, list[list[bytes]]]:
    """Return the results of the row executor (None if it falls back) and of DuckDB."""
    while True:
        plan = plan_select(parse(sql), q.context(sql))
        if not isinstance(plan, RowQuery):
            return None, []
        assert plan.columns is not None
        tx = q.engine.begin(q.ctx, autocommit=True)
        try:
            return await encode_outcome(plan._try_run(q.ctx, tx, ())), await encode_outcome(
                plan.general.run(q.ctx, tx, ())
            )
        except StalePlanError:  # the table's letter case was not known yet
            continue
        finally:
            await tx.rollback()


def test_expressions_match_duckdb(tmp_path: Path) -> None:
    async def main(schema: SchemaSession) -> None:
        await schema.run(CREATE)
        await schema.rows("t", ROWS)
        q = QuerySession(schema)
        wrong, left = [], []
        for expression in split_cases(EXPRESSIONS):
            answered = 0
            for row in ROWS:
                mine, theirs = await run_both_paths(q, f"SELECT {expression} AS v FROM t WHERE id = {row[0]}")
                answered += mine is not None
                if mine not in (None, theirs):
                    wrong.append((expression, row[0], mine, theirs))
            if answered < len(ROWS) - 3:
                left.append(expression)

        assert wrong == []
        assert left == []

    with_session(tmp_path, main)


def test_repeated_operand_is_evaluated_once(tmp_path: Path) -> None:
    """Otherwise each nesting level would double the work on the event loop."""

    async def main(schema: SchemaSession) -> None:
        q = QuerySession(schema)
        for form in ("({}) BETWEEN 0 AND 2", "({}) IN (1, 2.5, 0)", "CASE {} WHEN 1 THEN 1 END"):
            expression = "1 + 0"
            for _ in range(30):
                expression = form.format(expression)
            node = parse(f"SELECT {expression}").expressions[0]
            compiled = try_compile_expression(node, Table(0, "", "", ()), q.context(expression))
            assert compiled is not None
            assert compiled.compute((), (), q.ctx) == 1, form

    with_session(tmp_path, main)


@pytest.mark.parametrize(
    "tail",
    ["", " HAVING COUNT(*) > 1", " ORDER BY COUNT(*) DESC, g", " ORDER BY 2 LIMIT 1", " HAVING g > 1 ORDER BY 1"],
)
def test_aggregates_match_duckdb(tail: str, tmp_path: Path) -> None:
    async def main(schema: SchemaSession) -> None:
        await schema.run(CREATE)
        await schema.rows("t", ROWS)
        q = QuerySession(schema)
        for items in split_cases(GROUPED):
            mine, theirs = await run_both_paths(q, f"SELECT {items} FROM t WHERE id BETWEEN 1 AND 6 GROUP BY g{tail}")
            assert mine is not None
            assert (mine if "ORDER" in tail else sorted(mine)) == (theirs if "ORDER" in tail else sorted(theirs)), items

    with_session(tmp_path, main)
