"""Encoded batches of redo records, for the writes that a copy's own thread makes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple
from zlib import crc32

from aurora_mysql.storage.copies.format import add_header_crc, encode_body, encode_header_fields
from aurora_mysql.util.lsn import Lsn


class Batch(NamedTuple):
    """Holds consecutive records of one epoch. `header_fields` lacks the checksum, which depends on the segment."""

    first_lsn: Lsn
    last_lsn: Lsn
    header_fields: bytes
    body: bytes

    def encode(self, seed: int) -> tuple[bytes, bytes]:
        """Return the header and the body as they are stored in a segment with this seed."""
        return add_header_crc(self.header_fields, seed), self.body


def build_batch(epoch: int, first_lsn: Lsn, records: Sequence[tuple[bytes, bool]], vdl: Lsn) -> Batch:
    """Encode (stored payload, ends a commit) pairs for a refill. The core encodes the batches of new commits."""
    body = encode_body(records)
    fields = encode_header_fields(epoch, first_lsn, len(records), len(body), vdl, crc32(body))
    return Batch(first_lsn, first_lsn + len(records) - 1, fields, body)
