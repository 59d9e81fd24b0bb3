"""In-process instances that share the runs of a table through checkpoints."""

import asyncio
import hashlib
import logging
from contextlib import AsyncExitStack
from functools import partial

import pytest

from aurora_mysql.core._native import MissedPages, call_without_waiting
from aurora_mysql.engine.rowstore import downloads, merger, retry_delay, shared_files
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.redo.codec import CommitAssembler
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.store import to_object_key
from aurora_mysql.util.formats import READABLE_FORMATS, FixedFormats
from replicas import warm_up
from replicas.checkpointer import Checkpointer
from replicas.warm_up import WarmUp
from tests.support.engine_world import until
from tests.support.restartable import Restartable

ROWS = 1500
#: The table takes about 1.6 MB, and with the second number of rows about 6 MB.
MANY_ROWS, SMALL_DISK = 5500, {"cache_file_bytes": 4 << 20, "row_store_bytes": 2 << 20}


@pytest.fixture(autouse=True)
def small_limits(monkeypatch, caplog):
    caplog.set_level(logging.INFO)
    monkeypatch.setattr(retry_delay.RetryDelay, "is_suspended", lambda *_: False)
    monkeypatch.setattr(merger, "_CHECK_INTERVAL_S", 1e9)  # a merge would replace the files that the tests follow
    monkeypatch.setattr(downloads, "_CHECK_INTERVAL_S", 0.02)
    monkeypatch.setattr(shared_files, "_RETRY_S", 0.02)
    for name in ("_ADOPTION_INTERVAL_S", "_WITHDRAW_AFTER_S", "_COLD_CHECK_INTERVAL_S"):
        monkeypatch.setattr(warm_up, name, 0.02)


def make_text(number):
    return "secret" + hashlib.shake_128(b"%d" % number).hexdigest(1000)


class Instance(Restartable):
    """An instance with a chunk store. Only the first one of a test commits."""

    async def start(self):
        await super().start()
        self.warm_up = WarmUp(self.engine, self.volume.read, 0.001)
        self.checkpointer = Checkpointer(self.engine, self.checkpoints, self.volume.read)
        self.file = self.engine.row_store.file

    async def warm(self):
        self.warm_up.start([])
        self.engine.row_store.mark_current()
        self.warm_up.mark_current()
        warming = self.engine.row_store.warming
        await until(lambda: warming.is_warm and not warming.needs_file.is_set(), timeout_s=60)

    async def stop(self):
        self.checkpointer.stop()
        await self.warm_up.stop()
        await self.engine.close()

    async def insert(self, first, end):
        for start in range(first, end, 100):
            rows = (f"({n}, {n % 7}, '{make_text(n)}')" for n in range(start, min(start + 100, end)))
            await self.run(f"INSERT INTO t VALUES {', '.join(rows)}")
            await self.flush()

    async def flush(self):
        if self.file.store is not None:
            await asyncio.to_thread(self.file.flush, self.file.store, self.file.get_horizon_lsn())

    async def follow(self):
        last_lsn = self.volume.records[-1].lsn
        for commit in filter(
            None, map(CommitAssembler().feed, self.volume.read(self.engine.visible_lsn + 1, last_lsn))
        ):
            await self.engine.ingest([commit], commit.lsn)
            await self.flush()

    async def assert_rows(self, numbers):
        """Look rows up through both indexes, which only the row store has."""
        await self.settle()
        assert self.get_stored().readable is not None
        for number in numbers:
            assert await self.fetch(f"SELECT s FROM t WHERE id = {number}") == [(make_text(number),)]
            found = await self.fetch(f"SELECT id, s FROM t WHERE k = {number % 7} AND id >= {number} LIMIT 1")
            assert found == [(number, make_text(number))]

    def assert_cached(self, numbers):
        for number in numbers:
            read = partial(self.get_stored().get, (number,), NEWEST)
            while isinstance(found := call_without_waiting(read), MissedPages):
                assert not found.is_remote, number
                found.fetch()
            assert found[0][2] == make_text(number)

    def list_remote(self):
        return [one.name for one in self.file.store.list_files() if not one.is_local]


class World:
    def __init__(self, path, stack, root_key):
        self.path, self._stack, self._root_key, self.volume = path, stack, root_key, None

    async def add(self, name, formats=READABLE_FORMATS, **options):
        instance = Instance(self.path / name, root_key=self._root_key, formats=FixedFormats(formats), **options)
        instance.checkpoints = CheckpointStore(
            self.path / "volume", "cluster", root=self._root_key, formats=FixedFormats(formats), is_local=True
        )
        if self.volume is not None:
            instance.volume.records, instance.volume.attach = self.volume.records, lambda _: None
        await instance.start()
        self._stack.push_async_callback(instance.stop)
        if self.volume is None:
            self.volume = instance.volume
            await instance.warm()
            await instance.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, s TEXT, KEY (k))")
        return instance

    async def add_writer(self, rows=ROWS, **options):
        writer = await self.add("writer", **options)
        await writer.insert(0, rows)
        await writer.checkpointer.take()
        return writer

    def list_replicas(self, checkpoint):
        keys = map(to_object_key, checkpoint.runs.iter_parts())
        return [path for key in keys for path in sorted(self.path.glob(f"volume/*/{key}"))]


def with_world(path, work, root_key=None):
    async def main():
        async with AsyncExitStack() as stack, asyncio.timeout(120):
            await work(World(path, stack, root_key))

    asyncio.run(main())
