"""Test that row store scans in index or key order match DuckDB under concurrent commits."""

from __future__ import annotations

import contextlib
import datetime as dt
import random
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import Table
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.engine.rowstore import row_store
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import StalePlanError
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.run.row_query import RowQuery, through_duckdb
from aurora_mysql.sql.statements.select.planner import plan_select
from tests.support.exhaustive import mark_seeds
from tests.support.query_session import (
    QuerySession,
    flush_constantly,
    parse,
    rows_of,
    slow_queries,
    try_row_executor,
)
from tests.support.schema_session import SchemaSession, with_session

CREATE = """CREATE TABLE event (id {key} PRIMARY KEY, kind {kind}(9), at DATETIME, price DECIMAL(8,2), day DATE, n INT,
    name VARCHAR(30), KEY by_name (name), KEY by_time (at), KEY by_kind (kind, at), KEY by_price (price),
    KEY by_day (day))"""
KEYS = 400

QUERIES = [
    "SELECT * FROM event ORDER BY id DESC LIMIT 5",
    "SELECT id FROM event ORDER BY id LIMIT {n} OFFSET 3",
    "SELECT id FROM event LIMIT 7",
    "SELECT id FROM event ORDER BY id DESC LIMIT 5 OFFSET {id}",
    "SELECT id, n FROM event WHERE id > {id} ORDER BY id LIMIT 5",
    "SELECT id FROM event WHERE id < {id} AND n > 3 ORDER BY id DESC LIMIT 4",
    "SELECT id FROM event WHERE n = {n} ORDER BY id DESC LIMIT 3",
    "SELECT MAX(id) FROM event",
    "SELECT MIN(id) FROM event WHERE n = {n}",
    "SELECT MAX(at) FROM event",
    "SELECT MIN(price) AS least FROM event",
    "SELECT at, id FROM event ORDER BY at DESC, id DESC LIMIT 6",
    "SELECT at, id FROM event ORDER BY at, id LIMIT 6",
    "SELECT at, id FROM event WHERE at > '{at}' ORDER BY at, id LIMIT 4",
    "SELECT at, id FROM event WHERE at <= '{at}' AND n > 2 ORDER BY at DESC, id DESC LIMIT 4",
    "SELECT id, kind FROM event WHERE kind = '{kind}' ORDER BY at DESC, id DESC LIMIT 5",
    "SELECT id, at FROM event WHERE kind = '{kind}' AND at >= '{at}' ORDER BY at, id LIMIT 5",
    "SELECT id FROM event WHERE at BETWEEN '{at}' AND '{later}' ORDER BY id",
    "SELECT COUNT(*), SUM(price) FROM event WHERE kind = '{kind}' AND at >= '{at}'",
    "SELECT id, price FROM event WHERE price < {n}.255 AND price >= 1 ORDER BY price, id",
    "SELECT id, price FROM event WHERE price > {n} ORDER BY price DESC, id DESC LIMIT 3",
    "SELECT name, id FROM event ORDER BY name, id LIMIT 9",
    "SELECT name, id FROM event ORDER BY name DESC, at, id LIMIT 3 OFFSET 2",
    "SELECT name, id FROM event WHERE name LIKE '{name}%' ORDER BY name, id LIMIT 4",
    "SELECT COUNT(*) FROM event WHERE name LIKE '{name}%'",
    "SELECT name, id FROM event WHERE name > '{name}' ORDER BY name, id LIMIT 4",
    "SELECT id, name FROM event WHERE name LIKE 'user1_' AND n > 2 ORDER BY id",
    "SELECT id FROM event WHERE day = '{day}' ORDER BY id",
    "SELECT id FROM event WHERE day > '{day}' ORDER BY day, id LIMIT 3",
    "SELECT n, COUNT(*) FROM event WHERE at < '{later}' GROUP BY n ORDER BY 2 DESC, 1",
    # A small table is scanned for any condition.
    "SELECT id, n FROM event WHERE n = {n} OR name LIKE '%a%' ORDER BY n DESC, id",
    "SELECT COUNT(*) FROM event WHERE n IS NULL",
    "SELECT MAX(n), MIN(name IS NULL) FROM event WHERE NOT (n = {n})",
    "SELECT MIN(n) FROM event",
    "SELECT n, COUNT(*), SUM(price) FROM event GROUP BY n HAVING COUNT(*) > {n} ORDER BY n",
    "SELECT id FROM event WHERE id > {id} AND n IN (1, {n}) ORDER BY n, id DESC LIMIT 5 OFFSET 2",
    "SELECT * FROM event WHERE price IS NOT NULL",
]
NAMES = [
    "Anna",
    "anna b",
    "Ann-a",
    "ann_a",
    "Änne",
    "annabella maria",
    "annabella martha",
    "ß",
    "",
    "a%",
    "Zoë 9",
    "zoe",
]
KINDS = ["new", "New", "paid", "e", ""]


