"""The lock that lets only one instance of a machine build the large tables, so that the others can copy its file."""

from __future__ import annotations

import fcntl
from pathlib import Path
from typing import IO


class BuildLock:
    """A lock on the file at `path`. The kernel releases it when its process ends."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file: IO[str] | None = None

    @property
    def is_held(self) -> bool:
        return self._file is not None

    def try_acquire(self) -> bool:
        """Return whether this instance has the lock now. Raises OSError."""
        if self._file is None:
            file = self._path.open("a")
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except OSError as error:
                file.close()
                if isinstance(error, BlockingIOError):
                    return False
                raise
            self._file = file
        return True

    def release(self) -> None:
        if self._file is not None:
            self._file.close()
            self._file = None
