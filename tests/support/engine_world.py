"""In-process engines on an in-memory volume. The test controls when commits become durable and where redo goes."""

from __future__ import annotations

import asyncio
import weakref
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pyarrow as pa
import pytest

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.duckdb_schema import add_column_statement, create_table_statements
from aurora_mysql.catalog.model import CatalogDelta, Column, ColumnType, Database, Index, IndexPart, Table
from aurora_mysql.core.lock_names import Resource
from aurora_mysql.engine.columnstore.apply_sql import RowStatements
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.keys import make_normalizer
from aurora_mysql.engine.locks.manager import LockManager, LockOwner
from aurora_mysql.engine.locks.report import list_held, list_waits
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.transaction.locking import acquire_lock, get_for_update, lock_keys, lock_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import find_unique
from aurora_mysql.redo.record import Commit, Row
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.sql.context.session import SessionContext
from tests.support.memory_log import MemoryLog

OPTIONS = EngineOptions(memory_limit_bytes=256 << 20, duckdb_threads=1, query_threads=2, lock_wait_timeout_s=5.0)

#: id BIGINT PRIMARY KEY, code VARCHAR UNIQUE (case-insensitive), v BIGINT
ITEMS = Table(
    1,
    "d",
    "items",
    (
        Column("id", ColumnType("bigint"), nullable=False),
        Column("code", ColumnType("varchar", 50, charset="utf8mb4", collation="utf8mb4_0900_ai_ci")),
        Column("v", ColumnType("bigint")),
    ),
    (Index("PRIMARY", (IndexPart("id"),), unique=True), Index("code", (IndexPart("code"),), unique=True)),
)

#: (a INT, b INT) PRIMARY KEY, v BIGINT
LINES = Table(
    2,
    "d",
    "line",
    (
        Column("a", ColumnType("int"), nullable=False),
        Column("b", ColumnType("int"), nullable=False),
        Column("v", ColumnType("bigint")),
    ),
    (Index("PRIMARY", (IndexPart("a"), IndexPart("b")), unique=True),),
)


class MemoryVolume:
    """A volume without disks. While `holding` is set, nothing becomes durable until :meth:`make_durable`."""

    epoch = 1
    spare_bytes = None

    def __init__(self, max_queued_bytes: int = 1 << 40) -> None:
        self._max_queued_bytes = max_queued_bytes
        #: Whether the copies are making progress on held commits.
        self.is_advancing = False

    def attach(self, engine: Engine) -> None:
        """Make `engine` the writer, with a new log that starts at its LSN."""
        self.memory = MemoryLog(vdl=engine.visible_lsn, max_queued_bytes=self._max_queued_bytes, is_automatic=True)
        weakref.finalize(self, self.memory.close).atexit = False
        self.log = self.memory.log
        self.commit_log = engine.become_writer(self)

    @property
    def vdl(self) -> int:
        return self.log.vdl

    @property
    def next(self) -> int:
        return self.log.last_lsn

    @property
    def holding(self) -> bool:
        return not self.memory.is_automatic

    @holding.setter
    def holding(self, value: bool) -> None:
        self.memory.is_automatic = not value

    @property
    def may_grow(self) -> bool:
        return self.log.may_grow

    @may_grow.setter
    def may_grow(self, value: bool) -> None:
        self.log.set_room(1 << 60 if value else 0)

    def refuse(self, *, is_full: bool) -> None:
        """Lose the write quorum just after Python has admitted each commit, until :meth:`accept`."""
        self.commit_log.pipeline.set_writable(False, is_full)

    def accept(self) -> None:
        self.commit_log.pipeline.set_writable(True, False)

    def has_room(self, size_bytes: int) -> bool:
        return True

    def has_quorum_advanced(self) -> bool:
        return self.is_advancing

    def make_durable(self, lsn: int | None = None) -> None:
        """Advance the VDL to `lsn`, or to the last assigned LSN."""
        self.memory.acknowledge(lsn)


