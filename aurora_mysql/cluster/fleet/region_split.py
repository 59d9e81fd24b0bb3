"""Convert the second region of release 0.6, whose machines were readers in the first region's roster.

When all machines run this release, the writer's machine moves them from the roster into the map of the regions. Each of
them then restarts as a machine of an empty cluster, which keeps the root key, and is seeded like any new region.
"""

from __future__ import annotations

import dataclasses
import json
import uuid

from aurora_mysql.cluster.state import api_snapshots, staged_volume
from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.state.guards import read_guards, write_guards
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.cluster.state.manager_dir import DEFAULT_KEY_FILE, ManagerDir
from aurora_mysql.iam.login_tokens import SETTINGS_NAME as IAM_SETTINGS
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.network.region_map import FIRST_INCARNATION, Region, RegionMap
from aurora_mysql.network.roster import Roster
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import sync_directory, write_durably

_JOURNAL = "split.json"
_OLD_MANAGER = "manager-before-region"


def add_regions(regions: RegionMap, roster: Roster) -> RegionMap:
    """Return the map with the roster's other regions. Every machine derives the same entries."""
    unconverted = [machine for machine in roster.list_unconverted() if not machine.leaving]
    for name in {machine.region for machine in unconverted} - {one.name for one in regions.regions}:
        machines = tuple(machine for machine in unconverted if machine.region == name)
        regions = regions.with_region(Region(name, FIRST_INCARNATION, machines))
    return regions


def try_begin(node_dir: NodeDirectory, regions: RegionMap) -> bool:
    """Record this machine's conversion if `regions` has it in a region of its own. Raises OSError."""
    own, roster = node_dir.own_machine, node_dir.roster
    entry = regions.find(own.region)
    if (
        own.region == roster.region
        or entry is None
        or own.certificate not in [one.certificate for one in entry.machines]
    ):
        return False
    # A machine that was down has missed the later rosters of its region, and gets them from the others.
    first = roster.recreate([one for one in roster.machines if one.region == own.region and not one.leaving])
    journal = {"regions": regions.view_from(entry).to_json(), "roster": first.to_json()}
    write_durably(node_dir.directory / _JOURNAL, json.dumps(journal).encode())
    return True


def is_pending(directory: DataDir) -> bool:
    return path_checks.exists(NodeDirectory(directory.root).directory / _JOURNAL)


def finish(directory: DataDir, key: str) -> None:
    """Carry out the recorded conversion, while no process of the machine runs. A second call completes a first one."""
    node_dir, state = NodeDirectory(directory.root), directory.load()
    journal = json.loads((node_dir.directory / _JOURNAL).read_bytes())
    regions, roster = RegionMap.from_json(journal["regions"]), Roster.from_json(journal["roster"])
    cluster_id = str(uuid.uuid5(uuid.UUID(regions.database_id), regions.own))
    if state.cluster_id != cluster_id:
        _set_manager_aside(directory, state, key)
        if path_checks.exists(directory.root / "volume"):  # otherwise the first call has already staged the next one
            staged_volume.begin(directory)
            if roster.founder == node_dir.name:
                staged_volume.add_copies(directory, cluster_id)
        staged_volume.finish(directory)
        staged_volume.clear_instances(directory, state)
        (node_dir.directory / "claim.json").unlink(missing_ok=True)
        node_dir.save_regions(regions)
        node_dir.save(node_dir.name, roster)
        directory.save(dataclasses.replace(state, cluster_id=cluster_id, medium=ChunkBackend()))
    (node_dir.directory / _JOURNAL).unlink()
    sync_directory(node_dir.directory)


def _set_manager_aside(directory: DataDir, state: ClusterState, key: str) -> None:
    """Leave the region without the first region's API state, but with the cluster's security groups and parameters.

    The API's clusters stay where they are, with the default key. A machine of a former primary region may have their
    only volumes, and their processes outlive the manager.
    """
    manager = ManagerDir(directory)
    kept = manager.clusters, manager.root / DEFAULT_KEY_FILE
    entries = [one for one in manager.root.iterdir() if one not in kept] if path_checks.exists(manager.root) else []
    if not entries:  # so a second call needs no key, which is in the volume that the first one may have moved
        return
    root = unlock_cluster(directory, state, key=key)
    write_guards(directory, root, read_guards(directory, root))
    # The first region's identities must not log in here, even if this region never runs a manager.
    # The API's snapshots are in that region's volume, and in the files that move.
    for name in (IAM_SETTINGS, api_snapshots.SETTINGS_NAME):
        ManagedSettings(directory, root).write(name, None)
    (aside := directory.root / _OLD_MANAGER).mkdir(exist_ok=True)
    for entry in entries:
        entry.rename(aside / entry.name)
    for path in (aside, manager.root, directory.root):
        sync_directory(path)
