"""Export, import and move the manager's state. The functions block, and return notes for the user.

An export has `snapshots/`, `guards.json` with the home cluster's guards, `keyrings/` if that cluster is encrypted, and
`manager.json`, which is written last. It lacks the data of the API's clusters, which only their snapshots have.
"""

from __future__ import annotations

import json
import os
import shutil
import tempfile
import time
from collections.abc import Collection
from pathlib import Path

from aurora_mysql.backup.new_cluster import prepare_directory
from aurora_mysql.cluster.state.bucket_source import format_restore_command
from aurora_mysql.cluster.state.cluster_key import open_keyrings, unlock_cluster, unlock_root
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.guards import get_exported_path, load_guards, read_guards, save_guards, write_guards
from aurora_mysql.cluster.state.installation import find_bucket
from aurora_mysql.cluster.state.key_rotation import rotate
from aurora_mysql.cluster.state.manager_dir import DEFAULT_KEY_FILE, ManagerContent, ManagerDir
from aurora_mysql.cluster.state.replaced_keys import HOME_CLUSTER, read_replacements, write_replacements
from aurora_mysql.cluster.state.sealed_files import read_sealed, write_sealed
from aurora_mysql.cluster.state.snapshots import ExportedSnapshot
from aurora_mysql.cluster.state.source_keys import choose_source_key
from aurora_mysql.cluster.supervisor.shutdown import has_processes
from aurora_mysql.encryption.local_key import LocalKey
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError, VolumeFormatError
from aurora_mysql.manager.core.clusters import CLUSTERS, INSTANCES, list_clusters
from aurora_mysql.manager.core.replica_state import ReplicaState
from aurora_mysql.manager.core.store import FORMAT_VERSION, Store
from aurora_mysql.manager.restored_work import end_unfinished_work, leave_global_clusters
from aurora_mysql.manager.services.backups.buckets import RETIRED_BUCKETS
from aurora_mysql.manager.services.backups.files import copy_snapshot
from aurora_mysql.manager.services.backups.records import SNAPSHOTS
from aurora_mysql.manager.tables.document import Document, format_document, parse_document
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.chunks.keyrings import Keyrings
from aurora_mysql.util.durable_files import sync_directory, write_durably

_STATE_FILE, _KEY_FILE, _SNAPSHOTS_DIR = "manager.json", "key", "snapshots"


def export_state(home: DataDir, export: Path, cluster_key: str) -> list[str]:
    """Write the state and the snapshots of a manager, which may be running, to a new directory. Raises AuroraError."""
    manager = _find_manager(home)
    root, default_key = _unlock(home, cluster_key), manager.root / DEFAULT_KEY_FILE
    document = Store(manager.state_path, manager.open_key(cluster_key, may_write=False)).document
    prepare_directory(export)
    notes = [
        f"the export lacks the data of the cluster {cluster.identifier}, unless a snapshot has it"
        for cluster in list_clusters(manager, document).values()
    ]
    for name, record in list(document[SNAPSHOTS].items()):
        if record.get("is_only_stored"):  # it is part of its cluster's data
            del document[SNAPSHOTS][name]
        elif "bucket" in record and record["attributes"]["Status"] == "available":
            notes.append(f"the export lacks the data of the snapshot {name}, which is in {record['bucket']['url']}")
        elif record["attributes"]["Status"] == "available":
            _copy_snapshot(name, record["id"], manager.root, export)
        else:
            del document[SNAPSHOTS][name]
            notes.append(f"the export lacks the snapshot {name}, which is {record['attributes']['Status']}")
    if home.exists():
        save_guards(get_exported_path(export), read_guards(home, root))
    if root is None:
        notes.append("the export has access keys and secrets, and is not encrypted: keep it private")
    else:
        Keyrings([export]).write(open_keyrings(home).newest(root.id))
    # An earlier release imports a state only if it has the table of instances, even an empty one.
    tables = {name: table for name, table in document.items() if table or name == INSTANCES}
    content = {"format_version": FORMAT_VERSION, "tables": tables, "default_key": _try_read(default_key)}
    write_sealed(export / _STATE_FILE, json.dumps(content), root)
    return notes


