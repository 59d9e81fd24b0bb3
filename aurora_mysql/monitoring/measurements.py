"""Reduce an instance's metric families to the plain numbers that the control request `measure` returns."""

from __future__ import annotations

from collections.abc import Iterable

from aurora_mysql.monitoring.families import Family

_PREFIX = "aurora_mysql_"


def flatten_families(families: Iterable[Family]) -> dict[str, float]:
    """Return the values by their Prometheus name without the common prefix.

    The label `kind` or `wait` is appended after a colon, as in "statements_total:select". A histogram yields
    "NAME_sum" and "NAME_count". Families with other labels are left out.
    """
    values: dict[str, float] = {}
    for family in families:
        if family.labels not in ((), ("kind",), ("wait",)):
            continue
        name = family.name.removeprefix(_PREFIX)
        for labels, value in family.samples.items():
            values[":".join((name, *labels))] = float(value)
        for labels, durations in family.durations.items():
            values[":".join((f"{name}_sum", *labels))] = durations.sum_s
            values[":".join((f"{name}_count", *labels))] = durations.cumulative()[-1]
    return values
