"""Tell a failure of our file system (filesystem.py) from DuckDB's own errors. DuckDB passes it on only as text."""

from __future__ import annotations

import errno
import os
import re
import secrets
from collections.abc import Iterator
from contextlib import contextmanager

import duckdb

from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.util.threads import NoThreadError

#: DuckDB's messages also quote users' values, which can't contain this mark.
_MARK = secrets.token_hex(8)
_FAILURE = re.compile(rf"(FileAccessError|SpillError): {_MARK} (.*)")
_SHORTAGES = (errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EAGAIN, errno.ENOSPC, errno.EDQUOT)
#: The errors in which DuckDB reports its own failed system calls, also during a COMMIT or a CHECKPOINT.
_IO_ERRORS = (duckdb.IOException, duckdb.TransactionException, duckdb.FatalException)
NO_SPILL_ROOM = "The disk has no room for the query's temporary files"


class FileAccessError(OSError):
    """The disk or the chunk store has failed an operation of DuckDB."""

    def __init__(self, cause: Exception) -> None:
        super().__init__(f"{_MARK} {cause}")


class SpillError(FileAccessError):
    """A temporary file has refused a block, which therefore stays in memory."""


class ScanStoppedError(Exception):
    """A scan of the runs has ended early, because its statement has."""

    def __init__(self) -> None:
        super().__init__(_MARK)


def is_stopped_scan(error: BaseException) -> bool:
    """Return True if `error` is a ScanStoppedError, or DuckDB's report of one."""
    return isinstance(error, ScanStoppedError) or f"{ScanStoppedError.__name__}: {_MARK}" in str(error)


def find_file_failure(error: BaseException) -> str | None:
    """Return the reason if a FileAccessError has caused `error`."""
    match = _FAILURE.search(str(error))
    return None if match is None else match[2]


def is_spill_failure(error: BaseException) -> bool:
    """Return True if a SpillError has caused `error`."""
    match = _FAILURE.search(str(error))
    return match is not None and match[1] == SpillError.__name__


def convert_file_failure(error: BaseException) -> MySQLError | None:
    """Return the client's error if a FileAccessError has caused `error`."""
    if (failure := find_file_failure(error)) is None:
        return None
    if is_spill_failure(error) and any(os.strerror(number) in failure for number in (errno.ENOSPC, errno.EDQUOT)):
        return MySQLError(ER.RECORD_FILE_FULL, "HY000", NO_SPILL_ROOM)
    return mysql_error(ER.GET_ERRNO, errno.EIO, failure[:200])


def is_out_of_memory(error: BaseException) -> bool:
    """Return True if a statement has failed because DuckDB could make no room, and a higher limit may help."""
    if isinstance(error, duckdb.TransactionException | duckdb.FatalException):
        return False  # a COMMIT or a CHECKPOINT can't be repeated
    return isinstance(error, duckdb.OutOfMemoryException) or is_spill_failure(error)


@contextmanager
def suppress_out_of_memory() -> Iterator[None]:
    try:
        yield
    except duckdb.Error as error:
        if not is_out_of_memory(error):
            raise


def is_newer_format(error: BaseException) -> bool:
    """Return True if DuckDB refuses a file whose header is intact, but has a storage version that it doesn't know."""
    return isinstance(error, duckdb.IOException) and "created with a newer version of DuckDB" in str(error)


def is_resource_shortage(error: BaseException) -> bool:
    """Return True if `error` or its cause is a lack of memory, disk space, file descriptors or threads."""
    if isinstance(error, MemoryError | duckdb.OutOfMemoryException | NoThreadError) or is_spill_failure(error):
        return True
    if isinstance(error, OSError) and error.errno in _SHORTAGES:
        return True
    text = str(error) if isinstance(error, _IO_ERRORS) else find_file_failure(error) or ""
    if any(os.strerror(number) in text for number in _SHORTAGES):
        return True
    return error.__cause__ is not None and is_resource_shortage(error.__cause__)