def import_state(export: Path, home: DataDir, cluster_key: str, export_key: str) -> list[str]:
    """Replace the state of a stopped manager with an export's. `export_key`, if given, must open the export.

    Raises:
        AuroraError: the export is unusable, or `home` can't take it. The manager's state is unchanged then.
    """
    _check_stopped_single_machine(home)
    keyrings = Keyrings([export])
    for root_id in keyrings.root_ids() if export_key else ():
        choose_source_key([keyrings.newest(root_id)], [export_key], f"the export {export}")
    content = _read_export(export, export_key or cluster_key)
    manager, root, guards = ManagerDir(home), _unlock(home, cluster_key), load_guards(get_exported_path(export))
    document = parse_document(json.dumps(content["tables"]))
    default_key = manager.root / DEFAULT_KEY_FILE
    has_other_key = content["default_key"] not in (None, _try_read(default_key))
    if has_other_key and default_key.exists() and manager.has_data():
        raise ConfigError(f"the clusters and snapshots in {manager.root} have another default key than the export")
    if not home.exists():
        home.check_unused()
    home.prepare_run()
    with manager.lock():
        for name, record in document[SNAPSHOTS].items():
            if "bucket" not in record and not (manager.root / _SNAPSHOTS_DIR / record["id"] / "manifest.json").exists():
                _copy_snapshot(name, record["id"], export, manager.root)
        notes = _fail_absent_clusters(manager, document)
        notes += [f"not imported: {lost}" for lost in leave_global_clusters(document)]
        replaced = [manager.state_path, manager.root / _KEY_FILE, *([default_key] if has_other_key else [])]
        replaced.append(manager.call_log)  # only the replaced key decrypts it
        notes += _set_aside([path for path in replaced if path.exists()], manager)
        if has_other_key and content["default_key"] is not None:
            write_durably(default_key, content["default_key"].encode(), mode=0o600)
        _write_state(manager, document, cluster_key)
        if guards is not None and home.exists():  # the instances start before the manager has published them
            write_guards(home, root, guards)
        _update_default_key_path(manager)
    return notes


def restore_state(content: ManagerContent, home: DataDir, pending: Collection[str] = ()) -> list[str]:
    """Give a new cluster the manager's state from a bucket, and return what that state lacks. Raises AuroraError.

    `pending` names the clusters whose records tell the manager how to get their data.
    """
    if content["format_version"] > FORMAT_VERSION:
        raise VolumeFormatError("the manager's state in the bucket was written by a newer version")
    manager, document = ManagerDir(home), parse_document(json.dumps(content["tables"]))
    notes = [
        f"the API's snapshot {name}, which "
        + ("its cluster's bucket may have" if "stored_name" in record else "was not in the bucket")
        + (f" ({record['bucket']['url']})" if "bucket" in record else "")
        for name, record in document[SNAPSHOTS].items()
        if not record.get("is_only_stored")
    ]
    document[SNAPSHOTS] = {}
    notes += leave_global_clusters(document)
    with manager.lock():
        notes += _fail_absent_clusters(manager, document, pending)
        if content["default_key"] is not None:
            write_durably(manager.root / DEFAULT_KEY_FILE, content["default_key"].encode(), mode=0o600)
        _write_state(manager, document, "")
    return notes


def _write_state(manager: ManagerDir, document: Document, cluster_key: str) -> None:
    end_unfinished_work(document)
    state, key = (
        ReplicaState(revision=1, tables=format_document(document)),
        manager.open_key(cluster_key, may_write=True),
    )
    write_sealed(manager.state_path, json.dumps({"format_version": FORMAT_VERSION, **state._asdict()}), key)


def move_state(old_home: DataDir, home: DataDir, cluster_key: str) -> list[str]:
    """Move a stopped manager, with its clusters and snapshots, to the cluster that replaces its home cluster.

    Raises:
        AuroraError: the manager can't be moved. Nothing has changed then.
    """
    source, target = _find_manager(old_home), ManagerDir(home)
    home.load()
    if old_home.root.resolve() == home.root.resolve():
        raise ConfigError(f"the manager is already in {home.root}: name the directory that it replaces")
    for directory in (old_home, home):
        _check_stopped_single_machine(directory)
    if target.has_data():
        raise ConfigError(f"the manager in {home.root} has clusters or snapshots of its own: delete them first")
    key, root = source.open_key(cluster_key, may_write=False), _unlock(home, cluster_key)
    guards = read_guards(old_home, _unlock(old_home, cluster_key)) if old_home.exists() else None
    with source.lock():
        _copy_replacements(source, target)
        notes = _set_aside([target.root] if target.root.exists() else [], source)
        shutil.move(source.root, target.root)
        write_sealed(target.root / _KEY_FILE, key.to_line().decode(), root)
        for directory in (old_home, home):
            sync_directory(directory.root)
    if guards is not None:
        write_guards(home, root, guards)
    _update_default_key_path(target)
    return notes


