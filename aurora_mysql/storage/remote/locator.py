"""Resolve each part of the volume to a local disk or to another machine's storage service."""

from __future__ import annotations

import threading
from functools import lru_cache
from pathlib import Path

from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.storage.chunks.blob_store import BlobStore, LocalBlobStore
from aurora_mysql.storage.chunks.gc_lock import LocalGcLock
from aurora_mysql.storage.chunks.keyrings import Keyrings
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.io.disk import Disk
from aurora_mysql.storage.quorum.layout import CopyLayout
from aurora_mysql.storage.remote.blob_store import RemoteBlobStore
from aurora_mysql.storage.remote.gc_lock import DistributedGcLock
from aurora_mysql.storage.remote.keyrings import ReplicatedKeyrings
from aurora_mysql.storage.remote.remote_copy import RemoteCopy
from aurora_mysql.storage.remote.sockets import HEARTBEAT_TIMEOUT_S, SocketLink
from aurora_mysql.storage.remote.wire import Link

Copy = LocalCopy | RemoteCopy


class Locator:
    """The thread-safe locator for the data directory `root`.

    Each call uses the current roster, so the cluster may grow meanwhile. Without a roster everything is local.
    """

    def __init__(self, root: Path) -> None:
        self._root = root
        self.node_dir = NodeDirectory(root)
        self._heartbeat_timeout_s = HEARTBEAT_TIMEOUT_S
        self._lock = threading.Lock()
        self._links: dict[str, SocketLink] = {}

    def set_heartbeat_timeout(self, silence_s: float) -> None:
        """Set how long another machine may take to answer before it counts as failed."""
        with self._lock:
            self._heartbeat_timeout_s = silence_s
            for link in self._links.values():
                link.silence_s = silence_s

    def copy(self, layout: CopyLayout, cluster_id: str | None, disk: Disk) -> Copy:
        if self.is_local(layout):
            return LocalCopy(layout, cluster_id, disk)
        return RemoteCopy(layout, self.relative_path(layout), cluster_id, self.link(self.machine_of(layout)), disk)

    def is_local(self, layout: CopyLayout) -> bool:
        return not self.node_dir.exists or self.machine_of(layout) == self.node_dir.name

    def machine_of(self, layout: CopyLayout) -> str:
        return layout.machine or self.node_dir.roster.founder

    def cached_machine_of(self, layout: CopyLayout) -> str:
        """Return the copy's machine without disk access, for status reports. Empty on a single machine."""
        roster = self.node_dir.cached_roster
        return layout.machine or ("" if roster is None else roster.founder)

    def relative_path(self, layout: CopyLayout) -> Path:
        """Return the copy's path, relative to the data directory if it lies inside it."""
        return _make_relative(layout.path, self._root)

    def link(self, machine: str) -> Link:
        return self.socket_link(machine)

    def socket_link(self, machine: str) -> SocketLink:
        with self._lock:
            if machine not in self._links:
                self._links[machine] = SocketLink(self.node_dir, machine, self._heartbeat_timeout_s)
            return self._links[machine]

    def blob_store(self, volume_dir: Path, zone: str) -> BlobStore:
        """Return the blob store that holds the chunks of `zone`."""
        owner = self.node_dir.roster.zone_owner(zone).name if self.node_dir.exists else ""
        if not owner or owner == self.node_dir.name:
            return LocalBlobStore(volume_dir / zone)
        return RemoteBlobStore(zone, owner, self.link(owner))

    def keyrings(self, volume_dir: Path) -> Keyrings:
        if self.node_dir.exists:
            return ReplicatedKeyrings(volume_dir, self.node_dir, self.link)
        return Keyrings.for_volume(volume_dir)

    def gc_lock(self, volume_dir: Path) -> LocalGcLock | DistributedGcLock:
        return DistributedGcLock(self.node_dir, self.link) if self.node_dir.exists else LocalGcLock(volume_dir)


@lru_cache(maxsize=256)  # each renewal of the lease needs the paths of all copies
def _make_relative(path: Path, root: Path) -> Path:
    return path.relative_to(root) if path.is_relative_to(root) else path


@lru_cache(maxsize=64)
def get_locator(root: Path) -> Locator:
    """Return the process-wide locator for `root`. It is shared because its links own connections and threads."""
    return Locator(root)
