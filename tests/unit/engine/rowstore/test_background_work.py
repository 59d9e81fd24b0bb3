"""Test that the row store's long jobs leave time to clients, and get their own turn at the file."""

import asyncio
import threading
from dataclasses import replace
from itertools import count
from types import SimpleNamespace

import pytest

from aurora_mysql.core._native import StoreError
from aurora_mysql.engine.rowstore import loader, pauses, store_file
from aurora_mysql.engine.transaction import unique_values
from replicas.prepared_indexes import list_prepared_indexes
from replicas.warm_up import WarmUp
from tests.support.engine_world import until
from tests.support.random_text import make_text
from tests.support.redo_cluster import TABLE, Node, new_volume
from tests.support.restartable import with_restartable


@pytest.mark.parametrize(("records_per_step", "expected_s"), [(0, []), (1, [0.04] * 3), (100, [0.2] * 3)])
def test_a_job_pauses_only_while_clients_commit(monkeypatch, records_per_step, expected_s):
    slept_s = []
    monkeypatch.setattr(pauses, "time", SimpleNamespace(thread_time=count(0, 0.1).__next__, sleep=slept_s.append))
    job = pauses.Pauses(count(0, records_per_step).__next__, 2)
    assert list(job.add_to(step for step in "abc")) == list("abc")
    assert slept_s == pytest.approx(expected_s)


def test_flushes_and_saves_continue_during_a_large_load(tmp_path, monkeypatch):
    monkeypatch.setattr(loader, "SMALL_TABLE_ROWS", 0)
    monkeypatch.setattr(store_file, "_FLUSH_INTERVAL_S", 0)

    async def work(instance):
        await instance.run("CREATE TABLE t (id INT PRIMARY KEY)", "INSERT INTO t VALUES (1)")
        await instance.run("CREATE TABLE other (id INT PRIMARY KEY)")
        await instance.load("other")
        store, reached, resume = instance.engine.row_store, threading.Event(), threading.Event()
        await until(lambda: not store.file.store.memtable_bytes)
        await instance.engine.apply_queue.wait(instance.engine.visible_lsn)
        fetch = store.loader._fetch
        store.loader._fetch = lambda *it: (reached.set(), resume.wait(30), fetch(*it))[-1]
        instance.get_stored().unload()
        loading = asyncio.create_task(instance.load())
        await until(reached.is_set)
        for number in range(2, 10):
            await instance.run(f"INSERT INTO t VALUES ({number})")
            await instance.engine.apply_queue.wait(instance.engine.visible_lsn)
        await until(lambda: not store.file.store.memtable_bytes)
        await instance.save()
        assert store.saver._saved is not None and not loading.done()
        resume.set()
        await loading
        await instance.assert_stored()

    with_restartable(tmp_path, work)


def test_a_reader_builds_the_writers_prepared_index_and_drops_it_when_promoted(tmp_path, monkeypatch):
    numeric = replace(TABLE, columns=(TABLE.columns[0], replace(TABLE.columns[0], name="v")))
    monkeypatch.setattr("tests.support.redo_cluster.TABLE", numeric)

    async def check():
        writer, reader = [await Node(tmp_path, name).open() for name in "ab"]
        await writer.promote()
        reader.follow(writer)
        await writer.create_table()
        lsn, store = await writer.insert(1, value=5), reader.engine.row_store
        await until(lambda: reader.engine.visible_lsn == lsn)
        assert await store.require(store.table(TABLE.id))
        for prepared in ([(TABLE.id, [("v",)])], [], [(TABLE.id, [("v",)])]):
            writer.stream.list_prepared_indexes = prepared.copy
            await until(lambda expected=prepared: list_prepared_indexes(store) == expected)
        store.table(TABLE.id).unload()
        assert await store.require(store.table(TABLE.id))
        await until(lambda: list_prepared_indexes(store) == prepared)
        await writer.crash()
        with monkeypatch.context() as patch:
            patch.setattr(store.file, "shared", SimpleNamespace(checkpoints=None, is_required=False))
            warm_up = WarmUp(reader.engine, lambda *_: (), 0)
        warm_up.mark_current()
        await warm_up._fill()
        assert list_prepared_indexes(store) == prepared
        await reader.promote()
        assert list_prepared_indexes(store) == []
        await warm_up._fill()
        assert list_prepared_indexes(store) == []
        await reader.crash()

    new_volume(tmp_path)
    asyncio.run(check())


@pytest.mark.parametrize("key", ["PRIMARY KEY (id)", "KEY (id)"])
def test_a_new_writer_checks_a_large_tables_counter_without_a_scan(tmp_path, monkeypatch, key):
    async def work(instance):
        await instance.run(f"CREATE TABLE t (id INT AUTO_INCREMENT, {key})", "INSERT INTO t VALUES (-9), (70), (3)")
        await instance.load()
        await instance.save()
        await instance.restart()
        instance.engine.auto_increment.forget(instance.get_stored().keys.table.id)
        monkeypatch.delattr(unique_values, "with_cursor")
        await instance.run("INSERT INTO t VALUES ()")
        assert await instance.fetch("SELECT id FROM t ORDER BY id") == [(-9,), (3,), (70,), (71,)]

    with_restartable(tmp_path, work)


@pytest.mark.parametrize("is_disk_full", [False, True])
def test_a_load_follows_the_free_space_while_it_writes(tmp_path, monkeypatch, caplog, is_disk_full):
    async def work(instance):
        await instance.run("CREATE TABLE t (id CHAR(32) PRIMARY KEY, s BLOB)")
        for first in range(4):  # one commit would give DuckDB its rows in key order
            rows = ",".join(f"(MD5({n}), x'{make_text(n, 120_000)}')" for n in range(first, 400, 4))
            await instance.run(f"INSERT INTO t VALUES {rows}")
            await instance.engine.checkpoint()
        await instance.engine.close()
        (tmp_path / store_file.FILE_NAME).unlink(missing_ok=True)
        await instance.start()

        def measure_limit(size_bytes):
            if is_disk_full and size_bytes > 2 << 20:
                raise StoreError("the disk is nearly full")
            return 1 << 30

        monkeypatch.setattr(instance.engine.row_store.file, "_measure_disk_limit", measure_limit)
        monkeypatch.setattr(loader.TableLoader, "_check_room", lambda _, store, __: store.set_file_limit(20 << 20))
        await instance.load()
        assert instance.get_stored().is_loaded != is_disk_full
        assert ("the disk is nearly full" in caplog.text) == is_disk_full

    with_restartable(tmp_path, work, row_store_bytes=4 << 20)
