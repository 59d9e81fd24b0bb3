"""The writer of a copy on this machine. It creates the segments to which the native log appends."""

from __future__ import annotations

import logging
from typing import NamedTuple

from aurora_mysql.core._native import CopyProgress, LogFile
from aurora_mysql.storage.copies.batch import Batch
from aurora_mysql.storage.copies.copy_directory import MissingCopyError
from aurora_mysql.storage.copies.format import (
    BATCH_HEADER_BYTES,
    FENCE_BYTES,
    SEGMENT_HEADER_BYTES,
    Fence,
    SegmentHeader,
)
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.copies.preallocation import NO_LSN, SegmentPreallocator, estimate_next_start
from aurora_mysql.storage.copies.segment import SegmentName
from aurora_mysql.storage.io.disk import File, Watch, write_durable
from aurora_mysql.storage.io.runtime import Runtime
from aurora_mysql.storage.quorum.layout import VolumeOptions, cached_path
from aurora_mysql.storage.volume.copy_writer import CopyOwner, CopyWriter
from aurora_mysql.storage.volume.journal_link import DiskGroup, JournalLink
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)

#: An acknowledgement needs a path check that is no older, as in `core/native/src/volume/local.rs`.
_MAX_CHECK_AGE_S = 0.1


class OpenSegment(NamedTuple):
    """Tells the log where a copy appends. `core/native/src/volume/copy.rs` describes the fields."""

    file: LogFile
    fence: LogFile
    start_lsn: Lsn
    seed: int
    offset: int
    free_bytes: int
    below_lsn: Lsn
    wake_offset: int
    verified_s: float


class LocalCopyWriter(CopyWriter[LocalCopy]):
    """Writes a local copy."""

    def __init__(
        self,
        copy: LocalCopy,
        cluster_id: str,
        fence: Fence,
        options: VolumeOptions,
        owner: CopyOwner,
        runtime: Runtime,
        disk_groups: dict[int, DiskGroup],
        read_scl: Lsn | None = None,
    ) -> None:
        super().__init__(copy, cluster_id, fence, options, owner, runtime, read_scl)
        self._link = JournalLink(copy, self.wake, disk_groups, owner, options, runtime)
        self._file: File | None = None
        self._watch: Watch | None = None
        self._log_files: tuple[LogFile, LogFile] | None = None  # the segment and the fence
        self._segment_inode = 0
        self._verified_s = 0.0
        self._path = copy.path
        self._size = 0
        self._seed = 0
        self._start_lsn = ZERO_LSN
        self._preallocator = SegmentPreallocator(copy, fence, runtime)
        self._preallocate_at = 0  # the offset at which the next segment is requested

    @property
    def _offset(self) -> int:
        return self._size - self.unused_bytes

    def _prepare_grant(self) -> bool:
        return True

    def _grant(self) -> None:
        self._set_segment(self._offset)
        self._log.grant(self.id)

    def _take_back(self, progress: CopyProgress) -> None:
        self._log.raise_sync_error(self.id)
        self._verify_paths()

    def _set_segment(self, offset: int) -> None:
        assert self._log_files is not None
        segment = OpenSegment(
            *self._log_files,
            start_lsn=self._start_lsn,
            seed=self._seed,
            offset=offset,
            free_bytes=self._size - offset,
            below_lsn=self._preallocator.start_lsn,
            wake_offset=self._preallocate_at,
            verified_s=self._verified_s,
        )
        self._log.set_segment(self.id, segment)

    def _needs_polling(self) -> bool:
        """Return False while the log checks the paths, unless the copy is still trying to get a journal."""
        return not self._is_granted or self._link.is_pending

    def _maintain(self) -> None:
        if self._file is not None:
            if self._offset >= self._preallocate_at:
                self._request_next_segment()
            self._link.maintain(self._file)

    def _write(self, batch: Batch) -> None:
        size = BATCH_HEADER_BYTES + len(batch.body)
        file = self._file
        if file is None or size > self.unused_bytes or batch.last_lsn >= self._preallocator.start_lsn:
            file = self._rotate(batch.first_lsn, size)
        offset = self._offset
        write_durable(file, *batch.encode(self._seed), offset)
        self._verify()
        self._set_segment(offset + size)

    def _verify(self) -> None:
        """Read the fence through its open descriptor, and check the paths unless that was done a moment ago."""
        if not self.sees_own_fence() or self._now_s() - self._verified_s > _MAX_CHECK_AGE_S:
            self._verify_paths()

    def sees_own_fence(self) -> bool:
        """Return whether the fence file that was opened with the segment holds this writer's fence."""
        watch = self._watch
        try:
            return watch is not None and watch.read() == self._fence.encoded
        except OSError:
            return False

    def _verify_paths(self) -> None:
        began_s = self._now_s()
        self.verify_fence()
        if self._file is not None and self.copy.disk.identity(self._path) != self._segment_inode:
            raise MissingCopyError(f"copy {self.id} was replaced while it was written")
        self._verified_s = began_s

    def _ensure_segment(self, start_lsn: Lsn) -> None:
        if self._file is None:
            self._rotate(start_lsn, 0)

    def _rotate(self, start_lsn: Lsn, min_bytes: int) -> File:
        """Switch to the preallocated segment. Without one, stay in the current segment or create a new one."""
        if self._file is not None:
            self._link.sync_before_rotation(self._file)
            self._verify_paths()  # the last check of this segment
        segment = self._preallocator.take(start_lsn, SEGMENT_HEADER_BYTES + min_bytes)
        if segment is None and self._file is not None and min_bytes <= self.unused_bytes:
            self._preallocate_at = self._offset  # the preallocated segment was not usable, so request another
            return self._file
        self._close_files()
        if segment is not None and segment.file is not None:
            self._file, self._seed, self._size = segment.file, segment.header.seed, segment.size
        else:
            sizes = SEGMENT_HEADER_BYTES + min_bytes, self._options.segment_bytes
            self._file, self._seed, self._size = self.copy.start_next_segment(
                self._fence.epoch, self._owner.history, start_lsn, *sizes
            )
        self._segment_inode = self._file.identity()
        self._path = cached_path(self.copy.path, SegmentName(start_lsn, self._fence.epoch).file_name())
        fence_path = cached_path(self.copy.path, "fence")
        self._watch = self.copy.disk.watch(fence_path, FENCE_BYTES)
        self._start_lsn = start_lsn
        self._preallocate_at = self._size // 2
        previous_files = self._log_files
        self._log_files = self._file.share(self._path), self._watch.share(fence_path)
        self._set_segment(SEGMENT_HEADER_BYTES)
        del previous_files  # only now, or the log would close them under its lock
        return self._file

    def _request_next_segment(self) -> None:
        """Request the next segment while this one still has free space."""
        self._preallocate_at = NO_LSN
        progress = self._log.get_progress(self.id)
        used_bytes = self._size - progress.free_bytes - SEGMENT_HEADER_BYTES
        target_lsn = estimate_next_start(self._start_lsn, progress.scl, used_bytes, progress.free_bytes)
        start_lsn = self._log.reserve_boundary(self.id, target_lsn)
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

    def _close_segment(self) -> None:
        self._link.abandon()
        self._close_files()
        self._log_files = None

    def _close_files(self) -> None:
        self._preallocator.drop()
        file, self._file = self._file, None
        watch, self._watch = self._watch, None
        if file is not None:
            file.close()
        if watch is not None:
            watch.close()
