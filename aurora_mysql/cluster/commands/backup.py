"""The `snapshot`, `restore`, `clone` and `backtrack` commands.

All except `backtrack` work directly on the data directory. The cluster may be running or stopped, and is not blocked.
"""

from __future__ import annotations

import argparse
import dataclasses
import json
import re
import shlex
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import TypedDict

from aurora_mysql.backup.export import import_snapshot, is_export, open_export
from aurora_mysql.backup.history import BackupHistory
from aurora_mysql.backup.new_cluster import CreatedCluster, prepare_directory
from aurora_mysql.backup.progress import Progress
from aurora_mysql.backup.times import FutureTimeError, Position, Target, format_instant, is_time_of_day, parse_target
from aurora_mysql.cluster.commands.bucket import (
    add_bucket_options,
    add_source_keys_option,
    has_bucket_options,
    restore_from_bucket,
)
from aurora_mysql.cluster.commands.discarded import save_discarded
from aurora_mysql.cluster.commands.status import format_size
from aurora_mysql.cluster.commands.subcommands import CallSupervisor, add_action, format_command
from aurora_mysql.cluster.process.instance_rpc import WriterRpc
from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state import snapshots
from aurora_mysql.cluster.state.api_snapshots import ApiSnapshot, read_api_snapshots
from aurora_mysql.cluster.state.cluster_key import open_keyrings, unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.guards import (
    Guards,
    get_exported_path,
    get_imported_path,
    has_api_rules,
    load_guards,
    read_guards,
    save_guards,
)
from aurora_mysql.cluster.state.managed_overrides import BACKUP, apply_backup_windows
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.cluster.state.manager_dir import find_home
from aurora_mysql.cluster.state.replaced_keys import read_replacements
from aurora_mysql.cluster.state.restored_config import format_settings
from aurora_mysql.cluster.state.set_aside import is_set_aside
from aurora_mysql.cluster.state.source_keys import choose_source_key
from aurora_mysql.errors import AuroraError, ConfigError, KeyUnavailableError
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.util import path_checks
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.private_files import list_content

LoadConfig = Callable[[argparse.Namespace], ClusterConfig]
AddCommand = Callable[..., argparse.ArgumentParser]

_PROGRESS_INTERVAL_S = 5.0
_UNRECORDED = Guards(omitted=["security groups and parameters, which this export does not record"])


