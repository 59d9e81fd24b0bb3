"""The messages between the leading instances of two regions (docs/internals/formats.md, "Between regions").

The secondary sends one request as a line of JSON, which is the header of a tunnel between the gateways. The answers are
frames like those of the redo stream, and begin with ANSWER.
"""

from __future__ import annotations

import socket
from collections.abc import Sequence
from typing import Any, BinaryIO, Literal, NotRequired, TypedDict

from aurora_mysql.errors import StorageError
from aurora_mysql.redo.frames import HEAD, MAX_FRAME_BYTES, decode_frame_body, encode_frame
from aurora_mysql.util.lsn import Lsn

#: The gateways' name for this service.
TUNNEL_TARGET = "region_log"
#: An old primary keeps the commits that the new one lacks in a snapshot with this prefix, the generation and the LSN.
FAILOVER_SNAPSHOT_PREFIX = "unplanned-global-failover-"
#: CHUNK has a section and data, PARTS a list of names and data, and END a manifest that names no chunk.
ANSWER, CHUNK, PARTS, END = range(32, 36)
#: The lists of a manifest to which a seed's chunks belong.
Section = Literal["chunks", "redo", "redo of runs"]

#: "ok": the frames follow. "wait": ask again. "behind": the secondary's next record is no longer retained.
#: "diverged": it has a commit that the primary lacks.
Verdict = Literal["ok", "wait", "behind", "diverged"]


class RegionRequest(TypedDict):
    """A secondary's request.

    Attributes:
        wants: the redo after its last commit, a copy of the whole database, or the clock record.
        term: the newest `PrimaryTerm` that it knows.
        lsn, time_us: its last commit. The time is 0 if it is unknown.
        run_secret: only for a seed: the secret of its runs, in hexadecimal.
    """

    wants: Literal["redo", "seed", "clock"]
    region: str
    term: Sequence[int | str]
    lsn: Lsn
    time_us: int
    run_secret: NotRequired[str]


class Answer(TypedDict):
    """The body of ANSWER. `time_us` is the sender's clock, and `clock` its encoded record if that was requested."""

    verdict: Verdict
    reason: str
    time_us: int
    clock: NotRequired[str]


class FrameSocket:
    """Sends and receives frames on a blocking socket. Methods raise OSError, or StorageError for a malformed frame."""

    def __init__(self, connection: socket.socket) -> None:
        self.socket = connection

    def send(self, kind: int, body: object) -> None:
        self.socket.sendall(encode_frame(kind, body))

    def receive(self) -> tuple[int, Any]:
        with self.socket.makefile("rb", buffering=0) as file:
            length, kind = HEAD.unpack(_read_exactly(file, HEAD.size))
            if length > MAX_FRAME_BYTES:
                raise StorageError(f"another region has sent a frame of {length} bytes")
            return kind, decode_frame_body(_read_exactly(file, length))


def _read_exactly(file: BinaryIO | socket.SocketIO, size_bytes: int) -> bytes:
    data = bytearray()
    while len(data) < size_bytes:
        if not (part := file.read(size_bytes - len(data))):
            raise ConnectionError("the connection was closed")
        data += part
    return bytes(data)
