"""Test that bulk UPDATE, DELETE, upsert and REPLACE give the same results as small ones."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import ResultSet
from tests.support.engine_world import until
from tests.support.exhaustive import mark_seeds
from tests.support.large_writes import treat_writes_as_large
from tests.support.schema_session import SchemaSession, with_session
from tests.support.statement_scripts import run_text

TABLES = (
    "CREATE TABLE item (id INT PRIMARY KEY, n TINYINT NOT NULL, price DECIMAL(5,2), name VARCHAR(6), day DATE,"
    " at DATETIME(3), seen TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP, f FLOAT, KEY (n))",
    "CREATE TABLE pair (a VARCHAR(3), b INT, v INT DEFAULT 5, w VARCHAR(9) NOT NULL DEFAULT 'w', t TIME DEFAULT '9:0',"
    " PRIMARY KEY (a, b))",
    "CREATE TABLE member (id INT PRIMARY KEY AUTO_INCREMENT, code VARCHAR(5) COLLATE utf8mb4_general_ci UNIQUE, n INT,"
    " changed DATETIME ON UPDATE CURRENT_TIMESTAMP)",
)
NAMES = ("item", "pair", "member")


def random_statement(rng: random.Random) -> str:
    """Return a statement whose keys and values often conflict and are sometimes invalid."""
    n, key = rng.choice((0, 1, 2, 3, 90)), rng.randint(1, 12)

    def some(make: Any) -> str:
        return ", ".join(make() for _ in range(rng.randint(2, 9)))

    def item() -> str:
        number, price = rng.randint(1, 14), rng.choice(("NULL", "1.50", "999.99", "0"))
        name = rng.choice(("'a'", "'B'", "NULL", "'it\\'s'"))
        return f"({number}, {rng.randint(0, 99)}, {price}, {name}, '2024-02-2{rng.randint(1, 9)}')"

    def pair() -> str:
        return f"('{rng.choice('aAbBc')}', {rng.randint(1, 3)}, {rng.choice(('NULL', n))})"

    def member() -> str:
        return f"('{rng.choice(('a', 'A', 'b', 'é', 'e', 'f', 'g', 'h', 'i'))}', {rng.randint(0, 5)})"

    where = rng.choice((f"WHERE n > {n}", f"WHERE id <> {key}", "WHERE name = 'b' OR day IS NOT NULL", ""))
    assigned = rng.choice(
        (
            f"n = n + {n}", f"n = {n}", "price = price * 1.005", "price = price * 100", "name = CONCAT(name, 'x')",
            "n = NULL", "at = '2024-05-06 07:08:09.1239', day = CURRENT_DATE", "f = n / 3, name = UPPER(name)",
            "day = day + INTERVAL 1 MONTH", "n = n + 1, price = n", "price = n * 1.5, n = price", "day = '2024-13-01'",
            "name = (SELECT w FROM pair ORDER BY a, b LIMIT 1)", "n = DEFAULT(n)", "f = f + 1, n = 7", "id = id + 20",
            "at = day, seen = at", "price = n, f = price / 7", "day = LAST_DAY(day), n = DAY(day)",
        )
    )  # fmt: skip
    item_columns = "INTO item (id, n, price, name, day) VALUES"
    return rng.choice(
        (
            f"INSERT {item_columns} {some(item)} ON DUPLICATE KEY UPDATE n = VALUES(n), price = price + VALUES(price)",
            f"INSERT {item_columns} {some(item)} AS new ON DUPLICATE KEY UPDATE name = new.name, n = item.n + 60",
            f"INSERT {item_columns} {some(item)} ON DUPLICATE KEY UPDATE day = NULL, name = 'dup', f = 1.5",
            f"INSERT {item_columns} {some(item)} ON DUPLICATE KEY UPDATE id = VALUES(id) + 30",
            f"REPLACE {item_columns} {some(item)}",
            f"REPLACE {item_columns} {some(item)}",
            f"INSERT IGNORE {item_columns} {some(item)}",
            f"INSERT INTO pair (a, b, v) VALUES {some(pair)} ON DUPLICATE KEY UPDATE v = v + COALESCE(VALUES(v), 1)",
            f"REPLACE INTO pair (a, b, v) VALUES {some(pair)}",
            f"INSERT INTO member (code, n) VALUES {some(member)} ON DUPLICATE KEY UPDATE n = VALUES(n)",
            f"INSERT INTO member (code, n) VALUES {some(member)} ON DUPLICATE KEY UPDATE n = member.n + 1, code = 'zz'",
            f"REPLACE INTO member (code, n) VALUES {some(member)}",
            f"INSERT INTO pair (a, b, v) SELECT 'q', id, n FROM item {where} ON DUPLICATE KEY UPDATE v = VALUES(v)",
            f"REPLACE INTO item SELECT id + 1, n, price, name, day, at, seen, f FROM item {where}",
            *[f"UPDATE item SET {assigned} {where}"] * 6,
            f"UPDATE item SET n = n + 1 {where} ORDER BY id DESC LIMIT 3",
            f"UPDATE IGNORE item SET n = n * 2 {where}",
            f"UPDATE pair SET v = b + 1, w = a WHERE v > {n} OR v IS NULL",
            f"UPDATE member SET n = n + 1 WHERE code > 'b' AND n < {n + 2}",
            "UPDATE item JOIN pair ON pair.b = item.id SET item.n = pair.v + 1, item.name = pair.w",
            f"UPDATE item JOIN pair ON pair.b = item.id AND a = 'a' SET item.price = v * {n}.125, item.f = item.n",
            f"UPDATE item LEFT JOIN member ON member.id = item.id SET member.n = item.n WHERE item.n > {n}",
            f"DELETE item FROM item JOIN member ON member.id = item.id WHERE member.n = {n}",
            f"DELETE FROM pair USING pair JOIN item ON pair.b = item.id WHERE item.n < {n}",
            f"DELETE FROM item {where}",
            f"DELETE FROM item {where} ORDER BY n, id LIMIT 2",
            f"DELETE FROM pair WHERE v = {n}",
            f"DELETE FROM member WHERE n = {n} AND code <> 'a'",
            *("BEGIN", "COMMIT", "COMMIT", "ROLLBACK", "SAVEPOINT s", "ROLLBACK TO s"),
            f"SELECT COUNT(*), SUM(n) FROM item {where}",
        )
    )


async def run_random_script(seed: int, schema: SchemaSession, script: Sequence[str] = ()) -> list[Any]:
    """Run `script`, or else random statements. Return each outcome and the table contents after it."""
    rng = random.Random(seed)
    schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
    runs = Executor(schema.services)
    variables = {"timestamp": 1_700_000_000, "innodb_lock_wait_timeout": 0.05}
    one, other = (SessionContext(n, schema.ctx.user, database="d", variables=dict(variables)) for n in (2, 3))

    async def run_sql(ctx: SessionContext, sql: str) -> Any:
        try:
            (result,) = [r async for r in run_text(runs, ctx, sql)]
        except MySQLError as error:
            return sql, error.errno, error.message
        warnings = [(w.level, w.errno, w.message) for w in ctx.warnings]
        if isinstance(result, ResultSet):
            assert isinstance(result.rows, list)
            return sql, [tuple(row) for row in result.rows], warnings
        return sql, result, warnings

    found = [await run_sql(one, sql) for sql in TABLES]
    for sql in script or (random_statement(rng) for _ in range(60)):
        found.append(await run_sql(one, sql))
        reader = one if rng.random() < 0.3 else other
        found += [await run_sql(reader, f"SELECT * FROM {name} ORDER BY 1, 2") for name in NAMES]
    await run_sql(one, "COMMIT")
    found += [await run_sql(other, f"SELECT * FROM {name} ORDER BY 1, 2") for name in NAMES]
    return found


JOINS_AND_VARIABLES = (
    "INSERT INTO item (id, n) VALUES " + ", ".join(f"({n}, {n * 7 % 11})" for n in range(1, 21)),
    "INSERT INTO pair (a, b) SELECT a, id FROM item, (SELECT 'x' a UNION SELECT 'y') q WHERE id < 6",
    "SET @n = 0",
    "UPDATE item LEFT JOIN pair ON b = id % 7 SET n = n + 1, v = v + 1",
    "UPDATE item SET price = @n WHERE (@n := @n + 1) % 2 LIMIT 7",
    "UPDATE item SET f = (@n := @n + 1) WHERE (@n := @n + 1) % 3 ORDER BY -n, id LIMIT 9",
    "UPDATE item JOIN pair ON b = id % 7 SET n = n + 1 WHERE (@n := @n + 1) > 0",
    "UPDATE item JOIN pair ON b = id % 7 SET n = n + 1, v = v + 1 WHERE (@n := @n + 1) > 0",
    "DELETE FROM item WHERE (@n := @n + 1) % 2 ORDER BY -n, id LIMIT 3",
    "DELETE item, pair FROM item JOIN pair ON b = id % 7 WHERE b < 3 AND (@n := @n + 1) > 0",
    "DELETE item, pair FROM item LEFT JOIN pair ON b = id % 7 WHERE id > 4",
    "SELECT @n",
)


def test_spooled_joins_and_stateful_conditions_match_small_ones(tmp_path: Path, monkeypatch) -> None:
    script = partial(run_random_script, 0, script=JOINS_AND_VARIABLES)
    expected = with_session(tmp_path / "small", script)
    assert not [outcome for outcome in expected if isinstance(outcome[1], int)]
    used = treat_writes_as_large(monkeypatch)
    assert with_session(tmp_path / "large", script) == expected
    assert used["update"] and used["delete"]


@pytest.mark.parametrize("seed", mark_seeds(range(6), default=[0]))
def test_large_writes_match_small_ones(seed: int, tmp_path: Path, monkeypatch) -> None:
    by_rows = with_session(tmp_path / "rows", partial(run_random_script, seed))
    used = treat_writes_as_large(monkeypatch)
    by_columns = with_session(tmp_path / "columns", partial(run_random_script, seed))
    for rows, columns in zip(by_rows, by_columns, strict=True):
        assert columns == rows
    assert used["insert_values"] and used["update"] and used["spill"]


def test_new_rows_are_locked_by_their_generated_key(tmp_path: Path, monkeypatch) -> None:
    """Otherwise a session that inserts the same key explicitly would create a duplicate row."""

    async def work(schema: SchemaSession) -> None:
        used = treat_writes_as_large(monkeypatch)
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs = Executor(schema.services)
        variables = {"innodb_lock_wait_timeout": 0.05}
        one, other = (SessionContext(n, schema.ctx.user, database="d", variables=dict(variables)) for n in (2, 3))

        async def run(ctx: SessionContext, sql: str) -> Any:
            (result,) = [r async for r in run_text(runs, ctx, sql)]
            return result

        await run(one, TABLES[2])
        await run(one, "BEGIN")
        upsert = "INSERT INTO member (code, n) VALUES ('a', 1), ('b', 2) ON DUPLICATE KEY UPDATE n = "
        assert (await run(one, upsert + "VALUES(n)")).insert_id == 1 and used["insert_values"]
        with pytest.raises(MySQLError) as caught:
            await run(other, "INSERT INTO member (id, code) VALUES (2, 'c')")
        assert caught.value.errno == 1205
        await run(one, "COMMIT")
        await run(one, upsert + "VALUES(id)")
        assert (await run(one, "SELECT n FROM member ORDER BY id")).rows == [(3,), (3,)], (
            "both sessions could have inserted the key"
        )

    with_session(tmp_path, work)


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
def test_concurrently_changed_rows_are_rechecked(level: str, tmp_path: Path, monkeypatch) -> None:
    """After a lock wait, the condition is evaluated on the current row versions."""

    async def work(schema: SchemaSession) -> None:
        used = treat_writes_as_large(monkeypatch)
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs = Executor(schema.services)
        one, many = (SessionContext(n, schema.ctx.user, database="d") for n in (2, 3))

        async def run_sql(ctx: SessionContext, sql: str) -> Any:
            (result,) = [r async for r in run_text(runs, ctx, sql)]
            return result.rows if isinstance(result, ResultSet) else result.affected_rows

        await run_sql(one, "CREATE TABLE t (id INT PRIMARY KEY, n INT)")
        await run_sql(one, "INSERT INTO t VALUES (1, 1), (2, 2), (3, 3), (4, 4)")
        await run_sql(many, f"SET SESSION TRANSACTION ISOLATION LEVEL {level}")
        for sql, expected in (
            ("UPDATE t SET n = n + 1 WHERE n < 10", [(1, 2), (2, 50), (3, 4), (4, 5), (5, 6)]),
            ("DELETE FROM t WHERE n < 10", [(2, 50)]),
        ):
            await run_sql(one, "BEGIN")
            await run_sql(one, "UPDATE t SET n = 50 WHERE id = 2")
            await run_sql(one, "REPLACE INTO t VALUES (5, 5)")
            waiting = asyncio.create_task(run_sql(many, sql))
            await until(lambda: schema.engine.locks.statistics.waiting, "a wait for locks")
            await run_sql(one, "COMMIT")
            assert await waiting == 4
            assert await run_sql(one, "SELECT * FROM t ORDER BY id") == expected
        assert used["update"] and used["delete"]

    with_session(tmp_path, work)


@pytest.mark.parametrize("rows", [1, 20])
def test_generated_key_inserted_concurrently_is_a_duplicate(rows: int, tmp_path: Path) -> None:
    """The key was free when it was generated, but the insert then had to wait."""

    async def work(schema: SchemaSession) -> None:
        schema.services.variables = SystemVariables(schema.services.cluster, schema.engine, {})
        runs = Executor(schema.services)
        one, other = (SessionContext(n, schema.ctx.user, database="d") for n in (2, 3))

        async def run(ctx: SessionContext, sql: str) -> Any:
            (result,) = [r async for r in run_text(runs, ctx, sql)]
            return result

        await run(one, "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, n INT)")
        await run(one, "BEGIN")
        await run(one, "SELECT * FROM t FOR UPDATE")
        waiting = asyncio.create_task(run(other, f"INSERT INTO t (n) VALUES {', '.join(['(1)'] * rows)}"))
        await until(lambda: schema.engine.locks.statistics.waiting, "a wait for the table")
        await run(one, "INSERT INTO t VALUES (1, 9)")
        await run(one, "COMMIT")
        with pytest.raises(MySQLError) as caught:
            await waiting
        assert caught.value.errno == 1062
        assert (await run(one, "SELECT * FROM t")).rows == [(1, 9)]

    with_session(tmp_path, work)