class BackupCommands:
    """The backup commands. `ask` sends a request to the supervisor."""

    def __init__(self, load_config: LoadConfig, ask: CallSupervisor) -> None:
        self._load_config = load_config
        self._call_supervisor = ask

    def add_to(self, command: AddCommand) -> None:
        """Register the commands by calling `command(name, run, description)`."""
        snapshot = command("snapshot", None, "Create, list, restore, delete, export and import snapshots.")
        actions = snapshot.add_subparsers(required=True, metavar="ACTION")

        def action(name: str, run: Callable[[argparse.Namespace], int], text: str) -> argparse.ArgumentParser:
            return add_action(actions, name, text, run)

        create = action("create", self.create, "Take a snapshot. It is kept until you delete it.")
        create.add_argument(
            "name", nargs="?", help="a letter, then letters, digits, '-', '_' or '.' (default: snapshot-DATE-TIME)"
        )
        text = "save the lost commits that DIR keeps after an old disk image, instead of the current data"
        create.add_argument("--from-discarded", type=Path, metavar="DIR", help=text)
        listing = action("list", self.list, "List the snapshots.")
        listing.add_argument("--json", action="store_true", help="print JSON")
        delete = action("delete", self.delete, "Delete a snapshot and free the space that only it uses.")
        delete.add_argument("name", help="snapshot to delete")
        restore = action("restore", self.restore_snapshot, "Restore a snapshot into a new cluster.")
        restore.add_argument("name", nargs="?", help="snapshot to restore (omit with --from)")
        restore.add_argument(
            "--from", dest="source", type=Path, metavar="DIR", help="restore the exported snapshot in DIR"
        )
        _add_target_options(restore)
        _add_key_options(restore)
        copy = action("copy", self.copy, "Copy a snapshot, optionally encrypting it with a new key.")
        copy.add_argument("name", help="snapshot to copy")
        copy.add_argument("new_name", metavar="NEW", help="name of the copy")
        copy.add_argument("--encrypted", action="store_true", help="encrypt the copy (needs --key)")
        _add_key_options(copy)
        export = action("export", self.export, "Export a snapshot to a directory that you can copy off-site.")
        export.set_defaults(source_key=None)
        export.add_argument("name", help="snapshot to export")
        export.add_argument("directory", type=Path, help="new directory to export to")
        importing = action("import", self.import_, "Import an exported snapshot into this cluster.")
        importing.add_argument("directory", type=Path, help="the exported snapshot's directory")
        importing.add_argument("--name", help="import the snapshot under this name (default: its original name)")

        clone = command("clone", self.clone, "Create a copy-on-write clone of the cluster's current data.")
        clone.set_defaults(key=None, source_key=None)
        _add_target_options(clone)
        back = command("backtrack", self.backtrack, "Rewind the running cluster to an earlier time, or undo a rewind.")
        _add_point_options(back.add_mutually_exclusive_group(required=True))
        to = command("restore", self.restore, "Restore the data as of a point in time into a new cluster.")
        state = to.add_mutually_exclusive_group(required=True)
        _add_point_options(state)
        state.add_argument("--snapshot", metavar="NAME", help="with --from, restore this snapshot of the bucket")
        _add_target_options(to)
        to.add_argument("--key", help="encrypt the new cluster with this key instead of the source's")
        to.add_argument(
            "--from", dest="source", metavar="URL", help="restore from this bucket, without a data directory"
        )
        add_source_keys_option(to)
        to.set_defaults(source_key=None)
        add_bucket_options(to)

    # -- snapshots ----------------------------------------------------------------------------------------------

    def create(self, options: argparse.Namespace) -> int:
        directory, history = self.open_history(options)
        name = options.name or time.strftime("snapshot-%Y%m%d-%H%M%S", time.gmtime())
        history.store.check_new_name(name)
        if options.from_discarded is not None:
            snapshot = save_discarded(history, directory.root, options.from_discarded, name)
        else:
            progress = Progress("snapshot", 0, unit="MiB of redo")
            snapshot = snapshots.take_snapshot(history, name, None, progress.add)
            progress.finish()
        print(f"snapshot {name}: LSN {snapshot.lsn}, last commit {format_instant(snapshot.time_us)}")
        return 0

    def list(self, options: argparse.Namespace) -> int:
        directory, history = self.open_history(options, offline=True)
        named = {snapshot.name: snapshot for snapshot in history.store.snapshots()}
        for identifier, known in self._read_api_snapshots(options, directory).items():
            if identifier in named:
                continue  # the name resolves to the cluster's own snapshot, so the other shows its stored name
            if known.stored_name in named:
                named[identifier] = named.pop(known.stored_name)
            elif known.path is not None and is_export(known.path):
                named[identifier] = open_export(known.path)[0]
        documents = [_snapshot_to_json(name, named[name]) for name in sorted(named)]
        if options.json:
            print(json.dumps(documents, indent=2))
            return 0
        if not documents:
            print("there are no snapshots")
        for item in documents:
            size = item["file_bytes"] + item["redo_bytes"]
            print(f"{item['name']:<32}  LSN {item['lsn']:<10}  {item['time']}  {format_size(size)}")
        return 0

    def delete(self, options: argparse.Namespace) -> int:
        directory, history = self.open_history(options, offline=True)
        store = history.store
        known = self._read_api_snapshots(options, directory)
        if options.name in [one.stored_name for one in known.values()] or self.find_api_snapshot(
            options, directory, store
        ):
            raise ConfigError(f"the API has taken the snapshot {options.name}, so only the API deletes it")
        freed_chunks = snapshots.delete_snapshot(directory, store, options.name, _warn)
        print(f"snapshot {options.name} deleted, {freed_chunks} chunk files freed")
        return 0

    def restore_snapshot(self, options: argparse.Namespace) -> int:
        if options.source is not None and options.name is not None and options.target is None:
            options.name, options.target = None, Path(options.name)
        target = _resolve_target(options)
        if (options.name is None) == (options.source is None):
            raise ConfigError("specify either a snapshot name or --from DIR")
        if options.source is None:
            directory, history = self.open_history(options, offline=True)
            if (known := self.find_api_snapshot(options, directory, history.store)) is not None:
                options.name, options.source = known.stored_name, None if known.stored_name else known.path
        if options.source is not None:
            export = snapshots.ExportedSnapshot(options.source, options.source_key or "")
            with export.open() as opened:
                _check_source_key(options, opened)
                # An export has no source cluster to take the cluster name and password from.
                return _create_cluster(options, opened.decrypt(), target, "aurora", "", export.read_guards())
        with _to_stored(options, directory, options.name).open() as opened:
            source, state = _check_source_key(options, opened, directory).decrypt(), directory.load()
            try:
                root = unlock_cluster(directory, state, key=self._load_config(options).encryption_key)
                password = directory.read_initial_password(root)
            except KeyUnavailableError as error:
                # The snapshot's key is enough: the snapshot contains the accounts and their passwords.
                print(f"the administrator's initial password was not copied: {error}", file=sys.stderr)
                password = ""
            guards = self._find_snapshot_guards(options, directory)
            return _create_cluster(options, source, target, state.name, password, guards)

    def copy(self, options: argparse.Namespace) -> int:
        directory, history = self.open_history(options, offline=True)
        store = history.store
        snapshot = self._find_stored(options, directory, store)
        store.check_new_name(options.new_name)
        if options.source_key and not (snapshot.root and options.key):
            raise ConfigError("--source-key requires --key and an encrypted snapshot to re-encrypt")
        imported = load_guards(get_imported_path(directory, options.name))
        progress = Progress("copy", snapshot.estimate_chunks(), unit="chunks")
        if not options.key and (snapshot.root or not options.encrypted):
            store.import_snapshot(snapshot, store.chunks, options.new_name, progress.add)
        else:
            with _to_stored(options, directory, snapshot.name).open() as opened:
                source = _check_source_key(options, opened, directory)
                snapshots.copy_with_new_key(directory, store, source, options.new_name, options.key or "", progress.add)
        progress.finish()
        save_guards(get_imported_path(directory, options.new_name), imported)
        encryption_note = f", encrypted with {options.key}" if options.key else ""
        print(f"snapshot {options.name} copied to {options.new_name}{encryption_note}")
        return 0

    def export(self, options: argparse.Namespace) -> int:
        directory, history = self.open_history(options, offline=True)
        snapshot = self._find_stored(options, directory, history.store)
        guards = self._find_snapshot_guards(options, directory)
        prepare_directory(options.directory)
        with _to_stored(options, directory, snapshot.name).open() as opened:
            progress = Progress("export", snapshot.estimate_chunks(), unit="chunks")
            snapshots.write_export(opened, guards, snapshot.name, options.directory, progress.add)
            progress.finish()
        print(f"snapshot {options.name} exported to {options.directory}")
        _warn_of_omitted(guards)
        return 0

    def import_(self, options: argparse.Namespace) -> int:
        directory, history = self.open_history(options, offline=True)
        expected, _ = open_export(options.directory)
        guards = load_guards(get_exported_path(options.directory))
        progress = Progress("import", expected.estimate_chunks(), unit="chunks")
        snapshot = import_snapshot(
            history.store, open_keyrings(directory), options.directory, options.name, progress.add
        )
        progress.finish()
        save_guards(get_imported_path(directory, snapshot.name), guards)
        print(f"snapshot {snapshot.name} imported")
        return 0

    def backtrack(self, options: argparse.Namespace) -> int:
        """Start a backtrack on the writer, and print its progress until it ends."""
        point, to = self._parse_own_point(options), options.to
        # The writer may be in another time zone. It resolves relative times itself, because commits use its clock.
        if isinstance(point, Position):
            to = f"LSN {point.lsn}"
        elif point is not None and is_time_of_day(to):
            to = format_instant(point)
        self._call_supervisor(options, WriterRpc.backtrack(to=to))
        last_phase, printed_s = "", 0.0
        while True:
            state = self._call_supervisor(options, WriterRpc.backtrack_state())
            if state is None:
                raise ControlError("the writer changed; check the old writer's log to see if the backtrack committed")
            if state["state"] == "failed":
                raise ControlError(f"backtrack failed, nothing has changed: {state['error']}")
            if state["state"] == "done":
                break
            if state["phase"] != last_phase or time.monotonic() - printed_s >= _PROGRESS_INTERVAL_S:
                print(f"{state['phase']}: {state['done']} rows", file=sys.stderr, flush=True)
                last_phase, printed_s = state["phase"], time.monotonic()
            time.sleep(0.25)
        print(
            f"the cluster is as of {state['to']} (LSN {state['lsn']}): {state['rows']} rows differed,"
            f" {state['filled_tables']} tables were restored, {state['change_records']} commits were undone"
        )
        print(f"took {state['elapsed_s']:.1f} s, clients waited {state['paused_s']:.1f} s")
        undo = ("--to-lsn", str(state["before_lsn"])) if "before_lsn" in state else ("--to", state["before"])
        print(f"to undo this: {format_command(options, 'backtrack', *undo)}")
        return 0

    # -- new clusters -------------------------------------------------------------------------------------------

    def clone(self, options: argparse.Namespace) -> int:
        target = _resolve_target(options)
        directory, history = self.open_history(options)
        return _create_from_history(options, directory, history, None, target, is_clone=True)

    def restore(self, options: argparse.Namespace) -> int:
        target = _resolve_target(options)
        if options.source is not None:
            began_s = time.monotonic()
            created = restore_from_bucket(options, target, _parse_point(options))
            _print_new_cluster(created, target, time.monotonic() - began_s, share_requested=False)
            return 0
        if options.snapshot is not None or any(options.source_keys) or has_bucket_options(options):
            raise ConfigError("--snapshot, --source-key and the bucket's options need --from")
        config = self._load_config(options)
        point = self._parse_own_point(options)
        directory, history = self.open_history(options)
        config = apply_backup_windows(config, ManagedSettings(directory, history.key).read(BACKUP))
        if isinstance(point, int) and not history.is_in_window(point, config.backup_retention_s):
            begin_us = time.time_ns() // 1000 - round(config.backup_retention_s * 1e6)
            raise ConfigError(f"the earliest restorable time is {format_instant(begin_us)} (backup_retention_s)")
        return _create_from_history(options, directory, history, point, target)

    # -- helpers ------------------------------------------------------------------------------------------------

    def _parse_own_point(self, options: argparse.Namespace) -> Target:
        """Parse --to or --to-lsn. If a fast clock of this cluster has shown a future time, offer its positions."""
        try:
            return _parse_point(options)
        except FutureTimeError as error:
            try:
                lsns = self.open_history(options)[1].find_shown_positions(error.instant_us)
            except AuroraError as cause:
                raise ConfigError(f"{error}, and the log was not searched for it: {cause}") from cause
            if not lsns:
                raise
            offers = ", ".join(f"LSN {lsn} (by the clock of that time)" for lsn in lsns)
            raise ConfigError(
                f"{error}, but the writer's clock has shown it. Choose a position with --to-lsn: {offers}"
            ) from None

    def _read_api_snapshots(self, options: argparse.Namespace, directory: DataDir) -> dict[str, ApiSnapshot]:
        try:
            return read_api_snapshots(directory, self._load_config(options).encryption_key)
        except KeyUnavailableError as error:
            _warn(f"the API's snapshots show their stored names: {error}")
            return {}

    def find_api_snapshot(
        self, options: argparse.Namespace, directory: DataDir, store: CheckpointStore
    ) -> ApiSnapshot | None:
        """Return the API's snapshot that the command names, unless one of the cluster's own has that name."""
        known = self._read_api_snapshots(options, directory).get(options.name)
        return None if known is None or store.manifests.has_snapshot(options.name) else known

    def _find_stored(self, options: argparse.Namespace, directory: DataDir, store: CheckpointStore) -> Checkpoint:
        if (known := self.find_api_snapshot(options, directory, store)) is None:
            return store.snapshot(options.name)
        if not known.stored_name:
            raise ConfigError(
                f"the snapshot {options.name} exists only as the export {known.path}: copy or import that"
            )
        return store.snapshot(known.stored_name)

    def _find_snapshot_guards(self, options: argparse.Namespace, directory: DataDir) -> Guards:
        key = options.source_key or self._load_config(options).encryption_key
        return snapshots.find_snapshot_guards(directory, options.name, key)

    def open_history(self, options: argparse.Namespace, *, offline: bool = False) -> tuple[DataDir, BackupHistory]:
        """Open the backup history. With `offline`, neither unlock the key nor ask the writer for its VDL."""
        config = self._load_config(options)
        directory = DataDir(config.data_dir)
        state = directory.load()
        key = None if offline else unlock_cluster(directory, state, key=config.encryption_key)
        vdl: Lsn | None = None
        if not offline and directory.find_process("supervisor") is not None:
            volume = self._call_supervisor(options, SupervisorRpc.status())["volume"]
            if volume is None:
                raise ControlError("the cluster has no writer now; try again")
            vdl = Lsn(volume["vdl"])
        return directory, BackupHistory(directory.root, state.cluster_id, vdl, state.medium, key)


