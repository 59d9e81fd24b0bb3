"""Test the file identity checks that a copy's thread runs alongside native writes."""

from __future__ import annotations

import asyncio
import threading
from pathlib import Path

from aurora_mysql.storage.io.disk import LocalDisk
from aurora_mysql.storage.io.native_threads import NativeThreads
from aurora_mysql.storage.io.runtime import ThreadRuntime, WakeupEvent
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.storage.volume.volume import Volume, create_volume

COMMITS = 20


class CountingRuntime(ThreadRuntime):
    """A thread runtime with a manual clock that counts wake-ups."""

    def __init__(self) -> None:
        self.time_s, self.wakeups = 0.0, 0

    def now_s(self) -> float:
        return self.time_s

    def wakeup_event(self) -> WakeupEvent:
        runtime, bell = self, super().wakeup_event()

        class Counting:
            def notify(self) -> None:
                runtime.wakeups += 1
                bell.notify()

            def wait(self, timeout_s: float) -> bool:
                return bell.wait(timeout_s)

        return Counting()


class BlockingDisk(LocalDisk):
    """A disk whose identity checks block unless `checks_allowed` is set."""

    def __init__(self, threads: NativeThreads) -> None:
        super().__init__(threads)
        self.checks_allowed = threading.Event()
        self.checks_allowed.set()

    def identity(self, path: Path) -> int:
        assert self.checks_allowed.wait(20)
        return super().identity(path)


def test_slow_check_is_requested_only_once(tmp_path: Path) -> None:
    async def main() -> None:
        loop = asyncio.get_running_loop()
        threads = NativeThreads(loop)
        disk, runtime, layout = BlockingDisk(threads), CountingRuntime(), default_layout(tmp_path)
        durable: asyncio.Queue[int] = asyncio.Queue()

        def open_volume() -> Volume:
            create_volume(tmp_path, layout, "c", disk=disk)
            return Volume.open_for_writing(
                tmp_path,
                layout,
                "c",
                on_vdl=lambda vdl: loop.call_soon_threadsafe(durable.put_nowait, vdl),
                on_state=lambda state: None,
                disk=disk,
                runtime=runtime,
            )

        async def commit() -> None:
            lsn = volume.append([b"x" * 100])
            while await durable.get() < lsn:
                continue

        volume = await asyncio.to_thread(open_volume)
        try:
            await commit()  # a segment's first batch is written by the copy's thread
            disk.checks_allowed.clear()
            runtime.time_s, runtime.wakeups = 0.06, 0
            for _ in range(COMMITS):
                await commit()
            # Expect one wake-up per copy, or two if a check was running when the clock advanced, but not one per batch.
            assert runtime.wakeups <= 12 < COMMITS
            disk.checks_allowed.set()
            await commit()
        finally:
            disk.checks_allowed.set()
            await asyncio.to_thread(volume.close)
            threads.close()

    asyncio.run(asyncio.wait_for(main(), 60))
