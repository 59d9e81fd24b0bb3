"""The format of an encrypted log file: a header, followed by one authenticated frame for each write.

A frame is bound to its file and its offset, so it can't be moved or repeated. See docs/internals/formats.md.
"""

from __future__ import annotations

import os
import secrets
import struct
from dataclasses import dataclass
from zlib import crc32

from aurora_mysql.encryption.encrypted_bytes import decrypt_bytes, encrypt_bytes
from aurora_mysql.encryption.root_key import RootKey

_MAGIC = b"AMYLOG1\n"
HEADER_BYTES = len(_MAGIC) + 16
_PURPOSE = "query log"
_MARKER = b"\xf5LOG"
#: The marker, the length of the body, and the CRC-32 of that length.
_PREFIX = struct.Struct("<4sQI")
_SEARCH_BYTES = 1 << 20


@dataclass(frozen=True, slots=True)
class Frame:
    """The plaintext of a frame, or None for damaged bytes, and the offset at which the next frame starts."""

    data: bytes | None
    end: int


def new_header() -> bytes:
    return _MAGIC + secrets.token_bytes(HEADER_BYTES - len(_MAGIC))


def encode_frame(root: RootKey, header: bytes, offset: int, data: bytes) -> bytes:
    """Return the frame that stores `data` at `offset` of the file that starts with `header`."""
    body = encrypt_bytes(root, _PURPOSE, data, _context(header, offset))
    return b"".join((_PREFIX.pack(_MARKER, len(body), _checksum(len(body))), body))


def try_read_frame(root: RootKey, descriptor: int, header: bytes, offset: int) -> Frame | None:
    """Return the frame at `offset`, or None if the file ends before the frame does."""
    prefix = os.pread(descriptor, _PREFIX.size, offset)
    if len(prefix) < _PREFIX.size:
        return None
    marker, length, checksum = _PREFIX.unpack(prefix)
    if marker != _MARKER or checksum != _checksum(length):
        return Frame(None, _find_marker(descriptor, offset + 1))
    end = offset + _PREFIX.size + length
    if end > os.fstat(descriptor).st_size:
        return None
    body = os.pread(descriptor, length, offset + _PREFIX.size)
    return Frame(decrypt_bytes(root, _PURPOSE, body, _context(header, offset)), end)


def try_find_frame(descriptor: int, start: int, end: int) -> int | None:
    """Return the offset of the first frame that starts at or after `start` and before `end`."""
    data, index = os.pread(descriptor, end - start + _PREFIX.size - 1, start), -1
    while 0 <= (index := data.find(_MARKER, index + 1)) <= len(data) - _PREFIX.size:
        _, length, checksum = _PREFIX.unpack_from(data, index)
        if checksum == _checksum(length):
            return start + index
    return None


def _find_marker(descriptor: int, offset: int) -> int:
    """Return the offset of the next frame marker, or the size of the file if there is none."""
    while True:
        data = os.pread(descriptor, _SEARCH_BYTES + len(_MARKER), offset)
        if (index := data.find(_MARKER)) >= 0:
            return offset + index
        if len(data) <= _SEARCH_BYTES:
            return offset + len(data)
        offset += _SEARCH_BYTES


def _checksum(length: int) -> int:
    return crc32(length.to_bytes(8, "little"))


def _context(header: bytes, offset: int) -> bytes:
    return header + offset.to_bytes(8, "little")
