"""Test how an instance starts from its own file or from a checkpoint, and how checkpoints are taken."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

import pytest

from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import StorageError, UnappliableError
from aurora_mysql.sql.builtins.bootstrap import bootstrap
from aurora_mysql.storage.cache.block_file import BlockFile
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from replicas.bootstrap import FILE_NAME, open_engine
from replicas.checkpointer import Checkpointer
from replicas.unusable import mark_unusable
from tests.support.engine_world import refuse_rows_with
from tests.support.redo_cluster import CLUSTER_ID, OPTIONS, TABLE, Node, new_volume, run, until


def store(root: Path) -> CheckpointStore:
    return CheckpointStore(root / "volume", CLUSTER_ID)


async def start_engine(
    root: Path, name: str, *, first_lsn: int = 1, hydrate_above_bytes: int = 1 << 30, **more
) -> Engine:
    return await open_engine(
        root / "instances" / name,
        instance_id=name,
        options=OPTIONS,
        bootstrap=bootstrap,
        checkpoints=store(root),
        first_lsn=first_lsn,
        hydrate_above_bytes=hydrate_above_bytes,
        **more,
    )


def with_writer(root: Path, work: Callable[[Node], Awaitable[None]]) -> None:
    async def main() -> None:
        new_volume(root)
        writer = await Node(root, "instance-1").open()
        await writer.promote()
        await writer.create_table()
        await writer.insert(1, 2, 3)
        try:
            await work(writer)
        finally:
            await writer.crash()

    run(main)


def test_empty_directory_without_a_checkpoint_starts_at_lsn_zero(tmp_path: Path) -> None:
    async def work(writer: Node) -> None:
        engine = await start_engine(tmp_path, "instance-2")
        assert engine.visible_lsn == 0
        await engine.close()
        with pytest.raises(StorageError, match="no checkpoint reaches"):
            await start_engine(tmp_path, "instance-3", first_lsn=2)

    with_writer(tmp_path, work)


def test_checkpoints_taken_during_writes_are_usable(tmp_path: Path) -> None:
    async def work(writer: Node) -> None:
        checkpointer = Checkpointer(writer.engine, store(tmp_path))
        assert await checkpointer.take() == 0  # with a single checkpoint, no redo is collected
        first = store(tmp_path).all()[0].lsn
        assert await checkpointer.take() == 0 and len(store(tmp_path).all()) == 1  # skipped without new commits

        async def write() -> None:
            for i in range(10, 60):
                await writer.insert(i)

        writing = asyncio.create_task(write())
        await writer.insert(9)
        assert await checkpointer.take() == first
        await writing
        assert await checkpointer.take() == store(tmp_path).all()[1].lsn > first
        newest = store(tmp_path).all()[0].lsn
        assert newest == writer.engine.visible_lsn
        await writer.insert(60)
        engine = await start_engine(tmp_path, "instance-2", first_lsn=newest + 1)
        assert engine.visible_lsn == newest
        node = await Node(tmp_path, "instance-2").open(engine)
        await node.receiver.catch_up(writer.engine.visible_lsn)
        assert await node.ids() == [1, 2, 3, 9, *range(10, 61)]
        assert node.engine.catalog == writer.engine.catalog
        assert not (writer.engine.directory / "checkpoint.copy").exists()
        await node.crash()

    with_writer(tmp_path, work)


def test_local_file_is_used_if_the_redo_continues_it(tmp_path: Path) -> None:
    async def work(writer: Node) -> None:
        node = await Node(tmp_path, "instance-2").open(await start_engine(tmp_path, "instance-2"))
        await node.receiver.catch_up(writer.engine.visible_lsn)
        lsn = await node.engine.checkpoint()
        await node.crash()
        engine = await start_engine(tmp_path, "instance-2")
        assert engine.visible_lsn == lsn > 0
        await engine.close()
        # The redo after the file's LSN was collected, so the checkpoint must be used.
        await writer.insert(4)
        await Checkpointer(writer.engine, store(tmp_path)).take()
        engine = await start_engine(tmp_path, "instance-2", first_lsn=lsn + 2)
        assert engine.visible_lsn == lsn + 1
        await engine.close()

    with_writer(tmp_path, work)


@pytest.mark.parametrize("damage", ["garbage", "empty", "header", "marked"])
def test_an_unusable_file_is_replaced_by_the_checkpoint(tmp_path: Path, damage: str) -> None:
    async def work(writer: Node) -> None:
        await Checkpointer(writer.engine, store(tmp_path)).take()
        engine = await start_engine(tmp_path, "instance-2")
        await engine.close()
        directory = tmp_path / "instances" / "instance-2"
        file = directory / FILE_NAME
        if damage == "garbage":
            file.write_bytes(b"no database at all" * 1000)
        elif damage == "empty":
            file.write_bytes(b"DUCK")
        elif damage == "header":
            data = bytearray(file.read_bytes())
            data[: 3 * 4096] = bytes(3 * 4096)
            file.write_bytes(data)
        else:
            mark_unusable(directory, "it failed")
            file.with_name(FILE_NAME + ".wal").write_bytes(b"old")
        engine = await start_engine(tmp_path, "instance-2")
        assert engine.visible_lsn == writer.engine.visible_lsn
        assert sorted(path.name for path in directory.iterdir()) == [FILE_NAME, f"{FILE_NAME}.chunks", "spill"]
        await engine.close()

    with_writer(tmp_path, work)


def test_a_large_checkpoint_is_used_while_it_is_hydrated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The instance serves, replicates and publishes during hydration. The next start then uses the file."""
    go_on = threading.Event()
    hydrate_next = BlockFile.hydrate_next
    monkeypatch.setattr(BlockFile, "hydrate_next", lambda *args: hydrate_next(*args) if go_on.wait(0.01) else None)

    async def work(writer: Node) -> None:
        await writer.insert(*range(100, 150_000))
        await Checkpointer(writer.engine, store(tmp_path)).take()
        directory = tmp_path / "instances" / "instance-2"
        await (await start_engine(tmp_path, "instance-2", hydrate_above_bytes=0)).close()
        assert (directory / "hydrating").exists()  # so the next start doesn't reuse the file
        node = await Node(tmp_path, "instance-2").open(
            await start_engine(tmp_path, "instance-2", hydrate_above_bytes=0)
        )
        engine, file = node.engine, node.engine.column_store.file
        assert engine.visible_lsn == writer.engine.visible_lsn
        await writer.insert(4, 5)
        await node.receiver.catch_up(writer.engine.visible_lsn)
        await Checkpointer(engine, store(tmp_path)).take()
        assert store(tmp_path).all()[0].lsn == engine.visible_lsn and not file.is_complete
        assert await node.ids() == [1, 2, 3, 4, 5, *range(100, 150_000)]
        go_on.set()
        await until(lambda: not (directory / "hydrating").exists())
        await node.crash()
        engine = await start_engine(tmp_path, "instance-2", hydrate_above_bytes=0)
        assert engine.visible_lsn == writer.engine.visible_lsn and not engine.column_store.file.fetched_bytes
        await engine.close()

    with_writer(tmp_path, work)


