"""Frames of the redo stream: a 4-byte length, a type byte, and a msgpack body."""

from __future__ import annotations

import asyncio
import struct
from collections.abc import Sequence
from typing import Any, NotRequired, TypedDict

import msgpack

from aurora_mysql.errors import StorageError
from aurora_mysql.util.lsn import Lsn

HELLO, WELCOME, GONE, REDO, HEARTBEAT, ACK, PROGRESS, SYNC, SYNCED, TABLES_LOCKED, READ_VIEWS = range(1, 12)
#: The id and the number of rows of each table in the writer's row store.
STORED_TABLES = 12
#: A reader's backlog (see engine/throttle.py).
PRESSURE = 13
#: The columns of the indexes that a running ALTER TABLE will add, by table id.
PREPARED_INDEXES = 14
#: The writer's encoded epoch history, which follows the welcome. Release 0.6 neither sends nor reads this frame.
HISTORY = 15
PreparedIndexes = Sequence[tuple[int, Sequence[Sequence[str]]]]
PROTOCOL_VERSION = 1
#: The length of the body, and the frame's type.
HEAD = struct.Struct("<IB")

#: The largest frame that a follower accepts. The server's are much smaller (a record is at most about 4 MiB).
MAX_FRAME_BYTES = 64 << 20

#: The largest frame that the server accepts, which bounds the memory that an unauthenticated peer can use.
MAX_REQUEST_BYTES = 64 << 10

#: A new packer allocates 256 KiB, which costs more than most frames. It holds the GIL, so threads can share it.
_packer = msgpack.Packer()


class Hello(TypedDict):
    """The body of a reader's first frame. The keys are sent between processes and must not change.

    `last_term` is the `Term` of the record before `from_lsn`, or None if the log begins later. `base_epoch` is that
    of its epoch history. Release 0.6 omits both.
    """

    token: str
    version: int
    id: str
    session_id: str
    from_lsn: Lsn
    last_term: NotRequired[Sequence[int] | None]
    base_epoch: NotRequired[int]
    read_port: NotRequired[int]


def encode_frame(kind: int, body: object) -> bytes:
    """Encode one frame."""
    packed = encode_frame_body(body)
    return HEAD.pack(len(packed), kind) + packed


def encode_frame_body(body: object) -> bytes:
    packed: bytes = _packer.pack(body)
    return packed


async def read_frame(reader: asyncio.StreamReader, *, limit_bytes: int = MAX_FRAME_BYTES) -> tuple[int, Any]:
    """Return the next frame's type and body.

    Raises:
        StorageError: it is longer than `limit_bytes`, or not msgpack.
        IncompleteReadError: the connection ended.
    """
    length, kind = HEAD.unpack(await reader.readexactly(HEAD.size))
    if length > limit_bytes:
        raise StorageError(f"a redo stream frame of {length} bytes")
    return kind, decode_frame_body(await reader.readexactly(length))


def decode_frame_body(body: bytes) -> Any:
    """Decode a frame's body. Raises StorageError if it is not msgpack."""
    try:
        return msgpack.unpackb(body, strict_map_key=False)
    except (ValueError, TypeError, OverflowError, msgpack.UnpackException) as error:
        raise StorageError(f"a malformed redo stream frame: {error}") from error
