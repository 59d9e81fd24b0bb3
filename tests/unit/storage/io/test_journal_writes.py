"""Test the native journal thread on real files, alone and under a volume."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from aurora_mysql.storage.io.disk import LocalDisk
from aurora_mysql.storage.io.native_threads import NativeThreads
from aurora_mysql.storage.volume.volume import Volume
from tests.unit.storage.volume.test_shared_journal import OPTIONS, crash, wait_for_journal
from tests.unit.storage.volume.test_volume import VolumeHarness, write


class Journal:
    """A journal with two copies. Their files are closed at once, because the thread has its own descriptors."""

    def __init__(self, disk: LocalDisk, directory: Path) -> None:
        self.disk, self.path, self.targets = disk, directory / "journal", []
        with ExitStack() as files:
            self.writer = disk.start_journal_writer(files.enter_context(closing(disk.open(self.path, "create"))))
            for name in "ab":
                (directory / f"fence-{name}").write_bytes(b"fence")
                segment = files.enter_context(closing(disk.open(directory / name, "create")))
                fence = files.enter_context(closing(disk.watch(directory / f"fence-{name}", 5)))
                self.targets.append(disk.open_journal_target(segment, fence))
        if self.writer is None:
            pytest.skip("this file system has no direct writes")

    async def write(self, data: bytes, offset: int, segment_offset: int = 0) -> tuple[str | None, bytes | None]:
        done = asyncio.get_running_loop().create_future()
        cached = [(target, data, segment_offset) for target in self.targets]
        self.writer.submit(cached, data, offset, lambda *result: done.set_result(result))
        return await done


def with_journal(directory: Path, use: Callable[[Journal], Awaitable[None]]) -> None:
    async def main() -> None:
        with closing(NativeThreads(asyncio.get_running_loop())) as threads:
            await asyncio.wait_for(use(Journal(LocalDisk(threads), directory)), 60)

    asyncio.run(main())


def test_appends_are_contiguous_and_padded_with_zeros(tmp_path: Path) -> None:
    async def use(journal: Journal) -> None:
        expected = b""
        for size in (1, 100, 3995, 4096, 5000, 70_000, 3):
            data = os.urandom(size)
            assert await journal.write(data, len(expected), len(expected)) == (None, b"fence")
            expected += data
            assert (tmp_path / "a").read_bytes() == (tmp_path / "b").read_bytes() == expected
            assert journal.path.read_bytes() == expected + bytes(-len(expected) % 4096)
        await journal.write(b"again", 0)
        assert journal.path.read_bytes().startswith(b"again".ljust(4096, b"\0") + expected[4096:])

    with_journal(tmp_path, use)


@pytest.mark.parametrize("content", [b"newer", b""])
@pytest.mark.parametrize("name", "ab")
def test_fences_that_differ_are_not_reported(tmp_path: Path, name: str, content: bytes) -> None:
    async def use(journal: Journal) -> None:
        (tmp_path / f"fence-{name}").write_bytes(content)
        assert await journal.write(b"data", 0) == (None, None)

    with_journal(tmp_path, use)


@pytest.mark.parametrize(("offset", "segment_offset"), [(0, 1 << 63), (7, 0)])
def test_failed_write_leaves_no_entry(tmp_path: Path, offset: int, segment_offset: int) -> None:
    async def use(journal: Journal) -> None:
        error, fence = await journal.write(b"data", offset, segment_offset)
        assert error and fence is None and journal.path.read_bytes() == b""

    with_journal(tmp_path, use)


def test_commits_survive_a_power_loss(tmp_path: Path) -> None:
    async def use(journal: Journal) -> None:
        rig = VolumeHarness(tmp_path / "data")
        callbacks = {"on_vdl": rig.vdls.append, "on_state": rig.states.append}
        volume = Volume.open_for_writing(rig.root, rig.layout, "c", options=OPTIONS, disk=journal.disk, **callbacks)
        rig.volumes.append(volume)
        try:
            wait_for_journal(volume)
            for _ in range(10):
                await asyncio.to_thread(write, volume, 1)
            await asyncio.to_thread(crash, rig, loses_power=True)
            assert rig.open().vdl == 10
        finally:
            await asyncio.to_thread(rig.close)

    with_journal(tmp_path, use)
