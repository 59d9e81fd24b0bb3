"""A log handler that can't fill the disk: it rotates its file by size and rate-limits repeated messages."""

from __future__ import annotations

import contextlib
import logging
import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TextIO

#: The number of rotated files to keep. NAME.log.1 is the newest.
BACKUP_COUNT = 4
#: At most this many messages with the same format string are written per period.
_MAX_REPEATS = 20
_PERIOD_S = 60.0


def list_rotated_paths(path: Path) -> list[Path]:
    """Return the paths that the files of a log can have, the newest first."""
    return [path, *(path.with_name(f"{path.name}.{number}") for number in range(1, BACKUP_COUNT + 1))]


class LogFile(logging.StreamHandler[TextIO]):
    """Writes to `stream`, which is open on `path`. The file is reopened if another program, such as logrotate, moves
    it.

    Args:
        max_bytes: the size at which the file is rotated; 0 disables rotation.
        descriptors: this process's descriptors for the file, which are redirected to each new file.
    """

    def __init__(self, path: Path, stream: TextIO, descriptors: Sequence[int], *, max_bytes: int = 0) -> None:
        super().__init__(stream)
        self.path, self._max_bytes, self._descriptors = path, max_bytes, descriptors
        #: The size of the file before this process wrote to it.
        self.initial_size_bytes = os.fstat(descriptors[0]).st_size
        self._rate_limiter = _RateLimiter()

    def emit(self, record: logging.LogRecord) -> None:
        # If the disk is full or gone, keep writing to the current file.
        with contextlib.suppress(OSError):
            self._rotate_if_needed()
        for line in self._rate_limiter.flush_summaries(record.created):
            super().emit(line)
        if record.levelno <= logging.DEBUG or self._rate_limiter.try_admit(record):
            super().emit(record)

    def _rotate_if_needed(self) -> None:
        """Reopen the file if it was moved or deleted, and rotate it if it is too large."""
        open_stat = os.fstat(self._descriptors[0])
        try:
            path_stat = self.path.stat()
        except FileNotFoundError:
            return self._reopen()
        if (path_stat.st_dev, path_stat.st_ino) != (open_stat.st_dev, open_stat.st_ino):
            return self._reopen()
        if self._max_bytes and open_stat.st_size >= self._max_bytes:
            names = list_rotated_paths(self.path)
            for older, newer in zip(reversed(names), reversed(names[:-1]), strict=False):
                with contextlib.suppress(FileNotFoundError):
                    newer.rename(older)
            self._reopen()

    def _reopen(self) -> None:
        new = os.open(self.path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            for descriptor in self._descriptors:
                os.dup2(new, descriptor, inheritable=os.get_inheritable(descriptor))
        finally:
            os.close(new)


class _RateLimiter:
    """Counts messages by format string. A client in a retry loop can cause thousands of identical ones a second."""

    def __init__(self) -> None:
        self._begun_s = 0.0
        self._counts: dict[tuple[str, str], int] = {}

    def try_admit(self, record: logging.LogRecord) -> bool:
        """Count the record and return True if it should be written."""
        kind = (record.name, str(record.msg))
        count = self._counts[kind] = self._counts.get(kind, 0) + 1
        return count <= _MAX_REPEATS

    def flush_summaries(self, now_s: float) -> Iterator[logging.LogRecord]:
        """At the end of a period, yield one summary record for each message that was suppressed."""
        if 0 <= now_s - self._begun_s < _PERIOD_S:
            return
        counts, self._counts, self._begun_s = self._counts, {}, now_s
        for (name, text), count in counts.items():
            if count > _MAX_REPEATS:
                values = {"msg": "%d more lines like: %s", "args": (count - _MAX_REPEATS, text), "name": name}
                yield logging.makeLogRecord({**values, "levelno": logging.INFO, "levelname": "INFO", "created": now_s})
