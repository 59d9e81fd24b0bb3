"""Builds the table changes of a redo record, each with a bounded number of rows."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import Rows
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.redo.column_rows import ColumnRows, ColumnsBefore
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


def measure_columns(change: TableChange) -> int:
    """Return the memory of a bulk change's Arrow columns, with its before-images."""
    before = () if change.before is None else (change.before.upserts, change.before.deletes)
    parts = (change.upserts, change.deletes, *before)
    return sum([part.table.nbytes for part in parts if isinstance(part, ColumnRows | ColumnsBefore)])


def split_change(change: TableChange, count: int) -> tuple[TableChange, TableChange]:
    """Return the first `count` rows of a change, counting its deletions first, and the other rows."""
    before, upserts = change.before, max(count - len(change.deletes), 0)
    assert before is not None, "a transaction's changes have their before-images"
    first, rest = (
        TableChange(
            change.table_id,
            change.upserts[written],
            change.deletes[deleted],
            RowsBefore(None if before.upserts is None else before.upserts[written], before.deletes[deleted]),
        )
        for written, deleted in ((slice(upserts), slice(count)), (slice(upserts, None), slice(count, None)))
    )
    return first, rest


def parts_of(rows: ColumnRows) -> Iterator[ColumnRows]:
    """Yield `rows` in parts that fit one change."""
    for start in range(0, len(rows), CHANGE_ROWS):
        part = rows[start : start + CHANGE_ROWS]
        assert isinstance(part, ColumnRows)
        yield part
