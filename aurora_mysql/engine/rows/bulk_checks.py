"""Vectorized unique and foreign key checks. Functions that take a cursor must run on a worker thread."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import duckdb
import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.collations.keys import has_irregular_chars, is_binary_collation
from aurora_mysql.catalog.duckdb_schema import (
    key_collation,
    key_column_name,
    match_condition,
    needs_collation_key,
    quote,
)
from aurora_mysql.catalog.model import Index, Table
from aurora_mysql.engine.rows.arrow_rows import arrow_range, collation_keys
from aurora_mysql.redo.column_rows import ColumnRows


def index_values(table: Table, index: Index, rows: ColumnRows) -> Any:
    """Return the non-NULL values of `rows` in a unique index as a table k0, k1, ..., or None for a prefix index."""
    arrays = []
    for part in index.parts:
        if part.length is not None:
            return None
        position = table.position[part.column.lower()]
        column, values = table.columns[position], rows.column(position)
        arrays.append(collation_keys(values, key_collation(table, column)) if needs_collation_key(column) else values)
    keys = pa.table(arrays, names=[f"k{i}" for i in range(len(arrays))])
    return keys.drop_null() if any(array.null_count for array in arrays) else keys


def sort_by_key(table: Table, rows: ColumnRows) -> ColumnRows:
    """Sort `rows` by primary key, unless it has prefixes, so that a key range spans few blocks. Blocks the caller."""
    values = None if table.primary is None else index_values(table, table.primary, rows)
    if values is None or is_ascending(values):
        return rows
    order = pc.sort_indices(values, sort_keys=[(name, "ascending") for name in values.column_names])
    return ColumnRows(rows.table.take(order))


def is_ascending(values: Any) -> bool:
    """Return True if the values are strictly ascending integers, as is typical of a load, and therefore distinct."""
    if values.num_columns != 1 or not pa.types.is_integer(values.schema.types[0]):
        return False
    column = values.column(0).combine_chunks()
    if len(column) < 2:
        return True
    return bool(pc.all(pc.greater(column.slice(1), column.slice(0, len(column) - 1))).as_py())


def has_duplicates(cursor: duckdb.DuckDBPyConnection, values: Any) -> bool:
    if is_ascending(values):
        return False
    cursor.register("aurora_new_values", values)
    try:
        names = ", ".join(values.column_names)
        sql = f"SELECT 1 FROM aurora_new_values GROUP BY {names} HAVING count(*) > 1 LIMIT 1"
        return bool(cursor.execute(sql).fetchall())
    finally:
        cursor.unregister("aurora_new_values")


def has_conflict(
    cursor: duckdb.DuckDBPyConnection, table: Table, index: Index, values: Any, earlier: Sequence[Any]
) -> bool:
    """Return True if `values` has duplicates, or shares a value with the Arrow tables `earlier` or with `table`."""
    if not values.num_rows:
        return False
    if has_duplicates(cursor, values) or has_overlap(cursor, values, earlier):
        return True
    cursor.register("aurora_new_values", values)
    try:
        return bool(cursor.execute(f"SELECT 1 {_join_clause(table, index, values)} LIMIT 1").fetchall())
    finally:
        cursor.unregister("aurora_new_values")


def find_conflicting_rows(
    cursor: duckdb.DuckDBPyConnection, table: Table, index: Index, values: Any
) -> tuple[ColumnRows, Any]:
    """Return the rows of `table` that match `values`, and for each the index of its match (ascending)."""
    cursor.register("aurora_new_values", values.append_column("number", arrow_range(values.num_rows)))
    try:
        columns = ", ".join(f"t.{quote(column.name)}" for column in table.columns)
        sql = f"SELECT {columns}, n.number {_join_clause(table, index, values)} ORDER BY n.number"
        matches = cursor.sql(sql).to_arrow_table()
    finally:
        cursor.unregister("aurora_new_values")
    last = len(table.columns)
    return ColumnRows(matches.select(range(last))), matches.column(last).combine_chunks()


def find_child_rows(
    cursor: duckdb.DuckDBPyConnection,
    table: Table,
    columns: Sequence[str],
    values: Any,
    collations: Sequence[str | None],
    *,
    is_irregular: bool,
) -> tuple[ColumnRows, Any]:
    """Return the rows of `table` whose `columns` match the distinct `values` (k0, k1, ...), and each match's index.

    `collations` are the parent table's key collations, and `is_irregular` is True if `table` has irregular strings.
    """
    key_columns = [table.columns[table.position[name.lower()]] for name in columns]
    same = []
    for number, column in enumerate(key_columns):
        collation, name = column.type.collation, f"t.{quote(column.name)}"
        texts = [] if is_binary_collation(collation) else values.column(number).to_pylist()
        needs_keys = is_irregular or has_irregular_chars("".join(map(str, texts)), collation)
        same.append(match_condition(column, collations[number], name, f"n.k{number}", is_irregular=needs_keys))
    cursor.register("aurora_referred", values.append_column("number", arrow_range(values.num_rows)))
    try:
        names = ", ".join(f"t.{quote(column.name)}" for column in table.columns)
        source = f"vol.main.{table.physical_name} t JOIN aurora_referred n ON {' AND '.join(same)}"
        matches = cursor.sql(f"SELECT {names}, n.number FROM {source}").to_arrow_table()
    finally:
        cursor.unregister("aurora_referred")
    for number, column in enumerate(key_columns):
        if needs_collation_key(column):  # DuckDB's collations differ slightly from MySQL's
            stored = matches.column(table.position[column.name.lower()]).combine_chunks()
            searched = values.column(number).take(matches.column("number").combine_chunks()).combine_chunks()
            keys = [collation_keys(side, collations[number]) for side in (stored, searched)]
            matches = matches.filter(pc.equal(*keys))
    last = len(table.columns)
    return ColumnRows(matches.select(range(last))), matches.column(last).combine_chunks()


def _join_clause(table: Table, index: Index, values: Any) -> str:
    same = " AND ".join(
        f"t.{quote(key_column_name(table, part.column))} = n.{name}"
        for part, name in zip(index.parts, values.column_names, strict=True)
    )
    return f"FROM vol.main.{table.physical_name} t JOIN aurora_new_values n ON {same}"


def has_overlap(cursor: duckdb.DuckDBPyConnection, values: Any, earlier: Sequence[Any]) -> bool:
    """Return True if one of `values` occurs in the Arrow tables `earlier`."""
    overlapping = [other for other in earlier if _may_overlap(values, other)]
    if not overlapping:
        return False
    cursor.register("aurora_new_values", values)
    cursor.register("aurora_earlier_values", pa.concat_tables(overlapping))
    try:
        same = " AND ".join(f"n.{name} = e.{name}" for name in values.column_names)
        sql = f"SELECT 1 FROM aurora_earlier_values e JOIN aurora_new_values n ON {same} LIMIT 1"
        return bool(cursor.execute(sql).fetchall())
    finally:
        cursor.unregister("aurora_earlier_values")
        cursor.unregister("aurora_new_values")


def foreign_key_values(table: Table, columns: Sequence[str], rows: ColumnRows) -> Any:
    """Return the distinct foreign key values of `rows` as an Arrow table k0, k1, ..., omitting those with a NULL."""
    names = [f"k{i}" for i in range(len(columns))]
    values = pa.table([rows.column(table.position[c.lower()]) for c in columns], names=names)
    return values.drop_null().group_by(names).aggregate([])


def has_missing_parent(
    cursor: duckdb.DuckDBPyConnection, parent: Table, columns: Sequence[str], values: Any, own: Sequence[ColumnRows]
) -> bool:
    """Return True if one of `values` is in `columns` of neither the table `parent` nor its uncommitted rows `own`."""
    positions = [parent.position[c.lower()] for c in columns]
    names = values.column_names

    def comparable(keys: Any) -> Any:
        arrays = []
        for array, position in zip(keys.columns, positions, strict=True):
            column = parent.columns[position]
            keyed = (
                collation_keys(array.combine_chunks(), key_collation(parent, column))
                if needs_collation_key(column)
                else array
            )
            arrays.append(keyed)
        return pa.table(arrays, names=names)

    physical = [quote(key_column_name(parent, c)) for c in columns]
    sources = [(f"vol.main.{parent.physical_name}", physical)]
    cursor.register("aurora_wanted", comparable(values))
    if own:
        rows = pa.concat_tables([pa.table([r.table.column(p) for p in positions], names=names) for r in own])
        cursor.register("aurora_own_parents", comparable(rows))
        sources.append(("aurora_own_parents", names))
    try:
        absent = " AND ".join(
            f"NOT EXISTS (SELECT 1 FROM {source} p WHERE "
            + " AND ".join(f"p.{parent_column} = w.{name}" for parent_column, name in zip(parts, names, strict=True))
            + ")"
            for source, parts in sources
        )
        return bool(cursor.execute(f"SELECT 1 FROM aurora_wanted w WHERE {absent} LIMIT 1").fetchall())
    finally:
        cursor.unregister("aurora_wanted")
        if own:
            cursor.unregister("aurora_own_parents")


def _may_overlap(values: Any, other: Any) -> bool:
    """Return False if the tables can't share a value, judging by the range of an integer first column."""
    if not pa.types.is_integer(values.schema.types[0]) or not other.num_rows:
        return bool(other.num_rows)
    mine, theirs = pc.min_max(values.column(0)).as_py(), pc.min_max(other.column(0)).as_py()
    return bool(mine["min"] <= theirs["max"] and theirs["min"] <= mine["max"])
