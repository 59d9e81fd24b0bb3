"""Statement counters (MySQL's ``Com_...`` variables) and latencies by kind of statement."""

from __future__ import annotations

from collections.abc import Mapping
from time import perf_counter
from typing import get_args

from aurora_mysql.sql.parse.statement_kinds import BY_KEYWORD, UNKNOWN_COUNTER, Group
from aurora_mysql.util.histogram import DurationHistogram

KINDS = get_args(Group)
_COUNTERS = {keyword: kind.counter or f"Com_{keyword.lower()}" for keyword, kind in BY_KEYWORD.items()}
COUNTER_NAMES = frozenset(_COUNTERS.values()) - {UNKNOWN_COUNTER}
_KIND_OF = {_COUNTERS[keyword]: kind.group for keyword, kind in BY_KEYWORD.items()}


def counter_of(keyword: str) -> str:
    """Return the status variable that counts statements starting with `keyword` (upper case)."""
    return _COUNTERS.get(keyword, UNKNOWN_COUNTER)


def kind_of(counter: str) -> str:
    """Return the entry of :data:`KINDS` that the status variable `counter` belongs to."""
    return _KIND_OF.get(counter, "other")


class StatementTimes:
    """Statement latencies, from arrival in the SQL layer until there is a result, excluding row streaming."""

    __slots__ = ("by_kind",)

    def __init__(self) -> None:
        self.by_kind: Mapping[str, DurationHistogram] = {kind: DurationHistogram() for kind in KINDS}

    def record(self, counter: str, began_s: float) -> None:
        """Record the latency of a statement that has run in Python."""
        self.by_kind[kind_of(counter)].add(perf_counter() - began_s)
