"""Validate the combined result of an ALTER TABLE's clauses against the old definition."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from aurora_mysql.catalog.model import FUNCTIONAL_PREFIX, Catalog, Column, ForeignKey, Table
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.parse.ddl.stored_expressions import referenced_columns
from aurora_mysql.sql.statements.ddl.foreign_keys import are_compatible, find_covering_index, find_parent_index


def list_referencing_keys(table: Table, catalog: Catalog) -> list[tuple[Table, ForeignKey]]:
    """Return the foreign keys that refer to `table`. Its own come from `table`, which may be newer than `catalog`."""
    name = (table.database, table.name)
    others = [(child, fk) for child, fk in catalog.referencing.get(name, ()) if (child.database, child.name) != name]
    return others + [(table, fk) for fk in table.foreign_keys if (fk.ref_database, fk.ref_table) == name]


def refuse_broken_expressions(old: Table, new: Table, origin: Mapping[str, str | None], redefined: set[str]) -> None:
    """Reject dropping or renaming a column that an unchanged generated column, functional key or default reads.

    `origin` and `redefined` are the fields of :class:`AlteredTable`.

    Raises:
        MySQLError: 3108, 3766, 3837.
    """
    for column in new.columns:
        source = origin.get(column.name.lower())
        expression = column.generated or (column.default if column.default_is_expr else None)
        if source is None or expression is None or source.lower() in redefined:
            continue
        for name in sorted(referenced_columns(expression)):
            base = old.column(name)
            if base is None or origin.get(name) == base.name:
                continue
            if column.generated is not None:
                raise mysql_error(
                    ER.DEPENDENT_BY_FUNCTIONAL_INDEX
                    if column.name.startswith(FUNCTIONAL_PREFIX)
                    else ER.DEPENDENT_BY_GENERATED_COLUMN,
                    base.name,
                )
            is_replaced = name in origin and base.name not in origin.values()
            if not is_replaced:
                raise mysql_error(ER.DEPENDENT_BY_DEFAULT_GENERATED_VALUE, base.name, old.name)


def refuse_foreign_key_changes(
    old: Table, new: Table, origin: Mapping[str, str | None], redefined: set[str], catalog: Catalog, *, checked: bool
) -> None:
    """Reject redefining a column on either side of a foreign key with another type or collation.

    As in MySQL, the collation may change without foreign_key_checks, so that the tables can be converted one by one.

    Raises:
        MySQLError: 3780 if the columns become incompatible, otherwise 1832 or 1833.
    """
    current = {(origin[column.name.lower()] or "").lower(): column for column in new.columns}
    staying = {fk.name for fk in new.foreign_keys}
    links = [(old, fk, catalog.table(fk.ref_database, fk.ref_table)) for fk in old.foreign_keys if fk.name in staying]
    links += [(child, fk, old) for child, fk in list_referencing_keys(old, catalog) if child is not old]

    def find(table: Table | None, name: str) -> tuple[Column | None, bool]:
        """Return a column as the statement leaves it, and True if the statement has changed its type."""
        before = None if table is None else table.column(name)
        if table is None or before is None or table.id != old.id or name.lower() not in redefined:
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
                if not are_compatible(column.type, referenced.type) or (checked and collations_differ):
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


def refuse_lost_indexes(
    old: Table, new: Table, origin: Mapping[str, str | None], added: Sequence[str], catalog: Catalog
) -> None:
    """Raise 1553 if a foreign key from or to this table, other than the `added` ones, loses its index."""
    new_names = {source.lower(): name for name, source in origin.items() if source is not None}
    staying = {fk.name for fk in new.foreign_keys} - set(added)
    needed = [(find_covering_index, fk.columns) for fk in old.foreign_keys if fk.name in staying]
    needed += [
        (find_parent_index, fk.ref_columns)
        for child, fk in list_referencing_keys(old, catalog)
        if child is not old or fk.name in staying
    ]
    for find, columns in needed:
        index = find(old, columns)
        if index is not None and find(new, [new_names.get(c.lower(), c) for c in columns]) is None:
            raise mysql_error(ER.DROP_INDEX_FK, index.name)
