"""The files of one log of one instance, and the writer that appends to them and rotates them.

The current file is ``NAME.log``. Rotation renames it to ``NAME.TIME.log``, so the names sort from oldest to newest.
"""

from __future__ import annotations

import datetime as dt
import os
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.query_logs import frames

_FILES_PER_LOG = 10
_MAX_WRITE_BYTES = 256 << 10
_TIME_FORMAT = "%Y%m%dT%H%M%S%fZ"


@dataclass(frozen=True, slots=True)
class LogFiles:
    """The location of a log. `root` is the key of an encrypted cluster."""

    directory: Path
    name: str
    root: RootKey | None = field(default=None, repr=False)

    @property
    def current(self) -> Path:
        return self.directory / f"{self.name}.log"

    def list_rotated(self) -> list[Path]:
        """Return the rotated files, oldest first."""
        pattern = re.compile(rf"{self.name}\.\d{{8}}T\d{{12}}Z\.log")
        try:
            return [self.directory / name for name in sorted(os.listdir(self.directory)) if pattern.fullmatch(name)]
        except FileNotFoundError:
            return []


class LogWriter:
    """Appends entries to a log, whose files take about `max_bytes` together. Only one thread may use it.

    Each file starts with what `get_banner` returns. `before_delete` gets each file that rotation is about to delete.
    Invariant: an entry is never split between files, and nothing is appended after an incomplete write.
    """

    def __init__(
        self,
        files: LogFiles,
        max_bytes: int,
        get_banner: Callable[[], bytes] = bytes,
        before_delete: Callable[[Path], None] = lambda path: None,
    ) -> None:
        self._files, self._max_bytes, self._before_delete = files, max_bytes, before_delete
        self._get_banner = get_banner
        self._file_bytes = max_bytes // _FILES_PER_LOG
        self._descriptor: int | None = None
        self._header = b""
        #: The number of entries that this writer has appended.
        self.written = 0

    def append(self, entries: Sequence[bytes]) -> None:
        """Append `entries`. Raises OSError, after which `written` tells how many of them were stored."""
        limit_bytes = min(_MAX_WRITE_BYTES, self._file_bytes // 2)
        start = size = 0
        for index, entry in enumerate(entries):
            if size and size + len(entry) > limit_bytes:
                self._append_together(entries[start:index])
                start, size = index, 0
            size += len(entry)
        self._append_together(entries[start:])

    def _append_together(self, entries: Sequence[bytes]) -> None:
        data = b"".join(entries)
        descriptor = self._open()
        status = os.fstat(descriptor)
        if not status.st_nlink:  # an operator has deleted the file
            self.close()
        elif status.st_size and status.st_size + len(data) > self._file_bytes:
            self.rotate(len(data))
        descriptor = self._open()
        offset = os.fstat(descriptor).st_size
        if not offset:
            data = b"".join((self._get_banner(), data))
        if (root := self._files.root) is not None:
            if offset:
                data = frames.encode_frame(root, self._header, offset, data)
            else:
                self._header = frames.new_header()
                data = b"".join((self._header, frames.encode_frame(root, self._header, frames.HEADER_BYTES, data)))
        try:
            rest = memoryview(data)
            while rest:
                rest = rest[os.write(descriptor, rest) :]
        except OSError:
            try:
                os.ftruncate(descriptor, offset)
            except OSError:
                self.close()  # the next `_open` finds the incomplete write
            raise
        self.written += len(entries)

    def _open(self) -> int:
        if self._descriptor is None:
            self._files.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
            if not self._can_continue():
                self.rotate()
            self._descriptor = os.open(self._files.current, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
        return self._descriptor

    def _can_continue(self) -> bool:
        """Return False if the current file may end in an incomplete write."""
        try:
            with self._files.current.open("rb") as file:
                size = os.fstat(file.fileno()).st_size
                return not size or (self._files.root is None and os.pread(file.fileno(), 1, size - 1) == b"\n")
        except FileNotFoundError:
            return True

    def rotate(self, incoming_bytes: int = 0) -> None:
        """Rename the current file unless it is empty, and delete the oldest files to make room for a new one."""
        self.close()
        files = self._files
        with suppress(FileNotFoundError):  # nothing has been logged since the last rotation
            if files.current.stat().st_size:
                files.current.rename(self._next_rotated_path())
        sizes = {path: path.stat().st_size for path in files.list_rotated()}
        excess_bytes = sum(sizes.values()) + max(self._file_bytes, incoming_bytes) - self._max_bytes
        for path, size in sizes.items():
            if excess_bytes <= 0:
                break
            self._before_delete(path)
            path.unlink(missing_ok=True)
            excess_bytes -= size

    def _next_rotated_path(self) -> Path:
        """Return a name that sorts after the existing ones, even if the clock has been set back."""
        time = dt.datetime.now(dt.UTC).replace(tzinfo=None)
        if rotated := self._files.list_rotated():
            newest = dt.datetime.strptime(rotated[-1].name.split(".")[1], _TIME_FORMAT)
            time = max(time, newest + dt.timedelta(microseconds=1))
        return self._files.directory / f"{self._files.name}.{time:{_TIME_FORMAT}}.log"

    def close(self) -> None:
        """Close the current file. The next entry opens it again by name."""
        descriptor, self._descriptor = self._descriptor, None
        if descriptor is not None:
            os.close(descriptor)
