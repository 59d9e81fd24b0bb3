"""Classifies the DuckDB statements of schema changes by what they do to stored rows."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence

from aurora_mysql.catalog.duckdb_schema import find_added_value
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.redo.record import Commit, SchemaChange
from aurora_mysql.util.lsn import Lsn

_CREATE_OR_DROP = re.compile(r"CREATE TABLE [\w.]+ \(|CREATE INDEX |DROP (TABLE|VIEW) ")
_REDEFINITION = re.compile(r"CREATE VIEW |ALTER TABLE [\w.]+ ADD COLUMN ")
_CREATE_TABLE = re.compile(r"CREATE TABLE (?:vol\.main\.)?(\w+) \(")
_DROP_TABLE = re.compile(r"DROP TABLE (?:IF EXISTS )?(?:vol\.main\.)?(\w+)")
_TARGET = re.compile(
    r"(?:(?:CREATE|ALTER|DROP) (?:TABLE|VIEW)(?: IF EXISTS)?|CREATE INDEX \w+ ON) (?:vol\.main\.)?t(\d+)\b"
)


def ignores_rows(change: SchemaChange) -> bool:
    """Return True if a change only creates empty tables and drops tables, so earlier commits can't affect it."""
    return all(map(_CREATE_OR_DROP.match, change.statements))


def may_copy_rows(change: SchemaChange) -> bool:
    return not all(_CREATE_OR_DROP.match(sql) or _REDEFINITION.match(sql) for sql in change.statements)


def list_affected(change: SchemaChange, catalog: Catalog) -> set[str] | None:
    """Return the storage names of the tables that a change of `catalog` reads or redefines, or None if any may be."""
    if may_copy_rows(change):
        return None
    tables = [*change.delta.defined_tables, *catalog.list_replaced(change.delta)]
    return {*(table.storage_name for table in tables), *list_dropped(change)}


def list_runnable(change: SchemaChange, catalog: Catalog, uncopied: Collection[str]) -> Sequence[str]:
    """Return the statements of a change of `catalog`, without those for the storage names that DuckDB lacks."""
    if not uncopied:
        return change.statements
    defined = {table.id: table for table in change.delta.defined_tables}

    def is_runnable(statement: str) -> bool:
        if (found := _TARGET.match(statement)) is None:
            return True
        table = defined.get(int(found[1])) or catalog.tables_by_id.get(int(found[1]))
        return (f"t{found[1]}" if table is None else table.storage_name) not in uncopied

    return list(filter(is_runnable, change.statements))


def may_change_table(statement: str, storage_name: str) -> bool:
    """Return False if a statement leaves a DuckDB table as it is. Its columns' names and values may look like that."""
    if (found := _TARGET.match(statement)) is None:
        return re.search(rf"\b{storage_name}\b", statement) is not None
    return f"t{found[1]}" == storage_name


def list_added_values(change: SchemaChange) -> list[str]:
    """Return the SQL of the values that a change gives to the existing rows in new columns."""
    altering = [statement for statement in change.statements if statement.startswith("ALTER TABLE ")]
    tables = change.delta.defined_tables if altering else ()
    columns = [(table.storage_name, name) for table in tables for name in table.stored_columns]
    return [value for sql in altering for column in columns if (value := find_added_value(sql, *column))]


def list_created(change: SchemaChange) -> list[str]:
    """Return the storage names of the tables that a change creates."""
    return [found[1] for found in map(_CREATE_TABLE.match, change.statements) if found]


def list_dropped(change: SchemaChange) -> list[str]:
    """Return the storage names of the tables that a change drops."""
    return [found[1] for found in map(_DROP_TABLE.match, change.statements) if found]


def find_drops(commits: Sequence[Commit]) -> dict[str, Lsn]:
    """Return the storage names of the tables that `commits` drop before anything reads them, with each drop's LSN."""
    drops: dict[str, Lsn] = {}
    for commit in commits:
        if commit.schema is not None:
            if not ignores_rows(commit.schema):
                break
            drops |= dict.fromkeys(list_dropped(commit.schema), commit.lsn)
    return drops
