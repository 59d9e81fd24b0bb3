"""Test that row store reads by key or index prefix, joins by key, and locking reads match DuckDB."""

from __future__ import annotations

import asyncio
import random
from decimal import Decimal
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.locks.report import list_locks
from aurora_mysql.engine.rowstore import row_store
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.run.row_query import RowQuery, through_duckdb
from aurora_mysql.sql.statements.select.planner import plan_select
from tests.support.engine_world import get_held
from tests.support.exhaustive import mark_seeds
from tests.support.query_session import (
    QuerySession,
    bypass_row_store,
    flush_constantly,
    parse,
    rows_of,
    slow_queries,
)
from tests.support.schema_session import SchemaSession, with_session

CREATE = (
    "CREATE TABLE line (w SMALLINT, d TINYINT, o INT, n TINYINT, i INT, s VARCHAR(9), p CHAR(9) COLLATE"
    " utf8mb4_general_ci, m DECIMAL(6,2), PRIMARY KEY (w, d, o, n), KEY by_text (w, s, n), KEY by_item (i),"
    " KEY by_padded (p))",
    "CREATE TABLE stock (w SMALLINT, i INT, q INT NOT NULL, PRIMARY KEY (w, i))",
    "CREATE TABLE item (i INT PRIMARY KEY, name VARCHAR(9), grp INT, note TEXT, KEY by_group (grp, name),"
    " KEY by_beginning (name(2)))",
    "CREATE TABLE tagged (w SMALLINT, s VARCHAR(9) COLLATE utf8mb4_general_ci, b VARBINARY(9), v INT, KEY (v),"
    " PRIMARY KEY (w, s, b))",
    "CREATE TABLE token (id VARCHAR(9) COLLATE utf8mb4_general_ci PRIMARY KEY, u BIGINT UNSIGNED, n INT, KEY (u))",
)

