"""Rows in ranges of an integer key, or of an indexed integer column of a table with such a key, found in memory."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.engine.keys import INTEGER_TYPES
from aurora_mysql.engine.rowstore.lookup import (
    KeyLookup,
    RangeLookup,
    TableView,
)
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.column_resolver import ColumnResolver
from aurora_mysql.sql.query.memory.key_access import TableAccess
from aurora_mysql.sql.query.memory.key_sets import KeySet, key_set
from aurora_mysql.sql.result import Value


class RangeAccess(TableAccess):
    """By ranges of the key, or (`position` is set) of an indexed integer column."""

    def __init__(self, table: Table, keys: KeySet, position: int | None = None) -> None:
        super().__init__(table)
        self.position, self._keys = position, keys

    def find(
        self, view: TableView, ctx: SessionContext, params: Sequence[Value], enough: int | None = None
    ) -> Sequence[Row] | None:
        ranges = self._keys.bind(params)
        return view.rows(KeyLookup(ranges) if self.position is None else RangeLookup(self.position, ranges), enough)


def range_access(where: exp.Expression, names: ColumnResolver) -> RangeAccess | None:
    """When `where` is nothing but values and ranges of one integer column of the only table of `names`."""
    table = names.tables[0][1]
    if table.key_index is None or len(table.key_columns) != 1:
        return None
    key = table.column(table.key_columns[0])
    if key is None or key.type.name not in INTEGER_TYPES:
        return None
    keys = key_set(where, lambda node: None if (found := names.resolve(node)) is None else found[1])
    if keys is None:
        return None
    if keys.column is key:
        return RangeAccess(table, keys)
    return RangeAccess(table, keys, names.position(0, keys.column)) if _is_indexed(keys.column, table) else None


def _is_indexed(column: Column, table: Table) -> bool:
    """Return True if a visible index starts with the column."""
    return any(
        index.visible and index.kind in ("BTREE", "HASH") and index.columns[0].lower() == column.name.lower()
        for index in table.indexes
    )
