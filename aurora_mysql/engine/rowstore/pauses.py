"""Pauses the row store's long jobs while clients commit, so that they leave CPU time to those clients.

A low thread priority would not do: the jobs hold locks that clients need, and the kernel may compare priorities only
within one instance.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Generator
from contextlib import closing

from aurora_mysql.util.lsn import Lsn

#: Each redo record allows this much pause, so a job on an idle instance runs at full speed.
_PAUSE_PER_RECORD_S = 0.04
#: The unused allowance is kept up to this limit, which bridges a failover.
_MAX_ALLOWANCE_S = 2.0
#: A job that is cancelled ends after its pause.
_MAX_PAUSE_S = 0.5


class Pauses:
    """Belongs to one job, which runs on one worker thread at a time. It pauses for `ratio` times its CPU time."""

    def __init__(self, get_lsn: Callable[[], Lsn], ratio: float) -> None:
        self._get_lsn, self._ratio = get_lsn, ratio
        self._lsn, self._allowance_s, self._cpu_s = get_lsn(), 0.0, 0.0

    def add_to[Item](self, steps: Generator[Item]) -> Generator[Item]:
        """Yield the items of `steps`, with a pause after each."""
        with closing(steps):
            self._cpu_s = time.thread_time()
            for item in steps:
                self.pause()
                yield item
                self._cpu_s = time.thread_time()  # the next step may run on another thread

    def pause(self) -> None:
        """Pause for the work since the last pause. A long step may call this itself, while it holds no lock."""
        lsn, cpu_s = self._get_lsn(), time.thread_time()
        allowance_s = min(self._allowance_s + (lsn - self._lsn) * _PAUSE_PER_RECORD_S, _MAX_ALLOWANCE_S)
        pause_s = min(self._ratio * (cpu_s - self._cpu_s), allowance_s, _MAX_PAUSE_S)
        self._lsn, self._cpu_s, self._allowance_s = lsn, cpu_s, allowance_s - pause_s
        if pause_s > 0:
            time.sleep(pause_s)
