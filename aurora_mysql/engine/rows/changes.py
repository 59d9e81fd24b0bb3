"""Builds the table changes of a redo record, each with a bounded number of rows."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import Rows
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.redo.record import Row, RowsBefore, TableChange

#: The largest number of rows in one change.
CHANGE_ROWS = 50_000


def build_change(
    keys: TableKeys, upserts: Rows, old_values: Rows | None, deleted: Rows, transactions: bytes | None = None
) -> TableChange:
    """Return the change for a result of `TableWrites.list_net_changes`."""
    deletes = keys.key_columns.select(deleted) if deleted else deleted
    return TableChange(keys.table.id, upserts, deletes, RowsBefore(old_values, deleted), transactions)


def insertion(table: Table, rows: Sequence[Row]) -> list[TableChange]:
    """Return the changes that insert `rows`, whose keys are new."""
    starts = range(0, len(rows), CHANGE_ROWS)
    return [TableChange(table.id, rows[start : start + CHANGE_ROWS], (), RowsBefore()) for start in starts]


def deletion(table: Table, rows: Sequence[Row]) -> list[TableChange]:
    """Return the changes that delete the existing `rows`."""
    keys, width = TableKeys(table), len(table.columns)
    parts = (rows[start : start + CHANGE_ROWS] for start in range(0, len(rows), CHANGE_ROWS))
    return [build_change(keys, Rows(()), None, Rows(row[:width] for row in part)) for part in parts]
