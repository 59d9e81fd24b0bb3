"""A rate-limited background thread that checks and repairs every referenced chunk in every blob store."""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import dataclass
from typing import Protocol

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.chunks.store import ChunkScrubStats
from aurora_mysql.storage.io.runtime import THREADS, Runtime, Worker

log = logging.getLogger(__name__)

#: Chunks checked per acquisition of the exclusive GC lock. This bounds how long a checkpoint waits.
_BATCH_CHUNKS = 16
_JOIN_S = 5.0


class Scrubbable(Protocol):
    """The part of the checkpoint store that the scrubber uses."""

    def scrub_batch(self, after: str, count: int, stats: ChunkScrubStats) -> str: ...


@dataclass(frozen=True, slots=True)
class ChunkScrubStatus:
    """The rounds completed since this writer started, and the counters of the current or last round."""

    rounds: int = 0
    checked_bytes: int = 0
    repaired: int = 0
    lost: int = 0
    active_s: float = 0.0


class ChunkScrubber:
    """Starts a round `interval_s` after the last one ended, and reads at most `bytes_per_s` (0 disables it).

    A round for which `is_due` returns False is skipped.
    """

    def __init__(
        self,
        store: Scrubbable,
        *,
        interval_s: float,
        bytes_per_s: int,
        is_due: Callable[[], bool] = lambda: True,
        runtime: Runtime = THREADS,
    ) -> None:
        self._store, self._interval_s, self._bytes_per_s, self._is_due = store, interval_s, bytes_per_s, is_due
        self._runtime, self._wakeup = runtime, runtime.wakeup_event()
        self._stop = False
        self._rounds, self._active_s = 0, 0.0
        self._stats = ChunkScrubStats()
        self._worker: Worker | None = None

    def start(self) -> None:
        if self._bytes_per_s > 0:
            self._worker = self._runtime.spawn(self._run, "chunk-scrubber")

    def stop(self) -> None:
        """Stop after the current batch. This is idempotent."""
        self._stop = True
        self._wakeup.notify()
        if self._worker is not None:
            self._worker.join(_JOIN_S)

    def status(self) -> ChunkScrubStatus:
        stats = self._stats
        return ChunkScrubStatus(self._rounds, stats.checked_bytes, stats.repaired, len(stats.lost), self._active_s)

    def _run(self) -> None:
        while not self._stop:
            if self._wakeup.wait(self._interval_s):
                continue
            try:
                if self._is_due():
                    self._run_round()
            except (StorageError, OSError) as error:
                log.warning("chunks can't be checked: %s", error)

    def _run_round(self) -> None:
        self._stats, after, throttled_bytes = ChunkScrubStats(), "", 0
        began_s = self._runtime.now_s()
        while not self._stop:
            after = self._store.scrub_batch(after, _BATCH_CHUNKS, self._stats)
            self._active_s = self._runtime.now_s() - began_s
            if not after:
                self._rounds += 1
                return
            self._wakeup.wait((self._stats.checked_bytes - throttled_bytes) / self._bytes_per_s)
            throttled_bytes = self._stats.checked_bytes
