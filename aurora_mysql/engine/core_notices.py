"""Passes the notices of the native core's threads to the parts of the engine that they concern."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from aurora_mysql.engine.state import EngineState


class CoreNotices:
    """Belongs to the event loop."""

    def __init__(self, engine: EngineState) -> None:
        self._engine = engine
        self._core = engine.native.core
        self._loop = asyncio.get_running_loop()
        #: Called whenever the core may have queued statement records.
        self.on_records: Callable[[], None] = lambda: None
        self._loop.add_reader(self._core.fileno(), self._poll)

    def close(self) -> None:
        self._loop.remove_reader(self._core.fileno())
        self._core.stop()

    def _poll(self) -> None:
        engine = self._engine
        returned, woken, ended_views, waiting_reads = self._core.poll()
        engine.native.take_back(returned)
        if (commit_log := engine.log) is not None:
            commit_log.poll()
        engine.locks.wake(woken)
        engine.read_views.release_ended(ended_views)
        if waiting_reads:
            engine.native.on_waiting_reads(waiting_reads)
        self.on_records()
