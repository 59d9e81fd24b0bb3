"""Reads the newest state that one machine's own copies and checkpoints, or its bucket, hold, without a quorum.

Only a forced recovery may use this. The result can lack acknowledged commits and include unacknowledged ones. It is
always a state that the database once had: a checkpoint and complete commits after it.
"""

from __future__ import annotations

import itertools
import logging
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import cache

from aurora_mysql.backup.archived_redo import read_archive
from aurora_mysql.encryption.redo_cipher import redo_cipher
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import CorruptRecordError, StorageError, VolumeFormatError
from aurora_mysql.redo.archive import archive, unarchive
from aurora_mysql.redo.header import find_commit_time, peek_commit_time
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS, Manifests
from aurora_mysql.storage.checkpoints.origin import SNAPSHOT_PREFIX
from aurora_mysql.storage.checkpoints.redo_archive import RedoArchive
from aurora_mysql.storage.checkpoints.store import Checkpoint
from aurora_mysql.storage.chunks.blob_store import BlobStore
from aurora_mysql.storage.chunks.codec import codec_for
from aurora_mysql.storage.chunks.store import CHUNK_BYTES, ChunkStore
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import CopyLayout, Record
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)

_MAX_LSN = Lsn((1 << 63) - 1)


@dataclass(frozen=True, slots=True)
class SalvagedState:
    """A checkpoint, and the last commit after it. `archive` has the redo between them, unless the copies do."""

    base: Checkpoint
    lsn: Lsn
    time_us: int
    archive: RedoArchive | None = None


