"""Find the files of an instance's logs, and read any part of one, decrypted. Functions block, and raise OSError.

A file is divided into sections of equal size. An entry belongs to the section in which it, or its encrypted frame,
starts. Files only grow, so a section and an index identify an entry for good, and no reader has to begin at the start.
"""

from __future__ import annotations

import logging
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from aurora_mysql.cluster.process.log_file import BACKUP_COUNT
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.query_logs import frames
from aurora_mysql.query_logs.batches import EVENT_OVERHEAD_BYTES, MAX_EVENT_BYTES
from aurora_mysql.query_logs.files import LogFiles
from aurora_mysql.query_logs.reader import ENTRY_START, parse_time_us
from aurora_mysql.sql.context.variables.log_variables import LOG_NAMES, SLOW

log = logging.getLogger(__name__)

#: The log of the instance's own process. It is never encrypted.
ERROR = "error"
KINDS = tuple(sorted((*LOG_NAMES, ERROR)))
SECTION_BYTES = 64 << 10
MAX_MESSAGE_BYTES = MAX_EVENT_BYTES - EVENT_OVERHEAD_BYTES
#: An entry's first line shows within this many bytes that it is one.
_MAX_START_BYTES = 64
_STARTS = {
    kind: re.compile(b"\n" + pattern)
    for kind, pattern in (
        *((kind, start.pattern) for kind, start in ENTRY_START.items()),
        (ERROR, rb"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z) "),
    )
}

#: A time in Unix microseconds, and the text without its final line break, cut to MAX_MESSAGE_BYTES.
Entry = tuple[int, bytes]


class RotatedError(OSError):
    """A log was rotated while it was being read. The caller lists the files again."""


@dataclass(frozen=True, slots=True)
class LogFile:
    """One file, as it was when it was listed. `root` is its key if it is encrypted."""

    kind: str
    path: Path
    inode: int
    size_bytes: int
    modified_ms: int
    root: RootKey | None = field(repr=False)

    @property
    def sections(self) -> int:
        return -(-self.size_bytes // SECTION_BYTES)

    def read_section(self, section: int) -> list[Entry]:
        """Return the complete entries of a section."""
        start = section * SECTION_BYTES
        if self.root is not None:
            pieces = self.read_frames(start, start + SECTION_BYTES)
            return [entry for _, data in pieces for entry in _split_entries(self.kind, b"\n" + data, len(data))]
        with self._open() as descriptor:
            data = b"" if start else b"\n"
            offset = start - 1 + len(data)
            data += os.pread(descriptor, SECTION_BYTES + _MAX_START_BYTES, offset)
            if (first := _STARTS[self.kind].search(data)) is None or first.start() >= SECTION_BYTES:
                return []
            # The last entry may continue in the following sections.
            data += os.pread(descriptor, MAX_MESSAGE_BYTES + 2, offset + len(data) - (not start))
        return _split_entries(self.kind, data, SECTION_BYTES)

    def read_frames(self, start: int, end: int) -> Iterator[tuple[int, bytes]]:
        """Yield the offset and the plaintext of each frame of an encrypted file that starts in a range."""
        assert self.root is not None
        with self._open() as descriptor:
            header = os.pread(descriptor, frames.HEADER_BYTES, 0)
            offset = frames.try_find_frame(descriptor, start, end)
            while offset is not None and offset < end:
                if (frame := frames.try_read_frame(self.root, descriptor, header, offset)) is None:
                    return
                if frame.data is None:
                    log.warning("%s is damaged at offset %d: some entries are missing", self.path, offset)
                else:
                    yield offset, frame.data
                offset = frame.end

    def read_bytes(self, start: int, end: int) -> bytes:
        """Return a range of an unencrypted file."""
        with self._open() as descriptor:
            return os.pread(descriptor, end - start, start)

    def find_first_time_us(self) -> int | None:
        """Return the time of the first entry, which identifies the file across rotations, or None if it has none."""
        if self.root is None:
            head = self.read_bytes(0, 1024)
        else:
            head = next((data[:1024] for _, data in self.read_frames(0, frames.HEADER_BYTES + 1)), b"")
        if match := _STARTS[self.kind].search(b"\n" + head):
            return parse_time_us(match[1])
        return next((entry[0] for section in range(self.sections) for entry in self.read_section(section)), None)

    @contextmanager
    def _open(self) -> Iterator[int]:
        try:
            descriptor = os.open(self.path, os.O_RDONLY)
        except FileNotFoundError:
            raise RotatedError(f"{self.path.name} keeps being rotated") from None
        try:
            if os.fstat(descriptor).st_ino != self.inode:
                raise RotatedError(f"{self.path.name} keeps being rotated")
            yield descriptor
        finally:
            os.close(descriptor)


def _split_entries(kind: str, data: bytes, end: int) -> list[Entry]:
    """Return the entries in `data` whose preceding line break is before `end`."""
    entries: list[Entry] = []
    find = _STARTS[kind].search
    match = find(data)
    while match is not None and match.start() < end:
        following, start = find(data, match.end()), match.start() + 1
        stop = len(data) - 1 if following is None else following.start()
        if (
            following is None
            and stop - start <= MAX_MESSAGE_BYTES
            and not data.endswith(b";\n" if kind == SLOW else b"\n")
        ):
            break  # the entry is still being written
        entries.append((parse_time_us(match[1]), data[start : min(stop, start + MAX_MESSAGE_BYTES)]))
        match = following
    return entries


def list_files(directory: DataDir, instance: str, kind: str, root: RootKey | None) -> list[LogFile]:
    """Return the files of one log, oldest first. `root` is the cluster's key."""

    def list_paths() -> list[tuple[Path, os.stat_result]]:
        if kind == ERROR:
            current = directory.log(instance)
            paths = [*(current.with_name(f"{current.name}.{n}") for n in range(BACKUP_COUNT, 0, -1)), current]
        else:
            files = LogFiles(directory.query_logs(instance), kind)
            paths = [*files.list_rotated(), files.current]
        return [(path, status) for path in paths if (status := _try_stat(path)) is not None]

    first, found = list_paths(), list_paths()
    if [(path, status.st_ino) for path, status in first] != [(path, status.st_ino) for path, status in found]:
        raise RotatedError(f"the {kind} log keeps being rotated")
    key = None if kind == ERROR else root
    return [LogFile(kind, path, s.st_ino, s.st_size, s.st_mtime_ns // 1_000_000, key) for path, s in found]


def identify_files(files: list[LogFile]) -> dict[int, LogFile]:
    """Return the files that have entries by an id that survives rotation. Ids ascend even if the clock was set back."""
    identified: dict[int, LogFile] = {}
    for file in files:
        if (time_us := file.find_first_time_us()) is not None:
            identified[max(time_us, max(identified, default=0) + 1)] = file
    return identified


def _try_stat(path: Path) -> os.stat_result | None:
    try:
        return path.stat()
    except FileNotFoundError:
        return None
