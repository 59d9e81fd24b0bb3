"""Saves the row store, holds a saved state still while a peer copies it, and opens a saved state."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import AsyncIterator, Callable, Collection
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import BinaryIO
from weakref import WeakKeyDictionary

import msgpack

from aurora_mysql.catalog.model import CatalogDelta, Index, IndexPart
from aurora_mysql.core._native import SavedTable, Store, StoreError, Table, UnstorableError
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.rowstore.layout import StoreLayout
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.table_copy import TableCopy
from aurora_mysql.engine.rowstore.workers import Workers
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.catalog_codec import decode_delta, encode_delta
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

#: A save that a schema change has prevented is repeated after this time.
_RETRY_S = 0.05
_HOLD_TIMEOUT_S = 60.0
#: A held file can't reuse its saved pages. It may grow by its size or by this much, but only into half of its room.
_MIN_GROWTH_BYTES = 256 << 20


@dataclass(frozen=True, slots=True)
class OpenedTable:
    """A saved table. It has every commit before `next_lsn`."""

    native: Table
    layout: StoreLayout
    next_lsn: Lsn
    rows: int


@dataclass(frozen=True, slots=True)
class SavedState:
    """`lsn` and `commit_time_us` identify the newest commit that the tables may have rows of."""

    store: Store
    lsn: Lsn
    commit_time_us: int
    tables: list[OpenedTable]


def open_saved_state(file: StoreFile, path: Path, volume_ids: Collection[str]) -> SavedState:
    """Open a saved store beside the current one. Call this on a worker thread. Raises StoreError or OSError."""
    store = file.open_saved(path)
    saved_volume_id, saved = store.read_saved()
    if saved_volume_id not in volume_ids:
        raise StoreError("it belongs to another volume")
    try:
        tables = [table for one in saved if (table := _open_table(store, one)) is not None]
    except UnstorableError as error:
        raise StoreError(f"this release can't store its tables: {error}") from None
    return SavedState(store, *store.get_position(), tables)


def _open_table(store: Store, saved: SavedTable) -> OpenedTable | None:
    try:
        next_lsn, rows, description, *prepared = msgpack.unpackb(saved.note)
        (table,) = filter(None, decode_delta(msgpack.unpackb(description)[0]).tables.values())
    except (StorageError, ValueError) as error:
        raise StoreError(f"another release has saved its tables: {error}") from None
    layout = StoreLayout(TableKeys(table), [Index("", tuple(map(IndexPart, columns))) for columns in prepared])
    if msgpack.unpackb(_describe(layout))[1:] != msgpack.unpackb(description)[1:]:
        log.info("%r is loaded again, because this release stores it differently", f"{table.database}.{table.name}")
        return None
    return OpenedTable(store.open_table(saved, layout.schema), layout, next_lsn, rows)


def _describe(layout: StoreLayout) -> bytes:
    """Return the table's definition, and what the layout has made of it."""
    definition = encode_delta(CatalogDelta(tables={("", ""): layout.table}))
    described: bytes = msgpack.packb([definition, layout.kinds, layout.name_indexes()])
    return described


def _is_within(position: tuple[Lsn, int] | None, newest: tuple[Lsn, int] | None) -> bool:
    return newest is None or (position is not None and position[0] <= newest[0] and position[1] <= newest[1])


@dataclass(frozen=True, slots=True)
class Lease:
    """The first `size_bytes` of `file` have a saved state, until `check` raises StorageError."""

    file: BinaryIO
    size_bytes: int
    check: Callable[[], None]


