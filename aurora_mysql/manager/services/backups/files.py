"""Write snapshots and the directories of restored clusters. The functions block, and raise AuroraError or OSError.

A snapshot is a directory in the format of `aurora-mysql snapshot export`, so it doesn't depend on its cluster.
"""

from __future__ import annotations

import dataclasses
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from aurora_mysql.backup.export import copy_chunks, export_restore_point, finish_export, open_export
from aurora_mysql.backup.history import BackupHistory
from aurora_mysql.backup.new_cluster import CreatedCluster, create_from_checkpoint, prepare_directory
from aurora_mysql.cluster.state.cluster_key import (
    NewClusterKey,
    key_for_new_cluster,
    make_key,
    open_keyrings,
    unlock_cluster,
    unlock_root,
)
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.guards import get_exported_path, load_guards, read_guards, save_guards
from aurora_mysql.cluster.state.restored_dir import finish_restored_dir, read_initial_password
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.storage.checkpoints.store import reencode
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.chunks.codec import codec_for
from aurora_mysql.storage.chunks.keyrings import Keyrings
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.util.durable_files import sync_directory

#: Called after each chunk. It raises to end the work.
Progress = Callable[[int], None]


@dataclasses.dataclass(frozen=True, slots=True)
class SourceCluster:
    """A cluster to read from. `vdl` is None if it has no supervisor. `moved_key` is tried besides its own key."""

    directory: DataDir
    vdl: int | None
    moved_key: str

    def open_history(self) -> BackupHistory:
        state = self.directory.load()
        root = unlock_cluster(self.directory, state, key=self.moved_key)
        return BackupHistory(self.directory.root, state.cluster_id, self.vdl, state.medium, root)


@dataclasses.dataclass(frozen=True, slots=True)
class SourceSnapshot:
    """A snapshot to read from. `moved_key` is tried besides its own key."""

    path: Path
    moved_key: str

    def unlock(self, root_id: str) -> RootKey | None:
        return unlock_root(Keyrings([self.path]), root_id, key=self.moved_key) if root_id else None


def remove_snapshot(path: Path) -> None:
    if path.exists():
        shutil.rmtree(path)


def write_snapshot(source: SourceCluster, until_us: int, name: str, path: Path, progress: Progress) -> None:
    """Save the cluster's state at `until_us`, or its earliest state if that is later."""
    history = source.open_history()
    with _replace_directory(path), history.at(max(until_us, history.earliest()[0])) as point:
        save_guards(get_exported_path(path), read_guards(source.directory, history.key))
        export_restore_point(history.store, point, name, open_keyrings(source.directory), path, progress)


def copy_snapshot(source: SourceSnapshot, new_key: str, name: str, path: Path, progress: Progress) -> None:
    """Copy a snapshot. With `new_key`, the copy is encrypted with a new root key."""
    snapshot, chunks = open_export(source.path)
    with _replace_directory(path):
        save_guards(get_exported_path(path), load_guards(get_exported_path(source.path)))
        if new_key:
            root, keyring = make_key(path, new_key)
            readable = chunks.with_codec(codec_for(source.unlock(snapshot.root)))
            snapshot = reencode(snapshot, readable, ChunkStore([LocalBlobStore(path)], codec_for(root)), progress)
            Keyrings([path]).write(keyring)
        else:
            copy_chunks(chunks, snapshot.all_chunks, path, progress)
        finish_export(dataclasses.replace(snapshot, name=name), Keyrings([path if new_key else source.path]), path)


def restore_snapshot(source: SourceSnapshot, new_key: str, name: str, target: DataDir, progress: Progress) -> None:
    """Create the cluster `name` from a snapshot. With `new_key`, it gets a root key of its own."""
    snapshot, chunks = open_export(source.path)
    root = source.unlock(snapshot.root)
    key = _choose_key(Keyrings([source.path]), root, target, new_key)
    prepare_directory(target.root)
    created = create_from_checkpoint(
        target.root,
        chunks.with_codec(codec_for(root)),
        snapshot,
        None,
        lambda: (snapshot.lsn, snapshot.time_us),
        share=True,
        progress=progress,
        root=key.root,
        reencrypt=key.reencrypt,
    )
    _finish(target, created, name, "", key)


def restore_point_in_time(
    source: SourceCluster,
    until_us: int,
    new_key: str,
    name: str,
    target: DataDir,
    progress: Progress,
    *,
    is_latest: bool,
) -> None:
    """Create the cluster `name` from another one's state at `until_us`. With `is_latest`, a later state will do."""
    history = source.open_history()
    key = _choose_key(open_keyrings(source.directory), history.key, target, new_key)
    prepare_directory(target.root)
    with history.at(max(until_us, history.earliest()[0]) if is_latest else until_us) as point:
        created = create_from_checkpoint(
            target.root,
            history.store.chunks,
            point.base,
            point.redo_chunks(),
            lambda: (point.lsn, point.time_us),
            share=True,
            progress=progress,
            root=key.root,
            reencrypt=key.reencrypt,
            origin=history.store,
        )
    _finish(target, created, name, read_initial_password(source.directory, history.key), key)


def _choose_key(keyrings: Keyrings, source: RootKey | None, target: DataDir, new_key: str) -> NewClusterKey:
    if new_key:
        return NewClusterKey(*make_key(target.root, new_key), reencrypt=True)
    return key_for_new_cluster(keyrings, source, target.root)


def _finish(target: DataDir, created: CreatedCluster, name: str, password: str, key: NewClusterKey) -> None:
    if not created.lsn:  # the source never ran, so the first writer creates the master user from this file
        target.save_password(password, key.root)
    finish_restored_dir(target, created.cluster_id, name, password, key)


@contextmanager
def _replace_directory(path: Path) -> Iterator[None]:
    """Start with an empty directory, and remove it again if the block fails."""
    remove_snapshot(path)
    prepare_directory(path)
    try:
        yield
    except BaseException:
        remove_snapshot(path)
        raise
    for parent in path.parents[:2]:
        sync_directory(parent)
