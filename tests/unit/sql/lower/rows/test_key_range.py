"""Test that the row store and DuckDB give the same results for ranges of an integer key."""

from __future__ import annotations

import datetime as dt
import random
from decimal import Decimal
from itertools import cycle, product
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.sql.context.plan import Plan
from aurora_mysql.sql.run.row_query import RowQuery, through_duckdb
from aurora_mysql.sql.statements.select.planner import plan_select
from tests.support.exhaustive import mark_variants
from tests.support.query_session import QuerySession, flush_constantly, parse, slow_queries
from tests.support.schema_session import SchemaSession, with_session

CREATE = """CREATE TABLE r (id INT PRIMARY KEY, k INT, s VARCHAR(20), t CHAR(9) COLLATE utf8mb4_bin NOT NULL,
            d DECIMAL(8,2), w DATETIME, KEY by_k (k, s))"""

QUERIES = [
    "SELECT s FROM r WHERE id BETWEEN {a} AND {b}",
    "SELECT * FROM r WHERE id BETWEEN {a} AND {b}",
    "SELECT id, d FROM r x WHERE x.id >= {a} AND x.id < {b} ORDER BY id DESC",
    "SELECT s, id FROM r WHERE id BETWEEN {a} AND {b} ORDER BY s, id",
    "SELECT DISTINCT s FROM r WHERE id BETWEEN {a} AND {b} ORDER BY s",
    "SELECT DISTINCT t, k FROM r WHERE id > {a} AND id <= {b} ORDER BY t, k",
    "SELECT w, id FROM r WHERE id BETWEEN {a} AND {b} ORDER BY w DESC, id",
    "SELECT SUM(k) FROM r WHERE id BETWEEN {a} AND {b}",
    "SELECT COUNT(*), COUNT(k), MIN(k), MAX(k), SUM(id) total FROM r WHERE id BETWEEN {a} AND {b}",
    "SELECT id, s FROM r WHERE id IN ({a}, {b}, 7, {a}, 300) ORDER BY id",
    "SELECT id FROM r WHERE id IN ({a}) OR id BETWEEN {b} AND 350 OR (id > 20 AND 40 >= id) ORDER BY s DESC, id DESC",
    "SELECT id, d FROM r WHERE {a} <= id AND id < {b} ORDER BY id DESC LIMIT 7",
    "SELECT id FROM r WHERE id BETWEEN {a} AND {b} ORDER BY id LIMIT 3, 20",
    "SELECT DISTINCT k FROM r WHERE id BETWEEN {a} AND {b} ORDER BY k LIMIT 2 OFFSET 1",
    "SELECT id, k FROM r WHERE k = 100 ORDER BY id",
    "SELECT * FROM r WHERE k IN (3, 5, 100)",
    "SELECT id, k, s FROM r WHERE k IN (3, 5) ORDER BY k, s, id",
    "SELECT id, k FROM r WHERE k BETWEEN 1 AND {a} OR k BETWEEN {b} AND {b} OR k IN (4, 5) ORDER BY k, id",
    "SELECT id FROM r WHERE k >= 3 AND k < {b} ORDER BY id DESC LIMIT 5",
    "SELECT COUNT(k), SUM(k), MIN(id), COUNT(*) FROM r WHERE k BETWEEN 0 AND 4 OR k BETWEEN 3 AND {b}",
    "SELECT DISTINCT k FROM r WHERE k IN (100, 3, {a})",
]


def rows(rng: random.Random) -> list[tuple[Any, ...]]:
    return [
        (
            number,
            rng.choice([None, 3, -7, 100]),
            rng.choice([None, "a", "A", "b", "Zz", "", "_x", "a_b", "a-b", "1", "[", "É"]),
            rng.choice("xXyY"),
            rng.choice([None, Decimal("1.50"), Decimal("-2.00")]),
            rng.choice([None, dt.datetime(2024, 1, 2, 3, 4, 5), dt.datetime(2023, 12, 31)]),
        )
        for number in rng.sample(range(1, 400), 150)
    ]


async def answer(q: QuerySession, plan: Plan) -> list[tuple[Any, ...]]:
    tx = q.engine.begin(q.ctx, autocommit=True)
    try:
        result: Any = await plan.run(q.ctx, tx, ())
        return [tuple(row) for row in result.rows]
    finally:
        await tx.rollback()


@pytest.mark.parametrize(
    ("query", "large"), mark_variants(product(QUERIES, [False, True]), default=list(zip(QUERIES, cycle([False, True]))))
)
def test_row_store_matches_duckdb(query: str, large: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    rng = random.Random(query)
    if large:
        flush_constantly(monkeypatch)

    async def main(schema: SchemaSession) -> None:
        await schema.run(CREATE)
        await schema.rows("r", rows(rng))
        q = QuerySession(schema)
        table = schema.engine.catalog.tables["d", "r"]
        for _ in range(5):
            low = rng.randrange(0, 380)
            sql = query.format(a=low, b=low + rng.randrange(0, 200))
            plan = plan_select(parse(sql), q.context(sql))
            assert isinstance(plan, RowQuery)
            general = await answer(q, through_duckdb(plan))
            for _ in range(4):  # the row store is cold, then warm
                found = await answer(q, plan)
                assert found == general, sql
                await schema.engine.row_store.loader.wait_until_idle()
            assert await slow_queries(q, [sql]) == []
            tx = schema.engine.begin(schema.ctx)
            for key in rng.sample(range(1, 400), 20):
                row = await get_for_update(tx, table, (key,))
                if row is not None and rng.random() < 0.5:
                    tx.delete(table, row)
                elif row is not None:
                    tx.update(table, row, (key, rng.choice([5, 3, None]), "new", *row[3:]))
            await tx.commit()

    with_session(tmp_path, main)
