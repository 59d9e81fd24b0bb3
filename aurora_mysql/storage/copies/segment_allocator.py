"""Creates the preallocated segment files of one copy."""

from __future__ import annotations

import contextlib
from pathlib import Path

from aurora_mysql.storage.copies.format import (
    SegmentHeader,
)
from aurora_mysql.storage.copies.segment import SegmentName
from aurora_mysql.storage.io.disk import Disk, File, write_all
from aurora_mysql.storage.quorum.layout import cached_path
from aurora_mysql.util.lsn import Lsn

#: The segment size on a disk that is nearly full.
MIN_SEGMENT_BYTES = 1 << 20
#: A segment takes at most this share of the free space. Six copies may allocate theirs on one disk at the same time.
_FREE_SPACE_DIVISOR = 96


class SegmentAllocator:
    """Creates segments in the directory `path`. Methods raise OSError if the disk fails."""

    def __init__(self, disk: Disk, path: Path) -> None:
        self._disk, self._path = disk, path

    def choose_segment_size(self, default_bytes: int) -> int:
        """Return `default_bytes`, halved until unused space in segments can't take the reserve of a filling disk."""
        size, limit_bytes = default_bytes, self._disk.free_bytes(self._path) // _FREE_SPACE_DIVISOR
        while size > limit_bytes and size >= 2 * MIN_SEGMENT_BYTES:
            size //= 2
        return size

    def new_segment(self, writer_epoch: int, start_lsn: Lsn, previous_start: Lsn, size: int) -> tuple[File, int]:
        """Durably create a preallocated segment. Return the open file, which the caller closes, and its seed."""
        header = SegmentHeader(writer_epoch, start_lsn, previous_start, self.new_seed())
        file, temporary = self.create_temp_segment(header, size)
        try:
            self._disk.rename(temporary, cached_path(self._path, SegmentName(start_lsn, writer_epoch).file_name()))
            self._disk.sync_directory(self._path)
        except BaseException:
            file.close()
            with contextlib.suppress(OSError):
                self._disk.remove(temporary)
            raise
        return file, header.seed

    def new_seed(self) -> int:
        return int.from_bytes(self._disk.entropy(4), "little")

    def create_temp_segment(self, header: SegmentHeader, size: int) -> tuple[File, Path]:
        """Durably create a preallocated segment under a temporary name. Return the open file and its path."""
        name = SegmentName(header.start_lsn, header.writer_epoch).file_name()
        temporary = self._path / f"{name}.{self._disk.entropy(4).hex()}.tmp"
        file = self._disk.open(temporary, "replace")
        try:
            file.allocate(size)
            write_all(file, header.encode(), 0)
            file.sync()
        except BaseException:
            file.close()
            with contextlib.suppress(OSError):
                self._disk.remove(temporary)
            raise
        return file, temporary
