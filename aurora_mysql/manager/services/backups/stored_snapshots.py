"""Keep the records of snapshots and the clusters' chunk stores in agreement, so that there is one list of snapshots.

The API adopts the snapshots that the command line takes, and tells the command line about its own.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Collection, Iterable
from concurrent.futures import ThreadPoolExecutor

from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.state.api_snapshots import SETTINGS_NAME, SnapshotPlaces
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.snapshots import SourceCluster
from aurora_mysql.errors import AuroraError
from aurora_mysql.manager.core.clusters import CLUSTERS, ClusterRef
from aurora_mysql.manager.core.context import Manager, Service
from aurora_mysql.manager.services.backups import records
from aurora_mysql.manager.services.backups.records import NAME
from aurora_mysql.manager.services.rds import hooks
from aurora_mysql.manager.services.rds.major_versions import find_version_at
from aurora_mysql.manager.services.rds.names import resolve_name
from aurora_mysql.manager.services.rds.new_cluster import MAX_CLUSTERS
from aurora_mysql.manager.services.rds.records import find_by_resource_id
from aurora_mysql.manager.tables.clusters import ClusterRecord
from aurora_mysql.manager.tables.document import Document
from aurora_mysql.network.roster import ZONES
from aurora_mysql.regions import seed
from aurora_mysql.storage.checkpoints.manifests import SNAPSHOTS, manifest_name
from aurora_mysql.storage.checkpoints.origin import SNAPSHOT_PREFIX
from aurora_mysql.storage.checkpoints.store import Checkpoint
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore

log = logging.getLogger(__name__)

#: The manager's state has a size limit, so it adopts no more snapshots than this.
MAX_ADOPTED = 1000
#: The clusters take and delete these snapshots themselves.
_INTERNAL_PREFIXES = (SNAPSHOT_PREFIX, seed.SNAPSHOT_PREFIX)
_INTERVAL_S, _REQUEST_TIMEOUT_S = 30.0, 2.0


class StoredSnapshots:
    """Compares the stores with the records. One comparison per cluster runs at a time, even if its store hangs."""

    def __init__(self, manager: Manager) -> None:
        self._manager = manager
        self._threads = ThreadPoolExecutor(MAX_CLUSTERS, thread_name_prefix="snapshot-lists")
        #: By resource id.
        self._running: dict[str, asyncio.Task[None]] = {}

    async def refresh(self, clusters: Iterable[ClusterRef], timeout_s: float = _REQUEST_TIMEOUT_S) -> None:
        """Bring the clusters' records up to date. After the timeout, that continues in the background."""
        try:
            async with asyncio.timeout(timeout_s):
                await asyncio.gather(*(self._refresh_one(cluster.resource_id) for cluster in clusters))
        except TimeoutError:
            log.debug("the list of snapshots may be outdated, because a chunk store is slow")

    async def find(self, text: str) -> None:
        """Bring the record of the named snapshot up to date, in case the command line has taken or deleted it."""
        manager = self._manager
        record = manager.document[records.SNAPSHOTS].get(resolve_name(manager, records.ARN_KIND, text))
        if record is None or "is_adopted" in record:
            await self.refresh(manager.clusters.values())

    async def adopt_all(self, cluster: ClusterRef, timeout_s: float) -> None:
        """Raise ControlError unless each snapshot in this machine's zones has a record, which outlives the cluster.

        The zones are read as files, so a cluster without such snapshots can be deleted even without a quorum.
        """
        manager = self._manager
        await self.refresh([cluster], timeout_s)
        names = await asyncio.to_thread(_list_local, cluster.directory)
        async with manager.store.change() as document:
            record = document[CLUSTERS][cluster.identifier]
            known = [one.get("stored_name", "") for one in records.list_of_cluster(document, cluster.resource_id)]
            unknown = sorted(names.difference(known, record.get("dropped_snapshots", ())))
            record["has_unknown_snapshots"] = bool(unknown)
        if unknown:
            raise ControlError(
                f"its snapshot {unknown[0]} can't be exported yet; `aurora-mysql snapshot delete` drops it"
            )

    async def _refresh_one(self, resource_id: str) -> None:
        if (earlier := self._running.get(resource_id)) is not None:  # it may have missed the latest change
            await asyncio.shield(earlier)
        if resource_id not in self._running:
            self._running[resource_id] = asyncio.create_task(self._try_compare(resource_id))
        await asyncio.shield(self._running[resource_id])

    async def _try_compare(self, resource_id: str) -> None:
        try:
            if (cluster := find_by_resource_id(self._manager, resource_id)) is not None and self._is_listable(cluster):
                await self._compare(cluster)
        except (AuroraError, OSError) as error:
            log.warning("the snapshots of %s can't be listed now: %s", resource_id, error)
        finally:
            del self._running[resource_id]

    def _is_listable(self, cluster: ClusterRef) -> bool:
        record = self._manager.document[CLUSTERS][cluster.identifier]
        if cluster.attributes["Status"] in ("creating", "failed") or not cluster.directory.exists():
            return False
        is_running = cluster.attributes["Status"] == "available" and cluster.directory.find_process("supervisor")
        is_served = is_running or record.get("has_unknown_snapshots")
        return not self._manager.has_several_machines or bool(records.has_volume(record) and is_served)

    async def _compare(self, cluster: ClusterRef) -> None:
        manager, source = self._manager, SourceCluster(cluster.directory, None, "")
        known = records.list_of_cluster(manager.document, cluster.resource_id)
        dropped = manager.document[CLUSTERS][cluster.identifier].get("dropped_snapshots", [])
        known_names = {record["stored_name"] for record in known if "stored_name" in record}
        names, new, url = await asyncio.get_running_loop().run_in_executor(
            self._threads, _list_stored, source, dropped, known_names
        )
        finished = (record for record in known if "stored_name" in record and "source" not in record)
        stored = (one for one in finished if one["attributes"]["Status"] != "failed")
        absent = (one for one in stored if one["stored_name"] not in names)
        # After a forced recovery, the cluster has another path, and the earlier one keeps its snapshots.
        gone = {one["id"] for one in absent if "bucket" not in one or one["bucket"]["url"] == url}
        if dropped or new or gone:
            async with manager.store.change() as document:
                if (current := find_by_resource_id(manager, cluster.resource_id)) is not None:
                    record = document[CLUSTERS][current.identifier]
                    record["dropped_snapshots"] = record.get("dropped_snapshots", [])[len(dropped) :]
                    _forget(document, cluster.resource_id, gone)
                    _adopt(manager, document, record, new)


