"""`aurora-mysql machine recover`: turn the data of one surviving machine into a cluster of that machine alone.

The lost machines have a write quorum among themselves, and nothing done here can fence their copies. Two things keep
them from becoming a second writer of this cluster:

- The recovered cluster has a new cluster id, so their copies, their terms in etcd and their health checks don't match.
  A primary region also leaves its global database, whose id the health checks and the binary log would keep.
- Its roster is of a later generation and omits them, so they stop permanently when they reach this machine.

The new volume is built beside the old one. A journal file commits the switch; :func:`finish_recovery` is idempotent.
"""

from __future__ import annotations

import asyncio
import dataclasses
import json
import shutil
from dataclasses import dataclass

from aurora_mysql.backup.new_cluster import create_from_checkpoint
from aurora_mysql.backup.progress import Progress
from aurora_mysql.backup.salvage import Salvage, SalvagedState
from aurora_mysql.backup.times import format_instant
from aurora_mysql.cluster.fleet.tunnels import peer_fingerprint
from aurora_mysql.cluster.state import staged_volume
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.earlier_backups import record_earlier_backups
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError, ConfigError
from aurora_mysql.network.addresses import resolve_async
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.region_map import RegionMap
from aurora_mysql.network.roster import ZONES, Machine, Roster
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.location import ChunkLocation
from aurora_mysql.storage.checkpoints.origin import Origin
from aurora_mysql.storage.checkpoints.redo_archive import RedoArchive
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.quorum.layout import CopyLayout, default_layout
from aurora_mysql.storage.remote.locator import get_locator
from aurora_mysql.storage.volume.location_hints import LocationHintFiles
from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import sync_directory, write_durably

_JOURNAL = "recovery.json"
_PROBE_TIMEOUT_S = 3.0
INTERRUPTED = "a forced recovery was interrupted: repeat `aurora-mysql machine recover --accept-data-loss`"


class NotNeededError(ConfigError):
    """The cluster can get a writer without a forced recovery."""


@dataclass(frozen=True, slots=True)
class RecoveryPlan:
    """The data that a recovery would keep and lose. `dropped` are the names of all other machines.

    `secondaries` are the regions that follow this one.
    """

    salvage: Salvage
    state: SalvagedState
    dropped: list[str]
    kept_snapshots: list[Checkpoint]
    lost_snapshots: list[str]
    object_store: str
    secondaries: list[str]

    def describe(self, *, is_managed: bool) -> list[str]:
        """Return the lines that the operator reads before confirming. `is_managed` marks a cluster of the API."""
        when = format_instant(self.state.time_us)
        holder = "this machine" if self.state.archive is None else "the bucket"
        lines = [
            f"{holder} has the data up to LSN {self.state.lsn}, committed {when}",
            f"may be lost: every commit after {when}, even if it was acknowledged; only the other machines can tell",
            "lost: restore and backtrack to times before the recovery",
        ]
        if self.lost_snapshots:
            lines.append(f"lost: snapshots that are incomplete here: {', '.join(self.lost_snapshots)}")
        if self.kept_snapshots:
            lines.append(f"kept: snapshots {', '.join(snapshot.name for snapshot in self.kept_snapshots)}")
        if self.object_store and is_managed:
            lines.append(
                f"checkpoints move from {self.object_store}, which stays as it is, to this machine, and then to a new"
                " path below [manager] cluster_backups"
            )
        elif self.object_store:
            lines.append(
                f"checkpoints move from {self.object_store} to this machine: remove [chunk_store] afterwards, or with"
                " [machines] peers, set its url to a new path"
            )
        if self.secondaries:
            lines.append(
                f"no longer following, and to be rebuilt: region {', '.join(self.secondaries)}. It may have more"
                " commits, which `aurora-mysql region promote` there would keep instead of this recovery"
            )
        lines.append(f"removed from the cluster, which gets a new id: {', '.join(self.dropped)}")
        return lines


def check_needed(directory: DataDir) -> None:
    """Raise NotNeededError if most zones are on this machine and on those that answer, or else ConfigError."""
    node_dir = NodeDirectory(directory.root)
    if not node_dir.exists:
        raise ConfigError("this cluster has one machine; a forced recovery is for the survivor of several")
    node_dir.check_member()
    alive = [machine.name for machine in list_reachable(node_dir)]
    if node_dir.roster.is_majority(alive):
        raise NotNeededError(
            f"no forced recovery is needed: most zones are on {', '.join(alive)}. Keep the cluster running on"
            " those machines, and replace or remove any machine that is lost. If one of them has lost its data too,"
            " stop it first"
        )


def plan_recovery(directory: DataDir, root: RootKey | None) -> RecoveryPlan:
    """Find out what this machine can recover, after :func:`check_needed`. Changes nothing.

    Raises:
        ConfigError: a recovery is not possible on this machine.
        StorageError: the data here is not enough.
    """
    node_dir, state = NodeDirectory(directory.root), directory.load()
    roster = node_dir.roster
    others = [machine for machine in roster.machines if machine.name != node_dir.name]
    zones = [zone for zone in ZONES if roster.zone_owner(zone).name == node_dir.name]
    if not zones:
        keepers = ", ".join(machine.name for machine in roster.zone_owners())
        raise ConfigError(f"{node_dir.name} keeps no copies: recover on one of {keepers}")
    volume = directory.root / "volume"
    bucket = ChunkLocation(state.medium, volume) if state.medium.url else None
    salvage = Salvage(
        _local_copies(directory),
        [LocalBlobStore(volume / zone) for zone in zones] if bucket is None else list(bucket),
        state.cluster_id,
        root,
        archive=None if bucket is None else RedoArchive(bucket, state.cluster_id, root),
        find_origin=Origin(volume).find_store,
    )
    snapshots = salvage.snapshots()
    kept = [snapshot for snapshot in snapshots if salvage.is_intact(snapshot)]
    lost = [snapshot.name for snapshot in snapshots if snapshot not in kept]
    regions, dropped = _find_own_database(node_dir), [one.name for one in others]
    secondaries = [] if regions is None else [one.name for one in regions.others]
    return RecoveryPlan(salvage, salvage.newest_state(), dropped, kept, lost, state.medium.url, secondaries)


