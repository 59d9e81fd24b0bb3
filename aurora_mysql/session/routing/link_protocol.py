"""The protocol of a link, which carries one session's commands to an instance.

The *front* is the process that has the client's socket: a router, or a reader that forwards writes. It sends one JSON
header line (see cluster/instance/proxied_clients.py), and then both sides send frames: a 4-byte length, a type byte and
a body. The front begins with LOGIN or OPEN, and then sends one COMMAND at a time. A router outlives upgrades, so a
change to this protocol needs a new :data:`VERSION`, and instances must go on serving the old one. Native threads
handle ordinary commands at both ends (`core/native/src/routing/link.rs`).
"""

from __future__ import annotations

import struct
from collections.abc import Iterator
from typing import Any, Final, NamedTuple, TypedDict

import msgpack

from aurora_mysql.util.lsn import Lsn

VERSION: Final = 1

# Frames from the front.
#: Greet the client and log it in.
LOGIN: Final = 1
#: Open a copy of a session that has logged in elsewhere. The body is an :class:`Opening`.
OPEN: Final = 2
#: Run a :class:`Request`.
COMMAND: Final = 3
#: MySQL packets from the client, in answer to READ.
INPUT: Final = 4
#: The client has switched to TLS. The body is :data:`TlsDetails`.
SECURE: Final = 5
#: Show this text in the process list, because the session is running it on a reader. An empty body ends that.
ACTIVITY: Final = 6
#: Answer with PONG at once, even during a command.
PING: Final = 7
#: From either side: interrupt the running statement, as KILL QUERY does.
INTERRUPT: Final = 8

# Frames from the instance.
#: MySQL packets for the client.
DATA: Final = 16
#: LOGIN, OPEN or COMMAND is complete. The body is a :class:`Report`.
DONE: Final = 17
#: Send the client's next packet, or all packets of its file. The body is an :class:`InputRequest`.
READ: Final = 18
#: The command is about to run. See :data:`CONFIRM_START`.
STARTED: Final = 19
#: The command did not run, because it needs the writer.
NEEDS_WRITER: Final = 20
#: The command did not run, because this reader is behind.
LAGGING: Final = 21
#: OPEN failed. The body is a :class:`Refusal`.
REFUSED: Final = 22
#: The instance is closing the link, and has run no command since its last DONE.
GOODBYE: Final = 23
#: The instance is closing the link, because the session was killed.
KILLED: Final = 24
PONG: Final = 25
#: Never sent. It stands for a link that closed without GOODBYE or KILLED.
LOST: Final = 0

# Options of a request.
#: Run the command only if a reader could, and only on data that is fresh enough for the session.
ONLY_READ: Final = 1
#: Send STARTED before running the command.
CONFIRM_START: Final = 2
#: The cluster has no writer, so there is no point in declining a read that accepts old data.
NO_WRITER: Final = 4

# Flags of a report.
#: The session holds locks, temporary tables or long data, which exist only on this instance.
HOLDS_RESOURCES: Final = 1
#: The session holds temporary tables or long data, which even a query may need.
HOLDS_DATA: Final = 2
AUTOCOMMIT: Final = 4
#: New transactions are READ ONLY.
READ_ONLY_BY_DEFAULT: Final = 8
#: The open transaction has done nothing, and the next statement would begin an equal one.
TRANSACTION_IS_EMPTY: Final = 16
#: The open transaction is still the one that `Request.read_only_isolation` began.
CONTINUES_READ_ONLY: Final = 32

#: Serialized parts of a session's state, by key. None deletes a key.
Changes = dict[str, bytes | None]
#: ROW_COUNT(), FOUND_ROWS() and LAST_INSERT_ID(), which change too often to be part of `Changes`.
Counters = tuple[int, int, int]
#: The TLS version and cipher of the client's connection.
TlsDetails = tuple[str, str]

HEADER: Final = struct.Struct("<IB")


class LinkHeader(TypedDict):
    """The JSON line that begins a link.

    `to` is "writer" or "reader", `link` is :data:`VERSION`, `client` is the client's address, and `own` says whether
    that is an address of the cluster.
    """

    token: str
    to: str
    link: int
    machine: str
    instance: str
    client: str
    own: bool


class Opening(NamedTuple):
    """The whole state of a session. It `is_forwarded` if the front is a reader."""

    state: Changes
    counters: Counters
    is_forwarded: bool


class InputRequest(NamedTuple):
    """The sequence number of the client's next packet, and whether that packet begins a file."""

    sequence: int
    is_file: bool


class Refusal(NamedTuple):
    errno: int
    sqlstate: str
    message: str


class Request(NamedTuple):
    """A client's command, with the session state that the instance lacks.

    Attributes:
        lsn: the newest commit that the session may have seen.
        read_only_isolation: the session has a read-only transaction of this level on a reader. The instance opens one
            too, so that the command behaves as it does inside a transaction.
    """

    options: int
    lsn: Lsn
    counters: Counters
    changes: Changes | None
    read_only_isolation: str | None
    payload: bytes


class Report(NamedTuple):
    """The session after a command. `isolation` is the level of its open transaction, or None if it has none."""

    flags: int
    isolation: str | None
    lsn: Lsn
    counters: Counters
    changes: Changes | None


def encode_frame(kind: int, body: bytes = b"") -> bytes:
    return HEADER.pack(len(body), kind) + body


def encode_message(kind: int, value: Opening | Report | InputRequest | Refusal | TlsDetails) -> bytes:
    """Encode a frame whose body is `value` in msgpack."""
    return encode_frame(kind, msgpack.packb(value, unicode_errors="surrogateescape", buf_size=1024))


def decode_message(body: bytes) -> Any:
    return msgpack.unpackb(body, use_list=False, unicode_errors="surrogateescape")


class FrameDecoder:
    """Splits a byte stream into frames. It has no size limit, because both ends have proved the cluster's token."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    @property
    def is_empty(self) -> bool:
        return not self._buffer

    def add(self, data: bytes) -> None:
        """Keep `data` for the next call of :meth:`feed`."""
        self._buffer += data

    def feed(self, data: bytes) -> Iterator[tuple[int, bytes]]:
        """Yield the type and body of each frame that `data` completes."""
        buffer = self._buffer
        buffer += data
        while len(buffer) >= HEADER.size:
            length, kind = HEADER.unpack_from(buffer)
            end = HEADER.size + length
            if len(buffer) < end:
                return
            body = bytes(buffer[HEADER.size : end])
            del buffer[:end]
            yield kind, body
