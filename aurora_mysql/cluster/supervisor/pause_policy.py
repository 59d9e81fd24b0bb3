"""Decide, without I/O, when a cluster has been idle for long enough to pause."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from aurora_mysql.cluster.state.auto_pause import Activity

_MIN_INTERVAL_S, _MAX_INTERVAL_S = 0.25, 5.0


@dataclass(slots=True)
class IdleTimer:
    """Measures the time since a client was last connected. Other reasons delay a pause, but don't restart the timer."""

    active_s: float
    #: No pause is due before this time.
    delayed_until_s: float = 0.0
    _counts: Mapping[str, tuple[int, int]] | None = None

    def observe(self, activities: Mapping[str, Activity], now_s: float) -> list[str]:
        """Record the processes' reports, by name, and return their reasons against a pause."""
        counts = {name: (one["connections"], one["opened"]) for name, one in activities.items()}
        has_clients = any(one["connections"] for one in activities.values())
        # The counts also reveal a client that came and went between two reports.
        if has_clients or counts != self._counts:
            self.active_s, self._counts = now_s, counts
        reasons = sorted({reason for one in activities.values() for reason in one["reasons"]})
        return ["clients are connected", *reasons] if has_clients else reasons

    def is_due(self, delay_s: float, now_s: float) -> bool:
        return now_s - self.active_s >= delay_s and now_s >= self.delayed_until_s


def choose_interval_s(delay_s: float) -> float:
    """Return the time between two observations."""
    return min(max(delay_s / 4, _MIN_INTERVAL_S), _MAX_INTERVAL_S)
