"""Decrypt redo records (docs/internals/formats.md, "Encrypted redo records"). The core's log encrypts them.

The format is ``0xA1 | key segment (16) | ciphertext | tag (16)``. A key segment is the run of records that one writer
encrypts with one data key; a new one starts with each epoch and after 10 GiB. Its id is random, so no two writers share
a data key, even if they claim the same epoch. The nonce is 4 bytes of the id plus the LSN, for which a writer has only
one payload. The cluster, key segment, epoch, LSN and end-of-commit flag are authenticated, so a record decrypts only at
its own position. Batch headers and checksums stay unencrypted, so copies can be checked and refilled without a key.
"""

from __future__ import annotations

import struct
import threading
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Protocol

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from aurora_mysql.encryption.root_key import SALT_BYTES, TAG_BYTES, RootKey
from aurora_mysql.errors import CorruptRecordError, KeyUnavailableError
from aurora_mysql.util.lsn import Lsn

#: The first byte of an encrypted record. An unencrypted one starts with its format number.
MAGIC = 0xA1
HEAD_BYTES = 1 + SALT_BYTES
#: The bytes that encryption adds to a record.
OVERHEAD_BYTES = HEAD_BYTES + TAG_BYTES
#: A writer switches to a new data key after this much plaintext.
SEGMENT_BYTES = 10 << 30

_LSN = struct.Struct(">Q")
_POSITION = struct.Struct(">QQ?")
_PREFIX_BYTES = 4
_MAX_CACHED_KEYS = 64


@dataclass(frozen=True, slots=True)
class WriterKey:
    """Holds what `core/native/src/volume/cipher.rs` needs to derive the data keys of one writer."""

    secret: bytes = field(repr=False)
    cluster: bytes
    first_segment: bytes
    segment_bytes: int


class RedoCipher(Protocol):
    """The storage layer's interface to encryption."""

    def create_writer_key(self, entropy: Callable[[int], bytes]) -> WriterKey | None:
        """Return the key for a new epoch, or None if records are stored unencrypted."""
        ...

    def decrypt(self, lsn: Lsn, epoch: int, cpl: bool, stored: bytes) -> bytes:
        """Return the plaintext of a stored record.

        Raises:
            CorruptRecordError: it fails authentication.
            KeyUnavailableError: it is encrypted, and there is no key.
        """
        ...


class PlainRedo:
    """The cipher of an unencrypted cluster."""

    def create_writer_key(self, entropy: Callable[[int], bytes]) -> WriterKey | None:
        return None

    def decrypt(self, lsn: Lsn, epoch: int, cpl: bool, stored: bytes) -> bytes:
        if stored[:1] == _MAGIC_BYTE:
            raise KeyUnavailableError(f"record {lsn} is encrypted, and there is no key for it")
        return stored


class EncryptedRedo:
    """The thread-safe cipher of an encrypted cluster."""

    def __init__(self, root: RootKey, cluster_id: str) -> None:
        self._root = root
        self._cluster = cluster_id.encode()
        self._key_cache: OrderedDict[bytes, AESGCM] = OrderedDict()
        self._lock = threading.Lock()

    def create_writer_key(self, entropy: Callable[[int], bytes]) -> WriterKey | None:
        return WriterKey(self._root.secret, self._cluster, entropy(SALT_BYTES), SEGMENT_BYTES)

    def decrypt(self, lsn: Lsn, epoch: int, cpl: bool, stored: bytes) -> bytes:
        if stored[:1] != _MAGIC_BYTE or len(stored) < OVERHEAD_BYTES:
            raise CorruptRecordError(f"record {lsn} of an encrypted cluster is not encrypted")
        segment = stored[1:HEAD_BYTES]
        nonce, position = segment[:_PREFIX_BYTES] + _LSN.pack(lsn), _POSITION.pack(lsn, epoch, cpl)
        try:
            return self._key(segment).decrypt(nonce, stored[HEAD_BYTES:], self._cluster + segment + position)
        except InvalidTag:
            raise CorruptRecordError(f"record {lsn} of epoch {epoch} is not what was written there") from None

    def _key(self, segment: bytes) -> AESGCM:
        with self._lock:
            key = self._key_cache.get(segment)
            if key is None:
                key = self._key_cache[segment] = AESGCM(redo_data_key(self._root, self._cluster, segment))
                if len(self._key_cache) > _MAX_CACHED_KEYS:
                    self._key_cache.popitem(last=False)
            else:
                self._key_cache.move_to_end(segment)
            return key


def redo_data_key(root: RootKey, cluster: bytes, segment: bytes) -> bytes:
    return root.derive(f"redo {cluster.decode()}", segment)


_MAGIC_BYTE = bytes((MAGIC,))
PLAIN_REDO = PlainRedo()


def redo_cipher(root: RootKey | None, cluster_id: str) -> RedoCipher:
    """Return the cipher for a cluster. `root` is None if the cluster is not encrypted."""
    return PLAIN_REDO if root is None else EncryptedRedo(root, cluster_id)