def _copy_replacements(source: ManagerDir, target: ManagerDir) -> None:
    """Keep the manager from using a key again that `key rotate` has replaced, including its default key."""
    old_default, new_default = (LocalKey(manager.root / DEFAULT_KEY_FILE).name for manager in (source, target))
    replacements = read_replacements(target.home)
    for one in read_replacements(source.home):
        if one["key"] == old_default:
            one["key"] = new_default
        if one["scope"] != HOME_CLUSTER and one not in replacements:
            replacements.append(one)
    write_replacements(target.home, replacements)


def _find_manager(home: DataDir) -> ManagerDir:
    manager = ManagerDir(home)
    if not manager.state_path.exists():
        raise ConfigError(f"{home.root} has no manager state")
    return manager


def _unlock(home: DataDir, key: str) -> RootKey | None:
    return unlock_cluster(home, home.load(), key=key) if home.exists() else None


def _try_read(path: Path) -> str | None:
    return path.read_text() if path.exists() else None


def _check_stopped_single_machine(home: DataDir) -> None:
    if NodeDirectory(home.root).exists:
        raise ConfigError(
            f"{home.root} is one of several machines: export its manager, and import that on a single machine"
        )
    if has_processes(home):
        raise ConfigError(f"{home.root} is in use: run `aurora-mysql stop --data-dir {home.root}` first")


def _read_export(export: Path, key: str) -> ManagerContent:
    keyrings, path = Keyrings([export]), export / _STATE_FILE
    root = next((unlock_root(keyrings, root_id, key=key) for root_id in keyrings.root_ids()), None)
    if (text := read_sealed(path, root)) is None:
        raise ConfigError(f"{export} holds no exported manager (no {_STATE_FILE})")
    try:
        content = json.loads(text)
        if content["format_version"] > FORMAT_VERSION:
            raise VolumeFormatError(f"{path} was written by a newer version")
        return {
            "format_version": content["format_version"],
            "tables": dict(content["tables"]),
            "default_key": content["default_key"],
        }
    except (ValueError, KeyError, TypeError) as error:
        raise ConfigError(f"{path} is damaged: {error!r}") from None


def _copy_snapshot(name: str, snapshot_id: str, source: Path, target: Path) -> None:
    relative = Path(_SNAPSHOTS_DIR, snapshot_id)
    copy_snapshot(ExportedSnapshot(source / relative, ""), "", name, target / relative, lambda _: None)


def _fail_absent_clusters(manager: ManagerDir, document: Document, pending: Collection[str] = ()) -> list[str]:
    """Give the API's clusters that have no data here the status "failed", in which they can only be deleted."""
    notes = []
    document[RETIRED_BUCKETS] = {}  # their snapshots may have no other copy now
    for name, cluster in list_clusters(manager, document).items():
        if not cluster.is_home and not cluster.directory.exists() and name not in pending:
            record = document[CLUSTERS][name]
            record["attributes"]["Status"], record["operations"] = "failed", []
            record.pop("machines", None)
            source = "a snapshot"
            if (bucket := find_bucket(record)) is not None:
                source += f" or with `{format_restore_command(ChunkBackend(**bucket), name)}`"
            record.pop("bucket", None)  # deleting the record must not delete what may be the only backup
            notes.append(f"the cluster {name} has no data here: delete it, and restore it from {source}")
    return notes


def _set_aside(paths: list[Path], manager: ManagerDir) -> list[str]:
    """Move files that are about to be replaced into a new directory of `manager`."""
    if not paths:
        return []
    aside = Path(tempfile.mkdtemp(prefix=time.strftime("replaced-%Y%m%d-", time.gmtime()), dir=manager.root))
    for path in paths:
        shutil.move(path, aside / path.name)
    return [f"the state that this replaces is kept in manager/{aside.name}"]


def _update_default_key_path(manager: ManagerDir) -> None:
    """Make the keyrings that name the default key by its earlier path use its current one."""
    key = LocalKey(manager.root / DEFAULT_KEY_FILE)
    if not key.path.exists():
        return
    stores = [open_keyrings(cluster) for cluster in manager.list_cluster_dirs()]
    stores += [Keyrings([path]) for path in (manager.root / _SNAPSHOTS_DIR).glob("*")]
    suffix = os.sep + str(key.path.relative_to(manager.home.root))
    for keyrings in stores:
        for root_id in keyrings.root_ids():
            if (name := keyrings.newest(root_id).key) != key.name and name.endswith(suffix):
                rotate(keyrings, root_id, key, also=key.name)
