"""The storage service's message encoding (msgpack) and connection interfaces.

Errors keep their types on the wire, so callers handle a remote copy like a local one.
"""

from __future__ import annotations

import errno
from typing import Any, NamedTuple, Protocol

import msgpack

from aurora_mysql import errors
from aurora_mysql.core._native import AppendPipeline, VolumeLog
from aurora_mysql.storage.copies.copy_directory import MissingCopyError
from aurora_mysql.storage.copies.format import Fence, decode_history, encode_history
from aurora_mysql.storage.copies.segment import SegmentName
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.remote.methods import Call, JournalSettings

_FENCE, _HISTORY, _SEGMENT = range(1, 4)
#: Most specific first. These errors are sent by class name, so the classes must not be renamed.
_ERRORS = (
    MissingCopyError,
    errors.FencedError,
    errors.CorruptRecordError,
    errors.VolumeFormatError,
    errors.StorageError,
)
_OS_ERROR = "OSError"


class UnreachableError(OSError):
    """Raised when a machine does not answer. The request may have been executed, or may still be."""

    def __init__(self, text: str) -> None:
        super().__init__(errno.EHOSTUNREACH, text)


class Connection(Protocol):
    """A dedicated connection to a service. Locks and scrubs started on it end when it closes."""

    def exchange(self, request: bytes, timeout_s: float | None = ...) -> bytes:
        """Send a request and return the response. On failure, close the connection and raise UnreachableError."""
        ...

    def delivered_bytes(self) -> int:
        """Return how many bytes the other machine has received. Any thread may call it, and it never blocks."""
        ...

    def close(self) -> None: ...


class AppendStream(NamedTuple):
    """A connection on which the core sends batches to the copies on one disk. Close both parts."""

    pipeline: AppendPipeline
    connection: Connection


class Link(Protocol):
    """A thread-safe client of one machine's service. Its methods raise UnreachableError."""

    def exchange(self, request: bytes, timeout_s: float | None = ...) -> bytes: ...
    def connect(self) -> Connection: ...
    def open_stream(self, log: VolumeLog, settings: JournalSettings) -> AppendStream: ...


def encode_request(call: Call[object]) -> bytes:
    return pack((call.method, call.arguments))


def call_remote[R](channel: Link | Connection, call: Call[R]) -> R:
    """Send a request to the service and return its result. Raises the service's error, or UnreachableError."""
    result: R = decode_response(channel.exchange(encode_request(call)))
    return result


def call_with_timeout[R](channel: Link | Connection, call: Call[R], timeout_s: float | None) -> R:
    """Do what :func:`call_remote` does, with `timeout_s` instead of the channel's timeout. None means no limit."""
    result: R = decode_response(channel.exchange(encode_request(call), timeout_s))
    return result


def decode_response(response: bytes) -> Any:
    """Return the result, whose type the request declares, or raise the service's error."""
    kind, value = unpack(response)
    if not kind:
        return value
    if kind == _OS_ERROR:
        raise OSError(*value)  # OSError picks the subclass for the errno
    raise next((error_class for error_class in _ERRORS if error_class.__name__ == kind), errors.StorageError)(value)


def encode_result(value: object) -> bytes:
    return pack(("", value))


def encode_error(error: OSError | errors.StorageError) -> bytes:
    if isinstance(error, OSError):
        text = f"{error.strerror or error}{f': {error.filename}' if error.filename else ''}"
        return pack((_OS_ERROR, (error.errno or errno.EIO, text)))
    return pack((next(error_class for error_class in _ERRORS if isinstance(error, error_class)).__name__, str(error)))


def pack(value: object) -> bytes:
    packed: bytes = msgpack.packb(value, default=_encode_extension)
    return packed


def unpack(data: bytes) -> Any:
    """Decode a message; lists become tuples. Raises ValueError if it is malformed."""
    return msgpack.unpackb(data, ext_hook=_decode_extension, use_list=False)


def _encode_extension(value: object) -> object:
    if isinstance(value, Fence):
        return msgpack.ExtType(_FENCE, value.encoded)
    if isinstance(value, EpochHistory):
        return msgpack.ExtType(_HISTORY, encode_history(value))
    if isinstance(value, SegmentName):
        return msgpack.ExtType(_SEGMENT, value.file_name().encode())
    raise TypeError(f"a {type(value).__name__} can't be sent")


def _decode_extension(code: int, data: bytes) -> object:
    if code == _FENCE:
        return Fence.decode(data)
    return decode_history(data) if code == _HISTORY else SegmentName.parse(data.decode())
