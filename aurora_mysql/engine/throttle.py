"""Slows commits down gradually while DuckDB, the row store or a reader has a growing backlog.

*Pressure* is a backlog as a share of the limit at which commits would have to stop.
"""

from __future__ import annotations

#: Commits are not slowed below this pressure.
MIN_PRESSURE = 0.5
#: The time per row just above that pressure, and at the limit. It grows exponentially in between.
_MIN_ROW_S, MAX_ROW_S = 2e-6, 1e-3
#: A reader's pressure counts up to this level, which still admits about 6,000 rows per second. A reader that can't keep
#: up with those falls behind alone.
MAX_READER_PRESSURE = 0.85
#: One large commit delays the others for at most this long.
_MAX_DEBT_S = 0.05
#: Timers are no more exact than this, so shorter delays add up first.
_MIN_DELAY_S = 0.002


def compute_row_s(pressure: float) -> float:
    """Return the time that each committed row takes up, which is the inverse of the admitted rate."""
    if pressure <= MIN_PRESSURE:
        return 0.0
    return float(_MIN_ROW_S * (MAX_ROW_S / _MIN_ROW_S) ** min((pressure - MIN_PRESSURE) / (1 - MIN_PRESSURE), 1))


class Throttle:
    """Paces commits. Times are monotonic."""

    def __init__(self) -> None:
        #: The time up to which the committed rows have used the admitted rate.
        self._used_until_s = 0.0
        #: The total time that throttled rows have taken up.
        self.throttled_s = 0.0

    def add(self, rows: int, pressure: float, now_s: float) -> None:
        self.charge(rows * compute_row_s(pressure), now_s)

    def charge(self, time_s: float, now_s: float) -> None:
        """Make later commits wait until `time_s` more has passed."""
        if time_s:
            start_s = max(self._used_until_s, now_s - _MIN_DELAY_S)
            self._used_until_s = min(start_s + time_s, now_s + _MAX_DEBT_S)
            self.throttled_s += self._used_until_s - start_s

    def get_delay_s(self, now_s: float) -> float:
        """Return how long the next commit must wait."""
        delay_s = self._used_until_s - now_s
        return delay_s if delay_s >= _MIN_DELAY_S else 0.0
