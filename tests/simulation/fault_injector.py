"""Choose and inject the simulation's next fault, within the limits that the volume must tolerate."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from aurora_mysql.storage.copies.journal_format import JournalName
from aurora_mysql.storage.copies.segment import SegmentName
from tests.simulation.drives import Drive, Inode
from tests.simulation.kernel import Process
from tests.simulation.network import MACHINES, NOWHERE
from tests.simulation.shared_disks import SHARED_DISK_FAULTS, commit_until_lockstep

if TYPE_CHECKING:
    from aurora_mysql.storage.volume.volume import Volume
    from tests.simulation.world import World


class Director:
    """Injects faults without exceeding the volume's guarantees.

    Damage (`lose`, `rot`) counts until the copy is repaired: at most two copies, or three with `az_plus_one`. Enough
    copies for a recovery always remain, allowing for copies that other faults have put into refill.

    Bit rot at the end of a log looks like a torn tail, so recovery cannot tell that the copy lacks acknowledged
    records. The quorums tolerate one such copy if recovery can read more than three. All other copies therefore stay
    readable while silent damage exists.
    """

    def __init__(self, world: World) -> None:
        self.world, self.random, self.kernel = world, world.random, world.kernel
        self.drives = world.drives.all
        self.damaged: list[Drive] = []
        self.silent = False

    def step(self) -> None:
        faults = self.world.plan.faults
        (kind,) = self.random.choices(list(faults), list(faults.values()))
        if "lockstep" in faults:
            commit_until_lockstep(self)
        FAULTS[kind](self)
        if self.world.current() is None:
            self.world.start_writer()

    # -- processes ----------------------------------------------------------------------------------------------

    def kill(self) -> None:
        """Kill the newest writer. Its successor starts immediately."""
        writer = self.world.current()
        if writer is not None:
            self.world.kill(writer)

    def kill_all(self) -> None:
        for writer in self.world.writers:
            if writer.process.alive:
                self.world.kill(writer)

    def failover(self) -> None:
        """Start a new writer while the old one keeps running."""
        self.world.start_writer()

    def race(self) -> None:
        """Start several concurrent recoveries."""
        for _ in range(self.random.choice((2, 2, 3))):
            self.world.start_writer()
            self.kernel.pause(self.random.choice((0.0, 1e-4, 1e-3)) * self.random.random())

    def zombie(self) -> None:
        """Suspend the writer, start another, and resume the old one later."""
        writer = self.world.current()
        if writer is None:
            return
        self.world.note(f"stop {writer.process.name}")
        self.kernel.stop(writer.process)
        self.kernel.pause(self.random.choice((0.0, 1e-3)))
        self.world.start_writer()

        def wake() -> None:
            self.kernel.pause(self.random.choice((1e-3, 1e-2, 0.2)) * self.random.random())
            self.world.note(f"resume {writer.process.name}")
            self.kernel.resume(writer.process)

        self.kernel.spawn(self.world.world, wake)

    def sleeper(self) -> None:
        """Suspend a writer while it opens the volume, and resume it long after another has taken over."""
        self.kill_all()
        sleeper = self.world.start_writer()
        self.kernel.pause(self.random.choice((3e-4, 1e-3, 3e-3)) * self.random.random())
        self.world.note(f"stop {sleeper.process.name}")
        self.kernel.stop(sleeper.process)
        self.world.start_writer()
        self.kernel.pause(self.random.choice((5e-3, 5e-2)))
        self.world.note(f"resume {sleeper.process.name}")
        self.kernel.resume(sleeper.process)

    def power(self) -> None:
        """Cut the power: kill all processes and lose unsynced data."""
        self.world.note("power loss")
        for writer in self.world.writers:
            if writer.process.alive:
                self.kernel.kill(writer.process)
        for machine in MACHINES if self.world.network is not None else ():
            self.world.network.restart(machine)
        for drive in self.drives:
            drive.lose_power(self.kernel)

    # -- drives -------------------------------------------------------------------------------------------------

    def _random_drive(self) -> Drive:
        return self.random.choice(self.drives)

    def _later(self, undo: Callable[[], None]) -> None:
        seconds = self.random.choice((1e-3, 1e-2, 0.1, 0.5)) * self.random.random()

        def work() -> None:
            self.kernel.pause(seconds)
            undo()

        self.kernel.spawn(self.world.world, work)

    def restart_drive(self) -> None:
        """Cut one disk's power while the processes keep running."""
        if not self.silent:
            drive = self._random_drive()
            self.world.note(f"drive {drive.id} restarts")
            for affected in self.world.drives.on_same_disk(drive):
                affected.lose_power(self.kernel)

    def slow(self) -> None:
        if self.silent:
            return
        drive, factor = self._random_drive(), self.random.choice((10.0, 100.0, 1000.0))
        self.world.note(f"drive {drive.id} is {factor} times slower")
        self.world.drives.slow_down(drive, factor)
        self._later(lambda: setattr(drive, "latency_factor", 1.0))

    def long_slowdown(self) -> None:
        """Slow a drive under load. Its copy must be excluded, recalled if needed, and readmitted afterwards."""
        writer = self.world.current()
        if writer is None or writer.volume is None or self.silent:
            return
        drive = self.random.choice(self.world.active())
        self.world.note(f"drive {drive.id} is slow for long")
        self.world.drives.slow_down(drive, self.random.choice((100.0, 1000.0)))
        volume, process = writer.volume, writer.process
        for _ in range(60):
            self.world.let_commit(1)
            self.kernel.pause(self.random.choice((1e-3, 1e-2)) * self.random.random())
            if not process.alive or self._is_excluded(volume, drive):
                break
        if process.alive and self._is_excluded(volume, drive):
            self.world.note(f"the copy on drive {drive.id} is left out")
            self.world.let_commit(3)
            if self.random.random() < 0.5:
                others = [other for other in self.world.active() if other is not drive]
                away = self.random.sample(others, self.random.choice((2, 2, 3)))
                self._offline(away)
                self.world.let_commit(3)
                self.kernel.pause(0.2)
                self._wait_for(
                    process,
                    lambda: self._is_recalled_if_needed(volume, drive),
                    "a copy that is needed to be called back",
                )
                for other in away:
                    other.offline = False
        drive.latency_factor = 1.0
        self._wait_for(process, lambda: not self._is_excluded(volume, drive), "a copy that is fast again to come back")

    def _is_excluded(self, volume: Volume, drive: Drive) -> bool:
        return any(w.state == "slow" and w.copy.path == drive.layout.path for w in volume.writers())

    def _is_recalled_if_needed(self, volume: Volume, drive: Drive) -> bool:
        return not self._is_excluded(volume, drive) or volume.membership.can_write(
            [w.id for w in volume.writers() if w.live]
        )

    def _wait_for(self, process: Process, condition: Callable[[], bool], what: str) -> None:
        self.world.until(lambda: not process.alive or condition(), self.kernel.now_s + 30.0, what)

    def full(self) -> None:
        for drive in self.random.sample(self.drives, self.random.choice((1, 1, 2, 3))):
            self.world.note(f"drive {drive.id} is full")
            drive.full = True
            self._later(lambda drive=drive: setattr(drive, "full", False))  # type: ignore[misc]

    def offline(self) -> None:
        """Take one copy, a zone, or a zone and one more copy offline."""
        if self.silent:
            return
        gone = self._zone() if self.random.random() < 0.6 else [self._random_drive()]
        if self.random.random() < 0.5:
            gone = list(dict.fromkeys([*gone, self._random_drive()]))
        self.world.note(f"drives {[drive.id for drive in gone]} are offline")
        for drive in gone:
            drive.offline = True
            self._later(lambda drive=drive: setattr(drive, "offline", False))  # type: ignore[misc]

    def _zone(self) -> list[Drive]:
        zone = self.random.choice(sorted({drive.layout.az for drive in self.drives}))
        return [drive for drive in self.drives if drive.layout.az == zone]

    def cut(self) -> None:
        """Make some copies unreachable for one writer only."""
        writer = self.world.current()
        if writer is None or self.silent:
            return
        for drive in self.random.sample(self.drives, self.random.randint(1, 3)):
            self.world.note(f"{writer.process.name} can't reach drive {drive.id}")
            drive.cut_off.append(writer.process)
            self._later(drive.cut_off.clear)

    def race_apart(self) -> None:
        """Start two recoveries that reach different copies."""
        if self.silent:
            return
        self.kill_all()
        mixed = self.random.sample(self.drives, len(self.drives))
        first, second = self.world.start_writer(), self.world.start_writer()
        for drive in mixed[: self.random.randint(2, 3)]:
            drive.cut_off.append(first.process)
            self._later(drive.cut_off.clear)
        for drive in mixed[-self.random.randint(2, 3) :]:
            drive.cut_off.append(second.process)
            self._later(drive.cut_off.clear)
        self.world.note(f"{first.process.name} and {second.process.name} reach different drives")

    def interrupted_recoveries(self) -> None:
        """Run successive recoveries that reach different copies and are killed partway."""
        if self.silent:
            return
        for _ in range(self.random.randint(2, 4)):
            self.kill_all()
            gone = self.random.sample(self.drives, self.random.choice((2, 3, 3, 4)))
            if self.random.random() < 0.6:  # take the most advanced copies offline
                gone = sorted(self.drives, key=_durable_log_bytes, reverse=True)[: len(gone)]
            self.world.note(f"drives {[drive.id for drive in gone]} are offline for a while")
            for drive in gone:
                drive.offline = True
            self.world.start_writer()
            self.kernel.pause(self.random.choice((1e-3, 4e-3, 2e-2)) * self.random.random())
            if self.random.random() < 0.3:
                self.start_reader()
                self.kernel.pause(1e-3 * self.random.random())
            for drive in gone:
                drive.offline = False

    def errors(self) -> None:
        """Make I/O on some drives fail at random."""
        if self.silent:
            return
        for drive in self.random.sample(self.drives, self.random.choice((1, 2, 6))):
            drive.error_rate = self.random.choice((0.02, 0.2))
            self.world.note(f"drive {drive.id} fails {drive.error_rate:.0%} of its calls")
            self._later(lambda drive=drive: setattr(drive, "error_rate", 0.0))  # type: ignore[misc]

    # -- the network --------------------------------------------------------------------------------------------

    def _for_a_while(self, undo: Callable[[], None]) -> None:
        self._later(undo)
        self.world.let_commit(3)

    def lossy(self) -> None:
        """Break connections. Messages in flight are lost, or arrive after later ones."""
        network = self.world.network
        if network is not None and not self.silent:
            self.world.note("connections break")
            network.break_rate = self.random.choice((0.02, 0.1, 0.3))
            self._for_a_while(lambda: setattr(network, "break_rate", 0.0))
            self.kernel.pause(0.1 * self.random.random())

    def far(self) -> None:
        network = self.world.network
        if network is not None and not self.silent:
            machine = self.random.choice(MACHINES)
            self.world.note(f"{machine} is far away")
            network.delays_s[machine] = self.random.choice((1e-3, 1e-2))
            self._for_a_while(network.delays_s.clear)

    def one_way(self) -> None:
        """Drop a machine's incoming or outgoing traffic."""
        network = self.world.network
        if network is not None and not self.silent:
            machine, deaf = self.random.choice(MACHINES), self.random.random() < 0.5
            self.world.note(f"{machine} is {'deaf' if deaf else 'mute'}")
            network.cuts |= {(machine, other) if not deaf else (other, machine) for other in (*MACHINES, NOWHERE)}
            self._for_a_while(network.cuts.clear)

    def partition(self) -> None:
        """Isolate the writer's machine and start a writer elsewhere, before or after the leases expire."""
        network, writer = self.world.network, self.world.current()
        if network is None or writer is None or self.silent:
            return
        self.kernel.pause(self.random.choice((0.0, 1.0)))
        home = network.home_of(writer.process)
        self.world.note(f"{home} is cut off")
        others = [machine for machine in MACHINES if machine != home]
        network.cuts |= {way for other in others for way in ((home, other), (other, home))}
        network.next_home = self.random.choice(others)
        self.world.start_writer()
        self.world.let_commit(3)
        self.kernel.pause(self.random.choice((0.02, 0.3, 1.0)))
        network.cuts.clear()

    def restart_service(self) -> None:
        network = self.world.network
        if network is not None and not self.silent:
            machine = self.random.choice(MACHINES)
            self.world.note(f"the service of {machine} restarts")
            network.restart(machine)

    # -- damage -------------------------------------------------------------------------------------------------

    def _may_damage(self, drive: Drive, limit: int) -> bool:
        active = self.world.active()
        self.damaged = [other for other in self.damaged if other in active and not self.world.is_complete(other)]
        if not self.damaged:
            self.silent = False
        return not self.silent and drive in active and (drive in self.damaged or len(self.damaged) < limit)

    def lose(self, limit: int = 2) -> None:
        """Delete a copy's directory. Open files stay usable."""
        drive = self._random_drive()
        if self._may_damage(drive, limit) and self.world.is_recoverable([drive]):
            self.world.note(f"copy {drive.id} is lost")
            drive.lose()
            self.damaged.append(drive)

    def az_plus_one(self) -> None:
        """Delete a zone's copies and one more at the same time."""
        active = self.world.active()
        if not self._may_damage(self.random.choice(active), 1) or self.damaged:
            return
        gone = [drive for drive in self._zone() if drive in active]
        gone.append(self.random.choice([drive for drive in active if drive not in gone]))
        if not self.world.is_recoverable(gone):
            return
        self.world.note(f"copies {[drive.id for drive in gone]} are lost")
        for drive in gone:
            drive.lose()
            self.damaged.append(drive)

    def rot(self) -> None:
        """Flip a bit, on disk and in the page cache."""
        drive = self._random_drive()
        if not self._may_damage(drive, 1) or self.damaged or drive.directory is None:
            return
        if not self.world.is_recoverable([drive]):
            return
        if any(d.offline or d.cut_off or d.error_rate or d.latency_factor != 1.0 for d in self.drives):
            return
        if self.world.network is not None and not self.world.network.is_healthy:
            return
        # Choose among durable names: also losing the file in a power loss would be more damage than one bit.
        # A journal belongs to several copies, so shared_disks.py damages those.
        lasting = [file for file in drive.directory.durable_files() if JournalName.parse(file[0]) is None]
        if not lasting:
            return
        name, inode = self.random.choice(lasting)
        used = len(inode.medium.rstrip(b"\0"))
        if not used:
            return
        at, bit = self._choose_offset(name, inode, used), 1 << self.random.randrange(8)
        for data in (inode.medium, inode.cache):
            if at < len(data):
                data[at] ^= bit
        self.world.note(f"copy {drive.id}: a bit of {name} rots at {at}")
        self.damaged.append(drive)
        self.silent = True

    def _choose_offset(self, name: str, inode: Inode, used: int) -> int:
        if SegmentName.parse(name) is not None and self.random.random() < 0.5:
            return self.random.randrange(max(0, used - 80), used)  # the last batch
        return self.random.randrange(used)

    # -- membership changes -------------------------------------------------------------------------------------

    def replace(self) -> None:
        """Replace a copy with one on a new drive, under load."""
        writer = self.world.current()
        if writer is None or writer.volume is None or len(self.drives) >= 12:
            return
        leaving = self.random.choice(writer.volume.membership.copies).id
        self.world.replace(writer, writer.volume, leaving)

    def cancel(self) -> None:
        """Cancel the replacement of a copy."""
        writer = self.world.current()
        if writer is not None and writer.volume is not None:
            self.world.cancel(writer, writer.volume)

    def handover(self) -> None:
        """Replace a copy while some copies are offline, then recover from only those copies."""
        if self.silent:
            return
        writer = self.world.current()
        if writer is None or writer.volume is None or len(self.drives) >= 12:
            return
        leaving = self.random.choice(writer.volume.membership.copies)
        active = self.world.active()
        apart = self.random.sample(active, 3)
        if self.random.random() < 0.7:
            gone = [drive for drive in active if drive.layout.id == leaving.id]
            apart = gone + self.random.sample([drive for drive in active if drive not in gone], 2)
        early = self.random.random() < 0.3
        if early:
            self._offline(apart)
        self.world.replace(writer, writer.volume, leaving.id)
        self.kernel.pause(self.random.choice((5e-4, 3e-3, 2e-2)) * self.random.random())
        if self.random.random() < 0.2:
            self.cancel()
        if not early:
            self._offline(apart)
        self.world.let_commit(3)
        self.kernel.pause(self.random.choice((1e-3, 5e-3, 2e-2)) * self.random.random())
        self.kill_all()
        for drive in apart:
            drive.offline = False
        others = [drive for drive in self.world.active() if drive not in apart]
        self._offline(others)
        self.world.start_writer()
        self.world.let_commit(2)
        self.kernel.pause(self.random.choice((3e-3, 1e-2, 5e-2)) * self.random.random())
        for drive in others:
            drive.offline = False

    def _offline(self, drives: Sequence[Drive]) -> None:
        self.world.note(f"drives {[drive.id for drive in drives]} are offline for a while")
        for drive in drives:
            drive.offline = True

    def stale_refill(self) -> None:
        """Let a superseded writer resume and refill a lost copy, then recover from copies that missed its successor."""
        writer = self.world.current()
        active = self.world.active()
        if writer is None or writer.volume is None or not self._may_damage(self.random.choice(active), 1):
            return
        if self.damaged or self.silent:
            return
        away = self.random.sample(active, 2)
        lost = self.random.choice([drive for drive in active if drive not in away])
        idle = self.random.random() < 0.5
        if idle:
            # The idle writer keeps retrying that copy, and has no write that would reveal its successor.
            lost.cut_off.append(writer.process)
            self.kernel.pause(1e-2)
            self.world.credit = 0
            self.kernel.pause(0.4)
        self._offline(away)
        self.world.note(f"stop {writer.process.name}")
        self.kernel.stop(writer.process)
        self.world.start_writer()
        self.world.let_commit(3)
        self.kernel.pause((0.08 if idle else 0.02) * self.random.random())
        lost.cut_off.clear()
        if idle:
            self.world.credit = 0
        if self.world.is_recoverable([lost]):
            self.world.note(f"copy {lost.id} is lost")
            lost.lose()
            self.damaged.append(lost)
        for drive in away:
            drive.offline = False
        if self.random.random() < 0.5:
            self.world.kill(next(w for w in reversed(self.world.writers)))
        self.world.note(f"resume {writer.process.name}")
        self.kernel.resume(writer.process)
        self.kernel.pause(self.random.choice((3e-3, 2e-2, 0.1)) * self.random.random())
        self.kill_all()
        gone = [drive for drive in active if drive not in away and drive is not lost]
        self._offline(gone)
        self.world.start_writer()
        self.kernel.pause(2e-2 * self.random.random())
        for drive in gone:
            drive.offline = False

    # -- housekeeping -------------------------------------------------------------------------------------------

    def collect(self) -> None:
        """Drop the redo below a checkpoint."""
        writer = self.world.current()
        if writer is None or writer.volume is None or self.world.truth.vdl < 3:
            return
        volume, below = writer.volume, self.random.randint(1, self.world.truth.vdl)
        while below > 1 and not self.world.truth.log[below - 1][1]:
            below -= 1
        self.world.note(f"collect below {below}")
        self.world.truth.first_lsn = max(self.world.truth.first_lsn, below)
        self.kernel.spawn(writer.process, lambda: volume.collect(below))

    def shorten(self) -> None:
        """Declare a checkpoint durable, so that tail copies drop the redo that it covers."""
        writer = self.world.current()
        if writer is None or writer.volume is None:
            return
        self.world.let_commit(6)
        self.kernel.pause(self.random.choice((2e-3, 2e-2)))
        volume, truth = writer.volume, self.world.truth
        if not writer.process.alive or truth.vdl < 3:
            return
        at = truth.vdl - self.random.choice((0, 0, self.random.randrange(truth.vdl)))
        while at > 1 and not truth.log[at][1]:
            at -= 1
        self.world.note(f"a checkpoint at {at}")
        truth.checkpoint_lsn = max(truth.checkpoint_lsn, at)
        self.kernel.spawn(writer.process, lambda: volume.collect(truth.first_lsn, at + 1))

    def start_reader(self) -> None:
        self.world.start_reader()


