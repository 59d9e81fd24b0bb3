"""Open the states of a cluster that is known only by its bucket."""

from __future__ import annotations

import shlex
import sys
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from aurora_mysql.backup.history import RestorePoint, find_in_bucket
from aurora_mysql.backup.placement import TargetError
from aurora_mysql.backup.times import Target
from aurora_mysql.cluster.state.api_snapshots import resolve_stored_name
from aurora_mysql.cluster.state.recovery_file import RecoveryFile
from aurora_mysql.cluster.state.source_keys import choose_source_key
from aurora_mysql.encryption.keyring import Keyring, unlock
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS, to_manifest_name
from aurora_mysql.storage.checkpoints.missing_chunks import is_complete
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.object_client.client import use_long_retries
from aurora_mysql.util.formats import FixedFormats
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN

#: A read starts this many times before it gives up on a source that keeps deleting its checkpoint.
_MAX_ATTEMPTS = 3


class DeletedMeanwhileError(StorageError):
    """The running source has deleted the state that was being read, which says nothing about the backup."""


@dataclass(frozen=True, slots=True)
class OpenState:
    """A state of the bucket, the store that decrypts it, and its key unless it is unencrypted.

    `source_key` is the one of the source keys that has unlocked `root`, if any were given.
    """

    point: RestorePoint
    store: CheckpointStore
    keyring: Keyring | None
    root: RootKey | None
    source_key: str


def format_restore_command(backend: ChunkBackend, target: str, snapshot: str = "") -> str:
    """Return the command that copies the newest state in `backend`, or a snapshot, to the new directory `target`."""
    words = ["aurora-mysql", "restore", "--from", backend.url]
    for name in ("endpoint", "region", "credentials_file", "ca"):
        if value := getattr(backend, name):
            words += [f"--{name.replace('_', '-')}", value]
    words += ["--allow-http"] if backend.allow_http else []
    return shlex.join([*words, "--copy", *(("--snapshot", snapshot) if snapshot else ("--to", "now")), target])


