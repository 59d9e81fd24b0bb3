"""Schedules in which copies share a disk, and therefore a journal: their set-up, faults and checks."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

from aurora_mysql.storage.copies.journal_format import JournalName
from aurora_mysql.storage.copies.local_copy import LocalCopy
from tests.simulation.drives import MediumDisk
from tests.simulation.oracle import Violation

if TYPE_CHECKING:
    from tests.simulation.fault_injector import Director
    from tests.simulation.world import World

#: The disk of each of the six copies.
_ONE_DISK, _DISK_PER_ZONE = (0, 0, 0, 0, 0, 0), (0, 0, 1, 1, 2, 2)
_PLACEMENTS = (_ONE_DISK, _ONE_DISK, _DISK_PER_ZONE, (0, 0, 0, 0, 0, 1), (0, 1, 0, 1, 0, 1))


def share_disks(world: World, *, add_faults: bool) -> None:
    """Put copies on common disks, with journals so small that they are soon reused and some batches don't fit."""
    random = world.random
    devices = _DISK_PER_ZONE if world.network is not None else random.choice(_PLACEMENTS)
    world.note(f"the copies are on the disks {devices}")
    for drive, device in zip(world.drives.all, devices, strict=True):
        drive.device = device
    world.plan.options = replace(
        world.plan.options,
        journal_bytes=random.choice((3072, 8192)),
        journal_round_s=random.choice((0.001, 0.01, 0.2)),
        journal_after_batches=random.choice((0, 0, 2)),
    )
    if add_faults:
        world.plan.faults.update({"burst": 2.0, random.choice(list(SHARED_DISK_FAULTS)): 2.0})
    if world.network is None and "lockstep" in world.plan.faults:
        _favor_lockstep(world)


def _favor_lockstep(world: World) -> None:
    """Make the next fault usually strike during a lockstep, which tiny segments and journals would keep short."""
    world.note("all copies are on one disk")
    for drive in world.drives.all:
        drive.device = 0
    world.plan.options = replace(world.plan.options, segment_bytes=8192, journal_bytes=8192)


def commit_until_lockstep(director: Director) -> None:
    """Commit until the copies are in lockstep, with one journal write for all in flight, or give up after a while."""
    world = director.world
    for _ in range(100):
        volume = world.writers[-1].volume
        if volume and volume.log.journaled_copies == len(_ONE_DISK) and director.random.random() < 0.3:
            return
        if world.credit < 2:
            world.let_commit(1)
        director.kernel.pause(world.plan.sync_s * director.random.random())


def check_acknowledged_is_durable(director: Director) -> None:
    """Check that a power loss now would leave each copy with all that it has acknowledged.

    Recovery relies on this for every single copy, although the other copies would usually hide a violation.
    """
    world = director.world
    volume = world.writers[-1].volume
    if volume is None or director.damaged:
        return
    for writer in volume.writers():
        copy = LocalCopy(writer.copy.layout, None, MediumDisk(world.drives, world.world))
        if not writer.scl or not writer.may_rejoin or not copy.is_complete():
            continue
        scl, _, is_damaged = copy.scan_extent(volume.history)
        first_lsn = max(world.truth.first_lsn, copy.tail_start_lsn())
        scl = min(scl, first_lsn - 1 + len(list(copy.read(volume.history, first_lsn, scl))))
        if scl < min(writer.scl, volume.vdl):
            raise Violation(f"copy {copy.id} acknowledged {writer.scl}, but only {scl} is durable ({is_damaged=})")


def burst(director: Director) -> None:
    """Commit enough to fill a journal, and check the disks meanwhile."""
    for _ in range(director.random.randint(2, 6)):
        director.world.let_commit(3)
        director.kernel.pause(8 * director.world.plan.sync_s * director.random.random() + 1e-3)
        check_acknowledged_is_durable(director)


def cut_power_under_load(director: Director) -> None:
    burst(director)
    director.power()
    if director.random.random() < 0.5:
        _check_readable_without_writer(director)


def _check_readable_without_writer(director: Director) -> None:
    """Check that a copy yields its records to a process that reads before any recovery has scanned it."""
    world = director.world
    for drive in world.active():
        if not director.damaged and world.truth.vdl and not world.unusable(drive):
            scanned, unscanned = (LocalCopy(drive.layout, None, MediumDisk(world.drives, world.world)) for _ in "ab")
            history = scanned.read_history()
            scl = scanned.scan_extent(history)[0]
            if list(unscanned.read(history, scl, scl)) != list(scanned.read(history, scl, scl)):
                raise Violation(f"a reader doesn't find record {scl} in copy {drive.id}")


def fail_copy_under_load(director: Director) -> None:
    """Make one copy fail while it relies on the journal, and let the others go on."""
    burst(director)
    if not director.silent:
        drive = director.random.choice(director.world.active())
        director.world.note(f"drive {drive.id} fails under load")
        drive.offline = True
        burst(director)
        drive.offline = False


def damage_journals(director: Director) -> None:
    """Kill the writers, let the kernel write its cache back, and then corrupt, truncate or delete the journals."""
    burst(director)
    director.kill_all()
    random = director.random
    directories = [drive.directory for drive in director.drives if drive.directory is not None]
    files = [(directory, *file) for directory in directories for file in directory.names.items()]
    for _, _, inode in files:
        inode.sync()
    for directory, name, inode in files:
        # After a power loss or a failed sync, a journal may be all that has a batch.
        if JournalName.parse(name) is None or not inode.cache or not _is_redundant(director):
            continue
        director.world.note(f"{name} is damaged")
        at = random.randrange(len(inode.cache))
        if random.random() < 0.3:
            directory.set(name, None)
        elif random.random() < 0.3:
            del inode.cache[at:], inode.medium[at:]
        else:
            inode.write(random.randbytes(8), at)
            inode.sync()


def _is_redundant(director: Director) -> bool:
    """Return whether no drive has ever dropped unsynced writes."""
    files = (inode for drive in director.drives if drive.directory for inode in drive.directory.names.values())
    return not any(drive.generation for drive in director.drives) and not any(inode.lost_writes for inode in files)


SHARED_DISK_FAULTS: dict[str, Callable[[Director], None]] = {
    "burst": burst,
    "lockstep": check_acknowledged_is_durable,
    "power_under_load": cut_power_under_load,
    "fail_under_load": fail_copy_under_load,
    "damage_journals": damage_journals,
}
