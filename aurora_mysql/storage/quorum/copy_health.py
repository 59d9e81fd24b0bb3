"""Detect slow copies and decide when to exclude and readmit them. No I/O and no clock.

Commits don't wait for a slow copy, since four of six acknowledge. But its queue retains unwritten batches, and the
writer's shutdown waits for it. So a copy whose synced writes stay many times slower than its peers' is excluded, probed
with small writes until it is fast again, and then refilled and readmitted.

Invariant: a copy that the write quorum needs is never excluded. If other copies are lost, a slow one is readmitted.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass

#: A copy must be slow for this many consecutive intervals to be excluded.
_SLOW_INTERVALS = 5
#: Fewer peers give no reliable baseline.
_MIN_PEERS = 3
#: The readmission delay doubles, up to this factor, if a copy is slow again soon after its return.
_MAX_BACKOFF = 64
_RELAPSE_FACTOR = 20.0


@dataclass(frozen=True, slots=True)
class SlowCopyPolicy:
    """A copy is slow if its latency exceeds both `floor_s` and `ratio` times its peers' median for `after_s`.

    It is fast again after staying below half that threshold for as long. An `after_s` of 0 disables detection.
    """

    after_s: float = 5.0
    ratio: float = 10.0
    floor_s: float = 0.02

    @property
    def interval_s(self) -> float:
        """How often the copies are compared while there are commits."""
        return self.after_s / _SLOW_INTERVALS


@dataclass(frozen=True, slots=True)
class SlowCopy:
    """A slow copy, with its write latency and the median latency of its peers."""

    copy: int
    took_s: float
    peers_s: float

    def __str__(self) -> str:
        return f"a write takes {1000 * self.took_s:.1f} ms, with its peers {1000 * self.peers_s:.1f} ms"


class CopyHealth:
    """Tracks the write latency of each copy. Not thread-safe. All times come from one monotonic clock."""

    def __init__(self, rules: SlowCopyPolicy) -> None:
        self._rules = rules
        self._interval_s = rules.interval_s
        self._means_s: dict[int, float] = {}  # of this interval
        self._latency_s: dict[int, float] = {}
        self._suspected: dict[int, int] = {}  # consecutive slow intervals
        self._excluded: set[int] = set()
        self._fast_since_s: dict[int, float] = {}  # for excluded copies
        self._backoff: dict[int, int] = {}
        self._returned_s: dict[int, float] = {}

    def record_write(self, copy: int, seconds: float) -> None:
        """Record the mean latency of the copy's writes in the current interval."""
        self._means_s[copy] = seconds

    def record_overflow(self, copy: int) -> None:
        """Record that `copy` was excluded because its queue overflowed.

        That may have been a brief stall, so it is readmitted if its first probe is fast.
        """
        self._excluded.add(copy)
        self._fast_since_s.pop(copy, None)
        self._backoff[copy] = 0

    def evaluate(
        self,
        now_s: float,
        live: Collection[int],
        pending: Mapping[int, float],
        can_write: Callable[[Collection[int]], bool],
    ) -> list[SlowCopy]:
        """End the current interval and return the copies to exclude.

        Args:
            live: the copies that receive writes.
            pending: the age in seconds of each copy's write in flight.
            can_write: returns whether a set of copies is a write quorum.
        """
        if not self._interval_s:
            return []
        latencies = {copy: mean_s for copy, mean_s in self._means_s.items() if copy in live}
        for copy, seconds in pending.items():
            # A write that is still pending has taken at least this long.
            if copy in live and (copy in latencies or seconds > self._interval_s):
                latencies[copy] = max(seconds, latencies.get(copy, 0.0))
        self._means_s.clear()
        self._latency_s.update(latencies)
        slow: list[SlowCopy] = []
        for copy, took_s in latencies.items():
            peers = [other_s for other, other_s in latencies.items() if other != copy]
            if len(peers) < _MIN_PEERS:
                continue
            peers_s = statistics.median(peers)
            if took_s > max(self._rules.floor_s, self._rules.ratio * peers_s):
                self._suspected[copy] = self._suspected.get(copy, 0) + 1
                slow.append(SlowCopy(copy, took_s, peers_s))
            else:
                self._suspected.pop(copy, None)
        if not can_write(set(live) - {verdict.copy for verdict in slow}):
            return []  # commits would have to wait for one of them anyway
        excluded = [verdict for verdict in slow if self._suspected[verdict.copy] >= _SLOW_INTERVALS]
        for verdict in excluded:
            self._exclude(verdict.copy, now_s)
        return excluded

    def _exclude(self, copy: int, now_s: float) -> None:
        self._excluded.add(copy)
        self._suspected.pop(copy, None)
        self._fast_since_s.pop(copy, None)
        returned_s = self._returned_s.get(copy)
        relapsed = returned_s is not None and now_s - returned_s < _RELAPSE_FACTOR * self._rules.after_s
        self._backoff[copy] = min(_MAX_BACKOFF, 2 * max(1, self._backoff.get(copy, 1))) if relapsed else 1

    def record_probe(self, copy: int, seconds: float, now_s: float) -> bool:
        """Record the latency of a probe. Return whether `copy` is excluded and may be readmitted.

        Live copies are probed too, so that a slowdown of the whole machine does not keep a copy out.
        """
        self._latency_s[copy] = seconds
        if copy not in self._excluded:
            return False
        peers = [latency_s for other, latency_s in self._latency_s.items() if other not in self._excluded]
        peers_s = statistics.median(peers) if len(peers) >= _MIN_PEERS else 0.0
        if seconds > max(self._rules.floor_s, self._rules.ratio * peers_s) / 2:
            self._fast_since_s.pop(copy, None)
            self._backoff[copy] = max(1, self._backoff.get(copy, 1))
            return False
        since_s = self._fast_since_s.setdefault(copy, now_s)
        return now_s - since_s >= self._rules.after_s * self._backoff.get(copy, 1)

    @property
    def needs_baseline(self) -> bool:
        """True while a copy is excluded, so that live copies must be probed for a baseline."""
        return bool(self._excluded)

    def record_rejoin(self, copy: int, now_s: float) -> None:
        """Record that `copy` is live again."""
        if copy in self._excluded:
            self._excluded.discard(copy)
            self._fast_since_s.pop(copy, None)
            if self._backoff.get(copy):
                self._returned_s[copy] = now_s

    def forget(self, copies: Collection[int]) -> None:
        """Drop the state of copies that have left the membership."""
        for table in (
            self._means_s,
            self._latency_s,
            self._suspected,
            self._fast_since_s,
            self._backoff,
            self._returned_s,
        ):
            for copy in copies:
                table.pop(copy, None)
        self._excluded.difference_update(copies)

    def latency_ms(self, copy: int) -> float | None:
        """Return the copy's recent write latency, or None before its first write."""
        seconds = self._latency_s.get(copy)
        return None if seconds is None else round(1000 * seconds, 3)
