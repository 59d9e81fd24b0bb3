"""Wire primitives: length-encoded integers and strings, frames, and a reader that rejects malformed input."""

from __future__ import annotations

from collections.abc import Iterable

from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.session.mysql.protocol.constants import MAX_FRAME

#: Precomputed one-byte length prefixes.
PREFIX = [bytes((n,)) for n in range(251)]


def lenenc_int(n: int) -> bytes:
    if n < 251:
        return PREFIX[n]
    if n < 0x10000:
        return b"\xfc" + n.to_bytes(2, "little")
    if n < 0x1000000:
        return b"\xfd" + n.to_bytes(3, "little")
    return b"\xfe" + n.to_bytes(8, "little")


def lenenc_bytes(data: bytes) -> bytes:
    n = len(data)
    if n < 251:
        return PREFIX[n] + data
    return lenenc_int(n) + data


def frame(payload: bytes, sequence: int) -> bytes:
    """Frame `payload` as one packet numbered `sequence`. It must be shorter than :data:`MAX_FRAME`."""
    return (len(payload) | (sequence & 0xFF) << 24).to_bytes(4, "little") + payload


def frame_all(payloads: Iterable[bytes], sequence: int) -> bytes:
    """Frame each payload as :func:`frame` does, with consecutive numbers from `sequence`."""
    numbered = enumerate(payloads, sequence)
    return b"".join([(len(one) | (number & 0xFF) << 24).to_bytes(4, "little") + one for number, one in numbered])


def frames(payload: bytes, sequence: int) -> tuple[bytes, int]:
    """Frame a payload of any length, starting at `sequence`. Return the packets and the next sequence number."""
    if len(payload) < MAX_FRAME:
        return (len(payload) | (sequence & 0xFF) << 24).to_bytes(4, "little") + payload, sequence + 1 & 0xFF
    parts: list[bytes] = []
    for start in range(0, len(payload) + 1, MAX_FRAME):
        # A payload that is a multiple of the frame size ends with an empty frame.
        parts.append(frame(payload[start : start + MAX_FRAME], sequence))
        sequence = sequence + 1 & 0xFF
    return b"".join(parts), sequence


def malformed() -> MySQLError:
    """Return the error for a truncated or inconsistent packet."""
    return mysql_error(ER.MALFORMED_PACKET)


class Reader:
    """Reads fields from one payload.

    Every method raises 1835 when the payload is too short.
    """

    __slots__ = ("data", "pos")

    def __init__(self, data: bytes, pos: int = 0) -> None:
        self.data = data
        self.pos = pos

    @property
    def remaining(self) -> int:
        return len(self.data) - self.pos

    def take(self, n: int) -> bytes:
        end = self.pos + n
        if n < 0 or end > len(self.data):
            raise malformed()
        chunk = self.data[self.pos : end]
        self.pos = end
        return chunk

    def uint(self, size: int) -> int:
        """Read a little-endian unsigned integer of `size` bytes."""
        return int.from_bytes(self.take(size), "little")

    def sint(self, size: int) -> int:
        return int.from_bytes(self.take(size), "little", signed=True)

    def lenenc_int(self) -> int:
        if self.pos >= len(self.data):
            raise malformed()
        first = self.data[self.pos]
        self.pos += 1
        if first < 251:
            return first
        if first == 0xFC:
            return self.uint(2)
        if first == 0xFD:
            return self.uint(3)
        if first == 0xFE:
            return self.uint(8)
        raise malformed()

    def lenenc_bytes(self) -> bytes:
        return self.take(self.lenenc_int())

    def null_terminated(self) -> bytes:
        """Read up to the next NUL, and consume it."""
        end = self.data.find(b"\0", self.pos)
        if end < 0:
            raise malformed()
        chunk = self.data[self.pos : end]
        self.pos = end + 1
        return chunk

    def null_terminated_or_rest(self) -> bytes:
        """Read up to the next NUL or the end of the payload; some clients omit the last terminator."""
        return self.rest() if self.data.find(b"\0", self.pos) < 0 else self.null_terminated()

    def rest(self) -> bytes:
        chunk = self.data[self.pos :]
        self.pos = len(self.data)
        return chunk
