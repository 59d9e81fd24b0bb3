"""Group commit: batch appended records, send them to the live copies, and advance the VDL as they acknowledge."""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Collection, Sequence
from contextlib import AbstractContextManager
from functools import partial
from typing import Any

from aurora_mysql.encryption.redo_cipher import RedoEncryptor
from aurora_mysql.errors import FencedError, QuorumLostError, StorageError
from aurora_mysql.storage.copies.batch import Batch, RecentBatches
from aurora_mysql.storage.copies.preallocation import BatchBoundaries
from aurora_mysql.storage.copies.spilled_records import SpilledBatch, SpilledCommit, SpilledRecords, measure_records
from aurora_mysql.storage.io.runtime import Runtime
from aurora_mysql.storage.quorum.copy_health import CopyHealth
from aurora_mysql.storage.quorum.layout import (
    OnState,
    OnVdl,
    VolumeOptions,
    VolumeState,
)
from aurora_mysql.storage.quorum.membership import MembershipChange
from aurora_mysql.storage.quorum.progress import CopyPosition, QuorumProgress
from aurora_mysql.storage.quorum.tracker import QuorumTracker
from aurora_mysql.storage.quorum.volume_size import SizeMeter
from aurora_mysql.storage.volume.copy_writer import Acknowledgement, CopyWriter
from aurora_mysql.storage.volume.lockstep import Lockstep
from aurora_mysql.storage.volume.takeover import TakeoverResult

log = logging.getLogger(__name__)


