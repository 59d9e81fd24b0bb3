"""Run one seeded schedule, in which writers come and go on six simulated drives while faults are injected.

The writers run the production Volume. Disks, threads, clocks and clients are simulated. Faults stay within the volume's
guarantees (see `Director`): at most two damaged copies at a time, or three for AZ+1.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field, replace
from pathlib import Path
from random import Random

from aurora_mysql.encryption.redo_cipher import PLAIN_REDO, EncryptedRedo, RedoCipher
from aurora_mysql.encryption.root_key import KEY_BYTES, RootKey
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.copies.local_copy import LocalCopy, create_volume
from aurora_mysql.storage.copies.spilled_records import SpilledRecords
from aurora_mysql.storage.quorum.copy_health import SlowCopyPolicy
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import CopyLayout, Record, VolumeOptions, VolumeState
from aurora_mysql.storage.quorum.membership import Membership
from aurora_mysql.storage.volume.lease import WriterLease
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.storage.volume.volume import Volume
from tests.simulation.drives import Drive, Drives, MediumDisk
from tests.simulation.fault_injector import FAULTS, NETWORK_FAULTS, NOT_DRAWN, Director
from tests.simulation.kernel import Actor, Kernel, Process, SimRuntime
from tests.simulation.network import Network
from tests.simulation.oracle import Claim, Truth, Violation
from tests.simulation.shared_disks import SHARED_DISK_FAULTS, share_disks

CLUSTER_ID = "simulated"
HEAL_S = 40.0  # virtual
#: From this seed on, each zone is a separate machine.
FIRST_NETWORK_SEED = 1_000_000_000


def layout(*, apart: bool = False) -> list[CopyLayout]:
    """Return the six-copy layout. With `apart`, each zone is a machine of the same name."""
    zones = enumerate((f"az-{letter}" for letter in "aabbcc"), 1)
    return [CopyLayout(n, zone, Path(f"/sim/{n}/copy"), zone if apart else "") for n, zone in zones]


@dataclass
class Plan:
    """A schedule's parameters, drawn from the seed so that schedules vary widely."""

    steps: int
    faults: dict[str, float]
    commit_gap_s: float
    commits_per_step: int
    options: VolumeOptions
    sync_s: float
    switch_rate: float

    @classmethod
    def draw(cls, random: Random, only: tuple[str, ...] = ()) -> Plan:
        kinds = list(only) or [kind for kind in FAULTS if kind not in NOT_DRAWN]
        chosen = kinds if only else random.sample(kinds, random.randint(2, min(7, len(kinds))))
        return cls(
            steps=random.randint(2, 8),
            faults={kind: random.choice((1.0, 1.0, 3.0)) for kind in chosen},
            commit_gap_s=random.choice((2e-4, 1e-3, 5e-3)),
            commits_per_step=random.choice((1, 3, 6)),
            options=VolumeOptions(
                segment_bytes=random.choice((1024, 2048, 8192)),
                batch_bytes=random.choice((64, 300, 4096)),
                max_queued_bytes=4000,
                copy_queue_batches=random.choice((2, 4, 64)),
                copy_queue_bytes=random.choice((400, 8000)),
                retry_interval_s=0.02,
                watch_interval_s=0.3,
                scrub_interval_s=random.choice((0.05, 5.0)),
                scrub_bytes_per_s=4 << 20,
                journal_bytes=0,  # see `share_disks`
                slow=SlowCopyPolicy(after_s=0.01, ratio=10.0, floor_s=0.002),
            ),
            sync_s=random.choice((1e-4, 1e-3)),
            switch_rate=random.choice((0.1, 0.5, 0.9)),
        )


@dataclass(eq=False)
class Writer:
    """A process that opens the volume and commits."""

    process: Process
    volume: Volume | None = None
    epoch: int = 0
    announced: int = 0
    sent: dict[int, tuple[bytes, bool]] = field(default_factory=dict)


