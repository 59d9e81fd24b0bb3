"""Test instances whose checkpoints have pages, and count as large: they trust their predecessors and list nothing."""

import asyncio
import shutil
import time
from dataclasses import replace
from types import SimpleNamespace

import pytest

from aurora_mysql.backup.origin_copy import OriginCopier
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine import throttle
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.errors import DamagedFileError, StorageError
from aurora_mysql.storage.checkpoints.proof_record import ProofProgress
from aurora_mysql.storage.chunks import manifest
from aurora_mysql.storage.chunks.codec import PLAIN_CHUNKS, EncryptedChunks
from aurora_mysql.storage.chunks.store import ChunkStore, to_object_key
from replicas import checkpointer, proof_pacing
from replicas.proof_pacing import ProofPacer
from replicas.stored_runs import open_stored_runs, prove_runs
from tests.support.engine_world import until
from tests.support.run_world import Client, RunWorld, manual_reviews, with_run_world  # noqa: F401
from tests.support.sharing_world import MANY_ROWS, SMALL_DISK, make_text, small_limits  # noqa: F401

ROWS = [(number, number % 7, make_text(number)) for number in range(MANY_ROWS)]


@pytest.fixture(autouse=True)
def large_states(monkeypatch):
    monkeypatch.setattr(manifest, "MAX_SMALL_PARTS", 0)


async def add_paged_writer(world):
    writer = await world.add_writer(0, **SMALL_DISK)
    await writer.drop_copy()
    await writer.insert(0, MANY_ROWS)
    await merge_and_checkpoint(writer)
    assert writer.checkpoints.all()[0].runs.index
    return writer


async def merge_and_checkpoint(writer):
    await writer.flush()
    store, shared = writer.file.store, writer.file.shared
    while await asyncio.to_thread(store.merge, 0):
        await asyncio.to_thread(shared.maintain, store, writer.file.limit_bytes, True)
    await writer.run("CREATE DATABASE e", "DROP DATABASE e")
    await writer.checkpointer.take()
    if writer.checkpointer.proof is not None:
        await writer.checkpointer.proof


def delete_chunks(world, names):
    for name in names:
        for path in world.path.glob(f"volume/az-*/{to_object_key(name)}"):
            path.unlink()


def test_pages_are_read_resealed_and_expanded_on_a_large_disk(tmp_path):
    async def work(world):
        writer = await add_paged_writer(world)
        assert await writer.fetch("SELECT * FROM t WHERE id >= 0 ORDER BY id DESC") == ROWS[::-1]
        assert await world.restore() == ROWS

        reader = await world.add("reader")
        await until(lambda: not reader.list_remote(), timeout_s=60)
        await reader.assert_rows(range(0, MANY_ROWS, 499))

        store, root = writer.checkpoints, RootKey.generate()
        copy = store.copy_snapshot(store.all()[0], "sealed", PLAIN_CHUNKS, EncryptedChunks(root), lambda _: None)
        store.collect()
        assert await world.restore(checkpoint=copy, store=RunWorld(tmp_path, None, root).open_store()) == ROWS

    with_run_world(tmp_path, work)


def test_a_read_view_keeps_the_pages_that_merges_and_checkpoints_have_left(tmp_path, monkeypatch):
    async def work(world):
        writer = await add_paged_writer(world)
        store, client = writer.checkpoints, Client(writer)
        first = set(store.all()[0].runs.iter_parts())
        monkeypatch.setattr(ChunkStore, "keep_only", lambda *_: pytest.fail("the chunks were listed"))
        await client.fetch("START TRANSACTION WITH CONSISTENT SNAPSHOT")
        for remainder in range(3):
            await writer.run(f"UPDATE t SET k = k + 7 WHERE id % 3 = {remainder}")
            await merge_and_checkpoint(writer)
        await asyncio.to_thread(store.collect_candidates)
        assert await client.fetch("SELECT * FROM t WHERE id >= 0 ORDER BY id") == ROWS
        await client.fetch("COMMIT")
        for _ in range(4):
            await merge_and_checkpoint(writer)
            await asyncio.to_thread(writer.file.shared.update_pin, writer.file.store)
        await asyncio.to_thread(store.collect_candidates)
        assert len(first - store.chunks.list_stored()) > len(first) / 2
        assert await world.restore() == [(number, k + 7, text) for number, k, text in ROWS]

    with_run_world(tmp_path, work)


def test_a_lost_index_chunk_is_stored_again_from_its_page(tmp_path):
    async def work(world):
        writer = await add_paged_writer(world)
        store = writer.checkpoints
        delete_chunks(world, index := store.all()[0].runs.index)
        store.loss_marker.set()
        await merge_and_checkpoint(writer)
        assert store.chunks.list_stored().issuperset((*index, *store.all()[0].iter_chunks()))

    with_run_world(tmp_path, work)


