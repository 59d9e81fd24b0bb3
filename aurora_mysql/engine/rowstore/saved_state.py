"""Saves the row store regularly, and opens what the previous process has saved."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from dataclasses import dataclass
from weakref import WeakKeyDictionary

import msgpack

from aurora_mysql.catalog.model import CatalogDelta
from aurora_mysql.core._native import SavedTable, Store, StoreError, Table, UnstorableError
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.rowstore.layout import StoreLayout
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.table_copy import TableCopy
from aurora_mysql.engine.rowstore.workers import Workers
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.catalog_codec import decode_delta, encode_delta

log = logging.getLogger(__name__)

#: A save that a schema change has prevented is repeated after this time.
_RETRY_S = 0.05


@dataclass(frozen=True, slots=True)
class OpenedTable:
    """A saved table. It has every commit before `next_lsn`."""

    native: Table
    layout: StoreLayout
    next_lsn: int
    rows: int


@dataclass(frozen=True, slots=True)
class SavedState:
    """`lsn` and `commit_time_us` identify the newest commit that the tables may have rows of."""

    store: Store
    lsn: int
    commit_time_us: int
    tables: list[OpenedTable]


def open_saved_state(file: StoreFile, volume_id: str) -> SavedState | None:
    """Return what the file has, or None after deleting a file that is of no use. Call this on a worker thread."""
    try:
        store = file.open_saved()
        if store is None:
            return None
        saved_volume_id, saved = store.read_saved()
        if saved_volume_id != volume_id:
            raise StoreError("it belongs to another volume")
        tables = [table for one in saved if (table := _open_table(store, one)) is not None]
        store.finish_opening()
    except (StoreError, UnstorableError, OSError) as error:
        file.discard(error)
        return None
    return SavedState(store, *store.get_position(), tables)


def _open_table(store: Store, saved: SavedTable) -> OpenedTable | None:
    try:
        next_lsn, rows, description = msgpack.unpackb(saved.note)
        (table,) = filter(None, decode_delta(msgpack.unpackb(description)[0]).tables.values())
    except (StorageError, ValueError) as error:
        raise StoreError(f"another release has saved its tables: {error}") from None
    layout = StoreLayout(TableKeys(table))
    if msgpack.unpackb(_describe(layout))[1:] != msgpack.unpackb(description)[1:]:
        log.info("%r is loaded again, because this release stores it differently", f"{table.database}.{table.name}")
        return None
    return OpenedTable(store.open_table(saved, layout.schema), layout, next_lsn, rows)


def _describe(layout: StoreLayout) -> bytes:
    """Return the table's definition, and what the layout has made of it."""
    definition = encode_delta(CatalogDelta(tables={("", ""): layout.table}))
    described: bytes = msgpack.packb([definition, layout.kinds, layout.name_indexes()])
    return described


class Saver:
    """Belongs to the event loop.

    Args:
        list_copies: returns the complete tables and the LSN of the last installed commit, or None while a schema change
            or the catch-up after a start keeps them from matching.
    """

    def __init__(
        self,
        file: StoreFile,
        workers: Workers,
        volume_id: str,
        list_copies: Callable[[], tuple[list[TableCopy], int] | None],
    ) -> None:
        self._file, self._workers, self._volume_id, self._list_copies = file, workers, volume_id, list_copies
        self._descriptions: WeakKeyDictionary[StoreLayout, bytes] = WeakKeyDictionary()
        self._saved: object = None
        self._lock = asyncio.Lock()
        self._spares_disk = True

    async def save(self, timeout_s: float) -> None:
        """Save the store if it has changed, unless schema changes prevent that for `timeout_s`."""
        async with self._lock:
            store, deadline_s = self._file.store, time.monotonic() + timeout_s
            if store is None or not self._file.is_durable or self._summarize() == self._saved:
                return
            try:
                await self._workers.run(self._file.update_limit, store)
                while store is self._file.store and not await self._try_save(store) and time.monotonic() < deadline_s:
                    await asyncio.sleep(_RETRY_S)
            except (StoreError, OSError) as error:
                self._file.on_failure(store, error)

    async def save_for_shutdown(self) -> None:
        """Save at the disk's full speed, because the next process is waiting."""
        self._spares_disk = False
        if self._file.store is not None:
            self._file.store.hurry()
        await self.save(timeout_s=0)

    def _summarize(self) -> object:
        copies, lsn = self._list_copies() or ([], None)
        return lsn, [
            (id(copy.native), copy.waiting_lsn, copy.native.has_unbuilt_indexes, copy.native.has_exact_indexes)
            for copy in copies
        ]

    async def _try_save(self, store: Store) -> bool:
        if (listed := self._list_copies()) is None:
            return False
        (copies, lsn), summary = listed, self._summarize()
        tables = [(copy.native, copy.layout, copy.waiting_lsn or lsn + 1, copy.rows) for copy in copies]

        def save() -> bool:
            notes = [(table[0], self._make_note(*table[1:])) for table in tables]
            return store.save(self._volume_id, notes, self._spares_disk)

        is_saved = await self._workers.run(save)
        self._saved = summary if is_saved else None
        return is_saved

    def _make_note(self, layout: StoreLayout, next_lsn: int, rows: int) -> bytes:
        if layout not in self._descriptions:
            self._descriptions[layout] = _describe(layout)
        note: bytes = msgpack.packb([next_lsn, rows, self._descriptions[layout]])
        return note
