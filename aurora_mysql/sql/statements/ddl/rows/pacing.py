"""Paces an online ALTER TABLE: it pauses for clients while it copies, and slows them down if it can't catch up.

Most of a copy's work happens in the appliers and row stores of all instances, which clients' commits need too. Thread
priorities therefore can't favour the clients.
"""

from __future__ import annotations

import asyncio
import math
import time
from dataclasses import dataclass

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.throttle import MAX_ROW_S, MIN_PRESSURE

#: A copy also pauses above this pressure, so that it slows down before the throttle delays clients.
_MAX_PRESSURE = MIN_PRESSURE / 2
#: The copy must advance even if clients alone keep the pressure up, and must notice a KILL.
_MAX_PAUSE_S = 1.0
_POLL_S = 0.02
#: At this rate of clients' commits, a pause is as long as the work before it.
_BUSY_COMMITS_PER_S = 100
_SHORT_ROUND_S = 0.2
#: The table is also locked after this many rounds that each took more than this share of the one before.
_MAX_SLOW_ROUNDS, _PROGRESS_RATIO = 5, 0.75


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
            while (
                self._engine.backpressure.get_pressure() > _MAX_PRESSURE and time.monotonic() < began_s + _MAX_PAUSE_S
            ):
                await asyncio.sleep(_POLL_S)
        self._resumed_s = time.monotonic()


@dataclass(slots=True)
class Rounds:
    """Decides when to lock the table for the last round, which takes about as long as the one before it.

    If clients write too fast for the rounds to get shorter, `row_s` is the time that each of their rows must take up.
    """

    row_s: float = 0.0
    _last_s: float = math.inf
    _slow_count: int = 0

    def record(self, round_s: float, rows: int) -> None:
        if round_s > _PROGRESS_RATIO * self._last_s:
            self._slow_count += 1
            self.row_s = min(2 * round_s / max(rows, 1), MAX_ROW_S)  # this halves each later round
        self._last_s = round_s

    @property
    def should_lock(self) -> bool:
        return self._last_s < _SHORT_ROUND_S or self._slow_count >= _MAX_SLOW_ROUNDS
