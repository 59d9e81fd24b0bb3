"""The base class of the per-copy writers, which refill a copy, grant it to the native log, and take it back.

While a copy is *granted*, the log writes it without Python. Otherwise its thread *holds* it, and writes the log's
batches itself: the first of a segment, a spilled one, one that has failed, and all during a simulated fault.
"""

from __future__ import annotations

import contextlib
import logging
from abc import ABC, abstractmethod
from contextlib import AbstractContextManager
from typing import Protocol

from aurora_mysql.core._native import CopyProgress, VolumeLog
from aurora_mysql.errors import CorruptRecordError, FencedError, StorageError, VolumeFormatError
from aurora_mysql.storage.copies.batch import Batch, build_batch
from aurora_mysql.storage.copies.copy_directory import MissingCopyError, check_fence
from aurora_mysql.storage.copies.format import Fence
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.io.disk import NO_SPACE, Disk
from aurora_mysql.storage.io.runtime import Runtime, Worker
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import CopyState, VolumeOptions
from aurora_mysql.storage.remote.remote_copy import RemoteCopy
from aurora_mysql.storage.volume.divergence import DiscardedRecords, find_discarded, has_colliding_records
from aurora_mysql.storage.volume.peers import LastCopyError, Peers
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)
_FILL_BYTES = 1 << 20
_JOIN_S = 5.0
_IDLE_WAIT_S = 60.0


class CopyQuorum(Protocol):
    """The part of `WriteQuorum` that a copy's writer uses."""

    @property
    def lock(self) -> AbstractContextManager[object]: ...
    @property
    def needs_baseline(self) -> bool: ...
    def can_exclude(self, writer: MemberWriter) -> bool: ...
    def on_probe(self, writer: MemberWriter, seconds: float) -> None: ...
    def on_copy_lost(self, writer: MemberWriter, reason: str) -> None: ...
    def on_fenced(self, reason: str) -> None: ...


class CopyOwner(Protocol):
    """The part of the volume that a copy's writer uses."""

    epoch: int

    @property
    def quorum(self) -> CopyQuorum: ...
    @property
    def log(self) -> VolumeLog: ...
    @property
    def disk(self) -> Disk: ...
    @property
    def vdl(self) -> Lsn: ...
    @property
    def target_lsn(self) -> Lsn: ...
    @property
    def history(self) -> EpochHistory: ...
    @property
    def peers(self) -> Peers: ...
    def on_history_stored(self, writer: MemberWriter) -> None: ...
    def join(self, writer: MemberWriter, scl: Lsn) -> bool: ...


