"""Test prepared XA transactions on a real volume in one process: restarts, backtrack, limits and failing commits."""

from __future__ import annotations

import asyncio
import time
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from aurora_mysql.backup.backtrack import Backtrack
from aurora_mysql.backup.history import BackupHistory
from aurora_mysql.binlog.events import Header, Query, XaId
from aurora_mysql.binlog.query_settings import QuerySettings
from aurora_mysql.binlog.row_reader import MISSING
from aurora_mysql.catalog.accounts import Grant, User
from aurora_mysql.catalog.model import INTERNAL_DATABASE, CatalogDelta
from aurora_mysql.engine.rows import own_rows
from aurora_mysql.engine.transaction import large_writes
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.xa import pieces, registry
from aurora_mysql.errors import MySQLError, StorageError
from aurora_mysql.replication.replica.applier import Applier
from aurora_mysql.replication.replica.messages import Part, RowChanges
from aurora_mysql.replication.replica.spellings import SpellingGuard
from aurora_mysql.replication.replica.state_table import StateTable
from aurora_mysql.sql.access.privileges import INTERNAL_USER
from aurora_mysql.sql.context.process_list import ProcessList
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.statements.show.information_schema.relations import SYSTEM_TABLES
from tests.support.accounts import RECONNECT, Accounts
from tests.support.large_writes import treat_writes_as_large
from tests.support.redo_cluster import CLUSTER_ID, Node, new_volume, run
from tests.support.schema_session import Cluster


async def promote_with_sql(node: Node) -> Accounts:
    await node.promote()
    sql, view = Accounts(node.root), Cluster()
    sql.engine = node.engine
    variables = SystemVariables(view, node.engine)
    sql.services = InstanceServices(node.engine, view, ProcessList(), variables, SYSTEM_TABLES, Counter())
    sql.executor = Executor(sql.services)
    if not node.engine.catalog.users:
        grant = Grant("admin", "%", "", "", frozenset({"ALL PRIVILEGES"}), True)
        delta = CatalogDelta(users={("admin", "%"): User("admin")}, grants={("admin", "%", "", ""): grant})
        await node.engine.schema.commit(SessionContext(0, User("admin")), delta, ())
    return sql


async def succeed(sql: Accounts, *statements: str) -> None:
    for statement in statements:
        assert await sql.answer("admin", statement) is None, statement


async def prepare(sql: Accounts, xid: str, *statements: str) -> None:
    await succeed(sql, f"XA START '{xid}'", *statements, f"XA END '{xid}'", f"XA PREPARE '{xid}'")


async def has_to_wait(sql: Accounts, statement: str) -> bool:
    """Return True if `statement` waits for a lock, and kill it then."""
    task = asyncio.create_task(sql.answer("admin", statement))
    while not task.done() and not sql.engine.locks.statistics.waiting:
        await asyncio.wait([task], timeout=0.002)
    if not task.done():
        sql.context("admin").interrupt(whole_connection=False)
    return await task == 1317


