"""The rows that one statement reads, whatever it or the code that it calls writes meanwhile."""

from __future__ import annotations

from array import array
from bisect import bisect_right
from enum import Enum, auto

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.rows.own_rows import OwnRows
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.util.lsn import ZERO_LSN

#: A view remembers this many rows. For further ones, `find_writer` knows only the last write.
MAX_CHANGED_ROWS = 100_000


class Writer(Enum):
    #: The view's own statement, or one of its parts.
    STATEMENT = auto()
    #: A statement with a view of its own, such as one of a trigger.
    NESTED = auto()


class StatementView:
    """Shows the commits up to `lsn`, and the transaction's writes before `position`. The caller must close it.

    If the transaction has a read view, the statement shares its `id` and `lsn`. Otherwise only :meth:`pin` gives it a
    read view of its own. Without one, `lsn` is 0 and each read sees the newest commit.
    """

    __slots__ = ("_changed", "_mark", "_nested_bounds", "_users", "id", "lsn", "position", "tx")

    def __init__(self, tx: Transaction) -> None:
        self.tx, self._users = tx, 1
        self._mark: object = tx.statement_mark()
        self.position = tx.handle.write_position
        #: The start and the end of each range of positions that nested statements have written, in ascending order.
        self._nested_bounds = array("Q")
        self._changed: set[tuple[int, Row]] = set()
        self.id, self.lsn = tx.id, tx.snapshot_lsn if tx.keeps_view else ZERO_LSN

    def pin(self) -> None:
        """Keep the newest commit for all later reads, unless the view has a commit."""
        tx = self.tx
        if not self.lsn and not self.is_pinned and not tx.keeps_view:
            tx.engine.collector.collect()
            self.id, self.lsn = tx.handle.open_statement_view()
            tx.ctx.seen_lsn = max(tx.ctx.seen_lsn, self.lsn)

    @property
    def is_pinned(self) -> bool:
        """True if the view has a commit of its own."""
        return self.id != self.tx.id

    @property
    def has_later_writes(self) -> bool:
        return self.tx.handle.write_position > self.position

    def own_rows(self, table: Table) -> OwnRows:
        """Return the transaction's uncommitted rows of `table` that the view shows."""
        return OwnRows(self.tx.handle, self.tx.engine.keys_of(table), self.position)

    def find_writer(self, table: Table, row: Row) -> Writer | None:
        """Return who has written or deleted the key of `row` after the view was opened, if anybody has.

        That is the statement if it has recorded its change, and otherwise the last writer.
        """
        if not self.has_later_writes:
            return None
        own = self.tx.own_rows(table)
        if (position := own.native.find_write_from(key := own.keys.row_key(row), self.position)) is None:
            return None
        is_nested = bisect_right(self._nested_bounds, position) % 2 and (table.id, key) not in self._changed
        return Writer.NESTED if is_nested else Writer.STATEMENT

    def has_newer_version(self, table: Table, row: Row) -> bool:
        """Return True if another transaction is known to have written `row` after :meth:`pin`, with whatever values."""
        keys = self.tx.engine.keys_of(table)
        return self.tx.handle.is_written_since(self.id, table.id, keys.row_key(row), keys.number_kinds)

    def record_change(self, table: Table, row: Row) -> None:
        """Note that the statement has changed or deleted a row, which it may find again after nested writes."""
        if len(self._changed) < MAX_CHANGED_ROWS:
            self._changed.add((table.id, self.tx.engine.keys_of(table).row_key(row)))

    def record_nested_writes(self, start: int) -> None:
        """Note that a nested statement has made the writes from the position `start` on."""
        bounds, end = self._nested_bounds, self.tx.handle.write_position
        while bounds and bounds[-1] >= start:
            bounds.pop()
            start = min(start, bounds.pop())
        if start < end:
            bounds.extend((start, end))

    def hold(self) -> StatementView:
        """Keep the view open for one more call of :meth:`close`."""
        self._users += 1
        return self

    def close(self) -> None:
        """End the view, unless it is still held. The caller's queries must have ended."""
        self._users -= 1
        if not self._users:
            self._mark = None
            if self.is_pinned:
                self.tx.handle.end_statement_view(self.id)
                self.tx.engine.read_views.release_ended((self.id,))
