"""A writer without tables, for tests of the order and the outcomes of commits."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import replace
from pathlib import Path

from aurora_mysql.engine.engine import Engine
from aurora_mysql.redo.record import Commit
from tests.support.engine_world import OPTIONS, MemoryVolume


class Pipeline:
    """`visible` has the LSNs of the visible commits, and `finished` the names of those whose locks were released."""

    def __init__(self, engine: Engine, volume: MemoryVolume) -> None:
        volume.attach(engine)
        self.volume = volume
        self.log = engine.commit_log
        self.visible: list[int] = []
        self.finished: list[str] = []
        engine.collector.listeners.append(lambda batch: self.visible.extend(commit.lsn for commit in batch.commits))

    def commit(self, name: str = "") -> asyncio.Task[int]:
        return asyncio.create_task(self.log.commit(Commit(), lambda: self.finished.append(name)))


def run(
    path: Path, work: Callable[[Pipeline], Awaitable[None]], timeout_s: float = 5.0, max_queued_bytes: int = 1 << 20
) -> None:
    async def main() -> None:
        engine = await Engine.open(path, instance_id="writer", options=replace(OPTIONS, commit_timeout_s=timeout_s))
        try:
            async with asyncio.timeout(20):
                await work(Pipeline(engine, MemoryVolume(max_queued_bytes)))
        finally:
            await engine.close()

    asyncio.run(main())