def test_a_new_writer_restores_rows_locks_and_counters(tmp_path: Path) -> None:
    async def main() -> None:
        new_volume(tmp_path)
        node = await Node(tmp_path, "instance-1").open()
        sql = await promote_with_sql(node)
        await succeed(
            sql,
            "CREATE DATABASE d",
            "USE d",
            "CREATE TABLE parent (name VARCHAR(9) PRIMARY KEY, code INT UNIQUE)",
            "CREATE TABLE child (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(9),"
            " FOREIGN KEY (name) REFERENCES parent (name))",
            "CREATE TABLE keyless (n INT AUTO_INCREMENT, KEY (n))",
            "CREATE TABLE bulk (id INT PRIMARY KEY, price DECIMAL(8, 2))",
            "INSERT INTO parent VALUES ('used', 1), ('changed', 2), ('deleted', 3), ('free', 4)",
        )
        await prepare(
            sql,
            "kept",
            "INSERT INTO child (name) VALUES ('used')",
            "UPDATE parent SET code = 20 WHERE name = 'changed'",
            "DELETE FROM parent WHERE name = 'deleted'",
            "INSERT INTO keyless VALUES (NULL)",
            "INSERT INTO bulk VALUES " + ", ".join(f"({n}, 1.25)" for n in range(4000)),
        )
        await prepare(sql, "undone", "INSERT INTO parent VALUES ('new', 5)")
        await succeed(sql, "SET xa_detach_on_prepare = OFF")
        await prepare(sql, "ended", "INSERT INTO parent VALUES ('done', 6)")
        await succeed(sql, RECONNECT, "XA COMMIT 'ended'")
        await node.engine.checkpoint()
        await node.crash()

        node = await Node(tmp_path, "instance-1").open()
        try:
            sql = await promote_with_sql(node)
            await succeed(sql, "USE d")
            assert [row[3] for row in await sql.answer("admin", "XA RECOVER")] == [b"kept", b"undone"]
            counts = "SELECT (SELECT COUNT(*) FROM child), (SELECT COUNT(*) FROM keyless), (SELECT COUNT(*) FROM bulk)"
            assert await sql.answer("admin", counts) == [(0, 0, 0)]
            for statement in (
                "DELETE FROM parent WHERE name = 'USED'",
                "UPDATE parent SET code = 9 WHERE name = 'changed'",
                "INSERT INTO child (name) VALUES ('deleted')",
                "INSERT INTO parent VALUES ('other', 20)",
                "INSERT INTO parent VALUES ('NEW', 7)",
                "INSERT INTO bulk VALUES (3999, 0)",
                "SELECT * FROM child WHERE id < 9 FOR UPDATE",
                "DROP TABLE keyless",
            ):
                assert await has_to_wait(sql, statement), statement
            await succeed(sql, "INSERT INTO child (name) VALUES ('free')", "INSERT INTO keyless VALUES (NULL)")
            await succeed(sql, "XA COMMIT 'kept'", "XA ROLLBACK 'undone'")
            assert await sql.answer("admin", counts) == [(2, 2, 4000)]
            assert await sql.answer("admin", "SELECT code FROM parent ORDER BY 1") == [(1,), (4,), (6,), (20,)]
            assert await sql.answer("admin", "XA RECOVER") == []
            assert not node.engine.transactions
        finally:
            await node.crash()

    run(main)


async def count_pieces(sql: Accounts) -> int:
    table = sql.engine.catalog.tables[pieces.PIECES_TABLE_KEY]
    async with sql.engine.xa._begin_reading() as tx:
        return (await run_query(tx, f"SELECT count(*) FROM {table.physical_name}", tables=[table])).rows[0][0]


@pytest.mark.parametrize("restarts", [False, True])
def test_a_spilled_transaction_is_prepared_in_pieces(tmp_path: Path, monkeypatch, restarts: bool) -> None:
    used = treat_writes_as_large(monkeypatch, batch_rows=20)
    monkeypatch.setattr(registry, "MAX_STATE_BYTES", 1000)
    monkeypatch.setattr(registry, "_SPILL_FROM_BYTES", 0)
    monkeypatch.setattr(own_rows, "PART_BYTES", 1000)
    monkeypatch.setattr(pieces, "_PIECE_BYTES", 50)

    def insert(numbers: range) -> str:
        return "INSERT INTO d.t VALUES " + ", ".join(f"({n}, 'row {n}')" for n in numbers)

    async def main() -> None:
        new_volume(tmp_path)
        node = await Node(tmp_path, "instance-1").open()
        try:
            sql = await promote_with_sql(node)
            await succeed(sql, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY, v TEXT)", insert(range(2)))
            await succeed(sql, "CREATE TABLE d.keyless (n INT AUTO_INCREMENT, KEY (n))")
            changes = "DELETE FROM d.t WHERE id = 0", "UPDATE d.t SET v = 'new' WHERE id = 1"
            await prepare(sql, "kept", *changes, insert(range(2, 300)), "INSERT INTO d.keyless VALUES (NULL)")
            await prepare(sql, "a small one", insert(range(300, 301)))
            await prepare(sql, "dropped", insert(range(400, 700)))
            assert used["spill"] and await count_pieces(sql) > 40
            if restarts:
                await node.crash()
                node = await Node(tmp_path, "instance-1").open()
                sql = await promote_with_sql(node)
            assert len(await sql.answer("admin", "XA RECOVER")) == 3
            await succeed(sql, "XA ROLLBACK 'dropped'", "XA COMMIT 'a small one'")
            assert await sql.answer("admin", "SELECT id FROM d.t ORDER BY id") == [(0,), (1,), (300,)]
            for statement in (insert(range(7, 8)), *changes, "DROP TABLE d.keyless"):
                assert await has_to_wait(sql, statement), statement
            await succeed(sql, "XA COMMIT 'kept'", "INSERT INTO d.keyless VALUES (NULL)")
            expected = [(1, "new"), *((n, f"row {n}") for n in range(2, 301))]
            assert await sql.answer("admin", "SELECT * FROM d.t ORDER BY id") == expected
            assert await sql.answer("admin", "SELECT n FROM d.keyless ORDER BY n") == [(1,), (2,)]
            assert await count_pieces(sql) == 0 == len(sql.engine.locks)
        finally:
            await node.crash()

    run(main)


