"""The writer of a copy on this machine.

Where possible, batches are written asynchronously, so a commit needs no other Python thread. The copy's
thread does the rest: new segments, path checks, retries of failed writes, and bring-up.

Copies on the same disk write through its journal (shared_journal.py). A copy that writes alone syncs its own segment.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple

from aurora_mysql.storage.copies.batch import Batch, merge_head
from aurora_mysql.storage.copies.copy_directory import MissingCopyError
from aurora_mysql.storage.copies.format import (
    BATCH_HEADER_BYTES,
    FENCE_BYTES,
    SEGMENT_HEADER_BYTES,
    Fence,
    SegmentHeader,
    add_header_crc,
)
from aurora_mysql.storage.copies.journal_format import encode_target
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.copies.preallocation import NO_LSN, SegmentPreallocator, estimate_next_start
from aurora_mysql.storage.copies.segment import SegmentName
from aurora_mysql.storage.io.disk import CachedWrite, File, JournalTarget, Watch, write_durable
from aurora_mysql.storage.io.runtime import Runtime
from aurora_mysql.storage.quorum.layout import VolumeOptions, cached_path
from aurora_mysql.storage.volume.copy_writer import Acknowledgement, CopyOwner, CopyWriter
from aurora_mysql.storage.volume.journal_link import DiskGroup, JournalLink
from aurora_mysql.storage.volume.shared_journal import SharedJournal

log = logging.getLogger(__name__)

#: An acknowledgement needs a path check no older than the first value. A new check starts alongside a write at the
#: second age, so it normally finishes before the write does.
_MAX_CHECK_AGE_S = 0.1
_RECHECK_AGE_S = 0.08
#: A lagging copy merges its queued batches up to this size.
_MERGE_BYTES = 128 << 10


class AppendWindow(NamedTuple):
    """Describes where a copy appends, and the limits within which it needs no path check and no new segment."""

    journal: SharedJournal
    target: JournalTarget
    start_lsn: int
    seed: int
    fence: bytes
    free_bytes: int
    below_lsn: int
    until_s: float


class LocalCopyWriter(CopyWriter[LocalCopy]):
    """Writes a local copy.

    Invariant: when a batch is acknowledged, the paths of the fence and the segment referred to the open files at most
    `_MAX_CHECK_AGE_S` ago.
    """

    def __init__(
        self,
        copy: LocalCopy,
        cluster_id: str,
        fence: Fence,
        options: VolumeOptions,
        owner: CopyOwner,
        runtime: Runtime,
        disk_groups: dict[int, DiskGroup],
        read_scl: int | None = None,
    ) -> None:
        super().__init__(copy, cluster_id, fence, options, owner, runtime, read_scl)
        self._link = JournalLink(copy, self, disk_groups, owner, options, runtime)
        # The volume's lock guards these four.
        self._failed_lsn = 0  # the start of the last batch whose asynchronous write must be repeated
        self._in_flight: Batch | None = None  # being written asynchronously
        self._unverified: Batch | None = None  # written, and waiting for a path check
        self._check_pending = False  # one path check at a time
        self._file: File | None = None
        self._watch: Watch | None = None
        self._target: JournalTarget | None = None
        self._segment_inode = self._fence_inode = 0  # the inodes of the segment and the fence
        self._verified_s = 0.0
        self._path = copy.path
        self.offset = self._size = self._seed = self._start_lsn = 0
        self._preallocator = SegmentPreallocator(copy, fence, runtime)
        self._preallocate_at = 0  # the offset at which the next segment is requested

    @property
    def unused_bytes(self) -> int:
        return max(0, self._size - self.offset)

    def _is_full(self, batch: Batch) -> bool:
        options = self._options
        too_many = len(self.queue) >= options.copy_queue_batches + self.batches_missed
        return too_many or self.queued_bytes + batch.memory_bytes > options.copy_queue_bytes

    def _try_reset(self) -> bool:
        with self._volume_lock:
            self._unverified, self._thread_writes, self._check_pending = None, False, False
            return self._in_flight is None

    def start_writing(self) -> None:
        """Start writing, through the journal if there is one. The caller holds the volume's lock."""
        if not self.live or self._in_flight is not None or self._unverified is not None or self._thread_writes:
            return  # the write in progress continues with the queue when it completes
        if self.history is not self._owner.history:
            self._write_on_thread()
        elif self.queue:
            journal = self._link.journal
            if journal is not None and not journal.is_retired:
                journal.start_writing()
            elif self.next_batch() is not None:
                self.write_alone()

    def next_batch(self) -> Batch | None:
        """Return the batch to write now, or None if there is none or the copy is busy. The caller holds the lock.

        A journal completes batches at least as fast as any copy, so a copy that lags can catch up only by merging them.
        A batch that is repeated must stay the same, because a journal may have an entry for its offset.
        """
        queue = self.queue
        is_busy = self._in_flight is not None or self._unverified is not None or self._thread_writes
        if is_busy or not queue or not self.live or self.history is not self._owner.history:
            return None
        if len(queue) > 1 and queue[0].first_lsn != self._failed_lsn and self._link.has_volume_journal():
            merge_head(queue, min(_MERGE_BYTES, self.unused_bytes - BATCH_HEADER_BYTES), self._preallocator.start_lsn)
        return queue[0]

    def write_alone(self) -> None:
        """Write and sync the result of `next_batch`, asynchronously if possible, else on the copy's thread."""
        batch, file = self.queue[0], self._file
        self.writing_since_s = now_s = self._now_s()
        if file is not None and self._can_append(batch):
            self._in_flight = batch
            if file.try_write_async(batch.encode(self._seed), self.offset, self._on_written):
                if now_s - self._verified_s > _RECHECK_AGE_S:
                    self._request_path_check(now_s)  # runs concurrently with the write
                return
            self._in_flight = None
        self._write_on_thread()

    def has_simulated_fault(self) -> bool:
        return self._file is not None and self._file.for_shared_write() is None

    def begin_journaled(self, batch: Batch, now_s: float) -> tuple[bytes, CachedWrite] | None:
        """Hand the result of `next_batch` to the journal, which must call `finish_write`.

        Return the entry's target and the write to the segment, or None if the copy must write the batch alone.
        """
        if self._target is None or not self._can_append(batch):
            return None
        self._in_flight, self.writing_since_s = batch, now_s
        if now_s - self._verified_s > _RECHECK_AGE_S:
            self._request_path_check(now_s)
        data = add_header_crc(batch.header_fields, self._seed) + batch.body
        return encode_target(self.id, self._start_lsn, self._seed, self.offset), (self._target, data, self.offset)

    def get_window(self, copies: int) -> AppendWindow | None:
        """Return the window of an idle copy whose journal has `copies` members. The caller holds the lock."""
        journal, target, below_lsn = self._link.journal, self._target, self._preallocator.start_lsn
        if journal is None or target is None or len(journal.members) != copies or not journal.is_asynchronous:
            return None
        is_busy = self.queue or self._in_flight is not None or self._thread_writes or self._check_pending
        is_choosing_boundary = self._preallocate_at == below_lsn == NO_LSN
        if is_busy or is_choosing_boundary or not self.live or self.history is not self._owner.history:
            return None
        limits = min(self._size, self._preallocate_at) - self.offset, below_lsn, self._verified_s + _RECHECK_AGE_S
        return AppendWindow(journal, target, self._start_lsn, self._seed, self._fence.encoded, *limits)

    def adopt_write(self, batch: Batch, began_s: float) -> None:
        """Take over a batch that a lockstep has handed to the journal, which must call `finish_write`."""
        assert self.live and not self.queue and self._in_flight is None
        self.try_enqueue(batch)
        self._in_flight, self.writing_since_s = batch, began_s

    def _can_append(self, batch: Batch) -> bool:
        """Return whether `batch` can be written without encrypting it or switching segments first."""
        return (
            batch.is_encoded
            and self.offset + batch.body_bytes + BATCH_HEADER_BYTES <= self._size
            and batch.last_lsn < self._preallocator.start_lsn
        )

    def _write_on_thread(self) -> None:
        self._thread_writes = True
        self.wake()

    def finish_write(self, durable: bool, fence: bytes | None, now_s: float) -> Acknowledgement | None:
        """End the write in flight, and return its acknowledgement if it is verified. The caller holds the lock.

        `fence` is what the fence file held after the sync, if the write has read it.
        """
        batch, self._in_flight = self._in_flight, None
        if batch is None or not self.live or not self.queue or self.queue[0] is not batch:
            self.wake()  # the copy was withdrawn meanwhile
            return None
        if not durable or self._watch is None or not (fence == self._fence.encoded or self.sees_own_fence()):
            self._failed_lsn = batch.first_lsn
            self._write_on_thread()  # the thread retries the batch and gets the actual error
            return None
        self.offset += batch.body_bytes + BATCH_HEADER_BYTES
        if self.offset >= self._preallocate_at:
            self.wake()
        if now_s - self._verified_s > _MAX_CHECK_AGE_S:
            self._unverified = batch
            self._request_path_check(now_s)
            return None
        return self.id, batch.last_lsn, self._complete_batch(batch, now_s)

    def _on_written(self, durable: bool) -> bool:
        """Handle the completion of the copy's own asynchronous write. Return whether it made a commit durable."""
        now_s = self._now_s()
        with self._volume_lock:
            acknowledgement = self.finish_write(durable, None, now_s)
        if acknowledgement is None:
            return False
        advanced = self._owner.commits.on_acknowledged([acknowledgement], now_s)
        # A thread that queues a batch or changes the history after this check starts the write itself.
        if self.queue or self.history is not self._owner.history:
            with self._volume_lock:
                self.start_writing()
        return advanced

    def _write_queued(self) -> None:
        batch = self.queue[0]
        self._write(batch)
        now_s = self._now_s()
        with self._volume_lock:
            took_s = self._complete_batch(batch, now_s)
        self._owner.commits.on_acknowledged([(self.id, batch.last_lsn, took_s)], now_s)

    def _request_path_check(self, now_s: float) -> None:
        """Start a check that the paths still refer to the open files. The caller holds the volume's lock.

        A native thread is preferred, because each system call of the copy's thread takes the GIL from the event loop.
        """
        if self._check_pending:
            return
        self._check_pending = True
        paths = (cached_path(self.copy.path, "fence"), self._path)
        if not self.copy.disk.try_stat_async(paths, partial(self._on_stat, now_s, self._path)):
            self.wake()

    def _on_stat(self, began_s: float, path: Path, inodes: Sequence[int | None]) -> None:
        """Compare the inodes of the fence and of the segment at `path` with those of the open files."""
        with self._volume_lock:
            same = (
                path is self._path
                and self._file is not None
                and list(inodes) == [self._fence_inode, self._segment_inode]
            )
        if same:
            self._on_paths_verified(began_s)
        else:
            self.wake()  # the thread repeats the check and handles the error

    def _check_idle(self) -> None:
        """Check the paths, and request the next segment if it is due."""
        began_s = self._now_s()
        self._verify_paths()
        if self.offset >= self._preallocate_at:
            self._request_next_segment(self.scl)
        self._on_paths_verified(began_s)

    def _maintain(self) -> None:
        if self._file is not None:
            self._link.maintain(self._file)

    def _on_paths_verified(self, began_s: float) -> None:
        """Record a successful path check that started at `began_s`, and acknowledge a batch that waits for it."""
        with self._volume_lock:
            self._verified_s, self._check_pending = began_s, False
            batch, self._unverified = self._unverified, None
            if batch is None or not self.live or not self.queue or self.queue[0] is not batch:
                return
            now_s = self._now_s()
            took_s = self._complete_batch(batch, now_s)
        self._owner.commits.on_acknowledged([(self.id, batch.last_lsn, took_s)], now_s)
        with self._volume_lock:
            self.start_writing()

    def _write(self, batch: Batch) -> None:
        size = batch.body_bytes + 64
        file = self._file
        if file is None or self.offset + size > self._size or batch.last_lsn >= self._preallocator.start_lsn:
            file = self._rotate(batch.first_lsn, size)
        header, body = batch.encode(self._seed)
        write_durable(file, header, body, self.offset)
        self._verify()
        self.offset += len(header) + len(body)
        if self.offset >= self._preallocate_at and self.live:
            self._request_next_segment(batch.last_lsn)

    def _verify(self) -> None:
        """Verify after a sync that the fence is still this writer's.

        The fence is read through a descriptor opened with the segment, which costs one short call. The paths are
        checked only if the last check is too old: always after a pause, but not for each of thousands of batches per
        second. A copy moved away within that window is like one lost just after it acknowledged, which the quorum
        tolerates.
        """
        now_s = self._now_s()
        if not self.sees_own_fence() or now_s - self._verified_s > _MAX_CHECK_AGE_S:
            self._verify_paths()
            self._verified_s = now_s

    def sees_own_fence(self) -> bool:
        """Return whether the fence file that was opened with the segment holds this writer's fence."""
        watch = self._watch
        try:
            return watch is not None and watch.read() == self._fence.encoded
        except OSError:
            return False

    def _verify_paths(self) -> None:
        self.verify_fence()
        if self._file is not None and self.copy.disk.identity(self._path) != self._segment_inode:
            raise MissingCopyError(f"copy {self.id} was replaced while it was written")

    def _ensure_segment(self, start_lsn: int) -> None:
        if self._file is None:
            self._rotate(start_lsn, 0)

    def _rotate(self, start_lsn: int, min_bytes: int) -> File:
        """Switch to the preallocated segment. Without one, stay in the current segment or create a new one."""
        if self._file is not None:
            self._link.sync_before_rotation(self._file)
            self._verify_paths()  # the last check of this segment
        segment = self._preallocator.take(start_lsn, SEGMENT_HEADER_BYTES + min_bytes)
        if segment is None and self._file is not None and self.offset + min_bytes <= self._size:
            self._preallocate_at = self.offset  # the preallocated segment was not usable, so request another
            return self._file
        self._close_segment(keep_journal=True)
        if segment is not None and segment.file is not None:
            self._file, self._seed, self._size = segment.file, segment.header.seed, segment.size
        else:
            sizes = SEGMENT_HEADER_BYTES + min_bytes, self._options.segment_bytes
            self._file, self._seed, self._size = self.copy.start_next_segment(
                self._fence.epoch, self._owner.history, start_lsn, *sizes
            )
        self._segment_inode = self._file.identity()
        self._path = cached_path(self.copy.path, SegmentName(start_lsn, self._fence.epoch).file_name())
        self._watch = self.copy.disk.watch(cached_path(self.copy.path, "fence"), FENCE_BYTES)
        self._fence_inode = self._watch.identity()
        self.offset, self._start_lsn, self._preallocate_at = SEGMENT_HEADER_BYTES, start_lsn, self._size // 2
        self._target = self.copy.disk.open_journal_target(self._file, self._watch)
        return self._file

    def _request_next_segment(self, last_lsn: int) -> None:
        """Request the next segment while this one still has free space."""
        self._preallocate_at = NO_LSN
        target_lsn = estimate_next_start(
            self._start_lsn, last_lsn, self.offset - SEGMENT_HEADER_BYTES, self._size - self.offset
        )
        start_lsn = self._owner.commits.reserve_boundary(target_lsn)
        header = SegmentHeader(
            self._fence.epoch, start_lsn, self._start_lsn, self.copy.allocator.new_seed(), ahead=True
        )
        self._preallocator.request(header, self._options.segment_bytes)

    def _shut_down(self) -> None:
        """Sync the segment and remove the journal, so that a volume that was closed needs no replay."""
        try:
            if self._file is not None:
                self._link.release(self._file)
        except OSError as error:
            log.warning("copy %d keeps its journal for the next writer: %s", self.id, error)
        self._close_segment()

    def _close_segment(self, *, keep_journal: bool = False) -> None:
        self._preallocator.drop()
        with self._volume_lock:
            file, self._file = self._file, None
            watch, self._watch = self._watch, None
            self._target = None
            if not keep_journal and self._link.abandon(file):
                file = None
        if file is not None:
            file.close()
        if watch is not None:
            watch.close()
