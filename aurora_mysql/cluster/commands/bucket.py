"""The commands that name a bucket: `restore --from`, `bucket move` and `bucket reclaim`."""

from __future__ import annotations

import argparse
import dataclasses
import importlib
import sys
from collections.abc import Callable
from pathlib import Path

from aurora_mysql.backup.history import BackupHistory
from aurora_mysql.backup.new_cluster import CreatedCluster
from aurora_mysql.backup.progress import Progress
from aurora_mysql.backup.reclaim import delete_foreign_objects, find_foreign_objects
from aurora_mysql.backup.times import Target, format_instant
from aurora_mysql.cluster.commands.manager_state import TRANSFER_MODULE
from aurora_mysql.cluster.commands.subcommands import CallSupervisor, add_action
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.bucket_source import BucketSource, OpenState
from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.config_checks import check_backup_bucket
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.recovery_file import RecoveredState, RecoveryUploader
from aurora_mysql.cluster.state.replaced_keys import write_replacements
from aurora_mysql.cluster.state.restored_config import RESTORED_CONFIG, format_settings
from aurora_mysql.cluster.state.snapshots import NewCluster, SourceState, create_cluster
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.relocation import Relocation
from aurora_mysql.storage.checkpoints.store import CheckpointStore

_OPTIONS = ("endpoint", "region", "allow_http", "credentials_file", "ca")


def add_bucket_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--endpoint", default="", metavar="URL", help="address of a service other than the vendor's")
    parser.add_argument("--region", default="", help="the bucket's region")
    parser.add_argument("--allow-http", action="store_true", help="allow an endpoint without TLS")
    text = "file with lines such as AWS_ACCESS_KEY_ID=... (default: the environment)"
    parser.add_argument("--credentials-file", default="", metavar="FILE", help=text)
    text = "PEM file with the endpoint's private authority or self-signed certificate (default: AWS_CA_BUNDLE)"
    parser.add_argument("--ca", default="", metavar="FILE", help=text)


def add_source_keys_option(parser: argparse.ArgumentParser) -> None:
    text = "open the bucket's backups with this key alone; repeat the option for snapshots that have their own keys"
    parser.add_argument("--source-key", dest="source_keys", action="append", default=[], metavar="KEY", help=text)


def has_bucket_options(options: argparse.Namespace) -> bool:
    return any(getattr(options, name) for name in _OPTIONS)


def to_backend(url: str, options: argparse.Namespace) -> ChunkBackend:
    if "://" not in url:
        raise ConfigError(f"{url!r} is not the address of a bucket, such as s3://bucket/path")
    files = options.credentials_file, options.ca
    credentials, ca = (path and str(Path(path).expanduser().absolute()) for path in files)
    return ChunkBackend(url.rstrip("/"), options.endpoint, options.region, options.allow_http, credentials, ca)


class BucketCommands:
    """The `bucket` command. `ask` sends a request to the supervisor."""

    def __init__(self, load_config: Callable[[argparse.Namespace], ClusterConfig], ask: CallSupervisor) -> None:
        self._load_config, self._call_supervisor = load_config, ask

    def add_to(self, command: Callable[..., argparse.ArgumentParser]) -> None:
        parser = command("bucket", None, "Keep the cluster's backups in an object store.")
        actions = parser.add_subparsers(required=True, metavar="ACTION")
        text = "Move the running cluster's checkpoints, snapshots and archived redo to a bucket."
        move = add_action(actions, "move", text, self.move)
        move.add_argument("url", help="an empty path in a bucket, such as s3://bucket/path")
        add_bucket_options(move)
        text = "claim the path without a conditional write, for a service that has none"
        move.add_argument("--no-conditional-writes", action="store_true", help=text)
        text = (
            "Resume the backups after this data directory was put back from an older copy. The bucket then has commits"
            " that the directory lacks, and this command deletes them. To keep them, first run `restore --from`."
        )
        reclaim = add_action(actions, "reclaim", text, self.reclaim)
        reclaim.add_argument("--accept-data-loss", action="store_true", help="delete; without this, only report")

    def move(self, options: argparse.Namespace) -> int:
        config, backend = self._load_config(options), to_backend(options.url, options)
        is_conditional = config.chunk_store_conditional_writes and not options.no_conditional_writes
        backend = dataclasses.replace(backend, conditional_writes=is_conditional)
        directory = DataDir(config.data_dir)
        state = directory.load()
        check_backup_bucket(config, backend)
        store = CheckpointStore(directory.root / "volume", state.cluster_id, backend=state.medium)
        root = unlock_cluster(directory, state, key=config.encryption_key)
        progress = Progress("move", 0, unit="objects")
        relocation = Relocation(store, backend, progress.add)
        relocation.check_destination()
        self._call_supervisor(options, SupervisorRpc.claim_bucket(backend=backend.to_json()))
        relocation.run()
        progress.finish()
        upload_recovery_file(directory, root, backend)
        print(f"the backups are now in {backend.url}")
        return 0

    def reclaim(self, options: argparse.Namespace) -> int:
        config = self._load_config(options)
        directory = DataDir(config.data_dir)
        if not (state := directory.load()).medium.url:
            raise ConfigError("this cluster has no bucket")
        root = unlock_cluster(directory, state, key=config.encryption_key)
        history = BackupHistory(directory.root, state.cluster_id, None, state.medium, root)
        foreign = find_foreign_objects(history)
        if not foreign.spans and not foreign.checkpoints:
            print("the bucket has no commit that this data directory lacks")
            return 0
        print(f"another history's objects of redo: {len(foreign.spans)}, checkpoints: {len(foreign.checkpoints)}")
        if foreign.last_time_us:
            print(f"it has commits until at least {format_instant(foreign.last_time_us)}")
        if not options.accept_data_loss:
            raise ConfigError("nothing was deleted: stop every other copy of this cluster, and add --accept-data-loss")
        delete_foreign_objects(history, foreign)
        print("they are deleted, and the writer uploads its own history within a minute")
        return 0