#: Queries with different access paths, which run in any number of transactions.
QUERIES = [
    "SELECT * FROM line WHERE w = {w} AND d = {d} AND o = {o} ORDER BY n",
    "SELECT n, s FROM line l WHERE l.w = {w} AND {d} = d AND o >= {o} AND o < {o2} ORDER BY o, n",
    "SELECT o, n FROM line WHERE w = {w} AND d = {d} ORDER BY o DESC, n DESC LIMIT 3",
    "SELECT o, n FROM line WHERE w = {w} AND d = {d} ORDER BY o, n LIMIT 1",
    "SELECT o FROM line WHERE w = {w} AND d = {d} AND o > {o} AND m < 3 ORDER BY o, n LIMIT 2, 4",
    "SELECT DISTINCT i FROM line WHERE w = {w} AND d = {d} ORDER BY i DESC",
    "SELECT SUM(m), MIN(m), MAX(o), COUNT(*), COUNT(DISTINCT s), COUNT(i) FROM line"
    " WHERE w = {w} AND d BETWEEN 1 AND {d}",
    "SELECT o, n, s FROM line WHERE w = {w} AND s = '{s}' ORDER BY s, d, o, n",
    "SELECT o, n, d FROM line WHERE w = {w} AND s = '{s}' AND n = 1 AND o > 3 ORDER BY d, o",
    "SELECT d, o, n FROM line WHERE i = {i} AND w = {w} ORDER BY d, o, n",
    "SELECT w, d, o, n FROM line WHERE p = '{s} ' ORDER BY w DESC, d, o, n",
    "SELECT o, n FROM line WHERE w = {w} AND d = {d} AND o = {o} AND n = 1 AND m > 1",
    "SELECT i FROM item WHERE grp = 1 AND name = '{s}' ORDER BY i",
    "SELECT i, name FROM item WHERE grp = 1 AND i > 5 ORDER BY i",
    "SELECT COUNT(DISTINCT stock.i) FROM line, stock WHERE line.w = {w} AND d = {d} AND o < {o2} AND o >= {o} AND"
    " stock.w = {w} AND stock.i = line.i AND q < 30",
    "SELECT o, n, q, name FROM line JOIN item USING_ ON item.i = line.i INNER JOIN stock ON stock.i = item.i AND"
    " stock.w = line.w WHERE line.w = {w} AND d = {d} ORDER BY o, n",
    "SELECT a.n, b.n FROM line a, line b WHERE a.w = {w} AND a.d = {d} AND a.o = {o} AND b.w = a.w AND b.d = a.d AND"
    " b.o = a.o ORDER BY a.n DESC, b.n",
    "SELECT q, name FROM stock, item WHERE item.i = {i} AND stock.w = {w} AND stock.i = item.i",
    "SELECT q FROM stock, item WHERE item.i = {i} AND stock.w = {w} AND stock.i = item.i AND stock.i = {i} AND q > 20",
    "SELECT name, w, d, o, n FROM item JOIN line ON line.i = item.i WHERE item.i = {i} ORDER BY w, d, o, n",
    "SELECT item.i, o, n FROM item JOIN line ON line.i = item.i AND w = {w} AND d = 1 WHERE grp = 1 AND name = '{s}'"
    " ORDER BY item.i, o, n",
    "SELECT item.i, w, q FROM item LEFT JOIN stock ON stock.i = item.i AND stock.w = {w} WHERE item.i = {i}",
    "SELECT name, w, d, o, n FROM item LEFT JOIN line ON line.i = item.i AND m > 1 WHERE item.i = {i}"
    " ORDER BY 2, 3, 4, 5",
    "SELECT o, n, q, name FROM line LEFT JOIN item ON item.i = line.i AND line.n < 3 LEFT JOIN stock ON"
    " stock.i = item.i AND stock.w = {w} WHERE line.w = {w} AND d = {d} AND (q IS NULL OR q > 20) ORDER BY o, n",
    "SELECT name, COUNT(q), SUM(q) FROM item LEFT JOIN stock ON stock.i = item.i AND stock.w = 1 WHERE item.i = {i}"
    " GROUP BY item.i, name",
    "SELECT EXISTS (SELECT * FROM line WHERE w = {w} AND d = {d} AND o = {o}) AS found",
    "SELECT i, name FROM item WHERE i = (SELECT MIN(i) FROM stock WHERE w = {w})",
    "SELECT i FROM item WHERE i IN (SELECT i FROM line WHERE w = {w} AND d = {d} AND i IS NOT NULL) ORDER BY i",
    "SELECT o, n, (SELECT COUNT(*) FROM stock WHERE w = {w}) AS many FROM line WHERE w = {w} AND d = {d} AND"
    " EXISTS (SELECT 1 FROM item WHERE i = {i}) ORDER BY o, n",
    "SELECT i, (SELECT COUNT(*) FROM stock WHERE w = {w} AND stock.i = item.i) AS c FROM item WHERE i IN ({i}, 3, 4)"
    " ORDER BY i",
    "SELECT o, n FROM line WHERE w = {w} AND d = {d} AND EXISTS (SELECT * FROM item WHERE item.i = line.i AND grp = 1)"
    " ORDER BY o, n",
    "SELECT o, n, (SELECT MAX(q) FROM stock s WHERE s.w = l.w AND s.i = l.n) AS most FROM line l WHERE w = {w} AND"
    " d = {d} ORDER BY o, n",
    "SELECT COUNT(*) AS c FROM (SELECT o, n, s AS t FROM line WHERE w = {w} AND d = {d} LIMIT 7) AS counted",
    "SELECT COUNT(*) FROM (SELECT DISTINCT i FROM line WHERE w = {w} AND d = {d}) counted",
    "SELECT w, d, o, n FROM line WHERE w = {w} AND d IN (1, {d}) AND m > 1 ORDER BY d, o, n",
    "SELECT o, n FROM line WHERE w = '{w}' AND '{d}' = d AND o IN ('{o}', 3, {o2}) ORDER BY o, n",
    "SELECT o, n FROM line WHERE w IN ({w}) AND d = {d} AND o BETWEEN '{o}' AND {o2} ORDER BY o, n",
    "SELECT i, name FROM item WHERE i IN ({i}, 3, {i}) AND grp = 1 ORDER BY i",
    "SELECT i, w, d, o, n FROM line WHERE i IN ({i}, 4) AND s IS NOT NULL ORDER BY i, w, d, o, n",
    "SELECT w, d, o, n FROM line WHERE p IN ('{s}', 'a', 'A') ORDER BY w, d, o, n",
    "SELECT i FROM item WHERE name = '{s}' ORDER BY i",
    "SELECT item.i, w, d, o, n FROM item JOIN line ON line.i = item.i WHERE item.i IN ({i}, 3, 4) AND grp = 1"
    " ORDER BY 1, 2, 3, 4, 5",
    "SELECT item.i, w, d, o, n FROM item JOIN line ON line.i = item.i WHERE name IN ('{s}', 'a', 'A')"
    " ORDER BY 1, 2, 3, 4, 5",
    "SELECT item.i, w, d, o, n FROM item LEFT JOIN line ON (item.i = line.i) WHERE 1=1 AND (line.d IN ({d})) AND"
    " line.w = {w} AND item.grp = 1 ORDER BY 1, 2, 3, 4, 5",
    "SELECT item.i, n FROM item LEFT JOIN line ON item.i = line.i AND 1 = 1 WHERE item.i = {i} AND 1 = 0",
    "SELECT item.i, q, n FROM item LEFT JOIN stock ON stock.i = item.i AND stock.w = 2 AND 2 > 1 LEFT JOIN line"
    " ON line.w = stock.w AND line.d = 1 AND line.o = 2 WHERE item.grp = 1 AND line.n = stock.w ORDER BY 1, 2, 3",
    "SELECT * FROM tagged WHERE w = {w} ORDER BY s, b",
    "SELECT s, b, v FROM tagged WHERE w = {w} AND s = '{s}' ORDER BY b",
    "SELECT v FROM tagged WHERE w = {w} AND s = '{s}' AND b = 'A'",
    "SELECT v, b FROM tagged WHERE w IN ({w}, 2) AND s = '{s}' AND v > 0 ORDER BY w, b DESC",
    "SELECT w, v FROM tagged WHERE w = {w} AND s IN ('a', '{s}') AND b IN ('a') ORDER BY s, b",
    "SELECT i, b FROM item JOIN tagged ON tagged.w = item.i AND tagged.s = 'E' WHERE i IN (1, 2, {i}) ORDER BY i, b",
    "SELECT t.s, t.b, grp FROM tagged t LEFT JOIN item ON item.i = t.v WHERE t.w = {w} ORDER BY t.s, t.b",
    "SELECT s, b FROM tagged WHERE v = {i} AND w = {w} ORDER BY s, b",
    "SELECT DISTINCT item.* FROM item JOIN line ON line.i = item.i WHERE line.w = {w} AND d = {d} ORDER BY item.i",
    "SELECT DISTINCT name, q FROM item JOIN stock ON stock.i = item.i AND stock.w = 1 WHERE item.i IN ({i}, 2, 3)"
    " ORDER BY name, q",
    "SELECT s, b, v FROM tagged WHERE v IN ({i}, 3) ORDER BY w, s, b",
    "SELECT u, n FROM token WHERE id = '{s}' AND n > 1",
    "SELECT id, n FROM token WHERE id IN ('a', '{s}', 'é', 'zz') ORDER BY n, id",
    "SELECT id, n FROM token WHERE u = {w} ORDER BY n DESC, id LIMIT 4",
    "SELECT COUNT(*), SUM(n) FROM token WHERE u = {w}",
    "SELECT i, id FROM item JOIN token ON token.u = item.i WHERE i IN (1, {i}) ORDER BY i, id",
    "SELECT t.v, n FROM tagged t JOIN token ON id = '{s}' WHERE t.w = {w} AND t.s = 'a' ORDER BY t.b",
    "SELECT DISTINCT item.i FROM item JOIN line ON line.i = item.i WHERE line.w = {w} AND d IN ({d}, 1)"
    " ORDER BY item.i",
    "SELECT q + grp FROM stock, item WHERE stock.w = {w} AND stock.i = {i} AND item.i = stock.i AND q + grp > 5",
    "SELECT item.i, q FROM item LEFT JOIN stock ON stock.i = item.i AND stock.w = {w} AND q > 20 WHERE"
    " item.i IN ({i}, 1, 2) ORDER BY q, item.i",
    "SELECT COUNT(q), SUM(q), MAX(q), COUNT(*) FROM item LEFT JOIN stock ON stock.i = item.i AND stock.w = 9 WHERE"
    " item.i IN ({i}, 1, 2)",
    # A small table is scanned when no condition selects its rows.
    "SELECT name, w, d, o, n FROM item JOIN line ON line.i = item.i WHERE note IS NOT NULL AND m > 1"
    " ORDER BY 2, 3, 4, 5",
    "SELECT DISTINCT grp + 1 AS g, UPPER(note) FROM item WHERE i > {w} ORDER BY g, 2 LIMIT 4",
    "SELECT a.i, q FROM item a JOIN stock USING (i) WHERE w = {w} AND q > {o} ORDER BY a.i",
    "SELECT DISTINCT i % 3, grp FROM item ORDER BY 1 DESC, grp",
    "SELECT item.i, id FROM item LEFT JOIN token ON token.u = item.i ORDER BY item.i, id",
    "SELECT item.i, grp, COUNT(line.n) AS c FROM line INNER JOIN item ON item.i = line.i GROUP BY item.i HAVING c > {d}"
    " ORDER BY c DESC, item.i",
    "SELECT a.i, b.i FROM item a JOIN item b ON b.i > a.i AND b.note = a.note WHERE a.grp = 1 ORDER BY 1, 2",
    "SELECT a.i, b.i FROM item a LEFT JOIN item b ON b.note = a.note AND b.i = a.i + {d} ORDER BY 1, 2",
    "SELECT i, (SELECT COUNT(*) FROM line WHERE line.i = item.i) AS c FROM item WHERE NOT EXISTS (SELECT 1 FROM token"
    " WHERE u = item.i) ORDER BY i",
    "SELECT item.i, o, n, q FROM item LEFT OUTER JOIN (line INNER JOIN stock ON stock.i = line.i AND stock.w = line.w)"
    " ON line.i = item.i WHERE item.grp = 1 ORDER BY item.i, line.w, d, o, n",
    "SELECT item.i, v, q FROM item LEFT JOIN (tagged CROSS JOIN stock) ON v = item.i AND stock.i = item.i AND"
    " stock.w = {w} AND q > v WHERE item.i IN (1, 3, {i}) AND (q IS NULL OR q > {o}) ORDER BY item.i, tagged.w, s, b",
    # Derived tables, as ORMs use them to paginate joins.
    "SELECT DISTINCT x.k FROM (SELECT item.i AS k, o, n FROM item LEFT JOIN line ON line.i = item.i WHERE grp = 1) x"
    " ORDER BY x.k DESC LIMIT 4",
    "SELECT x.k, x.two, w, q FROM (SELECT i AS k, name, 2 AS two FROM item WHERE grp = 1 ORDER BY i DESC LIMIT 3) AS x"
    " INNER JOIN stock ON stock.i = x.k AND stock.w = {w} AND q > {o} ORDER BY x.k",
    "SELECT item.i, x.c, m FROM item LEFT JOIN (SELECT i, COUNT(*) AS c, MAX(o) AS m FROM line WHERE w = {w}"
    " GROUP BY i) x ON x.i = item.i WHERE item.i < 9 ORDER BY item.i",
    "SELECT 1 FROM (SELECT 1 AS x) y WHERE EXISTS (SELECT 1 FROM item WHERE name = '{s}') LIMIT 1",
    "SELECT * FROM stock WHERE w = {w} OR i = {i} ORDER BY w, i",
    "SELECT * FROM stock WHERE w = 1.5",
    "SELECT q FROM stock RIGHT JOIN item ON item.i = stock.i WHERE stock.w = 1 AND stock.i = 3",
    "SELECT q, id FROM stock, token WHERE stock.w = {w} AND stock.i = {i} AND token.n > 1 ORDER BY id",
]
QUERIES = [query.replace(" USING_", "") for query in QUERIES]
LOCKING = [
    "SELECT o, n FROM line WHERE w = {w} AND d = {d} ORDER BY o, n LIMIT 1 FOR UPDATE",
    "SELECT o, n FROM line WHERE w = {w} AND d = {d} ORDER BY o DESC, n DESC LIMIT 2 FOR SHARE",
    "SELECT * FROM line WHERE w = {w} AND d = {d} AND o = {o} ORDER BY n FOR UPDATE",
    "SELECT SUM(m) FROM line WHERE w = {w} AND d = {d} AND o >= {o} AND o < {o2} FOR UPDATE",
    "SELECT i FROM item WHERE grp = 1 AND name = '{s}' ORDER BY i FOR UPDATE",
    "SELECT i, grp FROM item WHERE i BETWEEN {i} AND 9 ORDER BY i FOR UPDATE",
]
TEXTS = ["a", "A", "b", "B ", "Zz", "", "_x", "é", "E", "ee"]


