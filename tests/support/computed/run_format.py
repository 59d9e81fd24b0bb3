"""Reads and writes the files of an unencrypted cluster's runs, as docs/internals/formats.md specifies them."""

from __future__ import annotations

import io
import itertools
import os
import struct
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import zstandard
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from xxhash import xxh3_64_intdigest

POINTER = struct.Struct("<4I")
#: What a frame without compression and the tag add to a block.
OVERHEAD_BYTES = 12 + 16
_ENTRIES_PER_BLOCK = 40
#: No local pages, and the flag `is_shared`.
_SHARED = b"\0\0\1"


def encode_number(number: int) -> bytes:
    groups = [number >> shift & 0x7F | 0x80 for shift in range(0, max(number.bit_length(), 1), 7)]
    return bytes([*groups[:-1], groups[-1] & 0x7F])


def read_number(stream: io.BytesIO) -> int:
    byte = stream.read(1)[0]
    return byte if byte < 0x80 else byte & 0x7F | read_number(stream) << 7


def hash_entry(key: bytes, value: bytes) -> int:
    return xxh3_64_intdigest(xxh3_64_intdigest(value).to_bytes(8, "little"), xxh3_64_intdigest(key))


@dataclass(frozen=True)
class Descriptor:
    """A file without LSNs or tombstones. `summary` is the encoded summary of a page."""

    salt: bytes
    first_key: bytes
    last_key: bytes
    plain_bytes: int
    sum: int
    root: tuple[int, ...]
    summary: bytes = b""

    @property
    def stored_bytes(self) -> int:
        return self.root[1] + self.root[2]

    def encode(self) -> bytes:
        keys = (encode_number(len(key)) + key for key in (self.first_key, self.last_key))
        numbers = map(encode_number, (self.plain_bytes, self.sum, *self.root))
        return b"".join((b"\3" if self.summary else b"\2", self.summary, self.salt, *keys, bytes(3), *numbers))


def encode_files(files: Sequence[Descriptor]) -> bytes:
    return encode_number(len(files)) + b"".join(one.encode() + _SHARED for one in files)


def read_only_file(stream: io.BytesIO) -> Descriptor:
    """Read a list of one file."""
    assert stream.read(2) == b"\1\2"
    salt, first_key, last_key = stream.read(16), stream.read(read_number(stream)), stream.read(read_number(stream))
    _, _, _, plain_bytes, total, *root = (read_number(stream) for _ in range(9))
    assert stream.read(len(_SHARED)) == _SHARED
    return Descriptor(salt, first_key, last_key, plain_bytes, total, tuple(root))


def derive_cipher(salt: bytes) -> AESGCM:
    return AESGCM(HKDF(SHA256(), 32, salt, b"run").derive(b""))


def seal(cipher: AESGCM, offset: int, frame: bytes) -> bytes:
    return cipher.encrypt(offset.to_bytes(12, "little"), frame, None)


def frame_as_is(block: bytes) -> bytes:
    """Return a zstd frame without compression, whose size is known in advance."""
    return b"\x28\xb5\x2f\xfd\xa0" + struct.pack("<I", len(block)) + (len(block) << 3 | 1).to_bytes(3, "little") + block


def build_block(keys: Sequence[bytes], values: Sequence[bytes]) -> bytes:
    lengths = struct.pack(f"<{1 + 2 * len(keys)}I", len(keys), *map(len, keys), *map(len, values))
    return b"".join((lengths, *keys, *values))


def build_file(entries: Sequence[tuple[bytes, bytes]]) -> tuple[Descriptor, bytes]:
    """Return a small file, whose filter accepts every key."""
    salt, content, numbers = os.urandom(16), bytearray(), itertools.count()
    cipher = derive_cipher(salt)

    def add(block: bytes) -> bytes:
        offset = len(content)
        content.extend(seal(cipher, offset, zstandard.compress(block, 1)))
        return POINTER.pack(next(numbers), offset, len(content) - offset, len(block))

    groups = list(itertools.batched(entries, _ENTRIES_PER_BLOCK, strict=False))
    blocks = [build_block(*zip(*group, strict=True)) for group in groups]
    index = add(build_block([group[-1][0] for group in groups], list(map(add, blocks))))
    root = POINTER.unpack(add(build_block([entries[-1][0]], [index + add(b"\xff" * 32)])))
    total = sum(itertools.starmap(hash_entry, entries)) % 2**64
    return Descriptor(salt, entries[0][0], entries[-1][0], sum(map(len, blocks)), total, root), bytes(content)


def read_only_value(file: Descriptor, read: Callable[[int, int], bytes]) -> bytes:
    """Return the value of a file with one entry. `read` takes an offset and a size."""
    value, cipher = POINTER.pack(*file.root), derive_cipher(file.salt)
    for _ in ("root", "index", "data"):
        _, offset, stored_bytes, _ = POINTER.unpack_from(value)
        block = zstandard.decompress(cipher.decrypt(offset.to_bytes(12, "little"), read(offset, stored_bytes), None))
        count, key_bytes, _ = struct.unpack_from("<3I", block)
        assert count == 1
        value = block[12 + key_bytes :]
    return value
