"""Group commit: batch appended records, send them to the live copies, and advance the VDL as they acknowledge."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

from aurora_mysql.encryption.redo_cipher import RedoEncryptor
from aurora_mysql.errors import FencedError, QuorumLostError, StorageError
from aurora_mysql.storage.copies.batch import Batch, RecentBatches
from aurora_mysql.storage.copies.preallocation import BatchBoundaries
from aurora_mysql.storage.copies.spilled_records import SpilledBatch, SpilledCommit, SpilledRecords, measure_records
from aurora_mysql.storage.io.runtime import Runtime
from aurora_mysql.storage.quorum.layout import (
    VolumeOptions,
)
from aurora_mysql.storage.quorum.volume_size import SizeMeter
from aurora_mysql.storage.volume.copy_writer import Acknowledgement, MemberWriter
from aurora_mysql.storage.volume.lockstep import Lockstep
from aurora_mysql.storage.volume.write_quorum import WriteQuorum


class GroupCommit:
    """Owns the records from their append until a write quorum has them.

    Group commit needs no thread of its own. If no batch is in flight, the appending thread builds and dispatches one.
    Otherwise the acknowledgement that completes the batch builds the next from everything queued.
    """

    def __init__(
        self, quorum: WriteQuorum, vdl: int, options: VolumeOptions, runtime: Runtime, encryptor: RedoEncryptor | None
    ) -> None:
        self._quorum, self._options, self._runtime = quorum, options, runtime
        self._epoch, self._lock, self._tracker = quorum.epoch, quorum.lock, quorum.tracker
        self._encrypt = None if encryptor is None else encryptor.encrypt
        self._next_lsn = vdl + 1
        self._waiting: deque[tuple[bytes, bool] | SpilledCommit] = deque()
        self._packed_lsn = vdl
        self._boundaries = BatchBoundaries()
        self.meter = SizeMeter(options.limits)
        #: Totals since the volume was opened, counted once for all copies.
        self.batches = self.appended_bytes = 0
        self._retained: deque[Batch] = deque()
        self._queued_bytes = 0
        self._recent: RecentBatches | None = None

    @property
    def has_batch_in_flight(self) -> bool:
        return bool(self._retained)

    def append_group(self, commits: Sequence[Sequence[bytes]]) -> list[int]:
        """Queue commits in order for one batch, and return the last LSN of each.

        If the bounded queue fills up, the remaining commits are not queued and the list is shorter than `commits`.

        Raises:
            FencedError, QuorumLostError, StorageError: like `Volume.append`, for the first commit; nothing was queued.
        """
        lsns: list[int] = []
        with self._lock:
            if self._quorum.fenced:
                raise FencedError(self._quorum.fenced)
            if self._quorum.closed:
                raise StorageError("the volume is closed")
            for parts in commits:
                if not parts:
                    raise StorageError("a commit has at least one part")
                size = measure_records(parts)
                if self._queued_bytes and self._queued_bytes + size > self._options.max_queued_bytes:
                    if lsns:
                        break
                    if self._quorum.too_many_full():
                        raise StorageError("the volume is full")
                    raise QuorumLostError("too many commits wait for the copies of the volume")
                if type(parts) is SpilledRecords:
                    self._waiting.append(SpilledCommit(parts, self._next_lsn, self._encrypt, self._runtime.lock()))
                else:
                    for part in parts[:-1]:
                        self._waiting.append((bytes(part), False))
                    self._waiting.append((bytes(parts[-1]), True))
                self._queued_bytes += size
                self.meter.used_bytes += size
                self._next_lsn += len(parts)
                lsns.append(self._next_lsn - 1)
            if not self._retained:
                self._dispatch_batch()
        return lsns

    def _dispatch_batch(self) -> None:
        """Dispatch the queued records to the live copies as one batch. The caller holds the lock."""
        if not self._waiting or self._quorum.closed:
            return
        batch = self._take_batch()
        self._packed_lsn = batch.last_lsn
        self.batches += 1
        self.appended_bytes += batch.plain_bytes
        self._retained.append(batch)
        self._quorum.send(batch, self._on_lockstep_written)

    def _take_batch(self) -> Batch:
        """Remove the next batch from the queue, and expect the commits that end in it."""
        records: list[tuple[bytes, bool]] = []
        size, first, waiting = 0, self._packed_lsn + 1, self._waiting
        max_records = self._boundaries.after(first) - first
        if isinstance(spilled := waiting[0], SpilledCommit):
            if first == spilled.last_lsn:
                waiting.popleft()
                self._tracker.expect(first)
            return SpilledBatch(self._epoch, first, spilled, self._tracker.vdl)
        while waiting and len(records) < max_records and isinstance(record := waiting[0], tuple):
            if records and size + len(record[0]) > self._options.batch_bytes:
                break
            waiting.popleft()
            if record[1]:
                self._tracker.expect(first + len(records))
            size += len(record[0])
            records.append(record)
        off_loop = self._encrypt is not None and size >= self._options.async_encrypt_bytes
        lock = self._runtime.lock() if off_loop else None
        return Batch(self._epoch, first, tuple(records), self._tracker.vdl, self._encrypt, lock)

    def _on_lockstep_written(self, lockstep: Lockstep, error: str | None, fence: bytes | None) -> None:
        vdl = None
        with self._lock:
            scl = lockstep.try_finish(fence, self._runtime.now_s()) if error is None else None
            if scl is None:
                self._quorum.end_lockstep()
            elif self._tracker.acknowledge_together(lockstep.ids, scl):
                vdl = self.release()
            else:
                self._dispatch_batch()  # the batch ended inside a commit, so send the next part
        if scl is None:
            lockstep.journal.on_written(error, fence)
        elif vdl is not None:
            self._quorum.announce(vdl)

    # -- called by the copies ------------------------------------------------------------------------------------

    def reserve_boundary(self, lsn: int) -> int:
        """Return an LSN near `lsn`, not yet sent to any copy, at which a batch will start."""
        with self._lock:
            return self._boundaries.reserve_near(lsn, self._packed_lsn)

    def on_acknowledged(self, acknowledgements: Sequence[Acknowledgement], now_s: float) -> bool:
        """Record the copies' writes that completed at `now_s`. Return whether the VDL advanced."""
        vdl, should_evaluate = None, False
        with self._lock:
            scls = []
            for copy, lsn, took_s in acknowledgements:
                writer = self._quorum.writers.get(copy)
                if writer is not None and writer.live:
                    should_evaluate = self._quorum.health.record_write(copy, took_s, now_s)
                    scls.append((copy, lsn))
            if self._tracker.acknowledge_all(scls):
                vdl = self.release()
            elif self._retained and self._waiting and self._tracker.complete_lsn >= self._packed_lsn:
                self._dispatch_batch()  # the batch ended inside a commit, so send the next part
        if vdl is not None:
            self._quorum.announce(vdl)
        if should_evaluate:
            self._quorum.exclude_slow()
        return vdl is not None

    def release(self) -> int:
        """Forget the batches up to the VDL, send the next one and return the VDL. The caller holds the lock."""
        vdl = self._tracker.vdl
        while self._retained and self._retained[0].last_lsn <= vdl:
            batch = self._retained.popleft()
            self._queued_bytes -= batch.plain_bytes
            if self._recent is not None:
                self._recent.add(batch)
        if not self._retained or self._tracker.complete_lsn >= self._packed_lsn:
            self._dispatch_batch()
        return vdl

    def keep_recent_batches(self) -> None:
        """Keep durable batches for a while from now on, so that a copy can join while commits continue."""
        self._recent = self._recent or RecentBatches(self._options.copy_queue_bytes // 4)

    def list_recent(self, scl: int) -> Sequence[Batch]:
        """Return the durable batches after `scl`, or none unless all of them are kept. The caller holds the lock."""
        return [] if self._recent is None else self._recent.after(scl)

    def queue_backlog(self, writer: MemberWriter, scl: int, missed: Sequence[Batch]) -> None:
        """Queue `missed` and the batches in flight for a copy that joins at `scl`. The caller holds the lock."""
        writer.batches_missed = len(missed) + sum(not batch.memory_bytes for batch in self._retained)
        writer.queue.clear()
        writer.queued_bytes = 0
        for batch in (*missed, *self._retained):
            if batch.last_lsn > scl:
                rest = batch.after(scl)
                writer.queue.append(rest)
                writer.queued_bytes += rest.memory_bytes