def random_line(rng: random.Random, key: tuple[int, ...]) -> tuple[Any, ...]:
    money = Decimal(rng.randrange(-500, 900)) / 100
    text, padded = rng.choice([None, *TEXTS]), rng.choice([None, *TEXTS])
    return (*key, rng.choice([None, *range(12)]), text, padded, rng.choice([None, money.quantize(Decimal("1.00"))]))


def random_key(rng: random.Random) -> tuple[int, ...]:
    return (rng.randint(1, 2), rng.randint(1, 3), rng.randint(1, 12), rng.randint(1, 4))


def random_tag(rng: random.Random) -> tuple[Any, ...]:
    return rng.randint(1, 2), rng.choice(TEXTS), rng.choice(TEXTS).encode(), rng.randrange(12)


async def fill(schema: SchemaSession, rng: random.Random) -> None:
    for statement in CREATE:
        await schema.run(statement)
    await schema.rows("line", [random_line(rng, key) for key in sorted({random_key(rng) for _ in range(120)})])
    await schema.rows("stock", [(w, i, rng.randrange(60)) for w in (1, 2) for i in range(12) if rng.random() < 0.8])
    await schema.rows("item", [(i, rng.choice([None, *TEXTS]), rng.choice([None, 1, 2]), "n") for i in range(11)])


