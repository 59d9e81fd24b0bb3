"""Drops and builds the columnar copies of tables, on the applier's thread.

A table without a copy doesn't exist in DuckDB, so a query that overlooks that fails instead of finding no rows. For the
same reason, a new copy gets its table's name only when it is complete.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, replace

import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import (
    drop_table_statements,
    duckdb_collation,
    duckdb_type,
    name_delta_tables,
    quote,
    stored_names,
    view_statement,
)
from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.engine.columnstore.apply_sql import RowStatements
from aurora_mysql.engine.columnstore.batch_writer import BatchWriter, TableStates
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.delta import Delta
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.redo.record import TableChange
from aurora_mysql.redo.spilled_changes import load_change
from aurora_mysql.util.lsn import ZERO_LSN

_NEW_COPY = "vol.main.aurora_new_copy"


@dataclass(frozen=True, slots=True)
class CopyBuild:
    """A copy that is being filled. `delta` has the table's changes since the build began, in the delta tables."""

    table: Table
    delta: Delta
    rows: int = 0


class BuildWriter(BatchWriter):
    """Stores the changes of a table whose copy is being filled. The rows that fill it may include some of those."""

    def __init__(
        self, store: ColumnStore, tables: TableStates, get_statements: Callable[[int], RowStatements], delta: Delta
    ) -> None:
        super().__init__(store, tables, get_statements, ZERO_LSN)
        self.delta = delta

    def write(self, changes: Iterable[TableChange]) -> None:
        """Store the changes of one commit. Without before-images, each row replaces any other with its key."""
        self.add_large(replace(load_change(change), before=None) for change in changes)
        self._flush()

    def _prepare(self, statements: RowStatements, deleted: int, rows: pa.Table) -> bool:
        return True

    def _defer(self, statements: RowStatements, keys: pa.Table, rows: pa.Table) -> None:
        self.delta = self._tables.delta_tables.store(self.delta.extend(keys, rows))
        self._tables.widths.added_bytes += rows.nbytes


def remove_unfinished_copy(store: ColumnStore, catalog: Catalog) -> None:
    """Drop what a build has left in a file that was just opened."""
    if store.uncopied:
        store.root.execute(f"DROP TABLE IF EXISTS {_NEW_COPY}")
        existing = {f"vol.main.{name}" for name in store.table_rows()}
        for table in catalog.tables_by_id.values():
            if table.storage_name in store.uncopied:
                for name in existing.intersection(name_delta_tables(table.id)):
                    store.root.execute(f"DROP TABLE {name}")


def drop_copy(store: ColumnStore, tables: TableStates, table: Table) -> None:
    """Drop the copy of a storage with only one definition. This and the functions below need an open transaction."""
    for statement in drop_table_statements([table]):
        store.root.execute(statement)
    tables.delta_tables.drop(table.id)


def begin_build(store: ColumnStore, tables: TableStates, table: Table) -> CopyBuild:
    types = [(duckdb_type(column.type), duckdb_collation(column.type)) for column in table.columns]
    kinds = [f"{kind} COLLATE {collation}" if collation else kind for kind, collation in types]
    names = list(map(quote, stored_names(table).values()))
    kinds += ["VARCHAR"] * (len(names) - len(kinds))
    store.root.execute(f"CREATE TABLE {_NEW_COPY} ({', '.join(map(' '.join, zip(names, kinds, strict=True)))})")
    return CopyBuild(table, tables.delta_tables.create(table))


def add_rows(store: ColumnStore, tables: TableStates, build: CopyBuild, rows: pa.Table) -> CopyBuild:
    """Append rows that have the table's physical layout."""
    tables.widths.add(build.table.storage_name, len(rows), rows.nbytes)
    store.reserve_for_values(tables.widths.vector_bytes)
    store.input.table, selected = rows, ", ".join(ArrowLayout(build.table).selected)
    try:
        store.root.execute(f"INSERT INTO {_NEW_COPY} SELECT {selected} FROM {store.input.name}")
    finally:
        store.input.clear()
    return replace(build, rows=build.rows + len(rows))


def finish_build(store: ColumnStore, tables: TableStates, build: CopyBuild) -> None:
    store.root.execute(f"ALTER TABLE {_NEW_COPY} RENAME TO {build.table.storage_name}")
    if build.table.stored is not None:
        store.root.execute(view_statement(build.table))


def abandon_build(store: ColumnStore, tables: TableStates, build: CopyBuild) -> None:
    store.root.execute(f"DROP TABLE {_NEW_COPY}")
    tables.delta_tables.drop(build.table.id)
