"""Foreign key definitions: naming, validation against the parent, and the index that the child needs."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace

from aurora_mysql.catalog.model import Catalog, ColumnType, ForeignKey, Index, IndexPart, Table
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.parse.ddl.nodes import ForeignKeySpec, KeySpec
from aurora_mysql.sql.parse.ddl.stored_expressions import referenced_columns
from aurora_mysql.sql.statements.ddl.table_builder import generate_index_name, sort_indexes


def list_referencing_keys(table: Table, catalog: Catalog) -> list[tuple[Table, ForeignKey]]:
    """Return the foreign keys that refer to `table`. Its own come from `table`, which may be newer than `catalog`."""
    name = (table.database, table.name)
    others = [(child, fk) for child, fk in catalog.referencing.get(name, ()) if (child.database, child.name) != name]
    return others + [(table, fk) for fk in table.foreign_keys if (fk.ref_database, fk.ref_table) == name]


def list_other_tables(table: Table, catalog: Catalog) -> list[Table]:
    """Return the other tables of the database, with which `table` shares the names of constraints."""
    return [
        one for (database, name), one in catalog.tables.items() if database == table.database and name != table.name
    ]


def find_parent(table: Table, fk: ForeignKey, catalog: Catalog) -> Table | None:
    """Return the table that a foreign key of `table` refers to. That may be `table`, which `catalog` may lack."""
    name = (fk.ref_database, fk.ref_table)
    return table if name == (table.database, table.name) else catalog.table(*name)


def add_foreign_key(
    table: Table, spec: ForeignKeySpec, catalog: Catalog, later_indexes: Collection[str], *, checked: bool
) -> Table:
    """Return `table` with the foreign key of `spec`, and the index that it needs ahead of the `later_indexes`.

    If `checked` is False (foreign_key_checks=0), the parent may be missing. In CREATE TABLE, a key to `table` itself
    may use the index of a later foreign key, so the caller checks that index with :func:`check_self_references`.

    Raises:
        MySQLError: 1072, 1215, 1239, 1822, 1824, 1826, 1830, 3734, 3780.
    """
    fk = _build_foreign_key(table, spec)
    for other in (table, *list_other_tables(table, catalog)):
        if any(existing.name.lower() == fk.name.lower() for existing in other.foreign_keys):
            raise mysql_error(ER.FK_DUP_NAME, fk.name)
    if (parent := find_parent(table, fk, catalog)) is not None:
        fk = _resolve_parent_columns(table, fk, parent) if parent is table else check_against_parent(table, fk, parent)
    elif checked:
        _check_parent_names(fk)
        raise mysql_error(ER.FK_CANNOT_OPEN_PARENT, fk.ref_table)
    return _ensure_child_index(replace(table, foreign_keys=(*table.foreign_keys, fk)), spec, fk, later_indexes)


def check_self_references(table: Table, names: Collection[str]) -> None:
    """Raise 1822 if one of the foreign keys with these `names` refers to columns of `table` that have no index."""
    for fk in table.foreign_keys:
        if fk.name in names and (fk.ref_database, fk.ref_table) == (table.database, table.name):
            check_against_parent(table, fk, table)


def _check_parent_names(fk: ForeignKey) -> None:
    """Raise 1059, 1103 or 1166 if no parent can have the names that `fk` uses."""
    for errno, name in (
        (ER.TOO_LONG_IDENT, fk.ref_database),
        (ER.WRONG_TABLE_NAME, fk.ref_table),
        *((ER.WRONG_COLUMN_NAME, name) for name in fk.ref_columns),
    ):
        if len(name) > 64 or name.endswith(" "):
            raise mysql_error(errno, name)


def _build_foreign_key(table: Table, spec: ForeignKeySpec) -> ForeignKey:
    label = spec.name or spec.index_name or "foreign key without name"
    if not spec.ref_columns or len(spec.ref_columns) != len(spec.columns):
        raise mysql_error(ER.WRONG_FK_DEF, label, "Key reference and table reference don't match")
    prefix = f"{table.name}_ibfk_"
    name = spec.name or f"{prefix}{find_last_number(prefix, [fk.name for fk in table.foreign_keys]) + 1}"
    if len(name) > 64:
        raise mysql_error(ER.TOO_LONG_IDENT, name)
    columns = []
    for column_name in spec.columns:
        column = table.column(column_name)
        if column is None:
            raise mysql_error(ER.KEY_COLUMN_DOES_NOT_EXITS, column_name)
        if column.name in columns:
            raise mysql_error(ER.DUP_FIELDNAME, column.name)
        if "SET NULL" in (spec.on_delete, spec.on_update) and not column.nullable:
            raise mysql_error(ER.FK_COLUMN_NOT_NULL, column.name, name)
        if column.generated is not None and (spec.on_update in ("CASCADE", "SET NULL") or spec.on_delete == "SET NULL"):
            clause = "ON DELETE SET NULL" if spec.on_delete == "SET NULL" else f"ON UPDATE {spec.on_update}"
            raise mysql_error(ER.WRONG_FK_OPTION_FOR_GENERATED_COLUMN, clause)
        columns.append(column.name)
    stored = [column.generated for column in table.columns if column.generated and column.generated_stored]
    is_base = any(referenced_columns(expression) & set(map(str.lower, columns)) for expression in stored)
    if is_base and {"CASCADE", "SET NULL"} & {spec.on_delete, spec.on_update}:
        raise mysql_error(ER.CANNOT_ADD_FOREIGN)
    return ForeignKey(
        name,
        tuple(columns),
        spec.ref_database or table.database,
        spec.ref_table,
        tuple(spec.ref_columns),
        spec.on_delete,
        spec.on_update,
    )


def check_against_parent(table: Table, fk: ForeignKey, parent: Table) -> ForeignKey:
    """Validate `fk` and return it with the parent's spelling of the column names. Raises 3734, 3780, 1822."""
    fk = _resolve_parent_columns(table, fk, parent)
    if find_parent_index(parent, fk.ref_columns) is None:
        raise mysql_error(ER.FK_NO_INDEX_PARENT, fk.name, parent.name)
    return fk


