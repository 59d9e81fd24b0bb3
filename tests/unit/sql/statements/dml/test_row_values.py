"""Test that the row executor computes the same INSERT and UPDATE values as DuckDB, or falls back to DuckDB."""

from __future__ import annotations

import datetime as dt
import re
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression
from tests.support.query_session import QuerySession, parse
from tests.support.schema_session import SchemaSession, with_session

ROWS: list[tuple[Any, ...]] = [
    (1, 5, dt.datetime(2024, 1, 31, 10, 30), "a b", '{"k": [1, 2]}', b"\x00\xff" * 8),
    (2, -3, dt.datetime(9999, 12, 31, 23, 59, 59), "2024-02-30", "[]", b"x"),
    (3, 2**31 - 1, dt.datetime(1, 1, 1), "414243", "null", b""),
    (4, None, None, None, None, None),
    (5, 0, dt.datetime(2024, 2, 29), "6ccd780c-baba-1026-9564-5b8c656024db", '"é"', b"0123456789abcdef"),
    (6, 1_700_000_000, dt.datetime(1970, 1, 1), "05/06/2024", "1", b"\xe9"),
]
EXPRESSIONS = [
    "d + INTERVAL 1 DAY",
    "DATE_ADD(d, INTERVAL 1 MONTH)",
    "d - INTERVAL 90 MINUTE",
    "DATE_SUB(DATE(d), INTERVAL 2 WEEK)",
    "d + INTERVAL -3 HOUR",
    "d + INTERVAL id DAY",
    "SUBDATE(d, 3)",
    "TIMESTAMPADD(MINUTE, 5, d)",
    "FROM_UNIXTIME(n)",
    "STR_TO_DATE(s, '%d/%m/%Y')",
    "STR_TO_DATE(s, '%Y-%m-%d')",
    "CAST(s AS SIGNED)",
    "CAST(n AS DECIMAL(6,2))",
    "CAST(d AS DATE)",
    "HEX(s)",
    "HEX(n)",
    "HEX(b)",
    "UNHEX(s)",
    "SHA2(s, 256)",
    "SHA2(b, 512)",
    "SHA2(s, 7)",
    "UUID_TO_BIN(s)",
    "UUID_TO_BIN(s, 1)",
    "BIN_TO_UUID(b)",
    "JSON_OBJECT('a', n, 'b', s, 'c', j, 'd', NULL, 'e', TRUE, 'f', 1.50)",
    "JSON_ARRAY(n, s, j, NULL, FALSE)",
    "JSON_ARRAY()",
    "JSON_SET(j, '$.a', n, '$.k', CAST('[3]' AS JSON))",
    "JSON_REPLACE(j, '$.k', NULL)",
    "JSON_INSERT(j, '$.b', s)",
    "JSON_REMOVE(j, '$.k')",
    "CAST(j AS JSON)",
    "1 / 3",
    "n / 7",
    "n / n",
    "DATEDIFF(d, DATE(d))",
    "UNIX_TIMESTAMP(d)",
]


def run(path: Path, work: Callable[[QuerySession], Awaitable[None]]) -> None:
    async def main(schema: SchemaSession) -> None:
        await schema.run(
            "CREATE TABLE t (id INT PRIMARY KEY, n INT, d DATETIME, s VARCHAR(40), j JSON, b VARBINARY(16))"
        )
        await work(QuerySession(schema))

    with_session(path, main)


async def answer(compute: Callable[[], Awaitable[Any]]) -> Any:
    """Return the computed value or the error number."""
    try:
        return await compute()
    except MySQLError as error:
        return f"error {error.errno}"


def test_row_executor_matches_duckdb(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        table = q.engine.catalog.tables["d", "t"]
        tx = q.engine.begin(q.ctx, autocommit=True)
        sure = 0
        for text in EXPRESSIONS:
            sql = f"SELECT {text}"
            expression = RowExpression(parse(sql).expressions[0], table, q.context(sql))
            compute = expression.fast
            assert compute is not None, text
            for row in ROWS:

                async def in_python(row: Any = row, compute: Any = compute) -> Any:
                    return compute(row, (), q.ctx)

                async def in_duckdb(row: Any = row, expression: Any = expression) -> Any:
                    return await expression._evaluate_in_duckdb(row, (), q.ctx, tx)

                q.ctx.warnings.clear()
                try:
                    found = await answer(in_python)
                except RestartInDuckDB:
                    continue
                assert not q.ctx.warnings
                expected = await answer(in_duckdb)
                assert found == expected and type(found) is type(expected), (text, row)
                sure += 1
        await tx.rollback()
        assert sure > 0.7 * len(EXPRESSIONS) * len(ROWS)

    run(tmp_path, work)


def test_a_uuid_is_new_for_each_row(tmp_path: Path) -> None:
    async def work(q: QuerySession) -> None:
        sql = "SELECT UUID()"
        expression = RowExpression(parse(sql).expressions[0], q.engine.catalog.tables["d", "t"], q.context(sql))
        assert expression.fast is not None
        found = {expression.fast((), (), q.ctx) for _ in range(10)}
        assert len(found) == 10
        assert all(re.fullmatch(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", str(text)) for text in found)

    run(tmp_path, work)