class GroupCommit:
    """The write path of a `Volume`.

    Group commit needs no thread of its own. If no batch is in flight, the appending thread builds and dispatches one.
    Otherwise the acknowledgement that completes the batch builds the next from everything queued.
    """

    def __init__(
        self,
        recovered: TakeoverResult,
        on_vdl: OnVdl,
        on_state: OnState,
        options: VolumeOptions,
        runtime: Runtime,
        encryptor: RedoEncryptor | None,
    ) -> None:
        vdl = recovered.decision.vdl
        self.epoch = recovered.fence.epoch
        self._encrypt = None if encryptor is None else encryptor.encrypt
        self._options, self._on_vdl, self._on_state, self._runtime = options, on_vdl, on_state, runtime
        self._lock = runtime.lock()
        self._announce_lock = runtime.lock()
        self._announced = vdl
        self._changed = runtime.wakeup_event()
        self._change = MembershipChange(recovered.membership)
        self._tracker = QuorumTracker(self._change.write_sets, 0)
        self._tracker.expect(vdl)
        self._progress = QuorumProgress()
        self._next_lsn = vdl + 1
        self._waiting: deque[tuple[bytes, bool] | SpilledCommit] = deque()
        self._packed_lsn = vdl
        self._boundaries = BatchBoundaries()
        self._meter = SizeMeter(options.limits)
        #: Totals since the volume was opened, counted once for all copies.
        self.batches = self.appended_bytes = 0
        self._health = CopyHealth(options.slow)
        self._retained: deque[Batch] = deque()
        self._queued_bytes = 0
        self._recent: RecentBatches | None = None
        self._fenced = ""
        self._closed = False
        self._opened = False
        self._writable: bool | None = None
        self._full = False
        self._lockstep: Lockstep | None = None
        #: Copy-on-write, so that any thread may iterate over it.
        self._writers: dict[int, CopyWriter[Any]] = {}

    @property
    def vdl(self) -> int:
        """The highest LSN that is durable and ends a commit."""
        return self._tracker.vdl

    def append(self, parts: Sequence[bytes]) -> int:
        """Queue one commit without waiting for I/O, and return its last LSN. `on_vdl` reports when it is durable.

        Raises:
            FencedError: a newer writer exists. QuorumLostError: the bounded queue is full; nothing was queued.
            StorageError: the volume is full or closed; nothing was queued.
        """
        return self.append_group([parts])[0]

    def append_group(self, commits: Sequence[Sequence[bytes]]) -> list[int]:
        """Queue commits in order for one batch, and return the last LSN of each.

        If the bounded queue fills up, the remaining commits are not queued and the list is shorter than `commits`.

        Raises:
            FencedError, QuorumLostError, StorageError: like :meth:`append`, for the first commit; nothing was queued.
        """
        lsns: list[int] = []
        with self._lock:
            if self._fenced:
                raise FencedError(self._fenced)
            if self._closed:
                raise StorageError("the volume is closed")
            for parts in commits:
                if not parts:
                    raise StorageError("a commit has at least one part")
                size = measure_records(parts)
                if self._queued_bytes and self._queued_bytes + size > self._options.max_queued_bytes:
                    if lsns:
                        break
                    if self._too_many_full():
                        raise StorageError("the volume is full")
                    raise QuorumLostError("too many commits wait for the copies of the volume")
                if type(parts) is SpilledRecords:
                    self._waiting.append(SpilledCommit(parts, self._next_lsn, self._encrypt, self._runtime.lock()))
                else:
                    for part in parts[:-1]:
                        self._waiting.append((bytes(part), False))
                    self._waiting.append((bytes(parts[-1]), True))
                self._queued_bytes += size
                self._meter.used_bytes += size
                self._next_lsn += len(parts)
                lsns.append(self._next_lsn - 1)
            if not self._retained:
                self._dispatch_batch()
        return lsns

    def has_quorum_advanced(self) -> bool:
        """Return whether a write quorum has made progress since this method last returned True. Never waits for I/O."""
        with self._lock:
            live = {w.id: CopyPosition(w.scl, w.delivered_bytes()) for w in self._writers.values() if w.live}
            return self._progress.has_advanced(live, complete_lsn=self._tracker.complete_lsn, can_write=self._can_write)

    def _dispatch_batch(self) -> None:
        """Dispatch the queued records to the live copies as one batch. The caller holds the lock."""
        if not self._waiting or self._closed:
            return
        batch = self._take_batch()
        self._packed_lsn = batch.last_lsn
        self.batches += 1
        self.appended_bytes += batch.plain_bytes
        self._retained.append(batch)
        lockstep = self._lockstep = self._lockstep or Lockstep.try_begin(self._writers.values())
        if lockstep is None or not lockstep.try_write(
            batch, self._runtime.now_s(), partial(self._on_lockstep_written, lockstep)
        ):
            self.end_lockstep()
            self._send_to_each_copy(batch)

    def _take_batch(self) -> Batch:
        """Remove the next batch from the queue, and expect the commits that end in it."""
        records: list[tuple[bytes, bool]] = []
        size, first, waiting = 0, self._packed_lsn + 1, self._waiting
        max_records = self._boundaries.after(first) - first
        if isinstance(spilled := waiting[0], SpilledCommit):
            if first == spilled.last_lsn:
                waiting.popleft()
                self._tracker.expect(first)
            return SpilledBatch(self.epoch, first, spilled, self._tracker.vdl)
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
        return Batch(self.epoch, first, tuple(records), self._tracker.vdl, self._encrypt, lock)

    def _on_lockstep_written(self, lockstep: Lockstep, error: str | None, fence: bytes | None) -> None:
        vdl = None
        with self._lock:
            scl = lockstep.try_finish(fence, self._runtime.now_s()) if error is None else None
            if scl is None:
                self.end_lockstep()
            elif self._tracker.acknowledge_together(lockstep.ids, scl):
                vdl = self._release()
            else:
                self._dispatch_batch()  # the batch ended inside a commit, so send the next part
        if scl is None:
            lockstep.journal.on_written(error, fence)
        elif vdl is not None:
            self._announce(vdl)

    def end_lockstep(self) -> None:
        """Let each copy keep track of its own writes again. The caller holds the lock."""
        if self._lockstep is not None:
            self._lockstep.end()
            self._lockstep = None

    def _send_to_each_copy(self, batch: Batch) -> None:
        for writer in self._writers.values():
            if writer.live and not writer.try_enqueue(batch):
                log.warning("copy %d is too slow; it will be refilled from its peers", writer.id)
                self._health.record_overflow(writer.id)
                writer.live, writer.state = False, "slow"
                writer.queue.clear()
                writer.queued_bytes = 0
                writer.writing_since_s = None
        for writer in self._writers.values():  # only now, so that a journal writes for all of its copies at once
            if writer.live:
                writer.start_writing()

    # -- called by the copies ------------------------------------------------------------------------------------

    @property
    def lock(self) -> AbstractContextManager[Any]:
        """The lock that guards the volume and its copies' queues."""
        return self._lock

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
                writer = self._writers.get(copy)
                if writer is not None and writer.live:
                    should_evaluate = self._health.record_write(copy, took_s, now_s)
                    scls.append((copy, lsn))
            if self._tracker.acknowledge_all(scls):
                vdl = self._release()
            elif self._retained and self._waiting and self._tracker.complete_lsn >= self._packed_lsn:
                self._dispatch_batch()  # the batch ended inside a commit, so send the next part
        if vdl is not None:
            self._announce(vdl)
        if should_evaluate:
            self._exclude_slow()
        return vdl is not None

    def _release(self) -> int:
        vdl = self._tracker.vdl
        while self._retained and self._retained[0].last_lsn <= vdl:
            batch = self._retained.popleft()
            self._queued_bytes -= batch.plain_bytes
            if self._recent is not None:
                self._recent.add(batch)
        if not self._retained or self._tracker.complete_lsn >= self._packed_lsn:
            self._dispatch_batch()
        return vdl

    def _announce(self, vdl: int) -> None:
        with self._announce_lock:
            if vdl > self._announced:
                self._announced = vdl
                self._on_vdl(vdl)

    def on_copy_lost(self, writer: CopyWriter[Any], reason: str) -> None:
        """Withdraw a copy that can't be written, until it has been refilled."""
        with self._lock:
            if self._writers.get(writer.id) is not writer:
                return
            was_live = writer.live
            self._withdraw(writer)
        if was_live:
            log.warning("copy %d of the volume is lost: %s", writer.id, reason)
        self._report_state()

    def _withdraw(self, writer: CopyWriter[Any]) -> None:
        """Stop sending to and counting a copy. The caller holds the lock."""
        self.end_lockstep()
        writer.live = False
        writer.queue.clear()
        writer.queued_bytes = 0
        writer.writing_since_s = None
        self._tracker.withdraw(writer.id)
        self._change.withdraw(writer.id)

    def _exclude_slow(self) -> None:
        """Exclude persistently slow copies until they are fast again or the quorum needs them."""
        with self._lock:
            now_s = self._runtime.now_s()
            live = {writer.id: writer for writer in self._writers.values() if writer.live}
            pending = {w.id: now_s - w.writing_since_s for w in live.values() if w.writing_since_s is not None}
            verdicts = self._health.evaluate(now_s, live, pending, self._can_write)
            for verdict in verdicts:
                self._withdraw(live[verdict.copy])
                live[verdict.copy].state = "slow"
                live[verdict.copy].wake()
        for verdict in verdicts:
            log.warning("copy %d of the volume is slow and excluded: %s", verdict.copy, verdict)

    @property
    def needs_baseline(self) -> bool:
        """True while live copies should probe their latency, for comparison with an excluded copy."""
        return self._health.needs_baseline

    def can_exclude(self, writer: CopyWriter[Any]) -> bool:
        """Return whether the other copies form a write quorum without this slow one."""
        with self._lock:
            if self._can_write([other.id for other in self._writers.values() if other.live]):
                return True
        log.warning("copy %d of the volume is slow, but needed", writer.id)
        return False

    def on_probe(self, writer: CopyWriter[Any], seconds: float) -> None:
        """Record the latency of a probe, and readmit an excluded copy that is fast again."""
        with self._lock:
            fast = self._health.record_probe(writer.id, seconds, self._runtime.now_s())
            if not fast or writer.state != "slow":
                return
            writer.state = "behind"
        log.info("copy %d of the volume is fast again", writer.id)

    def on_fenced(self, reason: str) -> None:
        """Stop acknowledging commits, because a newer writer exists."""
        with self._lock:
            if self._fenced:
                return
            self._fenced = reason
            self.end_lockstep()
            for writer in self._writers.values():
                writer.live = False
        self._changed.notify()
        self._on_state(VolumeState(False, fenced=True, epoch=self.epoch, reason=reason))

    def _report_state(self) -> None:
        with self._announce_lock:
            live = sum(w.live for w in self._writers.values())
            writable = self._can_write([w.id for w in self._writers.values() if w.live]) and not self._fenced
            full = not writable and self._too_many_full()
            unchanged = (writable, full) == (self._writable, self._full)
            if unchanged or not self._opened or self._fenced or self._closed:
                return
            self._writable, self._full = writable, full
            reason = "" if writable else f"only {live} of {len(self._writers)} copies can be written"
            self._on_state(VolumeState(writable, False, self.epoch, live, reason, full))

    def _too_many_full(self) -> bool:
        """Return whether full disks alone prevent a write quorum."""
        return not self._can_write([w.id for w in self._writers.values() if w.state != "full"])

    def _can_write(self, ids: Collection[int]) -> bool:
        change = self._change
        return change.current.can_write(ids) and (change.proposed is None or change.proposed.can_write(ids))
