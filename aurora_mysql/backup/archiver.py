"""Copy the writer's redo to the archive, and decide how much of it the volume must keep.

A bucket gets all redo within seconds, so that it can restore the cluster alone. The zones are on the volume's own
disks, so they get only the redo that exceeds the volume's limit.

Invariant: every record after the oldest restore point is in the volume or in the archive.
"""

from __future__ import annotations

import logging
import math
import shutil
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NotRequired, TypedDict

from aurora_mysql.backup.archived_redo import find_last_time
from aurora_mysql.backup.lineage import HistoryCheck
from aurora_mysql.backup.times import format_instant
from aurora_mysql.errors import AuroraError, StorageError
from aurora_mysql.redo.archive import archive
from aurora_mysql.redo.header import find_commit_time, peek_commit_time
from aurora_mysql.storage.checkpoints.redo_archive import ArchiveFullError, RedoRange
from aurora_mysql.storage.checkpoints.retention import log_floor_lsn
from aurora_mysql.storage.checkpoints.shortening import FULL_DISK
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.blob_store import compute_archive_reserve
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.util.gil import yield_gil
from aurora_mysql.util.lsn import ZERO_LSN, Lsn
from aurora_mysql.util.temporary_space import measure_spill_files
from aurora_mysql.util.threads import start_thread

log = logging.getLogger(__name__)

#: An object ends with the record that reaches this size.
OBJECT_BYTES = 16 << 20
_RECORDS_PER_YIELD = 64


class ArchiveDocument(TypedDict):
    """This is the `archive` object of the volume's status."""

    url: str | None
    lag_s: float
    complete_until: str | None
    error: str | None
    problems: NotRequired[list[str]]


@dataclass(frozen=True, slots=True)
class ArchiveStatus:
    """The archive's progress.

    Attributes:
        url: the bucket; empty if the archive is in the zones.
        lag_s: the age of the oldest work that is still to do, or 0.
        complete_us: the bucket has every commit up to this time (Unix microseconds); 0 if that is not known yet.
        error: why the last attempt failed; empty if it succeeded.
        problems: why the bucket can't restore all that it should.
    """

    url: str = ""
    lag_s: float = 0.0
    complete_us: int = 0
    error: str = ""
    problems: tuple[str, ...] = ()

    def to_json(self) -> ArchiveDocument:
        return {
            "url": self.url or None,
            "lag_s": self.lag_s,
            "complete_until": format_instant(self.complete_us) if self.complete_us else None,
            "error": self.error or None,
            "problems": list(self.problems),
        }


def read_time_us() -> int:
    return time.time_ns() // 1000


