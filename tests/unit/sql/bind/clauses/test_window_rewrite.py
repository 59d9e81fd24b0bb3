"""Test that rewriting a correlated aggregate subquery as a window function keeps the query's results."""

from __future__ import annotations

import datetime as dt
import random
from collections.abc import Awaitable, Callable
from decimal import Decimal

import pytest

from aurora_mysql.sql.compiler.queries import compile_select
from aurora_mysql.sql.statements.select.select_plan import SelectPlan
from tests.support.query_session import QuerySession, parse
from tests.support.schema_session import SchemaSession
from tests.support.shared_engine import with_shared_session
from tests.unit.sql.bind.test_narrow_sums import planned, rows_of


def run(work: Callable[[QuerySession], Awaitable[None]]) -> None:
    async def main(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE part (id INT PRIMARY KEY, kind VARCHAR(9), box INT)")
        await schema.run(
            "CREATE TABLE line (id INT PRIMARY KEY, part INT, n INT, price DECIMAL(9,2), note VARCHAR(9), at DATETIME)"
        )
        await schema.run("CREATE TABLE shop (part INT, name VARCHAR(9), PRIMARY KEY (part, name))")
        rng = random.Random(5)
        await schema.rows("part", [(i, rng.choice("ab"), rng.choice([1, 2, None])) for i in range(12)])
        await schema.rows("shop", [(i, name) for i in range(12) for name in "xyz" if rng.random() < 0.6])
        lines = []
        for i in range(200):
            price = None if rng.random() < 0.1 else Decimal(rng.randrange(5000)) / 100
            at = None if rng.random() < 0.1 else dt.datetime(2024, 1, 1) + dt.timedelta(hours=rng.randrange(200))
            part, n = rng.choice([None, *range(14)]), rng.choice([None, 1, 2, 3])
            lines.append((i, part, n, price, rng.choice("pq"), at))
        await schema.rows("line", lines)
        await work(QuerySession(schema))

    with_shared_session(main)


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT SUM(price) / 7.0 FROM line, part WHERE part.id = part AND kind = 'a' "
        "AND price < (SELECT 0.7 * AVG(price) FROM line WHERE part = part.id)",
        "SELECT l.id, kind, price FROM part p JOIN line l ON l.part = p.id WHERE kind IN ('a', 'c') "
        "AND (SELECT MIN(x.price) FROM line x WHERE p.id = x.part) = l.price ORDER BY l.id",
        "SELECT kind, COUNT(*), MAX(note) FROM part p, line l WHERE l.part = p.id AND kind LIKE 'A%' AND note <> 'q' "
        "AND n >= (SELECT SUM(n) / COUNT(*) FROM line WHERE part = p.id) GROUP BY kind",
        "SELECT l.id, s.name FROM part p, line l, shop s WHERE l.part = p.id AND s.part = l.part AND kind = 'b' "
        "AND l.n > (SELECT AVG(x.n) FROM line x, shop y WHERE y.part = x.part AND x.part = p.id) ORDER BY 1, 2",
        "SELECT l.id, l.at FROM part p JOIN line l ON l.part = p.id WHERE kind = 'b' "
        "AND l.at >= (SELECT MAX(at) - INTERVAL 1 DAY FROM line WHERE part = p.id) ORDER BY l.id DESC LIMIT 9",
        "SELECT l.id FROM part p, line l WHERE l.part = p.id AND kind = 'a' "
        "AND 15 < (SELECT COUNT(*) FROM line WHERE part = p.id) UNION SELECT -1 ORDER BY 1",
        "SELECT p.id FROM part p WHERE box = 1 AND EXISTS (SELECT 1 FROM line l, shop s WHERE l.part = s.part "
        "AND s.name = 'x' AND s.part = p.id AND l.n < (SELECT MAX(n) FROM line m WHERE m.part = s.part)) ORDER BY id",
    ],
)
def test_window_rewrite_matches_subquery(sql: str) -> None:
    async def work(q: QuerySession) -> None:
        plan = planned(q, sql)
        exact = compile_select(parse(sql), q.context(sql))
        assert "QUALIFY" not in exact.sql
        found = await rows_of(q, plan)
        assert found and found == await rows_of(q, SelectPlan(q.schema.services, exact, exact.columns))
        assert ("QUALIFY" in plan.select.sql) == ("note" not in sql)

    run(work)


@pytest.mark.parametrize(
    "sql",
    [
        # The subquery reads different rows, because one side has an extra condition.
        "SELECT l.id FROM line l, part p WHERE l.part = p.id AND kind = 'a' AND l.n = 2 "
        "AND price < (SELECT AVG(price) FROM line WHERE part = p.id)",
        "SELECT l.id FROM line l, part p WHERE l.part = p.id AND kind = 'a' "
        "AND price < (SELECT AVG(price) FROM line WHERE part = p.id AND n = 2)",
        "SELECT l.id FROM line l, part p WHERE l.id = p.id AND kind = 'a' "
        "AND price < (SELECT AVG(price) FROM line WHERE part = p.id)",
        "SELECT l.id FROM line l, part p WHERE l.part = p.id AND kind = 'a' AND RAND() < 0.5 "
        "AND price < (SELECT AVG(price) FROM line WHERE part = p.id)",
        "SELECT l.id FROM part p JOIN line l USING (id) WHERE l.part = p.id AND kind = 'a' "
        "AND price < (SELECT AVG(price) FROM line WHERE part = p.id)",
        # The aggregate also reads the current row of the shared table.
        "SELECT l.id FROM line l, part p WHERE l.part = p.id AND kind = 'a' "
        "AND n < (SELECT SUM(x.n - l.n) FROM line x WHERE x.part = p.id)",
        # An outer join adds rows; the query needs every group of the table; the aggregate is unsupported.
        "SELECT l.id FROM part p LEFT JOIN line l ON l.part = p.id WHERE kind = 'a' "
        "AND price < (SELECT AVG(price) FROM line WHERE part = p.id)",
        "SELECT l.id FROM line l, part p WHERE l.part = p.id "
        "AND price < (SELECT AVG(price) FROM line WHERE part = p.id)",
        "SELECT l.id FROM line l, part p WHERE l.part = p.id AND kind = 'a' "
        "AND n < (SELECT COUNT(DISTINCT n) FROM line WHERE part = p.id)",
        "SELECT l.id FROM line l, part p WHERE l.part = p.id AND kind = 'a' "
        "AND price < (SELECT price FROM line WHERE part = p.id ORDER BY price DESC LIMIT 1)",
    ],
)
def test_ineligible_subqueries_are_not_rewritten(sql: str) -> None:
    async def work(q: QuerySession) -> None:
        assert "QUALIFY" not in planned(q, sql).select.sql

    run(work)
