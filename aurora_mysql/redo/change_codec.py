"""Encode and decode one table change of a redo record. The native core handles rows, and Arrow handles columns."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from aurora_mysql.core._native import decode_changes, encode_change
from aurora_mysql.redo.column_rows import (
    ColumnRows,
    ColumnsBefore,
    is_columnar,
    pack_arrow,
    pack_before,
    unpack_arrow,
    unpack_before,
)
from aurora_mysql.redo.header import FLAG_ARROW, FLAG_ARROW_BEFORE, FLAG_BEFORE
from aurora_mysql.redo.record import KeyValues, Row, RowDiff, RowsBefore, TableChange

#: The start of a body with the time 0 and one change, because the core decodes only bodies.
_BODY_OF_ONE = b"\x94\x00\x91"


def pack_change(change: TableChange) -> bytes:
    """Encode a change. Raises TypeError if a row contains a value that is not a storage value."""
    return encode_change(_pack_columns(change) if is_columnar(change) else change)


def unpack_change(packed: bytes) -> TableChange:
    """Decode the result of :func:`pack_change`. Raises ValueError or pyarrow.ArrowException if it is malformed."""
    _, (fields,), _ = decode_changes(_BODY_OF_ONE + packed)
    return build_change(*fields)


def find_flags(change: TableChange) -> int:
    """Return the flags of a record that contains `change`."""
    flags = FLAG_ARROW if type(change.upserts) is ColumnRows else 0
    if change.before is not None:
        flags |= FLAG_BEFORE
        if type(change.before.upserts) is ColumnsBefore or type(change.deletes) is ColumnRows:
            flags |= FLAG_ARROW_BEFORE
    return flags


def _pack_columns(change: TableChange) -> TableChange:
    """Return the change with an Arrow stream in place of each columnar part."""
    before = change.before and RowsBefore(*map(_pack_if_columnar, (change.before.upserts, change.before.deletes)))
    return TableChange(change.table_id, _pack_if_columnar(change.upserts), _pack_if_columnar(change.deletes), before)


def _pack_if_columnar(rows: Any) -> Any:
    """Encode `rows` with Arrow if they are columnar; otherwise return them unchanged."""
    if type(rows) is ColumnsBefore:
        return pack_before(rows)
    return pack_arrow(rows) if type(rows) is ColumnRows else rows


def build_change(
    table_id: int,
    upserts: Sequence[Row] | bytes,
    deletes: Sequence[KeyValues] | bytes,
    before: tuple[Sequence[RowDiff | None] | bytes | None, Sequence[Row | None] | bytes] | None,
    transactions: bytes | None,
) -> TableChange:
    """Return the change for a result of `decode_changes`, in which bytes are an Arrow stream."""
    rows_before = None
    if before is not None:
        old, deleted = before
        rows_before = RowsBefore(
            unpack_before(old) if isinstance(old, bytes) else old,
            unpack_arrow(deleted) if isinstance(deleted, bytes) else deleted,
        )
    upserts = unpack_arrow(upserts) if isinstance(upserts, bytes) else upserts
    deletes = unpack_arrow(deletes) if isinstance(deletes, bytes) else deletes
    return TableChange(table_id, upserts, deletes, rows_before, transactions)
