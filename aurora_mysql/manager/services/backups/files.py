"""Write snapshots and the directories of restored clusters. The functions block, and raise AuroraError or OSError.

An export is a directory in the format of `aurora-mysql snapshot export`, so it doesn't depend on its cluster.
"""

from __future__ import annotations

import dataclasses
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from aurora_mysql.backup.export import MANIFEST_FILE, copy_chunks, finish_export, open_export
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
from aurora_mysql.cluster.state.guards import Guards, get_exported_path, load_guards, read_guards, save_guards
from aurora_mysql.cluster.state.restored_dir import finish_restored_dir, read_initial_password
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.storage.checkpoints.manifests import SNAPSHOTS
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.chunks.codec import codec_for
from aurora_mysql.storage.chunks.keyrings import Keyrings
from aurora_mysql.storage.chunks.reencoding import reencode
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

    def open_store(self) -> CheckpointStore:
        """Return the chunk store without its key, which is enough to list, copy and delete snapshots."""
        state = self.directory.load()
        store = CheckpointStore(self.directory.root / "volume", state.cluster_id, backend=state.medium)
        store.location.refresh()
        return store


@dataclasses.dataclass(frozen=True, slots=True)
class OpenSnapshot:
    """A snapshot whose chunks stay readable. `store` has them, unless they are an export's."""

    state: Checkpoint
    chunks: ChunkStore
    keyrings: Keyrings
    moved_key: str
    store: CheckpointStore | None = None

    def unlock(self) -> RootKey | None:
        return unlock_root(self.keyrings, self.state.root, key=self.moved_key) if self.state.root else None


@dataclasses.dataclass(frozen=True, slots=True)
class ExportedSnapshot:
    """An export to read from. `moved_key` is tried besides its own key."""

    path: Path
    moved_key: str

    @contextmanager
    def open(self) -> Iterator[OpenSnapshot]:
        yield OpenSnapshot(*open_export(self.path), Keyrings([self.path]), self.moved_key)

    def read_guards(self) -> Guards | None:
        return load_guards(get_exported_path(self.path))


@dataclasses.dataclass(frozen=True, slots=True)
class StoredSnapshot:
    """A snapshot in a cluster's chunk store to read from."""

    cluster: SourceCluster
    name: str

    @contextmanager
    def open(self) -> Iterator[OpenSnapshot]:
        store, keyrings = self.cluster.open_store(), open_keyrings(self.cluster.directory)
        with store.pin(lambda _: store.snapshot(self.name)) as state:
            yield OpenSnapshot(state, store.chunks, keyrings, self.cluster.moved_key, store)

    def read_guards(self) -> Guards | None:
        return read_guards(self.cluster.directory, self.cluster.open_history().key)


SourceSnapshot = ExportedSnapshot | StoredSnapshot


def remove_snapshot(path: Path) -> None:
    """Remove an export. Its manifest goes first, so that leftovers never look like a snapshot."""
    (path / MANIFEST_FILE).unlink(missing_ok=True)
    shutil.rmtree(path, ignore_errors=not path.exists())


def store_snapshot(source: SourceCluster, until_us: int, name: str, progress: Progress) -> None:
    """Save the cluster's state at `until_us`, or its earliest if that is later, unless an earlier attempt has."""
    history = source.open_history()
    if name in history.store.manifests.list_all(SNAPSHOTS):
        return
    with history.at(max(until_us, history.earliest()[0])) as point:

        def read_redo() -> Iterator[bytes]:
            for chunk in point.redo_chunks():
                progress(1)
                yield chunk

        history.store.add_snapshot(name, point.base, read_redo(), lambda: (point.lsn, point.time_us))


def copy_snapshot(source: SourceSnapshot, new_key: str, name: str, path: Path, progress: Progress) -> None:
    """Write a snapshot as an export. With `new_key`, the export is encrypted with a new root key."""
    with source.open() as opened, _replace_directory(path):
        snapshot, keyrings = opened.state, opened.keyrings
        save_guards(get_exported_path(path), source.read_guards())
        if new_key:
            (root, keyring), keyrings = make_key(path, new_key), Keyrings([path])
            readable = opened.chunks.with_codec(codec_for(opened.unlock()))
            snapshot = reencode(snapshot, readable, ChunkStore([LocalBlobStore(path)], codec_for(root)), progress)
            keyrings.write(keyring)
        else:
            copy_chunks(opened.chunks, snapshot.all_chunks, path, progress)
        finish_export(dataclasses.replace(snapshot, name=name), keyrings, path)


def restore_snapshot(source: SourceSnapshot, new_key: str, name: str, target: DataDir, progress: Progress) -> None:
    """Create the cluster `name` from a snapshot. With `new_key`, it gets a root key of its own."""
    with source.open() as opened:
        snapshot, root = opened.state, opened.unlock()
        key = _choose_key(opened.keyrings, root, target, new_key)
        prepare_directory(target.root)
        created = create_from_checkpoint(
            target.root,
            opened.chunks.with_codec(codec_for(root)),
            snapshot,
            None,
            lambda: (snapshot.lsn, snapshot.time_us),
            share=True,
            progress=progress,
            root=key.root,
            reencrypt=key.reencrypt,
            origin=opened.store,
        )
    _finish(target, created, name, "", key)


def restore_point_in_time(
    source: SourceCluster,
    until_us: int | None,
    new_key: str,
    name: str,
    target: DataDir,
    progress: Progress,
    *,
    is_latest: bool,
) -> None:
    """Create the cluster `name` from another one's state at `until_us`, or without that at exactly its `vdl`.

    With `is_latest`, a later state will do.
    """
    history = source.open_history()
    key = _choose_key(open_keyrings(source.directory), history.key, target, new_key)
    prepare_directory(target.root)
    with history.at(max(until_us, history.earliest()[0]) if is_latest and until_us else until_us) as point:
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
