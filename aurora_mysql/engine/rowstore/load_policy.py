"""Decides when a table is worth loading into the row store, and when it is no longer worth maintaining there."""

from __future__ import annotations

from dataclasses import dataclass

from aurora_mysql.catalog.model import Table
from aurora_mysql.redo.record import Commit

#: A statement waits for the load of a table of up to this size. DuckDB serves a larger one meanwhile.
SMALL_TABLE_ROWS = 10_000
#: A larger table is loaded after one search for every so many rows, so a stray query never starts a long load.
_ROWS_PER_MISS = 10_000
_MAX_MISSES = 200
_FIRST_RETRY_S, _MAX_RETRY_S = 10.0, 3600.0
#: Unless a statement needs it, a table is loaded only when it has had no bulk change for this long.
_QUIET_S = 1.0
#: A table leaves the store after this long without a search.
_MAX_UNUSED_S = 7 * 86_400.0
#: The same, for a table that is in the store only because it was filled like a dump.
_MAX_PROVISIONAL_S = 600.0
#: The largest commit that may be one INSERT statement of a dump.
_MAX_DUMP_ROWS = 50_000


def is_like_dump(table: Table, commit: Commit) -> bool:
    """Return True if a bulk commit may be one of many that fill a table which an application is about to search.

    A later load would take seconds for every million rows. Tables for analytics rarely have counters or indexes.
    """
    has_lookups = table.auto_increment_column is not None or any(one is not table.key_index for one in table.indexes)
    changes = [change for change in commit.changes if change.table_id == table.id]
    inserts = all(not one.deletes and one.before is not None and one.before.upserts is None for one in changes)
    return has_lookups and inserts and sum(len(change.upserts) for change in changes) <= _MAX_DUMP_ROWS


@dataclass(slots=True)
class LoadPolicy:
    """Tracks the demand for one table. `rows` is an estimate, and 0 until the table has been counted."""

    rows: int = 0
    #: The searches that the store could not serve, and those that it served before the table last left it.
    misses: int = 0
    #: The rows of bulk changes since the table was last read from the row store.
    unread_rows: int = 0
    #: The rows that commits like those of a dump have inserted since the table last left the store.
    _dumped_rows: int = 0
    _hits: int = 0
    _hits_at_load: int = 0
    _bulk_at_s: float = 0.0
    #: The number of hits, and since when it has not changed.
    _last_use: tuple[int, float] | None = None
    _retry_at_s: float = 0.0
    _retry_delay_s: float = _FIRST_RETRY_S

    @property
    def is_small(self) -> bool:
        return self.rows <= SMALL_TABLE_ROWS

    @property
    def is_wanted(self) -> bool:
        return self.misses > min(self.rows // _ROWS_PER_MISS, _MAX_MISSES)

    def want(self) -> None:
        self.misses = max(self.misses, _MAX_MISSES + 1)

    def should_load(self, now_s: float) -> bool:
        return (self.is_small or self.is_wanted or self.is_being_filled) and not self.is_suspended(now_s)

    @property
    def is_being_filled(self) -> bool:
        return self._dumped_rows > max(self.rows // 2, SMALL_TABLE_ROWS)

    def is_provisional(self, hits: int) -> bool:
        """Return True if the table was filled like a dump and has hardly been searched, so it may only be scanned."""
        return self.is_being_filled and self.misses + hits - self._hits_at_load <= _MAX_MISSES

    def is_suspended(self, now_s: float) -> bool:
        return now_s < self._retry_at_s

    def is_quiet(self, now_s: float) -> bool:
        return now_s >= self._bulk_at_s + _QUIET_S

    def record_load(self, hits: int) -> None:
        """Start counting afresh. `hits` is the number of reads that the row store has served so far."""
        self.misses, self.unread_rows, self._hits_at_load, self._last_use = 0, 0, hits, None

    def record_bulk_change(self, rows: int, hits: int, now_s: float) -> None:
        self.unread_rows = rows + (self.unread_rows if hits == self._hits else 0)
        self._hits, self._bulk_at_s = hits, now_s

    def record_dump(self, rows: int, now_s: float) -> None:
        self._dumped_rows += rows
        self._bulk_at_s, self._last_use = now_s, None

    def should_unload(self, rows: int) -> bool:
        """Return True if applying bulk changes to a table of `rows` has cost about as much as a new load would."""
        return self.unread_rows > max(rows // 4, SMALL_TABLE_ROWS)

    def check_unused(self, hits: int, now_s: float) -> bool:
        """Return True if no call for a long time has seen another number of `hits`."""
        if self._last_use is None or self._last_use[0] != hits:
            self._last_use = hits, now_s
        return now_s - self._last_use[1] > (_MAX_PROVISIONAL_S if self.is_provisional(hits) else _MAX_UNUSED_S)

    def record_unload(self, hits: int) -> None:
        """Let the searches since the load count towards the next one."""
        self.misses += hits - self._hits_at_load
        self.rows, self.unread_rows, self._dumped_rows, self._hits_at_load = 0, 0, 0, hits

    def record_failure(self, now_s: float) -> None:
        self.misses = 0
        self._retry_at_s = now_s + self._retry_delay_s
        self._retry_delay_s = min(4 * self._retry_delay_s, _MAX_RETRY_S)