class Archiver:
    """The archiver of one writer's term. Its methods block, except :meth:`start`, :meth:`stop` and :meth:`status`.

    Args:
        get_vdl: returns the writer's VDL.
        limit_bytes: the redo that each copy of the volume may keep for the retention period; 0 for no limit.
        may_shorten: gives up the oldest restore points if the zones have no space for their redo.
        upload_settings: updates what a restore needs in the bucket besides the data. It raises AuroraError or OSError.
        find_complete_us: returns the time up to which the volume has every commit, which lags in a secondary region.
    """

    def __init__(
        self,
        store: CheckpointStore,
        reader: VolumeReader,
        get_vdl: Callable[[], Lsn],
        *,
        limit_bytes: int,
        may_shorten: bool,
        upload_settings: Callable[[], None] = lambda: None,
        find_complete_us: Callable[[], int] = read_time_us,
    ) -> None:
        self._store, self._reader, self._get_vdl = store, reader, get_vdl
        self._limit_bytes, self._may_shorten, self._upload_settings = limit_bytes, may_shorten, upload_settings
        self._find_complete_us = find_complete_us
        #: The bucket has the volume's records below this LSN; 0 until the bucket has been listed.
        self._next_lsn = ZERO_LSN
        self.history = HistoryCheck(store, reader, get_vdl)
        #: The last record that was archived, and the time of its commit.
        self._last_archived = 0, 0
        self._behind_since_s: float | None = time.monotonic() if store.location.is_bucket else None
        self._complete_us, self._error = 0, ""
        self._stopped, self._upload_lock = threading.Event(), threading.Lock()

    @property
    def archived_lsn(self) -> Lsn:
        """The LSN up to which this writer has found or put the volume's records in the bucket."""
        return max(self._next_lsn - 1, ZERO_LSN)

    @property
    def is_current(self) -> bool:
        """True if the bucket has every commit. The lag can't tell, because it counts from the last round."""
        return bool(self._complete_us) and not self._error and self.archived_lsn >= self._get_vdl()

    def start(self, interval_s: float) -> None:
        start_thread(lambda: self._run(interval_s), "archiver")

    def stop(self) -> None:
        """Stop after the current object, without waiting for it."""
        self._stopped.set()

    def finish(self, timeout_s: float) -> None:
        """Upload the last commits to the bucket, and wait at most `timeout_s` for that."""
        if self._store.location.is_bucket:
            thread = start_thread(self.upload, "archiver")
            thread.join(timeout_s)
            if thread.is_alive() or self._error:
                log.warning("the bucket lacks the last commits until the next writer uploads them")

    def status(self) -> ArchiveStatus:
        since_s = self._behind_since_s
        lag_s = 0.0 if since_s is None else round(time.monotonic() - since_s, 3)
        return ArchiveStatus(self._store.location.backend.url, lag_s, self._complete_us, self._error)

    def _run(self, interval_s: float) -> None:
        while True:
            began_s = time.monotonic()
            self.upload()
            if self._stopped.wait(began_s + interval_s - time.monotonic()):
                return

    def upload(self) -> None:
        """Bring the bucket, if there is one, up to the present. A failure appears in :meth:`status`."""
        with self._upload_lock:
            began_s, began_us, vdl = time.monotonic(), self._find_complete_us(), self._get_vdl()
            error = self._attempt(self._store.location.refresh)
            if not self._store.location.is_bucket:
                return
            self._behind_since_s = self._behind_since_s or began_s
            if refusal := self._attempt(self.history.require_own_bucket):
                self._report(refusal)
                return
            # The redo is uploaded even if the settings are not, such as while their key is unavailable.
            errors = error, self._attempt(self._upload_settings), self._attempt(lambda: self._upload_redo(vdl))
            self._report(next(filter(None, reversed(errors)), ""))
            if not any(errors):
                self._behind_since_s, self._complete_us = began_s, began_us

    def _upload_redo(self, vdl: Lsn) -> None:
        self._store.clock.upload()  # a restore by time must know of a jump before it sees the commits after it
        if self._next_lsn > vdl:
            return
        # Redo that no restore point needs may have left the volume before its turn.
        start_lsn = self._reader.first_lsn()
        if self._next_lsn < start_lsn:
            self._next_lsn = self._find_unarchived(start_lsn)
        for span in self._archive(self._next_lsn, vdl):
            self._next_lsn = span.last_lsn + 1

    def upload_again(self, from_lsn: Lsn, to_lsn: Lsn) -> None:
        """Upload records that the bucket has lost. Raises StorageError."""
        self._store.clock.forget_upload()
        for span in self._archive(from_lsn, to_lsn):
            self._store.archive.mark_damaged(span, is_damaged=False)

    def release(self, needed_lsn: Lsn, *, is_disk_full: bool = False) -> Lsn:
        """Expire the archived redo below `needed_lsn`, and return the LSN below which the volume needs no redo.

        The result is higher than `needed_lsn` if the volume exceeds its limit, or if a bucket can relieve its full
        disk. Raises StorageError.
        """
        store = self._store
        if store.location.is_bucket and (refusal := self._attempt(self.history.require_own_bucket)):
            raise StorageError(refusal)
        store.expire_redo(needed_lsn)
        is_relieved = is_disk_full and store.location.is_bucket
        wanted_lsn = self._get_vdl() if is_relieved else log_floor_lsn(self._reader.segment_sizes(), self._limit_bytes)
        if wanted_lsn > needed_lsn:
            # Instances start from the newest checkpoints, and read the redo after them from the volume.
            wanted_lsn = min(wanted_lsn, store.fallback_lsn() + 1)
        if store.location.is_bucket:
            if (wanted_lsn := min(wanted_lsn, self._next_lsn)) <= needed_lsn:
                return needed_lsn
            # The volume may have the last copy of records that the bucket has lost since their upload.
            return min(wanted_lsn, self._find_unarchived(max(needed_lsn, self._reader.first_lsn()), wanted_lsn))
        if wanted_lsn > needed_lsn:
            return self._spill_to_zones(needed_lsn, wanted_lsn)
        self._behind_since_s, self._error = None, ""
        return needed_lsn

    def _spill_to_zones(self, needed_lsn: Lsn, wanted_lsn: Lsn) -> Lsn:
        """Archive the redo between the two LSNs, and return how far the volume may now be truncated."""
        self._behind_since_s = self._behind_since_s or time.monotonic()
        next_lsn = needed_lsn
        try:
            while next_lsn < wanted_lsn:
                next_lsn = self._find_unarchived(max(next_lsn, self._reader.first_lsn()))
                was_lent = self._is_space_lent()  # the query may end right after the refusal
                try:
                    for span in self._archive(next_lsn, wanted_lsn - 1):
                        next_lsn = span.last_lsn + 1
                except ArchiveFullError:
                    if not self._may_shorten or was_lent or self._is_space_lent():
                        raise
                    if (oldest_lsn := self._shorten_window(needed_lsn)) <= needed_lsn:
                        raise
                    needed_lsn, next_lsn = oldest_lsn, max(next_lsn, oldest_lsn)
        except StorageError as error:
            self._report(str(error))
        else:
            self._behind_since_s = None
            self._report("")
        return max(needed_lsn, min(next_lsn, wanted_lsn))

    def _is_space_lent(self) -> bool:
        """Return True if the archive lacks space only because of temporary files. The volume then keeps its redo."""
        directory = self._store.directory
        try:
            if not (spilled_bytes := measure_spill_files(directory.parent / "instances")):
                return False
            disk = shutil.disk_usage(directory)
        except OSError as error:
            raise StorageError(f"the space for archived redo can't be measured: {error}") from error
        return disk.free < compute_archive_reserve(disk.total) + OBJECT_BYTES <= disk.free + spilled_bytes

    def _shorten_window(self, needed_lsn: Lsn) -> Lsn:
        """Give up the oldest restore points, and return the LSN from which the others need redo."""
        store = self._store
        if store.oldest_checkpoint_lsn() + 1 <= needed_lsn:
            store.drop_older_half()
        oldest_lsn = store.oldest_checkpoint_lsn() + 1
        if oldest_lsn > needed_lsn:
            store.expire_redo(oldest_lsn)
            store.record_shortening(FULL_DISK)
            log.warning(
                "the zones have no space for the redo archive, so the restore window begins at LSN %d", oldest_lsn
            )
        return oldest_lsn

    def _find_unarchived(self, from_lsn: Lsn, enough_lsn: float = math.inf) -> Lsn:
        """Return the first record from `from_lsn` on that the archive lacks, or any LSN from `enough_lsn` on."""
        for span in self._store.archive.find_chain(from_lsn, durable=True):
            if (from_lsn := span.last_lsn + 1) >= enough_lsn:
                break
        return from_lsn

    def _archive(self, from_lsn: Lsn, to_lsn: Lsn) -> Iterator[RedoRange]:
        """Archive the records in the range, and yield each object once it is durable. Raises StorageError."""
        records, (last_lsn, previous_us) = self._reader.read(from_lsn, to_lsn), self._last_archived
        if last_lsn != from_lsn - 1:
            previous_us = find_commit_time(self._reader.read, from_lsn - 1)
        while from_lsn <= to_lsn:
            if self._stopped.is_set():
                raise StorageError("the writer is stopping")
            batch = _take_batch(records, from_lsn)
            span = RedoRange(batch[-1].lsn, from_lsn, peek_commit_time(batch[0]) or 0)
            self.history.note_upload(span)
            self._store.add_redo(span, b"".join(archive(_pace(batch), from_lsn, OBJECT_BYTES)), previous_us)
            previous_us = find_last_time(batch) or previous_us
            self._last_archived = span.last_lsn, previous_us
            yield span
            from_lsn = span.last_lsn + 1

    def _attempt(self, step: Callable[[], None]) -> str:
        """Run `step`, and return the text of its error."""
        try:
            step()
        except (AuroraError, OSError) as error:
            return str(error)
        except Exception as error:  # the thread must survive, and run the other steps
            log.log(logging.DEBUG if self._error else logging.ERROR, "a step of the backup has failed", exc_info=True)
            return type(error).__name__
        return ""

    def _report(self, error: str) -> None:
        if error and not self._error and not self._stopped.is_set():
            log.warning("the backup is falling behind: %s", error)
        elif self._error and not error:
            log.info("the backup has caught up")
        self._error = error


def _take_batch(records: Iterator[Record], first_lsn: Lsn) -> list[Record]:
    """Return the records for one object. Raises StorageError if the first is missing."""
    batch, size_bytes = list[Record](), 0
    for record in _pace(records):
        batch.append(record)
        size_bytes += len(record.payload)
        if size_bytes >= OBJECT_BYTES:
            break
    if not batch or batch[0].lsn != first_lsn:
        raise StorageError(f"the volume has no readable record {first_lsn}")
    return batch


def _pace(records: Iterator[Record] | list[Record]) -> Iterator[Record]:
    """Yield the records, and let the event loop run in between."""
    for number, record in enumerate(records, start=1):
        if not number % _RECORDS_PER_YIELD:
            yield_gil()
        yield record
