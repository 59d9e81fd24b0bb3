"""The base class of the per-copy writers, which append batches, verify the fence, and refill a lost copy.

The subclasses in local_writer.py and remote_writer.py move the batches to the disk.
"""

from __future__ import annotations

import contextlib
import logging
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Sequence
from contextlib import AbstractContextManager
from typing import Generic, Protocol, TypeVar

from aurora_mysql.errors import CorruptRecordError, FencedError, StorageError, VolumeFormatError
from aurora_mysql.storage.copies.batch import Batch
from aurora_mysql.storage.copies.copy_directory import MissingCopyError, check_fence
from aurora_mysql.storage.copies.format import Fence
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.io.disk import NO_SPACE
from aurora_mysql.storage.io.runtime import Runtime, Worker
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import CopyState, VolumeOptions
from aurora_mysql.storage.remote.remote_copy import RemoteCopy
from aurora_mysql.storage.volume.peers import LastCopyError, Peers

log = logging.getLogger(__name__)
_FILL_BYTES = 1 << 20
_JOIN_S = 5.0

#: A copy's id, the LSN up to which it is durable and verified, and the seconds that its last batch took.
Acknowledgement = tuple[int, int, float]


class CopyQuorum(Protocol):
    """The part of `WriteQuorum` that a copy's writer uses."""

    @property
    def lock(self) -> AbstractContextManager[object]: ...
    @property
    def needs_baseline(self) -> bool: ...
    def end_lockstep(self) -> None: ...
    def can_exclude(self, writer: MemberWriter) -> bool: ...
    def on_probe(self, writer: MemberWriter, seconds: float) -> None: ...
    def on_copy_lost(self, writer: MemberWriter, reason: str) -> None: ...
    def on_fenced(self, reason: str) -> None: ...


class BatchSource(Protocol):
    """The part of `GroupCommit` that a copy's writer uses."""

    batches: int

    def reserve_boundary(self, lsn: int) -> int: ...
    def on_acknowledged(self, acknowledgements: Sequence[Acknowledgement], now_s: float) -> bool: ...


class CopyOwner(Protocol):
    """The part of the volume that a copy's writer uses."""

    epoch: int

    @property
    def quorum(self) -> CopyQuorum: ...
    @property
    def commits(self) -> BatchSource: ...
    @property
    def vdl(self) -> int: ...
    @property
    def target_lsn(self) -> int: ...
    @property
    def history(self) -> EpochHistory: ...
    @property
    def peers(self) -> Peers: ...
    def on_history_stored(self, writer: MemberWriter) -> None: ...
    def join(self, writer: MemberWriter, scl: int) -> bool: ...


C = TypeVar("C", LocalCopy, RemoteCopy)