class World:
    """A writer, its volume, and follower engines that receive its redo."""

    def __init__(self, path: Path, options: EngineOptions) -> None:
        self.path, self.options = path, options
        self.volume = MemoryVolume()
        self.commits: list[Commit] = []
        self.followers: list[Engine] = []
        self._sessions = 0

    async def open(self) -> World:
        self.engine = await Engine.open(
            self.path / "writer", instance_id="writer", options=self.options, bootstrap=bootstrap
        )
        self.volume.attach(self.engine)
        self.engine.collector.listeners.append(lambda batch: self.commits.extend(batch.commits))
        return self

    def session(self, **variables: Any) -> SessionContext:
        self._sessions += 1
        return SessionContext(self._sessions, User("admin"), variables=dict(variables))

    def begin(self, ctx: SessionContext | None = None, **options: Any) -> Transaction:
        return self.engine.begin(ctx or self.session(), **options)

    async def create(self, *tables: Table) -> None:
        delta = CatalogDelta(
            databases={"d": Database("d")},
            tables={(t.database, t.name): t for t in tables},
            next_table_id=max(t.id for t in tables) + 1,
        )
        statements = [s for t in tables for s in create_table_statements(t)]
        await self.engine.schema.commit(self.session(), delta, statements)

    async def drop(self, table: Table) -> None:
        delta = CatalogDelta(tables={(table.database, table.name): None})
        await self.engine.schema.commit(self.session(), delta, [f"DROP TABLE {table.physical_name}"], lock=[table])

    async def add_column(self, table: Table, column: Column) -> Table:
        wider = replace(table, columns=(*table.columns, column))
        delta = CatalogDelta(tables={(table.database, table.name): wider})
        statement = add_column_statement(table.storage_name, column.name, column, "NULL")
        await self.engine.schema.commit(self.session(), delta, [statement], lock=[table])
        return wider

    async def put(self, table: Table, *rows: tuple[Any, ...]) -> int:
        """Insert `rows` in a new transaction and return its commit LSN."""
        tx = self.begin()
        for row in rows:
            await insert(tx, table, row)
        return await tx.commit()

    async def rows(self, engine: Engine | None = None, table: Table = ITEMS) -> list[tuple[Any, ...]]:
        """Return the table's rows from DuckDB after all visible commits are applied."""
        engine = engine or self.engine
        await engine.apply_queue.wait(engine.visible_lsn)
        cursor = engine.column_store.borrow()
        try:
            names = ", ".join(f'"{c.name}"' for c in table.columns)
            return cursor.execute(f"SELECT {names} FROM {table.physical_name} ORDER BY 1").fetchall()
        finally:
            engine.column_store.release(cursor)

    async def close(self) -> None:
        await self.engine.close()


async def insert(tx: Transaction, table: Table, row: tuple[Any, ...]) -> None:
    """Lock the row's key and insert the row."""
    await tx.use_table(table)
    await lock_keys(tx, table, [tuple(row[p] for p in table.key_positions)])
    tx.insert(table, row)


def with_world(path: Path, work: Callable[[World], Awaitable[None]], **options: Any) -> None:
    """Run `work` on a fresh writer that has the table `ITEMS`."""

    async def main() -> None:
        world = await World(path, replace(OPTIONS, **options)).open()
        try:
            async with asyncio.timeout(300):
                await world.create(ITEMS)
                await work(world)
        finally:
            await world.close()

    asyncio.run(main())


def waiting(locks: LockManager) -> set[int]:
    """Return the ids of the owners that are waiting for a lock."""
    return {wait.request.owner_id for wait in list_waits(locks)}


async def until(condition: Callable[[], Any], what: str = "the condition", timeout_s: float = 10.0) -> None:
    """Run the event loop until `condition` is true."""
    try:
        async with asyncio.timeout(timeout_s):
            while not condition():
                await asyncio.sleep(0.001)
    except TimeoutError:
        raise AssertionError(f"waited {timeout_s} s for {what}") from None


def owner(locks: LockManager, number: int, weight: int = 0) -> LockOwner:
    """Create a lock owner with its own session. It counts as having written `weight` rows."""
    transaction: Any = SimpleNamespace(rows_written=weight)
    return LockOwner(number, SessionContext(number, User("admin")), transaction)


def get_held(locks: LockManager, who: LockOwner) -> dict[Resource, str]:
    """Return the mode of each lock that `who` holds, except gap locks."""
    return {entry.resource: entry.mode for entry in list_held(locks, who.id)}


def has_read_views(engine: Engine) -> bool:
    """Return whether a read view is open, or DuckDB still keeps snapshots for one."""
    return bool(engine.native.core.list_views_before(engine.visible_lsn + 1) or engine.read_views._views)


def refuse_rows_with(patch: pytest.MonkeyPatch, value: str) -> None:
    """Make applying any row that contains `value` fail with a DuckDB error."""
    insert = RowStatements.insert

    def refusing(self: RowStatements, rows: pa.Table) -> None:
        if any(value in row.values() for row in rows.to_pylist()):
            self._con.execute("SELECT CAST('no number' AS INTEGER)")
        insert(self, rows)

    patch.setattr(RowStatements, "insert", refusing)


async def find_by_code(tx: Transaction, code: str) -> Row | None:
    """Lock a value of the unique index of `ITEMS`, and return the row that has it."""
    index, value = ITEMS.indexes[1], make_normalizer(ITEMS, ["code"])((code,))
    await lock_table(tx, ITEMS, "IX")
    await acquire_lock(tx, ("u", ITEMS.id, index.name, value), "X")
    while (row := await find_unique(tx, ITEMS, index, value)) is not None:
        if await get_for_update(tx, ITEMS, row[:1]) == row:
            break
    return row
