"""Builds on a reader the indexes that the writer has prepared for a running ALTER TABLE.

A reader that began only at the commit could be promoted without a unique index, and each write would scan the table.
"""

from __future__ import annotations

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.redo.frames import PreparedIndexes


def list_prepared_indexes(store: RowStore) -> PreparedIndexes:
    return [
        (table_id, [index.columns for index in indexes])
        for table_id, _ in store.list_loaded()
        if (stored := store.table(table_id)) and stored.copy and (indexes := stored.copy.last_layout.more_indexes)
    ]


def set_prepared_indexes(engine: Engine, wanted: PreparedIndexes) -> None:
    """Apply `wanted`, and keep it for the tables that are loaded later."""
    engine.announced_indexes = wanted
    apply_prepared_indexes(engine)


def apply_prepared_indexes(engine: Engine) -> None:
    """Prepare the announced indexes of the loaded tables, and drop all other prepared ones."""
    store, wanted = engine.row_store, dict(engine.announced_indexes)
    for table_id, indexes in ({table_id: () for table_id, _ in list_prepared_indexes(store)} | wanted).items():
        if (stored := store.table(table_id)) is not None:
            table = stored.keys.table  # It may be newer than the announcement.
            store.prepare_indexes(table, [names for names in indexes if all(map(table.column, names))])
