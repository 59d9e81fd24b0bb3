"""Takes checkpoints that consist of the runs of all tables, the catalog and the counters (`Format.RUN_CHECKPOINTS`)."""

from __future__ import annotations

import asyncio
import base64
import logging
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace

from aurora_mysql.core._native import FetchError, Store, StoreError, StoreFullError
from aurora_mysql.engine.columnstore.applier import AppliedState
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.rowstore.saved_state import Export
from aurora_mysql.engine.rowstore.shared_files import SharedFiles, name_file
from aurora_mysql.errors import CheckpointBlockedError, DamagedFileError, StorageError
from aurora_mysql.redo.archive import archive
from aurora_mysql.redo.header import find_first_lsn
from aurora_mysql.storage.checkpoints.missing_chunks import can_list_at_once
from aurora_mysql.storage.checkpoints.store import Checkpoint
from aurora_mysql.storage.chunks.codec import CHUNK_BYTES, name_part
from aurora_mysql.storage.chunks.shared_runs import SharedRuns
from aurora_mysql.storage.chunks.store import to_object_key
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util.formats import Format
from aurora_mysql.util.lsn import ZERO_LSN, Lsn
from replicas.shared_runs import ReadRedo

log = logging.getLogger(__name__)

#: A checkpoint waits this long for the row store's loads and large commits, and as long again for missing tables.
_EXPORT_WAIT_S = 30.0


