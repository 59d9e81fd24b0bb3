"""Test the answers, redo and locks of sessions that write at the same time, with and without the row store."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.engine.locks.report import list_locks
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.result import Ok, ResultSet
from tests.support.engine_world import until, waiting
from tests.support.exhaustive import mark_seeds
from tests.support.query_session import bypass_row_store
from tests.support.schema_session import SchemaSession, with_session
from tests.support.statement_scripts import run_text

TABLES = (
    "CREATE TABLE t (id INT PRIMARY KEY AUTO_INCREMENT, n TINYINT NOT NULL DEFAULT 7, s VARCHAR(3) DEFAULT 'x', "
    "KEY (n))",
    "CREATE TABLE u (id INT PRIMARY KEY, code INT, v INT, UNIQUE KEY (code))",
    "CREATE TABLE line (a INT, b INT, v DECIMAL(6,2), PRIMARY KEY (a, b))",
    "CREATE TABLE named (name VARCHAR(9) PRIMARY KEY, n INT, at TIMESTAMP NULL ON UPDATE CURRENT_TIMESTAMP)",
    "CREATE TABLE keyless (n INT)",
    "CREATE TABLE checked (id INT PRIMARY KEY, n INT CHECK (n > 0))",
    "CREATE TABLE child (id INT PRIMARY KEY, t_id INT, v INT, FOREIGN KEY (t_id) REFERENCES u (id))",
    "CREATE TABLE member (id INT PRIMARY KEY AUTO_INCREMENT, name VARCHAR(9) UNIQUE, u_id INT, at DATETIME(3) DEFAULT"
    " CURRENT_TIMESTAMP(3), n TINYINT NOT NULL DEFAULT 3, UNIQUE KEY pair (u_id, n),"
    " FOREIGN KEY (u_id) REFERENCES u (id))",
    "CREATE VIEW w AS SELECT id, n, s FROM t WHERE n < 50 WITH CHECK OPTION",
)


class Harness:
    """Sessions that share one engine, and the redo that the engine logged."""

    def __init__(self, session: SchemaSession) -> None:
        self.engine, self.volume = session.engine, session.volume
        session.services.variables = SystemVariables(session.services.cluster, session.engine, {})
        self.services = session.services
        self.executor = Executor(session.services)
        self.first = session.ctx
        self.logged: list[Any] = []
        self.engine.collector.listeners.append(self._durable)

    def _durable(self, batch: CommitBatch) -> None:
        for commit in batch.commits:
            for change in commit.changes:
                before = change.before
                assert before is not None
                self.logged.append(
                    (
                        change.table_id, list(change.upserts), list(change.deletes),
                        None if before.upserts is None else list(before.upserts), list(before.deletes),
                        dict(commit.counters),
                    )
                )  # fmt: skip

    def session(self, number: int, **variables: Any) -> SessionContext:
        # Lock waits time out quickly, because no session releases a lock during the wait in these tests.
        variables = {"innodb_lock_wait_timeout": 0.005, "timestamp": 1_700_000_000, **variables}
        return SessionContext(number, self.first.user, database="d", variables=variables)

    async def run(self, ctx: SessionContext, sql: str) -> Any:
        """Run a statement and return the client's result."""
        try:
            (result,) = [r async for r in run_text(self.executor, ctx, sql)]
        except MySQLError as error:
            return error.errno, error.message
        if isinstance(result, ResultSet):
            assert isinstance(result.rows, list)
            return [tuple(row) for row in result.rows]
        assert isinstance(result, Ok)
        return result.affected_rows, result.insert_id, result.info, result.warnings


def with_harness(path: Path, work: Callable[[Harness], Awaitable[Any]]) -> Any:
    async def main(session: SchemaSession) -> Any:
        world = Harness(session)
        for sql in TABLES:
            await world.run(session.ctx, sql)
        return await work(world)

    return with_session(path, main)


