"""Decides what an ALTER TABLE does to the stored rows, and whether clients may write meanwhile."""

from __future__ import annotations

from dataclasses import replace

from aurora_mysql.catalog.duckdb_schema import collation_key_columns, duckdb_type, key_collations
from aurora_mysql.catalog.model import HIDDEN_KEY, Column, Index, Table
from aurora_mysql.catalog.type_names import INTEGER_BITS
from aurora_mysql.catalog.values.converters import INTEGER_RANGES
from aurora_mysql.sql.parse.ddl.stored_expressions import referenced_columns
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.table_builder import has_computed_default, storage_bytes


def list_computed_defaults(altered: AlteredTable) -> list[int]:
    """Return the positions of the added columns whose default is an expression other than CURRENT_TIMESTAMP."""
    return [at for at, (old, new) in enumerate(altered.pair_columns()) if old is None and has_computed_default(new)]


def numbers_rows(altered: AlteredTable) -> bool:
    """Return True if the existing rows get AUTO_INCREMENT values or hidden keys, which follow their order."""
    numbered = [(old, new) for old, new in altered.pair_columns() if new.auto_increment or new.name == HIDDEN_KEY]
    return any(old is None or old.auto_increment != new.auto_increment for old, new in numbered)


def must_block_writes(altered: AlteredTable) -> bool:
    """Return True if a new row is not a function of its old row, so that a concurrent write couldn't be repeated."""
    return numbers_rows(altered) or bool(list_computed_defaults(altered))


def list_unproved_indexes(altered: AlteredTable) -> list[Index]:
    """Return the unique indexes that rows could violate although they satisfy the old definition."""
    old, new = altered.old, altered.table
    enforced = [
        ([(part.column, part.length) for part in index.parts], key_collations(old, index.columns))
        for index in old.indexes
        if index.declared_unique
    ]

    def is_proved(index: Index) -> bool:
        parts = []
        for part in index.parts:
            column, source = new.columns[new.position[part.column.lower()]], altered.find_origin(part.column)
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


def _changes_auto_increment(altered: AlteredTable) -> bool:
    """Return True if a retained column gains or loses AUTO_INCREMENT."""
    return any(old is not None and old.auto_increment != new.auto_increment for old, new in altered.pair_columns())


def adds_unique_index(altered: AlteredTable) -> bool:
    """Return True if a unique index has columns or prefix lengths that no old unique index has."""
    old = altered.old
    existing = [[(old.column(p.column), p.length) for p in i.parts] for i in old.indexes if i.declared_unique]
    return any(
        [(altered.find_origin(part.column), part.length) for part in index.parts] not in existing
        for index in altered.table.indexes
        if index.declared_unique
    )


def changes_used_default(altered: AlteredTable) -> bool:
    """Return True if a generated column may read a changed default through DEFAULT(), so its values are outdated."""
    new = altered.table
    expressions = [column.generated for column in new.columns if column.generated and "default(" in column.generated]
    columns = [new.column(name) for expression in expressions for name in referenced_columns(expression)]
    return any(
        column and (source := altered.find_origin(column.name)) and source.default != column.default
        for column in columns
    )


def needs_new_id(altered: AlteredTable) -> bool:
    """Return True if stored data, key lookups or row identity change, so that a catalog change is not enough."""
    for old, new in altered.pair_columns():
        # Swapped columns can leave the layout unchanged.
        if old is None or old.name != new.name or values_may_change(old, new):
            return True
    has_new_layout = _describe_layout(altered.old) != _describe_layout(altered.table)
    return has_new_layout or _changes_auto_increment(altered) or adds_unique_index(altered)


def _describe_layout(table: Table) -> object:
    columns = [(c.name, duckdb_type(c.type), c.type.collation, c.generated) for c in table.columns]
    return columns, table.key_columns, [column.name for column in collation_key_columns(table)]


#: Largest storage size of a string column whose length prefix is one byte.
_MAX_SHORT_STRING_BYTES = 256


def would_mysql_copy(run: DdlRun, altered: AlteredTable) -> bool:
    """Return True if MySQL would use ALGORITHM=COPY and so report the rows as affected, whatever is rebuilt here."""
    if (altered.old.primary is not None and altered.table.primary is None) or _changes_auto_increment(altered):
        return True
    if altered.new_checks or (altered.new_foreign_keys and run.foreign_key_checks):
        return True  # the rows must be validated
    return changes_used_default(altered) or any(_needs_copy(run, old, new) for old, new in altered.pair_columns())


def _needs_copy(run: DdlRun, old: Column | None, new: Column) -> bool:
    """Return True if MySQL copies the table in order to add the column `new`, or to change `old` to it."""
    if old is None:
        return has_computed_default(new) or (new.generated is not None and new.generated_stored)
    if old.generated != new.generated or (old.nullable and not new.nullable and not run.strict):
        return True
    old_bytes, new_bytes = storage_bytes(old), storage_bytes(new)
    keeps_bytes = (old.type.name, new.type.name) == ("varchar", "varbinary") and new_bytes >= old_bytes
    if not keeps_bytes and values_may_change(replace(old, nullable=new.nullable), new):
        return True
    return (old_bytes > _MAX_SHORT_STRING_BYTES) != (new_bytes > _MAX_SHORT_STRING_BYTES)  # the length prefix changes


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
        if a.name in INTEGER_BITS and a.unsigned == b.unsigned:
            return False
        if a.name in ("enum", "set"):
            return b.values[: len(a.values)] != a.values
    return True