def random_event(rng: random.Random, key: int, table: Table) -> Row:
    at = dt.datetime(2024, 1, 1) + dt.timedelta(minutes=rng.randrange(300))
    kind = rng.choice([None, *KINDS])
    return (
        key,
        None if kind is None else kind.encode() if table.columns[1].type.name == "varbinary" else kind,
        rng.choice([None, at, at, at]),
        rng.choice([None, Decimal(rng.randrange(-200, 1200)).scaleb(-2)]),
        rng.choice([None, at.date() + dt.timedelta(days=rng.randrange(9))]),
        rng.choice([None, *range(8)]),
        rng.choice([None, *NAMES]) if rng.random() < 0.7 else f"user{rng.randrange(60)}",
    )


async def write_random_rows(tx: Transaction, table: Table, rng: random.Random, own_from: int = 0) -> None:
    """Write random rows. Keys from `own_from` upward are written by no other session."""
    least = 0 if table.columns[0].type.unsigned else -50
    for _ in range(rng.randint(1, 12)):
        key = rng.randrange(KEYS) if rng.random() < 0.9 else rng.randrange(least, KEYS + 50)
        if own_from:
            key = rng.randrange(own_from, own_from + 20)
        old = await get_for_update(tx, table, (key,))
        if old is None:
            tx.insert(table, random_event(rng, key, table))
        elif rng.random() < 0.3:
            tx.delete(table, old)
        else:
            tx.update(table, old, random_event(rng, key, table))


def random_parameters(rng: random.Random) -> dict[str, Any]:
    at = dt.datetime(2024, 1, 1) + dt.timedelta(minutes=rng.randrange(300))
    later = at + dt.timedelta(minutes=30)
    name = rng.choice(["anna", "ANNE", "annabella mar", "user1", "u", "z", ""])
    return {
        "name": name,
        "id": rng.randrange(KEYS),
        "n": rng.randrange(8),
        "kind": rng.choice(KINDS),
        "at": at,
        "later": later,
        "day": at.date() + dt.timedelta(days=rng.randrange(5)),
    }


async def plan_and_run(
    q: QuerySession, sql: str, ctx: SessionContext, tx: Transaction
) -> tuple[RowQuery, list[tuple[Any, ...]]]:
    """Return the plan and DuckDB's result."""
    while True:
        plan = plan_select(parse(sql), q.context(sql))
        assert isinstance(plan, RowQuery), sql
        with contextlib.suppress(StalePlanError):  # the table's letter case was not known yet
            return plan, await rows_of(through_duckdb(plan), ctx, tx)