def random_statement(rng: random.Random) -> str:
    """Return one of a few statement forms, so most are cached. Keys and values often conflict or are invalid."""
    key, n = rng.randint(1, 6), rng.choice((0, 1, 2, 3, 99, 300))
    text = rng.choice(("a", "bb", "ccc", "toolong"))
    return rng.choice(
        (
            f"INSERT INTO t (id, n, s) VALUES ({key}, {n}, '{text}')",
            f"INSERT INTO t (id, n, s) VALUES (0, {n}, '{text}')",
            f"INSERT INTO t (n) VALUES ({n})",
            f"INSERT INTO t (n, s) VALUES ({n}, NULL)",
            f"UPDATE t SET n = n + {n} WHERE id = {key}",
            f"UPDATE t SET n = {n}, s = '{text}' WHERE id = {key}",
            f"UPDATE t SET n = LAST_INSERT_ID(n + 1) WHERE id = {key}",
            f"UPDATE t SET s = NULL WHERE id = {key}",
            f"UPDATE t SET n = NULL WHERE id = {key}",
            f"UPDATE t SET id = {key + 1} WHERE id = {key}",
            f"DELETE FROM t WHERE id = {key}",
            f"UPDATE t SET n = n + 1 WHERE id IN ({key}, {key + 2})",
            f"UPDATE t SET s = '{text}' WHERE id = {key} AND n > {n}",
            f"DELETE FROM t WHERE id BETWEEN {key} AND {key + 1} AND n < {n}",
            f"SELECT * FROM t WHERE id = {key}",
            f"SELECT * FROM t WHERE id = {key} FOR UPDATE",
            f"SELECT COUNT(*) FROM t WHERE id BETWEEN {key} AND {key + 3} FOR UPDATE",
            f"SELECT COUNT(*) FROM t WHERE n = {n}",
            f"INSERT INTO u VALUES ({key}, {n}, {n})",
            f"UPDATE u SET v = v + {n} WHERE id = {key}",
            f"UPDATE u SET code = {n} WHERE id = {key}",
            f"DELETE FROM u WHERE id = {key}",
            f"INSERT INTO line VALUES ({key}, {n}, {n})",
            f"UPDATE line SET v = v + {n} WHERE a = {key} AND b = {n}",
            f"DELETE FROM line WHERE b = {n} AND a = {key}",
            f"INSERT INTO named (name, n) VALUES ('{text}', {n})",
            f"UPDATE named SET n = {n} WHERE name = '{text.upper()}'",
            f"DELETE FROM named WHERE name = '{text}'",
            f"INSERT INTO keyless VALUES ({n})",
            f"INSERT INTO checked VALUES ({key}, {n})",
            f"UPDATE checked SET n = {n} WHERE id = {key}",
            f"INSERT INTO child VALUES ({key}, {key}, {n})",
            f"UPDATE child SET v = {n} WHERE id = {key}",
            f"INSERT INTO member (name, u_id) VALUES ('{text}{n}', {key})",
            f"INSERT INTO member (id, name, u_id, at, n) VALUES (DEFAULT, '{text.upper()}{n}', {key}, DEFAULT, {key})",
            f"INSERT INTO member (name, n) VALUES ('{n}', DEFAULT)",
            f"INSERT INTO member (name, u_id, at) VALUES (NULL, {key}, NOW())",
            f"DELETE FROM member WHERE id = {key}",
            f"UPDATE member SET name = '{text}{n}' WHERE id = {key}",
            f"INSERT INTO w (id, n, s) VALUES ({key}, {n}, '{text}')",
            f"UPDATE w SET n = {n} WHERE id = {key}",
            "BEGIN",
            "COMMIT",
            "ROLLBACK",
            "SAVEPOINT a",
            "ROLLBACK TO a",
            "SELECT LAST_INSERT_ID()",
            "SELECT ROW_COUNT()",
            "SHOW WARNINGS",
            rng.choice(("SET autocommit = 0", "SET autocommit = 1", "SET autocommit = 1", "SET autocommit = 1")),
            rng.choice(("SET SESSION TRANSACTION READ ONLY", "SET SESSION TRANSACTION READ WRITE")),
            rng.choice(("SET sql_mode = ''", "SET sql_mode = DEFAULT")),
            "SET SESSION TRANSACTION ISOLATION LEVEL "
            + rng.choice(("READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE", "READ UNCOMMITTED")),
        )
    )


def run_random_script(path: Path, seed: int, count: int) -> tuple[list[Any], list[Any], dict[str, int]]:
    """Run a random script in three sessions. Return each statement's outcome and effects, and the logged redo."""

    async def work(world: Harness) -> tuple[list[Any], list[Any], dict[str, int]]:
        rng = random.Random(seed)
        sessions = [world.session(number) for number in (1, 2, 3)]
        sessions[2].client.found_rows_flag = True
        said: list[Any] = []
        for _ in range(count):
            ctx, sql = rng.choice(sessions), random_statement(rng)
            # Multi-row reads and writes wait for the applier, so the row store's contents then depend only on timing.
            outcome = await world.run(ctx, sql)
            transaction = ctx.transaction
            said.append(
                (
                    ctx.connection_id, sql, outcome, [(w.errno, w.message) for w in ctx.warnings], ctx.row_count,
                    ctx.last_insert_id,
                    transaction is not None and (transaction.isolation, transaction.handle.rows_written),
                )
            )  # fmt: skip
        for ctx in sessions:
            await world.run(ctx, "COMMIT")
            assert ctx.transaction is None
        reader = world.session(9)
        for table in ("t", "u", "line", "named", "keyless", "checked", "child", "member"):
            said.append(sorted(await world.run(reader, f"SELECT * FROM {table}"), key=str))
        assert not world.engine.transactions and not len(world.engine.locks)
        return said, world.logged, {k: v for k, v in world.services.status.items() if k.startswith("Com_")}

    found: tuple[list[Any], list[Any], dict[str, int]] = with_harness(path, work)
    return found


