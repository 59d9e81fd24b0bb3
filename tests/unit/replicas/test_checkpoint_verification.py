"""Test that a checkpoint is verified before it is published and before redo is collected for it."""

from __future__ import annotations

import asyncio
import dataclasses
import hashlib
from pathlib import Path

import pytest

from aurora_mysql.errors import DamagedFileError, StorageError
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.cache.geometry import BLOCK_BYTES, HEADER_BYTES
from aurora_mysql.storage.checkpoints.name_lists import NameLists
from aurora_mysql.storage.checkpoints.retention import is_proof_due
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from replicas import checkpointer as checkpointer_module
from replicas.checkpointer import Checkpointer
from replicas.proof import has_valid_checksum, verify_checkpoint
from tests.support.checkpoints import publish_file
from tests.support.redo_cluster import CLUSTER_ID, Node, new_volume, run

#: The column statistics in the metadata have only the beginning of a value.
MARK = "a value whose end is going to be damaged"


async def start_writer(root: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[Node, CheckpointStore, Checkpointer]:
    """Return a writer with a first checkpoint, whose file counts as large."""
    monkeypatch.setattr(checkpointer_module, "SMALL_FILE_BYTES", 0)
    new_volume(root)
    writer = await Node(root, "instance-1").open()
    await writer.promote()
    await writer.create_table()
    await writer.insert(*(int(hashlib.md5(b"%d" % n).hexdigest()[:15], 16) for n in range(130_000)))
    store = CheckpointStore(root / "volume", CLUSTER_ID)
    checkpointer = Checkpointer(writer.engine, store)
    await checkpointer.take()
    return writer, store, checkpointer


def damage_writes(monkeypatch: pytest.MonkeyPatch) -> None:
    """Change a value after DuckDB has computed its block's checksum."""
    write = BlockFile.write
    monkeypatch.setattr(
        BlockFile, "write", lambda file, data, at: write(file, data.replace(b"damaged", b"DAMAGED"), at)
    )


def test_changed_blocks_are_checked_and_a_damaged_one_is_not_published(tmp_path, monkeypatch) -> None:
    async def work() -> None:
        writer, store, checkpointer = await start_writer(tmp_path, monkeypatch)
        monkeypatch.setattr(checkpointer_module, "is_mostly_new", lambda *_: False)
        monkeypatch.setattr(checkpointer_module, "is_proof_due", lambda *_: False)
        first_lsn = store.all()[0].lsn
        for number in (1, 2):
            await writer.insert(number)
            assert await checkpointer.take() == first_lsn  # the proved checkpoint and its redo stay
        kept = store.all()
        assert [(one.proved, one.checked) for one in kept] == [(False, True), (False, True), (True, False)]
        assert store.fallback_lsn() == kept[1].lsn
        with pytest.raises(DamagedFileError, match="it ends with the commit"):
            await verify_checkpoint(store, dataclasses.replace(kept[0], time_us=5), tmp_path, [])

        unreadable = dataclasses.replace(kept[0], chunks=("0" * 40,) * len(kept[0].chunks))
        with pytest.raises(StorageError, match="no intact replica") as caught:
            await verify_checkpoint(store, unreadable, tmp_path, None)
        assert not isinstance(caught.value, DamagedFileError)  # which would withdraw checkpoints
        restored = dataclasses.replace(kept[0], lsn=kept[0].lsn + 5, time_us=5)  # with redo of its own
        await verify_checkpoint(store, restored, tmp_path, [])

        damage_writes(monkeypatch)
        await writer.insert(3, value=MARK)
        with pytest.raises(DamagedFileError, match="checksum"):
            await checkpointer.take()
        assert store.all() == kept
        assert store.chunks.list_stored() == {name for one in kept for name in one.chunks}
        await writer.crash()

    run(work)


def test_background_proof_replaces_the_last_one_or_withdraws_checkpoints(tmp_path, monkeypatch) -> None:
    async def work() -> None:
        writer, store, checkpointer = await start_writer(tmp_path, monkeypatch)
        monkeypatch.setattr(checkpointer_module, "is_mostly_new", lambda *_: False)
        monkeypatch.setattr(checkpointer_module, "is_proof_due", lambda *_: True)
        proved_lsn = await writer.insert(1)
        await checkpointer.take()
        await checkpointer.proof
        assert (store.all()[0].lsn, store.all()[0].proved) == (proved_lsn, True) and checkpointer.rank > 1

        damage_writes(monkeypatch)
        monkeypatch.setattr(checkpointer_module, "list_changed_chunks", lambda *_: [])  # the check misses the damage
        await writer.insert(2, value=MARK)
        await checkpointer.take()
        await checkpointer.proof
        assert store.all()[0].lsn == proved_lsn and checkpointer.rank == 0
        await writer.crash()

    run(work)


def test_a_background_proof_keeps_its_chunks_but_no_redo(tmp_path, monkeypatch) -> None:
    async def work() -> None:
        writer, store, checkpointer = await start_writer(tmp_path, monkeypatch)
        monkeypatch.setattr(checkpointer_module, "is_mostly_new", lambda *_: False)
        monkeypatch.setattr(checkpointer_module, "is_proof_due", lambda *_: True)
        is_proving, may_end = asyncio.Event(), asyncio.Event()
        monkeypatch.setattr(checkpointer, "_prove", lambda *_: is_proving.set() or may_end.wait())
        lsns = []
        for number in range(3):
            lsns.append(await writer.insert(number))
            await checkpointer.take()
            await is_proving.wait()
        assert store.fallback_lsn() == lsns[1]
        may_end.set()
        await checkpointer.proof
        proved = store.find_newest(lambda one: one.proved)
        assert proved.lsn == lsns[0] and store.chunks.list_stored().issuperset(proved.chunks)
        await writer.crash()

    run(work)


def test_a_file_with_index_chunks_is_checked_and_proved(tmp_path, monkeypatch) -> None:
    async def work() -> None:
        monkeypatch.setattr(NameLists, "should_index", lambda *_: True)
        writer, store, checkpointer = await start_writer(tmp_path, monkeypatch)
        monkeypatch.setattr(checkpointer_module, "is_mostly_new", lambda *_: False)
        assert store.all()[0].proved and store.all()[0].chunks.index_chunks
        damage_writes(monkeypatch)
        await writer.insert(1, value=MARK)
        with pytest.raises(DamagedFileError, match="checksum"):
            await checkpointer.take()
        checkpointer.stop()
        await writer.crash()

    run(work)


def test_a_changed_block_has_no_valid_checksum(tmp_path, monkeypatch) -> None:
    async def work() -> None:
        writer, store, _ = await start_writer(tmp_path, monkeypatch)
        (checkpoint,), copy = store.all(), tmp_path / "checkpoint.copy"
        store.write_file(checkpoint, copy)
        block = copy.read_bytes()[HEADER_BYTES:][:BLOCK_BYTES]
        assert has_valid_checksum(block) and not has_valid_checksum(block[:-1] + b"?")
        await writer.crash()

    run(work)


@pytest.mark.parametrize(
    ("changed", "age_h", "window_h", "is_due"),
    [(1, 23, 240, False), (1, 24, 240, True), (2, 0, 24, True), (1, 0.9, 0, False), (1, 1, 0, True)],
)
def test_proof_is_due_daily_or_when_half_has_changed(changed, age_h, window_h, is_due) -> None:
    proved = Checkpoint(1, 0, 0, "c", tuple("abcd"))
    newest = Checkpoint(2, 0, 0, "c", tuple("x" * changed + "abcd"[changed:]))
    assert is_proof_due(newest, proved, age_h * 3600 * 10**6, window_h * 3600 * 10**6) == is_due


def test_redo_is_kept_until_two_checkpoints_are_verified(tmp_path: Path) -> None:
    """Older versions published checkpoints without verifying them."""
    file = tmp_path / "file"
    file.write_bytes(b"x")
    store = CheckpointStore(tmp_path / "volume", CLUSTER_ID)
    for lsn in (3, 5):
        store.adopt(dataclasses.replace(publish_file(store, file, lsn), proved=False))
    assert store.oldest_lsn() == 0
    publish_file(store, file, 7)
    assert store.oldest_lsn() == 0
    publish_file(store, file, 9)
    assert store.oldest_lsn() == 7