class Replica:
    """Applies transactions as a channel does. A wait for a lock ends with error 1317."""

    def __init__(self, sql: Accounts) -> None:
        self._engine, self._ctx, self._store = sql.engine, SessionContext(99, INTERNAL_USER), StateTable(sql.engine)
        self._applier = Applier(sql.executor, self._ctx, self._store, SpellingGuard())

    async def apply(self, *steps: Any) -> None:
        await self._store.load(self._ctx)
        offset = self._store.state.position.offset
        for step in steps:
            if isinstance(step, RowChanges):
                self._applier.open_table(step.table)
            part = Part("log.000001", offset, offset + 1 if step is steps[-1] else 0, time_s=1, steps=[step])
            task = asyncio.create_task(self._applier.apply([part]))
            while not task.done():
                if self._engine.locks.statistics.waiting:
                    self._ctx.interrupt(whole_connection=False)
                await asyncio.wait([task], timeout=0.002)
            if task.exception():
                self._ctx.kill_query = False
                await self._applier.roll_back()
            await task

    async def run(self, statement: str) -> None:
        await self.apply(Query(Header(1, 2, 1, 0, 0, 0), "d", statement.encode(), QuerySettings(), 1, 0))


def change(table: str, before: Any, after: Any) -> RowChanges:
    return RowChanges(("d", table), [(before, after)], True)


@pytest.mark.parametrize(
    ("size", "restarts"), [("large", True), ("escalated", False), ("escalated", True), ("small", False)]
)
def test_replication_passes_its_own_prepared_transactions(tmp_path: Path, monkeypatch, size, restarts) -> None:
    monkeypatch.setattr(large_writes, "_ESCALATION_WAIT_S", 0)
    if size == "large":
        monkeypatch.setattr(registry, "MAX_STATE_BYTES", 1)

    async def main() -> None:
        new_volume(tmp_path)
        node = await Node(tmp_path, "instance-1").open()
        try:
            sql = await promote_with_sql(node)
            await succeed(
                sql,
                "CREATE DATABASE d",
                "CREATE TABLE d.parent (id INT PRIMARY KEY)",
                "CREATE TABLE d.t (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES d.parent (id))",
                "CREATE TABLE d.keyless (n INT)",
                "CREATE TABLE d.own (id INT PRIMARY KEY)",
                "INSERT INTO d.parent VALUES (1)",
                "INSERT INTO d.keyless VALUES (7), (7), (7)",
            )
            await prepare(sql, "local", "INSERT INTO d.own VALUES (1)")
            if size == "escalated":
                monkeypatch.setattr(large_writes, "ESCALATION_LOCKS", 1)
            replica = Replica(sql)
            for name, ids, after in ((b"x", (1, 2), None), (b"y", (3, 4), (8, MISSING))):
                inserts = [change("t", None, (n, 1)) for n in ids]
                await replica.apply(*inserts, change("keyless", (7, MISSING), after), XaId(1, name, b""))
            if restarts:
                await node.crash()
                node = await Node(tmp_path, "instance-1").open()
                sql = await promote_with_sql(node)
                replica = Replica(sql)
            await replica.apply(change("parent", None, (2,)), change("t", None, (5, 2)))
            with pytest.raises(MySQLError, match="interrupted"):
                await replica.apply(change("own", None, (1,)))
            with pytest.raises(MySQLError, match="interrupted"):
                await replica.run("DROP TABLE keyless")
            await replica.apply(change("keyless", (7, MISSING), (9, MISSING)))
            await replica.run("XA COMMIT 'x'")
            assert await has_to_wait(sql, "INSERT INTO d.t VALUES (4, 1)")
            await replica.run("XA COMMIT 'y'")
            await succeed(sql, "XA COMMIT 'local'")
            assert await sql.answer("admin", "SELECT id FROM d.t ORDER BY id") == [(n,) for n in range(1, 6)]
            assert await sql.answer("admin", "SELECT n FROM d.keyless ORDER BY n") == [(8,), (9,)]
            assert await count_pieces(sql) == 0 == len(sql.engine.locks)
        finally:
            await node.crash()

    run(main)


