"""Builds on a reader the indexes that the writer has prepared for a running ALTER TABLE.

A reader that began only at the commit could be promoted without a unique index, and each write would scan the table.
"""

from __future__ import annotations

from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.redo.frames import PreparedIndexes


def list_prepared_indexes(store: RowStore) -> PreparedIndexes:
    return [
        (table_id, [index.columns for index in indexes])
        for table_id, _ in store.list_loaded()
        if (stored := store.table(table_id)) and stored.copy and (indexes := stored.copy.last_layout.more_indexes)
    ]


def set_prepared_indexes(store: RowStore, wanted: PreparedIndexes) -> None:
    """Prepare the `wanted` indexes of the loaded tables, and drop all other prepared ones."""
    for table_id, indexes in ({table_id: () for table_id, _ in list_prepared_indexes(store)} | dict(wanted)).items():
        if (stored := store.table(table_id)) is not None:
            store.prepare_indexes(stored.keys.table, indexes)
