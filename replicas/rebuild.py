"""Finds out whether an instance's DuckDB file can be rebuilt. If it can't, it may be the last copy of the data."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.cache.fetcher import ChunkFetcher, StoredFile
from aurora_mysql.storage.cache.geometry import BLOCK_BYTES
from aurora_mysql.storage.checkpoints.missing_chunks import can_list_at_once, is_complete
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util.lsn import ZERO_LSN, Lsn
from replicas.checked_file import DamagedBlock

log = logging.getLogger(__name__)

#: Yields the durable records from an LSN on, from the volume or the archive, up to the first that is missing.
ReadRedo = Callable[[Lsn], Iterable[Record]]


@dataclass(frozen=True, slots=True)
class RebuildCheck:
    """Reads what a rebuild up to `last_lsn` needs. Methods block, and raise StorageError if something is missing."""

    store: CheckpointStore
    read_redo: ReadRedo
    last_lsn: Lsn

    def verify(self, checkpoint: Checkpoint | None) -> None:
        """Read `checkpoint`, which is None for the empty database, and the redo after it."""
        self.verify_redo(ZERO_LSN if checkpoint is None else checkpoint.lsn)
        if checkpoint is not None:
            self.store.check_key(checkpoint)
            verify_chunks(self.store, (*checkpoint.chunks, *checkpoint.redo))
            verify_runs(self.store, checkpoint)

    def verify_redo(self, after_lsn: Lsn) -> None:
        next_lsn = after_lsn + 1
        for record in self.read_redo(next_lsn) if next_lsn <= self.last_lsn else ():
            if record.lsn != next_lsn:
                break
            next_lsn += 1
        if next_lsn <= self.last_lsn:
            raise StorageError(f"the redo has no readable record {next_lsn}")

    def verify_repair(self, block: DamagedBlock) -> None:
        """Check that the next start would replace the file with one that lacks the damaged `block`."""
        for checkpoint in self.store.all():
            try:
                self.verify(checkpoint)
            except StorageError as error:
                log.warning("the checkpoint at LSN %d can't be used: %s", checkpoint.lsn, error)
                continue
            stored = StoredFile(ChunkFetcher(self.store), checkpoint.chunks, checkpoint.size_bytes)
            if block.data and not checkpoint.has_only_runs and stored.read(BLOCK_BYTES, block.offset) == block.data:
                raise StorageError(f"the checkpoint at LSN {checkpoint.lsn} has the same damage")
            return
        self.verify(None)


def verify_chunks(store: CheckpointStore, names: Iterable[str]) -> None:
    """Read the chunks. Raises StorageError if one is lost or unavailable."""
    for _ in store.chunks.get_all(names):
        pass


def verify_runs(store: CheckpointStore, checkpoint: Checkpoint) -> None:
    """Read a checkpoint's runs, unless that would take hours. Raises like :func:`verify_chunks`."""
    if not can_list_at_once([checkpoint]):
        # The instance keeps its row store until a listing has found all parts (replicas/warm_up.py).
        if not is_complete(checkpoint, None, store.chunks):
            raise StorageError("one of its chunks is missing")
    elif checkpoint.runs is not None:
        for name in checkpoint.runs.iter_chunks():
            store.chunks.get_packed(name)
