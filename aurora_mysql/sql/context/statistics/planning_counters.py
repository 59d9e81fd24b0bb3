"""Counts the plans that an instance builds for queries and row writes."""

from __future__ import annotations

import time
from collections.abc import Callable
from dataclasses import dataclass, field


@dataclass(slots=True)
class _Totals:
    plans: int = 0
    cpu_time_ns: int = 0


@dataclass(slots=True)
class PlanningCounters:
    """The event loop and the planning threads update these. A plan that fails counts only with its time."""

    foreground: _Totals = field(default_factory=_Totals)
    background: _Totals = field(default_factory=_Totals)
    #: Returns the number of shapes that still have to be planned in the background.
    count_pending: Callable[[], int] = lambda: 0
    get_cache_bytes: Callable[[], int] = lambda: 0

    def measure[Plan](self, build: Callable[[], Plan], *, is_background: bool) -> Plan:
        """Build a plan on this thread, and count it."""
        totals = self.background if is_background else self.foreground
        began_ns = time.thread_time_ns()
        try:
            plan = build()
            totals.plans += 1
            return plan
        finally:
            spent_ns = time.thread_time_ns() - began_ns
            totals.cpu_time_ns += spent_ns

    def list_status(self) -> dict[str, int]:
        return {
            "Aurora_plans_built": self.foreground.plans,
            "Aurora_plans_cpu_time_us": self.foreground.cpu_time_ns // 1000,
            "Aurora_plans_background_built": self.background.plans,
            "Aurora_plans_background_cpu_time_us": self.background.cpu_time_ns // 1000,
            "Aurora_plans_pending": self.count_pending(),
            "Aurora_plans_cache_bytes": self.get_cache_bytes(),
        }
