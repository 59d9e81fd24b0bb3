"""Passes the changes of the redo to a table of the native store."""

from __future__ import annotations

from collections.abc import Generator, Iterable, Iterator
from contextlib import closing
from functools import partial

from aurora_mysql.core._native import Records, Rows, RunView, Store, Table, UnstorableError
from aurora_mysql.engine.rowstore.key_ranges import FULL_SCAN
from aurora_mysql.engine.rowstore.layout import Batch, StoreLayout
from aurora_mysql.engine.rowstore.store_file import NEWEST, StoreFile
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import Row, RowsBefore, TableChange
from aurora_mysql.redo.spilled_changes import load_change
from aurora_mysql.util.lsn import ZERO_LSN, Lsn


def split_changes(changes: list[TableChange], rows: int) -> Iterator[TableChange]:
    """Yield parts with up to `rows` upserts and as many deletes."""
    for change in map(load_change, changes):
        for start in range(0, max(len(change.upserts), len(change.deletes)), rows):
            part, before = slice(start, start + rows), change.before
            if before is not None:
                before = RowsBefore(None if before.upserts is None else before.upserts[part], before.deletes[part])
            yield TableChange(change.table_id, change.upserts[part], change.deletes[part], before)


def apply_change(native: Table, layout: StoreLayout, lsn: Lsn, change: TableChange, horizon_lsn: Lsn) -> None:
    """Add a change to the memtable."""
    deleted, rows, batches = _convert_rows(layout, change)
    native.apply(deleted, rows, lsn, horizon_lsn, batches, _convert_before(native, layout, change))


def collect_change(native: Table, layout: StoreLayout, records: Records, change: TableChange) -> None:
    """Add a change to the records of a large commit."""
    native.collect(records, *_convert_rows(layout, change), _convert_before(native, layout, change))


def copy_rows(file: StoreFile, store: Store, source: Table, target: Table, layout: StoreLayout) -> Generator[bool]:
    """Copy all rows into an empty table with `layout`, in steps. Neither table may get a commit meanwhile.

    Raises:
        UnstorableError: some rows have the same primary key in `layout`.
    """
    records, missing_rows = Records(), 0
    write = partial(target.ingest, records, ZERO_LSN, ZERO_LSN)
    for rows in _scan_rows(source):
        missing_rows += len(rows)
        target.collect(records, (), layout.derived_values.extend(rows), [])
        if records.size_bytes >= file.flush_bytes:
            file.write_commits(store, write)
        yield True
    file.write_commits(store, write)
    for rows in _scan_rows(target):
        missing_rows -= len(rows)
        yield True
    if missing_rows:
        raise UnstorableError(f"{missing_rows} of its rows would get the primary key of another row")


def _scan_rows(table: Table) -> Iterator[Rows]:
    if (view := RunView.open(table, NEWEST)) is None:
        raise UnstorableError("its rows have left the store")
    with closing(view):
        scan = view.scan(FULL_SCAN.index, FULL_SCAN.ranges)
        while not scan.is_finished:
            part = scan.take_part()
            while not part.is_finished:
                yield part.read_rows()


def _convert_rows(layout: StoreLayout, change: TableChange) -> tuple[Iterable[Row], Iterable[Row], list[Batch]]:
    """Return the deleted keys in the store's layout, and the new rows either as such or as batches."""
    deleted, rows = change.deletes and layout.normalized_keys.select(change.deletes), change.upserts
    if type(rows) is ColumnRows:
        return deleted, (), layout.convert(rows.table.to_batches())
    return deleted, layout.derived_values.extend(rows), []


def _convert_before(
    native: Table, layout: StoreLayout, change: TableChange
) -> tuple[Iterable[Row | None] | None, Iterable[Row | None]] | None:
    before = change.before if native.needs_before_images and layout.has_exact_images else None
    return None if before is None else (before.upserts, before.deletes)