class CopyWriter[C: (LocalCopy, RemoteCopy)](ABC):
    """Writes one copy, with one thread of its own.

    Invariant: a batch is acknowledged only if, after its sync, the fence is still this writer's.
    """

    def __init__(
        self,
        copy: C,
        cluster_id: str,
        fence: Fence,
        options: VolumeOptions,
        owner: CopyOwner,
        runtime: Runtime,
        read_scl: Lsn | None = None,
    ) -> None:
        """`read_scl` is the copy's SCL, if recovery has scanned it after raising this writer's fence."""
        self.copy: C = copy
        self.id = copy.id
        self.state: CopyState = "repairing"
        self.discarded = DiscardedRecords(copy)
        self._log = owner.log
        self._read_scl = read_scl
        #: True while the copy receives new batches. The volume's lock guards it.
        self.live = False
        #: True from a grant until this thread has taken the copy back.
        self._is_granted = False
        self._damaged = False
        self._kept_reason = ""
        self._cluster_id, self._fence = cluster_id, fence
        self.history: EpochHistory | None = None  # the history that this writer has stored on the copy
        self._options, self._owner = options, owner
        self._volume_lock = owner.quorum.lock
        self._runtime, self._now_s = runtime, runtime.now_s
        self._wakeup = runtime.wakeup_event()
        self._stop = False
        self._fill_from: int | None = None
        self._worker: Worker | None = None

    @property
    def scl(self) -> Lsn:
        """The LSN up to which the copy is durable and verified."""
        return self._log.get_progress(self.id).scl

    @scl.setter
    def scl(self, lsn: Lsn) -> None:
        self._log.set_scl(self.id, lsn)

    def start(self) -> None:
        self._worker = self._runtime.spawn(self._run, f"volume-copy-{self.id}")

    @property
    def started(self) -> bool:
        return self._worker is not None

    def wake(self) -> None:
        self._wakeup.notify()

    def mark_damaged(self) -> None:
        """Mark the copy as damaged, so that the next bring-up formats and refills it."""
        self._damaged = True

    @property
    def may_rejoin(self) -> bool:
        """True if the copy is live, or may rejoin with everything that it acknowledged."""
        return self.state in ("ok", "behind", "repairing", "full", "slow") and not self._damaged

    def filled_percent(self) -> float:
        """Return the progress of the refill; 100 for a live copy."""
        if self.live or self._fill_from is None:
            return 100.0 if self.live else 0.0
        missing = max(1, self._owner.target_lsn - self._fill_from)
        return round(min(100.0, 100 * max(0, self.scl - self._fill_from) / missing), 1)

    def delivered_bytes(self) -> int:
        """Return how many bytes the copy's machine has received on the current connection; 0 for a local copy."""
        return 0

    @property
    def unused_bytes(self) -> int:
        """The free space in the current segment."""
        return self._log.get_progress(self.id).free_bytes

    def retire(self) -> None:
        """Ask the thread to exit, without waiting. Any thread may call it, including the copy's own."""
        self._stop = True
        self.wake()

    def stop(self) -> None:
        self.retire()
        if self._worker is not None and self._worker.is_alive():
            # A hung disk must not block the shutdown.
            self._worker.join(self._options.retry_interval_s if self.state == "slow" else _JOIN_S)

    def _run(self) -> None:
        while not self._stop:
            try:
                if not self.live and self.state == "slow" and self._owner.quorum.can_exclude(self):
                    self._probe()
                elif not self.live:
                    self._bring_up()
                elif not self._advance_held():
                    self._wait()
                if self.live and not self._stop:
                    self._maintain()
            except FencedError as error:
                self._owner.quorum.on_fenced(str(error))
                break
            except (StorageError, OSError) as error:
                if isinstance(error, OSError) and error.errno in NO_SPACE:
                    self.state = "full"
                elif isinstance(error, (MissingCopyError, FileNotFoundError, NotADirectoryError)):
                    self.state = "missing"
                elif isinstance(error, CorruptRecordError):
                    self.state, self._damaged = "corrupt", True
                else:
                    self.state = "behind"
                self._owner.quorum.on_copy_lost(self, str(error))
                self._close_segment()
                if not self._stop:
                    self._wakeup.wait(self._options.retry_interval_s)
        self._log.withdraw(self.id)
        self._shut_down()

    def _maintain(self) -> None:
        """Do a live copy's background work, after each step of its thread. By default there is none."""
        return

    def _shut_down(self) -> None:
        """Release the copy's files at the end of its thread."""
        self._close_segment()

    # -- appending ----------------------------------------------------------------------------------------------

    def _advance_held(self) -> bool:
        """Store a held copy's history, write its next batch and grant it. Return False if there was nothing to do."""
        progress = self._log.get_progress(self.id)
        if progress.is_granted or progress.is_busy or not progress.is_live:
            return False
        if self._is_granted:
            self._is_granted = False
            self._take_back(progress)
        if self.history is not self._owner.history:
            self._store_history()
            self._owner.on_history_stored(self)
        has_written = self._write_next()
        if not self._owner.disk.has_simulated_fault(self.copy.path) and self._prepare_grant():
            with self._volume_lock:
                if self.live and self.history is self._owner.history:
                    self._grant()
                    self._is_granted = True
            self.revoke_if_faulty()  # a fault may have begun meanwhile
        return has_written or self._is_granted

    def _write_next(self) -> bool:
        """Write and acknowledge the held copy's next batch. Return False if there is none."""
        with self._volume_lock:
            batch = self._log.start_held_batch(self.id) if self.history is self._owner.history else None
        if batch is None:
            return False
        try:
            header_fields, body = batch.encode()
        except OSError as error:
            # Nothing can follow an incomplete commit, so only a new writer, whose recovery discards it, can continue.
            raise FencedError(f"this writer resigns, because it can't read record {batch.first_lsn}: {error}") from None
        self._write(Batch(batch.first_lsn, batch.last_lsn, header_fields, body))
        self._log.complete_held_batch(self.id, batch.last_lsn)
        self._log.announce()
        return True

    def _wait(self) -> None:
        """Wait for work, and run the periodic checks if none arrives."""
        is_polling = self._needs_polling() or self._owner.quorum.needs_baseline
        is_woken = self._wakeup.wait(self._options.watch_interval_s if is_polling else _IDLE_WAIT_S)
        if self.live and not self._stop and not is_woken:
            self._check_idle()
            self._probe_baseline()

    def revoke_if_faulty(self) -> None:
        """Take the copy from the log if it has a simulated fault, which only Python applies. Any thread may call it."""
        if self._owner.disk.has_simulated_fault(self.copy.path):
            self._log.revoke(self.id)

    def _needs_polling(self) -> bool:
        """Return whether `_check_idle` must run every `watch_interval_s`."""
        return True

    @abstractmethod
    def _prepare_grant(self) -> bool:
        """Do the I/O that a grant needs. Return False if the copy must stay held."""

    @abstractmethod
    def _grant(self) -> None:
        """Let the log write the copy. The caller holds the volume's lock."""

    @abstractmethod
    def _take_back(self, progress: CopyProgress) -> None:
        """Raise the error, if any, for which the log has handed the copy back. Nothing is in flight."""

    @abstractmethod
    def _write(self, batch: Batch) -> None:
        """Write, sync, and verify the fence."""

    @abstractmethod
    def _ensure_segment(self, start_lsn: Lsn) -> None:
        """Start a segment unless one is open."""

    @abstractmethod
    def _close_segment(self) -> None: ...

    @abstractmethod
    def _verify_paths(self) -> None:
        """Verify the fence, and that the segment's path still refers to the open file."""

    def _verify(self) -> None:
        """Verify like :meth:`_verify_paths`. A subclass may reuse a very recent path check."""
        self._verify_paths()

    def _check_idle(self) -> None:
        """Run the periodic checks while the thread has nothing to write."""
        self._verify_paths()

    def sees_own_fence(self) -> bool:
        """Return True if a cheap check shows that the fence is this writer's; False is inconclusive."""
        return False

    def verify_fence(self) -> None:
        """Verify the fence from any thread. Raises FencedError, or OSError or StorageError if the check fails."""
        check_fence(self.copy, self._fence)

    def _store_history(self) -> None:
        """Store the newest history on the copy. It counts as stored once the fence is verified afterwards."""
        history = self._owner.history
        if self.history is not history:
            self.copy.write_history(history)
            self._verify_paths()
            self.history = history

    # -- probing slow copies -------------------------------------------------------------------------------------

    def _probe(self) -> None:
        """Measure whether this excluded copy is fast again."""
        self._close_segment()
        self.verify_fence()
        self._owner.quorum.on_probe(self, self._measure_latency_s())
        self._wakeup.wait(self._options.retry_interval_s)

    def _probe_baseline(self) -> None:
        """Measure this live copy's latency as a baseline, while another copy is excluded."""
        if self._owner.quorum.needs_baseline:
            with contextlib.suppress(OSError):  # regular writes report failures
                self._owner.quorum.on_probe(self, self._measure_latency_s())

    def _measure_latency_s(self) -> float:
        """Return the latency of a small synced write."""
        began_s = self._now_s()
        self.copy.probe()
        return self._now_s() - began_s

    # -- bringing the copy up -----------------------------------------------------------------------------------

    def _bring_up(self) -> None:
        """Make the copy live: raise its fence, fill it to the VDL, store the epoch history and rejoin the volume.

        The history must be stored only after the copy is filled (see quorum/recovery.py).
        """
        if self._log.get_progress(self.id).is_busy:
            self._wakeup.wait(self._options.retry_interval_s)
            return
        self._is_granted = False
        self._close_segment()
        self.history = None
        if self.state not in ("missing", "full"):
            self.state = "repairing"
        epoch = self._fence.epoch
        # Commits wait for the first bring-up, so it reuses recovery's scan. If an earlier writer's last write has
        # completed since, the copy just gets the same records again. Later bring-ups rescan: the files may have
        # changed.
        read_scl, self._read_scl = self._read_scl, None
        try:
            self.copy.check_identity()
            self.copy.raise_fence(self._fence)
            damaged = self._damaged or not self.copy.is_complete()
            if not damaged and read_scl is not None:
                scl = read_scl
            elif not damaged and not (damaged := self._compare_history()):
                scl, _, damaged = self.copy.scan_extent(self._owner.history)
        except VolumeFormatError:
            raise
        except (MissingCopyError, CorruptRecordError, FileNotFoundError):
            damaged = True
        if damaged:
            self._verify_replaceable()
            first = self._owner.peers.log_start(self.id)
            log.warning("copy %d is being refilled from its peers", self.id)
            self.copy.format(self._cluster_id, EpochHistory(), self._fence, refilling_for=epoch)
            if self._owner.peers.has_tail_copies():
                self.copy.record_tail_start(first)  # the remaining peers may all be tail copies
            scl = first - 1
        self.scl = self._fill_from = scl = min(scl, self._owner.target_lsn)
        self.copy.remove_void(self._owner.history, scl, self._fence)
        # On a full disk this frees space for the refill.
        self.copy.remove_below(min(self._owner.peers.collected_lsn, scl + 1), self._owner.history)
        scl = self._fill(scl)
        self._ensure_segment(scl + 1)
        self._verify_paths()
        if damaged:
            # Before this copy lost its fence, a later writer may have counted it towards a quorum. Check the fences of
            # three peers to rule out that there is such a writer.
            self._owner.peers.verify_no_later_writer(self.id)
        self._store_history()
        if damaged:
            self.copy.mark_complete(epoch)
            self._damaged = False
        self._verify()
        while not self._owner.join(self, scl):
            scl = self._fill(scl)
            self._store_history()
            if self._stop:
                return

    def _compare_history(self) -> bool:
        """Set aside the copy's acknowledged commits that the log lacks. Return True if the copy must be formatted."""
        own, history = self.copy.read_history(), self._owner.history
        if own.base_epoch < history.base_epoch:
            return False  # the copy has missed a restart, which has given up its records on purpose
        if (discarded := find_discarded(self.copy, own, history)) is not None:
            self.discarded.set_aside(discarded)
        return has_colliding_records(self.copy, own, history)

    def _verify_replaceable(self) -> None:
        """Raise like `Peers.verify_replaceable`, and log each new reason once."""
        try:
            self._owner.peers.verify_replaceable(self.copy, self._owner.target_lsn)
        except LastCopyError as error:
            if str(error) != self._kept_reason:
                log.error("%s", error)
            self._kept_reason = str(error)
            raise

    def _fill(self, scl: Lsn) -> Lsn:
        """Append the records scl+1..VDL from the peers, and return the LSN reached."""
        target, vdl = self._owner.target_lsn, self._owner.vdl
        if max(scl, vdl) < target:
            # This writer has no VDL yet. The copy must still learn which of the records were acknowledged.
            vdl = max(vdl, self._owner.peers.find_recorded_vdl(target, self.id))
        run: list[tuple[bytes, bool]] = []
        run_epoch = size = 0
        next_lsn = scl + 1
        for record in self._owner.peers.read(next_lsn, target, self.id):
            if run and (record.epoch != run_epoch or size >= _FILL_BYTES):
                self._write(build_batch(run_epoch, next_lsn - len(run), run, vdl))
                self.scl = next_lsn - 1
                run, size = [], 0
            run_epoch = record.epoch
            run.append((record.payload, record.cpl))
            size += len(record.payload)
            next_lsn += 1
        if run:
            self._write(build_batch(run_epoch, next_lsn - len(run), run, vdl))
        if next_lsn <= target:
            # If the peers truncated these records while this copy was away, it must be rebuilt from their first LSN.
            self._damaged = self._damaged or next_lsn < self._owner.peers.log_start(self.id)
            raise StorageError(f"copy {self.id} can't be refilled yet: its peers have no LSN {next_lsn}")
        self.scl = next_lsn - 1
        return self.scl


#: The writer of a local or a remote copy.
MemberWriter = CopyWriter[LocalCopy] | CopyWriter[RemoteCopy]
