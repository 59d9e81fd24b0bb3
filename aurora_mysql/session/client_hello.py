"""Inspect a client's first TLS record, which decides the library that serves the connection."""

from __future__ import annotations

_HANDSHAKE_PREFIX = b"\x16\x03"
_RECORD_HEADER_BYTES = 5
#: The record header, the handshake header, the version and the random bytes.
_FIXED_BYTES = _RECORD_HEADER_BYTES + 4 + 2 + 32
_MAX_FRAGMENT_LENGTH = b"\x00\x01"


def measure_first_record(data: bytes) -> int | None:
    """Return the size of the handshake record that starts `data`: 0 if there is none, None if it is incomplete."""
    if len(data) < _RECORD_HEADER_BYTES:
        return None
    if not data.startswith(_HANDSHAKE_PREFIX):
        return 0
    size = _skip_vector(data, _RECORD_HEADER_BYTES - 2, 2)
    return size if size <= len(data) else None


def requests_small_records(record: bytes) -> bool:
    """Return whether the ClientHello has the max_fragment_length extension. The TLS library validates the message."""
    position = _FIXED_BYTES
    for length_bytes in (1, 2, 1):  # session id, cipher suites, compression methods
        position = _skip_vector(record, position, length_bytes)
    position += 2  # the total length of the extensions
    while position < len(record):
        if record.startswith(_MAX_FRAGMENT_LENGTH, position):
            return True
        position = _skip_vector(record, position + 2, 2)
    return False


def _skip_vector(data: bytes, position: int, length_bytes: int) -> int:
    return position + length_bytes + int.from_bytes(data[position : position + length_bytes], "big")
