"""In-place ALTER TABLE: add, drop, reorder or rename columns without copying rows.

The DuckDB table is kept and gains any added columns, and the table's new id names a view over it (`StoredIn`). The
space of a dropped column is reclaimed by the next rebuild.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

from aurora_mysql.catalog.duckdb_schema import (
    add_column_statement,
    collation_key_columns,
    duckdb_collation,
    duckdb_type,
    view_statement,
)
from aurora_mysql.catalog.model import HIDDEN_KEY, Column, StoredIn, Table
from aurora_mysql.sql.ddl.alter_definition import AlteredTable
from aurora_mysql.sql.ddl.rows.rebuild import values_may_change
from aurora_mysql.sql.parse.ddl.stored_expressions import is_current_timestamp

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

    uniques = [(i.columns, [p.length for p in i.parts]) for i in old.indexes if i.unique]
    keyed = {column.name for column in collation_key_columns(old)}
    return (
        origins(new.key_columns) == old.key_columns
        and all((origins(i.columns), [p.length for p in i.parts]) in uniques for i in new.indexes if i.unique)
        and all(name in keyed for name in origins(tuple(c.name for c in collation_key_columns(new))))
    )


def find_origin(name: str, old: Table, altered: AlteredTable) -> Column | None:
    """Return the column of `old` that a new column comes from, or None for an added column."""
    if name == HIDDEN_KEY:
        return old.column(name)
    source = altered.origin.get(name.lower())
    return None if source is None else old.column(source)


def _get_physical_type(column: Column) -> tuple[str, str | None]:
    return duckdb_type(column.type), duckdb_collation(column.type)


def alter_in_place(
    old: Table, new: Table, altered: AlteredTable, default: Callable[[Column], str]
) -> tuple[Table, list[str]]:
    """Return `new` backed by the rows of `old`, and the applier's statements. `default` formats added values."""
    names = dict(zip((column.name for column in old.columns), old.stored_columns, strict=True))
    stored, statements = [], []
    for column in new.columns:
        source = find_origin(column.name, old, altered)
        if source is not None:
            stored.append(names[source.name])
            continue
        # This name is unique even among dropped columns, because MySQL names cannot end with a space.
        stored.append(f"{column.name} {new.id} ")
        statements.append(add_column_statement(old.storage_name, stored[-1], column, default(column)))
    table_id = old.id if old.stored is None else old.stored.table_id
    new = replace(new, stored=StoredIn(table_id, tuple(stored)))
    if old.stored is not None:
        statements.append(f"DROP VIEW vol.main.{old.physical_name}")
    return new, [*statements, view_statement(new)]
