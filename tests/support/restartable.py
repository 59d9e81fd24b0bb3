"""An in-process writer that can crash and start again on its directory, with a volume that keeps the redo."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from aurora_mysql.catalog.accounts import Grant, User
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.engine.rowstore.catch_up import RedoSource
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.storage.quorum.layout import Record
from tests.support.engine_world import MemoryVolume
from tests.support.schema_session import SchemaSession


class KeepingVolume(MemoryVolume):
    def __init__(self) -> None:
        super().__init__()
        self.id, self.records = "volume", list[Record]()

    def attach(self, engine: Engine) -> None:
        super().attach(engine)
        self.memory.records = self.records

    def read(self, first_lsn: int, last_lsn: int) -> Iterator[Record]:
        return iter([record for record in self.records if first_lsn <= record.lsn <= last_lsn])


class Restartable:
    """`loads` has the names of the tables that were copied from DuckDB."""

    def __init__(self, path: Path, **options: Any) -> None:
        self.path, self.volume, self.loads = path, KeepingVolume(), list[str]()
        self.checkpoints = None
        self.options = replace(EngineOptions(memory_limit_bytes=256 << 20, duckdb_threads=1), **options)

    async def open_engine(self, redo: RedoSource) -> Engine:
        return await Engine.open(self.path, instance_id="one", options=self.options, bootstrap=bootstrap, redo=redo)

    async def start(self) -> None:
        engine = self.engine = await self.open_engine(RedoSource(self.volume.id, self.volume.read, self.checkpoints))
        fetch = engine.row_store.loader._fetch
        engine.row_store.loader._fetch = lambda *it: self.loads.append(it[0].keys.table.name) or fetch(*it)
        vdl = self.volume.records[-1].lsn if self.volume.records else 0
        commits = map(CommitAssembler().feed, self.volume.read(engine.visible_lsn + 1, vdl))
        await engine.ingest([commit for commit in commits if commit is not None], vdl)
        self.volume.attach(engine)
        session = self.session = SchemaSession(engine, self.volume)
        session.services.variables = SystemVariables(session.services.cluster, engine, {})
        self._executor = Executor(session.services)
        if not self.volume.records:
            grant = Grant("admin", "%", "", "", frozenset({"ALL PRIVILEGES"}), True)
            delta = CatalogDelta(users={("admin", "%"): User("admin")}, grants={("admin", "%", "", ""): grant})
            await engine.schema.commit(session.ctx, delta, ())
            await self.run("CREATE DATABASE d")

    async def restart(self) -> None:
        """Start again with only what was saved."""
        await self.engine.close()
        await self.start()
        await self.settle()

    async def run(self, *statements: str) -> None:
        for sql in statements:
            async for _ in self._executor.execute(self.session.ctx, sql):
                pass

    async def fetch(self, sql: str) -> list[tuple[Any, ...]]:
        """Return the rows of a query with a short result."""
        (result,) = [one async for one in self._executor.execute(self.session.ctx, sql)]
        return list(result.rows)

    async def settle(self) -> None:
        await self.engine.row_store.loader.wait_until_idle()

    async def save(self) -> None:
        await self.engine.row_store.saver.save(timeout_s=5)

    def get_stored(self, name: str = "t") -> TableRows:
        return self.engine.row_store.table(self.engine.catalog.tables["d", name].id)

    async def load(self, name: str = "t") -> None:
        stored = self.get_stored(name)
        await self.engine.row_store.load(stored)
        await self.settle()

    async def assert_stored(self, name: str = "t") -> None:
        """Assert that each index of the row store has exactly DuckDB's rows, and finds each row by its values."""
        await self.settle()
        stored, tx = self.get_stored(name), self.engine.begin(self.session.ctx, autocommit=True)
        table, layout = stored.keys.table, stored.layout
        names = ", ".join(f'"{column.name}"' for column in table.columns)
        rows = (await run_query(tx, f"SELECT {names} FROM {table.physical_name}", tables=[table])).rows
        await tx.rollback()
        assert stored.readable is not None
        for number, parts in enumerate(layout.indexes):
            found = stored.scan(number, [((), ())], NEWEST, 10**6)
            assert sorted(map(repr, found)) == sorted(map(repr, rows)), f"index {number}"
            for row, values in zip(rows[:20], layout.derived_values.extend(rows[:20]), strict=True):
                key = tuple(values[position] for position, _ in parts)
                assert row in list(stored.scan(number, [(key, key)], NEWEST, 10**6))


def with_restartable(path: Path, work: Any, **options: Any) -> None:
    async def main() -> None:
        instance = Restartable(path, **options)
        await instance.start()
        try:
            async with asyncio.timeout(120):
                await work(instance)
        finally:
            await instance.engine.close()

    asyncio.run(main())
