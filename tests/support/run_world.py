"""In-process instances whose checkpoints are runs, and whose tables may have no columnar copies."""

import asyncio
import itertools
from contextlib import AsyncExitStack, closing

import pytest

from aurora_mysql.backup.history import RestorePoint
from aurora_mysql.backup.materialise import RestoredFile, materialise
from aurora_mysql.catalog.accounts import User
from aurora_mysql.engine import copy_keeper
from aurora_mysql.engine.copy_policy import Absence
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.util.formats import READABLE_FORMATS, FixedFormats
from replicas import warm_up
from replicas.bootstrap import open_engine
from tests.support.sharing_world import Instance

_connection_ids = itertools.count(2)


@pytest.fixture(autouse=True)
def manual_reviews(monkeypatch):
    monkeypatch.setattr(copy_keeper, "REVIEW_INTERVAL_S", 1e6)
    monkeypatch.setattr(warm_up, "_REOPEN_INTERVAL_S", 0.02)


async def fetch_rows(executor, ctx, sql):
    rows = []
    async for result in executor.execute(ctx, sql):
        found = getattr(result, "rows", ())
        rows += [row async for batch in found for row in batch] if hasattr(found, "__aiter__") else found
    return rows


class Client:
    """A further session of an instance."""

    def __init__(self, instance):
        self._executor = Executor(instance.session.services)
        self.ctx = SessionContext(next(_connection_ids), User("admin"), database="d")

    async def fetch(self, sql):
        return await fetch_rows(self._executor, self.ctx, sql)


class RunInstance(Instance):
    async def open_engine(self, redo):
        return await open_engine(
            self.path,
            instance_id="one",
            options=self.options,
            bootstrap=bootstrap,
            checkpoints=self.checkpoints,
            first_lsn=1,
            hydrate_above_bytes=1 << 30,
            redo=redo,
        )

    async def restart(self, *lost_files):
        await self.stop()
        for name in lost_files:
            (self.path / name).unlink(missing_ok=True)
        await self.start()
        await self.warm()

    def get_table(self, name="t"):
        return self.engine.catalog.tables["d", name]

    def has_copy(self, name="t"):
        """Ask DuckDB itself."""
        sql = "SELECT 1 FROM duckdb_tables() WHERE table_name = $1"
        with self.engine.column_store.root.cursor() as cursor:
            return bool(cursor.execute(sql, [self.get_table(name).storage_name]).fetchall())

    async def drop_copy(self, name="t"):
        await self.settle()
        assert await self.engine.copy_keeper.begin_drop(self.get_table(name), Absence.WRITTEN)
        await self.engine.copy_keeper.review()

    async def build_copy(self, name="t"):
        await self.engine.copy_keeper.build(self.get_table(name))

    async def fetch(self, sql):
        return await fetch_rows(self._executor, self.session.ctx, sql)

    async def scan(self, sql):
        """Fetch the result of a query that DuckDB runs."""
        return await self.fetch(sql.replace("SELECT", "SELECT /*+ SET_VAR(aurora_memory_plans=OFF) */", 1))


class RunWorld:
    def __init__(self, path, stack, root_key):
        self.path, self._stack, self._root_key, self.volume = path, stack, root_key, None

    def open_store(self, formats=None, path=None):
        formats, volume = FixedFormats(formats or READABLE_FORMATS), (path or self.path) / "volume"
        return CheckpointStore(volume, "cluster", root=self._root_key, formats=formats, is_local=True)

    async def add(self, name, formats=None, **options):
        """Start an instance. Only the first one commits."""
        store = self.open_store(formats)
        instance = RunInstance(self.path / name, root_key=self._root_key, formats=store.formats, **options)
        instance.checkpoints = store
        if self.volume is not None:
            instance.volume.records, instance.volume.attach = self.volume.records, lambda _: None
        await instance.start()
        self._stack.push_async_callback(instance.stop)
        self.volume = self.volume or instance.volume
        await instance.warm()
        return instance

    async def add_writer(self, rows=300, **options):
        """Start the writer with the table `t`, and take the first checkpoint."""
        writer = await self.add("writer", **options)
        await writer.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, s TEXT, KEY (k))")
        await writer.insert(0, rows)
        await writer.checkpointer.take()
        return writer

    async def restore(self, name="t", checkpoint=None, store=None, lsn=None):
        """Return the rows of a table in a file that is built from a checkpoint and the redo up to now."""
        store, path = store or self.open_store(), self.path / "restored.duckdb"
        lsn = lsn or self.volume.records[-1].lsn
        point = RestorePoint(store, self.volume.read, checkpoint or store.all()[0], lsn, None)

        def read():
            path.unlink(missing_ok=True)
            materialise(point, path, threads=1, memory_bytes=256 << 20, root=store.root)
            with closing(RestoredFile(path, store.root)) as file:
                return sorted(row for rows in file.rows(file.catalog().tables["d", name], 1000) for row in rows)

        return await asyncio.to_thread(read)


def with_run_world(path, work, root_key=None):
    async def main():
        async with AsyncExitStack() as stack, asyncio.timeout(150):
            await work(RunWorld(path, stack, root_key))

    asyncio.run(main())
