"""Test that very long unions and joins translate to flat SQL and respect MySQL's limits."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.statements.select.planner import plan_select
from aurora_mysql.sql.statements.select.select_plan import SelectPlan
from tests.support.query_session import DuckDbSession, parse
from tests.support.schema_session import SchemaSession, with_session

#: The number of branches in a UNION.
BRANCH_COUNT = 150


def run(path: Path, work: Callable[[DuckDbSession], Awaitable[None]]) -> None:
    async def main(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE t (id INT PRIMARY KEY, a VARCHAR(20))")
        await schema.rows("t", [(number, f"text {number % 10}") for number in range(BRANCH_COUNT)])
        await work(DuckDbSession(schema))

    with_session(path, main)


def union(word: str, *branches: str) -> str:
    """Return a UNION that cycles through `branches`, each formatted with its position."""
    return f" UNION {word} ".join([branches[number % len(branches)].format(number) for number in range(BRANCH_COUNT)])


def nesting_depth(sql: str) -> int:
    """Return the maximum nesting depth of parentheses."""
    depth = deepest = 0
    for character in sql:
        depth += {"(": 1, ")": -1}.get(character, 0)
        deepest = max(deepest, depth)
    return deepest


@pytest.mark.parametrize(
    "branches",
    [
        ("SELECT {0} AS n",),
        ("SELECT {0} AS n", "SELECT id + 0 FROM t WHERE id + 0 = {0}"),
        ("SELECT id + 0 AS n FROM t WHERE id + 0 = {0}",),
        ("SELECT {0} AS n", "SELECT {0}.0"),
    ],
    ids=["rows", "rows and tables", "tables", "types"],
)
def test_long_union_is_translated_flat(branches: tuple[str, ...], tmp_path: Path) -> None:
    """Branch order is preserved without a tree, for which DuckDB needs quadratic time."""

    async def work(q: DuckDbSession) -> None:
        numbers = [(number,) for number in range(BRANCH_COUNT)]
        assert await q.select(union("ALL", *branches)) == numbers
        assert sorted(await q.select(union("", *branches, *branches))) == numbers
        assert await q.select(f"SELECT COUNT(*), SUM(n) FROM ({union('ALL', *branches)}) u") == [
            (BRANCH_COUNT, sum(range(BRANCH_COUNT)))
        ]
        plan = q.plan(union("ALL", *branches))
        assert isinstance(plan, SelectPlan)
        assert nesting_depth(plan.select.sql) < 10

    run(tmp_path, work)


def test_long_union_removes_duplicates(tmp_path: Path) -> None:
    async def work(q: DuckDbSession) -> None:
        rows = await q.select(union("", "SELECT 1", "SELECT 'a'", "SELECT 'A'", "SELECT NULL"))
        assert len(rows) == 3
        assert {str(value).lower() for (value,) in rows} == {"1", "a", "none"}
        assert len(await q.select(union("ALL", "SELECT 1", "SELECT NULL"))) == BRANCH_COUNT

    run(tmp_path, work)


def test_join_table_limit_matches_mysql(tmp_path: Path) -> None:
    async def work(q: DuckDbSession) -> None:
        def joined(count: int) -> str:
            return "SELECT COUNT(*) FROM t t0 " + " ".join(
                [f"JOIN t t{number} ON t{number}.id = t0.id" for number in range(1, count)]
            )

        plan_select(parse(joined(61)), q.context(""))
        with pytest.raises(MySQLError) as caught:
            plan_select(parse(joined(62)), q.context(""))
        assert caught.value.errno == 1116

    run(tmp_path, work)