def _find_own_database(node_dir: NodeDirectory) -> RegionMap | None:
    """Return the map of the global database whose primary this region is."""
    regions = node_dir.regions
    return regions if regions is not None and regions.is_member and regions.term.region == regions.own else None


def recover(directory: DataDir, plan: RecoveryPlan, root: RootKey | None) -> None:
    """Carry out `plan`. The caller holds the supervisor's lock.

    Raises:
        StorageError, OSError: the new volume can't be written.
    """
    try:
        cluster_id = _build_volume(directory, plan, root)
    except (AuroraError, OSError):
        # The space may be enough for the other clusters. The first error says more than one of this removal would.
        shutil.rmtree(staged_volume.staging_dir(directory), ignore_errors=True)
        raise
    node_dir = NodeDirectory(directory.root)
    roster = node_dir.roster.recreate([node_dir.own_machine])
    journal = {"cluster_id": cluster_id, "roster": roster.to_json()}
    write_durably(directory.root / _JOURNAL, json.dumps(journal).encode())
    finish_recovery(directory)


def _build_volume(directory: DataDir, plan: RecoveryPlan, root: RootKey | None) -> str:
    """Write the new volume into the staging directory, and return its cluster id."""
    salvage, state, staging = plan.salvage, plan.state, staged_volume.staging_dir(directory)
    chunks = sum(kept.estimate_chunks() for kept in (state.base, *plan.kept_snapshots))
    progress = Progress("recover", chunks, unit="chunks")
    staged_volume.begin(directory)
    cluster_id = create_from_checkpoint(
        staging,
        salvage.chunks,
        state.base,
        salvage.archived_redo(state),
        lambda: (state.lsn, state.time_us),
        share=False,
        progress=progress.add,
        root=root,
    ).cluster_id
    store = CheckpointStore(staging / "volume", cluster_id, root=root)
    for snapshot in plan.kept_snapshots:
        store.import_snapshot(snapshot, salvage.chunks, snapshot.name, progress.add)
    progress.finish()
    return cluster_id


def is_recovered(directory: DataDir) -> bool:
    """Return whether a forced recovery has made this directory a cluster that no other machine has joined since."""
    node_dir = NodeDirectory(directory.root)
    if not (directory.exists() and node_dir.exists):
        return False
    return node_dir.roster.is_recreated and len(node_dir.roster.machines) == 1


def is_recovery_unfinished(directory: DataDir) -> bool:
    return path_checks.exists(directory.root / _JOURNAL)


def finish_recovery(directory: DataDir) -> None:
    """Switch to the volume of the committed recovery. The caller holds the supervisor's lock."""
    path, node_dir = directory.root / _JOURNAL, NodeDirectory(directory.root)
    journal, state = json.loads(path.read_bytes()), directory.load()
    staged_volume.clear_instances(directory, state)
    staged_volume.finish(directory)
    (node_dir.directory / "claim.json").unlink(missing_ok=True)
    if _find_own_database(node_dir) is not None:  # a recovered secondary just follows again
        node_dir.remove_regions()
    node_dir.save(node_dir.name, Roster.from_json(journal["roster"]))
    record_earlier_backups(directory, state.medium.url)
    directory.save(dataclasses.replace(state, cluster_id=journal["cluster_id"], medium=ChunkBackend()))
    sync_directory(directory.root)
    path.unlink()
    sync_directory(directory.root)


def _local_copies(directory: DataDir) -> list[CopyLayout]:
    """Return the locations where this machine may have copies. The hints may be stale, so zones are scanned too."""
    root, layout = directory.root, default_layout(directory.root)
    hinted = [copy.resolve(root) for copy in LocationHintFiles(layout).load()]
    copies = {copy.path: copy for copy in hinted if get_locator(root).is_local(copy)}
    for path in sorted(root.glob("volume/*/copy-*")):
        if (number := path.name.removeprefix("copy-")).isdigit():
            copies.setdefault(path, CopyLayout(int(number), path.parent.name, path))
    return list(copies.values())


def list_reachable(node_dir: NodeDirectory) -> list[Machine]:
    """Return this machine, and the others whose storage service answers."""
    others = [machine for machine in node_dir.roster.machines if machine.name != node_dir.name]
    return [node_dir.own_machine, *asyncio.run(_find_reachable(node_dir, others))]


async def _find_reachable(node_dir: NodeDirectory, machines: list[Machine]) -> list[Machine]:
    answers = await asyncio.gather(*(_is_reachable(node_dir, machine) for machine in machines))
    return [machine for machine, answer in zip(machines, answers, strict=True) if answer]


async def _is_reachable(node_dir: NodeDirectory, machine: Machine) -> bool:
    """Return whether the machine's storage service completes a handshake with the certificate in the roster."""
    try:
        async with asyncio.timeout(_PROBE_TIMEOUT_S):
            address = await resolve_async(machine.address)
            _, connection = await asyncio.open_connection(address, machine.storage_port, ssl=node_dir.client_context)
    except OSError:
        return False
    try:
        return peer_fingerprint(connection) == machine.certificate
    finally:
        connection.transport.abort()
