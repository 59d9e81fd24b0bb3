"""Batches of consecutive redo records, encoded once and written to all copies."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from zlib import crc32

from aurora_mysql.encryption.redo_cipher import OVERHEAD_BYTES
from aurora_mysql.storage.copies.format import RECORD_HEAD_BYTES, add_header_crc, encode_body, encode_header_fields

#: Encrypts one record, given its LSN, its epoch, whether it ends a commit, and its payload.
EncryptRecord = Callable[[int, int, bool, bytes], bytes]


class Batch:
    """Consecutive records of one epoch, starting at `first_lsn`.

    `encrypt`, if given, is applied to each record. Without `lock` the constructor encodes the batch; with `lock` the
    first copy thread that needs it does, and sets `is_encoded`. `plain_bytes` is the size of the original payloads, and
    `body_bytes` that of the encoded body. `header_fields` and `body` exist once the batch is encoded.
    `memory_bytes` counts towards the limit of a queue, and is 0 for a batch in a temporary file.
    """

    __slots__ = (
        *("body", "header_fields", "_lock", "_records", "_encrypt"),
        *("body_bytes", "epoch", "first_lsn", "last_lsn", "memory_bytes", "plain_bytes", "is_encoded", "vdl"),
    )

    def __init__(
        self,
        epoch: int,
        first_lsn: int,
        records: tuple[tuple[bytes, bool], ...],
        vdl: int,
        encrypt: EncryptRecord | None = None,
        lock: AbstractContextManager[object] | None = None,
    ) -> None:
        self.epoch, self.first_lsn, self.vdl = epoch, first_lsn, vdl
        self.last_lsn = first_lsn + len(records) - 1
        self.plain_bytes = sum([len(payload) for payload, _ in records])
        self._records = records
        self._encrypt, self._lock = encrypt, lock
        self.is_encoded = False
        overhead_bytes = RECORD_HEAD_BYTES + (0 if encrypt is None else OVERHEAD_BYTES)
        self.body_bytes = self.memory_bytes = self.plain_bytes + overhead_bytes * len(records)
        if lock is None:
            self._encode()

    def _encode(self) -> None:
        encrypt, first, epoch = self._encrypt, self.first_lsn, self.epoch
        if encrypt is not None:
            self._records = tuple(
                (encrypt(lsn, epoch, cpl, payload), cpl) for lsn, (payload, cpl) in enumerate(self._records, first)
            )
        self.body = encode_body(self._records)
        body, count = self.body, len(self._records)
        self.header_fields = encode_header_fields(epoch, first, count, len(body), self.vdl, crc32(body))
        self._encrypt = self._lock = None
        self.is_encoded = True

    def _ensure_encoded(self) -> None:
        lock = self._lock
        if lock is not None:
            with lock:
                if self._lock is not None:
                    self._encode()

    @property
    def records(self) -> tuple[tuple[bytes, bool], ...]:
        """The (stored payload, ends a commit) pairs."""
        self._ensure_encoded()
        return self._records

    def after(self, lsn: int) -> Batch:
        """Return the part of this batch above `lsn`."""
        if lsn < self.first_lsn:
            return self
        return Batch(self.epoch, lsn + 1, self.records[lsn + 1 - self.first_lsn :], self.vdl)

    @staticmethod
    def merge(batches: Sequence[Batch]) -> Batch:
        """Merge consecutive batches into one."""
        first = batches[0]
        if len(batches) == 1:
            return first
        records = tuple([record for batch in batches for record in batch.records])
        return Batch(first.epoch, first.first_lsn, records, batches[-1].vdl)

    def encode_without_crc(self) -> tuple[bytes, bytes]:
        """Return the header without its checksum, and the body. The checksum depends on the segment's seed."""
        self._ensure_encoded()
        return self.header_fields, self.body

    def encode(self, seed: int) -> tuple[bytes, bytes]:
        """Return the header and the body as they are stored in a segment with this seed."""
        if not self.is_encoded:
            self._ensure_encoded()
        return add_header_crc(self.header_fields, seed), self.body


def merge_head(queue: deque[Batch], max_bytes: int, below_lsn: int) -> None:
    """Merge the encoded batches at the head of `queue` into one, of at most `max_bytes` and below `below_lsn`."""
    head: list[Batch] = []
    for batch in queue:
        max_bytes -= batch.body_bytes
        if max_bytes < 0 or batch.last_lsn >= below_lsn or not batch.is_encoded:
            break
        head.append(batch)
    if len(head) > 1:
        for _ in head[1:]:
            queue.popleft()
        queue[0] = Batch.merge(head)


class RecentBatches:
    """A bounded cache of the latest durable batches.

    If commits arrive during every refill of a copy, the copy would never catch up without this cache.
    """

    #: The memory that a batch uses in addition to its body.
    _OVERHEAD_BYTES = 512

    def __init__(self, max_bytes: int) -> None:
        self._max_bytes, self._bytes = max_bytes, 0
        self._batches: deque[Batch] = deque()

    def add(self, batch: Batch) -> None:
        if not batch.memory_bytes:  # it would keep the whole temporary file
            self._batches.clear()
            self._bytes = 0
            return
        self._batches.append(batch)
        self._bytes += batch.body_bytes + self._OVERHEAD_BYTES
        while self._bytes > self._max_bytes:
            self._bytes -= self._batches.popleft().body_bytes + self._OVERHEAD_BYTES

    def after(self, lsn: int) -> list[Batch]:
        """Return the batches with records above `lsn`, or an empty list if some were already evicted."""
        if not self._batches or self._batches[0].first_lsn > lsn + 1:
            return []
        return [batch for batch in self._batches if batch.last_lsn > lsn]
