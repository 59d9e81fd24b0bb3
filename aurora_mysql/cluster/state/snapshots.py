"""Take, copy, export and delete snapshots, and create clusters from them or from another cluster's history.

The command line and the API both call this module, which combines the keys, the pins and the guards that each
operation needs. The functions block, and raise AuroraError or OSError.
"""

from __future__ import annotations

import dataclasses
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from aurora_mysql.backup.export import export_snapshot, finish_export, open_export
from aurora_mysql.backup.history import BackupHistory, RestorePoint
from aurora_mysql.backup.new_cluster import CreatedCluster, create_from_checkpoint, filling_directory
from aurora_mysql.backup.times import Target
from aurora_mysql.cluster.state.cluster_key import (
    NewClusterKey,
    key_for_new_cluster,
    make_key,
    open_keyrings,
    unlock_cluster,
    unlock_root,
)
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.state.format_activation import choose_initial_formats
from aurora_mysql.cluster.state.guards import (
    Guards,
    get_exported_path,
    get_imported_path,
    load_guards,
    read_guards,
    save_guards,
    write_guards,
)
from aurora_mysql.cluster.state.key_rotation import rotate
from aurora_mysql.cluster.state.recovery_file import RecoveryFile
from aurora_mysql.cluster.state.restored_config import RESTORED_CONFIG
from aurora_mysql.encryption.keyring import Keyring
from aurora_mysql.encryption.local_key import LocalKey
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import KeyUnavailableError, StorageError
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.references import read_every_snapshot
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.chunks.codec import codec_for
from aurora_mysql.storage.chunks.keyrings import Keyrings
from aurora_mysql.storage.chunks.reencoding import reencode
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.util.durable_files import write_durably
from aurora_mysql.util.lsn import Lsn

#: Called after each chunk. It raises to end the work.
OnProgress = Callable[[int], None]


@dataclasses.dataclass(frozen=True, slots=True)
class SourceState:
    """This is a state from which a cluster can be created, with the key that decrypts it.

    `store` has the chunks, unless they are an export's. `point` adds the redo after `base`, unless that is a snapshot.
    """

    base: Checkpoint
    chunks: ChunkStore
    keyrings: Keyrings | Keyring | None
    root: RootKey | None
    store: CheckpointStore | None
    point: RestorePoint | None = None

    def read_formats(self) -> frozenset[str]:
        """Return the formats that the state may contain. Its redo can have newer ones than `base`."""
        if self.point is None or self.store is None:
            return self.base.formats
        return self.base.formats | self.store.formats.read().required


@dataclasses.dataclass(frozen=True, slots=True)
class SourceCluster:
    """A cluster to read from. `vdl` is None if it has no supervisor. `moved_key` is tried besides its own key."""

    directory: DataDir
    vdl: Lsn | None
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

    def decrypt(self) -> SourceState:
        """Unlock the snapshot's key, and return the state with chunks that can be read."""
        root = self.unlock()
        return SourceState(self.state, self.chunks.with_codec(codec_for(root)), self.keyrings, root, self.store)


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


@dataclasses.dataclass(frozen=True, slots=True)
class BucketSnapshot:
    """A snapshot in the bucket of a cluster that may no longer exist. The caller keeps it from being deleted.

    Lock files and the keyring go below `work_dir`. `default_key` is the manager's, which may have moved with it.
    """

    backend: ChunkBackend
    name: str
    work_dir: Path
    moved_key: str
    default_key: Path

    @contextmanager
    def open(self) -> Iterator[OpenSnapshot]:
        self.work_dir.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=self.work_dir) as directory:
            store = CheckpointStore(Path(directory, "volume"), "", backend=self.backend)
            state, keyrings = store.snapshot(self.name), Keyrings([Path(directory)])
            if state.root:
                if (file := RecoveryFile.try_read(store.location.bucket)) is None:
                    raise StorageError(f"{self.backend.url} lacks the keyring of the snapshot")
                keyrings.write(keyring := file.find_keyring(state.root))
                key, suffix = LocalKey(self.default_key), f"/{Path(*self.default_key.parts[-2:])}"
                if keyring.key != key.name and keyring.key.endswith(suffix) and key.path.exists():
                    rotate(keyrings, state.root, key, also=key.name)
            yield OpenSnapshot(state, store.chunks, keyrings, self.moved_key, store)

    def read_guards(self) -> Guards | None:
        """Return None, because the API's record of the snapshot has them."""
        return None


SourceSnapshot = ExportedSnapshot | StoredSnapshot | BucketSnapshot


@dataclasses.dataclass(frozen=True, slots=True)
class NewCluster:
    """This describes a cluster to create.

    Attributes:
        password: the administrator's initial password, if it is known.
        guards: None if the manager gives the cluster its groups.
        toml: the text of its own configuration file, if it gets one.
        new_key: wraps a new root key, with which all chunks are encrypted.
        may_encrypt: allows `new_key` for an unencrypted source.
        source_key: the current location of the source's key, which the new cluster's keyring then names.
        share: False to copy and verify all chunks at once.
    """

    directory: DataDir
    name: str
    _: dataclasses.KW_ONLY
    password: str = dataclasses.field(default="", repr=False)
    guards: Guards | None = None
    toml: str = ""
    new_key: str = ""
    may_encrypt: bool = False
    source_key: str = ""
    share: bool = True


