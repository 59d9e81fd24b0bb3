"""Tell a query how its caller reads it, so that it calls functions and locks rows only for the rows that are read."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import NamedTuple


class LateParameter(NamedTuple):
    """A write must `compute` its last parameter before an expression first reads one of the WITH queries `readers`."""

    readers: frozenset[str]
    compute: Callable[[], Awaitable[str]]


@dataclass(slots=True)
class Demand:
    """The caller of the query with the text `sql` shares this object with the query's plan.

    Attributes:
        max_rows: unless it is 0, the caller never reads more rows.
        is_stepwise: the caller is a cursor, which asks for some rows at a time.
        is_deferred: the plan has accepted that. Its stream reads no rows from the engine until it is asked for a batch,
            so other statements may run in between.
        next_rows: unless it is 0, the next batch of a deferred stream may have this many rows at most.
        catalog_source: the mirror database whose catalogs a deferred query of code reads, if it reads any.
        late_parameter: set for an INSERT whose ON CONFLICT clause alone reads a WITH query with effects.
    """

    sql: str = ""
    max_rows: int = 0
    is_stepwise: bool = False
    is_deferred: bool = False
    next_rows: int = 0
    catalog_source: object = None
    late_parameter: LateParameter | None = None

    def limit(self, count: int | None) -> int | None:
        """Return the most rows that are read of a query whose LIMIT is `count`."""
        if not self.max_rows:
            return count
        return self.max_rows if count is None else min(count, self.max_rows)