def _list_local(directory: DataDir) -> set[str]:
    stores = (LocalBlobStore(directory.root / "volume" / zone) for zone in ZONES)
    names = {manifest_name(key) for store in stores for key in store.list_names(SNAPSHOTS) if key.endswith(".json")}
    return {name for name in names if not name.startswith(_INTERNAL_PREFIXES)}


def _list_stored(
    source: SourceCluster, dropped: Collection[str], known: Collection[str]
) -> tuple[set[str], list[Checkpoint], str]:
    """Delete the `dropped` snapshots. Return the names of the others, those that are not `known`, and the URL."""
    store = source.open_store()
    # The zones' record of a bucket costs no request, and still has a snapshot whose manifest the bucket has lost.
    names = store.record.list_names(SNAPSHOTS)
    if store.record.read_summary() is None or dropped or not names.issuperset(known):
        names |= store.manifests.list_all(SNAPSHOTS, require_quorum=True)
    for name in names.intersection(dropped):
        store.delete_snapshot(name)
    names = {name for name in names.difference(dropped) if not name.startswith(_INTERNAL_PREFIXES)}
    unknown = sorted(names.difference(known))[:MAX_ADOPTED]
    new = (store.record.read(SNAPSHOTS, name) or store.manifests.read(SNAPSHOTS, name) for name in unknown)
    return names, list(filter(None, new)), store.location.backend.url if store.location.is_bucket else ""


def _forget(document: Document, resource_id: str, snapshot_ids: Collection[str]) -> None:
    """Note that snapshots have left their cluster's store. An export stays, since it may be the last copy."""
    for record in records.list_of_cluster(document, resource_id):
        if record["id"] in snapshot_ids:
            record.pop("stored_name", None)
            if record.get("is_only_stored") or "bucket" in record:
                records.remove_record(document, record["attributes"][NAME])


