"""Saves the row store, exports its tables for a checkpoint, and opens both kinds of state."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from weakref import WeakKeyDictionary

import msgpack

from aurora_mysql.catalog.model import CatalogDelta, Index, IndexPart
from aurora_mysql.core._native import (
    FetchError,
    RunFile,
    SavedTable,
    Store,
    StoreError,
    StoreFullError,
    Table,
    UnstorableError,
)
from aurora_mysql.engine.keys import TableKeys
from aurora_mysql.engine.rowstore.layout import StoreLayout
from aurora_mysql.engine.rowstore.redefinition import Redefinition, plan_reopening
from aurora_mysql.engine.rowstore.store_file import StoreFile
from aurora_mysql.engine.rowstore.table_copy import TableCopy
from aurora_mysql.engine.rowstore.workers import Workers
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.catalog_codec import decode_delta, encode_delta
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

#: A save that a schema change has prevented is repeated after this time.
_RETRY_S = 0.05
#: Ends the note of a table that is not verified. No checkpoint has such a table.
_UNVERIFIED = "unverified"
_REPEATED_WORK = {False: "indexes are built", True: "rows are stored"}


@dataclass(frozen=True, slots=True)
class OpenedTable:
    """A saved table. It has every commit before `next_lsn`. With a `rewrite`, its rows must first be stored again."""

    native: Table
    layout: StoreLayout
    next_lsn: Lsn
    rows: int
    changed_lsn: Lsn
    is_verified: bool
    rewrite: Redefinition | None = None


@dataclass(frozen=True, slots=True)
class SavedState:
    """`lsn` and `commit_time_us` identify the newest commit that the tables may have rows of.

    A state that `is_shared` comes from a checkpoint of the cluster, which proves its history.
    """

    store: Store
    lsn: Lsn
    commit_time_us: int
    tables: list[OpenedTable]
    is_shared: bool = False

    @property
    def next_lsn(self) -> Lsn:
        """The first commit that may have created a table, if the state has none."""
        return self.lsn + 1


@dataclass(frozen=True, slots=True)
class Export:
    """The files of some tables, which have every commit before `next_lsn`, and none after `last_lsn`."""

    store: Store
    root: bytes
    files: Sequence[RunFile]
    next_lsn: Lsn
    last_lsn: Lsn
    is_verified: bool


def open_saved_state(file: StoreFile, path: Path, volume_id: str) -> SavedState:
    """Open a saved store. Call this on a worker thread. Raises StoreError or OSError."""
    store = file.open_saved(path)
    saved_volume_id, saved = store.read_saved()
    if saved_volume_id != volume_id:
        raise StoreError("it belongs to another volume")
    if file.shared is not None:
        file.shared.is_publisher = False  # another instance may have taken the last checkpoint
    for run_file in store.list_files():
        run_file.is_shared = not run_file.is_local  # the pin has ended with its process
    return SavedState(store, *store.get_position(), _open_tables(store, saved))


def open_shared_state(store: Store, root: bytes, lsn: Lsn) -> SavedState:
    """Open the tables of the checkpoint at `lsn`. Call this on a worker thread. Raises StoreError or FetchError."""
    position, saved = store.open_shared(root)
    if position[0] > lsn:
        raise StoreError("it may have rows of a later commit than its checkpoint")
    return SavedState(store, *position, _open_tables(store, saved), is_shared=True)


def _open_tables(store: Store, saved: Sequence[SavedTable]) -> list[OpenedTable]:
    tables: list[OpenedTable] = []
    try:
        for one in saved:
            tables += filter(None, [_open_table(store, one)])
    except Exception as error:
        for table in tables:
            table.native.drop()
        if isinstance(error, UnstorableError):
            raise StoreError(f"this release can't store its tables: {error}") from None
        raise
    return tables


def _open_table(store: Store, saved: SavedTable) -> OpenedTable | None:
    try:
        next_lsn, rows, changed_lsn, description, *prepared = msgpack.unpackb(saved.note)
        (table,) = filter(None, decode_delta(msgpack.unpackb(description)[0]).tables.values())
    except (StorageError, ValueError) as error:
        raise StoreError(f"another release has saved its tables: {error}") from None
    if not (is_verified := _UNVERIFIED not in prepared):
        prepared.remove(_UNVERIFIED)
    layout = StoreLayout(TableKeys(table), [Index("", tuple(map(IndexPart, columns))) for columns in prepared])
    (_, kinds, saved_names), width = msgpack.unpackb(description), len(table.columns)
    name = f"{table.database}.{table.name}"
    if kinds[:width] != layout.kinds[:width]:
        log.warning("%r can't be opened, because this release stores its values differently", name)
        return None
    plan = plan_reopening(layout, [list(map(tuple, parts)) for parts in saved_names])
    if plan.rewrites or None in plan.indexes:
        log.info("this release has other keys for %r, so its %s again", name, _REPEATED_WORK[plan.rewrites])
    native = store.open_table(saved, layout.schema, plan.indexes)
    rewrite = replace(plan, indexes=list(range(1, len(layout.indexes)))) if plan.rewrites else None
    return OpenedTable(native, layout, next_lsn, rows, changed_lsn, is_verified, rewrite)


def _capture(copy: TableCopy, installed_lsn: Lsn) -> OpenedTable:
    next_lsn = copy.waiting_lsn or installed_lsn + 1
    return OpenedTable(copy.native, copy.layout, next_lsn, copy.rows, copy.changed_lsn, copy.is_verified)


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
        list_copies: Callable[[], tuple[list[TableCopy], Lsn] | None],
    ) -> None:
        self._file, self._workers, self._volume_id, self._list_copies = file, workers, volume_id, list_copies
        self._descriptions: WeakKeyDictionary[StoreLayout, bytes] = WeakKeyDictionary()
        self._saved: object = None
        self._lock = asyncio.Lock()
        self._spares_disk, self._last_position = True, file.position

    @property
    def can_save(self) -> bool:
        return self._list_copies() is not None

    async def save(self, timeout_s: float) -> None:
        """Save the store if it has changed, unless schema changes prevent that for `timeout_s`."""
        async with self._lock:
            # Without recent commits, no sync of the redo would have to wait for the disk.
            position, self._last_position = self._last_position, self._file.position
            await self._save(timeout_s, spares_disk=position != self._last_position)

    async def _save(self, timeout_s: float, *, spares_disk: bool) -> None:
        store, deadline_s = self._file.store, time.monotonic() + timeout_s
        if store is None or not self._file.is_durable or self._summarize() == self._saved:
            return
        try:
            while store is self._file.store:
                is_saved = await self._try_save(store, spares_disk=spares_disk and self._spares_disk)
                if is_saved or time.monotonic() >= deadline_s:
                    return
                await asyncio.sleep(_RETRY_S)
        except (StoreError, OSError) as error:
            if isinstance(error, StoreFullError) and self._file.holds_all:
                log.warning("the row store has no room to be saved: %s", self._file.limit_name)
            else:
                self._file.on_failure(store, error)

    async def flush(self) -> None:
        """Empty the memtables before an export, which has their rows but not the before-images of those."""
        if (store := self._file.store) is not None and store.memtable_bytes and not self._file.is_waiting:
            try:
                await self._workers.run(self._file.flush, store, self._file.get_horizon_lsn())
            except FetchError as error:
                log.debug("the row store is closing: %s", error)
            except (StoreError, OSError) as error:
                self._file.on_failure(store, error)

    async def try_export(self, copies: Sequence[TableCopy]) -> Export | None:
        """Export some tables, unless a schema change is in the way."""
        store, listed = self._file.store, self._list_copies()
        if store is None or listed is None:
            return None
        tables = [_capture(copy, listed[1]) for copy in copies]
        next_lsn = min([one.next_lsn for one in tables], default=listed[1] + 1)
        is_verified = all([one.is_verified for one in tables])

        def export() -> Export | None:
            notes = [(table.native, self._make_note(table)) for table in tables]
            found = self._file.write(store, lambda: store.export(notes))
            return None if found is None else Export(store, *found, next_lsn, store.get_position()[0], is_verified)

        try:
            return await self._workers.run(export)
        except (StoreError, OSError) as error:
            log.warning("the row store can't be exported for a checkpoint: %s", error)
            return None

    async def save_for_shutdown(self) -> None:
        """Save without pauses, because the next process is waiting."""
        self._spares_disk = False
        if self._file.store is not None:
            self._file.store.hurry()
        self._file.stop_fetching()
        await self.save(timeout_s=0)

    def _summarize(self) -> object:
        copies, lsn = self._list_copies() or ([], None)
        tables = [(id(one.native), one.waiting_lsn, one.native.has_unbuilt_indexes, one.is_verified) for one in copies]
        return lsn, tables, self._file.store and self._file.store.merge_steps

    async def _try_save(self, store: Store, *, spares_disk: bool) -> bool:
        if (listed := self._list_copies()) is None:
            return False
        (copies, lsn), summary = listed, self._summarize()
        tables = [_capture(copy, lsn) for copy in copies]

        def save() -> bool:
            notes = [(table.native, self._make_note(table)) for table in tables]
            return self._file.write(store, lambda: store.save(self._volume_id, notes, spares_disk))

        is_saved = await self._workers.run(save)
        self._saved = summary if is_saved else None
        return is_saved

    def _make_note(self, table: OpenedTable) -> bytes:
        layout = table.layout
        if layout not in self._descriptions:
            self._descriptions[layout] = _describe(layout)
        prepared: list[object] = [index.columns for index in layout.more_indexes]
        prepared += [] if table.is_verified else [_UNVERIFIED]
        note: bytes = msgpack.packb(
            [table.next_lsn, table.rows, table.changed_lsn, self._descriptions[layout], *prepared]
        )
        return note
