"""Test checkpoints that consist only of runs, and all that reads them."""

import asyncio
import errno
import random
import shutil
import threading
from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest

from aurora_mysql.backup import new_cluster
from aurora_mysql.backup.export import export_snapshot, open_export
from aurora_mysql.backup.origin_copy import OriginCopier
from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.rowstore import store_file, table_copy
from aurora_mysql.engine.rowstore.exporter import Exporter
from aurora_mysql.engine.rowstore.store_file import FILE_NAME as ROW_STORE
from aurora_mysql.engine.transaction import table_loads
from aurora_mysql.errors import DamagedFileError, MySQLError, StorageError
from aurora_mysql.sql.statements.ddl import alter
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.chunks.reencoding import reencode
from aurora_mysql.storage.chunks.store import ChunkStore, to_object_key
from aurora_mysql.util.formats import READABLE_FORMATS, Format
from replicas.bootstrap import FILE_NAME as DUCKDB_FILE
from replicas.discarded_file import save_file
from replicas.rebuild import verify_runs
from tests.support.engine_world import until
from tests.support.exhaustive import mark_variants
from tests.support.run_world import Client, manual_reviews, with_run_world  # noqa: F401
from tests.support.sharing_world import make_text, small_limits  # noqa: F401

ALL_ROWS = "SELECT * FROM t ORDER BY id"
INDEXES = {"a": "KEY a (s(9))", "b": "UNIQUE b (s(8))", "c": "KEY c (k, id)"}
ROWS = [(number, number % 7, make_text(number)) for number in range(300)]


def delete_chunks(world, names):
    for name in names:
        for path in world.path.glob(f"volume/*/{to_object_key(name)}"):
            path.unlink()


def test_a_new_instance_gets_all_tables_the_catalog_and_the_counters(tmp_path):
    async def work(world):
        writer = await world.add_writer()
        await writer.run("CREATE TABLE heap (a INT)", "INSERT INTO heap VALUES (1), (1)", "CREATE TABLE none (a INT)")
        await writer.run("CREATE TABLE c (id INT AUTO_INCREMENT PRIMARY KEY)", "INSERT INTO c VALUES (41)")
        await writer.run("DELETE FROM c")
        await writer.checkpointer.take()
        checkpoint = writer.checkpoints.all()[0]
        assert checkpoint.has_only_runs and checkpoint.proved and checkpoint.size_bytes < 10_000
        assert Format.RUN_CHECKPOINTS in checkpoint.formats
        await writer.run("CREATE TABLE later (a INT)", "INSERT INTO later VALUES (5)", "ALTER TABLE later ADD b INT")
        reader = await world.add("reader")
        assert await reader.scan(ALL_ROWS) == ROWS and not reader.has_copy()
        assert await reader.fetch("SELECT * FROM heap") == [(1,), (1,)]
        assert await reader.fetch("SELECT * FROM none") == []
        assert await reader.fetch("SELECT * FROM later") == [(5, None)]
        assert reader.engine.auto_increment.peek(reader.get_table("c")) == 42 and reader.loads == []
        assert await world.restore() == ROWS and [row[:2] for row in await world.restore("later")] == [(5, None)]
        for path in tmp_path.rglob("*"):
            assert not path.is_file() or b"secret" not in path.read_bytes(), path

    with_run_world(tmp_path, work, RootKey.generate())


