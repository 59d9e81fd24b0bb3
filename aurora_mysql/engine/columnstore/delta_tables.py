"""The two DuckDB tables in which a large table's delta can survive checkpoints, and grow beyond memory.

Creating or dropping a table blocks checkpoints until all older transactions have ended. The tables are therefore
created ahead of need, normally together with the drop of the indexes or with a schema change, and a merge only empties
them. Earlier releases ignore empty ones. They get rows only once :attr:`Format.STORED_DELTAS` is active.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping
from dataclasses import replace

import pyarrow as pa

from aurora_mysql.catalog.duckdb_schema import name_delta_tables, quote
from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.engine.columnstore.database import ColumnStore
from aurora_mysql.engine.columnstore.delta import STEP, Delta
from aurora_mysql.engine.columnstore.local_indexes import LocalIndexes
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.errors import StorageError
from aurora_mysql.util.formats import Format, Formats
from aurora_mysql.util.lsn import ZERO_LSN

log = logging.getLogger(__name__)

_KEYS_TABLE = re.compile(r"t(\d+)_delta_keys")


def _start_empty(table: Table) -> Delta:
    layout = ArrowLayout(table)
    return Delta.start(table, ZERO_LSN, layout.keys(()), layout.rows(()))


def _describe_layout(table: Table) -> object:
    layout = ArrowLayout(table)
    return layout.names, layout.hidden_names, layout.types, layout.key_names


class DeltaTables:
    """Belongs to the applier thread. Its methods work in the applier's open transaction, if there is one."""

    def __init__(self, store: ColumnStore, indexes: LocalIndexes, formats: Formats) -> None:
        self._store = store
        self._indexes = indexes
        self._formats = formats
        self._is_active = False
        #: The definitions that have delta tables, by id. It is replaced, never changed, so a rollback can restore it.
        self.prepared: Mapping[int, Table] = {}

    def load(self, catalog: Catalog) -> dict[str, Delta]:
        """Return the stored deltas of a file that was just opened, and create the missing delta tables.

        Raises:
            StorageError: if a delta belongs to no table.
        """
        deltas: dict[str, Delta] = {}
        for found in filter(None, map(_KEYS_TABLE.fullmatch, self._store.table_rows())):
            table_id = int(found[1])
            sizes = (f"(SELECT count(*), max({quote(STEP)}) FROM {name})" for name in name_delta_tables(table_id))
            ((keys, key_step, rows, row_step),) = self._store.root.execute(f"FROM {', '.join(sizes)}").fetchall()
            if not (keys or rows):
                self._drop(table_id)  # an earlier release may have changed the table
            elif (table := catalog.tables_by_id.get(table_id)) is None:
                raise StorageError(f"the DuckDB file has a delta of table id {table_id}, which its catalog lacks")
            else:
                steps = max(key_step or 0, row_step or 0) + 1
                deltas[table.storage_name] = replace(
                    _start_empty(table), steps=steps, stored_keys=keys, stored_rows=rows
                )
        self.prepared = {delta.table.id: delta.table for delta in deltas.values()}
        for table in catalog.tables.values():
            self.prepare(table)
        return deltas

    def prepare(self, table: Table, *, is_changing_schema: bool = False) -> None:
        """Create the delta tables if the table needs them, unless that should wait for an old transaction."""
        name, indexes = table.storage_name, self._indexes
        if table.id in self.prepared or table.is_rebuild or name not in indexes.unindexed or not indexes.is_large(name):
            return
        if name not in self._store.uncopied and (is_changing_schema or indexes.may_change(name)):
            self.create(table)

    def create(self, table: Table) -> Delta:
        """Create the delta tables, and return the empty delta."""
        self._write("CREATE TABLE {} AS", delta := _start_empty(table))
        self.prepared = {**self.prepared, table.id: table}
        return delta

    def drop(self, table_id: int) -> None:
        if table_id in self.prepared:
            self._drop(table_id)

    def follow_schema_change(self, catalog: Catalog) -> None:
        """Drop the delta tables that don't fit `catalog`. Their deltas must have been merged."""
        for old in self.prepared.values():
            new = catalog.tables_by_id.get(old.id)
            if new is not old and (new is None or _describe_layout(new) != _describe_layout(old)):
                self._drop(old.id)

    def _drop(self, table_id: int) -> None:
        for name in name_delta_tables(table_id):
            self._store.root.execute(f"DROP TABLE {name}")
        self.prepared = {id_: table for id_, table in self.prepared.items() if id_ != table_id}

    def can_store(self, table_id: int) -> bool:
        if table_id not in self.prepared:
            return False
        try:
            self._is_active = self._is_active or self._formats.is_active(Format.STORED_DELTAS)
        except StorageError as error:
            log.warning("a delta is merged instead of stored: %s", error)
        return self._is_active

    def store(self, delta: Delta) -> Delta:
        """Move the steps that are in memory to the delta tables, and return the delta that stands for them."""
        self._write("INSERT INTO {}", delta)
        return replace(
            delta,
            keys=pa.Table.from_batches([], delta.keys.schema),
            rows=pa.Table.from_batches([], delta.rows.schema),
            stored_keys=delta.stored_keys + len(delta.keys),
            stored_rows=delta.stored_rows + len(delta.rows),
        )

    def clear(self, delta: Delta) -> None:
        """Delete the stored steps of a delta that has been merged."""
        for name in name_delta_tables(delta.table.id) if delta.is_stored else ():
            self._store.root.execute(f"DELETE FROM {name}")

    def _write(self, statement: str, delta: Delta) -> None:
        slot = self._store.input
        contents: tuple[pa.Table, pa.Table] = (delta.keys, delta.rows)
        for name, content in zip(name_delta_tables(delta.table.id), contents, strict=True):
            slot.table = content
            try:
                self._store.root.execute(f"{statement.format(name)} SELECT * FROM {slot.name}")
            finally:
                slot.clear()
