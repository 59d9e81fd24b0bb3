"""Read the new lines of a process's log file, across its rotations."""

from __future__ import annotations

import os
import time
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import BinaryIO, TypedDict

from aurora_mysql.cluster.process.log_file import list_rotated_paths

#: A longer line is split.
MAX_LINE_BYTES = 256 << 10
_CHECKED_BYTES = 256
#: A process may crash within a line, so the line's end is awaited only this long.
_LINE_END_TIMEOUT_S = 1.0


class LogPosition(TypedDict):
    """A place in a log. The checksum of the bytes before it identifies the file, even after a rotation or a copy."""

    offset_bytes: int
    checksum: int


class LogFollower:
    """Follows the log at `path` from its beginning. The constructor and the methods raise OSError.

    The file stays open, so a slow reader loses lines only if their whole file is deleted before it gets there.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file = _open(path)
        self.position = _find_position(self._file, 0)
        #: When the line at the position was first found to lack its end.
        self._unfinished_since_s: float | None = None

    def close(self) -> None:
        self._file.close()

    def skip_to(self, offset_bytes: int) -> None:
        self.position = _find_position(self._file, offset_bytes)
        self._unfinished_since_s = None

    def advance(self, size_bytes: int) -> None:
        """Consume so many bytes of the lines that :meth:`peek_lines` has returned."""
        self.skip_to(self.position["offset_bytes"] + size_bytes)

    def resume(self, position: LogPosition) -> None:
        """Continue at an earlier follower's position, if its file still exists."""
        for file in self._open_files():
            if _find_position(file, position["offset_bytes"]) == position:
                self._switch(file, position["offset_bytes"])
                return
            file.close()

    def peek_lines(self, *, is_final: bool = False) -> list[bytes]:
        """Return the next lines with their line ends. One without an end is held back briefly, unless `is_final`."""
        while True:
            # This precedes the read, because the writer adds nothing to a file once it has replaced it.
            is_replaced = self._is_replaced()
            lines = self._read_lines(is_final=is_final or is_replaced)
            if lines or not is_replaced:
                return lines
            successor = self._open_successor()
            if successor is None:
                return []
            self._switch(successor, 0)

    def has_complete_line(self) -> bool:
        """Return whether :meth:`peek_lines` would return more without waiting for the end of a line."""
        data = os.pread(self._file.fileno(), MAX_LINE_BYTES, self.position["offset_bytes"])
        return b"\n" in data or len(data) == MAX_LINE_BYTES or self._is_replaced()

    @property
    def is_deleted(self) -> bool:
        return not os.fstat(self._file.fileno()).st_nlink

    def _is_replaced(self) -> bool:
        try:
            return not os.path.samestat(self._path.stat(), os.fstat(self._file.fileno()))
        except FileNotFoundError:  # the writer has not created the next file yet
            return False

    def _read_lines(self, *, is_final: bool) -> list[bytes]:
        if _find_position(self._file, self.position["offset_bytes"]) != self.position:
            self.skip_to(0)  # the file was truncated
        data = os.pread(self._file.fileno(), MAX_LINE_BYTES, self.position["offset_bytes"])
        *lines, rest = data.split(b"\n")
        if lines or not rest:
            return [line + b"\n" for line in lines]
        if self._unfinished_since_s is None:
            self._unfinished_since_s = time.monotonic()
        is_abandoned = time.monotonic() - self._unfinished_since_s >= _LINE_END_TIMEOUT_S
        return [rest] if is_final or is_abandoned or len(rest) == MAX_LINE_BYTES else []

    def _open_successor(self) -> BinaryIO | None:
        """Return the oldest file that is newer than the open one."""
        own = os.fstat(self._file.fileno())
        successor: BinaryIO | None = None
        for file in self._open_files():
            status = os.fstat(file.fileno())
            # If the open file has been deleted or moved elsewhere, only the times tell which files came before it.
            is_older = successor is not None and status.st_mtime_ns < own.st_mtime_ns
            if is_older or os.path.samestat(status, own):
                file.close()
                break
            if successor is not None:
                successor.close()
            successor = file
        return successor

    def _open_files(self) -> Iterator[BinaryIO]:
        """Yield the log's files, the newest first. The caller closes them."""
        for path in list_rotated_paths(self._path):
            try:
                file = _open(path)
            except FileNotFoundError:
                continue
            yield file

    def _switch(self, file: BinaryIO, offset_bytes: int) -> None:
        self._file.close()
        self._file = file
        self.skip_to(offset_bytes)


def _open(path: Path) -> BinaryIO:
    return path.open("rb", buffering=0)


def _find_position(file: BinaryIO, offset_bytes: int) -> LogPosition:
    size_bytes = min(offset_bytes, _CHECKED_BYTES)
    checked = os.pread(file.fileno(), size_bytes, offset_bytes - size_bytes)
    return {"offset_bytes": offset_bytes, "checksum": zlib.crc32(checked)}
