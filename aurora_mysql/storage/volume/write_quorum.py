"""The copies that a writer writes: which of them are live, how far they have got, and whether they form a quorum."""

from __future__ import annotations

import logging
from collections.abc import Collection

from aurora_mysql.core._native import VolumeLog
from aurora_mysql.errors import FencedError, StorageError
from aurora_mysql.storage.io.runtime import Runtime
from aurora_mysql.storage.quorum.copy_health import CopyHealth
from aurora_mysql.storage.quorum.layout import (
    OnState,
    OnVdl,
    VolumeOptions,
    VolumeState,
)
from aurora_mysql.storage.quorum.membership import READ_QUORUM, WRITE_QUORUM, MembershipChange
from aurora_mysql.storage.quorum.progress import CopyPosition, QuorumProgress
from aurora_mysql.storage.volume.copy_writer import MemberWriter
from aurora_mysql.storage.volume.takeover import TakeoverResult

log = logging.getLogger(__name__)


class WriteQuorum:
    """Decides which copies the native log writes, withdraws those that fail or are slow, and reports the state."""

    def __init__(
        self,
        recovered: TakeoverResult,
        volume_log: VolumeLog,
        on_state: OnState,
        options: VolumeOptions,
        runtime: Runtime,
    ) -> None:
        self.epoch = recovered.fence.epoch
        self._log = volume_log
        self._on_state = on_state
        self._runtime = runtime
        self._watch_interval_s = options.watch_interval_s
        #: The volume's lock. It guards the membership and the copies' states. The log keeps writing while it is held.
        self.lock = runtime.lock()
        self._report_lock = runtime.lock()
        #: Notified when a copy joins, and when the volume is fenced.
        self.changed = runtime.wakeup_event()
        self.change = MembershipChange(recovered.membership)
        self.regroup()
        self._progress = QuorumProgress()
        self.health = CopyHealth(options.slow)
        #: Why a newer writer is known to exist, or "".
        self.fenced = ""
        self.opened = self.closed = False
        #: The state that was last reported.
        self.writable: bool | None = None
        self._full = False
        #: Copy-on-write, so that any thread may iterate over it.
        self.writers: dict[int, MemberWriter] = {}

    def has_quorum_advanced(self) -> bool:
        """Return whether a write quorum has made progress since this method last returned True. Never waits for I/O."""
        with self.lock:
            live = {w.id: CopyPosition(w.scl, w.delivered_bytes()) for w in self.writers.values() if w.live}
            return self._progress.has_advanced(live, complete_lsn=self._log.complete_lsn, can_write=self.can_write)

    def regroup(self) -> None:
        """Tell the log which sets of copies need a write quorum. The caller holds the lock."""
        self._log.regroup(self.change.write_sets, WRITE_QUORUM)

    def serve_log(self, on_vdl: OnVdl | None) -> None:
        """Handle the log's notices until the volume is closed. This thread never waits for a disk."""
        check_at_s = 0.0
        is_closed = False
        while not is_closed:
            is_closed = self.closed
            now_s = self._runtime.now_s()
            if now_s >= check_at_s and not is_closed:
                self._log.check_paths()
                check_at_s = now_s + self._watch_interval_s
            notices = self._log.take_notices(0.0 if is_closed else check_at_s - now_s)
            if on_vdl is not None and notices.vdl is not None:
                on_vdl(notices.vdl)
            for copy in notices.copies:
                if (writer := self.writers.get(copy)) is not None:
                    self._exclude_if_overflowed(writer)
                    writer.wake()
            for warning in notices.warnings:
                log.warning("%s", warning)
            if notices.has_latencies:
                self._exclude_slow()

    def _exclude_if_overflowed(self, writer: MemberWriter) -> None:
        with self.lock:
            if self.closed or not writer.live or self._log.get_progress(writer.id).is_live:
                return
            self.health.record_overflow(writer.id)
            self._exclude(writer)
        log.warning("copy %d is too slow; it will be refilled from its peers", writer.id)

    def _exclude(self, writer: MemberWriter) -> None:
        """Withdraw a slow copy, and have the others measure a baseline. The caller holds the lock."""
        writer.state = "slow"
        self.withdraw(writer)
        for other in self.writers.values():
            other.wake()

    def on_copy_lost(self, writer: MemberWriter, reason: str) -> None:
        """Withdraw a copy that can't be written, until it has been refilled."""
        with self.lock:
            if self.writers.get(writer.id) is not writer:
                return
            was_live = writer.live
            self.withdraw(writer)
        if was_live:
            log.warning("copy %d of the volume is lost: %s", writer.id, reason)
        self.report_state()

    def withdraw(self, writer: MemberWriter) -> None:
        """Stop sending to and counting a copy. The caller holds the lock."""
        self._log.withdraw(writer.id)
        writer.live = False
        self.change.withdraw(writer.id)

    def _exclude_slow(self) -> None:
        """Exclude persistently slow copies until they are fast again or the quorum needs them."""
        with self.lock:
            now_s = self._runtime.now_s()
            live = {writer.id: writer for writer in self.writers.values() if writer.live}
            pending: dict[int, float] = {}
            for copy in live:
                mean_s, pending_s = self._log.take_latency_s(copy, now_s)
                if mean_s is not None:
                    self.health.record_write(copy, mean_s)
                if pending_s is not None:
                    pending[copy] = pending_s
            verdicts = self.health.evaluate(now_s, live, pending, self.can_write)
            for verdict in verdicts:
                self._exclude(live[verdict.copy])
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
            self._log.fence()
            for writer in self.writers.values():
                writer.live = False
        self.changed.notify()
        self._on_state(VolumeState(False, fenced=True, epoch=self.epoch, reason=reason))

    def report_state(self) -> None:
        """Report whether the volume can be written, if that has changed. The caller does not hold the lock."""
        with self._report_lock:
            live = sum(w.live for w in self.writers.values())
            writable = self.can_write([w.id for w in self.writers.values() if w.live]) and not self.fenced
            full = not writable and self.too_many_full()
            unchanged = (writable, full) == (self.writable, self._full)
            if unchanged or not self.opened or self.fenced or self.closed:
                return
            self.writable, self._full = writable, full
            self._log.set_writable(writable, full)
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
