"""Decides when a table is worth loading into the row store, and when it is no longer worth maintaining there."""

from __future__ import annotations

from dataclasses import dataclass

#: A statement waits for the load of a table of up to this size. DuckDB serves a larger one meanwhile.
SMALL_TABLE_ROWS = 10_000
#: A larger table is loaded after one missed search for every so many rows, so a stray query never starts a long load.
_ROWS_PER_MISS = 10_000
_MAX_MISSES = 200
_FIRST_RETRY_S, _MAX_RETRY_S = 10.0, 3600.0


@dataclass(slots=True)
class LoadPolicy:
    """Tracks the demand for one table. `rows` is an estimate, and 0 until the table has been counted."""

    rows: int = 0
    misses: int = 0
    #: The rows of bulk changes since the table was last read from the row store.
    unread_rows: int = 0
    _hits: int = 0
    _retry_at_s: float = 0.0
    _retry_delay_s: float = _FIRST_RETRY_S

    @property
    def is_small(self) -> bool:
        return self.rows <= SMALL_TABLE_ROWS

    def should_load(self, now_s: float) -> bool:
        is_wanted = self.is_small or self.misses > min(self.rows // _ROWS_PER_MISS, _MAX_MISSES)
        return is_wanted and now_s >= self._retry_at_s

    def record_bulk_change(self, rows: int, hits: int) -> None:
        """Count the rows of a bulk change. `hits` is the number of reads that the row store has served so far."""
        self.unread_rows = rows + (self.unread_rows if hits == self._hits else 0)
        self._hits = hits

    def should_unload(self) -> bool:
        """Return True if applying bulk changes has cost about as much as a new load would."""
        return self.unread_rows > max(self.rows // 4, SMALL_TABLE_ROWS)

    def reset(self) -> None:
        self.rows = self.misses = self.unread_rows = 0

    def record_failure(self, now_s: float) -> None:
        self._retry_at_s = now_s + self._retry_delay_s
        self._retry_delay_s = min(4 * self._retry_delay_s, _MAX_RETRY_S)