class Salvage:
    """Reads the usable local `copies` and the checkpoints in the given blob stores.

    Args:
        archive: the redo in the cluster's bucket, which is ahead of a machine that went down before the others.
        find_origin: returns the store with the chunks that a clone has not copied yet.

    Raises:
        VolumeFormatError: if a copy belongs to another cluster or to a newer release.
    """

    def __init__(
        self,
        copies: Sequence[CopyLayout],
        stores: Sequence[BlobStore],
        cluster_id: str,
        root: RootKey | None,
        *,
        archive: RedoArchive | None = None,
        find_origin: Callable[[], BlobStore | None] = lambda: None,
    ) -> None:
        self.chunks, self._archive = ChunkStore(stores, codec_for(root), find_origin), archive
        self._manifests, self._cluster_id = Manifests(stores), cluster_id
        self._cipher = redo_cipher(root, cluster_id)
        self._is_chunk_intact = cache(self._check_chunk)
        self.copies: list[LocalCopy] = []
        histories = [EpochHistory()]
        for layout in copies:
            copy = LocalCopy(layout, cluster_id)
            try:
                histories.append(copy.describe()[0])
            except VolumeFormatError:
                raise
            except (StorageError, OSError) as error:
                log.info("copy %d can't be used: %s", copy.id, error)
            else:
                self.copies.append(copy)
        self._history = max(reversed(histories), key=lambda history: history.version)

    def newest_state(self) -> SalvagedState:
        """Return the state of the newest intact checkpoint and the log after it.

        Raises:
            StorageError: there is neither an intact checkpoint nor the beginning of the log.
        """
        checkpoints = self._manifests.read_all(CHECKPOINTS, self._cluster_id).values()
        intact = filter(self.is_intact, sorted(checkpoints, key=lambda checkpoint: checkpoint.lsn, reverse=True))
        base = next(intact, Checkpoint(ZERO_LSN, 0, 1, self._cluster_id, ()))
        state = _find_last_commit(base, self._read_tail(base))
        if (archive := self._archive) is not None and any(archive.list_ranges(state.lsn + 1)):
            archived = _find_last_commit(base, _read_archived(archive, base, _MAX_LSN), archive)
            # A longer log that ends earlier is of a history that the cluster has left, as after old disk images.
            if archived.lsn > state.lsn and archived.time_us >= state.time_us:
                state = archived
        if not state.lsn:
            raise StorageError("this machine has neither an intact checkpoint nor the beginning of the log")
        return state

    def _read_tail(self, base: Checkpoint) -> Iterator[Record]:
        for record in self._read(base.lsn + 1, _MAX_LSN):
            if record.lsn == base.lsn + 1:
                began_us = peek_commit_time(record)
                if began_us is None or not self._continues(base, began_us):
                    return  # these copies missed a failover: their tail is invalid, and the checkpoint is newer
            yield record

    def _continues(self, base: Checkpoint, next_us: int) -> bool:
        """Return whether the copies' commit of `next_us` follows `base`. A clock may have gone back in between."""
        if base.commit_time_us and (own_us := find_commit_time(self._read, base.lsn)):
            return own_us == base.commit_time_us
        return next_us >= base.time_us

    def archived_redo(self, state: SalvagedState) -> Iterator[bytes]:
        """Yield, as an archive, the redo from the LSN of the checkpoint's DuckDB file to the state's last commit.

        Raises:
            StorageError: a record can no longer be read.
        """
        base = state.base
        if state.lsn > base.base_lsn:
            archived = unarchive(self.chunks.get_all(base.redo)) if base.redo else ()
            yield from archive(itertools.chain(archived, self._read_all(state)), base.base_lsn + 1, CHUNK_BYTES)

    def snapshots(self) -> list[Checkpoint]:
        """Return the snapshots, except those that keep chunks for a clone, which reads only the old bucket."""
        found = self._manifests.read_all(SNAPSHOTS, None).values()
        return sorted((one for one in found if not one.name.startswith(SNAPSHOT_PREFIX)), key=lambda one: one.name)

    def is_intact(self, state: Checkpoint) -> bool:
        """Return whether this machine has all chunks. It may lack some, because a checkpoint needs only two zones."""
        return all(map(self._is_chunk_intact, state.iter_chunks()))

    def _check_chunk(self, name: str) -> bool:
        try:
            self.chunks.get_packed(name, repair=False)
        except StorageError as error:
            log.info("%s", error)
            return False
        return True

    def _read_all(self, state: SalvagedState) -> Iterator[Record]:
        last_lsn = state.base.lsn
        for record in (
            self._read(last_lsn + 1, state.lsn)
            if state.archive is None
            else _read_archived(state.archive, state.base, state.lsn)
        ):
            last_lsn = record.lsn
            yield record
        if last_lsn != state.lsn:
            raise StorageError(f"record {last_lsn + 1} can no longer be read")

    def _read(self, from_lsn: Lsn, to_lsn: Lsn) -> Iterator[Record]:
        """Yield records in order until no copy has the next one."""
        next_lsn, round_began_at = from_lsn, None
        while next_lsn != round_began_at:
            round_began_at = next_lsn
            for copy in self.copies:
                try:
                    for record in copy.read(self._history, next_lsn, to_lsn):
                        payload = self._cipher.decrypt(record.lsn, record.epoch, record.cpl, record.payload)
                        yield Record(record.lsn, record.epoch, record.cpl, payload)
                        next_lsn = record.lsn + 1
                except (CorruptRecordError, OSError) as error:
                    log.warning("copy %d can't be read at LSN %d: %s", copy.id, next_lsn, error)


def _find_last_commit(base: Checkpoint, records: Iterable[Record], archive: RedoArchive | None = None) -> SalvagedState:
    state, commit_us = SalvagedState(base, base.lsn, base.time_us), base.time_us
    for record in records:
        commit_us = peek_commit_time(record) or commit_us
        if record.cpl:
            state = SalvagedState(base, record.lsn, commit_us, archive)
    return state


def _read_archived(archive: RedoArchive, base: Checkpoint, to_lsn: Lsn) -> Iterator[Record]:
    """Yield the records after `base`, up to the first that is unreadable. Damage must not prevent the recovery."""
    try:
        yield from read_archive(archive, base.lsn + 1, to_lsn, base.commit_time_us)
    except StorageError as error:
        log.warning("the bucket has later commits, which can't be read: %s", error)
