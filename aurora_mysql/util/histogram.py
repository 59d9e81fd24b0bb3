"""A cheap histogram of durations."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from itertools import accumulate

#: The buckets' upper bounds. One more bucket counts longer durations.
BOUNDS_S = (0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0, 30.0)


class DurationHistogram:
    """A histogram whose counts only grow. The event loop adds to it; any thread may read it."""

    __slots__ = ("_counts", "sum_s")

    def __init__(self, counts: Sequence[int] = (0,) * (len(BOUNDS_S) + 1), sum_s: float = 0.0) -> None:
        self._counts = list(counts)
        self.sum_s = sum_s

    def add(self, seconds: float, times: int = 1) -> None:
        """Record a duration with the weight `times`."""
        self._counts[bisect_left(BOUNDS_S, seconds)] += times
        self.sum_s += seconds * times

    def cumulative(self) -> Sequence[int]:
        """Return the cumulative count for each bound, followed by the total count."""
        return list(accumulate(self._counts))
