"""Find the directories and buckets in which an installation has keyrings.

The data directory is searched, so that the keyrings of clusters without a record, of unfinished clusters and of
volumes that were set aside are found too. The functions block.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from aurora_mysql import __version__
from aurora_mysql.cluster.keys.rpc import Kind, Problem
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.state.earlier_backups import read_earlier_backups
from aurora_mysql.cluster.state.installation import read_tables
from aurora_mysql.cluster.state.manager_dir import (
    CLUSTERS_TABLE,
    MANAGER,
    RETIRED_BUCKETS_TABLE,
    SNAPSHOTS_TABLE,
    ManagerDir,
)
from aurora_mysql.cluster.state.replaced_keys import ALL_CLUSTERS, HOME_CLUSTER
from aurora_mysql.errors import AuroraError
from aurora_mysql.network.roster import ZONES
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.chunks.keyrings import Keyrings
from aurora_mysql.util import path_checks

_KEYRINGS = "keyrings"
#: These directories may be large or belong to root, and have no keyrings.
_WITHOUT_KEYRINGS = frozenset({"chunks", "instances", "inherited", "origin", "log", "load", "machine", "lost+found"})
#: Other symbolic links may lead to another installation.
_LINKED_PARTS = ("volume", "az-", "manager", "clusters", "cluster-", "snapshots", "set-aside")
_MAX_DEPTH = 8


@dataclass(frozen=True, slots=True)
class LocalPlace:
    """A volume or an export. `root_id` is the root key of the volume's cluster, if the installation lists that."""

    kind: Kind
    owner: str
    name: str
    path: Path
    keyrings: Keyrings
    root_id: str = ""


@dataclass(frozen=True, slots=True)
class BucketPlace:
    """A path in a bucket. `directory` is this machine's part of the cluster that writes to it."""

    owner: str
    backend: ChunkBackend
    directory: DataDir | None = None


@dataclass(slots=True)
class Places:
    """`outdated` has the processes of another release, which don't know that an old name stands for the new key."""

    local: list[LocalPlace] = field(default_factory=list)
    buckets: list[BucketPlace] = field(default_factory=list)
    problems: list[Problem] = field(default_factory=list)
    unfinished: list[Problem] = field(default_factory=list)
    foreign: list[Problem] = field(default_factory=list)
    outdated: list[Problem] = field(default_factory=list)


def find_places(home: DataDir, scope: str, moved_key: str, config: ClusterConfig) -> Places:
    """Return the places of all clusters, or of the one in `scope`. `config` is the home cluster's."""
    found = _Finder(home, moved_key, config).run()
    if scope != ALL_CLUSTERS:
        found.local = [place for place in found.local if place.owner == scope]
        found.buckets = [place for place in found.buckets if place.owner == scope]
        found.problems = [problem for problem in found.problems if problem["owner"] in (scope, "")]
        found.unfinished = [problem for problem in found.unfinished if problem["owner"] == scope]
        found.foreign = [problem for problem in found.foreign if problem["owner"] == scope]
    return found