def test_a_cluster_converts_only_after_both_forms_are_compared(tmp_path, caplog):
    async def work(world):
        writer = await world.add("writer", READABLE_FORMATS - {Format.RUN_CHECKPOINTS})
        await writer.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, s TEXT, KEY (k))", "CREATE TABLE heap (a INT)")
        await writer.insert(0, 300)
        await writer.run("INSERT INTO heap VALUES (1), (2)")
        await writer.checkpointer.take()
        writer.checkpoints = world.open_store()
        writer.options = replace(writer.options, formats=writer.checkpoints.formats)
        await writer.restart()
        await writer.engine.apply_queue.wait(writer.engine.visible_lsn)
        wrong = f"UPDATE vol.main.{writer.get_table('heap').storage_name} SET a = a {{}} 10 WHERE a % 10 = 2"
        await writer.engine.apply_queue.run(lambda: writer.engine.column_store.root.execute(wrong.format("+")))
        await writer.engine.copy_keeper.review()
        await writer.run("UPDATE t SET k = 1 WHERE id = 1", "CREATE DATABASE e")
        await writer.checkpointer.take()
        assert "the columnar copy and the runs of 'd.heap' differ" in caplog.text
        assert not writer.checkpoints.has_run_checkpoint() and not writer.engine.columnar_copies.may_drop

        await writer.engine.apply_queue.run(lambda: writer.engine.column_store.root.execute(wrong.format("-")))
        await writer.restart()
        await writer.engine.copy_keeper.review()
        await writer.run("DROP DATABASE e")
        await writer.checkpointer.take()
        newest, old, *_ = writer.checkpoints.all()
        assert newest.has_only_runs and not old.has_only_runs
        assert await world.restore(checkpoint=old) == await world.restore(checkpoint=newest) == ROWS
        with writer.checkpoints.pin(lambda _: old), pytest.raises(StorageError, match="have become runs"):
            writer.checkpoints.publish(replace(old, lsn=newest.lsn + 1))

    with_run_world(tmp_path, work)


def test_only_the_conversion_leaves_the_reserve_of_the_disk_free(tmp_path, monkeypatch, caplog):
    async def work(world):
        writer, usage = await world.add("writer"), shutil.disk_usage(tmp_path)
        await writer.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, s TEXT, KEY (k))")
        await writer.insert(0, 300)
        await writer.checkpointer._publish_file(needs_proof=True)

        async def take_with_free(size_bytes):
            monkeypatch.setattr(shutil, "disk_usage", lambda _: usage._replace(total=10**10, free=size_bytes))
            await writer.run("UPDATE t SET k = k + 1")
            await writer.checkpointer.take()
            return writer.checkpoints.all()[0].has_only_runs

        await writer.insert(300, 600)
        assert not await take_with_free(2 * 10**9 + 500_000) and "storing the first" not in caplog.text
        assert "stay DuckDB files for now: the runs need" in caplog.text
        assert await take_with_free(3 * 10**9)
        converted = writer.checkpoints.all()[0]
        assert await take_with_free(10**9)
        # The parts of the first one were stored as optional.
        lost = [next(world.path.glob(f"volume/*/{to_object_key(name)}")) for name in converted.runs.iter_parts()]
        for path, name in zip(lost, converted.runs.iter_parts(), strict=True):
            path.unlink()
            writer.checkpoints.chunks.replicate(name)
        assert all(path.exists() for path in lost)
        assert [row[1] for row in await world.restore()] == [number % 7 + 3 for number in range(600)]

    with_run_world(tmp_path, work)


def test_a_checkpoint_that_lacks_a_table_is_not_published(tmp_path, monkeypatch):
    async def work(world):
        writer = await world.add_writer()
        await writer.run("CREATE TABLE u (a INT)")
        await writer.drop_copy("u")
        writer.warm_up._task.cancel()
        writer.get_stored("u").unload()
        monkeypatch.setattr(Exporter, "list_missing", lambda _: [])
        monkeypatch.setattr(Exporter, "is_ready", lambda *_: True)
        with pytest.raises(DamagedFileError, match="its runs lack the table"):
            await writer.checkpointer.take()
        assert len(writer.checkpoints.all()) == 1

    with_run_world(tmp_path, work)


