"""Create the segments of a local copy to which the core appends for a writer on another machine."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, closing, contextmanager
from typing import NamedTuple

from aurora_mysql.core._native import LogFile, OpenCopy
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.copies.copy_directory import check_fence
from aurora_mysql.storage.copies.format import BATCH_HEADER_BYTES, FENCE_BYTES, SEGMENT_HEADER_BYTES, Fence
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.copies.segment import SegmentName
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.util.lsn import Lsn


class NewSegment(NamedTuple):
    """Describes an empty segment to the core."""

    file: LogFile
    fence_file: LogFile
    seed: int
    offset: int
    size_bytes: int


class CopyAppender:
    """A copy that one remote writer has opened. After an error, every method but `close` raises that error again.

    Attributes:
        handle: names this appender in an append stream. It is random, so that a restarted service knows no earlier one.
        lock: the lock of the requests that change the copy. The core has a lock of its own, which is taken second.
    """

    def __init__(
        self,
        copy: LocalCopy,
        fence: Fence,
        history: EpochHistory,
        start_lsn: Lsn,
        segment_bytes: int,
        lock: AbstractContextManager[object],
    ) -> None:
        self.copy = copy
        self.fence = fence
        self.lock = lock
        self.handle = int.from_bytes(copy.disk.entropy(8), "little")
        self._history = history
        self._segment_bytes = segment_bytes
        self._failure: OSError | StorageError | None = None
        self.native = OpenCopy(copy.id, fence.encoded, start_lsn, self._create_segment(start_lsn, 0))

    def append(self, first_lsn: Lsn, last_lsn: Lsn, header: bytes, body: bytes) -> int:
        """Return the free bytes in the segment. Raises StorageError for a gap, and like :meth:`check`."""
        self.make_room(len(body))
        with self._attempt():
            return self.native.append(first_lsn, last_lsn, header, body)

    def make_room(self, body_bytes: int) -> None:
        """Start another segment if a batch doesn't fit into the current one."""
        with self._attempt():
            start_lsn = self.native.find_next_segment_start(body_bytes)
            if start_lsn is not None:
                self.sync()  # later syncs and checks cover only the next segment
                self.native.check()
                self.native.begin_segment(start_lsn, self._create_segment(start_lsn, BATCH_HEADER_BYTES + body_bytes))

    def sync(self) -> None:
        """Make the segment durable, so that the copy no longer relies on a journal."""
        with self._attempt():
            self.native.sync()

    def check(self) -> None:
        """Raise FencedError if a later writer has fenced the copy, or StorageError or OSError if it is lost."""
        with self._attempt():
            self.native.check()

    def close(self) -> None:
        """Wait for a write in flight, and refuse all later ones."""
        self.native.close()

    @contextmanager
    def _attempt(self) -> Iterator[None]:
        with self.lock:
            try:
                if self._failure is not None:
                    raise self._failure.with_traceback(None)
                yield
            except (OSError, StorageError) as error:
                self._failure = error
                self.close()
                check_fence(self.copy, self.fence)  # the core doesn't interpret a fence that has changed
                raise

    def _create_segment(self, start_lsn: Lsn, batch_bytes: int) -> NewSegment:
        copy = self.copy
        sizes = SEGMENT_HEADER_BYTES + batch_bytes, self._segment_bytes
        file, seed, size_bytes = copy.start_next_segment(self.fence.epoch, self._history, start_lsn, *sizes)
        path = copy.path / SegmentName(start_lsn, self.fence.epoch).file_name()
        with closing(file), closing(copy.disk.watch(copy.path / "fence", FENCE_BYTES)) as fence_file:
            files = file.share(path), fence_file.share(copy.path / "fence")
        return NewSegment(*files, seed, SEGMENT_HEADER_BYTES, size_bytes)
