"""Name, compress and optionally encrypt chunks (docs/internals/formats.md, "Encrypted chunks").

An encrypted chunk is named by a keyed digest. The name reveals nothing without the key, yet equal chunks under one root
key are deduplicated, also across clones. An unkeyed digest covers the ciphertext, so zones can be checked, repaired and
copied without a key.
"""

from __future__ import annotations

import hashlib
import hmac
import struct
from typing import Protocol

import zstandard

from aurora_mysql.encryption.encrypted_bytes import decrypt_bytes, encrypt_bytes
from aurora_mysql.encryption.root_key import RootKey

#: The maximum uncompressed size of a chunk.
CHUNK_BYTES = 1 << 20
FORMAT_VERSION = 1

_MAGIC = b"ACE1"
_HEAD = struct.Struct("<4sHH16s")
NAME_BYTES = 20
#: A *part* of a run's file is compressed and sealed already, so it follows its head as it is. It is read by range.
_PART_MAGIC = b"ARP1"
PART_OFFSET = _HEAD.size
#: This flag in the head marks a part whose rows have no other form.
_REQUIRED = 1


class ChunkCodec(Protocol):
    """Converts chunks to and from their stored form. `root_id` identifies the root key (empty: unencrypted).

    The keys of the runs' files are derived from `run_secret`.
    """

    @property
    def root_id(self) -> str: ...
    @property
    def run_secret(self) -> bytes: ...
    def name(self, data: bytes) -> str: ...
    def pack(self, data: bytes, name: str) -> bytes: ...
    def unpack(self, packed: bytes, name: str) -> bytes | None:
        """Return the original bytes, or None if they do not match `name`."""
        ...


class PlainChunks:
    """Stores a chunk as one zstd frame, named by the digest of its content."""

    root_id = ""
    #: Without a root key the runs' cipher only detects damage, and they are as readable as the other chunks.
    run_secret = b""

    def name(self, data: bytes) -> str:
        return hashlib.blake2b(data, digest_size=NAME_BYTES).hexdigest()

    def pack(self, data: bytes, name: str) -> bytes:
        return zstandard.compress(data, 1)

    def unpack(self, packed: bytes, name: str) -> bytes | None:
        data = _decompress(packed)
        return data if data is not None and self.name(data) == name else None


class EncryptedChunks:
    """Stores a chunk as an encrypted zstd frame that is authenticated with the chunk's name."""

    def __init__(self, root: RootKey) -> None:
        self._root = root
        self._name_key = root.derive("chunk names", b"")
        self.root_id, self.run_secret = root.id, root.derive("row store", b"")

    def name(self, data: bytes) -> str:
        return hashlib.blake2b(data, digest_size=NAME_BYTES, key=self._name_key).hexdigest()

    def pack(self, data: bytes, name: str) -> bytes:
        encrypted = encrypt_bytes(self._root, "chunk", zstandard.compress(data, 1), name.encode())
        return _HEAD.pack(_MAGIC, FORMAT_VERSION, 0, _outer_digest(name, encrypted)) + encrypted

    def unpack(self, packed: bytes, name: str) -> bytes | None:
        if not _is_ciphertext_intact(packed, name):
            return None
        compressed = decrypt_bytes(self._root, "chunk", packed[_HEAD.size :], name.encode())
        return None if compressed is None else _decompress(compressed)


PLAIN_CHUNKS = PlainChunks()


def codec_for(root: RootKey | None) -> ChunkCodec:
    return PLAIN_CHUNKS if root is None else EncryptedChunks(root)


def name_part(file_name: str, number: int) -> str:
    return f"{file_name}{number:08x}"


def pack_part(data: bytes, name: str, *, is_required: bool) -> bytes:
    return _HEAD.pack(_PART_MAGIC, FORMAT_VERSION, _REQUIRED * is_required, _outer_digest(name, data)) + data


def is_optional_part(packed: bytes) -> bool:
    return packed[:4] == _PART_MAGIC and len(packed) >= _HEAD.size and not _HEAD.unpack_from(packed)[2] & _REQUIRED


def mark_required(packed: bytes) -> bytes:
    """Return a chunk that a state can't do without. It may be a part that was optional when it was stored."""
    if not is_optional_part(packed):
        return packed
    magic, version, flags, digest = _HEAD.unpack_from(packed)
    return _HEAD.pack(magic, version, flags | _REQUIRED, digest) + packed[_HEAD.size :]


def is_intact(packed: bytes, name: str) -> bool:
    """Return whether `packed` is the undamaged chunk `name`, as far as that can be checked without a key."""
    if packed[:4] in (_MAGIC, _PART_MAGIC):
        return _is_ciphertext_intact(packed, name)
    return PLAIN_CHUNKS.unpack(packed, name) is not None


def _is_ciphertext_intact(packed: bytes, name: str) -> bool:
    if len(packed) < _HEAD.size:
        return False
    magic, version, _, digest = _HEAD.unpack_from(packed)
    if magic not in (_MAGIC, _PART_MAGIC) or version > FORMAT_VERSION:
        return False
    return hmac.compare_digest(digest, _outer_digest(name, packed[_HEAD.size :]))


def _outer_digest(name: str, encrypted: bytes) -> bytes:
    digest = hashlib.blake2b(name.encode(), digest_size=16)
    digest.update(encrypted)
    return digest.digest()


def _decompress(packed: bytes) -> bytes | None:
    try:
        # Bound the read: the size in a damaged frame header must not decide how much memory is allocated.
        data: bytes = zstandard.ZstdDecompressor().stream_reader(packed).read(CHUNK_BYTES + 1)
    except zstandard.ZstdError:
        return None
    return data