@pytest.mark.parametrize("seed", mark_seeds(range(6), default=[0]))
def test_unloaded_tables_give_the_same_outcomes(tmp_path: Path, seed: int, monkeypatch: pytest.MonkeyPatch) -> None:
    loaded = run_random_script(tmp_path / "loaded", seed, 700)
    bypass_row_store(monkeypatch)
    unloaded = run_random_script(tmp_path / "unloaded", seed, 700)
    for mine, others in zip(loaded[0], unloaded[0], strict=True):
        assert mine == others
    assert loaded[1:] == unloaded[1:]


def test_insert_of_long_row_is_cached(tmp_path: Path) -> None:
    async def work(world: Harness) -> None:
        ctx = world.session(1)
        for number in range(4):
            await world.run(ctx, f"INSERT INTO keyless VALUES ({number}{' ' * 500})")
        assert world.executor.text_cache.hits, "the statement is served from the text cache"

    with_harness(tmp_path, work)


def start(world: Harness, ctx: SessionContext, sql: str) -> asyncio.Task[Any]:
    return asyncio.create_task(world.run(ctx, sql))


async def start_pending_write(world: Harness, ctx: SessionContext, sql: str) -> asyncio.Task[Any]:
    """Start a write whose commit the volume holds back."""
    world.volume.holding = True
    task = start(world, ctx, sql)
    await until(lambda: world.volume.next > world.volume.vdl)
    return task


WRITES = (
    "INSERT INTO t (id, n) VALUES (0, 1)",
    "INSERT INTO keyless VALUES (1)",
    "UPDATE t SET n = n + 1 WHERE id = 1",
    "DELETE FROM t WHERE id = 1",
)


@pytest.mark.parametrize("sql", WRITES)
def test_in_flight_write_is_listed_as_a_transaction(tmp_path: Path, sql: str) -> None:
    async def work(world: Harness) -> None:
        ctx = world.session(1)
        await world.run(ctx, "INSERT INTO t (id, n) VALUES (1, 5)")
        world.logged.clear()
        task = await start_pending_write(world, ctx, sql)
        (transaction,) = world.engine.transactions
        assert transaction.rows_written == 1 and list(list_locks(world.engine.locks))
        assert not task.done() and world.logged == []
        world.volume.make_durable()
        assert (await task)[0] == len(world.logged) == 1
        assert not world.engine.transactions and not len(world.engine.locks)
        assert ctx.seen_lsn == world.engine.visible_lsn

    with_harness(tmp_path, work)


def test_other_sessions_wait_for_in_flight_write(tmp_path: Path) -> None:
    async def work(world: Harness) -> None:
        ctx, other, dirty = world.session(1), world.session(2), world.session(3)
        other.set_variables({"innodb_lock_wait_timeout": 50})
        await world.run(ctx, "INSERT INTO t (id, n) VALUES (1, 1)")
        for _ in range(2):
            await world.run(ctx, "UPDATE t SET n = 2 WHERE id = 1")
        await world.run(dirty, "SET SESSION TRANSACTION ISOLATION LEVEL READ UNCOMMITTED")
        write = await start_pending_write(world, ctx, "UPDATE t SET n = 3 WHERE id = 1")
        same_row = start(world, other, "UPDATE t SET n = n + 10 WHERE id = 1")
        await until(lambda: waiting(world.engine.locks))
        assert await world.run(world.session(4), "SELECT n FROM t WHERE id = 1") == [(2,)]
        assert await world.run(dirty, "SELECT n FROM t WHERE id = 1") == [(3,)]
        world.volume.holding = False
        world.volume.make_durable()
        assert (await write)[0] == (await same_row)[0] == 1
        insert = await start_pending_write(world, ctx, "INSERT INTO t (id, n) VALUES (5, 1)")
        searched = start(world, other, "SELECT id FROM t WHERE id BETWEEN 4 AND 6 FOR UPDATE")
        await until(lambda: waiting(world.engine.locks))
        schema = start(world, dirty, "ALTER TABLE t ADD COLUMN more INT")
        await until(lambda: len(waiting(world.engine.locks)) == 2)
        world.volume.holding = False
        world.volume.make_durable()
        assert (await insert)[1] == 5 and await searched == [(5,)]
        await schema
        assert await world.run(ctx, "SELECT n, more FROM t WHERE id = 1") == [(13, None)]

    with_harness(tmp_path, work)