@contextmanager
def open_point_in_time(directory: DataDir, history: BackupHistory, target: Target) -> Iterator[SourceState]:
    """Pin and yield the state of the cluster in `directory` at `target`."""
    with history.at(target) as point:
        store = history.store
        yield SourceState(point.base, store.chunks, open_keyrings(directory), history.key, store, point)


def create_cluster(source: SourceState, new: NewCluster, progress: OnProgress) -> CreatedCluster:
    """Create a cluster in an empty directory. The file that marks it complete, cluster.json, is written last."""
    directory, key, end = new.directory, _choose_key(source, new), source.point or source.base
    with filling_directory(directory.root):
        created = create_from_checkpoint(
            directory.root,
            source.chunks,
            source.base,
            None if source.point is None else source.point.redo_chunks(),
            lambda: (end.lsn, end.time_us),
            share=new.share,
            progress=progress,
            root=key.root,
            reencrypt=key.reencrypt,
            origin=source.store,
        )
    if new.guards is not None:
        write_guards(directory, key.root, new.guards)
    if new.toml:
        write_durably(directory.root / RESTORED_CONFIG, new.toml.encode(), mode=0o600)
    directory.exclude_from_git()
    # If the source never ran, the first writer needs this file to create the administrator.
    if new.password or not created.lsn:
        directory.save_password(new.password, key.root)
    if key.keyring is not None:
        open_keyrings(directory).write(key.keyring)
    state = ClusterState(created.cluster_id, new.name, root_key_id="" if key.root is None else key.root.id)
    state.formats = choose_initial_formats(directory, source.read_formats())
    directory.save(state)
    return created


def _choose_key(source: SourceState, new: NewCluster) -> NewClusterKey:
    target = new.directory.root
    if new.new_key and new.may_encrypt:
        return NewClusterKey(*make_key(target, new.new_key), reencrypt=True)
    return key_for_new_cluster(source.keyrings, source.root, target, key=new.new_key, source_key=new.source_key)


def take_snapshot(history: BackupHistory, name: str, target: Target, progress: OnProgress) -> Checkpoint:
    """Save the state at `target` as a snapshot in the cluster's chunk store."""
    with history.at(target) as point:

        def read_redo() -> Iterator[bytes]:
            for chunk in point.redo_chunks():
                progress(1)
                yield chunk

        return history.store.add_snapshot(name, point.base, read_redo(), lambda: (point.lsn, point.time_us))


def write_export(
    source: OpenSnapshot, guards: Guards | None, name: str, path: Path, progress: OnProgress, *, new_key: str = ""
) -> None:
    """Write a snapshot into the empty directory `path`. With `new_key`, the export is encrypted with a new root key."""
    snapshot = dataclasses.replace(source.state, name=name)
    if snapshot.runs is not None and (size_bytes := snapshot.runs.size_bytes) > shutil.disk_usage(path).free:
        raise StorageError(f"an export of {size_bytes} bytes doesn't fit into {path}")
    save_guards(get_exported_path(path), guards)
    if not new_key:
        export_snapshot(source.chunks, snapshot, source.keyrings, path, progress)
        return
    (root, keyring), keyrings = make_key(path, new_key), Keyrings([path])
    snapshot = reencode(
        snapshot, source.decrypt().chunks, ChunkStore([LocalBlobStore(path)], codec_for(root)), progress
    )
    keyrings.write(keyring)
    finish_export(snapshot, keyrings, path)


def copy_with_new_key(
    directory: DataDir, store: CheckpointStore, source: OpenSnapshot, name: str, new_key: str, progress: OnProgress
) -> None:
    """Copy a snapshot within its cluster's `store`, and encrypt the copy with a new root key that `new_key` wraps."""
    old_codec, (root, keyring) = codec_for(source.unlock()), make_key(directory.root, new_key)
    source.keyrings.add(keyring)
    try:
        store.copy_snapshot(source.state, name, old_codec, codec_for(root), progress)
    except BaseException:
        source.keyrings.remove(root.id)
        raise


def delete_snapshot(directory: DataDir, store: CheckpointStore, name: str, warn: Callable[[str], None]) -> int:
    """Delete a snapshot with its guards, and with its keyring if nothing else needs that. Return the freed chunks."""
    root_id = store.snapshot(name).root
    freed_chunks = store.delete_snapshot(name)
    save_guards(get_imported_path(directory, name), None)
    if root_id not in ("", directory.load().root_key_id):
        try:
            is_needed = any(other.root == root_id for other in read_every_snapshot(store.manifests, store.record))
        except StorageError as error:  # the snapshot that can't be read may need the key
            warn(f"the snapshot's keyring is kept: {error}")
        else:
            if not is_needed:
                open_keyrings(directory).remove(root_id)
    return freed_chunks


def find_snapshot_guards(directory: DataDir, name: str, moved_key: str) -> Guards:
    """Return the guards that an imported snapshot came with, or else the cluster's current ones."""
    if (imported := load_guards(get_imported_path(directory, name))) is not None:
        return imported
    try:
        return read_guards(directory, unlock_cluster(directory, directory.load(), key=moved_key))
    except KeyUnavailableError:  # a snapshot needs at most its own key
        return Guards(omitted=["security groups and parameters, which can't be read without the cluster's key"])
