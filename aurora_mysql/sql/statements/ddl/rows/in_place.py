"""In-place ALTER TABLE: add, drop, reorder or rename columns without copying rows.

The DuckDB table is kept and gains any added columns, and the table's new id names a view over it (`StoredIn`). The
space of a dropped column is reclaimed by the next rebuild.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from dataclasses import replace

from aurora_mysql.catalog.duckdb_schema import (
    add_column_statement,
    collation_key_columns,
    duckdb_collation,
    duckdb_type,
    quote,
    view_statement,
)
from aurora_mysql.catalog.model import COLLATION_KEY_PREFIX, HIDDEN_KEY, Column, StoredIn, Table
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.catalog.values.wide_decimal import to_bignum
from aurora_mysql.catalog.values.zero_date import ZeroDate, encode_zero_date
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.rows.classification import values_may_change
from aurora_mysql.sql.statements.ddl.table_builder import has_computed_default

#: DuckDB adds columns one at a time, each slower than the last. Above this many, a copy is faster.
_MAX_ADDED_COLUMNS = 100


def can_alter_in_place(altered: AlteredTable) -> bool:
    """Return True if the old rows fit the new definition unchanged, apart from added columns."""
    old, new = altered.old, altered.table
    if any(name.lower() == "rowid" for name in (*old.stored_columns, *new.position)):
        return False  # it would shadow DuckDB's rowid, which the view exposes
    if sum(altered.origin.get(column.name.lower()) is None for column in new.columns) > _MAX_ADDED_COLUMNS:
        return False
    for source, column in altered.pair_columns():
        if source is None:
            is_computed = has_computed_default(column) or column.generated is not None
            if is_computed or column.auto_increment or column.name == HIDDEN_KEY:
                return False
        elif values_may_change(source, column) or _describe_storage(source) != _describe_storage(column):
            return False
    keyed = collation_key_columns(old)
    key_origins = map(altered.find_origin, new.key_columns)
    has_same_key = tuple(column and column.name for column in key_origins) == old.key_columns
    return has_same_key and all(altered.find_origin(column.name) in keyed for column in collation_key_columns(new))


def _describe_storage(column: Column) -> object:
    return duckdb_type(column.type), duckdb_collation(column.type), column.generated


def alter_in_place(
    new: Table, altered: AlteredTable, get_added_value: Callable[[Column], StorageValue]
) -> tuple[Table, list[str]]:
    """Return `new` backed by the old table's rows, and the applier's statements."""
    old = altered.old
    names = dict(zip((column.name for column in old.columns), old.stored_columns, strict=True))
    stored, statements = [], []
    for source, column in altered.pair_columns():
        if source is not None:
            stored.append(names[source.name])
            continue
        # This name is unique even among dropped columns, because MySQL names cannot end with a space.
        stored.append(f"{column.name} {new.id} ")
        value = _format_literal(get_added_value(column), column)
        statements.append(add_column_statement(old.storage_name, stored[-1], column, value))
    table_id = old.id if old.stored is None else old.stored.table_id
    new = replace(new, stored=StoredIn(table_id, tuple(stored)))
    if old.stored is not None:
        statements.append(f"DROP VIEW vol.main.{old.physical_name}")
    return new, [*statements, view_statement(new)]


def build_relation(altered: AlteredTable, get_added_value: Callable[[Column], StorageValue]) -> str:
    """Return a DuckDB relation that shows the old rows as :func:`alter_in_place` would leave them."""
    items, keyed = [], collation_key_columns(altered.table)
    for source, column in altered.pair_columns():
        if source is None:
            items.append(f"{_format_literal(get_added_value(column), column)} AS {quote(column.name)}")
            continue
        for prefix in ("", COLLATION_KEY_PREFIX) if column in keyed else ("",):
            items.append(f"t.{quote(prefix + source.name)} AS {quote(prefix + column.name)}")
    return f"(SELECT {', '.join(items)} FROM {altered.old.physical_name} t)"


def _format_literal(value: Value, column: Column) -> str:
    """Format `value` as a DuckDB literal of the column's type."""
    kind = duckdb_type(column.type)
    if value is None:
        return f"CAST(NULL AS {kind})"
    if isinstance(value, bytes):
        return f"unhex('{value.hex()}')"
    if kind == "BIGNUM":
        return f"CAST('{to_bignum(value)}' AS BIGNUM)"
    if kind == "INTERVAL":
        return f"to_microseconds({value // dt.timedelta(microseconds=1)})"
    text = encode_zero_date(value) if isinstance(value, ZeroDate) else str(value)
    return f"CAST('{text.replace(chr(39), chr(39) * 2)}' AS {kind})"
