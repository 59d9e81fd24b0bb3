"""Pauses an online ALTER TABLE between its batches, so that it leaves CPU time and the disks to clients.

Most of a copy's work happens in the appliers and row stores of all instances, which clients' commits need too. Thread
priorities therefore can't favour the clients.
"""

from __future__ import annotations

import asyncio
import time

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.throttle import MIN_PRESSURE

#: A copy also pauses above this pressure, so that it slows down before the throttle delays clients.
_MAX_PRESSURE = MIN_PRESSURE / 2
#: The copy must advance even if clients alone keep the pressure up, and must notice a KILL.
_MAX_PAUSE_S = 1.0
_POLL_S = 0.02
#: At this rate of clients' commits, a pause is as long as the work before it.
_BUSY_COMMITS_PER_S = 100


def compute_pause_s(work_s: float, client_commits: int) -> float:
    """Return the pause after a batch that took `work_s`, given the commits of clients since the batch before."""
    return min(work_s, client_commits / _BUSY_COMMITS_PER_S, _MAX_PAUSE_S)


class Pacer:
    def __init__(self, engine: Engine) -> None:
        self._engine = engine
        self._resumed_s, self._commits = time.monotonic(), self._count_commits()

    def _count_commits(self) -> int:
        return self._engine.commit_log.durations.cumulative()[-1]

    async def pause(self) -> None:
        """Wait after a batch, which has made at most one commit itself."""
        began_s, earlier, self._commits = time.monotonic(), self._commits, self._count_commits()
        if (client_commits := self._commits - earlier - 1) > 0:
            await asyncio.sleep(compute_pause_s(began_s - self._resumed_s, client_commits))
            while self._engine.get_pressure() > _MAX_PRESSURE and time.monotonic() < began_s + _MAX_PAUSE_S:
                await asyncio.sleep(_POLL_S)
        self._resumed_s = time.monotonic()
