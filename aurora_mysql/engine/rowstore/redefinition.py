"""Decides whether a table's stored rows survive a schema change, and how the new definition reads them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from aurora_mysql.catalog.duckdb_schema import duckdb_type, find_added_value, quote
from aurora_mysql.catalog.model import Index, IndexPart, Table
from aurora_mysql.engine.columnstore.schema_statements import may_change_table
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.rowstore.layout import StoreLayout


@dataclass(frozen=True, slots=True)
class Redefinition:
    """A new layout of the same rows.

    Attributes:
        columns: the old position of each column, or None for an added one.
        indexes: the old number of each secondary index, or None for a new one.
        added_query: a DuckDB query for one row with the values of the added columns. It is empty if there are none.
        rewrites: all rows must be stored again, because the store can't compute one of the new keys from them.
    """

    layout: StoreLayout
    columns: list[int | None]
    indexes: list[int | None]
    added_query: str
    rewrites: bool = False


def plan_redefinition(
    old: StoreLayout, table: Table, statements: Sequence[str], *, may_rewrite: bool = False
) -> Redefinition | None:
    """Return how the rows get the definition `table` from these DuckDB statements, or None if they can't."""
    added = _find_added_values(table, old.table, statements)
    layout = StoreLayout(TableKeys(table))
    names, old_names = layout.name_indexes(), old.name_indexes()
    has_new_key = names[0] != old_names[0]
    if added is None or (has_new_key and not (may_rewrite and table.stored_columns == old.table.stored_columns)):
        return None
    old_positions = {name: position for position, name in enumerate(old.table.stored_columns)}
    columns, items = [old_positions.get(name) for name in table.stored_columns], []
    for column, name, position in zip(table.columns, table.stored_columns, columns, strict=True):
        kind = duckdb_type(column.type)
        if position is not None and kind != duckdb_type(old.table.columns[position].type):
            return None
        items.append(f"CAST({added.get(name, 'NULL')} AS {kind}) AS {quote(column.name)}")
    indexes = [old_names.index(name, 1) if name in old_names[1:] else None for name in names[1:]]
    added_query = layout.build_select(f"(SELECT {', '.join(items)})") if added else ""
    rewrites = may_rewrite and (has_new_key or not _can_build(layout, indexes))
    return Redefinition(layout, columns, indexes, added_query, rewrites)


def plan_reopening(layout: StoreLayout, saved_names: Sequence[object]) -> Redefinition:
    """Return how a table gets this release's keys, if another one has saved it with this result of `name_indexes`."""
    names = layout.name_indexes()
    indexes = [saved_names.index(name, 1) if name in saved_names[1:] else None for name in names[1:]]
    rewrites = names[0] != saved_names[0] or not _can_build(layout, indexes)
    return Redefinition(layout, list(range(len(layout.table.columns))), indexes, "", rewrites)


def _can_build(layout: StoreLayout, indexes: Sequence[int | None]) -> bool:
    return all(old is not None or layout.can_compute_keys(number) for number, old in enumerate(indexes, 1))


def plan_more_indexes(old: StoreLayout, indexes: Sequence[Sequence[str]]) -> Redefinition | None:
    """Return the table's own layout with indexes of these columns, or None if that changes nothing or the records."""
    layout = StoreLayout(old.keys, [Index("", tuple(map(IndexPart, columns))) for columns in indexes])
    names, old_names = layout.name_indexes(), old.name_indexes()
    if names == old_names or layout.kinds != old.kinds:
        return None
    numbers = [old_names.index(name, 1) if name in old_names[1:] else None for name in names[1:]]
    columns: list[int | None] = list(range(len(old.table.columns)))
    return Redefinition(layout, columns, numbers, "") if _can_build(layout, numbers) else None


def _find_added_values(table: Table, old: Table, statements: Sequence[str]) -> dict[str, str] | None:
    """Return the SQL of the value that each new column has, or None if the statements may do more to the rows."""
    changing = [statement for statement in statements if may_change_table(statement, table.storage_name)]
    names = set(table.stored_columns).difference(old.stored_columns)
    added = {
        name: value
        for name in names
        for statement in changing
        if (value := find_added_value(statement, table.storage_name, name)) is not None
    }
    return added if len(added) == len(names) == len(changing) else None
