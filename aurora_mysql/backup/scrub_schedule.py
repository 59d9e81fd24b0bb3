"""Decide when the chunk scrubber reads a bucket. Downloads cost money, so it does so rarely and never starts over."""

from __future__ import annotations

import time
from collections.abc import Callable

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.bucket_record import ScrubPosition
from aurora_mysql.storage.checkpoints.repair import StoreRepair
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.store import ChunkScrubStats

_SAVE_INTERVAL_S = 30.0
#: One failure may be a short outage.
_MAX_FAILURES = 2


class ScrubSchedule:
    """Scrubs the zones whenever it is asked to, and a bucket every `interval_s`. One thread calls its methods.

    The position is in the zones, so a new writer neither repeats nor postpones a long round.

    Args:
        on_change: called when an object of the bucket may have gained or lost its marker of damage.
    """

    def __init__(self, store: CheckpointStore, interval_s: float, on_change: Callable[[], None]) -> None:
        self._store, self._repair, self._interval_s, self._on_change = store, StoreRepair(store), interval_s, on_change
        self._position: ScrubPosition | None = None
        self._saved_s, self._failures = time.monotonic(), 0

    @property
    def problems(self) -> list[str]:
        is_failing = self._failures >= _MAX_FAILURES
        return ["the bucket lists objects that it refuses to return (see the writer's log)"] if is_failing else []

    def is_due(self) -> bool:
        """Return True if a round should begin or continue. Raises StorageError."""
        record = self._store.record
        if not self._store.location.is_bucket:
            self._position = self._position or record.read_scrub_position()
            return True
        if (summary := record.read_summary()) is None or summary.conflict:
            return False
        now_us, self._position = time.time_ns() // 1000, self._position or record.read_scrub_position()
        if self._position is None:
            self._save(ScrubPosition(now_us))
            return False
        return bool(self._position.after) or abs(now_us - self._position.ended_us) >= self._interval_s * 1e6

    def scrub_batch(self, after: str, count: int, stats: ChunkScrubStats) -> str:
        """Run :meth:`StoreRepair.scrub_batch`. Raises StorageError if a bucket's object could not be read."""
        if not self._store.location.is_bucket:
            return self._scrub_zones(after, count, stats)
        if (position := self._position) is None:  # the chunks have moved to the bucket during this round
            return ""
        unread = stats.unread
        after = self._repair.scrub_batch(position.after, count, stats)
        if stats.unread > unread:
            self._failures += 1
            raise StorageError("the bucket has not returned an object, so the next round continues with it")
        self._failures = 0
        self._position = ScrubPosition(position.ended_us if after else time.time_ns() // 1000, after)
        if not after or time.monotonic() - self._saved_s >= _SAVE_INTERVAL_S:
            self._save(self._position)
            if stats.lost or not after:
                self._on_change()
        return after

    def _scrub_zones(self, after: str, count: int, stats: ChunkScrubStats) -> str:
        """Only a long round stores its position."""
        stored = "" if self._position is None else self._position.after
        if not after:
            after, self._saved_s = stored, time.monotonic()
        after = self._repair.scrub_batch(after, count, stats)
        if (stored and not after) or (after and time.monotonic() - self._saved_s >= _SAVE_INTERVAL_S):
            self._save(ScrubPosition(time.time_ns() // 1000, after))
        return after

    def _save(self, position: ScrubPosition) -> None:
        self._store.record.write_scrub_position(position)
        self._position, self._saved_s = position, time.monotonic()