def test_a_clone_that_fits_no_disk_takes_checkpoints_and_copies_the_rest_later(tmp_path, monkeypatch):
    async def work(world):
        writer = await add_paged_writer(world)
        store = writer.checkpoints
        inherited = {name for state in store.all() for name in state.iter_chunks()}
        assert all(store.chunks.share_with(store.origin.links, name) for name in inherited)
        delete_chunks(world, inherited)
        with monkeypatch.context() as patch:
            patch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(total=10**10, free=2 * 10**9 + 3_000_000))
            await writer.run("DELETE FROM t WHERE id = 0")
            await writer.checkpointer.take()
            # It still replaces a lost part of its own.
            local = writer.file.shared.describe(one for one in writer.file.store.list_files() if one.is_local)
            delete_chunks(world, lost := set(local.iter_parts()) - inherited)
            store.loss_marker.set()
            await writer.run("CREATE DATABASE f")
            await writer.checkpointer.take()
            assert lost and store.chunks.list_stored().issuperset(lost)
            with pytest.raises(StorageError, match="add a bucket"):
                await asyncio.to_thread(OriginCopier(store).copy)
        assert len(inherited & store.chunks.list_stored()) < len(inherited) / 4
        assert await world.restore() == ROWS[1:]
        await asyncio.to_thread(OriginCopier(store).copy)
        assert store.origin.find_store() is None and await world.restore() == ROWS[1:]

    with_run_world(tmp_path, work)


class Interruption(Exception):
    pass


async def prove(store, checkpoint, directory, steps=1000, bytes_per_s=1 << 30):
    """Return the number of steps."""
    directory.mkdir()
    async with open_stored_runs(store, checkpoint, directory, EngineOptions()) as engine:
        pacer = ProofPacer(store.proofs, checkpoint, bytes_per_s, lambda: engine.row_store.file.fetches.size_bytes)
        end_step, done = pacer.end_step, []

        def count_step(*arguments):
            done.append(end_step(*arguments))
            if len(done) == steps:
                raise Interruption

        pacer.end_step = count_step
        await prove_runs(engine, pacer)
    return len(done)


def test_a_proof_keeps_to_its_rate_and_continues_in_another_process(tmp_path, monkeypatch):
    monkeypatch.setattr(proof_pacing, "_SAVE_INTERVAL_S", 0)

    async def work(world):
        writer = await add_paged_writer(world)
        store, pauses_s = writer.checkpoints, []
        monkeypatch.setattr(checkpointer, "is_proof_due", lambda *_: False)
        await merge_and_checkpoint(writer)
        checkpoint = store.all()[0]
        with monkeypatch.context() as patch:
            patch.setattr(proof_pacing, "time", SimpleNamespace(monotonic=lambda: sum(pauses_s), sleep=pauses_s.append))
            steps = await prove(store, store.all()[1], tmp_path / "whole", bytes_per_s=1000)
        assert sum(pauses_s) == pytest.approx(checkpoint.data_bytes / 1000, rel=0.2)

        with pytest.raises(Interruption):
            await prove(store, checkpoint, tmp_path / "first", steps=3)
        assert store.proofs.find_unfinished(store.all()) == checkpoint and not checkpoint.proved
        republished = replace(checkpoint, runs=store.all()[1].runs)
        assert store.proofs.find_unfinished([republished]) is None
        assert await prove(store, checkpoint, tmp_path / "second") == steps - 3

        # A process that has misread its part spoils the sums for its successor.
        store.proofs.write(ProofProgress())
        with pytest.raises(Interruption):
            await prove(store, checkpoint, tmp_path / "third", steps=3)
        with pytest.raises(DamagedFileError):
            saved = bytearray(store.proofs.unseal(progress := store.proofs.read()))
            saved[-2] ^= 1
            store.proofs.write(store.proofs.seal(progress, bytes(saved)))
            await prove(store, checkpoint, tmp_path / "fourth")

        for _ in range(6):
            store.proofs.count_attempt()
        assert store.proofs.find_unfinished(store.all()) is None

        # The checkpoint outlives later ones, until an instance has completed its proof.
        store.proofs.write(progress)
        with monkeypatch.context() as patch:
            patch.setattr(writer.checkpointer, "_may_prove", lambda: False)
            for _ in range(3):
                await merge_and_checkpoint(writer)
        writer.checkpointer._proof_bytes_per_s = 1 << 30
        await merge_and_checkpoint(writer)
        assert store.find_newest(lambda one: one.proved).lsn == checkpoint.lsn < store.all()[1].lsn

    with_run_world(tmp_path, work, RootKey.generate())


def test_commits_are_slowed_while_a_tree_has_too_many_runs(tmp_path, monkeypatch):
    async def work(world):
        writer = await world.add_writer(0, **SMALL_DISK)
        await writer.drop_copy()
        await writer.insert(0, MANY_ROWS)
        await until(lambda: writer.file.most_runs >= 8)
        monkeypatch.setattr(throttle, "MIN_SLOWING_RUNS", 4)
        monkeypatch.setattr(throttle, "_MAX_RUNS", 8)
        began_s = time.monotonic()
        await writer.run("UPDATE t SET k = 9 WHERE id < 1500")
        assert time.monotonic() - began_s >= 1500 * throttle.MAX_ROW_S
        async with asyncio.timeout(120):
            while writer.file.store.most_runs > 4:  # on a full disk, a merge pauses until a save has freed pages
                await merge_and_checkpoint(writer)
        await until(lambda: writer.file.most_runs <= 4)

    with_run_world(tmp_path, work)
