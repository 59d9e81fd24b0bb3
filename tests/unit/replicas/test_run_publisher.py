"""Test that a checkpoint's runs leave no work to the instances that open them."""

import asyncio
import dataclasses
import threading

import pytest

from aurora_mysql.engine.rowstore.shared_files import SharedFiles
from aurora_mysql.engine.rowstore.table_copy import TableCopy
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, to_manifest_name
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.chunks.manifest import Checkpoint, SharedRuns
from aurora_mysql.util.formats import READABLE_FORMATS, FixedFormats
from replicas.run_publisher import are_runs_behind
from tests.support.sharing_world import MANY_ROWS, small_limits, with_world  # noqa: F401

UPDATE_HALF = "UPDATE t SET k = k + 7 WHERE id % 2 = 0"


async def take_with_late_commit(writer, sql):
    """Take a checkpoint whose DuckDB file has a commit that follows the export of its runs."""
    freeze = writer.engine.freeze_file

    async def commit_and_freeze():
        await writer.run(sql)
        return await freeze()

    await writer.run("UPDATE t SET k = k + 7 WHERE id = 3")
    writer.engine.freeze_file = commit_and_freeze
    await writer.checkpointer.take()
    writer.engine.freeze_file = freeze
    await writer.settle()
    await writer.flush()
    checkpoint = writer.checkpoints.all()[0]
    assert checkpoint.runs.redo
    return checkpoint


async def assert_opened_without_download(world):
    reader = await world.add("reader")
    await reader.warm()
    assert await reader.fetch("SELECT k FROM t WHERE id = 14") == [(7,)]
    await reader.assert_rows([1, MANY_ROWS - 1])
    assert reader.loads == [] and reader.file.fetches.size_bytes < reader.file.run_bytes / 10


def test_an_export_waits_for_a_large_commit(tmp_path, monkeypatch):
    monkeypatch.setattr(SharedFiles, "is_idle", lambda *_: True)
    may_apply, apply = threading.Event(), TableCopy._apply_changes

    def apply_later(copy, logged):
        assert may_apply.wait(60)
        yield from apply(copy, logged)

    async def work(world):
        writer = await world.add_writer(MANY_ROWS)
        monkeypatch.setattr(TableCopy, "_apply_changes", apply_later)
        await writer.run("UPDATE t SET k = k + 7")
        assert writer.get_stored().copy.waiting_lsn
        exporter = writer.engine.row_store.exporter
        is_ready = exporter.is_ready

        def release_when_asked(lsn):
            asyncio.get_running_loop().call_soon(may_apply.set)
            return is_ready(lsn)

        exporter.is_ready = release_when_asked
        await writer.checkpointer.take()
        assert writer.checkpoints.all()[0].runs.redo == ()

    with_world(tmp_path, work)


def test_an_idle_cluster_replaces_runs_that_lack_a_commit(tmp_path, monkeypatch):
    monkeypatch.setattr(SharedFiles, "is_idle", lambda *_: True)

    async def work(world):
        writer = await world.add_writer(MANY_ROWS)
        store, old = writer.checkpoints, await take_with_late_commit(writer, UPDATE_HALF)
        await writer.checkpointer.take()
        new = store.all()[0]
        assert new.runs.redo == () and dataclasses.replace(new, runs=old.runs, created_us=old.created_us) == old
        assert store.chunks.list_stored() == {name for one in store.all() for name in one.listed_chunks}
        await writer.checkpointer.take()
        assert store.all()[0] == new
        await assert_opened_without_download(world)

    with_world(tmp_path, work)


def test_an_idle_cluster_shares_its_runs_once_their_format_is_active(tmp_path):
    async def work(world):
        writer = await world.add_writer(200, formats=READABLE_FORMATS - {"shared_runs"})
        reader = await world.add("reader")
        assert reader.checkpoints.summarize()[0].runs is None
        writer.checkpoints.formats = FixedFormats(READABLE_FORMATS)
        await writer.checkpointer.take()
        assert "shared_runs" in writer.checkpoints.all()[0].formats
        await reader.warm()
        await reader.assert_rows([0, 199])
        assert reader.loads == []

    with_world(tmp_path, work)


