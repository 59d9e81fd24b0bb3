"""Create a copy's next segment in the background once the current one is half full, so no commit waits for it.

A new file needs a preallocation and a directory sync, which take longer than many commits. The name must be durable in
advance too, and it contains the start LSN, so that LSN is chosen in advance. Until its first batch, such a segment
implies nothing about the log (`SegmentHeader.ahead`): a crash leaves at most an empty one.

Truncated segment files are never recycled, because a stalled writer may still have one open.
"""

from __future__ import annotations

import contextlib
import logging

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.copies.format import Fence, SegmentHeader
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.copies.segment import SegmentName
from aurora_mysql.storage.io.disk import File
from aurora_mysql.storage.io.runtime import Runtime
from aurora_mysql.storage.quorum.layout import cached_path
from aurora_mysql.util.lsn import ZERO_LSN, Lsn
from aurora_mysql.util.threads import NoThreadError

log = logging.getLogger(__name__)

#: Higher than any LSN.
NO_LSN = Lsn(1 << 63)
#: The fraction of a segment's remaining space to plan for. The margin allows for larger records.
_USED_SHARE = 0.75


def estimate_next_start(start_lsn: Lsn, last_lsn: Lsn, used_bytes: int, remaining_bytes: int) -> Lsn:
    """Estimate the next segment's start LSN, given that start_lsn..last_lsn took `used_bytes`."""
    records = last_lsn + 1 - start_lsn
    return last_lsn + 1 + int(records * remaining_bytes / max(1, used_bytes) * _USED_SHARE)


class PendingSegment:
    """A requested segment. The preallocator's lock guards its flags; `file` is set once it has its final name."""

    __slots__ = ("dropped", "file", "finished", "header", "named", "ready", "size")

    def __init__(self, header: SegmentHeader, size: int) -> None:
        self.header, self.size = header, size
        self.file: File | None = None
        self.named = self.ready = self.dropped = self.finished = False


class SegmentPreallocator:
    """Creates one segment at a time in a background thread. Only the copy's thread calls its methods.

    Invariant: after `take` returns, no earlier request renames its file, so it can't replace a segment in use.
    """

    def __init__(self, copy: LocalCopy, fence: Fence, runtime: Runtime) -> None:
        self._copy, self._fence, self._runtime = copy, fence, runtime
        self._lock = runtime.lock()
        self._pending: PendingSegment | None = None
        self.start_lsn = NO_LSN  # of the requested segment

    def request(self, header: SegmentHeader, size: int) -> None:
        """Start creating a segment. At most one request may be outstanding."""
        self._pending = segment = PendingSegment(header, size)
        self.start_lsn = header.start_lsn
        with contextlib.suppress(NoThreadError):  # the copy's thread will create the segment itself
            self._runtime.spawn(lambda: self._run(segment), f"volume-segment-{self._copy.id}")

    def take(self, start_lsn: Lsn, min_bytes: int) -> PendingSegment | None:
        """Return the segment if it is ready, starts at `start_lsn` and holds `min_bytes`. Otherwise discard it."""
        segment, self._pending, self.start_lsn = self._pending, None, NO_LSN
        if segment is None:
            return None
        with self._lock:
            if segment.ready and segment.header.start_lsn == start_lsn and segment.size >= min_bytes:
                return segment
            segment.dropped, close = True, segment.finished
        if segment.file is not None and close:
            segment.file.close()
        if segment.named:
            self._remove(_name(segment))
        return None

    def drop(self) -> None:
        self.take(ZERO_LSN, NO_LSN)

    def _remove(self, name: SegmentName) -> None:
        try:
            self._copy.remove_segment(name, self._fence)
        except (StorageError, OSError) as error:
            log.info("copy %d keeps an empty segment: %s", self._copy.id, error)  # harmless

    def _run(self, segment: PendingSegment) -> None:
        try:
            self._create_and_rename(segment)
        except (StorageError, OSError) as error:
            # The copy's thread creates the segment when it needs it, and handles the error then.
            log.info("copy %d: the next segment can't be preallocated: %s", self._copy.id, error)
        with self._lock:
            segment.finished = True
            close = segment.dropped
        if close and segment.file is not None:
            segment.file.close()

    def _create_and_rename(self, segment: PendingSegment) -> None:
        disk, path = self._copy.disk, self._copy.path
        segment.size = self._copy.allocator.choose_segment_size(segment.size)
        file, temporary = self._copy.allocator.create_temp_segment(segment.header, segment.size)
        try:
            if self._copy.read_fence() == self._fence:
                with self._lock:
                    if not segment.dropped:
                        disk.rename(temporary, cached_path(path, _name(segment).file_name()))
                        segment.file, segment.named = file, True
        finally:
            if not segment.named:
                file.close()
                with contextlib.suppress(OSError):
                    disk.remove(temporary)
        if segment.named:
            disk.sync_directory(path)
            with self._lock:
                segment.ready = not segment.dropped


def _name(segment: PendingSegment) -> SegmentName:
    return SegmentName(segment.header.start_lsn, segment.header.writer_epoch)