@dataclass(slots=True)
class _Hold:
    store: Store
    size_bytes: int
    max_bytes: int
    leases: int = 0
    end_reason: str = ""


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
        list_copies: Callable[[], tuple[list[TableCopy], Lsn] | None],
    ) -> None:
        self._file, self._workers, self._volume_id, self._list_copies = file, workers, volume_id, list_copies
        self._descriptions: WeakKeyDictionary[StoreLayout, bytes] = WeakKeyDictionary()
        self._saved: object = None
        self._lock = asyncio.Lock()
        self._spares_disk, self._last_position = True, file.position
        self._hold: _Hold | None = None

    @property
    def can_save(self) -> bool:
        return not self.is_held and self._list_copies() is not None

    async def save(self, timeout_s: float) -> None:
        """Save the store if it has changed, unless it is held, or schema changes prevent that for `timeout_s`."""
        async with self._lock:
            if not self.is_held:
                # Without recent commits, no sync of the redo would have to wait for the disk.
                position, self._last_position = self._last_position, self._file.position
                await self._save(timeout_s, spares_disk=position != self._last_position)

    async def _save(self, timeout_s: float, *, spares_disk: bool) -> Store | None:
        """Return the store if it is now saved."""
        store, deadline_s = self._file.store, time.monotonic() + timeout_s
        if store is None or not self._file.is_durable:
            return None
        if self._summarize() == self._saved:
            return store
        try:
            await self._workers.run(self._file.update_limit, store)
            while store is self._file.store:
                if await self._try_save(store, spares_disk=spares_disk and self._spares_disk):
                    return store
                if time.monotonic() >= deadline_s:
                    break
                await asyncio.sleep(_RETRY_S)
        except (StoreError, OSError) as error:
            self._file.on_failure(store, error)
        return None

    @property
    def is_held(self) -> bool:
        """True while a peer is copying the file, which therefore isn't saved and frees no saved page."""
        return self._hold is not None

    def revoke(self, reason: str) -> None:
        """End all leases, so that the file can be saved again."""
        if self._hold is not None:
            self._hold.end_reason, self._hold = reason, None

    @asynccontextmanager
    async def hold(self, newest: tuple[Lsn, int] | None = None) -> AsyncIterator[Lease]:
        """Save the store, and keep that state in the file. Raises StorageError, StoreError or OSError.

        Flushes continue, because they overwrite no page of the last saved state. Concurrent leases share one state.
        If the store has passed the LSN or the time in `newest`, its last saved state is kept, unless that has too.
        """
        if self._file.store is not None:
            self._file.store.hurry()
        async with self._lock:
            hold = self._hold = self._hold or await self._begin_hold(newest)
        hold.leases += 1
        try:
            with self._file.path.open("rb") as file:
                self._check(hold)
                if not _is_within(self._file.saved_position, newest):
                    raise StorageError("its saved state is later than the clone")
                yield Lease(file, hold.size_bytes, lambda: self._check(hold))
        finally:
            hold.leases -= 1
            if not hold.leases and hold is self._hold:
                self.revoke("the lease has ended")

    async def _begin_hold(self, newest: tuple[Lsn, int] | None) -> _Hold:
        store = self._file.store
        if _is_within(self._file.position, newest):
            store = await self._save(_HOLD_TIMEOUT_S, spares_disk=False)
        if store is None:
            raise StorageError("the row store can't be saved now")
        size_bytes = store.file_bytes
        room_bytes = max(await self._workers.run(self._file.update_limit, store) - size_bytes, 0)
        return _Hold(store, size_bytes, size_bytes + min(max(size_bytes, _MIN_GROWTH_BYTES), room_bytes // 2))

    def _check(self, hold: _Hold) -> None:
        if hold is self._hold and hold.store is not self._file.store:
            self.revoke("the file was discarded")
        if hold is self._hold and hold.store.is_erased:
            self.revoke("the file has needed the space of its saved state")
        if hold is self._hold and hold.store.file_bytes > hold.max_bytes:
            self.revoke("the file has grown too much meanwhile")
        if hold.end_reason:
            raise StorageError(hold.end_reason)

    async def save_for_shutdown(self) -> None:
        """Save without pauses, because the next process is waiting."""
        self._spares_disk = False
        if self._file.store is not None:
            self._file.store.hurry()
        self.revoke("the instance is shutting down")
        await self.save(timeout_s=0)

    def _summarize(self) -> object:
        copies, lsn = self._list_copies() or ([], None)
        tables = [(id(copy.native), copy.waiting_lsn, copy.native.has_unbuilt_indexes) for copy in copies]
        return lsn, tables, self._file.store and self._file.store.merge_steps

    async def _try_save(self, store: Store, *, spares_disk: bool) -> bool:
        if (listed := self._list_copies()) is None:
            return False
        (copies, lsn), summary = listed, self._summarize()
        tables = [(copy.native, copy.layout, copy.waiting_lsn or lsn + 1, copy.rows) for copy in copies]

        def save() -> bool:
            notes = [(table[0], self._make_note(*table[1:])) for table in tables]
            return store.save(self._volume_id, notes, spares_disk)

        position = self._file.position
        is_saved = await self._workers.run(save)
        if is_saved and store is self._file.store:
            self._file.saved_position = position
            if any([copy.last_layout.table.id == self._file.unsaved_table_id for copy in copies]):
                self._file.unsaved_table_id = None
        self._saved = summary if is_saved else None
        return is_saved

    def _make_note(self, layout: StoreLayout, next_lsn: Lsn, rows: int) -> bytes:
        if layout not in self._descriptions:
            self._descriptions[layout] = _describe(layout)
        prepared = [index.columns for index in layout.more_indexes]
        note: bytes = msgpack.packb([next_lsn, rows, self._descriptions[layout], *prepared])
        return note
