"""Removes the rows of the tables that a replay doesn't need from its commits."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import replace

from aurora_mysql.catalog.model import Catalog
from aurora_mysql.engine.columnstore.schema_statements import may_copy_rows
from aurora_mysql.redo.record import Commit, SchemaChange

_PHYSICAL_NAME = re.compile(r"\bt(\d+)\b")


class SkippedRowsError(Exception):
    """A schema change reads a table whose rows were skipped, so the replay must start again with all tables."""


def select_tables(commits: Iterable[Commit], catalog: Catalog, storage_names: Collection[str]) -> Iterator[Commit]:
    """Yield the commits that follow `catalog` with only the rows of `storage_names`. Raises SkippedRowsError."""
    skipped: set[str] = set()
    for commit in commits:
        if commit.schema is not None:
            if not skipped.isdisjoint(_list_read_tables(commit.schema, catalog)):
                raise SkippedRowsError
            catalog = catalog.apply(commit.schema.delta)
        changes = []
        for change in commit.changes:
            name = _get_storage_name(catalog, change.table_id)
            if name in storage_names:
                changes.append(change)
            else:
                skipped.add(name)
        yield replace(commit, changes=changes)


def _list_read_tables(change: SchemaChange, catalog: Catalog) -> list[str]:
    """Return at least the storage names of the tables whose rows a change's statements read."""
    numbers = _PHYSICAL_NAME.findall(" ".join(change.statements)) if may_copy_rows(change) else ()
    return [_get_storage_name(catalog, int(number)) for number in numbers]


def _get_storage_name(catalog: Catalog, table_id: int) -> str:
    table = catalog.tables_by_id.get(table_id)
    return f"t{table_id}" if table is None else table.storage_name
