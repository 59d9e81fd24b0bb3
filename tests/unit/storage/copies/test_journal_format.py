"""Test which entries of a journal a replay uses."""

from __future__ import annotations

import struct
from contextlib import suppress
from zlib import crc32

import pytest

from aurora_mysql.errors import CorruptRecordError, VolumeFormatError
from aurora_mysql.storage.copies.batch import build_batch
from aurora_mysql.storage.copies.journal_format import decode_extents
from tests.support.byte_mutations import generate_mutations

SEED, SEGMENT_SEED, COPY = 11, 22, 3


def encode(offset: int, *, round_number: int = 0, payload: bytes = b"row", seed: int = SEED, version: int = 1) -> bytes:
    targets = struct.pack("<IQIQIQIQ", COPY + 1, 1, SEGMENT_SEED, 9999, COPY, 1, SEGMENT_SEED, offset)
    batch = b"".join(build_batch(1, 1, ((payload, True),), 0)[2:])
    content = struct.pack("<HHIQ", version, 2, len(batch), round_number) + targets + batch
    return struct.pack("<4sI", b"AJE1", crc32(content, seed)) + content


def decode(first_half: bytes, second_half: bytes = b"") -> dict[int, bytearray]:
    journal = first_half.ljust(1024, b"\0") + second_half.ljust(1024, b"\0")
    return dict(decode_extents(journal, SEED, COPY).get((1, SEGMENT_SEED), []))


def test_adjacent_batches_are_joined_as_the_segment_stores_them() -> None:
    stored = b"".join(build_batch(1, 1, ((b"row", True),), 0).encode(SEGMENT_SEED))
    assert decode(encode(64) + encode(64 + len(stored))) == {64: 2 * stored}


def test_each_half_ends_at_the_entries_of_an_earlier_round() -> None:
    assert decode(encode(300, round_number=2) + encode(100), encode(200, round_number=1)).keys() == {200, 300}


def test_damage_to_any_byte_drops_only_that_entry() -> None:
    for position in range(len(encode(200))):
        damaged = bytearray(encode(200))
        damaged[position] ^= 0x80
        assert decode(encode(100) + damaged + encode(300)).keys() == {100, 300}


def test_row_that_looks_like_an_entry_is_ignored() -> None:
    partly_overwritten = encode(100, payload=encode(200, seed=0))[10:]
    assert decode(partly_overwritten) == {}


def test_newer_format_is_refused() -> None:
    entry = encode(100, version=2)
    with pytest.raises(VolumeFormatError, match="use a newer release"):
        decode(entry)


def test_fuzzed_journal_yields_exactly_its_intact_entries() -> None:
    entries = {offset: encode(offset, payload=b"row %d" % offset) for offset in (100, 200, 300)}
    journal = b"".join(entries.values())
    batches = decode(journal)
    for mutant in generate_mutations(journal, 0, 5000):
        assert decode(mutant) == {offset: batches[offset] for offset, entry in entries.items() if entry in mutant}


def test_fuzzed_entry_with_a_valid_checksum_raises_only_storage_errors() -> None:
    entry = encode(100)
    for content in generate_mutations(entry[8:], 0, 5000):
        with suppress(CorruptRecordError, VolumeFormatError):
            decode(entry[:4] + crc32(content, SEED).to_bytes(4, "little") + content)
