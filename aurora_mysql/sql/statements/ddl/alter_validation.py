"""Validate the combined result of an ALTER TABLE's clauses against the old definition."""

from __future__ import annotations

from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Catalog, Column, Table
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.parse.ddl.stored_expressions import referenced_columns
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.foreign_keys import (
    are_compatible,
    find_covering_index,
    find_parent_index,
    list_referencing_keys,
)


def refuse_broken_expressions(altered: AlteredTable) -> None:
    """Reject dropping or renaming a column that an unchanged generated column, functional key or default reads.

    Raises:
        MySQLError: 3108, 3766, 3837.
    """
    old, origin = altered.old, altered.origin
    for source, column in altered.pair_columns():
        expression = column.generated or (column.default if column.default_is_expr else None)
        if source is None or expression is None or source.name.lower() in altered.redefined:
            continue
        for name in sorted(referenced_columns(expression)):
            base = old.column(name)
            if base is None or origin.get(name) == base.name:
                continue
            if column.generated is not None and column.name.startswith(FUNCTIONAL_PREFIX):
                raise mysql_error(ER.DEPENDENT_BY_FUNCTIONAL_INDEX, base.name)
            if column.generated is not None:
                raise mysql_error(ER.DEPENDENT_BY_GENERATED_COLUMN, base.name)
            is_replaced = name in origin and base.name not in origin.values()
            if not is_replaced:
                raise mysql_error(ER.DEPENDENT_BY_DEFAULT_GENERATED_VALUE, base.name, old.name)


def refuse_foreign_key_changes(altered: AlteredTable, catalog: Catalog, *, checked: bool) -> None:
    """Reject redefining a column on either side of a foreign key with another type or collation.

    As in MySQL, the collation may change without foreign_key_checks, so that the tables can be converted one by one.

    Raises:
        MySQLError: 3780 if the columns become incompatible, otherwise 1832 or 1833.
    """
    old = altered.old
    current = {source.name.lower(): column for source, column in altered.pair_columns() if source is not None}
    links = [(old, fk, catalog.table(fk.ref_database, fk.ref_table)) for fk in altered.list_kept_foreign_keys()]
    links += [(child, fk, old) for child, fk in list_referencing_keys(old, catalog) if child is not old]

    def find(table: Table | None, name: str) -> tuple[Column | None, bool]:
        """Return a column as the statement leaves it, and True if the statement has changed its type."""
        before = None if table is None else table.column(name)
        if table is None or before is None or table.id != old.id or name.lower() not in altered.redefined:
            return before, False
        after = current[name.lower()]
        a, b = before.type, after.type
        return after, (a.name, a.unsigned, a.collation) != (b.name, b.unsigned, b.collation)

    for child, fk, parent in links:
        for name, referenced_name in zip(fk.columns, fk.ref_columns, strict=True):
            (column, changed), (referenced, parent_changed) = find(child, name), find(parent, referenced_name)
            if not changed and not parent_changed:
                continue
            if column is not None and referenced is not None:
                collations_differ = column.type.collation != referenced.type.collation
                if not are_compatible(altered.table, column.type, referenced.type) or (checked and collations_differ):
                    raise mysql_error(ER.FK_INCOMPATIBLE_COLUMNS, name, referenced_name, fk.name)
            # If both columns are in this table, MySQL reports the earlier one.
            is_parent_first = (
                changed and parent_changed and old.position[referenced_name.lower()] < old.position[name.lower()]
            )
            if checked and changed and not is_parent_first:
                raise mysql_error(ER.FK_COLUMN_CANNOT_CHANGE, name, fk.name)
            if checked:
                raise mysql_error(
                    ER.FK_COLUMN_CANNOT_CHANGE_CHILD, referenced_name, fk.name, f"{child.database}.{child.name}"
                )


def refuse_lost_indexes(altered: AlteredTable, catalog: Catalog) -> None:
    """Raise 1553 if an existing foreign key from or to this table loses its index."""
    needed = [(find_covering_index, fk.columns) for fk in altered.list_kept_foreign_keys()]
    needed += [(find_parent_index, fk.ref_columns) for fk in altered.list_kept_references(catalog)]
    for find, columns in needed:
        index = find(altered.old, columns)
        if index is not None and find(altered.table, altered.to_new_names(columns)) is None:
            raise mysql_error(ER.DROP_INDEX_FK, index.name)