def test_a_lost_row_store_comes_from_an_older_state_or_gives_an_error(tmp_path, monkeypatch):
    async def work(world):
        writer = await world.add_writer()
        await writer.drop_copy()
        await writer.run("UPDATE t SET k = -1 WHERE id = 0")
        await writer.checkpointer.take()
        newest, older = writer.checkpoints.all()
        delete_chunks(world, set(newest.runs.iter_chunks()).difference(older.runs.iter_chunks()))
        writer.file.on_failure(writer.file.store, OSError("the disk has failed"))
        assert await writer.fetch(ALL_ROWS) == [(0, -1, make_text(0)), *ROWS[1:]]

        await until(lambda: not writer.list_remote())
        delete_chunks(world, older.runs.iter_chunks())
        writer.file.on_failure(writer.file.store, OSError("the disk has failed"))
        assert await writer.fetch("SELECT COUNT(*), MIN(k) FROM t") == [(300, -1)]

        del world.volume.records[0]
        monkeypatch.setattr(table_loads, "MAX_ABSENT_S", 0.2)
        writer.file.on_failure(writer.file.store, OSError("the disk has failed"))
        for sql in (ALL_ROWS, "SELECT k FROM t WHERE id = 1", "INSERT INTO t VALUES (1, 1, '')", "DELETE FROM t"):
            with pytest.raises(MySQLError, match="no checkpoint can be opened"):
                await writer.fetch(sql)
        assert (writer.path / store_file.DISCARDED_NAME).exists()

    with_run_world(tmp_path, work)


def test_a_snapshot_keeps_its_runs_in_an_export_and_under_another_key(tmp_path):
    async def work(world):
        writer = await world.add_writer()
        store, checkpoint = writer.checkpoints, writer.checkpoints.all()[0]
        export_snapshot(store.chunks, checkpoint, None, tmp_path / "export", lambda _: None)
        exported, chunks = open_export(tmp_path / "export")
        other = CheckpointStore(tmp_path / "other" / "volume", "other", root=RootKey.generate(), is_local=True)
        copy = reencode(exported, chunks, other.chunks, lambda _: None)
        assert copy.has_only_runs and set(copy.iter_chunks()).isdisjoint(checkpoint.iter_chunks())
        assert await world.restore(checkpoint=copy, store=other) == ROWS
        # The source has no key, so its secret is public.
        store.chunks.copy_runs(other.chunks, copy.runs.iter_chunks())
        with pytest.raises(DamagedFileError):
            await world.restore(checkpoint=replace(checkpoint, runs=copy.runs))

    with_run_world(tmp_path, work)


@pytest.mark.parametrize("is_saved", [True, False])
def test_set_aside_files_become_a_snapshot_if_they_have_the_same_commit(tmp_path, is_saved):
    async def work(world):
        writer = await world.add_writer()
        await writer.drop_copy()
        writer.volume.id = "cluster"
        await writer.restart()
        await writer.engine.row_store.saver.save(5)
        await writer.run("DELETE FROM t WHERE id > 9")
        if is_saved:
            await writer.engine.row_store.saver.save_for_shutdown()
        await writer.stop()
        store, path = world.open_store(), writer.path / DUCKDB_FILE
        before = {one: one.read_bytes() for one in (path, writer.path / ROW_STORE)}
        with nullcontext() if is_saved else pytest.raises(StorageError, match="not saved all its tables"):
            await asyncio.to_thread(save_file, store, path, 1, "lost")
        assert before == {one: one.read_bytes() for one in before} and len(store.snapshots()) == is_saved
        for snapshot in store.snapshots():
            assert await world.restore(checkpoint=snapshot, lsn=snapshot.lsn) == ROWS[:10]
        await writer.start()

    with_run_world(tmp_path, work, RootKey.generate())


