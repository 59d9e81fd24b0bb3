"""Decides what an ALTER TABLE does to the stored rows, and whether clients may write meanwhile."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.catalog.duckdb_schema import collation_key_columns, duckdb_type, key_collations
from aurora_mysql.catalog.model import HIDDEN_KEY, Column, Index, Table
from aurora_mysql.catalog.values.converters import INTEGER_RANGES
from aurora_mysql.sql.parse.ddl.stored_expressions import is_current_timestamp, referenced_columns
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.rows.generated import list_generated_positions
from aurora_mysql.sql.statements.ddl.table_builder import storage_bytes


def find_origin(name: str, old: Table, altered: AlteredTable) -> Column | None:
    """Return the column of `old` that a new column comes from, or None for an added column."""
    if name == HIDDEN_KEY:
        return old.column(name)
    source = altered.origin.get(name.lower())
    return None if source is None else old.column(source)


def list_computed_defaults(old: Table, altered: AlteredTable) -> list[int]:
    """Return the positions of the added columns whose default is an expression other than CURRENT_TIMESTAMP."""
    return [
        position
        for position, column in enumerate(altered.table.columns)
        if column.default_is_expr
        and find_origin(column.name, old, altered) is None
        and not is_current_timestamp(column.default)
    ]


def numbers_rows(old: Table, altered: AlteredTable) -> bool:
    """Return True if the existing rows get AUTO_INCREMENT values or hidden keys, which follow their order."""
    numbered = [column for column in altered.table.columns if column.auto_increment or column.name == HIDDEN_KEY]
    return any(
        (source := find_origin(column.name, old, altered)) is None or source.auto_increment != column.auto_increment
        for column in numbered
    )


def must_block_writes(old: Table, altered: AlteredTable) -> bool:
    """Return True if a new row is not a function of its old row, so that a concurrent write couldn't be repeated."""
    return numbers_rows(old, altered) or bool(list_computed_defaults(old, altered))


def list_unproved_indexes(old: Table, altered: AlteredTable) -> list[Index]:
    """Return the unique indexes that rows could violate although they satisfy the old definition."""
    new = altered.table
    enforced = [
        ([(part.column, part.length) for part in index.parts], key_collations(old, index.columns))
        for index in old.indexes
        if index.declared_unique
    ]

    def is_proved(index: Index) -> bool:
        parts = []
        for part in index.parts:
            column, source = new.columns[new.position[part.column.lower()]], find_origin(part.column, old, altered)
            if source is None or column.generated is not None or not _keeps_values_apart(source, column):
                return False
            parts.append((source.name, part.length))
        return (parts, key_collations(new, index.columns)) in enforced

    return [index for index in new.indexes if index.declared_unique and not is_proved(index)]


def _keeps_values_apart(old: Column, new: Column) -> bool:
    """Return True if distinct values stay distinct, because they don't change or the new integer type is wider."""
    if new.auto_increment and not old.auto_increment:
        return False  # a zero gets a number, which another row may have
    before, after = (INTEGER_RANGES.get((column.type.name, column.type.unsigned)) for column in (old, new))
    if before is not None and after is not None and after[0] <= before[0] and before[1] <= after[1]:
        old = replace(old, type=new.type)
    return not values_may_change(old, new)


def _get_layout(table: Table) -> list[tuple[str, str, str | None]]:
    return [(c.name, duckdb_type(c.type), c.type.collation) for c in table.columns]


def changes_auto_increment(old: Table, altered: AlteredTable) -> bool:
    """Return True if a retained column gains or loses AUTO_INCREMENT."""
    return any(
        previous.auto_increment != column.auto_increment
        for column in altered.table.columns
        if (previous := old.column(altered.origin.get(column.name.lower()) or "")) is not None
    )


def adds_unique_index(old: Table, altered: AlteredTable) -> bool:
    """Return True if a unique index has columns or prefix lengths that no unique index of `old` has."""
    existing = [[(old.column(p.column), p.length) for p in i.parts] for i in old.indexes if i.declared_unique]
    return any(
        [(find_origin(part.column, old, altered), part.length) for part in index.parts] not in existing
        for index in altered.table.indexes
        if index.declared_unique
    )


