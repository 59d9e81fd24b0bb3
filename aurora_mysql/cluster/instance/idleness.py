"""Decide whether an instance is idle, so that its periodic checks can run less often."""

from __future__ import annotations

import asyncio

from aurora_mysql.util.timers import sleep_aligned, wait_aligned

#: A process that uses more than this share of a core between two updates is working.
_BUSY_SHARE = 0.2
#: An instance is idle after this time without such work.
_IDLE_AFTER_S = 2.0


class Idleness:
    """Belongs to the event loop. CPU time is the measure, because it covers all threads and all kinds of work."""

    def __init__(self, now_s: float) -> None:
        self.is_idle = False
        self._busy_s = now_s
        self._updated_s = now_s
        self._cpu_s = 0.0
        self._sleepers: set[asyncio.Event] = set()

    def update(self, now_s: float, cpu_s: float) -> None:
        """Take note of the process's total CPU time. Call this several times a second."""
        if cpu_s - self._cpu_s > _BUSY_SHARE * (now_s - self._updated_s):
            self.note_work(now_s)
        self._updated_s = now_s
        self._cpu_s = cpu_s
        self.is_idle = now_s - self._busy_s >= _IDLE_AFTER_S

    def note_work(self, now_s: float) -> None:
        self._busy_s = now_s
        self.is_idle = False
        for sleeper in self._sleepers:
            sleeper.set()

    async def sleep(self, busy_interval_s: float, idle_interval_s: float) -> None:
        """Wait for the next run of a periodic check. An idle interval ends early when work begins."""
        if not self.is_idle:
            await sleep_aligned(busy_interval_s)
            return
        sleeper = asyncio.Event()
        self._sleepers.add(sleeper)
        try:
            await wait_aligned(sleeper, idle_interval_s)
        finally:
            self._sleepers.remove(sleeper)