def test_blocked_write_waits_or_reports_an_error(tmp_path: Path) -> None:
    async def work(world: Harness) -> None:
        ctx, other = world.session(1), world.session(2)
        insert, update = "INSERT INTO t (id, n) VALUES (0, 1)", "UPDATE t SET n = n + 1 WHERE id = 1"
        for sql in (insert, update, update):
            assert (await world.run(ctx, sql))[0] == 1
        await world.run(other, "FLUSH TABLES WITH READ LOCK")
        blocked = [start(world, ctx, update), start(world, world.session(3), "UPDATE t SET n = 1 WHERE id = 99")]
        await until(lambda: world.engine.locks.statistics.waits >= 2)
        await world.run(other, "UNLOCK TABLES")
        assert [(await task)[0] for task in blocked] == [1, 0]
        await world.run(other, "LOCK TABLES t READ")
        assert (await world.run(ctx, update))[0] == (await world.run(ctx, insert))[0] == 1205
        await world.run(other, "UNLOCK TABLES")
        await world.run(other, "BEGIN")
        await world.run(other, "SELECT * FROM t WHERE id > 1 FOR UPDATE")
        assert (await world.run(ctx, insert))[0] == 1205
        await world.run(other, "COMMIT")
        world.engine.commit_log.writable_changed(False, full=True)
        assert (await world.run(ctx, update))[0] == 1114
        world.engine.commit_log.writable_changed(True)
        world.volume.refuse(is_full=False)
        world.engine.commit_log._timeout_s = 0.5
        assert (await world.run(ctx, update))[0] == 1180 and ctx.row_count == -1 and len(ctx.warnings) == 1
        world.volume.accept()
        assert (await world.run(ctx, update))[0] == 1
        assert not world.engine.transactions and not len(world.engine.locks)

    with_harness(tmp_path, work)


def test_keyless_insert_waits_for_table_lock(tmp_path: Path) -> None:
    async def work(world: Harness) -> None:
        ctx, other = world.session(1), world.session(2)
        await world.run(ctx, "INSERT INTO keyless VALUES (1)")
        await world.run(other, "BEGIN")
        await world.run(other, "SELECT * FROM keyless WHERE n > 0 FOR UPDATE")
        assert (await world.run(ctx, "INSERT INTO keyless VALUES (2)"))[0] == 1205

    with_harness(tmp_path, work)


def test_concurrent_sessions_lose_no_updates(tmp_path: Path) -> None:
    """Check the sums of rows that many sessions update, in autocommit and in transactions that may deadlock."""

    async def work(world: Harness) -> None:
        for key in range(1, 6):
            await world.run(world.first, f"INSERT INTO u VALUES ({key}, {key}, 0)")
        done = [0]

        async def client(number: int) -> None:
            rng, ctx = random.Random(number), world.session(number, innodb_lock_wait_timeout=50)
            for _ in range(60):
                first, second = rng.randint(1, 5), rng.randint(1, 5)
                updates = [f"UPDATE u SET v = v + 1 WHERE id = {key}" for key in (first, second)]
                if rng.random() < 0.7:
                    assert (await world.run(ctx, updates[0]))[0] == 1
                    done[0] += 1
                    continue
                said = [await world.run(ctx, sql) for sql in ("BEGIN", *updates)]
                if said[-1][0] == 1213 or said[-2][0] == 1213:
                    await world.run(ctx, "ROLLBACK")
                    continue
                await world.run(ctx, "COMMIT")
                done[0] += 2

        async with asyncio.TaskGroup() as group:
            for number in range(1, 13):
                group.create_task(client(number))
        ((total,),) = await world.run(world.session(99), "SELECT SUM(v) FROM u")
        assert total == done[0]

    with_harness(tmp_path, work)


def test_unchanged_rows_of_an_upsert_are_duplicates_only_with_found_rows(tmp_path: Path) -> None:
    async def work(world: Harness) -> None:
        ctx, upsert = (
            world.session(1),
            "INSERT INTO u (id, v) VALUES (1, 1), (2, {}) ON DUPLICATE KEY UPDATE v = VALUES(v)",
        )
        await world.run(ctx, upsert.format(2))
        assert "Duplicates: 1" in (await world.run(ctx, upsert.format(3)))[2]
        ctx.client.found_rows_flag = True
        assert "Duplicates: 2" in (await world.run(ctx, upsert.format(4)))[2]

    with_harness(tmp_path, work)