def test_neither_a_proof_nor_an_outdated_zone_brings_replaced_runs_back(tmp_path):
    async def work(world):
        writer = await world.add_writer(200)
        store, old = writer.checkpoints, await take_with_late_commit(writer, "DELETE FROM t WHERE id = 1")
        key = f"{CHECKPOINTS}/{to_manifest_name(old.lsn)}.json"
        outdated = store.location[0].read(key)
        with store.pin(lambda _: old):
            await writer.checkpointer.take()
            new = store.all()[0]
            store.manifests.write(CHECKPOINTS, to_manifest_name(old.lsn), dataclasses.replace(new, proved=False))
            store.record_proof(old)
        assert store.all()[0] == new and new.proved and new.runs != old.runs
        store.location[0].write(key, outdated)
        assert store.list_newest_run_chunks() == new.run_chunks

    with_world(tmp_path, work)


def test_a_failed_replacement_keeps_the_runs_and_is_not_repeated_for_ever(tmp_path, monkeypatch):
    attempts, put = [], SharedFiles._put

    def put_and_fail(*arguments):
        attempts.append(put(*arguments))
        raise StorageError("the zones are full")

    async def work(world):
        writer = await world.add_writer(200)
        store, old = writer.checkpoints, await take_with_late_commit(writer, "DELETE FROM t WHERE id = 1")
        monkeypatch.setattr(SharedFiles, "_put", put_and_fail)
        for _ in range(5):
            await writer.checkpointer.take()
        assert len(attempts) == 3 and store.all()[0] == old
        assert store.chunks.list_stored() == {name for one in store.all() for name in one.listed_chunks}

    with_world(tmp_path, work)


def test_a_replacement_that_only_one_zone_has_yields_to_the_next(tmp_path, monkeypatch):
    failing, write, read = [], LocalBlobStore.write, LocalBlobStore.list_names

    def fail_for_manifests(method):
        def call(zone, key, *arguments):
            if key.startswith(CHECKPOINTS) and (method, str(zone)) in failing:
                raise OSError("no answer")
            return method(zone, key, *arguments)

        return call

    monkeypatch.setattr(LocalBlobStore, "write", fail_for_manifests(write))
    monkeypatch.setattr(LocalBlobStore, "list_names", fail_for_manifests(read))

    async def work(world):
        writer = await world.add_writer(200)
        store, (first, *others) = writer.checkpoints, map(str, writer.checkpoints.location)
        await take_with_late_commit(writer, "DELETE FROM t WHERE id = 1")
        failing[:] = [(write, zone) for zone in others]
        await writer.checkpointer.take()
        assert store.loss_marker.is_set()
        failing[:] = [(write, first), (read, first)]
        store.all()  # this forgets the summary of the first zone's manifest
        await writer.checkpointer.take()
        failing.clear()
        store.collect()
        assert not store.all()[0].runs.redo and store.chunks.list_stored().issuperset(store.all()[0].run_chunks)

    with_world(tmp_path, work)


@pytest.mark.parametrize(
    ("changes", "is_behind"),
    [
        ({}, False),
        ({"runs": None}, True),
        ({"runs": SharedRuns("r", (), ("redo",), 2)}, True),
        ({"runs": SharedRuns("r", (), (), 1)}, True),
        ({"runs": SharedRuns("r", (), ("redo",), 3)}, False),
        ({"runs": None, "base_lsn": 8}, False),
        ({"runs": None, "time_us": 51}, False),
        ({"runs": None, "created_us": 50}, False),
    ],
)
def test_only_better_runs_of_the_same_commit_replace_those_of_a_checkpoint(changes, is_behind):
    checkpoint = Checkpoint(9, 1, 60, "cluster", (), 50, proved=True, runs=SharedRuns("r", (), (), 2))
    assert are_runs_behind(dataclasses.replace(checkpoint, **changes), 9, 50, 2) is is_behind
