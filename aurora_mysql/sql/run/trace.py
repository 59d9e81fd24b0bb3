"""Finds out for EXPLAIN which plans a program chooses for its values, and what their loops read."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.core._native import Execution
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.plan.joins import AccessPlanner, CompiledPlans, Loop

#: Without ANALYZE, the program runs for a few milliseconds, which is enough to make its choices.
_SAMPLE_WORK = 400_000


@dataclass(frozen=True, slots=True)
class LoopTrace:
    """A loop has run `seeks` times and read `rows`, of which `matches` passed its filters.

    Its ranges have an `estimate` of entries on average, or more if that `is_lower_bound`.
    """

    seeks: int
    rows: int
    matches: int
    estimate: int | None
    is_lower_bound: bool


class Trace:
    """Follows one execution. Create it before the program is compiled, and pass `observe` to the runner."""

    def __init__(self, planner: AccessPlanner, context: RowContext, *, is_complete: bool) -> None:
        self.planner = planner
        self.context = context
        self.is_complete = is_complete
        self._compiled = planner.compiled = CompiledPlans()
        self._execution: Execution | None = None
        self.loops: dict[Loop, LoopTrace] = {}
        #: The rows that all loops have read, including those of abandoned plans.
        self.rows_read = 0

    def observe(self, execution: Execution) -> None:
        self._execution = execution
        execution.start_trace()
        if not self.is_complete:
            execution.set_work_limit(_SAMPLE_WORK)

    @property
    def prefers_duckdb(self) -> bool:
        """The execution has estimated that DuckDB is faster."""
        return self._execution is not None and self._execution.prefers_duckdb

    def finish(self) -> None:
        """Make the planner return the plans that have run, and fill `loops`."""
        labels, cursors = ([], []) if self._execution is None else self._execution.read_trace()
        for wanted in (None, *labels):
            for plan in (plan for plan, label in self._compiled.plans if label == wanted):
                self.planner.adopt(plan)
        for cursor, (search, seeks, rows, matches, probed, is_lower_bound) in enumerate(cursors):
            self.rows_read += rows
            if seeks and (loop := self._compiled.loops.get(cursor)) is not None and loop not in self.loops:
                loop.search = loop.searches[search]
                estimate = max(1, round(sum(probed) / len(probed))) if probed else None
                self.loops[loop] = LoopTrace(seeks, rows, matches, estimate, is_lower_bound)
