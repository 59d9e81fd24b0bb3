"""Classifies the DuckDB statements of schema changes by what they do to stored rows."""

from __future__ import annotations

import re
from collections.abc import Sequence

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.redo.record import Commit, SchemaChange
from aurora_mysql.util.lsn import Lsn

_CREATE_OR_DROP = re.compile(r"CREATE TABLE [\w.]+ \(|CREATE INDEX |DROP (TABLE|VIEW) ")
_REDEFINITION = re.compile(r"CREATE VIEW |ALTER TABLE [\w.]+ ADD COLUMN ")
_CREATE_TABLE = re.compile(r"CREATE TABLE (?:vol\.main\.)?(\w+) \(")
_DROP_TABLE = re.compile(r"DROP TABLE (?:IF EXISTS )?(?:vol\.main\.)?(\w+)")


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