def test_backtrack_needs_and_leaves_no_prepared_transaction(tmp_path: Path) -> None:
    async def main() -> None:
        new_volume(tmp_path)
        node = await Node(tmp_path, "instance-1").open()

        async def backtrack(until_us: int) -> None:
            history, ctx = BackupHistory(tmp_path, CLUSTER_ID, node.engine.visible_lsn), SessionContext(0, User("a"))
            await Backtrack(node.engine, history, node.volume.read, ctx, data_dir=tmp_path, close_sessions=list).run(
                until_us
            )

        try:
            sql = await promote_with_sql(node)
            await succeed(sql, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY)")
            await prepare(sql, "x", "INSERT INTO d.t VALUES (1)")
            prepared_us = time.time_ns() // 1000
            with pytest.raises(StorageError, match="XA RECOVER"):
                await backtrack(prepared_us)
            await succeed(sql, "XA COMMIT 'x'")
            await backtrack(prepared_us)
            assert await sql.answer("admin", "XA RECOVER") == await sql.answer("admin", "SELECT * FROM d.t") == []
            await prepare(sql, "x", "INSERT INTO d.t VALUES (2)")
            await succeed(sql, "XA COMMIT 'x'")
            assert await sql.answer("admin", "SELECT * FROM d.t") == [(2,)]
        finally:
            await node.crash()

    run(main)


def test_limits_privileges_and_failing_commits(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def main() -> None:
        async with Accounts(tmp_path) as sql:
            volume: Any = sql.engine.commit_log._volume
            await succeed(sql, "USE txn_case", "CREATE TABLE t (id INT PRIMARY KEY, body TEXT)", "CREATE USER ann")
            monkeypatch.setattr(registry, "MAX_PREPARED", 0)
            await succeed(sql, "XA START 'x'", "INSERT INTO t VALUES (1, REPEAT('a', 1000))", "XA END 'x'")
            assert await sql.answer("admin", "XA PREPARE 'x'") == 1402
            assert not sql.engine.transactions and len(sql.engine.locks) == 0

            monkeypatch.setattr(registry, "MAX_PREPARED", 2)
            assert await sql.answer("ann", "XA RECOVER") == []
            await prepare(sql, "x", "INSERT INTO t VALUES (1, 'a')")
            for limit, value in (("MAX_STATE_BYTES", 1), ("MAX_TOTAL_ROWS", 3), ("MAX_TOTAL_BYTES", 60)):
                with monkeypatch.context() as patch:
                    patch.setattr(registry, limit, value)
                    await prepare(sql, "y", "INSERT INTO t VALUES (2, 'b')")
                    assert await count_pieces(sql) == 1, limit
                    await succeed(sql, "XA ROLLBACK 'y'")
            assert await sql.answer("ann", "XA RECOVER") == 1401
            await succeed(sql, "GRANT XA_RECOVER_ADMIN ON *.* TO ann")
            assert len(await sql.answer("ann", "XA RECOVER")) == 1
            for verb in ("SELECT * FROM", "DELETE FROM", "DROP TABLE", "TRUNCATE", "SHOW CREATE TABLE"):
                assert await sql.answer("admin", f"{verb} `{INTERNAL_DATABASE}`.xa_prepared") in (1044, 1142), verb

            volume.refuse(is_full=True)
            assert await sql.answer("admin", "XA COMMIT 'x'") == 1114
            assert await has_to_wait(sql, "DELETE FROM t WHERE id = 1")
            volume.accept()
            volume.may_grow = False
            await succeed(sql, "XA COMMIT 'x'")
            assert await sql.answer("admin", "SELECT * FROM t") == [(1, "a")]

    run(main)
