"""The writer's interface to the volume: opening, appending, reading, status and membership changes."""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

from aurora_mysql.encryption.redo_cipher import PLAIN_REDO, RedoCipher
from aurora_mysql.errors import FencedError, QuorumLostError, StorageError
from aurora_mysql.storage.copies.local_copy import LocalCopy, create_volume
from aurora_mysql.storage.io.disk import LOCAL_DISK, Disk
from aurora_mysql.storage.io.runtime import THREADS, Runtime, Worker
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import (
    CopyLayout,
    CopyStatus,
    OnState,
    OnVdl,
    Record,
    VolumeOptions,
    VolumeStatus,
)
from aurora_mysql.storage.quorum.membership import Membership
from aurora_mysql.storage.quorum.tail_copies import tail_copies
from aurora_mysql.storage.quorum.volume_size import SizeMeter, VolumeSize, redo_bytes_above
from aurora_mysql.storage.remote.locator import Copy, Locator, get_locator
from aurora_mysql.storage.remote.remote_disk import RemoteDisks
from aurora_mysql.storage.volume.copy_writer import MemberWriter
from aurora_mysql.storage.volume.journal_link import DiskGroup
from aurora_mysql.storage.volume.local_writer import LocalCopyWriter
from aurora_mysql.storage.volume.location_hints import LocationHintFiles, LocationHints
from aurora_mysql.storage.volume.peers import Peers
from aurora_mysql.storage.volume.remote_writer import RemoteCopyWriter
from aurora_mysql.storage.volume.scrubber import Scrubber
from aurora_mysql.storage.volume.takeover import Takeover, TakeoverResult
from aurora_mysql.storage.volume.truncation import LogTruncator
from aurora_mysql.storage.volume.write_quorum import WriteQuorum
from aurora_mysql.util.background_probe import BackgroundProbe
from aurora_mysql.util.discarded import Discarded
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

__all__ = ["Volume", "create_volume"]
log = logging.getLogger(__name__)
_OPEN_WAIT_S = 10.0
#: How long the copies' disk usage is cached.
_USAGE_TTL_S = 0.5
_UNKNOWN_USAGE = (0, None)


