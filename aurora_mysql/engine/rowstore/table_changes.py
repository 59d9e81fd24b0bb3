"""Remembers when each table's rows and definition last changed."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable

from aurora_mysql.util.lsn import ZERO_LSN, Lsn


class TableChanges:
    """Belongs to the event loop. An LSN of 0 means that there was no such change since the instance started.

    The methods that report changed rows call `collect` first.
    """

    def __init__(self, get_horizon_lsn: Callable[[], Lsn], collect: Callable[[], Lsn]) -> None:
        self._collect = collect
        self._get_horizon_lsn = get_horizon_lsn
        self._last_lsn: dict[int, Lsn] = {}
        self._changed_rows: Counter[int] = Counter()
        self._defined_lsn: dict[int, Lsn] = {}
        #: The LSN and id of dropped tables that a read view may still ask about.
        self._dropped: deque[tuple[Lsn, int]] = deque()
        #: The LSN of the last schema change that is in the catalog.
        self.schema_lsn = ZERO_LSN

    def record_rows(self, table_id: int, lsn: Lsn, count: int) -> None:
        self._last_lsn[table_id] = lsn
        self._changed_rows[table_id] += count

    def record_definition(self, table_id: int, lsn: Lsn) -> None:
        self._defined_lsn[table_id] = lsn

    def record_drop(self, table_id: int, lsn: Lsn) -> None:
        """Record that the commit `lsn` dropped a table, and forget the tables dropped before every read view."""
        horizon_lsn = self._get_horizon_lsn()
        while self._dropped and self._dropped[0][0] <= horizon_lsn:
            _, dropped = self._dropped.popleft()
            self._last_lsn.pop(dropped, None)
            self._changed_rows.pop(dropped, None)
            self._defined_lsn.pop(dropped, None)
        self._dropped.append((lsn, table_id))

    def last_lsn(self, table_id: int) -> Lsn:
        """Return the LSN of the last commit that changed the table's rows."""
        self._collect()
        return self._last_lsn.get(table_id, ZERO_LSN)

    def get_changed_rows(self, table_id: int) -> int:
        """Return how many rows of the table were written or deleted since the instance started."""
        self._collect()
        return self._changed_rows[table_id]

    def defined_lsn(self, table_id: int) -> Lsn:
        """Return the LSN of the table's last schema change."""
        return self._defined_lsn.get(table_id, ZERO_LSN)

    def changed_since(self, lsn: Lsn) -> frozenset[int]:
        """Return the ids of the tables whose rows or definitions have changed after `lsn`."""
        self._collect()
        changes = [*self._last_lsn.items(), *self._defined_lsn.items()]
        return frozenset([table_id for table_id, changed_lsn in changes if changed_lsn > lsn])

    def changed_lsn(self, table_id: int) -> Lsn:
        """Return an LSN after which neither the table's rows nor its definition have changed."""
        return max(self.last_lsn(table_id), self.schema_lsn)
