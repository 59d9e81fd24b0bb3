"""Adds the runs of the large tables to a checkpoint, and replaces those of the last one if they are behind."""

from __future__ import annotations

import asyncio
import base64
import logging
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack

from aurora_mysql.core._native import FetchError, StoreError
from aurora_mysql.engine.rowstore.row_store import RowStore
from aurora_mysql.engine.rowstore.saved_state import Export, count_indexed
from aurora_mysql.engine.rowstore.shared_files import SharedFiles, list_parts
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.archive import archive
from aurora_mysql.redo.header import find_first_lsn
from aurora_mysql.storage.chunks.codec import CHUNK_BYTES
from aurora_mysql.storage.chunks.manifest import Checkpoint, SharedRuns
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util.lsn import Lsn
from replicas.shared_runs import ReadRedo

log = logging.getLogger(__name__)

_MIN_TRUSTED_PARTS = 256
#: A checkpoint waits this long for the row store's loads and catch-ups, and otherwise has only the complete tables.
_EXPORT_WAIT_S = 30.0
#: Zones that lack room would otherwise get the same upload at every request.
_MAX_REPLACEMENTS = 3


class RunPublisher:
    """Belongs to the event loop. The runs can be built again, so a failure to store them is only logged."""

    def __init__(self, row_store: RowStore, shared: SharedFiles, read_redo: ReadRedo) -> None:
        self._row_store, self._shared, self._store, self._read_redo = row_store, shared, shared.checkpoints, read_redo
        self._loop, self._replacements = asyncio.get_running_loop(), Counter[Lsn]()
        self._has_loss = False

    async def export(self) -> Export | None:
        """Export the large tables, if there are any and the cluster may share them."""
        if not await asyncio.to_thread(self._shared.is_active):
            return None
        export = await self._row_store.exporter.export(_EXPORT_WAIT_S)
        # The upload of the DuckDB file clears this marker.
        self._has_loss = export is not None and await asyncio.to_thread(self._store.loss_marker.is_set)
        return export

    def upload(self, export: Export | None, lsn: Lsn, pins: ExitStack) -> SharedRuns | None:
        """Call :func:`upload_runs`, or return None if that fails. This blocks, and any thread may call it."""
        if export is None:
            return None
        try:
            return upload_runs(self._shared, export, self._read_redo, lsn, pins, has_loss=self._has_loss)
        except (StorageError, OSError, FetchError, StoreError) as error:
            log.warning("the checkpoint at LSN %d lacks the row store: %s", lsn, error)
            if isinstance(error, StoreError):
                self._loop.call_soon_threadsafe(self._row_store.file.on_failure, export.store, error)
            return None

    def record_checkpoint(self, lsn: Lsn) -> None:
        self._shared.record_checkpoint(lsn, is_own=True)

    async def replace_if_behind(self) -> None:
        """Give the checkpoint of the last commit the present runs, if its own lack a table, an index or a commit.

        An idle cluster takes no further checkpoint, so each new instance would otherwise have to repeat that work.
        """
        exporter, (lsn, time_us) = self._row_store.exporter, self._row_store.file.position
        indexed = count_indexed(exporter.list_copies())
        if not indexed or not exporter.is_ready(lsn) or self._replacements[lsn] >= _MAX_REPLACEMENTS:
            return

        def is_behind(read: Callable[[], Sequence[Checkpoint]]) -> bool:
            return any(are_runs_behind(newest, lsn, time_us, indexed) for newest in read()[:1])

        try:
            # Another process may have replaced the runs since the summary was read.
            if not await asyncio.to_thread(lambda: is_behind(self._store.summarize) and is_behind(self._store.all)):
                return
            export = await self.export()
            if export is not None and export.last_lsn <= lsn < export.next_lsn and export.indexed_tables >= indexed:
                self._replacements = Counter({lsn: self._replacements[lsn] + 1})
                await asyncio.to_thread(self._replace, export, lsn)
        except (StorageError, OSError) as error:
            log.warning("the checkpoint at LSN %d can't get a newer row store: %s", lsn, error)

    def _replace(self, export: Export, lsn: Lsn) -> None:
        with ExitStack() as pins:
            if (runs := self.upload(export, lsn, pins)) is not None:
                self.record_checkpoint(lsn)
                self._store.replace_runs(lsn, runs)
                log.info("the checkpoint at LSN %d has a newer row store", lsn)
                return
        if not self._store.location.is_bucket:  # the new parts may have filled the zones' disks
            self._store.collect()


def are_runs_behind(checkpoint: Checkpoint, lsn: Lsn, commit_time_us: int, indexed_tables: int) -> bool:
    """Return True if a checkpoint should get the runs of a store that has this commit and these tables."""
    # Without the time of its commit, nothing proves that the checkpoint has the store's history.
    if not commit_time_us or (checkpoint.base_lsn, checkpoint.commit_time_us) != (lsn, commit_time_us):
        return False
    if (runs := checkpoint.runs) is None or checkpoint.has_only_runs:
        return runs is None
    return indexed_tables > runs.indexed_tables or (indexed_tables == runs.indexed_tables and bool(runs.redo))


def upload_runs(
    shared: SharedFiles,
    export: Export,
    read_redo: ReadRedo,
    lsn: Lsn,
    pins: ExitStack,
    *,
    has_loss: bool = False,
    is_required: bool = False,
) -> SharedRuns:
    """Store an export with the redo that brings it to `lsn`, and add their pins. This blocks.

    The parts of the last checkpoint count as stored, unless the chunk store `has_loss`, or they are few.
    If the export `is_required`, because it is the only form of the rows, none does.

    Raises:
        StorageError, OSError, FetchError, StoreError: the export can't be stored.
    """
    if export.last_lsn > lsn:
        raise StorageError(f"its runs may have rows of the later commit at LSN {export.last_lsn}")
    store, parts = shared.checkpoints, tuple(list_parts(export.files))
    with store.lock("beside_others") as check:
        redo = tuple(store.chunks.put_all(_archive_redo(read_redo, export.next_lsn, lsn)))
        pins.enter_context(store.pin_runs(parts, redo))
        trusted = () if has_loss or is_required or len(parts) < _MIN_TRUSTED_PARTS else store.list_newest_run_chunks()
        check()
    shared.upload(export.store, export.files, None if is_required else trusted)
    return SharedRuns(base64.b64encode(export.root).decode(), parts, redo, export.indexed_tables)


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