def _resolve_parent_columns(table: Table, fk: ForeignKey, parent: Table) -> ForeignKey:
    names = []
    for child_name, parent_name in zip(fk.columns, fk.ref_columns, strict=True):
        child, referenced = table.column(child_name), parent.column(parent_name)
        if referenced is None or child is None:
            raise mysql_error(ER.FK_NO_COLUMN_PARENT, parent_name, fk.name, parent.name)
        if not are_compatible(table, child.type, referenced.type) or child.type.collation != referenced.type.collation:
            raise mysql_error(ER.FK_INCOMPATIBLE_COLUMNS, child.name, referenced.name, fk.name)
        names.append(referenced.name)
    return replace(fk, ref_columns=tuple(names))


def are_compatible(table: Table, a: ColumnType, b: ColumnType) -> bool:
    """Return True if a foreign key can link columns of these types, provided that their collations are equal."""
    if a.name == "decimal" and (a.length, a.scale) != (b.length, b.scale):
        return False
    if {a.name, b.name} <= {"smallint", "int", "bigint"} and "ENGINE_ATTRIBUTE" in table.options:
        return a.unsigned == b.unsigned  # PostgreSQL has defined the table, and links integers of any size.
    if a.name != b.name:
        return {a.name, b.name} in ({"char", "varchar"}, {"binary", "varbinary"})
    return a.unsigned == b.unsigned or a.name in ("decimal", "float", "double")


def _covers(index: Index, columns: Sequence[str]) -> bool:
    """Return True if `index` starts with `columns`, in order and without prefix lengths."""
    leading = [(part.column.lower(), part.length) for part in index.parts[: len(columns)]]
    return index.kind == "BTREE" and leading == [(name.lower(), None) for name in columns]


def _ensure_child_index(table: Table, spec: ForeignKeySpec, fk: ForeignKey, later_indexes: Collection[str]) -> Table:
    # As in MySQL, the index of a new foreign key replaces one that an earlier foreign key has added.
    key = KeySpec("KEY", "", [(column, None, False) for column in fk.columns])
    table = replace(table, indexes=drop_superseded_indexes(table.indexes, key))
    if find_covering_index(table, fk.columns) is not None:
        return table
    taken = [i.name for i in table.indexes]
    name = spec.name or spec.index_name
    if not name or name.lower() in map(str.lower, taken):
        name = generate_index_name(fk.columns[0], taken)
    index = Index(name, tuple(IndexPart(c) for c in fk.columns), generated=True)
    # The sorts are stable, and unique indexes come first wherever they were defined.
    indexes = sorted((*table.indexes, index), key=lambda i: i.name in later_indexes and not i.declared_unique)
    return replace(table, indexes=sort_indexes(indexes, table.columns))


def drop_superseded_indexes(indexes: Sequence[Index], key: KeySpec) -> tuple[Index, ...]:
    """Drop the implicit foreign key indexes that the full-length, ascending leading parts of `key` make redundant."""
    full_parts = [
        None if length is not None or descending else column.lower() for column, length, descending in key.parts
    ]
    return tuple(
        index
        for index in indexes
        if not index.generated
        or key.kind == "FULLTEXT"
        or full_parts[: len(index.parts)] != [column.lower() for column in index.columns]
    )


def find_last_number(prefix: str, names: Iterable[str]) -> int:
    """Return the largest number that follows `prefix` in the `names` of constraints, or 0 if none does."""
    matches = (re.fullmatch(re.escape(prefix) + r"(\d+)", name, re.IGNORECASE) for name in names)
    return max((int(match[1]) for match in matches if match), default=0)


def rename_referenced_columns(child: Table, parent: Table, names: Mapping[str, str]) -> Table:
    """Return `child` with new column `names` (by lower-case old name) in its foreign keys to `parent`."""
    keys = []
    for fk in child.foreign_keys:
        if (fk.ref_database, fk.ref_table) == (parent.database, parent.name):
            fk = replace(fk, ref_columns=tuple(names.get(name.lower(), name) for name in fk.ref_columns))
        keys.append(fk)
    return replace(child, foreign_keys=tuple(keys))


def rename_definition(table: Table, target: tuple[str, str]) -> Table:
    """Return `table` with a new database and name, which its implicit constraint names follow."""

    def rename(name: str, infix: str) -> str:
        number = name.removeprefix(table.name + infix)
        return target[1] + infix + number if number != name and number.isdigit() else name

    keys = tuple(replace(fk, name=rename(fk.name, "_ibfk_")) for fk in table.foreign_keys)
    checks = tuple(replace(check, name=rename(check.name, "_chk_")) for check in table.checks)
    return replace(table, database=target[0], name=target[1], foreign_keys=keys, checks=checks)


def find_parent_index(table: Table, columns: Sequence[str]) -> Index | None:
    """Return the first index that a foreign key to `columns` can use. Each index ends with the primary key."""
    key_parts = () if table.key_index is None else table.key_index.parts
    for index in table.indexes:
        suffix = [part for part in key_parts if part.column not in index.columns]
        if _covers(replace(index, parts=(*index.parts, *suffix)), columns):
            return index
    return None


def find_covering_index(table: Table, columns: Sequence[str]) -> Index | None:
    """Return the first index of `table` that can serve a foreign key over `columns`."""
    return next((index for index in table.indexes if _covers(index, columns)), None)
