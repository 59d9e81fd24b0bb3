"""Tell the objects of the volume's own history from those of another history of the same cluster.

A data directory that is put back from a disk image, or started twice, keeps its cluster's id and reuses LSNs and
epochs. A commit is therefore identified by its LSN and its time. Only a difference that was read makes an object
foreign: one that the volume no longer reaches back to counts as the cluster's own.
"""

from __future__ import annotations

import bisect
import logging
import threading
from collections import deque
from collections.abc import Callable, Iterable, Iterator

from aurora_mysql.errors import StorageError
from aurora_mysql.redo.archive import unarchive
from aurora_mysql.redo.header import find_commit_time
from aurora_mysql.storage.checkpoints.redo_archive import DamagedObjectError, RedoArchive, RedoRange
from aurora_mysql.storage.checkpoints.store import OTHER_HISTORY, Checkpoint, CheckpointStore
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

#: A check comes every few minutes, and an upload every few seconds.
_MAX_OWN_SPANS = 4096


def is_foreign_checkpoint(reader: VolumeReader, checkpoint: Checkpoint) -> bool:
    """Return True if the volume lacks the checkpoint's last commit, or has another. Raises StorageError."""
    if checkpoint.lsn < reader.first_lsn():
        # A secondary region's seed replaces all states that it had before.
        if (base := reader.open_view().history.base) is None or checkpoint.lsn > base.lsn:
            return False
        return checkpoint.lsn < base.lsn or base.time_us not in (0, checkpoint.time_us)
    if time_us := find_commit_time(reader.read, checkpoint.lsn):
        return checkpoint.commit_time_us not in (0, time_us)
    return checkpoint.lsn > reader.recoverable_vdl()


def is_foreign_span(reader: VolumeReader, archive: RedoArchive, span: RedoRange, vdl: Lsn) -> bool:
    """Return True if the archived object has a record that the volume lacks, or that differs from the volume's.

    Raises:
        DamagedObjectError: the object is damaged or gone. StorageError: the object or the volume can't be read.
    """
    if span.last_lsn > vdl:
        return True
    if (from_lsn := max(span.first_lsn, reader.first_lsn())) > span.last_lsn:
        return False
    own = reader.read(from_lsn, span.last_lsn)
    for record in unarchive([archive.get(span).data]):
        if record.lsn >= from_lsn:
            if (own_record := next(own, None)) is None:
                raise StorageError(f"the volume has no readable record {record.lsn}")
            if own_record != record:
                return True
    return False


class HistoryCheck:
    """Finds foreign objects in the bucket during one writer's term. Its methods block, and any thread may call them.

    Attributes:
        conflict: why the cluster must leave the bucket alone; empty if it may write, and None before the first check.
    """

    def __init__(self, store: CheckpointStore, reader: VolumeReader, get_vdl: Callable[[], Lsn]) -> None:
        self._store, self._reader, self._get_vdl = store, reader, get_vdl
        self.conflict: str | None = None
        self._compared: set[RedoRange] | None = None
        self._own: deque[RedoRange] = deque(maxlen=_MAX_OWN_SPANS)
        self._lock = threading.Lock()

    def note_upload(self, span: RedoRange) -> None:
        """Note an object of this writer, which needs no comparison."""
        self._own.append(span)

    def require_own_bucket(self) -> None:
        """Check the bucket unless that was done. Raises StorageError or OSError unless the cluster may write to it."""
        if self.conflict is None:
            self.check(self._store.location.bucket.read_owner(), self._store.list_foreign(), None)
        if self.conflict:
            raise StorageError(self.conflict)

    def check(self, owner: str | None, foreign: Iterable[Checkpoint], recent: Iterable[RedoRange] | None) -> str:
        """Update and return `conflict`, given the bucket's owner, its foreign checkpoints and its recent redo.

        Raises:
            StorageError: the bucket or the volume can't be read.
        """
        with self._lock:
            if owner not in (None, self._store.cluster_id):
                conflict = f"the bucket's path belongs to the cluster {owner}"
            else:
                conflict = OTHER_HISTORY if any(True for _ in foreign) or self._has_foreign_redo(recent) else ""
            if conflict and conflict != self.conflict:
                log.error("nothing is backed up, because %s", conflict)
            self.conflict = conflict
            return conflict

    def _has_foreign_redo(self, recent: Iterable[RedoRange] | None) -> bool:
        spans = None if recent is None else set(recent)
        candidates = [] if self.conflict == "" else list(self._list_possible_forks())
        if self._compared is not None and spans is not None:
            candidates += sorted(spans - self._compared - set(self._own.copy()), reverse=True)
        if any(map(self._is_foreign, candidates)):
            return True
        if spans is not None:
            self._compared = spans
        return False

    def _list_possible_forks(self) -> Iterator[RedoRange]:
        """Yield the newest two objects, one of which may be damaged.

        The previous release has appended to another history without noticing. That can only have begun with a new
        writer, so the first check of a bucket also yields the objects that have the first record of an epoch.
        """
        summary = self._store.record.read_summary()
        starts = self._reader.list_epoch_starts() if summary is None or summary.conflict else []
        newest: deque[RedoRange] = deque(maxlen=2)
        for span in self._store.archive.list_ranges(self._reader.first_lsn()):
            newest.append(span)
            if bisect.bisect_left(starts, span.first_lsn) < bisect.bisect_right(starts, span.last_lsn):
                yield span
        yield from newest

    def _is_foreign(self, span: RedoRange) -> bool:
        try:
            return is_foreign_span(self._reader, self._store.archive, span, self._get_vdl())
        except DamagedObjectError:
            self._store.archive.mark_damaged(span)
            return False