def test_a_name_that_looks_like_a_storage_name_loses_no_table(tmp_path):
    async def work(world):
        writer = await world.add_writer(10)
        await writer.run("CREATE TABLE p (id INT PRIMARY KEY, t3 INT)", "INSERT INTO p VALUES (1, 1)")
        await writer.run("CREATE TABLE c (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES p (id))")
        await writer.run("INSERT INTO c VALUES (1)", "ALTER TABLE p RENAME COLUMN id TO pid")
        assert writer.get_table("c").storage_name == "t3" and await world.restore("c") == [(1,)]

    with_run_world(tmp_path, work)


def test_a_schema_change_that_the_runs_cannot_follow_is_not_logged(tmp_path):
    async def work(world):
        writer = await world.add_writer(10)
        table, lsn = writer.get_table(), writer.engine.visible_lsn
        delta, sql = CatalogDelta(tables={("d", "t"): replace(table, comment="new")}), "UPDATE vol.main.t1 SET k = 0"
        with pytest.raises(MySQLError, match="without copying its rows"):
            await writer.engine.schema.commit(writer.session.ctx, delta, [sql])
        assert writer.engine.visible_lsn == lsn

    with_run_world(tmp_path, work)


def test_a_checkpoint_during_a_rewrite_of_the_rows_is_complete(tmp_path, monkeypatch):
    may_copy, copy_rows = threading.Event(), table_copy.copy_rows

    def copy_later(*arguments):
        assert may_copy.wait(60)
        yield from copy_rows(*arguments)

    async def work(world):
        writer = await world.add_writer(10)
        await writer.run("CREATE TABLE u (id INT PRIMARY KEY, s VARBINARY(50))", "INSERT INTO u VALUES (1, 'abc')")
        monkeypatch.setattr(table_copy, "copy_rows", copy_later)
        monkeypatch.setattr(Exporter, "is_ready", lambda *_: True)
        monkeypatch.setattr(alter.batches, "BATCH_ROWS", 0)
        try:
            await writer.run("ALTER TABLE u ADD b INT DEFAULT 7 AFTER id, ADD UNIQUE KEY (s(2))")
            await writer.checkpointer.take()
            assert not writer.get_stored("u").copy.is_idle
        finally:
            may_copy.set()
        assert await world.restore("u") == [(1, 7, b"abc")]
        with pytest.raises(MySQLError, match="Duplicate entry"):
            await writer.run("INSERT INTO u VALUES (2, 2, 'abd')")

    with_run_world(tmp_path, work)


def test_a_clone_keeps_its_origin_until_it_has_the_runs(tmp_path, monkeypatch):
    async def work(world):
        store = (await world.add_writer()).checkpoints
        checkpoint, write = store.all()[0], LocalBlobStore.write

        def refuse_parts(zone, key, data):
            if key.rpartition("/")[2] in checkpoint.runs.iter_parts():
                raise OSError(errno.ENOSPC, "No space left on device")
            write(zone, key, data)

        monkeypatch.setattr(new_cluster, "MAX_COPIED_BYTES", 0)
        monkeypatch.setattr(ChunkStore, "share_from", lambda *_: False)
        new_cluster.prepare_directory(tmp_path / "clone")
        end, options = lambda: (checkpoint.lsn, checkpoint.time_us), {"share": True, "progress": lambda _: None}
        created = new_cluster.create_from_checkpoint(tmp_path / "clone", store.chunks, checkpoint, None, end, **options)
        clone = CheckpointStore(tmp_path / "clone" / "volume", created.cluster_id, is_local=True)
        with clone.pin_runs(checkpoint.runs):
            with monkeypatch.context() as patch, pytest.raises(StorageError, match="could store a chunk"):
                patch.setattr(LocalBlobStore, "write", refuse_parts)
                OriginCopier(clone).copy()
            with monkeypatch.context() as patch, pytest.raises(StorageError, match="or add a bucket"):
                patch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=10**10, free=2 * 10**9 + 500_000))
                OriginCopier(clone).copy()
            assert clone.chunks.list_stored().isdisjoint(checkpoint.runs.iter_parts())
            OriginCopier(clone).copy()
        assert clone.origin.find_store() is None and await world.restore(store=clone) == ROWS

    with_run_world(tmp_path, work)


