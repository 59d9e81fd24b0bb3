"""Test asynchronous durable writes on native threads, including concurrent writes and closes."""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

import pytest

from aurora_mysql.storage.io.disk import File, LocalDisk
from aurora_mysql.storage.io.native_threads import NativeThreads

FILE_BYTES = 1 << 20


def with_file(tmp_path: Path, use: Callable[[NativeThreads, File], Awaitable[None]]) -> None:
    """Run `use` with threads and a file of zeros that is written by them."""

    async def main() -> None:
        threads = NativeThreads(asyncio.get_running_loop())
        file = LocalDisk(threads).open(tmp_path / "file", "create")
        file.allocate(FILE_BYTES)
        try:
            if not await append(file, b"probe", 0):
                pytest.skip("this file system has no direct writes")
            await asyncio.wait_for(use(threads, file), 30)
        finally:
            file.close()
            threads.close()

    asyncio.run(main())


async def append(file: File, data: bytes, at: int) -> bool:
    """Write `data` on a thread and return True if it became durable."""
    loop = asyncio.get_running_loop()
    results: asyncio.Future[bool] = loop.create_future()
    begun = file.try_write_async((data[:3], data[3:]), at, lambda durable: loop.call_soon(results.set_result, durable))
    return begun and await results


@pytest.mark.parametrize("size", [1, 100, 4091, 4096, 5000, 70_000])
def test_appends_of_any_size_are_contiguous(tmp_path: Path, size: int) -> None:
    async def use(threads: NativeThreads, file: File) -> None:
        expected, at = bytearray(b"probe"), 5
        while at + size < FILE_BYTES and at < 20 * size:
            data = os.urandom(size)
            assert await append(file, data, at)
            expected += data
            at += size
            assert file.read_at(at, 0) == bytes(expected)
        assert file.read_at(FILE_BYTES, at).strip(b"\0") == b""

    with_file(tmp_path, use)


def test_buffered_writes_are_preserved(tmp_path: Path) -> None:
    async def use(threads: NativeThreads, file: File) -> None:
        assert await append(file, b"one", 5)
        assert file.write_synced((b"two", b"!"), 8) == 4
        assert await append(file, b"three", 12)
        assert file.read_at(17, 0) == b"probeonetwo!three"

    with_file(tmp_path, use)


def test_concurrent_and_oversized_writes_are_declined(tmp_path: Path) -> None:
    async def use(threads: NativeThreads, file: File) -> None:
        done: asyncio.Queue[bool] = asyncio.Queue()
        assert file.try_write_async((b"a",), 5, done.put_nowait)
        assert not file.try_write_async((b"b",), 6, done.put_nowait)
        assert await done.get()
        assert not file.try_write_async((bytes(FILE_BYTES),), 6, done.put_nowait)
        assert await append(file, b"b", 6) and done.empty()

    with_file(tmp_path, use)


def test_failure_is_reported_and_disables_the_thread_for_the_file(tmp_path: Path) -> None:
    async def use(threads: NativeThreads, file: File) -> None:
        os.truncate(tmp_path / "file", 0)
        limit = 1 << 62  # beyond the size limit of any file system
        assert not await append(file, b"far", limit)
        assert not file.try_write_async((b"near",), 0, lambda durable: None)

    with_file(tmp_path, use)


def test_other_threads_can_submit_writes(tmp_path: Path) -> None:
    async def use(threads: NativeThreads, file: File) -> None:
        done: asyncio.Queue[bool] = asyncio.Queue()
        thread = threading.Thread(target=lambda: file.try_write_async((b"aside",), 5, done.put_nowait))
        thread.start()
        assert await done.get() and file.read_at(10, 0) == b"probeaside"
        await asyncio.to_thread(thread.join)

    with_file(tmp_path, use)


def test_write_reaches_a_file_that_is_closed_meanwhile(tmp_path: Path) -> None:
    """The descriptor must not be reused for another file before the write is submitted."""

    async def use(threads: NativeThreads, file: File) -> None:
        disk, done = LocalDisk(threads), asyncio.Queue[bool]()
        mine = disk.open(tmp_path / "mine", "create")
        mine.allocate(8192)
        assert mine.try_write_async((b"mine",), 0, done.put_nowait)
        mine.close()
        others = [disk.open(tmp_path / f"other-{number}", "create") for number in range(8)]
        assert await done.get()
        assert (tmp_path / "mine").read_bytes()[:4] == b"mine"
        assert all(other.size() == 0 for other in others)
        for other in others:
            other.close()

    with_file(tmp_path, use)


def test_writes_of_many_files_complete(tmp_path: Path) -> None:
    async def use(threads: NativeThreads, file: File) -> None:
        disk, done = LocalDisk(threads), asyncio.Queue[bool]()
        files = [disk.open(tmp_path / f"many-{number}", "create") for number in range(200)]
        for each in files:
            each.allocate(4096)
            assert each.try_write_async((b"x",), 0, done.put_nowait)
        assert all([await done.get() for _ in files])
        assert all(each.read_at(2, 0) == b"x\0" for each in files)
        for each in files:
            each.close()

    with_file(tmp_path, use)


def test_closed_threads_decline_writes(tmp_path: Path) -> None:
    async def use(threads: NativeThreads, file: File) -> None:
        threads.close()
        threads.close()
        assert not file.try_write_async((b"late",), 5, lambda durable: None)

    with_file(tmp_path, use)


def test_identity_checks_return_inode_numbers(tmp_path: Path) -> None:
    async def use(threads: NativeThreads, file: File) -> None:
        disk, results = LocalDisk(threads), asyncio.Queue[Sequence[int | None]]()
        paths = (tmp_path / "file", tmp_path / "nobody's", tmp_path)
        assert disk.try_stat_async(paths, results.put_nowait)
        assert await append(file, b"beside", 5)
        assert await results.get() == [file.identity(), None, tmp_path.stat().st_ino]
        threads.close()
        assert not disk.try_stat_async(paths, results.put_nowait) and results.empty()
        assert not LocalDisk().try_stat_async(paths, results.put_nowait)

    with_file(tmp_path, use)