def changes_used_default(old: Table, altered: AlteredTable) -> bool:
    """Return True if a generated column may read a changed default through DEFAULT(), so its values are outdated."""
    new = altered.table
    expressions = [column.generated for column in new.columns if column.generated and "default(" in column.generated]
    columns = [new.column(name) for expression in expressions for name in referenced_columns(expression)]
    return any(
        column and (source := find_origin(column.name, old, altered)) and source.default != column.default
        for column in columns
    )


def needs_new_id(old: Table, altered: AlteredTable) -> bool:
    """Return True if stored data, key lookups or row identity change, so that a catalog change is not enough."""
    new = altered.table
    if changes_auto_increment(old, altered):
        return True
    if any(source is None or source.lower() != name for name, source in altered.origin.items()):
        return True  # swapped columns can leave the layout unchanged
    if [(c.name, c.generated) for c in old.columns] != [
        (altered.origin.get(c.name.lower()) or c.name, c.generated) for c in new.columns
    ] and (list_generated_positions(old) or list_generated_positions(new)):
        return True
    if _get_layout(old) != _get_layout(new) or old.key_columns != new.key_columns:
        return True
    if adds_unique_index(old, altered):
        return True
    if [c.name for c in collation_key_columns(old)] != [c.name for c in collation_key_columns(new)]:
        return True
    return any(
        values_may_change(previous, column)
        for column in new.columns
        if (previous := old.column(altered.origin.get(column.name.lower()) or column.name)) is not None
    )


#: Largest storage size of a string column whose length prefix is one byte.
_MAX_SHORT_STRING_BYTES = 256


def would_mysql_copy(old: Table, altered: AlteredTable, *, strict: bool, foreign_key_checks: bool) -> bool:
    """Return True if MySQL would use ALGORITHM=COPY and so report the rows as affected, whatever is rebuilt here."""
    new = altered.table
    if (old.primary is not None and new.primary is None) or changes_auto_increment(old, altered):
        return True
    if altered.new_checks or (altered.new_foreign_keys and foreign_key_checks):
        return True  # the rows must be validated
    if changes_used_default(old, altered):
        return True
    for column in new.columns:
        name = altered.origin.get(column.name.lower()) or column.name
        previous = None if altered.origin.get(column.name.lower(), name) is None else old.column(name)
        if previous is not None and previous.nullable and not column.nullable and not strict:
            return True
        if previous is None:
            computed = column.default_is_expr and not is_current_timestamp(column.default)
            if computed or (column.generated is not None and column.generated_stored):
                return True
        elif previous.generated != column.generated or (
            values_may_change(replace(previous, nullable=column.nullable), column)
            and not _keeps_bytes(previous, column)
        ):
            return True
        elif (storage_bytes(previous) > _MAX_SHORT_STRING_BYTES) != (storage_bytes(column) > _MAX_SHORT_STRING_BYTES):
            return True  # the size of the length prefix changes
    return False


def _keeps_bytes(old: Column, new: Column) -> bool:
    return (old.type.name, new.type.name) == ("varchar", "varbinary") and storage_bytes(new) >= storage_bytes(old)


def values_may_change(old: Column, new: Column) -> bool:
    """Return True if a value stored in `old` may be altered or rejected by `new`."""
    if old.nullable and not new.nullable:
        return True
    a, b = replace(old.type, zerofill=False), replace(new.type, zerofill=False)
    if a == b:
        return False
    if a.name == b.name and a.collation == b.collation and a.charset == b.charset:
        if a.name in ("varchar", "varbinary"):
            return (b.length or 0) < (a.length or 0)
        if a.name in ("tinyint", "smallint", "mediumint", "int", "bigint") and a.unsigned == b.unsigned:
            return False
        if a.name in ("enum", "set"):
            return b.values[: len(a.values)] != a.values
    return True