class SimLocationHints:
    """Simulated location hints. Writes are durable immediately but may fail, and reads may include stale locations."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._known: tuple[CopyLayout, ...] = ()
        self._before: tuple[CopyLayout, ...] = ()

    def load(self) -> tuple[CopyLayout, ...]:
        return (*self._known, *self._before) if self._world.random.random() < 0.5 else self._known

    def save(self, locations: Iterable[CopyLayout]) -> None:
        kernel = self._world.kernel
        kernel.pause(1e-4 * kernel.random.random())
        if kernel.random.random() < 0.05:
            raise StorageError("the places can't be noted")
        self._before, self._known = self._known, tuple(locations)
        kernel.pause(1e-4 * kernel.random.random())


class World:
    def __init__(self, seed: int, *, only: tuple[str, ...] = ()) -> None:
        self.seed = seed
        self.kernel = Kernel(seed)
        self.random = self.kernel.random
        self.plan = Plan.draw(self.random, only)
        apart = bool(set(only) & set(NETWORK_FAULTS)) or seed >= FIRST_NETWORK_SEED
        self.layout = layout(apart=apart)
        self.drives = Drives(self.kernel, self.layout)
        self.drives.sync_s, self.drives.switch_rate = self.plan.sync_s, self.plan.switch_rate
        self.whereabouts = SimLocationHints(self)
        self.truth = Truth()
        self.world = self.kernel.process("world")
        self.writers: list[Writer] = []
        self.number = self.answering_epoch = 0
        self.credit = 0  # commits that clients may still make
        self.clients: deque[Actor] = deque()
        self.events: list[str] = []
        #: None: all copies are on the writers' machine.
        self.network = Network(self.kernel, self.drives) if apart else None
        if apart and not only:
            self.plan.faults.update(dict.fromkeys(self.random.sample(NETWORK_FAULTS, 3), 2.0))
        # Not drawn, so that the other seeds' schedules stay as they are.
        self.cipher: RedoCipher = PLAIN_REDO
        if seed % 4 == 3:
            self.cipher = EncryptedRedo(RootKey("root", seed.to_bytes(KEY_BYTES, "big")), CLUSTER_ID)
        #: Commits of several records are read on demand, as from a temporary file.
        self.spills = seed % 11 < 4 and not only
        if seed % 5 == 2 and not only:
            self.plan.faults["drag"] = 1.0
        if seed % 3 == 1 and not only:
            self.plan.faults["shorten"] = 4.0
        #: Some copies may have only the end of the log.
        self.tails = "shorten" in self.plan.faults
        if self.tails:
            self.plan.options = replace(self.plan.options, segment_bytes=1024)
        if "drag" in self.plan.faults and seed % 3:  # with short queues, a slow copy is refilled before it is detected
            self.plan.options = replace(self.plan.options, copy_queue_batches=64, copy_queue_bytes=8000)
        if set(only) & set(SHARED_DISK_FAULTS) or (seed % 7 < 3 and not only):
            share_disks(self, add_faults=not only)

    def note(self, text: str) -> None:
        self.events.append(f"{self.kernel.now_s:10.4f} {text}")

    def run(self) -> None:
        """Run the schedule. Raises Violation, Deadlock, or any exception from the production code."""
        disabled = logging.root.manager.disable
        logging.disable(logging.CRITICAL)
        try:
            self.kernel.run(self.world, self._main)
        finally:
            logging.disable(disabled)

    def _main(self) -> None:
        self.drives.switch_rate, rate = 0.0, self.drives.switch_rate
        create_volume("/sim", self.layout, CLUSTER_ID, disk=self.drives.view(self.world))
        self.drives.switch_rate = rate
        if self.network is not None:
            self.network.start()
        director = Director(self)
        self.start_writer()
        for _ in range(self.plan.steps):
            self.let_commit(self.plan.commits_per_step)
            self.kernel.pause(self.random.choice((2e-4, 2e-3, 2e-2, 0.3)) * self.random.random())
            director.step()
        self.kernel.pause(self.random.random() * 0.02)
        self._finish()

    def let_commit(self, number: int) -> None:
        self.credit += number
        while self.clients:
            self.kernel.wake(self.clients.popleft())

    # -- writers ------------------------------------------------------------------------------------------------

    def start_writer(self) -> Writer:
        self.number += 1
        writer = Writer(self.kernel.process(f"writer-{self.number}"))
        self.writers.append(writer)
        self.note(f"start {writer.process.name}")
        self.kernel.spawn(writer.process, lambda: self._write(writer))
        return writer

    def current(self) -> Writer | None:
        """Return the newest live writer."""
        return next((w for w in reversed(self.writers) if w.process.alive), None)

    def kill(self, writer: Writer) -> None:
        self.note(f"kill {writer.process.name}")
        self.kernel.kill(writer.process)

    def _write(self, writer: Writer) -> None:
        name = writer.process.name
        runtime = SimRuntime(writer.process)
        reach = None if self.network is None else self.network.reach(writer.process)
        try:
            volume = Volume.open_for_writing(
                "/sim",
                self.layout,
                CLUSTER_ID,
                on_vdl=lambda vdl: self._announced(writer, vdl),
                on_state=lambda state: self._state(writer, state),
                options=self._options(),
                disk=self.drives.view(writer.process),
                runtime=runtime,
                cipher=self.cipher,
                location_hints=self.whereabouts,
                locator=reach,
            )
        except StorageError as error:
            self.note(f"{name} can't open: {error}")
            self.kernel.kill(writer.process)
            return
        if reach is not None and "partition" in self.plan.faults:  # it doubles the steps of a schedule
            self.kernel.spawn(
                writer.process, lambda: self._answer_reads(writer, volume, WriterLease(volume, reach, runtime))
            )
        vdl = volume.vdl
        self.note(f"{name} opened epoch {volume.epoch} at {vdl}")
        self.truth.opened(name, volume.epoch, vdl)
        self.truth.members(name, volume.epoch, volume.membership)
        next_lsn = self.truth.first_lsn
        while next_lsn <= vdl:
            for record in volume.read(next_lsn, vdl):
                self.truth.recovered(name, record)
                next_lsn = record.lsn + 1
            if next_lsn <= vdl:
                self.kernel.pause(0.01)
        self.truth.vdl = max(self.truth.vdl, vdl)
        writer.announced, writer.epoch, writer.volume = vdl, volume.epoch, volume
        self._commit_for_ever(writer, volume)

    def _answer_reads(self, writer: Writer, volume: Volume, tenure: WriterLease) -> None:
        """Check that no earlier writer holds a valid lease once this one may answer clients."""
        while not tenure.wait_for_earlier_leases(1.0):
            pass
        self.note(f"{writer.process.name} answers")
        self.answering_epoch = max(self.answering_epoch, volume.epoch)
        while True:
            if tenure.is_valid() and volume.epoch < self.answering_epoch:
                raise Violation(f"{writer.process.name} answers a read after epoch {self.answering_epoch} has begun")
            self.kernel.pause(0.1 * self.random.random())

    def _options(self) -> VolumeOptions:
        """Return the next writer's options, with tail copies randomly on or off."""
        if not self.tails:
            return self.plan.options
        return replace(self.plan.options, tail_copies=self.random.random() < 0.8)

    def _commit_for_ever(self, writer: Writer, volume: Volume) -> None:
        name, commit, lsn = writer.process.name.encode(), 0, volume.vdl
        while True:
            self.kernel.pause(self.plan.commit_gap_s * self.random.random())
            while not self.credit:
                self.kernel.block(self.clients)
            self.credit -= 1
            commit += 1
            parts = self.random.choice((1, 1, 1, 2, 3))
            payloads = [
                b"%b/%d/%d/%d/" % (name, commit, part, parts) + bytes(self.random.choice((0, 0, 60, 200)))
                for part in range(parts)
            ]
            # Record the payloads first, since the acknowledgement may arrive before append returns.
            for part, payload in enumerate(payloads):
                writer.sent[lsn + 1 + part] = (payload, part == parts - 1)
            spilled = SpilledRecords(list(map(len, payloads)), payloads.__getitem__)
            try:
                reached = volume.append(spilled if self.spills and parts > 1 else payloads)
            except StorageError:
                for part in range(parts):
                    del writer.sent[lsn + 1 + part]
                continue
            if reached != lsn + parts:
                raise Violation(f"{name!r} was given LSN {reached}, not {lsn + parts}")
            lsn = reached

    def _announced(self, writer: Writer, vdl: int) -> None:
        if vdl <= writer.announced:
            raise Violation(f"{writer.process.name} announces {vdl} after {writer.announced}")
        assert writer.volume is not None, "announced before it was opened"
        records = [(lsn, writer.sent[lsn]) for lsn in range(writer.announced + 1, vdl + 1)]
        self.truth.announce(writer.process.name, writer.epoch, vdl, records)
        writer.announced = vdl
        self.truth.members(writer.process.name, writer.epoch, writer.volume.membership)

    def _state(self, writer: Writer, state: VolumeState) -> None:
        if state.fenced:
            self.note(f"{writer.process.name} is fenced: {state.reason}")

            def end() -> None:
                self.kernel.pause(self.random.random() * 0.01)
                self.kernel.kill(writer.process)

            self.kernel.spawn(writer.process, end)

    # -- readers ------------------------------------------------------------------------------------------------

    def start_reader(self) -> None:
        """Start a reader process. Everything that it sees as durable must stay durable."""
        process = self.kernel.process("reader")
        known_vdl = self.truth.vdl if self.random.random() < 0.5 else None  # as from the writer's redo stream
        if self.random.random() < 0.7:
            for drive in self.random.sample(self.drives.all, self.random.randint(2, 5)):
                drive.cut_off.append(process)

        def work() -> None:
            reach = None if self.network is None else self.network.reach(process)
            reader = VolumeReader(
                "/sim", self.layout, CLUSTER_ID, self.drives.view(process), self.cipher, self.whereabouts, reach
            )
            try:
                vdl = reader.last_known_vdl() if known_vdl is None else known_vdl
                records = tuple(reader.read(reader.first_lsn(), vdl))
            except StorageError:
                return
            self.note(f"the reader sees {vdl}")
            self.truth.claim(Claim("the reader", vdl, records))

        self.kernel.spawn(process, work)

    # -- membership changes -------------------------------------------------------------------------------------

    def replace(self, writer: Writer, volume: Volume, leaving: int) -> None:
        """Have a copy replaced by one on a new drive."""
        az = next(place.az for place in volume.membership.copies if place.id == leaving)
        number = len(self.drives.all) + 1
        place = CopyLayout(volume.membership.next_id, az, Path(f"/sim/{number}/copy"), az if self.network else "")
        drive = self.drives.add(place)
        if self.plan.options.journal_bytes and self.random.random() < 0.5:
            drive.device = next(other.device for other in self.drives.all if other.layout.az == az)

        def work() -> None:
            try:
                copy = volume.replace_copy(leaving, place.path)
                self.note(f"{writer.process.name} replaces copy {leaving} by {copy} on drive {number}")
            except StorageError as error:
                self.note(f"{writer.process.name} can't replace copy {leaving}: {error}")

        self.kernel.spawn(writer.process, work)

    def cancel(self, writer: Writer, volume: Volume) -> None:
        def work() -> None:
            try:
                self.note(f"{writer.process.name} keeps copy {volume.cancel_replacement()}")
            except StorageError as error:
                self.note(f"{writer.process.name} can't cancel: {error}")

        self.kernel.spawn(writer.process, work)

    def memberships(self) -> list[Membership]:
        """Return every membership that may be in force: the newest on any drive, and those of live writers."""
        initial = Membership.initial(self.layout, Path("/sim"))
        newest: EpochHistory | None = None
        for drive in self.drives.all:
            copy = LocalCopy(drive.layout, CLUSTER_ID, MediumDisk(self.drives, self.world))
            try:
                history = copy.read_history()
            except (StorageError, OSError):
                continue
            if newest is None or history.version > newest.version:
                newest = history
        found = [initial if newest is None or newest.membership is None else newest.membership]
        for writer in self.writers:
            if writer.process.alive and writer.volume is not None:
                change = writer.volume.quorum.change
                found += [change.current, change.newest]
        return found

    def active(self) -> list[Drive]:
        """Return the drives of all copies that may be members."""
        paths = {str(place.path) for m in self.memberships() for place in m.layouts(Path("/sim"))}
        return [drive for drive in self.drives.all if str(drive.layout.path) in paths]

    def is_complete(self, drive: Drive) -> bool:
        """Return True if the copy on `drive` durably has every acknowledged record."""
        return not self.missing(drive)

    def is_recoverable(self, lost: Collection[Drive]) -> bool:
        """Return True if recovery is possible without the drives `lost`. A copy in refill counts as lost."""
        drives = [drive for drive in self.drives.all if drive not in lost and not self.unusable(drive)]
        left = {drive.layout.id for drive in drives}
        if self.tails and all(self.missing(drive, past=True) for drive in drives):
            return False
        return all(membership.can_read(left) for membership in self.memberships())

    def unusable(self, drive: Drive) -> str:
        """Return why recovery cannot use the copy on `drive`, or "" if it can, even with records missing."""
        if drive.directory is None or not drive.directory_durable:
            return "it isn't there"
        copy = LocalCopy(drive.layout, CLUSTER_ID, MediumDisk(self.drives, self.world))
        try:
            copy.check_identity()
            copy.read_fence()
            history = copy.read_history()
            if not copy.is_complete():
                return "it is being refilled"
            return "it is damaged" if copy.scan_extent(history)[2] else ""
        except (StorageError, OSError) as error:
            return str(error)

    def missing(self, drive: Drive, *, past: bool = False) -> str:
        """Describe what the copy lacks, or return "". With `past`, a tail copy must have the older redo too."""
        if reason := self.unusable(drive):
            return reason
        copy = LocalCopy(drive.layout, CLUSTER_ID, MediumDisk(self.drives, self.world))
        first_lsn = self.truth.first_lsn
        try:
            if self.tails and not past:
                first_lsn = max(first_lsn, copy.tail_start_lsn())
                if first_lsn > max(self.truth.first_lsn, self.truth.checkpoint_lsn + 1):
                    return f"it gave up all below {first_lsn}, which no checkpoint has"
            records = list(copy.read(copy.read_history(), first_lsn, self.truth.vdl))
        except (StorageError, OSError) as error:
            return str(error)
        for lsn, record in enumerate(records, first_lsn):
            if record.lsn != lsn or self.truth.log.get(lsn) != (self._plain(record), record.cpl):
                return f"record {lsn} is wrong"
        end = first_lsn + len(records) - 1
        return "" if end >= self.truth.vdl else f"record {end + 1} of {self.truth.vdl} is missing"

    def _plain(self, record: Record) -> bytes:
        return self.cipher.decrypt(record.lsn, record.epoch, record.cpl, record.payload)

    # -- the end ------------------------------------------------------------------------------------------------

    def _finish(self) -> None:
        """Clear all faults. A final writer must then open the volume, commit, and repair all copies."""
        self.note("everything heals")
        for drive in self.drives.all:
            drive.heal()
        if self.network is not None:
            self.network.heal()
        for writer in self.writers:
            if writer.process.alive:
                self.kernel.kill(writer.process)
        deadline_s = self.kernel.now_s + HEAL_S
        last = self.start_writer()
        self.until(lambda: last.volume is not None or not last.process.alive, deadline_s, "a last writer to open")
        if last.volume is None:
            last = self.start_writer()  # an earlier writer may have interfered with the first try
            self.until(lambda: last.volume is not None, deadline_s, "a last writer to open")
        self.credit = 0
        began = last.announced
        self.let_commit(1)
        self.until(lambda: last.announced > began, deadline_s, "a last commit")
        volume = last.volume
        assert volume is not None

        def healed() -> bool:
            return volume.membership.phase == "stable" and all(w.state == "ok" for w in volume.quorum.writers.values())

        self.until(healed, deadline_s, "all copies to be ok")
        self.until(lambda: self._settled(last), deadline_s, "the queues to empty")
        members = [self.drives.by_path[str(place.path)] for place in volume.membership.layouts(Path("/sim"))]
        self.until(lambda: all(map(self.is_complete, members)), deadline_s, "all copies to be whole")
        if self.random.random() < 0.5:
            self.kernel.kill(last.process)
            for drive in self.drives.all:
                drive.lose_power(self.kernel)
        for drive in members:
            lack = self.missing(drive)
            if lack:
                raise Violation(f"copy {drive.id} calls itself ok, but {lack}")
        reader = VolumeReader(
            "/sim", self.layout, CLUSTER_ID, self.drives.view(self.world), self.cipher, self.whereabouts
        )
        self.truth.check_log(list(reader.read(self.truth.first_lsn, self.truth.vdl)))

    def _settled(self, writer: Writer) -> bool:
        volume = writer.volume
        assert volume is not None
        return all(w.state == "ok" and w.scl == volume.vdl == max(writer.sent) for w in volume.quorum.writers.values())

    def until(self, condition: Callable[[], bool], deadline_s: float, what: str) -> None:
        while not condition():
            if self.kernel.now_s > deadline_s:
                for drive in self.drives.all:
                    self.note(f"copy {drive.id}: {self.missing(drive) or 'whole'}")
                raise Violation(f"still waiting for {what}")
            self.kernel.pause(0.05)
