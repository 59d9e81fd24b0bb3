"""Read one segment file: iterate over its batches, find its end, and distinguish a torn tail from corruption."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path
from zlib import crc32

from aurora_mysql.storage.copies.format import (
    BATCH_HEADER_BYTES,
    BATCH_MAGIC,
    SEGMENT_HEADER_BYTES,
    BatchHeader,
    SegmentHeader,
)
from aurora_mysql.storage.io.disk import LOCAL_DISK, Disk
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

_CHUNK = 1 << 20


@dataclass(frozen=True, slots=True, order=True)
class SegmentName:
    """The name `seg-<writer epoch>-<start lsn>.redo`. Names sort by start LSN, then by epoch."""

    start_lsn: Lsn
    writer_epoch: int

    def file_name(self) -> str:
        return f"seg-{self.writer_epoch:010d}-{self.start_lsn:020d}.redo"

    @classmethod
    def parse(cls, name: str) -> SegmentName | None:
        return _parse_name(name)


@lru_cache(maxsize=4096)
def _parse_name(name: str) -> SegmentName | None:
    """Parse a file name. Results are cached because the same directories are listed often."""
    if not (name.startswith("seg-") and name.endswith(".redo")):
        return None
    epoch, _, start = name[4:-5].partition("-")
    return SegmentName(Lsn(start), int(epoch)) if epoch.isdigit() and start.isdigit() else None


class SegmentFile:
    """A segment opened for reading. Use as a context manager."""

    def __init__(self, path: Path, disk: Disk = LOCAL_DISK) -> None:
        self.path = path
        self._file = disk.open(path, "read")
        self._ranges: list[tuple[int, int]] | None = None
        try:
            self.header = SegmentHeader.decode(self._file.read_at(SEGMENT_HEADER_BYTES, 0))
        except BaseException:
            self._file.close()
            raise

    def __enter__(self) -> SegmentFile:
        return self

    def __exit__(self, *_: object) -> None:
        self._file.close()

    def sync_and_drop_cache(self) -> None:
        """Sync the file and drop its cached pages, so that later reads see what is durable.

        A process killed between write and sync, or a failed sync, leaves readable bytes that are not on disk.
        """
        self._file.sync()
        self._file.drop_cache()
        self._ranges = None
        self._data_ranges(0)

    def batches(self, from_lsn: Lsn = ZERO_LSN, *, bodies: bool = True) -> Iterator[tuple[BatchHeader, bytes, int]]:
        """Yield (header, body, offset) for each valid batch that reaches `from_lsn`; `bodies=False` skips bodies.

        Stop at the first invalid batch. `is_damaged_after` shows whether that is the end of the log.
        """
        position = SEGMENT_HEADER_BYTES
        window, window_at = b"", position
        last = self._ranges[-1][1] if self._ranges else self._file.size()
        while True:
            window_offset = position - window_at
            if len(window) - window_offset < BATCH_HEADER_BYTES:
                ahead = max(min(_CHUNK, last - position), BATCH_HEADER_BYTES)
                window, window_at, window_offset = self._file.read_at(ahead, position), position, 0
            header = BatchHeader.decode(window, window_offset, self.header.seed)
            if header is None:
                return
            body = b""
            begin = window_offset + BATCH_HEADER_BYTES
            if header.last_lsn >= from_lsn and bodies:
                if len(window) - begin >= header.body_bytes:
                    body = window[begin : begin + header.body_bytes]
                else:
                    body = self._file.read_at(header.body_bytes, position + BATCH_HEADER_BYTES)
                if len(body) != header.body_bytes or crc32(body) != header.body_crc:
                    return
            if header.last_lsn >= from_lsn:
                yield header, body, position
            position += BATCH_HEADER_BYTES + header.body_bytes
            if position - window_at > len(window):
                window, window_at = b"", position

    def is_empty(self) -> bool:
        """Return whether the first batch was never written."""
        return not any(self._file.read_at(BATCH_HEADER_BYTES, SEGMENT_HEADER_BYTES))

    def has_valid_records(self, history: EpochHistory) -> bool:
        """Return whether the first record is valid under `history`. If it is not, no record in the segment is."""
        first = BatchHeader.decode(self._file.read_at(BATCH_HEADER_BYTES, SEGMENT_HEADER_BYTES), 0, self.header.seed)
        return first is not None and history.is_valid_record(first.first_lsn, first.epoch)

    def is_damaged_after(self, offset: int) -> bool:
        """Return whether a valid batch follows the invalid bytes at `offset`.

        Each batch is written after the previous one was synced, here or in a journal that the caller has replayed. So a
        crash can tear only the last, and a valid batch further on means that the missing data was once acknowledged.
        """
        for begin, end in self._data_ranges(offset):
            for position in range(begin, end, _CHUNK):
                data = self._file.read_at(min(_CHUNK, end - position) + BATCH_HEADER_BYTES, position)
                match_index = data.find(BATCH_MAGIC)
                while match_index >= 0:
                    if (
                        match_index + position > offset
                        and BatchHeader.decode(data, match_index, self.header.seed) is not None
                    ):
                        return True
                    match_index = data.find(BATCH_MAGIC, match_index + 1)
        return False

    def _data_ranges(self, start: int) -> list[tuple[int, int]]:
        """Return the byte ranges from `start` on that may hold data.

        Skipping unwritten space, which is most of the last segment, speeds up every writer start. The ranges are
        queried once, before reading, because the kernel reports cached pages as data.
        """
        if self._ranges is None:
            self._ranges, position = [], 0
            while (data_range := self._file.next_data_range(position)) is not None:
                self._ranges.append(data_range)
                position = data_range[1]
        return [(max(begin, start), end) for begin, end in self._ranges if end > start]

    def last_header(self) -> BatchHeader | None:
        """Return the last batch header, searching backwards. This is cheap but verifies no earlier data."""
        if self.header.ahead and self.is_empty():
            return None
        for first, end in reversed(self._data_ranges(SEGMENT_HEADER_BYTES)):
            while end > first:
                begin = max(first, end - _CHUNK)
                data = self._file.read_at(end - begin + BATCH_HEADER_BYTES, begin)
                match_index = data.rfind(BATCH_MAGIC)
                while match_index >= 0:
                    header = BatchHeader.decode(data, match_index, self.header.seed)
                    if header is not None:
                        return header
                    match_index = data.rfind(BATCH_MAGIC, 0, match_index)
                end = begin
        return None