def test_checkpoint_that_is_older_than_the_log_continues_with_the_archive(tmp_path: Path) -> None:
    async def work(writer: Node) -> None:
        await Checkpointer(writer.engine, store(tmp_path)).take()
        lsns = [await writer.insert(number) for number in (4, 5, 6)]
        engine = await start_engine(
            tmp_path, "instance-2", first_lsn=lsns[-1], read_archive=lambda lsn: writer.reader.read(lsn, lsns[-1])
        )
        node = await Node(tmp_path, "instance-2").open(engine)
        assert await node.ids() == [1, 2, 3, 4, 5]
        await node.crash()

    with_writer(tmp_path, work)


def test_lost_chunk_fails_the_engine_and_restart_uses_an_older_checkpoint(tmp_path: Path) -> None:
    async def work(writer: Node) -> None:
        checkpointer = Checkpointer(writer.engine, store(tmp_path))
        await checkpointer.take()
        older = store(tmp_path).all()[0]
        await writer.insert(*range(100_000, 400_000))
        await checkpointer.take()
        newest = store(tmp_path).all()[0]
        lost = newest.chunks[2]
        assert lost not in older.chunks
        for path in (tmp_path / "volume").rglob(lost):
            path.unlink()
        engine = await start_engine(tmp_path, "instance-2", hydrate_above_bytes=0)
        await until(lambda: engine.failure is not None)
        assert "has no intact replica" in str(engine.failure)
        mark_unusable(engine.directory, str(engine.failure))
        await engine.close()
        engine = await start_engine(tmp_path, "instance-2", hydrate_above_bytes=0)
        assert engine.visible_lsn == older.lsn
        await engine.close()

    with_writer(tmp_path, work)


def test_unappliable_row_affects_only_its_table(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first failure discards the file as damaged; the second, on a fresh file, marks the table as crashed."""
    refuse_rows_with(monkeypatch, "poison")

    async def work(writer: Node) -> None:
        await Checkpointer(writer.engine, store(tmp_path)).take()
        await writer.insert(4, value="poison")
        last_lsn = await writer.insert(5)
        node = Node(tmp_path, "instance-2")
        for failed in (True, False):
            await node.open(await start_engine(tmp_path, "instance-2"))
            await node.receiver.catch_up(last_lsn)
            with suppress(StorageError):
                await node.engine.apply_queue.wait(last_lsn)
            failure = node.engine.failure
            assert (failure is not None) is failed
            if isinstance(failure, UnappliableError):
                mark_unusable(node.engine.directory, str(failure), failure.lsns)
            await node.crash()
        assert node.engine.applied_lsn == last_lsn and node.engine.crashed == {TABLE.id}
        # The mark is stored in the file.
        engine = await start_engine(tmp_path, "instance-2")
        assert engine.applied_lsn == last_lsn and engine.crashed == {TABLE.id}
        await engine.close()

    with_writer(tmp_path, work)


def test_a_replay_logs_its_progress(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    async def work(writer: Node) -> None:
        node = await Node(tmp_path, "instance-2").open()
        await node.receiver.catch_up(lsn := writer.engine.visible_lsn)
        await node.crash()
        assert any(text.startswith("replaying redo: ") and text.endswith(f" of {lsn})") for text in caplog.messages)
        assert all(task.cancelling() for task in asyncio.all_tasks() if task.get_name() == "log-replay")

    monkeypatch.setattr("replicas.receiver._LOG_INTERVAL_S", 0)
    caplog.set_level("INFO", "replicas.receiver")
    with_writer(tmp_path, work)