class CopyWriter(ABC, Generic[C]):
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
        read_scl: int | None = None,
    ) -> None:
        """`read_scl` is the copy's SCL, if recovery has scanned it after raising this writer's fence."""
        self.copy: C = copy
        self.id = copy.id
        self.state: CopyState = "repairing"
        self.scl = 0
        self._read_scl = read_scl
        #: True while the copy receives new batches. The volume's lock guards this field and the next four.
        self.live = False
        self.queue: deque[Batch] = deque()
        self._thread_writes = False
        self.queued_bytes = 0
        self.batches_missed = 0  # the backlog with which the copy last joined
        self.writing_since_s: float | None = None  # for the batch at the head of the queue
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
        self._baseline_probed_s = 0.0
        self._worker: Worker | None = None
        self._unused_bytes = 0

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
        return self._unused_bytes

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
                elif self._thread_writes:
                    self._write_next()
                else:
                    self._wakeup.wait(self._options.watch_interval_s)
                    if self.live and not self._thread_writes and not self._stop:
                        self._check_idle()
                        self._probe_baseline()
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
                self._close_segment()
                self._owner.quorum.on_copy_lost(self, str(error))
                if not self._stop:
                    self._wakeup.wait(self._options.retry_interval_s)
        self._shut_down()

    def _maintain(self) -> None:
        """Do a live copy's background work, after each step of its thread. By default there is none."""
        return

    def _shut_down(self) -> None:
        """Release the copy's files at the end of its thread."""
        self._close_segment()

    # -- appending ----------------------------------------------------------------------------------------------

    def try_enqueue(self, batch: Batch) -> bool:
        """Queue `batch` for `start_writing`, or return False if it overflows. The caller holds the volume's lock."""
        if self.queue and self._is_full(batch):
            return False
        self.queue.append(batch)
        self.queued_bytes += batch.memory_bytes
        return True

    def start_writing(self) -> None:
        """Start writing queued batches or a changed history. The caller holds the volume's lock."""
        if self.live and not self._thread_writes and (self.queue or self.history is not self._owner.history):
            self.writing_since_s = self._now_s() if self.queue else None
            self._thread_writes = True
            self.wake()

    @abstractmethod
    def _is_full(self, batch: Batch) -> bool:
        """Return whether `batch` would overflow the queue."""

    @abstractmethod
    def _write_queued(self) -> None:
        """Write and acknowledge batches from the head of the queue."""

    @abstractmethod
    def _write(self, batch: Batch) -> None:
        """Write, sync, and verify the fence."""

    @abstractmethod
    def _ensure_segment(self, start_lsn: int) -> None:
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

    def _try_reset(self) -> bool:
        """Reset the write state. Return False while an asynchronous write is still in flight."""
        with self._volume_lock:
            self._thread_writes = False
        return True

    def sees_own_fence(self) -> bool:
        """Return True if a cheap check shows that the fence is this writer's; False is inconclusive."""
        return False

    def _complete_batch(self, batch: Batch, now_s: float) -> float:
        """Dequeue a durable, verified batch and return its latency. The caller holds the volume's lock."""
        began_s, self.writing_since_s = self.writing_since_s, None
        self.scl = batch.last_lsn
        if self.queue and self.queue[0] is batch:
            self.queue.popleft()
            self.queued_bytes -= batch.memory_bytes
        return 0.0 if began_s is None else now_s - began_s

    def _write_next(self) -> None:
        """Write the changed history or the queued batches on the copy's thread."""
        if self.history is not self._owner.history:
            self._store_history()
            self._owner.on_history_stored(self)
        elif self.queue:
            self._write_queued()
        with self._volume_lock:
            self._thread_writes = False
            self.start_writing()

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
        """Periodically measure this live copy's latency as a baseline, while another copy is excluded."""
        now_s = self._now_s()
        if self._owner.quorum.needs_baseline and now_s - self._baseline_probed_s >= self._options.watch_interval_s:
            self._baseline_probed_s = now_s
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
        if not self._try_reset():
            self._wakeup.wait(self._options.retry_interval_s)  # an asynchronous write is still in flight
            return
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
            elif not damaged:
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
        self.state = "ok"

    def _verify_replaceable(self) -> None:
        """Raise like `Peers.verify_replaceable`, and log each new reason once."""
        try:
            self._owner.peers.verify_replaceable(self.copy, self._owner.target_lsn)
        except LastCopyError as error:
            if str(error) != self._kept_reason:
                log.error("%s", error)
            self._kept_reason = str(error)
            raise

    def _fill(self, scl: int) -> int:
        """Append the records scl+1..VDL from the peers, and return the LSN reached."""
        target, vdl = self._owner.target_lsn, self._owner.vdl
        run: list[tuple[bytes, bool]] = []
        run_epoch = size = 0
        next_lsn = scl + 1
        for record in self._owner.peers.read(next_lsn, target, self.id):
            self.scl = max(self.scl, next_lsn - len(run) - 1)
            if run and (record.epoch != run_epoch or size >= _FILL_BYTES):
                self._write(Batch(run_epoch, next_lsn - len(run), tuple(run), vdl))
                run, size = [], 0
            run_epoch = record.epoch
            run.append((record.payload, record.cpl))
            size += len(record.payload)
            next_lsn += 1
        if run:
            self._write(Batch(run_epoch, next_lsn - len(run), tuple(run), vdl))
        if next_lsn <= target:
            # If the peers truncated these records while this copy was away, it must be rebuilt from their first LSN.
            self._damaged = self._damaged or next_lsn < self._owner.peers.log_start(self.id)
            raise StorageError(f"copy {self.id} can't be refilled yet: its peers have no LSN {next_lsn}")
        self.scl = next_lsn - 1
        return self.scl


#: The writer of a local or a remote copy.
MemberWriter = CopyWriter[LocalCopy] | CopyWriter[RemoteCopy]