def _durable_log_bytes(drive: Drive) -> int:
    """Return the number of log bytes that are durable on the drive."""
    inodes = drive.directory.medium if drive.directory is not None else {}
    return sum(len(inode.medium.rstrip(b"\0")) for name, inode in inodes.items() if SegmentName.parse(name))


FAULTS: dict[str, Callable[[Director], None]] = {
    "kill": Director.kill,
    "failover": Director.failover,
    "race": Director.race,
    "race_apart": Director.race_apart,
    "relay": Director.interrupted_recoveries,
    "zombie": Director.zombie,
    "sleeper": Director.sleeper,
    "power": Director.power,
    "restart_drive": Director.restart_drive,
    "slow": Director.slow,
    "drag": Director.long_slowdown,
    "full": Director.full,
    "offline": Director.offline,
    "cut": Director.cut,
    "errors": Director.errors,
    "lose": Director.lose,
    "az_plus_one": Director.az_plus_one,
    "rot": Director.rot,
    "replace": Director.replace,
    "cancel": Director.cancel,
    "handover": Director.handover,
    "revenant": Director.stale_refill,
    "collect": Director.collect,
    "look": Director.start_reader,
    "shorten": Director.shorten,
    "lossy": Director.lossy,
    "far": Director.far,
    "one_way": Director.one_way,
    "partition": Director.partition,
    "restart_service": Director.restart_service,
    **SHARED_DISK_FAULTS,
}

#: Faults that need each zone to be a separate machine.
NETWORK_FAULTS = ("lossy", "far", "one_way", "partition", "restart_service")
#: Faults that are excluded from the random draw, so that known seeds keep their schedules.
NOT_DRAWN = ("drag", "shorten", *NETWORK_FAULTS, *SHARED_DISK_FAULTS)