async def write_random_rows(tx: Transaction, tables: dict[str, Table], rng: random.Random) -> None:
    line, stock, item = tables["line"], tables["stock"], tables["item"]
    for _ in range(rng.randint(1, 6)):
        key = random_key(rng)
        old = await get_for_update(tx, line, key)
        if old is None:
            tx.insert(line, random_line(rng, key))
        elif rng.random() < 0.4:
            tx.delete(line, old)
        else:
            tx.update(line, old, random_line(rng, key))
    for name in rng.sample([*TEXTS, "zz", "zy", "zx"], 4):
        token = (name, rng.choice([None, 1, 2]), rng.randrange(9))
        old = await get_for_update(tx, tables["token"], (name,))
        if old is None:
            tx.insert(tables["token"], token)
        elif rng.random() < 0.5:
            tx.delete(tables["token"], old)
        else:
            tx.update(tables["token"], old, (old[0], *token[1:]))
    for _ in range(3):
        tag = random_tag(rng)
        old = await get_for_update(tx, tables["tagged"], tag[:3])
        if old is None:
            tx.insert(tables["tagged"], tag)
        elif rng.random() < 0.5:
            tx.delete(tables["tagged"], old)
        else:
            tx.update(tables["tagged"], old, (*old[:3], tag[3]))
    for table, key in ((stock, (rng.randint(1, 2), rng.randrange(12))), (item, (rng.randrange(12),))):
        old = await get_for_update(tx, table, key)
        values = (rng.randrange(60),) if table is stock else (rng.choice(TEXTS), rng.choice([None, 1, 2]), "m")
        if old is None:
            tx.insert(table, (*key, *values))
        else:
            tx.update(table, old, (*key, *values))


