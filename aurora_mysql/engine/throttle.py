"""Slows commits down gradually while DuckDB, the row store, its merges or a reader has a growing backlog.

*Pressure* is a backlog as a share of the limit at which commits would have to stop. This module chooses the rate,
and the core's `Throttle` paces the commits.
"""

from __future__ import annotations

#: Commits are not slowed below this pressure.
MIN_PRESSURE = 0.5
#: The time per row just above that pressure, and at the limit. It grows exponentially in between.
_MIN_ROW_S, MAX_ROW_S = 2e-6, 1e-3
#: A reader's pressure counts up to this level, which still admits about 6,000 rows per second. A reader that can't keep
#: up with those falls behind alone.
MAX_READER_PRESSURE = 0.85
#: Commits are slowed when a tree has more runs than the first number, and most at the second. Merges that keep up leave
#: about three runs for each factor of four in size.
MIN_SLOWING_RUNS, _MAX_RUNS = 48, 96


def compute_merge_pressure(most_runs: int) -> float:
    return MIN_PRESSURE + (1 - MIN_PRESSURE) * (most_runs - MIN_SLOWING_RUNS) / (_MAX_RUNS - MIN_SLOWING_RUNS)


def compute_row_s(pressure: float) -> float:
    """Return the time that each committed row takes up, which is the inverse of the admitted rate."""
    if pressure <= MIN_PRESSURE:
        return 0.0
    return float(_MIN_ROW_S * (MAX_ROW_S / _MIN_ROW_S) ** min((pressure - MIN_PRESSURE) / (1 - MIN_PRESSURE), 1))