def _adopt(manager: Manager, document: Document, cluster: ClusterRecord, snapshots: list[Checkpoint]) -> None:
    own = records.list_of_cluster(document, cluster["attributes"]["DbClusterResourceId"])
    taken = {*cluster["dropped_snapshots"], *(record.get("stored_name") for record in own)}
    room = MAX_ADOPTED - sum("is_adopted" in record for record in document[records.SNAPSHOTS].values())
    for snapshot in [snapshot for snapshot in snapshots if snapshot.name not in taken][: max(room, 0)]:
        record = records.build_record(manager, cluster)
        record |= {"stored_name": snapshot.name, "is_only_stored": True, "is_adopted": True}
        record["attributes"] |= {
            "Status": "available",
            "PercentProgress": 100,
            "SnapshotCreateTime": snapshot.created_us / 1e6,
        }
        version = find_version_at(cluster, snapshot.created_us / 1e6)
        record["attributes"]["EngineVersion"] = version
        record["inherits"]["parameters"]["EngineVersion"] = version
        is_encrypted = bool(snapshot.root)  # an imported or copied snapshot has a key of its own
        record["attributes"]["StorageEncrypted"] = record["inherits"]["parameters"]["StorageEncrypted"] = is_encrypted
        records.store_record(manager, document, records.choose_adopted_name(document, record), record, "manual")


async def _keep_lists_current(manager: Manager) -> None:
    while True:
        await manager.get_component(StoredSnapshots).refresh(manager.clusters.values(), _INTERVAL_S)
        await asyncio.sleep(_INTERVAL_S)


def _derive_settings(manager: Manager, cluster: ClusterRef) -> dict[str, SnapshotPlaces] | None:
    settings: dict[str, SnapshotPlaces] = {}
    for record in records.list_of_cluster(manager.document, cluster.resource_id):
        if "is_adopted" not in record:
            places = settings[record["attributes"][NAME]] = SnapshotPlaces()
            if "stored_name" in record:
                places["stored_name"] = record["stored_name"]
            if not record.get("is_only_stored") and "bucket" not in record:
                places["path"] = str(records.get_snapshots_dir(manager) / record["id"])
    return settings or None


def _remove_with_cluster(_: Manager, document: Document, cluster: ClusterRecord) -> None:
    """Remove the snapshots that only the cluster's store has. The others may stay in its bucket."""
    for record in records.list_of_cluster(document, cluster["attributes"]["DbClusterResourceId"]):
        if record.get("is_only_stored"):
            records.remove_record(document, record["attributes"][NAME])
            cluster.setdefault("dropped_snapshots", []).append(record["stored_name"])  # its bucket need not keep it


def _awaits_export(document: Document, name: str) -> bool:
    """Return whether the machines of a cluster that is being deleted must serve a snapshot of the command line."""
    cluster = document[CLUSTERS][name]
    own = records.list_of_cluster(document, cluster["attributes"]["DbClusterResourceId"])
    has_adopted = any(one.get("is_adopted") and one.get("is_only_stored") for one in own)
    is_deleting = "machines" in cluster and cluster["attributes"]["Status"] == "deleting"
    return is_deleting and (has_adopted or cluster.get("has_unknown_snapshots", False))


def _follow_rename(_: Manager, document: Document, cluster: ClusterRecord, old_name: str) -> None:
    name = cluster["attributes"]["DBClusterIdentifier"]
    for record in records.list_of_cluster(document, cluster["attributes"]["DbClusterResourceId"]):
        record["attributes"]["DBClusterIdentifier"] = name
    readers: list[records.SourceReader] = [
        *document[CLUSTERS].values(),
        *document[records.SNAPSHOTS].values(),
        *document[records.EXPORT_TASKS].values(),
    ]
    for reader in readers:
        if reader.get("source", {}).get("cluster") == old_name:
            reader["source"]["cluster"] = name


hooks.VOLUME_READERS.append(_awaits_export)
hooks.CLUSTER_CLEANUPS.append(_remove_with_cluster)
hooks.CLUSTER_RENAMES.append(_follow_rename)
SERVICE = Service("rds", tasks=[_keep_lists_current])
SERVICE.add_settings(SETTINGS_NAME, _derive_settings)
