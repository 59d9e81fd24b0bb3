"""Tell a failure of our file system (filesystem.py) from DuckDB's own errors. DuckDB passes it on only as text."""

from __future__ import annotations

import re

_FAILURE = re.compile(r"^[\w.]*FileAccessError: (.*)", re.MULTILINE)


class FileAccessError(OSError):
    """The disk or the chunk store has failed a read or a write of DuckDB."""


def find_file_failure(error: Exception) -> str | None:
    """Return the reason if a FileAccessError has caused `error`."""
    match = _FAILURE.search(str(error))
    return None if match is None else match[1]