class RunCheckpoints:
    """Belongs to the event loop. It prepares checkpoints, which the caller verifies and publishes."""

    def __init__(self, engine: Engine, shared: SharedFiles, read_redo: ReadRedo) -> None:
        self._engine, self._shared, self._store, self._read_redo = engine, shared, shared.checkpoints, read_redo
        self._loop = asyncio.get_running_loop()
        #: Says how much space the last checkpoint has lacked, or is empty.
        self.shortage = ""

    @property
    def is_required(self) -> bool:
        """True once the cluster has such a checkpoint, because DuckDB's files may then lack tables."""
        return self._engine.columnar_copies.may_drop

    async def should_take(self) -> bool:
        """Return True if the next checkpoint must be of this kind, or can be the first one. Raises StorageError."""
        engine = self._engine
        await engine.copy_keeper.find_run_checkpoint(self._store)
        if self.is_required:
            return True
        store = engine.row_store
        for table in (missing := store.exporter.list_missing()):
            if (stored := store.table(table.id)) is not None and store.loader.needs_repair(stored):
                text = "the checkpoints stay DuckDB files for now: %r has crashed or has duplicate keys"
                log.warning(text, f"{table.database}.{table.name}")
        return engine.copy_keeper.is_ready and not missing

    async def export(self) -> tuple[Export, AppliedState]:
        """Return the runs, and the rest of a state that is no older. Raises StorageError."""
        file = self._engine.row_store.file
        await asyncio.to_thread(file.create)
        if file.store is not None:
            file.store.advance(*file.position)
            if self._shared.is_overflowing:
                await asyncio.to_thread(self._write_pages, file.store)
        if (export := await self._engine.row_store.exporter.export(_EXPORT_WAIT_S)) is None:
            raise CheckpointBlockedError("the row store doesn't have all tables")
        if not export.is_verified:  # a table was loaded during the wait
            raise CheckpointBlockedError("the runs of a table have not been compared with its columnar copy yet")
        return export, await self._engine.describe_state()

    def _write_pages(self, store: Store) -> None:
        try:
            self._shared.write_pages(store)
        except (FetchError, StoreFullError) as error:
            log.info("the next checkpoint groups the files into pages: %s", error)
        except StoreError as error:
            self._loop.call_soon_threadsafe(self._engine.row_store.file.on_failure, store, error)
            raise DamagedFileError(f"the row store is damaged: {error}") from None

    def upload(self, export: Export, state: AppliedState, pins: ExitStack, *, is_set_aside: bool = False) -> Checkpoint:
        """Store and pin a checkpoint. This blocks, and any thread may call it. Raises StorageError or OSError.

        A state that `is_set_aside` belongs to another history than the cluster's.
        """
        store, metadata = self._store, state.metadata
        if store.location.is_bucket:
            store.location.bucket.check_owner(store.cluster_id)
        has_loss = not is_set_aside and store.loss_marker.is_set()
        runs, base = self._pin_runs(export, state.lsn, pins, may_trust=not is_set_aside)
        try:
            self._upload_files(export, runs, base, has_loss=has_loss, is_set_aside=is_set_aside)
        except FetchError as error:
            raise StorageError(f"the runs can't be read: {error}") from None
        except StoreError as error:
            self._loop.call_soon_threadsafe(self._engine.row_store.file.on_failure, export.store, error)
            raise DamagedFileError(f"the row store is damaged: {error}") from None
        with store.lock("beside_others") as check:
            starts = range(0, len(metadata), CHUNK_BYTES)
            names = tuple(store.chunks.put_all(metadata[start : start + CHUNK_BYTES] for start in starts))
            pins.enter_context(store.pin_chunks(names))
            check()
        if has_loss:
            store.loss_marker.clear()
        return Checkpoint(
            state.lsn,
            len(metadata),
            time.time_ns() // 1000,
            store.cluster_id,
            names,
            state.time_us,
            root=store.chunks.codec.root_id,
            formats=store.formats.read().active | {Format.RUN_CHECKPOINTS.value},
            runs=runs,
        )

    def _pin_runs(
        self, export: Export, lsn: Lsn, pins: ExitStack, *, may_trust: bool
    ) -> tuple[SharedRuns, Checkpoint | None]:
        """Store the redo that brings an export to `lsn`, and pin both. Also return the last checkpoint, if it is large.

        That checkpoint exists while the pin is added, so no collection can have removed the files that both have.
        """
        if export.last_lsn > lsn:
            raise StorageError(f"its runs may have rows of the later commit at LSN {export.last_lsn}")
        store, root = self._store, base64.b64encode(export.root).decode()
        with store.lock("beside_others") as check:
            redo = tuple(store.chunks.put_all(_archive_redo(self._read_redo, export.next_lsn, lsn)))
            runs = replace(self._shared.describe(export.files), root=root, redo=redo, has_all_tables=True)
            pins.enter_context(store.pin_runs(runs))
            # An older manifest may be one that a zone has failed to delete.
            newest_lsn = store.durable_lsn() if may_trust else ZERO_LSN
            base = store.find_newest(lambda one: one.lsn == newest_lsn and one.has_only_runs)
            base = base if base is not None and base.is_large else None
            check()
        return runs, base

    def _upload_files(
        self, export: Export, runs: SharedRuns, base: Checkpoint | None, *, has_loss: bool, is_set_aside: bool
    ) -> None:
        # A clone's checkpoints leave the unchanged files in its origin, which ends only once they are all copied.
        origin = self._store.origin.find_store()
        if base is not None and not has_loss and self._store.select_complete([base]):
            doubtful = runs.select_new_files(base.runs)
        else:
            self._shared.restore_indexes(export.files)
            if base is None or (origin is None and can_list_at_once([base])):
                doubtful = set(runs.iter_files())
            else:  # only this instance's disk could replace a lost part, and the sweep copies parts between the zones
                local = (one for one in export.files if one.is_local)
                own = (one for one in local if origin is None or not origin.has(to_object_key(name_part(one.name, 0))))
                doubtful = runs.select_new_files(base.runs).union(map(name_file, own))
        # These states may lack all their parts, which could be more than the disk holds.
        needs_room = not self.is_required or is_set_aside or origin is not None
        shortage = self._shared.describe_shortage(export.files, doubtful) if needs_room else ""
        self.shortage = shortage if self.is_required else ""
        if shortage:
            raise StorageError(shortage)
        if not self.is_required:
            log.info("storing the first checkpoint of runs")
        self._shared.upload(export.store, export.files, doubtful)

    def record_checkpoint(self, checkpoint: Checkpoint) -> None:
        self._shared.record_checkpoint(checkpoint.lsn, is_own=True)

    @property
    def own_lsn(self) -> int:
        """The last checkpoint that has this instance's files, or 0."""
        return self._shared.lsn if self._shared.is_publisher else 0


def _archive_redo(read_redo: ReadRedo, next_lsn: Lsn, lsn: Lsn) -> Iterator[bytes]:
    def read(first_lsn: Lsn, last_lsn: Lsn) -> Iterator[Record]:
        record = None
        for record in read_redo(first_lsn, last_lsn):
            yield record
        if record is None or record.lsn != last_lsn:
            raise StorageError(f"the redo up to LSN {last_lsn} can't be read")

    if next_lsn <= lsn:
        first_lsn = find_first_lsn(next(read(next_lsn, next_lsn)))
        yield from archive(read(first_lsn, lsn), first_lsn, CHUNK_BYTES)
