"""Compute the ratios of benchmarks, and format their figures as Markdown."""

from __future__ import annotations

import math
from collections.abc import Iterable, Sequence
from statistics import geometric_mean, median
from typing import NamedTuple

CPU_TIME = "CPU time"
RATE = "Throughput"
ELAPSED = "Elapsed time"


class Comparison(NamedTuple):
    """Holds one workload's ratio in each round. Above 1, the cluster is faster than MySQL."""

    workload: str
    measure: str
    ratios: Sequence[float]

    @property
    def ratio(self) -> float:
        return median(self.ratios)


def divide_rounds(dividends: Sequence[float], divisors: Sequence[float]) -> list[float]:
    """Return each round's ratio. Both of its figures were measured at about the same time."""
    return [a / b for a, b in zip(dividends, divisors, strict=True)]


def average_rounds(comparisons: Iterable[Comparison]) -> list[float]:
    """Return the geometric mean of the workloads in each round."""
    return [geometric_mean(ratios) for ratios in zip(*(one.ratios for one in comparisons), strict=True)]


def format_number(value: float, digits: int = 3) -> str:
    """Round to `digits` significant digits, but keep all digits before the point."""
    if not value:
        return "0"
    exponent = math.floor(math.log10(float(f"{value:.{digits}g}")))
    return f"{value:,.{max(0, digits - 1 - exponent)}f}"


def format_ratio(ratio: float) -> str:
    return format_number(ratio, 2)


def format_range(values: Sequence[float]) -> str:
    return f"{format_number(min(values), 2)} to {format_number(max(values), 2)}"


def format_rounds(values: Sequence[float]) -> str:
    """Format the median, with the range if there are several rounds."""
    return format_number(median(values), 2) + (f" ({format_range(values)})" if len(values) > 1 else "")


def format_table(headings: Sequence[str], rows: Iterable[Sequence[str]], *, text_columns: int = 1) -> str:
    """Format a table whose columns after the first `text_columns` have numbers."""
    rule = "|" + "---|" * text_columns + "--:|" * (len(headings) - text_columns)
    heading, *lines = (f"| {' | '.join(cells)} |" for cells in (headings, *rows))
    return "\n".join((heading, rule, *lines))
