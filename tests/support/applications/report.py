"""Compute and format the figures of each phase."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from statistics import geometric_mean
from typing import NamedTuple

from tests.support.applications.answers import Difference
from tests.support.applications.phases import PHASES
from tests.support.applications.protocol import WITHOUT_RESPONSE
from tests.support.applications.recorder import Event
from tests.support.applications.shapes import count_planned_shapes, normalize

_HEADINGS = ("ratio", "CPU ms", "deferred ms", "mean ms", "median ms", "p99 ms", "planning", "plans/shapes")
_WIDTHS = (5, 13, 11, 13, 11, 13, 8, 15)


class Usage(NamedTuple):
    cpu_s: float = 0.0
    elapsed_s: float = 0.0

    def subtract(self, earlier: Usage) -> Usage:
        return Usage(self.cpu_s - earlier.cpu_s, self.elapsed_s - earlier.elapsed_s)


@dataclass
class Cost:
    """Holds the time that one server spent during one phase, and afterwards on its deferred work."""

    during: Usage = field(default_factory=Usage)
    afterwards: Usage = field(default_factory=Usage)
    idle_rate: float = 0.0
    event_cpu_s: list[float] = field(default_factory=list)
    latencies_s: list[float] = field(default_factory=list)
    plan_count: int | None = None
    planning_s: float | None = None

    @property
    def deferred_s(self) -> float:
        return max(0.0, self.afterwards.cpu_s - self.idle_rate * self.afterwards.elapsed_s)

    @property
    def cpu_s(self) -> float:
        """The CPU time above the idle rate, including the deferred work."""
        return self.during.cpu_s - self.idle_rate * self.during.elapsed_s + self.deferred_s


@dataclass
class PhaseResult:
    application: str
    phase: str
    events: list[Event]
    us: Cost
    peer: Cost
    differences: list[tuple[Event, Difference]] = field(default_factory=list)


@dataclass
class Summary:
    """The figures of one phase. Each list has the cluster's figure and then MySQL's. None means not measurable."""

    application: str
    phase: str
    ratio: float | None
    cpu_ms: list[float]
    deferred_ms: list[float]
    idle_rate: list[float]
    mean_latency_ms: list[float]
    median_latency_ms: list[float]
    p99_latency_ms: list[float]
    planning_share: float | None
    plan_count: int | None
    shape_count: int


def summarize(result: PhaseResult) -> Summary:
    us = result.us
    costs = (us, result.peer)
    answered = [position for position, event in enumerate(result.events) if event.command not in WITHOUT_RESPONSE]
    latencies_ms = [sorted(cost.latencies_s[position] * 1e3 for position in answered) for cost in costs]
    is_above_idle = all(cost.cpu_s > 0 for cost in costs)
    return Summary(
        result.application,
        result.phase,
        ratio=result.peer.cpu_s / us.cpu_s if is_above_idle else None,
        cpu_ms=[cost.cpu_s * 1e3 for cost in costs],
        deferred_ms=[cost.deferred_s * 1e3 for cost in costs],
        idle_rate=[cost.idle_rate for cost in costs],
        mean_latency_ms=[sum(values) / len(values) for values in latencies_ms],
        median_latency_ms=[values[len(values) // 2] for values in latencies_ms],
        p99_latency_ms=[values[math.ceil(0.99 * len(values)) - 1] for values in latencies_ms],
        planning_share=us.planning_s / us.cpu_s if is_above_idle and us.planning_s is not None else None,
        plan_count=us.plan_count,
        shape_count=count_planned_shapes(result.events),
    )


def format_phases(summaries: Sequence[Summary]) -> Iterator[str]:
    """Yield the lines of one table for each phase."""
    yield "A ratio is MySQL's CPU time divided by the cluster's. Pairs are the cluster / MySQL.\n"
    for phase, title in PHASES.items():
        if not (selected := [summary for summary in summaries if summary.phase == phase]):
            continue
        yield title
        yield _format_row("", _HEADINGS)
        for summary in selected:
            yield _format_row(summary.application, list(_format_cells(summary)))
        ratios = [summary.ratio for summary in selected]
        yield _format_row("geometric mean", ["-" if None in ratios else f"{geometric_mean(ratios):.2f}"]) + "\n"


def _format_cells(summary: Summary) -> Iterator[str]:
    yield "-" if summary.ratio is None else f"{summary.ratio:.2f}"
    for pair in (summary.cpu_ms, summary.deferred_ms):
        yield "{:.0f} / {:.0f}".format(*pair)
    for pair in (summary.mean_latency_ms, summary.median_latency_ms, summary.p99_latency_ms):
        yield "{:.2f} / {:.2f}".format(*pair)
    yield "-" if summary.planning_share is None else f"{summary.planning_share:.1%}"
    plans = summary.plan_count
    yield "-" if plans is None else f"{plans}/{summary.shape_count} = {plans / summary.shape_count:.0%}"


def _format_row(label: str, cells: Sequence[str]) -> str:
    return "  ".join([label.ljust(14), *map(str.rjust, cells, _WIDTHS, strict=False)])


def format_differences(results: Sequence[PhaseResult], limit: int) -> Iterator[str]:
    """Yield an example for up to `limit` shapes whose answers differ, failures first, and then the totals."""
    found = [(result, *pair) for result in results for pair in result.differences]
    examples: dict[str, str] = {}
    for result, event, difference in sorted(found, key=lambda entry: not entry[2].is_failure):
        sql = " ".join(event.sql.split())
        shortened = sql if len(sql) <= 400 else f"{sql[:100]} ... {sql[-300:]}"
        line = f"{result.application}, {result.phase}: {difference.description}: {shortened}"
        examples.setdefault(normalize(event), line)
    yield from list(examples.values())[:limit]
    failures = sum(difference.is_failure for *_, difference in found)
    total = sum(len(result.events) for result in results)
    yield f"Of {total} commands, {failures} differed in their outcome, and {len(found) - failures} in their values."
