"""The list of an installation's clusters: the configuration file's, and those that the API has created.

The list comes from this machine's files, so it is available while nothing runs.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import CLUSTERS_TABLE, DELETED_TABLE, UNREPLICATED_TABLE, ManagerDir
from aurora_mysql.cluster.state.sealed_files import read_sealed
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError, ConfigError
from aurora_mysql.util import path_checks

#: The manager's record of a cluster or an instance. Only the manager knows the types, such as `ClusterRecord`.
Record = Mapping[str, Any]
_INSTANCES_TABLE = "rds.instances"


@dataclass(frozen=True, slots=True)
class InstalledCluster:
    """One cluster. The home cluster is the configuration file's, in whose data directory the manager runs."""

    name: str
    #: Empty for a home cluster that the manager has not recorded.
    resource_id: str
    directory: DataDir
    is_home: bool
    #: Whether this machine has a part of the cluster.
    is_local: bool
    #: None if the manager has no record of the directory, or if its records can't be read.
    record: Record | None
    #: The manager's records of its instances.
    instances: Sequence[Record] = ()


@dataclass(frozen=True, slots=True)
class ClusterList:
    """The home cluster comes first, and the others follow in the order of their names."""

    clusters: list[InstalledCluster]
    #: Why the manager's records can't be read, or "". The list then lacks the clusters without a part on this machine.
    problem: str = ""
    #: False if this machine has no records, because it runs no manager, or has not yet received them from the others.
    has_records: bool = True
    #: By region, the names of the other regions' clusters that have no secondary, as their managers last reported them.
    unreplicated_elsewhere: Mapping[str, Sequence[str]] = field(default_factory=dict)

    def find(self, name: str) -> InstalledCluster:
        """Return the cluster that has this name or resource id. Raises ConfigError."""
        found = [one for one in self.clusters if name and name.lower() in (one.name.lower(), one.resource_id.lower())]
        # A directory without a record may still have a name that the API has since given to another cluster.
        found = [one for one in found if one.record is not None or one.is_home] or found
        if len(found) > 1:
            choices = ", ".join(one.resource_id for one in found if one.resource_id)
            raise ConfigError(f"{len(found)} clusters have the name {name!r}: use a resource id instead ({choices})")
        if not found:
            names = ", ".join(one.name for one in self.clusters) or "none"
            reason = f"; {self.problem}" if self.problem else ""
            raise ConfigError(f"there is no cluster {name!r} (this installation has: {names}{reason})")
        return found[0]


def list_clusters(home: DataDir, key: str = "") -> ClusterList:
    """List the clusters of the installation in `home`. `key` is also tried, in case the key file has moved."""
    return _list_from_tables(home, lambda manager: read_tables(manager, key))


def list_unlocked_clusters(home: DataDir, root: RootKey | None) -> ClusterList:
    """List the clusters in a process that has the home cluster's root key, without a request to the key service."""

    def read(manager: ManagerDir) -> dict[str, Any]:
        content = manager.read_content(root)
        return {} if content is None else dict(content["tables"])

    return _list_from_tables(home, read)


def _list_from_tables(home: DataDir, read: Callable[[ManagerDir], dict[str, Any]]) -> ClusterList:
    manager, problem = ManagerDir(home), ""
    try:
        tables = read(manager)
    except (AuroraError, OSError, ValueError) as error:
        tables, problem = {}, f"the manager's records can't be read: {error}"
    records: dict[str, Record] = tables.get(CLUSTERS_TABLE, {})
    instances: dict[str, list[Record]] = {}
    for instance in tables.get(_INSTANCES_TABLE, {}).values():
        instances.setdefault(instance["attributes"]["DBClusterIdentifier"], []).append(instance)
    clusters = [_describe_recorded(manager, name, record, instances.get(name, ())) for name, record in records.items()]
    known = {cluster.resource_id for cluster in clusters} | set(tables.get(DELETED_TABLE, ()))
    for directory in manager.list_cluster_dirs():
        if (resource_id := directory.root.name) not in known:
            clusters.append(InstalledCluster(_read_name(directory), resource_id, directory, False, True, None))
    if home.exists() and not any(cluster.is_home for cluster in clusters):
        clusters.append(InstalledCluster(_read_name(home), "", home, True, True, None))
    clusters.sort(key=lambda cluster: (not cluster.is_home, cluster.name))
    return ClusterList(clusters, problem, bool(records), tables.get(UNREPLICATED_TABLE, {}))


def find_bucket(record: Record) -> Mapping[str, Any] | None:
    """Return the `ChunkBackend` fields of the path with a cluster's newest backups, or None if it has none."""
    is_moving = not record.get("is_in_bucket") and "previous_bucket" in record
    return record.get("previous_bucket" if is_moving else "bucket")


def read_tables(manager: ManagerDir, key: str) -> dict[str, Any]:
    """Return the tables of this machine's copy of the manager's state. Raises AuroraError, OSError or ValueError."""
    if not path_checks.exists(manager.state_path):
        return {}
    state = json.loads(read_sealed(manager.state_path, manager.open_key(key, may_write=False)) or "{}")
    tables: dict[str, Any] = json.loads(state.get("tables", "{}"))
    return tables


def _describe_recorded(manager: ManagerDir, name: str, record: Record, instances: Sequence[Record]) -> InstalledCluster:
    resource_id, is_home = record["attributes"]["DbClusterResourceId"], record["is_home"]
    directory = manager.home if is_home else DataDir(manager.clusters / resource_id)
    is_local = path_checks.exists(directory.state_path)
    return InstalledCluster(name, resource_id, directory, is_home, is_local, record, instances)


def _read_name(directory: DataDir) -> str:
    """Return the name in cluster.json. A damaged cluster is listed by its directory, and fails when it is used."""
    try:
        return str(json.loads(directory.state_path.read_text())["name"])
    except (OSError, ValueError, KeyError, TypeError):
        return directory.root.name
