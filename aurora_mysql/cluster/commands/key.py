"""The `key` command: create a key file, show and rotate the keys, and print the administrator's password."""

from __future__ import annotations

import argparse
import asyncio
import json
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path

from aurora_mysql.cluster.commands.key_text import format_rotation, format_row, list_rows
from aurora_mysql.cluster.commands.subcommands import RunCommand, add_action
from aurora_mysql.cluster.keys.connections import Machines, connect_machines
from aurora_mysql.cluster.keys.rotation import NotEncryptedError, RotationRequest, list_skipped, rotate_installation
from aurora_mysql.cluster.keys.rpc import KeysRpc
from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import ManagerDir, find_home
from aurora_mysql.cluster.state.replaced_keys import ALL_CLUSTERS, HOME_CLUSTER
from aurora_mysql.encryption.local_key import create_key_file
from aurora_mysql.encryption.providers import open_provider
from aurora_mysql.errors import ConfigError
from aurora_mysql.network.node_directory import NodeDirectory

LoadConfig = Callable[[argparse.Namespace], ClusterConfig]
AddCommand = Callable[..., argparse.ArgumentParser]


class KeyCommands:
    def __init__(self, load_config: LoadConfig) -> None:
        self._load_config = load_config

    def add_to(self, command: AddCommand) -> None:
        """Register the commands by calling `command(name, run, description)`."""
        key = command("key", None, "Create, show and rotate encryption keys.")
        actions = key.add_subparsers(required=True, metavar="ACTION")

        def action(name: str, run: RunCommand, text: str) -> argparse.ArgumentParser:
            return add_action(actions, name, text, run)

        create = action("create", self.create, "Generate a key file that only you can read. Back it up.")
        create.add_argument("path", type=Path, help="file to create, outside any data directory")
        text = "Show the keys of all clusters, snapshots and buckets on all machines, and whether they are usable."
        show = action("show", self.show, text)
        show.add_argument("--json", action="store_true", help="print JSON")
        rotation = action(
            "rotate",
            self.rotate,
            "Switch all clusters, snapshots and buckets that use the current key to a new key, on all machines. Only"
            " root keys are re-wrapped: no data is rewritten, and the clusters stay available.",
        )
        rotation.add_argument("--key", help="the new key: local:/path or kms:... (default: the current KMS key)")
        text = "the key to replace (default: that of the configuration file and its cluster, or of --cluster)"
        rotation.add_argument("--old-key", metavar="KEY", help=text)
        rotation.add_argument("--keep-old", action="store_true", help="keep the old key valid as well")
        for parser in (show, rotation):
            parser.add_argument("--this-machine", action="store_true", help="skip the other machines")
        action("admin-password", self.password, "Show the administrator's initial password.")

    def create(self, options: argparse.Namespace) -> int:
        path = options.path.expanduser().absolute()
        key_id = create_key_file(path)
        print(f"key {key_id}: local:{path}")
        print("back up this file in a safe place: data encrypted with it can't be recovered without it")
        return 0

    def show(self, options: argparse.Namespace) -> int:
        selection = _Selection(options, self._load_config(options))

        async def survey(machines: Machines) -> int:
            surveys = await machines.ask_all(KeysRpc.survey_keys(scope=selection.scope, moved_key=selection.moved_key))
            rows, skipped = list_rows(surveys, selection.scope), list_skipped(machines, surveys)
            if options.json:
                print(json.dumps(rows, indent=2))
            for row in () if options.json else rows:
                print(format_row(row, len(surveys)))
            if not (rows or skipped or options.json):
                print("nothing here is encrypted")
            _print_errors("skipped", skipped)
            # Without its own key, a machine can't read the manager's records, and the first line has explained that.
            is_explained = not machines.skipped and any(row["of"] == "cluster" and not row["usable"] for row in rows)
            return 1 if skipped and not is_explained else 0

        return selection.run(survey)

    def rotate(self, options: argparse.Namespace) -> int:
        selection = _Selection(options, self._load_config(options))
        request = RotationRequest(
            selection.scope, options.key or "", options.old_key or "", options.keep_old, selection.moved_key
        )
        try:
            outcome = selection.run(lambda machines: rotate_installation(machines, request))
        except NotEncryptedError as error:
            reason = f", as far as is known: {error}" if str(error) else ""
            raise ConfigError(f"{selection.directory.root} is not encrypted{reason}") from None
        if outcome.failures:
            _print_errors("not rotated", outcome.failures)
            raise ConfigError("the rotation is incomplete: keep both keys, fix what is named above, and repeat it")
        print("\n".join(format_rotation(outcome, selection.list_other_regions())))
        return 0

    def password(self, options: argparse.Namespace) -> int:
        config = self._load_config(options)
        directory = DataDir(config.data_dir)
        print(directory.password(unlock_cluster(directory, directory.load(), key=config.encryption_key)))
        return 0


class _Selection:
    """The clusters and the machines that the options select."""

    def __init__(self, options: argparse.Namespace, config: ClusterConfig) -> None:
        self.directory, self._config, self._is_local = DataDir(config.data_dir), config, options.this_machine
        self._home = find_home(self.directory) or self.directory
        if options.cluster is None and not ManagerDir(self.directory).state_path.exists():
            self.directory.load()  # explains what is wrong with the directory
        self.scope = ALL_CLUSTERS if options.cluster is None else HOME_CLUSTER
        if self._home is not self.directory:
            self.scope = self.directory.root.name
        # The supervisors have other working directories.
        self.moved_key = config.encryption_key and open_provider(config.encryption_key).name

    def list_other_regions(self) -> list[str]:
        regions = NodeDirectory(self._home.root).regions
        return [] if regions is None else [one.name for one in regions.others]

    def run[T](self, work: Callable[[Machines], Awaitable[T]]) -> T:
        async def connect_and_work() -> T:
            async with connect_machines(self._home, self._config, is_local=self._is_local) as machines:
                return await work(machines)

        node_dir = NodeDirectory(self._home.root)
        if self._is_local and node_dir.exists:
            others = [machine.name for machine in node_dir.roster.machines if machine.name != node_dir.name]
            _print_errors("note", [f"run this on {name} too" for name in others])
        return asyncio.run(connect_and_work())


def _print_errors(label: str, texts: list[str]) -> None:
    for text in texts:
        print(f"aurora-mysql: {label}: {text}", file=sys.stderr)