class BucketSource:
    """Reads the bucket's settings. Lock files go below `directory`, and `moved_key` is tried besides the stored keys.

    With `source_keys`, one of those must unlock everything that is read.

    Attributes:
        store: lists the checkpoints and snapshots, without a key.
        has_archive: False for the bucket of a release that wrote only checkpoints and snapshots.
        has_lost_settings: the bucket lacks recovery.json, although its release has written that file.

    Raises:
        AuroraError: the bucket can't be read or has no backups, or the key of its settings is unavailable.
    """

    def __init__(
        self, backend: ChunkBackend, directory: Path, moved_key: str = "", *, source_keys: Sequence[str] = ()
    ) -> None:
        self._source_keys = list(filter(None, source_keys))
        self._backend, self._volume_dir, self._moved_key = backend, directory / "volume", moved_key
        bucket = backend.open_bucket()
        try:
            file = RecoveryFile.try_read(bucket)
            owner = bucket.read_owner() if file is None else file.cluster_id
        except (OSError, ValueError) as error:
            raise StorageError(f"{backend.url} can't be read: {error}") from error
        if owner is None:
            raise ConfigError(f"{backend.url} has no cluster's backups")
        self.file, self.store = file or RecoveryFile(owner), CheckpointStore(self._volume_dir, owner, backend=backend)
        self._buckets = [self.store.location.bucket]
        self.has_archive = file is not None or any(self.store.archive.list_ranges())
        self.has_lost_settings = file is None and self.has_archive
        sealing = None if self.file.sealed is None else self.file.find_keyring(self.file.sealed[0])
        self.recovered = self.file.open(self._choose_source_key(sealing, "the backup") or moved_key)

    def _choose_source_key(self, keyring: Keyring | None, subject: str) -> str:
        if keyring is None or not self._source_keys:
            return ""
        subject = f"{subject} in {self._backend.url}"
        return choose_source_key([keyring], self._source_keys, subject, self.file.replaced_keys)

    def take_read_failure(self) -> str:
        """Return why a read has failed since the last call, or "". What looks like damage may then be an outage."""
        failure = ""
        for bucket in self._buckets:
            failure = bucket.read_failure or failure
            bucket.read_failure = ""
        return failure

    def find_snapshot(self, text: str) -> Checkpoint:
        """Return the snapshot with this name, or with this identifier of the API. Raises StorageError."""
        snapshots = {snapshot.name: snapshot for snapshot in self.store.snapshots()}
        if (name := resolve_stored_name(text, snapshots)) not in snapshots:
            raise StorageError(f"there is no snapshot {text!r}; the bucket has {', '.join(snapshots) or 'none'}")
        return snapshots[name]

    def read[T](self, snapshot_name: str | None, target: Target, work: Callable[[OpenState], T]) -> T:
        """Run `work` on the snapshot that :meth:`find_snapshot` has named, or else on the state at `target`.

        Nothing is pinned, since the caller may only be allowed to read. If a running source deletes the checkpoint
        meanwhile, `work` is repeated with another one, so it must clean up after a failure.

        Raises:
            DeletedMeanwhileError: the snapshot was deleted, or the checkpoint of every attempt was.
            AuroraError: the state can't be read for another reason.
        """
        if snapshot_name is not None:
            return self._read_snapshot(snapshot_name, work)
        for attempt in range(_MAX_ATTEMPTS):
            if attempt:
                print("the source has deleted the checkpoint meanwhile; starting again from another", file=sys.stderr)
            needed = self._list_bases()
            try:
                opened = self._open(None, target)
                base = opened.point.base
                # A bucket without any redo has no name for the empty database.
                needed = {to_manifest_name(base.lsn)} if base.lsn else needed & {to_manifest_name(ZERO_LSN)}
                return work(opened)
            except TargetError:
                raise
            except StorageError:
                # A cluster deletes a manifest before the chunks and the redo that only this manifest needs.
                if needed <= self._list_bases():
                    raise
        raise DeletedMeanwhileError(
            f"the running source has deleted the checkpoint during each of {_MAX_ATTEMPTS} attempts to read it:"
            " take a snapshot there and pass --snapshot, or raise its backup_retention_s"
        )

    def _list_bases(self) -> set[str]:
        """Return the names of the checkpoints. The empty database is one while the bucket has the start of the log."""
        first = next(self.store.archive.list_ranges(), None)
        empty = {to_manifest_name(ZERO_LSN)} if first is not None and first.first_lsn == FIRST_LSN else set()
        return self.store.manifests.list_all(CHECKPOINTS) | empty

    def _read_snapshot[T](self, name: str, work: Callable[[OpenState], T]) -> T:
        try:
            return work(self._open(name, None))
        except StorageError as error:
            if name in self.store.manifests.list_all(SNAPSHOTS):
                raise
            raise DeletedMeanwhileError(f"the snapshot {name} was deleted while it was being read") from error

    def _open(self, snapshot_name: str | None, target: Target) -> OpenState:
        file, snapshot = self.file, None if snapshot_name is None else self.find_snapshot(snapshot_name)
        root_id = snapshot.root if snapshot else file.root_key_id or next((one.root for one in self.store.all()), "")
        keyring = file.find_keyring(root_id) if root_id else None
        key = self._choose_source_key(keyring, f"the snapshot {snapshot.name}" if snapshot else "the backup")
        root = None if keyring is None else unlock([keyring], also=key or self._moved_key)
        with use_long_retries():  # the bucket has answered, so its address is right
            store = CheckpointStore(
                self._volume_dir, file.cluster_id, backend=self._backend, root=root, formats=FixedFormats(file.formats)
            )
        self._buckets.append(store.location.bucket)
        if snapshot is None:
            return OpenState(find_in_bucket(store, target, has_archive=self.has_archive), store, keyring, root, key)
        if not is_complete(snapshot, None, store.chunks):
            raise StorageError(f"the bucket has lost chunks of the snapshot {snapshot.name}")
        return OpenState(RestorePoint(store, lambda *_: (), snapshot, snapshot.lsn, None), store, keyring, root, key)