_TIME_HELP = (
    "2026-01-31T12:00:00.5 (UTC unless it has an offset), 22:40 (the most recent 22:40 in local time), Unix seconds,"
    " now (the last commit), or a relative time: -90s, -10m, '2 hours ago'; includes exactly the commits acknowledged"
    " up to that time"
)


def _add_point_options(group: argparse._MutuallyExclusiveGroup) -> None:
    group.add_argument("--to", metavar="TIME", help=_TIME_HELP)
    group.add_argument("--to-lsn", type=int, metavar="LSN", help="include the commits up to this position in the log")


def _parse_point(options: argparse.Namespace) -> Target:
    """Parse --to or --to-lsn. For a time of day, show the date and time that it was resolved to."""
    if options.to is None:
        return None if options.to_lsn is None else Position(Lsn(options.to_lsn))
    point = parse_target(options.to, time.time_ns() // 1000)
    if isinstance(point, int) and is_time_of_day(options.to):
        print(f"{options.to} is {format_instant(point)}", file=sys.stderr)
    return point


def join_relative_times(arguments: list[str]) -> list[str]:
    """Rewrite ``--to -5m`` as ``--to=-5m``, because argparse would parse the relative time as an option."""
    joined: list[str] = []
    for argument in arguments:
        if joined and joined[-1] in ("--to", "--since", "--until") and re.match(r"-\d", argument):
            joined[-1] += f"={argument}"
        else:
            joined.append(argument)
    return joined


def _to_stored(options: argparse.Namespace, directory: DataDir, name: str) -> snapshots.StoredSnapshot:
    return snapshots.StoredSnapshot(snapshots.SourceCluster(directory, None, options.source_key or ""), name)


def _check_source_key(
    options: argparse.Namespace, opened: snapshots.OpenSnapshot, directory: DataDir | None = None
) -> snapshots.OpenSnapshot:
    """Require that `--source-key` opens the snapshot, and put the key's current name into `options`."""
    if not (options.source_key and opened.state.root):
        return opened
    opened.keyrings.newest(opened.state.root)  # reports a missing keyring
    replacements = [] if directory is None else read_replacements(find_home(directory) or directory)
    keyrings, subject = opened.keyrings.read(opened.state.root), f"the snapshot {opened.state.name}"
    options.source_key = choose_source_key(keyrings, [options.source_key], subject, replacements)
    return dataclasses.replace(opened, moved_key=options.source_key)


def _create_from_history(
    options: argparse.Namespace,
    directory: DataDir,
    history: BackupHistory,
    point: Target,
    target: Path,
    *,
    is_clone: bool = False,
) -> int:
    with snapshots.open_point_in_time(directory, history, point) as source:
        name, password = directory.load().name, directory.read_initial_password(history.key)
        guards = read_guards(directory, history.key)
        return _create_cluster(options, source, target, name, password, guards, is_clone=is_clone)


def _create_cluster(
    options: argparse.Namespace,
    source: snapshots.SourceState,
    target: Path,
    name: str,
    password: str,
    guards: Guards | None,
    *,
    is_clone: bool = False,
) -> int:
    """Create the cluster, and print what it has and lacks. `guards` is None for an export that records none."""
    began_s, guards = time.monotonic(), guards or _UNRECORDED
    if options.no_guards:
        guards = guards.drop_all()
    # `start` compares the name with the configuration's, and the operator has no file for a cluster of the API.
    given = None if options.data_dir is None else DataDir(options.data_dir)
    is_from_api = given is not None and (find_home(given) is not None or is_set_aside(given))
    new = snapshots.NewCluster(
        DataDir(target),
        name,
        password=password,
        guards=guards,
        toml=format_settings({"said": ["name"], "name": name}) if is_from_api else "",
        new_key=options.key or "",
        source_key=options.source_key or "",
        share=not options.copy,
    )
    progress = Progress("clone" if is_clone else "restore", source.base.estimate_chunks(), unit="chunks")
    created = snapshots.create_cluster(source, new, progress.add)
    progress.finish()
    _warn_of_omitted(guards)
    for text in guards.describe_kept():
        print(f"kept: {text}")
    _print_new_cluster(created, target, time.monotonic() - began_s, share_requested=is_clone and new.share)
    return 0


def _add_key_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--key", help="re-encrypt with this key: local:/path or kms:...")
    parser.add_argument("--source-key", help="open the snapshot with this key alone, for example if its key has moved")


def _add_target_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("target", nargs="?", type=Path, help="data directory of the new cluster")
    parser.add_argument(
        "--target-dir", dest="target_dir", type=Path, help="directory for the new cluster (alternative to the argument)"
    )
    text = "don't give the new cluster the source's security groups and parameters"
    parser.add_argument("--no-guards", action="store_true", help=text)
    text = "copy and verify all data now, instead of sharing the source's files or reading from its bucket at first"
    parser.add_argument("--copy", action="store_true", help=text)


def _warn(text: str) -> None:
    print(f"aurora-mysql: warning: {text}", file=sys.stderr)


def _warn_of_omitted(guards: Guards) -> None:
    for text in guards.omitted:
        _warn(f"not copied: {text}")


def _resolve_target(options: argparse.Namespace) -> Path:
    paths = [path for path in (options.target, options.target_dir) if path is not None]
    if len(paths) != 1:
        raise ConfigError("specify exactly one directory for the new cluster")
    target: Path = paths[0].absolute()
    if path_checks.exists(target) and (not path_checks.is_dir(target) or list_content(target)):
        raise ConfigError(f"{target} is not empty: specify a new directory")
    return target


class _ListedSnapshot(TypedDict):
    """This is an entry of `snapshot list --json`."""

    name: str
    lsn: Lsn
    time: str
    created: str
    cluster_id: str
    file_bytes: int
    redo_bytes: int


def _snapshot_to_json(name: str, snapshot: Checkpoint) -> _ListedSnapshot:
    return {
        "name": name,
        "lsn": snapshot.lsn,
        "time": format_instant(snapshot.time_us),
        "created": format_instant(snapshot.created_us),
        "cluster_id": snapshot.cluster_id,
        "file_bytes": snapshot.data_bytes,
        "redo_bytes": snapshot.redo_bytes,
    }


def _print_new_cluster(created: CreatedCluster, target: Path, elapsed_s: float, *, share_requested: bool) -> None:
    if share_requested and not created.shared:
        print("the chunks could not be shared (another file system?) and were copied")
    if created.origin_snapshot:
        print("once started, the cluster copies its data from the source's bucket, and needs access to it until then")
        print(f"if you never start it, delete the source's snapshot {created.origin_snapshot}")
    print(f"cluster {created.cluster_id} in {target}: LSN {created.lsn}, last commit {format_instant(created.time_us)}")
    command = f"aurora-mysql start --data-dir {shlex.quote(str(target))}"
    if has_api_rules(DataDir(target)):
        advice = f"on a port that its security groups allow, with `{command} --port PORT --reader-port 0`"
    else:
        advice = f"on free ports with `{command} --port 0 --reader-port 0`"
    print(f"took {elapsed_s:.1f} s; start it {advice}")