class _Finder:
    def __init__(self, home: DataDir, moved_key: str, config: ClusterConfig) -> None:
        self._home, self._manager, self._found = home, ManagerDir(home), Places()
        self._config = config
        try:
            self._tables = read_tables(self._manager, moved_key)
        except (AuroraError, OSError, ValueError) as error:
            self._tables = {}
            self._report("", f"the manager's records, which list the buckets of deleted clusters: {error}")
        clusters = self._tables.get(CLUSTERS_TABLE, {})
        self._owners = {_get_resource_id(one): HOME_CLUSTER for one in clusters.values() if one["is_home"]}
        self._names = {self._get_owner(record): name for name, record in clusters.items()}
        self._snapshots = {record["id"]: record for record in self._tables.get(SNAPSHOTS_TABLE, {}).values()}

    def run(self) -> Places:
        for path in sorted(set(self._search(self._home.root, 0)), key=lambda path: (len(path.parts), path)):
            self._add_directory(path)
        # A cluster's only copy may be in its bucket, after its deletion or the loss of all machines.
        for name, record in self._tables.get(CLUSTERS_TABLE, {}).items():
            if "bucket" in record:
                self._add_bucket(BucketPlace(self._get_owner(record), ChunkBackend(**record["bucket"])))
            if "previous_bucket" in record:
                owner, url = self._get_owner(record), record["previous_bucket"]["url"]
                is_encrypted, is_only = record["attributes"].get("StorageEncrypted"), not record.get("is_in_bucket")
                self._add_earlier_path(owner, name, url, is_only=is_only, is_encrypted=bool(is_encrypted))
        for resource_id, record in self._tables.get(RETIRED_BUCKETS_TABLE, {}).items():
            self._add_bucket(BucketPlace(resource_id, ChunkBackend(**record["bucket"])))
        urls = {place.backend.url for place in self._found.buckets}
        for name, record in self._tables.get(SNAPSHOTS_TABLE, {}).items():
            # After an import or a recovery, another installation may own that path, so it is not changed.
            if "bucket" in record and record["bucket"]["url"] not in urls and record["attributes"]["StorageEncrypted"]:
                text = f"the snapshot {name}, which is only in {record['bucket']['url']}: copy it, and delete it"
                self._report(self._get_owner(record), text)
        if self._home.find_process(MANAGER) is not None:
            self._add_unfinished()
            self._check_release(self._home, [MANAGER], "", "the manager")
        return self._found

    def _search(self, path: Path, depth: int) -> Iterator[Path]:
        """Yield the volumes and the exports at or below `path`."""
        try:
            with os.scandir(path) as entries:
                children = [Path(entry.path) for entry in entries if _is_searched(entry)]
        except (FileNotFoundError, NotADirectoryError):
            if path.is_symlink():
                self._report(self._find_owner(path), f"{path}: the target of this link is missing")
            return
        except OSError as error:
            self._report(self._find_owner(path), f"{path}: {error.strerror}")
            return
        if path.name in ZONES:
            yield path.parent
        elif path / _KEYRINGS in children:
            yield path
        elif depth < _MAX_DEPTH:
            for child in children:
                yield from self._search(child, depth + 1)

    def _add_directory(self, path: Path) -> None:
        owner, relative = self._find_owner(path), str(path.relative_to(self._home.root))
        if path.parent == self._manager.root / "snapshots":
            name = f"exported snapshots of {self._names.get(owner, owner)}" if owner else relative
            self._found.local.append(LocalPlace("export", owner, name, path, Keyrings([path])))
            return
        keyrings = Keyrings([path]) if (path / _KEYRINGS).is_dir() else Keyrings.for_volume(path)
        directory = DataDir(path.parent)
        state = self._try_load(directory, owner) if path.name == "volume" else None
        is_installed = directory.root == self._home.root or directory.root.parent == self._manager.clusters
        if state is not None and is_installed:
            name = f"cluster {self._names.get(owner, state.name)}"
            self._found.local.append(LocalPlace("cluster", owner, name, path, keyrings, state.root_key_id))
            if owner == HOME_CLUSTER:
                self._add_earlier_home_paths(state)
            if state.medium.url and not state.root_key_id:  # its writer uses `[chunk_store] key`
                self._check_release(directory, (member.id for member in state.members), owner, name)
        else:
            self._found.local.append(LocalPlace("directory", owner, relative, path, keyrings))
        if state is not None and state.medium.url:
            self._add_bucket(BucketPlace(owner, state.medium, directory if is_installed else None))

    def _try_load(self, directory: DataDir, owner: str) -> ClusterState | None:
        try:
            return directory.load() if path_checks.exists(directory.state_path) else None
        except (AuroraError, OSError) as error:
            self._report(owner, f"the bucket of {directory.root}, if it has one: {error}")
            return None

    def _check_release(self, directory: DataDir, process_names: Iterable[str], owner: str, subject: str) -> None:
        processes = filter(None, map(directory.find_process, process_names))
        if any(process.get("version") != __version__ for process in processes):
            text = f"{subject} would use the old key again: run `aurora-mysql upgrade` first"
            self._found.outdated.append({"owner": owner, "text": text})

    def _add_bucket(self, place: BucketPlace) -> None:
        if all(place.backend != known.backend for known in self._found.buckets):
            self._found.buckets.append(place)

    def _add_earlier_home_paths(self, state: ClusterState) -> None:
        try:
            urls = [url for url in read_earlier_backups(self._home) if url != state.medium.url]
        except OSError as error:
            self._report(HOME_CLUSTER, f"the earlier backups of cluster {state.name}: {error}")
            return
        is_moving = bool(self._config.medium.url) and not state.medium.url
        for url in urls:
            is_only = is_moving and url == urls[-1]
            self._add_earlier_path(HOME_CLUSTER, state.name, url, is_only=is_only, is_encrypted=bool(state.root_key_id))

    def _add_earlier_path(self, owner: str, name: str, url: str, *, is_only: bool, is_encrypted: bool) -> None:
        """Only name this path. After a test of a restore, it belongs to another installation, which is running."""
        if not is_only:
            self._found.foreign.append({"owner": owner, "text": f"{url} has the earlier backups of cluster {name}"})
        elif is_encrypted or self._config.chunk_store_key:
            text = f"cluster {name} has its backups only in {url} so far"
            self._found.unfinished.append({"owner": owner, "text": text})

    def _add_unfinished(self) -> None:
        for name, record in self._tables.get(CLUSTERS_TABLE, {}).items():
            is_copy = record.get("source", {}).get("kind", "empty") != "empty"
            if is_copy and record["attributes"]["Status"] == "creating":
                self._add_copy(record, f"cluster {name} is being restored")
        for name, record in self._tables.get(SNAPSHOTS_TABLE, {}).items():
            if "source" in record and not record.get("is_only_stored"):
                self._add_copy(record, f"snapshot {name} is being written")

    def _add_copy(self, record: Mapping[str, Any], text: str) -> None:
        if record["attributes"].get("StorageEncrypted"):
            self._found.unfinished.append({"owner": self._get_owner(record), "text": text})

    def _find_owner(self, path: Path) -> str:
        match path.relative_to(self._home.root).parts:
            case ("manager", "clusters", resource_id, *_):
                return resource_id
            case ("manager", "set-aside", name, *_):
                return name.rpartition("-")[0]
            case ("manager", "snapshots", snapshot_id, *_) if snapshot_id in self._snapshots:
                return self._get_owner(self._snapshots[snapshot_id])
            case ("manager", *_) | ():
                return ""
        return HOME_CLUSTER

    def _get_owner(self, record: Mapping[str, Any]) -> str:
        resource_id = _get_resource_id(record)
        return self._owners.get(resource_id, resource_id)

    def _report(self, owner: str, text: str) -> None:
        self._found.problems.append({"owner": owner, "text": text})


def _get_resource_id(record: Mapping[str, Any]) -> str:
    return str(record["attributes"]["DbClusterResourceId"])


def _is_searched(entry: os.DirEntry[str]) -> bool:
    if entry.is_symlink():
        return entry.name.startswith(_LINKED_PARTS) or Path(entry.path).parent.name == "snapshots"
    return entry.name not in _WITHOUT_KEYRINGS and entry.is_dir()
