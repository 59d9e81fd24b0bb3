"""Tell a failure of our file system (filesystem.py) from DuckDB's own errors. DuckDB passes it on only as text."""

from __future__ import annotations

import errno
import os
import re
import secrets

import duckdb

from aurora_mysql.util.threads import NoThreadError

#: DuckDB's messages also quote users' values, which can't contain this mark.
_MARK = secrets.token_hex(8)
_FAILURE = re.compile(rf"FileAccessError: {_MARK} (.*)")
_SHORTAGES = (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EAGAIN, errno.ENOSPC, errno.EDQUOT)
#: The errors in which DuckDB reports its own failed system calls, also during a COMMIT or a CHECKPOINT.
_IO_ERRORS = (duckdb.IOException, duckdb.TransactionException, duckdb.FatalException)


class FileAccessError(OSError):
    """The disk or the chunk store has failed an operation of DuckDB."""

    def __init__(self, cause: Exception) -> None:
        super().__init__(f"{_MARK} {cause}")


def find_file_failure(error: BaseException) -> str | None:
    """Return the reason if a FileAccessError has caused `error`."""
    match = _FAILURE.search(str(error))
    return None if match is None else match[1]


def is_resource_shortage(error: BaseException) -> bool:
    """Return True if `error` or its cause is a lack of memory, disk space, file descriptors or threads."""
    if isinstance(error, MemoryError | duckdb.OutOfMemoryException | NoThreadError):
        return True
    if isinstance(error, OSError) and error.errno in _SHORTAGES:
        return True
    text = str(error) if isinstance(error, _IO_ERRORS) else find_file_failure(error) or ""
    if any(os.strerror(number) in text for number in _SHORTAGES):
        return True
    return error.__cause__ is not None and is_resource_shortage(error.__cause__)