def upload_recovery_file(directory: DataDir, root: RootKey | None, backend: ChunkBackend) -> None:
    """Update the keyrings and settings in the cluster's bucket now. Raises AuroraError."""
    try:
        RecoveryUploader(directory, root).upload(backend.open_bucket())
    except OSError as error:
        raise StorageError(f"the keyrings and settings in {backend.url} are not up to date: {error}") from error


def restore_from_bucket(options: argparse.Namespace, target: Path, to: Target) -> CreatedCluster:
    """Create a cluster in `target` from the bucket. With `--copy`, the bucket is only read.

    The cluster gets the snapshot that `options` names, or else the state at `to`.

    Raises:
        AuroraError: the bucket can't be read, lacks that state, or its key is unavailable.
    """
    source = BucketSource(to_backend(options.source, options), target, source_keys=options.source_keys)
    snapshot_name = None if options.snapshot is None else source.find_snapshot(options.snapshot).name
    file, recovered = source.file, source.recovered
    if options.no_guards:
        recovered = RecoveredState(recovered.guards.drop_all(), password=recovered.password)
    directory, toml = DataDir(target), recovered.toml
    # Without its other settings, the cluster still needs its name, which `start` compares with the configuration's.
    if not toml and file.name != ClusterConfig().name:
        toml = format_settings({"said": ["name"], "name": file.name})
    new = NewCluster(
        directory,
        file.name,
        password=recovered.password,
        guards=recovered.guards,
        toml=toml,
        new_key=options.key or "",
        share=not options.copy,
    )

    def create(opened: OpenState) -> tuple[CreatedCluster, bool]:
        store, point = opened.store, opened.point
        redo = point if snapshot_name is None else None
        state = SourceState(point.base, store.chunks, opened.keyring, opened.root, store, redo)
        progress = Progress("restore", point.base.estimate_chunks(), unit="chunks")
        keyed = dataclasses.replace(new, source_key=opened.source_key)
        result = create_cluster(state, keyed, progress.add)
        progress.finish()
        return result, snapshot_name is None and point.is_latest

    created, is_latest = source.read(snapshot_name, to, create)
    write_replacements(directory, file.replaced_keys)  # the restored settings may name a replaced key
    omitted = list(recovered.guards.omitted)
    if recovered.manager is not None:  # its key is sealed with the new cluster's, so cluster.json comes first
        omitted += importlib.import_module(TRANSFER_MODULE).restore_state(recovered.manager, directory)
    elif file.sealed is None:
        omitted.append("the manager's state and the file admin-password, which need [chunk_store] key")
    _print_settings(directory, recovered, omitted)
    if is_latest:
        print(f"the bucket has no commit after {format_instant(created.time_us)}")
    return created


def _print_settings(directory: DataDir, recovered: RecoveredState, omitted: list[str]) -> None:
    """Print what the new cluster has and lacks."""
    kept = recovered.guards.describe_kept()
    if recovered.toml:
        kept.append(f"the settings, in {directory.root / RESTORED_CONFIG}")
    if recovered.manager is not None:
        kept.append("the manager's state")
    for text in omitted:
        print(f"aurora-mysql: warning: not copied: {text}", file=sys.stderr)
    for text in kept:
        print(f"kept: {text}")