def test_a_checkpoint_has_its_own_parts_and_fills_no_disk_for_them(tmp_path, monkeypatch):
    async def work(world):
        writer = await world.add_writer()
        store, parts = writer.checkpoints, list(writer.checkpoints.all()[0].runs.iter_parts())
        assert all(store.chunks.share_with(store.origin.links, name) for name in parts)
        delete_chunks(world, parts)
        await writer.run("CREATE DATABASE e")
        with monkeypatch.context() as patch, pytest.raises(StorageError, match="on the disk, or a bucket"):
            patch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=10**10, free=2 * 10**9 + 500_000))
            await writer.checkpointer.take()
        assert "more free bytes" in writer.checkpointer.describe_problem()
        await writer.checkpointer.take()
        assert not writer.checkpointer.describe_problem()
        store.origin.end()
        assert await world.restore() == ROWS

    with_run_world(tmp_path, work)


def test_the_next_checkpoint_stores_a_lost_part_again(tmp_path, monkeypatch):

    async def work(world):
        writer = await world.add_writer()
        delete_chunks(world, writer.checkpoints.all()[0].runs.iter_parts())
        with pytest.raises(StorageError, match="no intact replica"):
            verify_runs(writer.checkpoints, writer.checkpoints.all()[0])
        await writer.run("CREATE DATABASE e")
        await writer.checkpointer.take()
        assert await world.restore() == ROWS

    with_run_world(tmp_path, work)


def test_a_full_disk_makes_writes_wait_and_keeps_the_row_store(tmp_path, monkeypatch, caplog):
    async def work(world):
        writer = await world.add_writer(10)
        await writer.drop_copy()
        store, usage = writer.file.store, shutil.disk_usage(tmp_path)
        with monkeypatch.context() as patch:
            patch.setattr(store_file, "_NEGLIGIBLE_BYTES", 0)
            patch.setattr(store_file, "shutil", SimpleNamespace(disk_usage=lambda _: usage._replace(free=0)))
            inserting = asyncio.create_task(writer.insert(10, 3000))
            await until(lambda: writer.file.is_waiting, timeout_s=60)
            assert await writer.fetch("SELECT k FROM t WHERE id = 8") == [(1,)]
        await inserting
        assert writer.file.store is store and "writes wait" in caplog.text
        assert await writer.fetch("SELECT COUNT(*) FROM t") == [(3000,)]

    with_run_world(tmp_path, work)


