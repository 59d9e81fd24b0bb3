"""The exception hierarchy, and the functions that build MySQL's errors.

Every error that a client can see is a :class:`MySQLError`, normally built by :func:`mysql_error` from a name in
:class:`ER` and its message in :data:`ERRORS`.
"""

from __future__ import annotations

from aurora_mysql.errors.messages import ERRORS as ERRORS
from aurora_mysql.errors.numbers import ER as ER


class AuroraError(Exception):
    """Base of every error this project raises on purpose."""


class ConfigError(AuroraError):
    """A configuration file, flag or data directory that can't be used; the message is for the operator."""


class StorageError(AuroraError):
    """A storage operation failed."""


class UnappliableError(StorageError):
    """An instance can't apply the redo of `lsns`."""

    def __init__(self, message: str, lsns: range) -> None:
        super().__init__(message)
        self.lsns = lsns


class QuorumLostError(StorageError):
    """Fewer copies than the quorum answered; the caller may retry when copies return."""


class ChunkUnavailableError(StorageError):
    """The stores that may have a chunk don't answer. Unlike the loss of a chunk, this may be temporary."""


class CheckpointBlockedError(StorageError):
    """No checkpoint is possible yet: an older transaction is open, the disk is full, or the runs are not ready."""


class DamagedFileError(StorageError):
    """A DuckDB file, or a checkpoint of one, has failed its verification."""


class FencedError(StorageError):
    """A newer epoch exists: this process is no longer the writer and must stop acknowledging."""


class CorruptRecordError(StorageError):
    """Stored or received bytes fail their checksum or are malformed."""


class VolumeFormatError(StorageError):
    """The data directory belongs to another cluster or to a newer format."""


class KeyUnavailableError(AuroraError):
    """A key-management key is missing, disabled, denied or wrong, so encrypted data can't be opened."""


class KeyUnreachableError(KeyUnavailableError):
    """The key service does not answer. The failure may be temporary, and says nothing about the key itself."""


class StalePlanError(AuroraError):
    """The plan was made for an older definition of a table: plan again."""


class MySQLError(AuroraError):
    """An error a client sees: ``errno``, ``sqlstate`` and ``message`` go into the ERR packet."""

    def __init__(self, errno: int, sqlstate: str, message: str) -> None:
        super().__init__(errno, message)
        self.errno = errno
        self.sqlstate = sqlstate
        self.message = message

    def __str__(self) -> str:
        return f"ERROR {self.errno} ({self.sqlstate}): {self.message}"


class ProgramError(MySQLError):
    """An error raised by a trigger, which IGNORE on the triggering statement does not suppress."""


def mysql_error(errno: int, *args: object) -> MySQLError:
    """Return the client-visible error `errno`, with `args` filled into its template.

    Raises:
        KeyError: if `errno` is not registered, which is a programming error.
    """
    sqlstate, template = ERRORS[errno]
    return MySQLError(errno, sqlstate, template % args if args else template.replace("%%", "%"))


def spill_error(is_full: bool, cause: str) -> MySQLError:
    """Return error 1114 or 1030 for the temporary file that has the rows of a large transaction."""
    if is_full:
        return MySQLError(
            ER.RECORD_FILE_FULL, "HY000", f"The disk has no room for the transaction's temporary file: {cause}"
        )
    return mysql_error(ER.GET_ERRNO, 168, f"the transaction's temporary file has failed: {cause}")


def unsupported(what: str) -> MySQLError:
    """Return error 1235 for valid SQL that is not supported."""
    return mysql_error(ER.NOT_SUPPORTED_YET, what)
