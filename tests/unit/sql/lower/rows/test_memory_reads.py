"""Test that row store reads match DuckDB at the same snapshot, inside and outside transactions."""

from __future__ import annotations

import asyncio
import itertools
import random
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.run.row_query import RowQuery, through_duckdb
from aurora_mysql.sql.statements.select.planner import plan_select
from tests.support.exhaustive import mark_seeds
from tests.support.query_session import QuerySession, parse, try_row_executor
from tests.support.schema_session import SchemaSession, with_session

CREATE = "CREATE TABLE r (id INT PRIMARY KEY, k INT, v INT NOT NULL, KEY by_k (k))"
KEYS = 200
VALUES = 12

RANGES = [
    "SELECT * FROM r WHERE id BETWEEN {a} AND {b} ORDER BY id",
    "SELECT id, v FROM r WHERE id IN ({a}, {b}, {c}) ORDER BY id",
    "SELECT SUM(v), COUNT(k) FROM r WHERE id BETWEEN {a} AND {b}",
    "SELECT * FROM r WHERE k = {k} ORDER BY id",
    "SELECT * FROM r WHERE k IN ({k}, {l}) ORDER BY k, id",
    "SELECT COUNT(k), SUM(id) FROM r WHERE k BETWEEN {k} AND 5 OR k BETWEEN 4 AND {l}",
    "SELECT k, v FROM r WHERE id = {a} UNION SELECT k, v FROM r WHERE k = {k} UNION SELECT k, v FROM r WHERE k = {l}",
    "SELECT * FROM r WHERE id = {a} UNION ALL (SELECT * FROM r WHERE id > {b} ORDER BY id LIMIT 3)",
]


class Reader:
    """A session that may have a transaction open."""

    def __init__(self, schema: SchemaSession, number: int) -> None:
        self.engine: Engine = schema.engine
        self.ctx = SessionContext(number, User("admin"), database="d")
        self.number = number

    async def run(self, plan: Any) -> list[tuple[Any, ...]]:
        """Run `plan` on the general path, in the open transaction or in a new one."""
        tx = self.ctx.transaction or self.engine.begin(self.ctx, autocommit=True)
        try:
            result: Any = await plan.run(self.ctx, tx, ())
            return [tuple(row) for row in result.rows]
        finally:
            if self.ctx.transaction is None:
                await tx.rollback()

    async def try_row_executor(self, plan: RowQuery) -> list[tuple[Any, ...]] | None:
        tx = self.ctx.transaction or self.engine.begin(self.ctx, autocommit=True)
        try:
            return await try_row_executor(plan, self.ctx, tx)
        finally:
            if self.ctx.transaction is None:
                await tx.rollback()


async def write_random_rows(engine: Engine, ctx: SessionContext, table: Table, rng: random.Random) -> None:
    tx = engine.begin(ctx)
    for key in rng.sample(range(KEYS), rng.randint(1, 12)):
        old = await get_for_update(tx, table, (key,))
        if old is None:
            tx.insert(table, (key, rng.choice([None, rng.randrange(VALUES)]), rng.randrange(100)))
        elif rng.random() < 0.2:
            tx.delete(table, old)
        else:
            tx.update(table, old, (key, rng.choice([old[1], rng.randrange(VALUES), None]), rng.randrange(100)))
    await tx.commit()


async def compare(reader: Reader, q: QuerySession, rng: random.Random, served: dict[str, int]) -> None:
    a, b, c = sorted(rng.choices(range(KEYS), k=3))
    k, other = sorted(rng.choices(range(VALUES), k=2))
    for text in RANGES:
        sql = text.format(a=a, b=b, c=c, k=k, l=other)
        plan = plan_select(parse(sql), q.context(sql))
        assert isinstance(plan, RowQuery), sql
        short = await reader.try_row_executor(plan)
        long = await reader.run(plan)
        general = await reader.run(through_duckdb(plan))
        assert long == general, sql
        if short is not None:
            served[text] = served.get(text, 0) + 1
            assert short == general, sql
    sql = f"SELECT id, k, v FROM r WHERE id = {b}"
    point = plan_select(parse(sql), q.context(sql))
    assert isinstance(point, RowQuery)
    sql = f"SELECT id, k, v FROM r WHERE id BETWEEN {b} AND {b}"
    other_plan = plan_select(parse(sql), q.context(sql))
    assert isinstance(other_plan, RowQuery)
    one = await reader.try_row_executor(point)
    if one is not None:
        served["point"] = served.get("point", 0) + 1
        assert one == await reader.run(through_duckdb(other_plan))


@pytest.mark.parametrize("seed", mark_seeds(range(4), default=[0]))
def test_row_store_matches_duckdb_under_random_writes(seed: int, tmp_path: Path) -> None:
    rng = random.Random(seed)
    served: dict[str, int] = {}

    async def main(schema: SchemaSession) -> None:
        await schema.run(CREATE)
        await schema.rows("r", [(n, rng.choice([None, n % VALUES]), n) for n in range(0, KEYS, 2)])
        q = QuerySession(schema)
        table = schema.engine.catalog.tables["d", "r"]
        readers = [Reader(schema, number) for number in range(10, 13)]
        own_keys = itertools.count(KEYS)
        for _ in range(25):
            if rng.random() < 0.7:
                await write_random_rows(schema.engine, schema.ctx, table, rng)
            reader = rng.choice(readers)
            tx = reader.ctx.transaction
            step = rng.random()
            if tx is None and step < 0.6:
                level = rng.choice(["REPEATABLE-READ", "READ-COMMITTED"])
                reader.ctx.transaction = schema.engine.begin(reader.ctx, isolation=level)
            elif tx is not None and step < 0.2:
                tx.insert(table, (next(own_keys), rng.randrange(VALUES), 1))
            elif tx is not None and step < 0.5:
                reader.ctx.transaction = None
                await tx.rollback()
            if rng.random() < 0.2:
                await schema.engine.apply_queue.wait(schema.engine.visible_lsn)
            await compare(rng.choice(readers), q, rng, served)
            await asyncio.sleep(0)
        for reader in readers:
            if reader.ctx.transaction is not None:
                await reader.ctx.transaction.rollback()

    with_session(tmp_path, main)
    assert len(served) == len(RANGES) + 1, "every kind of read was answered from memory at least once"