def random_parameters(rng: random.Random) -> dict[str, Any]:
    low = rng.randint(0, 12)
    return {"w": rng.randint(1, 2), "d": rng.randint(1, 3), "o": low, "o2": low + rng.randint(0, 6),
            "i": rng.randrange(12), "s": rng.choice(TEXTS)}  # fmt: skip


def plan_of(q: QuerySession, sql: str) -> Any:
    return plan_select(parse(sql), q.context(sql))


@pytest.mark.parametrize("seed", mark_seeds([*range(5), 8, 9], default=(0, 9)))
def test_row_store_matches_duckdb_under_random_writes(
    seed: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    rng = random.Random(seed)
    if seed > 7:
        flush_constantly(monkeypatch)
    if seed in (4, 9):  # part of a multi-table commit then bypasses the row store
        monkeypatch.setattr(row_store, "BULK_ROWS", 3)

    async def main(schema: SchemaSession) -> None:
        await fill(schema, rng)
        q = QuerySession(schema)
        tables = {
            name: schema.engine.catalog.tables["d", name] for name in ("line", "stock", "item", "tagged", "token")
        }
        sessions = [SessionContext(number, User("admin"), database="d") for number in range(10, 13)]
        plans: dict[str, RowQuery] = {}
        for _ in range(30):
            step = rng.random()
            if step < 0.6:
                tx = schema.engine.begin(schema.ctx)
                try:
                    async with asyncio.timeout(0.05):  # another session may hold a lock
                        await write_random_rows(tx, tables, rng)
                    await tx.commit()
                except TimeoutError:
                    await tx.rollback()
            if rng.random() < 0.2:
                await schema.engine.apply_queue.wait(schema.engine.visible_lsn)
            ctx = rng.choice(sessions)
            if ctx.transaction is None and step < 0.7:
                level = rng.choice(["REPEATABLE-READ", "READ-COMMITTED"])
                ctx.transaction = schema.engine.begin(ctx, isolation=level)
            elif ctx.transaction is not None and step < 0.15:
                await ctx.transaction.rollback()
                ctx.transaction = None
            elif (
                ctx.transaction is not None
                and step < 0.4
                and not any(s.transaction and s.transaction.has_writes for s in sessions)
            ):
                await write_random_rows(ctx.transaction, tables, rng)
            for text in rng.sample(QUERIES, 9):
                sql = text.format(**random_parameters(rng))
                plan = plans.setdefault(sql, plan_of(q, sql))
                tx = ctx.transaction or schema.engine.begin(ctx, autocommit=True)
                general = await rows_of(through_duckdb(plan), ctx, tx)
                memory = await plan._try_run(ctx, tx, ())
                if memory is not None:
                    assert [tuple(row) for row in memory.rows] == general, sql
                if ctx.transaction is None:
                    await tx.rollback()
                await schema.engine.row_store.loader.wait_until_idle()
        for ctx in sessions:
            if ctx.transaction is not None:
                await ctx.transaction.rollback()

    with_session(tmp_path, main)


def test_every_query_is_answered_from_memory(tmp_path: Path) -> None:
    """Without concurrent writes and with built indexes, no query needs DuckDB or has to wait."""
    rng = random.Random(1)

    async def main(schema: SchemaSession) -> None:
        await fill(schema, rng)
        slow = await slow_queries(QuerySession(schema), [text.format(**random_parameters(rng)) for text in QUERIES])
        assert slow == []

    with_session(tmp_path, main)


@pytest.mark.parametrize("text", LOCKING)
def test_locking_reads_return_and_lock_expected_rows(
    text: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A table that is not in the row store gets the same locks."""
    rng = random.Random(text)

    async def main(schema: SchemaSession) -> None:
        await fill(schema, rng)
        q = QuerySession(schema)
        tables = {
            name: schema.engine.catalog.tables["d", name] for name in ("line", "stock", "item", "tagged", "token")
        }
        from_row_store = 0
        for round_ in range(12):
            tx = schema.engine.begin(schema.ctx)
            await write_random_rows(tx, tables, rng)
            await tx.commit()
            level = rng.choice(["REPEATABLE-READ", "READ-COMMITTED"])
            sql, seed = text.format(**random_parameters(rng)), rng.random()
            ctx, found = schema.ctx, []
            for is_loaded in (False, True):
                tx = schema.engine.begin(ctx, isolation=level)
                if round_ % 2:
                    await write_random_rows(tx, tables, random.Random(seed))
                ctx.usage.used_duckdb = False
                with monkeypatch.context() as patch:
                    if not is_loaded:
                        bypass_row_store(patch)
                    rows = await rows_of(plan_of(q, sql), ctx, tx)
                await schema.engine.row_store.loader.wait_until_idle()
                gaps = {one.resource for one in list_locks(schema.engine.locks) if one.resource[0] == "g"}
                held = {
                    resource: mode for resource, mode in get_held(schema.engine.locks, tx.owner).items() if mode != "IX"
                }
                found.append((rows, held, gaps))
                await tx.rollback()
            assert found[0] == found[1], sql
            from_row_store += not ctx.usage.used_duckdb
        assert from_row_store

    with_session(tmp_path, main)


def test_locking_read_rechecks_rows_after_waiting(tmp_path: Path) -> None:
    async def main(schema: SchemaSession) -> None:
        await schema.run("CREATE TABLE queue (w INT, n INT, v INT, PRIMARY KEY (w, n))")
        await schema.rows("queue", [(1, n, n) for n in range(5)])
        table = schema.engine.catalog.tables["d", "queue"]
        q = QuerySession(schema)
        plan = plan_of(q, "SELECT n FROM queue WHERE w = 1 ORDER BY n LIMIT 1 FOR UPDATE")
        first, second = schema.engine.begin(schema.ctx), schema.engine.begin(schema.ctx)
        other = SessionContext(2, User("admin"), database="d")
        second = schema.engine.begin(other)
        assert await rows_of(plan, schema.ctx, first) == [(0,)]
        row = await get_for_update(first, table, (1, 0))
        assert row is not None
        first.delete(table, row)
        waiting = asyncio.create_task(rows_of(plan, other, second))
        while not schema.engine.locks.statistics.waits:
            await asyncio.sleep(0)
        await first.commit()
        assert await waiting == [(1,)]
        await second.rollback()

    with_session(tmp_path, main)


def test_distinct_rows_sorted_by_unselected_column(tmp_path: Path) -> None:
    """WordPress queries terms this way. The first of several equal rows determines their position."""

    async def main(schema: SchemaSession) -> None:
        for statement in CREATE:
            await schema.run(statement)
        await schema.rows("item", [(1, "c", 5, ""), (2, "a", 5, ""), (3, "b", 7, ""), (4, "a", 7, "")])
        schema.ctx.set_variables({"sql_mode": ""})
        plan = plan_of(QuerySession(schema), "SELECT DISTINCT grp FROM item WHERE i BETWEEN 1 AND 4 ORDER BY name")
        tx = schema.engine.begin(schema.ctx)
        expected = await rows_of(through_duckdb(plan), schema.ctx, tx)
        assert await rows_of(plan, schema.ctx, tx) == expected == [(7,), (5,)]
        await tx.rollback()

    with_session(tmp_path, main)
