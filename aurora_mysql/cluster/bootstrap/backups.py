"""The founder's use of the bucket: check that it is unused, restore from it, and move the backups into it."""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Callable
from pathlib import Path

from aurora_mysql.backup.new_cluster import CreatedCluster
from aurora_mysql.backup.progress import Progress
from aurora_mysql.backup.times import Position, format_instant, parse_target
from aurora_mysql.cluster.bootstrap.api_backups import restore_manager
from aurora_mysql.cluster.state.bucket_source import BucketSource, OpenState
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.earlier_backups import record_earlier_backups
from aurora_mysql.cluster.state.manager_dir import ManagerDir
from aurora_mysql.cluster.state.replaced_keys import ALL_CLUSTERS, HOME_CLUSTER, find_successor, write_replacements
from aurora_mysql.cluster.state.snapshots import NewCluster, SourceState, create_cluster
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.relocation import Relocation
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.util.durable_files import sync_directory


def describe_used_bucket(bucket: ChunkBackend, own_id: str, *, is_restoring: bool) -> str:
    """Return why a new cluster with the id `own_id` can't use the bucket, or an empty string if it can."""
    try:
        owner = bucket.open_bucket().read_owner() if bucket.url else None
    except (OSError, ValueError) as error:
        return f"{bucket.url} may have a cluster, but can't be read: {error}"
    if owner in (None, own_id):
        return ""
    if is_restoring:
        return (
            f"{bucket.url} has the backups of cluster {owner}: the restored cluster needs an empty path for its own."
            f' If those are the newest backups, as after an earlier restore, also set restore_from = "{bucket.url}",'
            " and check restore_to"
        )
    return (
        f"all peers are empty, but {bucket.url} has the backups of cluster {owner}. To restore that cluster, set"
        f' [chunk_store] restore_from = "{bucket.url}", and url to a new path. For an empty cluster, only change url'
    )


def restore(config: ClusterConfig, directory: DataDir, staging_dir: Path, check: Callable[[], None]) -> list[str]:
    """Restore `restore_from` into the empty `directory`, and only read that path. `check` may raise to cancel.

    Returns:
        The lines for the operator. The manager's state stays in `staging_dir` until the attempt is finished.

    Raises:
        AuroraError: the path can't be read, lacks that state, or its key is unavailable.
    """
    key = config.encryption_key
    target = parse_target(config.restore_to, time.time_ns() // 1000)
    source = BucketSource(dataclasses.replace(config.medium, url=config.restore_from.rstrip("/")), staging_dir, key)
    staging, replaced = DataDir(staging_dir), source.file.replaced_keys
    # If the configuration still names a key that a rotation has replaced, the cluster keeps the key in its keyring.
    is_replaced = any(find_successor(replaced, key, scope) != key for scope in (ALL_CLUSTERS, HOME_CLUSTER))

    def create(opened: OpenState) -> CreatedCluster:
        point = opened.point
        new = NewCluster(
            staging,
            config.name,
            password=source.recovered.password,
            guards=source.recovered.guards,
            new_key="" if opened.root else find_successor(replaced, key),
            may_encrypt=True,
            source_key=key if opened.root and not is_replaced else "",
            share=False,
        )
        progress = Progress("restore", point.base.estimate_chunks(), unit="chunks")
        state = SourceState(point.base, opened.store.chunks, opened.keyring, opened.root, opened.store, point)
        result = create_cluster(state, new, _report(progress, check))
        progress.finish()
        return result

    created = source.read(None, target, create)
    write_replacements(staging, replaced)
    record_earlier_backups(staging, config.restore_from.rstrip("/"))
    until_us = created.time_us if isinstance(target, Position) else target  # each cluster has its own LSNs
    notes = restore_manager(config, source.recovered.manager, staging, until_us)
    state_path = staging.state_path
    for entry in set(staging_dir.iterdir()) - {state_path, staging.run, ManagerDir(staging).root}:
        entry.rename(directory.root / entry.name)
    sync_directory(directory.root)
    state_path.rename(directory.state_path)
    sync_directory(directory.root)
    return [f"restored to {format_instant(created.time_us)}", *notes]


def move_to_bucket(directory: DataDir, bucket: ChunkBackend, check: Callable[[], None]) -> None:
    """Move the backups of a stopped cluster, whose zones are all on this machine. Raises AuroraError."""
    state = directory.load()
    bucket.claim(state.cluster_id)
    store = CheckpointStore(directory.root / "volume", state.cluster_id, backend=state.medium, is_local=True)
    progress = Progress("move", 0, unit="objects")
    Relocation(store, bucket, _report(progress, check)).run()
    progress.finish()


def _report(progress: Progress, check: Callable[[], None]) -> Callable[[int], None]:
    def add(count: int) -> None:
        check()
        progress.add(count)

    return add