@pytest.mark.parametrize("seed", mark_seeds([*range(5), 8, 9, 12, 13, 14], default=(1, 12)))
def test_ordered_scans_match_duckdb_under_random_writes(
    seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    rng = random.Random(seed)
    if seed > 7:
        flush_constantly(monkeypatch)
        if seed > 11:  # many commits then bypass the row store
            monkeypatch.setattr(row_store, "BULK_ROWS", 8)

    async def main(schema: SchemaSession) -> None:
        # Every third table has BIGINT UNSIGNED keys, as in web frameworks, and binary strings, as in MediaWiki.
        key, kind = ("INT", "VARCHAR") if seed % 3 else ("BIGINT UNSIGNED", "VARBINARY")
        await schema.run(CREATE.format(key=key, kind=kind))
        table = schema.engine.catalog.tables["d", "event"]
        await schema.rows("event", [random_event(rng, key, table) for key in range(KEYS) if rng.random() < 0.7])
        q = QuerySession(schema)
        sessions = [SessionContext(number, User("admin"), database="d") for number in (10, 11)]
        for _ in range(25):
            tx = schema.engine.begin(schema.ctx)
            await write_random_rows(tx, table, rng)
            await tx.commit()
            if rng.random() < 0.2:
                await schema.engine.apply_queue.wait(schema.engine.visible_lsn)
            ctx = rng.choice(sessions)
            if ctx.transaction is None and rng.random() < 0.4:
                ctx.transaction = schema.engine.begin(ctx, isolation="REPEATABLE-READ")
            elif ctx.transaction is not None and rng.random() < 0.3:
                await (ctx.transaction.commit() if rng.random() < 0.5 else ctx.transaction.rollback())
                ctx.transaction = None
            if ctx.transaction is not None and rng.random() < 0.3:
                await write_random_rows(ctx.transaction, table, rng, 100 * ctx.connection_id)
            for text in rng.sample(QUERIES, 8):
                sql = text.format(**random_parameters(rng))
                tx = ctx.transaction or schema.engine.begin(ctx, autocommit=True)
                plan, expected = await plan_and_run(q, sql, ctx, tx)
                assert await rows_of(plan, ctx, tx) == expected, sql
                if rng.random() < 0.7:  # else rows change while an index is built
                    await schema.engine.row_store.loader.wait_until_idle()
                assert await try_row_executor(plan, ctx, tx) in (None, expected), sql
                if ctx.transaction is None:
                    await tx.rollback()
        for ctx in sessions:
            if ctx.transaction is not None:
                await ctx.transaction.rollback()

    with_session(tmp_path, main)


def test_every_query_is_answered_without_blocking(tmp_path: Path) -> None:
    """Without concurrent writes and with built indexes, no query has to wait."""
    rng = random.Random(1)

    async def main(schema: SchemaSession) -> None:
        await schema.run(CREATE.format(key="INT", kind="VARCHAR"))
        table = schema.engine.catalog.tables["d", "event"]
        await schema.rows("event", [random_event(rng, key, table) for key in range(KEYS)])
        slow = await slow_queries(QuerySession(schema), [text.format(**random_parameters(rng)) for text in QUERIES])
        assert slow == []

    with_session(tmp_path, main)


def test_irregular_dates_are_in_order(tmp_path: Path) -> None:
    async def main(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE z (id INT PRIMARY KEY, d DATE, KEY (d))")
        days = [ZeroDate(0, 0, 0), ZeroDate(2024, 0, 15), dt.date(2024, 1, 10), dt.date(2023, 1, 1), None]
        await schema.rows("z", list(enumerate(days)))
        q = QuerySession(schema)
        for round_ in range(6):
            try:
                assert await q.select("SELECT id FROM z ORDER BY d LIMIT 9") == [(4,), (0,), (3,), (1,), (2,)]
            except StalePlanError:  # the table's irregular dates were not known yet
                assert round_ == 0
            await schema.engine.row_store.loader.wait_until_idle()

    with_session(tmp_path, main)


def test_second_index_column_is_scanned_backwards(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    flush_constantly(monkeypatch)
    rng = random.Random(1)

    async def main(schema: SchemaSession) -> None:
        await schema.run(CREATE.format(key="INT", kind="VARCHAR"))
        event = schema.engine.catalog.tables["d", "event"]
        await schema.rows("event", [random_event(rng, key, event) for key in range(KEYS)])
        q = QuerySession(schema)
        sql = "SELECT id FROM event WHERE kind = 'New' AND at > '2024-01-01 01:00' ORDER BY at DESC, id DESC LIMIT 5"
        tx = schema.engine.begin(schema.ctx, autocommit=True)
        plan, expected = await plan_and_run(q, sql, schema.ctx, tx)
        for _ in range(3):
            assert await rows_of(plan, schema.ctx, tx) == expected
            await schema.engine.row_store.loader.wait_until_idle()
        assert await try_row_executor(plan, schema.ctx, tx) == expected and len(expected) == 5
        await tx.rollback()

    with_session(tmp_path, main)


def test_full_64_bit_keys_are_found(tmp_path: Path) -> None:
    queries = (
        "SELECT id FROM t WHERE s = 'a' ORDER BY id",
        "SELECT id FROM t ORDER BY id DESC LIMIT 2",
        "SELECT MAX(id) FROM t",
        "SELECT id, h FROM t WHERE h >= 5 ORDER BY h, id LIMIT 3",
        "SELECT id FROM t WHERE h IN (5, 7) ORDER BY id",
    )

    async def check(schema: SchemaSession, table: Table) -> None:
        q = QuerySession(schema)
        for _ in range(5):
            for sql in queries:
                tx = schema.engine.begin(schema.ctx)
                plan, expected = await plan_and_run(q, sql, schema.ctx, tx)
                assert await rows_of(plan, schema.ctx, tx) == expected, sql
                await tx.rollback()
            await schema.engine.row_store.loader.wait_until_idle()

    async def main(schema: SchemaSession) -> None:
        great = 2**64 - 1
        for name, keys in (("t", (1, 5)), ("u", (1, 5, 2**63, great))):
            await schema.run(
                f"CREATE TABLE {name} (id BIGINT UNSIGNED PRIMARY KEY, s VARCHAR(9), h BIGINT UNSIGNED, KEY (s),"
                " KEY (h))"
            )
            await schema.rows(name, [(key, "a", key) for key in keys])
        nonlocal queries
        for name in ("t", "u"):
            table = schema.engine.catalog.tables["d", name]
            await check(schema, table)
            for key in (great - 1, 7):
                tx = schema.engine.begin(schema.ctx)
                tx.insert(table, (key, "a", key))
                await tx.commit()
                await check(schema, table)
            queries = tuple(sql.replace("FROM t", "FROM u") for sql in queries)

    with_session(tmp_path, main)
