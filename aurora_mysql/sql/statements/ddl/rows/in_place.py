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
from aurora_mysql.sql.parse.ddl.stored_expressions import is_current_timestamp
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.rows.classification import find_origin, values_may_change

#: DuckDB adds columns one at a time, each slower than the last. Above this many, a copy is faster.
_MAX_ADDED_COLUMNS = 100


def can_alter_in_place(old: Table, altered: AlteredTable) -> bool:
    """Return True if the rows of `old` fit the new definition unchanged, apart from added columns."""
    new = altered.table
    if any(name.lower() == "rowid" for name in (*old.stored_columns, *new.position)):
        return False  # it would shadow DuckDB's rowid, which the view exposes
    if sum(altered.origin.get(column.name.lower()) is None for column in new.columns) > _MAX_ADDED_COLUMNS:
        return False
    for column in new.columns:
        source = find_origin(column.name, old, altered)
        if source is None:
            computed = column.default_is_expr and not is_current_timestamp(column.default)
            if computed or column.generated is not None or column.auto_increment or column.name == HIDDEN_KEY:
                return False
        elif (
            values_may_change(source, column)
            or source.generated != column.generated
            or _get_physical_type(source) != _get_physical_type(column)
        ):
            return False

    def origins(names: tuple[str, ...]) -> tuple[str | None, ...]:
        sources = (find_origin(name, old, altered) for name in names)
        return tuple(None if column is None else column.name for column in sources)

    keyed = {column.name for column in collation_key_columns(old)}
    return origins(new.key_columns) == old.key_columns and all(
        name in keyed for name in origins(tuple(c.name for c in collation_key_columns(new)))
    )


def _get_physical_type(column: Column) -> tuple[str, str | None]:
    return duckdb_type(column.type), duckdb_collation(column.type)


def alter_in_place(
    old: Table, new: Table, altered: AlteredTable, get_added_value: Callable[[Column], StorageValue]
) -> tuple[Table, list[str]]:
    """Return `new` backed by the rows of `old`, and the applier's statements."""
    names = dict(zip((column.name for column in old.columns), old.stored_columns, strict=True))
    stored, statements = [], []
    for column in new.columns:
        source = find_origin(column.name, old, altered)
        if source is not None:
            stored.append(names[source.name])
            continue
        # This name is unique even among dropped columns, because MySQL names cannot end with a space.
        stored.append(f"{column.name} {new.id} ")
        value = _format_literal(get_added_value(column), duckdb_type(column.type))
        statements.append(add_column_statement(old.storage_name, stored[-1], column, value))
    table_id = old.id if old.stored is None else old.stored.table_id
    new = replace(new, stored=StoredIn(table_id, tuple(stored)))
    if old.stored is not None:
        statements.append(f"DROP VIEW vol.main.{old.physical_name}")
    return new, [*statements, view_statement(new)]


def build_relation(old: Table, altered: AlteredTable, get_added_value: Callable[[Column], StorageValue]) -> str:
    """Return a DuckDB relation that shows the rows of `old` as :func:`alter_in_place` would leave them."""
    items, keyed = [], collation_key_columns(altered.table)
    for column in altered.table.columns:
        if (source := find_origin(column.name, old, altered)) is None:
            items.append(
                f"{_format_literal(get_added_value(column), duckdb_type(column.type))} AS {quote(column.name)}"
            )
            continue
        for prefix in ("", COLLATION_KEY_PREFIX) if column in keyed else ("",):
            items.append(f"t.{quote(prefix + source.name)} AS {quote(prefix + column.name)}")
    return f"(SELECT {', '.join(items)} FROM vol.main.{old.physical_name} t)"


def _format_literal(value: Value, kind: str) -> str:
    """Format `value` as a DuckDB literal of type `kind`."""
    if value is None:
        return f"CAST(NULL AS {kind})"
    if isinstance(value, bytes):
        return f"unhex('{value.hex()}')"
    if kind == "BIGNUM":
        return f"CAST('{to_bignum(value)}' AS BIGNUM)"
    if kind == "INTERVAL":
        return f"to_microseconds({value // dt.timedelta(microseconds=1)})"
    text = (
        repr(value)
        if isinstance(value, float)
        else encode_zero_date(value)
        if isinstance(value, ZeroDate)
        else str(value)
    )
    return f"CAST('{text.replace(chr(39), chr(39) * 2)}' AS {kind})"