class Volume:
    """The volume as opened by the single writer of an epoch."""

    def __init__(
        self,
        root: Path,
        cluster_id: str,
        recovered: TakeoverResult,
        on_vdl: OnVdl | None,
        on_state: OnState,
        options: VolumeOptions,
        location_hints: LocationHints,
        runtime: Runtime = THREADS,
        cipher: RedoCipher = PLAIN_REDO,
    ) -> None:
        self.epoch = recovered.fence.epoch
        key = cipher.create_writer_key(recovered.disk.entropy)
        #: The native log, to which the core appends directly.
        self.log = recovered.disk.create_log(self.epoch, recovered.decision.vdl, recovered.fence.encoded, options, key)
        self.quorum = WriteQuorum(recovered, self.log, on_state, options, runtime)
        self._lock = self.quorum.lock
        self._on_vdl = on_vdl
        self._notice_worker: Worker | None = None
        self._meter = SizeMeter(options.limits)
        self._metered_bytes = 0
        self._options, self._runtime = options, runtime
        self._root, self._cluster_id, self._cipher = root, cluster_id, cipher
        self.history: EpochHistory = recovered.decision.history
        self.fence, self.disk, self._locator = recovered.fence, recovered.disk, recovered.locator
        self._location_hints = location_hints
        self._recovered_lsn = recovered.decision.vdl
        self.has_free_space = True
        #: Set by the disk space monitor: the size of a commit that the binary log could still store, if known.
        self.spare_bytes: int | None = None
        self._usage_probe = BackgroundProbe[int, tuple[int, int | None]]("copy-size", _USAGE_TTL_S)
        self._device_probe = BackgroundProbe[int, object]("copy-device", _USAGE_TTL_S)
        self._discarded_probe = BackgroundProbe[int, list[Discarded]]("copy-discarded", _USAGE_TTL_S)
        self._disk_groups: dict[int, DiskGroup] = {}
        self._remote_disks: RemoteDisks = {}
        self.quorum.writers = {
            copy.id: self._create_writer(copy, recovered.scls.get(copy.id)) for copy in recovered.copies
        }
        self.sources, self.recovered_scls = recovered.trusted, recovered.scls
        self._scrubber = Scrubber(self, options, runtime)
        self.peers = Peers(self)
        self._truncator, self._truncation_lock = LogTruncator(self, options), self._runtime.lock()

    def _create_writer(self, copy: Copy, read_scl: Lsn | None = None) -> MemberWriter:
        if isinstance(copy, LocalCopy):
            return LocalCopyWriter(
                copy, self._cluster_id, self.fence, self._options, self, self._runtime, self._disk_groups, read_scl
            )
        self.log.keep_recent_batches()
        return RemoteCopyWriter(
            copy, self._cluster_id, self.fence, self._options, self, self._runtime, self._remote_disks, read_scl
        )

    @classmethod
    def open_for_writing(
        cls,
        data_dir: Path | str,
        layout: list[CopyLayout],
        cluster_id: str,
        *,
        on_vdl: OnVdl | None = None,
        on_state: OnState,
        min_epoch: int = 0,
        options: VolumeOptions | None = None,
        disk: Disk = LOCAL_DISK,
        runtime: Runtime = THREADS,
        cipher: RedoCipher = PLAIN_REDO,
        location_hints: LocationHints | None = None,
        locator: Locator | None = None,
    ) -> Volume:
        """Fence earlier writers, recover the VDL, make the truncation durable and open a new epoch.

        Args:
            layout: the volume's six initial copies.
            on_vdl: receives new VDLs on a Python thread. The engine listens to the native log instead.
            cipher: encrypts appended records. The copies treat the stored bytes as opaque.
            location_hints: lead to the copies that replaced the initial ones (default: a file in each zone).

        Raises:
            QuorumLostError: fewer than three complete copies. VolumeFormatError: another cluster's or a newer format.
            FencedError: another writer opened at the same time and won.
        """
        root, location_hints = Path(data_dir), location_hints or LocationHintFiles(layout)
        takeover = Takeover(
            root, Membership.initial(layout, root), cluster_id, disk, runtime, locator or get_locator(root)
        )
        recovered = takeover.run(location_hints.load(), min_epoch)
        options = options or VolumeOptions()
        volume = cls(root, cluster_id, recovered, on_vdl, on_state, options, location_hints, runtime, cipher)
        try:
            volume._listen()
            volume._start()
        except (StorageError, OSError):
            volume.close()
            raise
        return volume

    def _listen(self) -> None:
        self.disk.watch_faults(self._revoke_faulty_copies)
        if self._on_vdl is not None:
            self.log.report_vdl()
        self._notice_worker = self._runtime.spawn(partial(self.quorum.serve_log, self._on_vdl), "volume-notices")

    def _revoke_faulty_copies(self) -> None:
        for writer in self.quorum.writers.values():
            writer.revoke_if_faulty()

    def _start(self) -> None:
        """Bring the copies up, and return once a write quorum has everything up to the recovered VDL.

        Until then the recovered records may be on one copy only, and another recovery could discard them, so no client
        may see them. And until four copies have this (epoch, nonce), another writer may have the same epoch, so a
        replacement candidate starts to fill only afterwards.
        """
        candidate = self.quorum.change.current.other
        for writer in self.quorum.writers.values():
            if candidate is None or writer.id != candidate.id or writer.id in self.sources:
                writer.start()
        deadline_s = self._runtime.now_s() + _OPEN_WAIT_S
        while not self.quorum.fenced:
            with self._lock:
                live = [writer.id for writer in self.quorum.writers.values() if writer.live]
                if self.quorum.change.current.can_write(live) and self.log.vdl >= self._recovered_lsn:
                    break
            if not self.quorum.changed.wait(max(0.0, deadline_s - self._runtime.now_s())):
                raise QuorumLostError(f"only {len(live)} of 6 copies of the volume can be written, 4 are needed")
        if self.quorum.fenced:
            raise FencedError(self.quorum.fenced)
        self.quorum.opened = True
        self.quorum.report_state()
        if self.history.membership is not None:
            try:
                self._save_location_hints()
            except StorageError as error:
                log.warning("%s", error)
        with self._lock:
            self._apply_membership()
        self._scrubber.start()

    # -- the writer's interface ---------------------------------------------------------------------------------

    @property
    def vdl(self) -> Lsn:
        """The highest LSN that is durable and ends a commit."""
        return self.log.vdl

    def append(self, parts: Sequence[bytes]) -> Lsn:
        """Queue one commit without waiting for I/O, and return its last LSN. `on_vdl` reports when it is durable.

        Raises:
            FencedError: a newer writer exists. QuorumLostError: the bounded queue is full; nothing was queued.
            StorageError: the volume is full or closed; nothing was queued.
        """
        return self.log.append_group([parts])[0]

    def append_group(self, commits: Sequence[Sequence[bytes]]) -> list[Lsn]:
        """Queue commits for one batch. If the queue fills up, the list of last LSNs is shorter than `commits`."""
        return self.log.append_group(commits)

    def has_quorum_advanced(self) -> bool:
        """Return whether a write quorum has made progress since this method last returned True."""
        return self.quorum.has_quorum_advanced()

    @property
    def batches(self) -> int:
        return self.log.batches

    @property
    def appended_bytes(self) -> int:
        return self.log.appended_bytes

    def on_fenced(self, reason: str) -> None:
        self.quorum.on_fenced(reason)

    def verify_epoch(self) -> None:
        self.quorum.verify_epoch()

    @property
    def target_lsn(self) -> Lsn:
        """The LSN that a copy must reach to join: the higher of the VDL and the recovered LSN."""
        return max(self.log.vdl, self._recovered_lsn)

    def read(self, from_lsn: Lsn, to_lsn: Lsn) -> Iterator[Record]:
        """Yield the durable records from_lsn..to_lsn, up to the VDL, from any copy that has them."""
        return self.peers.read(from_lsn, min(to_lsn, self.vdl), 0, self._decrypt_record)

    def _decrypt_record(self, record: Record) -> Record:
        payload = self._cipher.decrypt(record.lsn, record.epoch, record.cpl, record.payload)
        return Record(record.lsn, record.epoch, record.cpl, payload)

    def status(self, timeout_s: float = 0.0) -> VolumeStatus:
        """Return the current status. Disk sizes are cached; wait at most `timeout_s` for fresh ones."""
        disk_usage = self._usage_probe.poll({w.id: w.copy.disk_usage for w in self.quorum.writers.values()}, timeout_s)
        # A copy that isn't live may hang, and has been waited for once already.
        probes = {w.id: w.discarded.list_kept for w in self.writers() if w.live and w.discarded.may_exist}
        discarded = self._discarded_probe.poll(probes, timeout_s)
        tails = tail_copies(self.membership) if self._options.tail_copies else ()
        copies = tuple(
            CopyStatus(
                w.id,
                w.copy.layout.az,
                w.copy.path,
                w.scl,
                w.state,
                disk_usage.get(w.id, _UNKNOWN_USAGE)[0],
                w.filled_percent(),
                self.quorum.health.latency_ms(w.id),
                disk_usage.get(w.id, _UNKNOWN_USAGE)[1],
                w.id in tails,
                self._locator.cached_machine_of(w.copy.layout),
                discarded.get(w.id, ()),
                self._locator.relative_path(w.copy.layout) if w.copy.is_remote else None,
            )
            for w in self.quorum.writers.values()
        )
        size_bytes = max((c.bytes for c in copies), default=0)
        members = self.quorum.change.current
        return VolumeStatus(
            self.vdl,
            self.epoch,
            size_bytes,
            bool(self.quorum.writable),
            copies,
            self._scrubber.status(),
            members.number,
            "" if members.other is None else members.describe(),
            self.usage,
        )

    @property
    def usage(self) -> VolumeSize:
        """The database's current size and its limit."""
        return self._update_meter().snapshot()

    def _update_meter(self) -> SizeMeter:
        """Add what the log has received since the last call."""
        with self._lock:
            appended_bytes = self.log.appended_bytes
            self._meter.used_bytes += appended_bytes - self._metered_bytes
            self._metered_bytes = appended_bytes
        return self._meter

    @property
    def has_free_space(self) -> bool:
        """False while the disk space monitor allows only commits that free space."""
        return self._has_free_space

    @has_free_space.setter
    def has_free_space(self, value: bool) -> None:
        self._has_free_space = value
        self._update_room()

    def _update_room(self) -> None:
        with self._lock:
            self.log.set_room(self.usage.left_bytes if self._has_free_space else 0)

    @property
    def may_grow(self) -> bool:
        """True while commits may write rows: the volume is below its size limit and the disks have space."""
        return self.log.may_grow

    def has_room(self, size_bytes: int) -> bool:
        """Return False if a commit would fill the disks before it is complete, and so block all others. This blocks."""
        writers = self.quorum.writers.values()
        usage = self._usage_probe.poll({w.id: w.copy.disk_usage for w in writers}, _USAGE_TTL_S)
        devices = self._device_probe.poll({w.id: partial(self._find_device, w.copy) for w in writers}, _USAGE_TTL_S)
        sharing, needed_bytes = Counter(devices.values()), size_bytes + self._options.segment_bytes
        full = {
            copy
            for copy, (_, free_bytes) in usage.items()
            if free_bytes is not None and copy in devices and free_bytes < needed_bytes * sharing[devices[copy]]
        }
        return self.quorum.can_write([w.id for w in writers if w.id not in full])

    def _find_device(self, copy: Copy) -> object:
        """Return a value that copies on one disk share. Those in one zone of another machine are assumed to."""
        try:
            return copy.disk.device(copy.path) if isinstance(copy, LocalCopy) else copy.layout.az
        except OSError:
            return copy.path  # the copy's state reports the failure

    @property
    def wants_checkpoint(self) -> bool:
        return self._update_meter().wants_checkpoint

    def measure(self, data_bytes: int, checkpoint_lsn: Lsn) -> None:
        """Set the used size to `data_bytes` plus the size of the redo above `checkpoint_lsn`."""
        for writer in self.quorum.writers.values():
            if writer.live:
                try:
                    sizes = writer.copy.segment_sizes(self.history)
                except OSError as error:
                    log.warning("copy %d can't be measured: %s", writer.id, error)
                    continue
                begun = [(start_lsn, size) for start_lsn, size in sizes if start_lsn <= writer.scl]
                redo_bytes = max(0, redo_bytes_above(begun, checkpoint_lsn) - writer.unused_bytes)
                with self._lock:
                    before, could_grow = self.usage.groups, self._meter.may_grow
                    self._meter.record_measurement(data_bytes, redo_bytes)
                    self._update_room()
                    usage, may_grow = self._meter.snapshot(), self._meter.may_grow
                if usage.groups != before:
                    log.info("the volume has %d protection groups, %d bytes used", usage.groups, usage.used_bytes)
                if could_grow != may_grow:
                    log.warning("the volume can%s grow, %d bytes used", "" if may_grow else "not", usage.used_bytes)
                return

    def collect(self, below_lsn: Lsn, tail_below_lsn: Lsn = ZERO_LSN) -> None:
        """Drop the segments that end below `below_lsn` and the VDL, except those that a lagging copy still needs.

        Tail copies also drop the segments below `tail_below_lsn`, which a durable checkpoint covers (see
        quorum/tail_copies.py).
        """
        with self._truncation_lock:  # a checkpoint and a full disk may each start a collection
            self._truncator.collect(below_lsn, tail_below_lsn)

    def close(self) -> None:
        """Wait for writes in flight while there is a write quorum, then stop the threads. This is idempotent."""
        deadline_s = self._runtime.now_s() + 5.0
        while self.quorum.writable and not (self.quorum.fenced or self.quorum.closed):
            has_history = self.quorum.can_write([w.id for w in self.writers() if w.history is self.history])
            if (has_history and not self.log.has_batch_in_flight) or self._runtime.now_s() >= deadline_s:
                break
            self._runtime.sleep(0.002)
        self.log.close()
        with self._lock:
            self.quorum.closed = True
        self._scrubber.stop()
        for writer in self.quorum.writers.values():
            writer.retire()
        for writer in self.quorum.writers.values():
            writer.stop()
        if self._notice_worker is not None:
            self._notice_worker.join(self._options.watch_interval_s)

    # -- membership ---------------------------------------------------------------------------------------------

    @property
    def membership(self) -> Membership:
        """The current membership version."""
        return self.quorum.change.current

    def replace_copy(self, leaving: int, path: Path, az: str | None = None, machine: str | None = None) -> int:
        """Start replacing copy `leaving` with a new one in the empty directory `path`, and return the new id.

        The zone and machine default to those of the old copy. Writes continue. The new copy takes over once it has
        caught up; until then the change can be cancelled. A later writer resumes an unfinished change.

        Raises:
            StorageError: there is no such copy, a change is in progress, or `path` is unusable. Nothing was changed.
        """
        with self._lock:
            candidate = self._plan_replacement(path, leaving, az, machine).other  # only validates the request
        assert candidate is not None
        directory = self._root / path
        try:
            self._locator.copy(candidate.resolve(self._root), self._cluster_id, self.disk).prepare()
        except OSError as error:
            raise StorageError(f"{directory} can't be used: {error.strerror or error}") from None
        self._save_location_hints(self._plan_replacement(path, leaving, az, machine))
        with self._lock:
            proposed = self._plan_replacement(path, leaving, az, machine)
            self._propose(proposed)
        assert proposed.other is not None
        log.warning(
            "%s, in %s", proposed.describe(), f"{path} on {candidate.machine}" if candidate.machine else directory
        )
        return proposed.other.id

    def _plan_replacement(self, path: Path, leaving: int, az: str | None, machine: str | None) -> Membership:
        if self.quorum.fenced or self.quorum.closed or not self.quorum.opened:
            raise StorageError(self.quorum.fenced or "the volume is not open")
        if self.quorum.change.proposed is not None:
            raise StorageError("the last change of the copies is still under way")
        inside = path.relative_to(self._root) if path.is_relative_to(self._root) else path
        locations = list(self.quorum.change.current.layouts(self._root))
        if machine is None:
            machine = next((location.machine for location in locations if location.id == leaving), "")
        for location in (location for location in locations if location.machine == machine):
            other = self._root / location.path
            if other.is_relative_to(self._root / path) or (self._root / path).is_relative_to(other):
                raise StorageError(f"{self._root / path} is where copy {location.id} is")
        return self.quorum.change.current.start_replacement(leaving, az, inside, machine)

    def cancel_replacement(self) -> int:
        """Keep the original copy and drop its replacement. Return the id of the copy that stays.

        Raises:
            StorageError: nothing is being replaced, or the outcome is already decided.
        """
        with self._lock:
            if self.quorum.fenced or self.quorum.closed:
                raise StorageError(self.quorum.fenced or "the volume is closed")
            proposed = self.quorum.change.current.decide_replacement(on_candidate=False)
            self._propose(proposed)
        log.warning("%s", proposed.describe())
        return proposed.copies[proposed.slot].id

    def _save_location_hints(self, also: Membership | None = None) -> None:
        named: dict[CopyLayout, None] = {}
        for membership in (self.quorum.change.newest, also):
            if membership is not None:
                here = [membership.other] if membership.other is not None else []
                named.update(dict.fromkeys([*membership.copies, *here]))
        self._location_hints.save(named)

    def _propose(self, membership: Membership) -> None:
        """Propose a membership version and send it to the copies. The caller holds the lock."""
        self.quorum.change.propose(membership)
        self._change_history(membership)
        self.quorum.regroup()

    def _change_history(self, membership: Membership) -> None:
        """Have each copy store `membership` before it starts another batch. The caller holds the lock."""
        self.history = self.history.with_membership(membership)
        for copy in self.quorum.writers:
            self.log.revoke(copy)

    def on_history_stored(self, writer: MemberWriter) -> None:
        """Handle a live copy having durably stored `writer.history`, with the fence verified after the sync."""
        with self._lock:
            history, candidate = writer.history, self.quorum.change.current.other
            if not self.quorum.opened or not writer.live or history is None or history.membership is None:
                return
            if self.quorum.change.acknowledge(writer.id, history.membership.number):
                log.warning("the copies: %s", self.quorum.change.current.describe())
            elif candidate is None or candidate.id != writer.id:
                return
            self._apply_membership()
        self.log.announce()
        self.quorum.report_state()

    def _apply_membership(self) -> None:
        """Start and retire writers after a membership has reached a write quorum. The caller holds the lock."""
        change = self.quorum.change
        if change.current.phase == "settling":
            change.finish_settling()
            self._change_history(change.current)
        members = {location.id: location for location in change.current.layouts(self._root)}
        for writer in self.quorum.writers.values():
            if writer.id not in members:
                writer.retire()
                self.quorum.withdraw(writer)
            elif not writer.started:
                writer.start()
        writers = {copy: writer for copy, writer in self.quorum.writers.items() if copy in members}
        for copy, location in members.items():
            if copy not in writers:
                writers[copy] = self._create_writer(self._locator.copy(location, self._cluster_id, self.disk))
                writers[copy].start()
        self.quorum.health.forget(self.quorum.writers.keys() - members.keys())
        self.quorum.writers = {copy: writers[copy] for copy in members}
        self.quorum.regroup()
        candidate = change.current.other
        if candidate is not None and change.proposed is None and self.quorum.writers[candidate.id].live:
            self._propose(change.current.decide_replacement(on_candidate=True))

    def writers(self) -> Sequence[MemberWriter]:
        return tuple(self.quorum.writers.values())

    # -- called by the copies ------------------------------------------------------------------------------------

    def join(self, writer: MemberWriter, scl: Lsn) -> bool:
        """Make a filled copy live from scl+1 on. Return False if it must catch up further first."""
        with self._lock:
            if self.quorum.fenced:
                raise FencedError(self.quorum.fenced)
            if writer.history is not self.history or not self.log.join(writer.id, scl):
                return False
            writer.live = True
            self.quorum.health.record_rejoin(writer.id, self._runtime.now_s())
            writer.state = "ok"
        self.log.announce()
        self.quorum.changed.notify()
        self.on_history_stored(writer)
        self.quorum.report_state()
        return True
