"""The files of a table of any size, each block of which follows from its position.

All rows have the same length and no block is compressed, so every file has the same layout. The ids are even. Only the
last files have true sums of hashes, so a merge may rewrite no others, and a proof must not come to its end.
"""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterator

import numpy as np

from aurora_mysql.storage.chunks.codec import CHUNK_BYTES, name_part
from tests.support.computed.run_format import (
    OVERHEAD_BYTES,
    POINTER,
    Descriptor,
    build_block,
    derive_cipher,
    frame_as_is,
    hash_entry,
    seal,
)

DEFINITION = "(id BIGINT PRIMARY KEY, v BIGINT, pad VARBINARY(200))"
#: From this id on, keys have 7 bytes and so do the ids in the rows.
FIRST_ID = 1 << 42
ROW_BYTES, PAD_BYTES, TRUE_FILES = 200, 168, 8
_KEY_BYTES, _RECORD_BYTES = 7, 185
_BLOCK_ROWS, _GROUP_BLOCKS, _FILE_GROUPS = 20, 128, 128
FILE_ROWS = _BLOCK_ROWS * _GROUP_BLOCKS * _FILE_GROUPS
_DATA_BYTES, _FILTER_BYTES = 4 + _BLOCK_ROWS * ROW_BYTES, _BLOCK_ROWS * _GROUP_BLOCKS * 12 // 8
_INDEX_BYTES = 4 + _GROUP_BLOCKS * (8 + _KEY_BYTES + POINTER.size)
_ROOT_BYTES = 4 + _FILE_GROUPS * (8 + _KEY_BYTES + 2 * POINTER.size)
#: A group has its data blocks, their index and their filter.
_GROUP_SIZES = [_DATA_BYTES] * _GROUP_BLOCKS + [_INDEX_BYTES, _FILTER_BYTES]
_SIZES = [*_GROUP_SIZES * _FILE_GROUPS, _ROOT_BYTES]
_OFFSETS = np.cumsum([0, *(size + OVERHEAD_BYTES for size in _SIZES)])
_POINTERS = [POINTER.pack(at, _OFFSETS[at], size + OVERHEAD_BYTES, size) for at, size in enumerate(_SIZES)]
_LENGTHS = np.array([_BLOCK_ROWS, *[_KEY_BYTES] * _BLOCK_ROWS, *[_RECORD_BYTES] * _BLOCK_ROWS], "<u4").tobytes()
FILE_BYTES = int(_OFFSETS[-1])
FILE_PARTS = math.ceil(FILE_BYTES / CHUNK_BYTES)
_PAD_FACTORS = np.random.default_rng(1).integers(2**62, size=PAD_BYTES // 8, dtype=np.uint64) * 2 + 1
#: A prime that scatters the files over the names.
_SCATTER = 2_654_435_761


def to_id(position: int) -> int:
    return FIRST_ID + 2 * position


def compute_row(row_id: int) -> tuple[int, int, bytes]:
    return row_id, row_id // 2 % 61, (np.uint64(row_id) * _PAD_FACTORS).tobytes()


class ComputedTable:
    """`key_tag` is the first byte of each key."""

    def __init__(self, size_bytes: float, key_tag: int) -> None:
        self.files, self._key_tag = max(round(size_bytes / FILE_BYTES), 2 * TRUE_FILES), key_tag
        self.rows, self._step = self.files * FILE_ROWS, 2**64 // self.files

    def encode_key(self, position: int) -> bytes:
        return bytes([self._key_tag]) + to_id(position).to_bytes(_KEY_BYTES - 1)

    def build_rows(self, first: int, count: int) -> tuple[np.ndarray, np.ndarray]:
        """Return the keys and the records, as rows of bytes."""
        ids = np.arange(to_id(first), to_id(first + count), 2, dtype=np.uint64)
        keys = ids.astype(">u8").view(np.uint8).reshape(count, 8)[:, 1:].copy()
        keys[:, 0] = self._key_tag
        records = np.zeros((count, _RECORD_BYTES), np.uint8)
        records[:, 4] = records[:, 12] = 1  # the tag of an integer
        records[:, 5:12] = (2 * ids[:, None] >> np.arange(0, 49, 7, dtype=np.uint64)) & 0x7F | 0x80
        records[:, 11] &= 0x7F
        records[:, 13] = ids // 2 % 61 * 2
        records[:, 14:17] = 7, 2 * PAD_BYTES & 0x7F | 0x80, 2 * PAD_BYTES >> 7
        records[:, 17:] = (ids[:, None] * _PAD_FACTORS).view(np.uint8)
        return keys, records

    def get_salt(self, file: int) -> bytes:
        return (file * _SCATTER % self.files * self._step).to_bytes(8) + file.to_bytes(8)

    def describe(self, file: int) -> Descriptor:
        first, total = file * FILE_ROWS, 0
        if file >= self.files - TRUE_FILES:
            rows = zip(*self.build_rows(first, FILE_ROWS), strict=True)
            total = sum(hash_entry(key.tobytes(), record.tobytes()) for key, record in rows) % 2**64
        keys, plain_bytes = map(self.encode_key, (first, first + FILE_ROWS - 1)), FILE_ROWS // _BLOCK_ROWS * _DATA_BYTES
        return Descriptor(self.get_salt(file), *keys, plain_bytes, total, POINTER.unpack(_POINTERS[-1]))

    def find_part(self, name: str) -> tuple[int, int] | None:
        """Return the file and the number of a part."""
        try:
            file, part = int(name[16:32], 16), int(name[32:], 16)
        except ValueError:
            return None
        is_own = file < self.files and part < FILE_PARTS and name == name_part(self.get_salt(file).hex(), part)
        return (file, part) if is_own else None

    def iter_names(self, after: str) -> Iterator[str]:
        """Yield the parts whose names follow `after`, in order."""
        inverse = pow(_SCATTER, -1, self.files)
        for rank in range(int(after[:16].ljust(16, "0"), 16) // self._step, self.files):
            salt = self.get_salt(rank * inverse % self.files).hex()
            yield from (name for part in range(FILE_PARTS) if (name := name_part(salt, part)) > after)

    def read(self, file: int, start: int, end: int) -> bytes:
        """Return a range of a file."""
        cipher = derive_cipher(self.get_salt(file))
        first, last = np.searchsorted(_OFFSETS, [start, end - 1], "right") - 1
        blocks = itertools.chain.from_iterable(
            self._build_blocks(file, group, [number % len(_GROUP_SIZES) for number in numbers])
            for group, numbers in itertools.groupby(range(first, last + 1), lambda number: number // len(_GROUP_SIZES))
        )
        sealed = (seal(cipher, int(_OFFSETS[at]), frame_as_is(block)) for at, block in enumerate(blocks, first))
        return b"".join(sealed)[start - _OFFSETS[first] : end - _OFFSETS[first]]

    def _build_blocks(self, file: int, group: int, places: list[int]) -> Iterator[bytes]:
        group_rows, size = _BLOCK_ROWS * _GROUP_BLOCKS, len(_GROUP_SIZES)
        first = file * FILE_ROWS + group * group_rows
        if group == _FILE_GROUPS:
            keys = [self.encode_key(last) for last in range(first - FILE_ROWS + group_rows - 1, first, group_rows)]
            yield build_block(keys, [b"".join(_POINTERS[end - 2 : end]) for end in range(size, len(_SIZES), size)])
            return
        if count := sum(place < _GROUP_BLOCKS for place in places):
            rows = self.build_rows(first + places[0] * _BLOCK_ROWS, count * _BLOCK_ROWS)
            for keys, records in zip(*(one.reshape(count, -1) for one in rows), strict=True):
                yield _LENGTHS + keys.tobytes() + records.tobytes()
        if _GROUP_BLOCKS in places:
            keys = [self.encode_key(last) for last in range(first + _BLOCK_ROWS - 1, first + group_rows, _BLOCK_ROWS)]
            yield build_block(keys, _POINTERS[group * size :][:_GROUP_BLOCKS])
        if _GROUP_BLOCKS + 1 in places:
            yield b"\xff" * _FILTER_BYTES