class Model:
    """Runs random statements on the writer, and keeps the rows that they must leave."""

    def __init__(self, world, writer, seed):
        self.world, self.writer, self.chance = world, writer, random.Random(seed)
        self.columns, self.indexes, self.names = ["id", "k", "s"], set(), iter(range(10**6))
        self.rows = {}
        #: Each open transaction with the rows that it sees.
        self.views = []

    def list_rows(self, rows=None):
        rows = self.rows if rows is None else rows
        return [tuple(row.get(name, 7) for name in self.columns) for _, row in sorted(rows.items())]

    async def write(self):
        chance, first = self.chance, self.chance.randrange(3000)
        ids = range(first, first + chance.choice([1, 1, 5, 40, 2500]))
        match chance.randrange(4):
            case 0 | 1:
                new = {one: {"id": one, "k": chance.randrange(9), "s": f"{one}-{chance.choice('aÄß')}"} for one in ids}
                values = ", ".join("({id}, {k}, '{s}')".format(**row) for row in new.values())
                await self.writer.run(f"REPLACE INTO t (id, k, s) VALUES {values}")
                self.rows |= new
            case 2:
                name = chance.choice([one for one in self.columns if one not in ("id", "s")])
                await self.writer.run(f"UPDATE t SET {name} = {name} + 1 WHERE id BETWEEN {ids[0]} AND {ids[-1]}")
                self.rows |= {one: row | {name: row.get(name, 7) + 1} for one in ids if (row := self.rows.get(one))}
            case 3:
                await self.writer.run(f"DELETE FROM t WHERE id BETWEEN {ids[0]} AND {ids[-1]}")
                self.rows = {one: row for one, row in self.rows.items() if one not in ids}

    async def alter(self):
        await self.end_views()
        match self.chance.randrange(5):
            case 0:
                self.columns.append(f"c{next(self.names)}")
                await self.writer.run(f"ALTER TABLE t ADD {self.columns[-1]} INT DEFAULT 7")
            case 1 if len(self.columns) > 3:
                await self.writer.run(f"ALTER TABLE t DROP {self.columns.pop(3)}")
            case 2:
                await self.writer.run("ALTER TABLE t FORCE")
            case _:
                name, index = self.chance.choice(list(INDEXES.items()))
                await self.writer.run(f"ALTER TABLE t {f'DROP KEY {name}' if name in self.indexes else f'ADD {index}'}")
                self.indexes ^= {name}

    async def change_copy(self):
        if self.writer.has_copy():
            if not self.writer.engine.columnar_copies.changing:
                await self.writer.drop_copy()
            return
        building = asyncio.create_task(self.writer.build_copy())
        while not building.done():
            await self.write()
        await building

    async def begin_view(self):
        client = Client(self.writer)
        for sql in ("SET aurora_memory_plans = OFF", "START TRANSACTION WITH CONSISTENT SNAPSHOT"):
            await client.fetch(sql)
        self.views.append((client, dict(self.rows)))

    async def end_views(self):
        for client, rows in self.views:
            assert await client.fetch(ALL_ROWS) == self.list_rows(rows)
            await client.fetch("COMMIT")
        self.views.clear()

    async def restart(self):
        await self.end_views()
        if self.chance.random() < 0.5:
            await self.writer.engine.checkpoint_for_shutdown()
        await self.writer.restart(*self.chance.choice([(), (), (ROW_STORE,), (DUCKDB_FILE,), (ROW_STORE, DUCKDB_FILE)]))

    async def check(self):
        assert await self.writer.scan(ALL_ROWS) == self.list_rows()
        expected = [(row["id"],) for _, row in sorted(self.rows.items()) if row["s"][-1] in "aÄ" and row["k"] == 3]
        for fetch in (self.writer.scan, self.writer.fetch):
            assert await fetch("SELECT id FROM t WHERE k = 3 AND s LIKE '%a' ORDER BY id") == expected
        for client, rows in self.views:
            assert await client.fetch(ALL_ROWS) == self.list_rows(rows)

    async def step(self):
        steps = {self.write: 10, self.alter: 3, self.change_copy: 4, self.begin_view: 2, self.check: 4}
        steps |= {self.restart: 1, self.writer.checkpointer.take: 0.5, self.writer.flush: 2}
        steps |= {self.writer.engine.copy_keeper.review: 1}
        await self.chance.choices(list(steps), list(steps.values()))[0]()


@pytest.mark.parametrize("seed", mark_variants(range(20), default=[0]))
def test_rows_survive_schema_changes_restarts_and_the_loss_of_files(tmp_path, seed):
    async def work(world):
        writer = await world.add("writer")
        await writer.run("CREATE TABLE t (id INT PRIMARY KEY, k INT, s VARCHAR(20), KEY (k))")
        await writer.checkpointer.take()
        model = Model(world, writer, seed)
        for _ in range(90):
            await model.step()
        await model.check()
        await model.end_views()
        assert await writer.fetch("CHECK TABLE t EXTENDED") == [("d.t", "check", "status", "OK")]
        reader = await world.add("reader")
        assert await reader.scan(ALL_ROWS) == await world.restore() == model.list_rows()

    with_run_world(tmp_path, work)
