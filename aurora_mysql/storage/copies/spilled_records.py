"""The records of a commit that is too large for memory, and batches that read them only while a copy writes them."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from typing import final, overload

from aurora_mysql.encryption.redo_cipher import OVERHEAD_BYTES
from aurora_mysql.errors import FencedError
from aurora_mysql.storage.copies.batch import Batch, EncryptRecord
from aurora_mysql.storage.copies.format import RECORD_HEAD_BYTES

#: Copies that are at most this many records apart share one encoded batch.
_CACHED_BATCHES = 2


@final
class SpilledRecords(Sequence[bytes]):
    """Payloads whose sizes are known without I/O. Reading one blocks, and may raise OSError."""

    def __init__(self, sizes: Sequence[int], read: Callable[[int], bytes]) -> None:
        self.sizes, self._read = sizes, read

    def __len__(self) -> int:
        return len(self.sizes)

    @overload
    def __getitem__(self, index: int) -> bytes: ...
    @overload
    def __getitem__(self, index: slice) -> list[bytes]: ...
    def __getitem__(self, index: int | slice) -> bytes | list[bytes]:
        numbers = range(len(self))[index]
        return self._read(numbers) if isinstance(numbers, int) else list(map(self._read, numbers))


def measure_records(parts: Sequence[bytes]) -> int:
    """Return the size of a commit's payloads, without I/O."""
    return sum(parts.sizes if type(parts) is SpilledRecords else map(len, parts))


class SpilledCommit:
    """Encodes the batches of one queued commit on the threads of the copies."""

    def __init__(
        self, parts: SpilledRecords, first_lsn: int, encrypt: EncryptRecord | None, lock: AbstractContextManager[object]
    ) -> None:
        self.parts, self.first_lsn, self.last_lsn = parts, first_lsn, first_lsn + len(parts) - 1
        self.encrypt, self._lock = encrypt, lock
        self._cache: dict[int, Batch] = {}

    def load(self, epoch: int, lsn: int, vdl: int) -> Batch:
        """Return the batch with one record.

        Raises:
            FencedError: the record can't be read. Nothing can follow an incomplete commit, so only a new writer, whose
                recovery discards it, can continue the log.
        """
        with self._lock:
            if (batch := self._cache.pop(lsn, None)) is None:
                if len(self._cache) == _CACHED_BATCHES:
                    del self._cache[next(iter(self._cache))]
                try:
                    payload = self.parts[lsn - self.first_lsn]
                except OSError as error:
                    raise FencedError(f"this writer resigns, because it can't read record {lsn}: {error}") from None
                batch = Batch(epoch, lsn, ((payload, lsn == self.last_lsn),), vdl, self.encrypt)
            self._cache[lsn] = batch
            return batch


class SpilledBatch(Batch):
    """A batch of one record that takes no memory in a queue. It is never `is_encoded`, so threads write it."""

    __slots__ = ("_commit",)

    def __init__(self, epoch: int, lsn: int, commit: SpilledCommit, vdl: int) -> None:
        self.epoch, self.first_lsn, self.last_lsn, self.vdl, self._commit = epoch, lsn, lsn, vdl, commit
        self.plain_bytes = commit.parts.sizes[lsn - commit.first_lsn]
        self.body_bytes = self.plain_bytes + RECORD_HEAD_BYTES + (0 if commit.encrypt is None else OVERHEAD_BYTES)
        self.memory_bytes, self.is_encoded = 0, False

    def _load(self) -> Batch:
        return self._commit.load(self.epoch, self.first_lsn, self.vdl)

    @property
    def records(self) -> tuple[tuple[bytes, bool], ...]:
        return self._load().records

    def encode_without_crc(self) -> tuple[bytes, bytes]:
        return self._load().encode_without_crc()

    def encode(self, seed: int) -> tuple[bytes, bytes]:
        return self._load().encode(seed)
