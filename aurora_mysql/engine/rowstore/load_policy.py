"""Decides when a table is worth loading into the row store, and when it is no longer worth maintaining there."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto

from aurora_mysql.catalog.model import Table

#: A statement waits for the load of a table of up to this size. DuckDB serves a larger one meanwhile.
SMALL_TABLE_ROWS = 10_000
#: A table of this size is always in the store if it has an index, because DuckDB keeps no index for it.
LARGE_TABLE_ROWS = 100_000
#: Another table is loaded after one search for every so many rows, so a stray query never starts a long load.
_ROWS_PER_MISS = 10_000
_MAX_MISSES = 200
_FIRST_RETRY_S, _MAX_RETRY_S = 10.0, 3600.0
#: A table leaves the store after this long without a search.
_MAX_UNUSED_S = 7 * 86_400.0


class Coverage(Enum):
    """Says whether DuckDB can do without a table's indexes."""

    #: The table stays in the row store, which serves all its lookups.
    SERVED = auto()
    #: The table is about to be loaded, or is being loaded.
    PENDING = auto()
    #: The table is small or has no index, or the row store can't hold it.
    NONE = auto()


def must_stay(table: Table, rows: int) -> bool:
    """Return True if a table of this size belongs in the store, whether or not statements search it."""
    return rows >= LARGE_TABLE_ROWS and bool(table.indexes)


@dataclass(slots=True)
class LoadPolicy:
    """Tracks the demand for one table. `rows` is an estimate, and 0 until the table has been counted."""

    rows: int = 0
    #: The searches that the store could not serve, and those that it served before the table last left it.
    misses: int = 0
    #: The table has been seen with a size for which :func:`must_stay` holds.
    is_permanent: bool = False
    #: The last load has failed, or the table has had to leave the store since.
    has_failed: bool = False
    _hits_at_load: int = 0
    #: The number of hits, and since when it has not changed.
    _last_use: tuple[int, float] | None = None
    _retry_at_s: float = 0.0
    _retry_delay_s: float = _FIRST_RETRY_S

    @property
    def is_small(self) -> bool:
        return self.rows <= SMALL_TABLE_ROWS

    @property
    def is_wanted(self) -> bool:
        return self.is_permanent or self.misses > min(self.rows // _ROWS_PER_MISS, _MAX_MISSES)

    def want(self) -> None:
        self.misses = max(self.misses, _MAX_MISSES + 1)

    def should_load(self, now_s: float) -> bool:
        return (self.is_small or self.is_wanted) and not self.is_suspended(now_s)

    def is_suspended(self, now_s: float) -> bool:
        return now_s < self._retry_at_s

    def end_suspension(self) -> None:
        self._retry_at_s = 0.0

    def record_load(self, hits: int) -> None:
        """Start counting afresh. `hits` is the number of reads that the row store has served so far."""
        self.misses, self.has_failed, self._hits_at_load, self._last_use = 0, False, hits, None

    def check_unused(self, hits: int, now_s: float) -> bool:
        """Return True if no call for a long time has seen another number of `hits`."""
        if self._last_use is None or self._last_use[0] != hits:
            self._last_use = hits, now_s
        return not self.is_permanent and now_s - self._last_use[1] > _MAX_UNUSED_S

    def record_unload(self, hits: int) -> None:
        """Let the searches since the load count towards the next one."""
        self.misses += hits - self._hits_at_load
        self.rows, self._hits_at_load = 0, hits

    def record_failure(self, now_s: float) -> None:
        self.misses, self.has_failed = 0, True
        self._retry_at_s = now_s + self._retry_delay_s
        self._retry_delay_s = min(4 * self._retry_delay_s, _MAX_RETRY_S)
