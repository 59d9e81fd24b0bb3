"""Takes checkpoints that consist of the runs of all tables, the catalog and the counters (`Format.RUN_CHECKPOINTS`)."""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import ExitStack
from dataclasses import replace

from aurora_mysql.core._native import FetchError, StoreError
from aurora_mysql.engine.columnstore.applier import AppliedState
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.rowstore.saved_state import Export
from aurora_mysql.engine.rowstore.shared_files import SharedFiles
from aurora_mysql.errors import CheckpointBlockedError, DamagedFileError, StorageError
from aurora_mysql.storage.checkpoints.store import Checkpoint
from aurora_mysql.storage.chunks.codec import CHUNK_BYTES
from aurora_mysql.util.formats import Format
from replicas.run_publisher import upload_runs
from replicas.shared_runs import ReadRedo

log = logging.getLogger(__name__)

#: A checkpoint waits this long for the row store's loads and large commits, and as long again for missing tables.
_EXPORT_WAIT_S = 30.0


class RunCheckpoints:
    """Belongs to the event loop. It prepares checkpoints, which the caller verifies and publishes."""

    def __init__(self, engine: Engine, shared: SharedFiles, read_redo: ReadRedo) -> None:
        self._engine, self._shared, self._store, self._read_redo = engine, shared, shared.checkpoints, read_redo
        self._loop = asyncio.get_running_loop()

    @property
    def is_required(self) -> bool:
        """True once the cluster has such a checkpoint, because DuckDB's files may then lack tables."""
        return self._engine.columnar_copies.may_drop

    async def should_take(self) -> bool:
        """Return True if the next checkpoint must be of this kind, or can be the first one. Raises StorageError."""
        engine = self._engine
        if self.is_required or not Format.RUN_CHECKPOINTS.is_known:
            return self.is_required
        if await asyncio.to_thread(self._store.has_run_checkpoint):
            engine.copy_keeper.allow_drops()
        is_ready = engine.row_store.file.holds_all and not engine.copy_keeper.uncompared
        return self.is_required or (is_ready and not engine.row_store.exporter.list_missing())

    async def export(self) -> tuple[Export, AppliedState]:
        """Return the runs, and the rest of a state that is no older. Raises StorageError."""
        file = self._engine.row_store.file
        await asyncio.to_thread(file.create)
        if file.store is not None:
            file.store.advance(*file.position)
        if (export := await self._engine.row_store.exporter.export_all(_EXPORT_WAIT_S)) is None:
            raise CheckpointBlockedError("the row store doesn't have all tables")
        return export, await self._engine.describe_state()

    def upload(self, export: Export, state: AppliedState, pins: ExitStack, *, is_set_aside: bool = False) -> Checkpoint:
        """Store and pin a checkpoint. This blocks, and any thread may call it. Raises StorageError or OSError.

        A state that `is_set_aside` belongs to another history than the cluster's.
        """
        store, metadata = self._store, state.metadata
        if store.location.is_bucket:
            store.location.bucket.check_owner(store.cluster_id)
        # These states may lack all their parts, which could be more than the disk holds.
        if not self.is_required or is_set_aside or store.origin.find_store() is not None:
            self._shared.check_room(export.files)
        if not self.is_required:
            log.info("storing the first checkpoint of runs")
        has_loss = not is_set_aside and store.loss_marker.is_set()
        try:
            runs = upload_runs(self._shared, export, self._read_redo, state.lsn, pins, is_required=True)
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
            runs=replace(runs, has_all_tables=True, size_bytes=sum([one.size_bytes for one in export.files])),
        )

    def record_checkpoint(self, checkpoint: Checkpoint) -> None:
        self._shared.record_checkpoint(checkpoint.lsn, is_own=True)

    @property
    def own_lsn(self) -> int:
        """The last checkpoint that has this instance's files, or 0."""
        return self._shared.lsn if self._shared.is_publisher else 0
