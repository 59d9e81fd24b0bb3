"""The copies that a writer writes: which of them are live, how far they have got, and whether they form a quorum."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection
from functools import partial

from aurora_mysql.errors import FencedError, StorageError
from aurora_mysql.storage.copies.batch import Batch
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
from aurora_mysql.storage.quorum.tracker import READ_QUORUM, QuorumTracker
from aurora_mysql.storage.volume.copy_writer import MemberWriter
from aurora_mysql.storage.volume.lockstep import Lockstep
from aurora_mysql.storage.volume.takeover import TakeoverResult

log = logging.getLogger(__name__)


class WriteQuorum:
    """Sends batches to the live copies, withdraws those that fail or are slow, and reports the VDL and the state."""

    def __init__(
        self, recovered: TakeoverResult, on_vdl: OnVdl, on_state: OnState, options: VolumeOptions, runtime: Runtime
    ) -> None:
        self.epoch = recovered.fence.epoch
        self._on_vdl, self._on_state, self._runtime = on_vdl, on_state, runtime
        #: The volume's lock. It also guards `GroupCommit` and the copies' queues.
        self.lock = runtime.lock()
        self._announce_lock = runtime.lock()
        self._announced = recovered.decision.vdl
        #: Notified when a copy joins, and when the volume is fenced.
        self.changed = runtime.wakeup_event()
        self.change = MembershipChange(recovered.membership)
        self.tracker = QuorumTracker(self.change.write_sets, 0)
        self.tracker.expect(recovered.decision.vdl)
        self._progress = QuorumProgress()
        self.health = CopyHealth(options.slow)
        #: Why a newer writer is known to exist, or "".
        self.fenced = ""
        self.opened = self.closed = False
        #: The state that was last reported.
        self.writable: bool | None = None
        self._full = False
        self.lockstep: Lockstep | None = None
        #: Copy-on-write, so that any thread may iterate over it.
        self.writers: dict[int, MemberWriter] = {}

    def has_quorum_advanced(self) -> bool:
        """Return whether a write quorum has made progress since this method last returned True. Never waits for I/O."""
        with self.lock:
            live = {w.id: CopyPosition(w.scl, w.delivered_bytes()) for w in self.writers.values() if w.live}
            return self._progress.has_advanced(live, complete_lsn=self.tracker.complete_lsn, can_write=self.can_write)

    def send(self, batch: Batch, on_lockstep_written: Callable[[Lockstep, str | None, bytes | None], None]) -> None:
        """Start writing a batch to the live copies, in lockstep if they allow it. The caller holds the lock."""
        lockstep = self.lockstep = self.lockstep or Lockstep.try_begin(self.writers.values())
        if lockstep is None or not lockstep.try_write(
            batch, self._runtime.now_s(), partial(on_lockstep_written, lockstep)
        ):
            self.end_lockstep()
            self._send_to_each_copy(batch)

    def end_lockstep(self) -> None:
        """Let each copy keep track of its own writes again. The caller holds the lock."""
        if self.lockstep is not None:
            self.lockstep.end()
            self.lockstep = None

    def _send_to_each_copy(self, batch: Batch) -> None:
        for writer in self.writers.values():
            if writer.live and not writer.try_enqueue(batch):
                log.warning("copy %d is too slow; it will be refilled from its peers", writer.id)
                self.health.record_overflow(writer.id)
                writer.live, writer.state = False, "slow"
                writer.queue.clear()
                writer.queued_bytes = 0
                writer.writing_since_s = None
        for writer in self.writers.values():  # only now, so that a journal writes for all of its copies at once
            if writer.live:
                writer.start_writing()

    def announce(self, vdl: int) -> None:
        """Report a VDL, unless another thread has reported a higher one. The caller does not hold the lock."""
        with self._announce_lock:
            if vdl > self._announced:
                self._announced = vdl
                self._on_vdl(vdl)

    def on_copy_lost(self, writer: MemberWriter, reason: str) -> None:
        """Withdraw a copy that can't be written, until it has been refilled."""
        with self.lock:
            if self.writers.get(writer.id) is not writer:
                return
            was_live = writer.live
            self._withdraw(writer)
        if was_live:
            log.warning("copy %d of the volume is lost: %s", writer.id, reason)
        self.report_state()

    def _withdraw(self, writer: MemberWriter) -> None:
        """Stop sending to and counting a copy. The caller holds the lock."""
        self.end_lockstep()
        writer.live = False
        writer.queue.clear()
        writer.queued_bytes = 0
        writer.writing_since_s = None
        self.tracker.withdraw(writer.id)
        self.change.withdraw(writer.id)

    def exclude_slow(self) -> None:
        """Exclude persistently slow copies until they are fast again or the quorum needs them."""
        with self.lock:
            now_s = self._runtime.now_s()
            live = {writer.id: writer for writer in self.writers.values() if writer.live}
            pending = {w.id: now_s - w.writing_since_s for w in live.values() if w.writing_since_s is not None}
            verdicts = self.health.evaluate(now_s, live, pending, self.can_write)
            for verdict in verdicts:
                self._withdraw(live[verdict.copy])
                live[verdict.copy].state = "slow"
                live[verdict.copy].wake()
        for verdict in verdicts:
            log.warning("copy %d of the volume is slow and excluded: %s", verdict.copy, verdict)

    @property
    def needs_baseline(self) -> bool:
        """True while live copies should probe their latency, for comparison with an excluded copy."""
        return self.health.needs_baseline

    def can_exclude(self, writer: MemberWriter) -> bool:
        """Return whether the other copies form a write quorum without this slow one."""
        with self.lock:
            if self.can_write([other.id for other in self.writers.values() if other.live]):
                return True
        log.warning("copy %d of the volume is slow, but needed", writer.id)
        return False

    def on_probe(self, writer: MemberWriter, seconds: float) -> None:
        """Record the latency of a probe, and readmit an excluded copy that is fast again."""
        with self.lock:
            fast = self.health.record_probe(writer.id, seconds, self._runtime.now_s())
            if not fast or writer.state != "slow":
                return
            writer.state = "behind"
        log.info("copy %d of the volume is fast again", writer.id)

    def on_fenced(self, reason: str) -> None:
        """Stop acknowledging commits, because a newer writer exists."""
        with self.lock:
            if self.fenced:
                return
            self.fenced = reason
            self.end_lockstep()
            for writer in self.writers.values():
                writer.live = False
        self.changed.notify()
        self._on_state(VolumeState(False, fenced=True, epoch=self.epoch, reason=reason))

    def report_state(self) -> None:
        """Report whether the volume can be written, if that has changed. The caller does not hold the lock."""
        with self._announce_lock:
            live = sum(w.live for w in self.writers.values())
            writable = self.can_write([w.id for w in self.writers.values() if w.live]) and not self.fenced
            full = not writable and self.too_many_full()
            unchanged = (writable, full) == (self.writable, self._full)
            if unchanged or not self.opened or self.fenced or self.closed:
                return
            self.writable, self._full = writable, full
            reason = "" if writable else f"only {live} of {len(self.writers)} copies can be written"
            self._on_state(VolumeState(writable, False, self.epoch, live, reason, full))

    def too_many_full(self) -> bool:
        """Return whether full disks alone prevent a write quorum."""
        return not self.can_write([w.id for w in self.writers.values() if w.state != "full"])

    def can_write(self, ids: Collection[int]) -> bool:
        change = self.change
        return change.current.can_write(ids) and (change.proposed is None or change.proposed.can_write(ids))

    def try_withdraw(self, copy: int, reason: str) -> bool:
        """Withdraw a damaged copy for a refill. Return False, changing nothing, unless four others are live."""
        writer = self.writers.get(copy)
        if writer is None:
            return False
        with self.lock:
            live = [other.id for other in self.writers.values() if other.live and other is not writer]
            if not writer.live or not self.can_write(live):
                return False
            writer.mark_damaged()
        self.on_copy_lost(writer, reason)
        writer.wake()
        return True

    def verify_epoch(self) -> None:
        """Raise FencedError if a later writer has taken over the volume.

        That takes four fences, so three cheap confirmations of ours are enough. Unreadable copies are ignored.
        """
        unconfirmed = [writer for writer in self.writers.values() if not writer.sees_own_fence()]
        if len(self.writers) - len(unconfirmed) < READ_QUORUM:
            for writer in unconfirmed:
                try:
                    writer.verify_fence()
                except FencedError:
                    raise
                except (OSError, StorageError) as error:
                    log.debug("the fence of copy %d can't be read: %s", writer.id, error)
