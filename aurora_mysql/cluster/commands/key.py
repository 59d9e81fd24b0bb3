"""The `key` command: create a key file, show and rotate a cluster's keys, and print the administrator's password."""

from __future__ import annotations

import argparse
import json
from collections.abc import Callable
from pathlib import Path
from typing import TypedDict

from aurora_mysql.cluster.commands.bucket import upload_recovery_file
from aurora_mysql.cluster.commands.subcommands import RunCommand, add_action
from aurora_mysql.cluster.state.cluster_key import open_external_provider, open_keyrings, unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import ClusterState, DataDir
from aurora_mysql.cluster.state.key_rotation import find_wrapped_roots, rotate
from aurora_mysql.encryption.keyring import unlock
from aurora_mysql.encryption.local_key import create_key_file
from aurora_mysql.errors import AuroraError, ConfigError

LoadConfig = Callable[[argparse.Namespace], ClusterConfig]
AddCommand = Callable[..., argparse.ArgumentParser]


class _KeyStatus(TypedDict):
    """One entry of `key show --json`."""

    root_key: str
    of: str
    keys: list[str]
    usable: bool
    reason: str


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
        show = action("show", self.show, "Show the keys of the cluster and its snapshots, and whether they are usable.")
        show.add_argument("--json", action="store_true", help="print JSON")
        rotation = action(
            "rotate",
            self.rotate,
            "Switch the cluster, and snapshots that use the same key, to a new key. Only root keys are re-wrapped:"
            " no data is rewritten, and the cluster stays available.",
        )
        rotation.add_argument("--key", help="the new key: local:/path or kms:... (default: the current KMS key)")
        rotation.add_argument("--keep-old", action="store_true", help="keep the old key valid as well")
        action("admin-password", self.password, "Show the administrator's initial password.")

    def create(self, options: argparse.Namespace) -> int:
        path = options.path.expanduser().absolute()
        key_id = create_key_file(path)
        print(f"key {key_id}: local:{path}")
        print("back up this file in a safe place: data encrypted with it can't be recovered without it")
        return 0

    def show(self, options: argparse.Namespace) -> int:
        config, directory, state = self._load_cluster(options)
        keyrings = open_keyrings(directory)
        documents: list[_KeyStatus] = []
        for root_id in keyrings.root_ids():
            versions = keyrings.read(root_id)
            if not versions:
                continue
            reason = ""
            try:
                unlock(versions, also=config.encryption_key)
            except AuroraError as error:
                reason = str(error)
            documents.append(
                {
                    "root_key": root_id,
                    "of": "cluster" if root_id == state.root_key_id else "snapshots",
                    "keys": [wrap.key for wrap in versions[0].wraps],
                    "usable": not reason,
                    "reason": reason,
                }
            )
        if options.json:
            print(json.dumps(documents, indent=2))
        for item in () if options.json else documents:
            usable = "usable" if item["usable"] else f"not usable: {item['reason']}"
            print(f"{item['of']:<10} root key {item['root_key']}  {', '.join(item['keys'])}  {usable}")
        if not documents and not options.json:
            print("nothing here is encrypted")
        return 0

    def rotate(self, options: argparse.Namespace) -> int:
        config, directory, state = self._load_cluster(options)
        if not state.root_key_id:
            raise ConfigError(f"{directory.root} is not encrypted")
        keyrings = open_keyrings(directory)
        old = keyrings.newest(state.root_key_id).key
        if options.key is None and old.startswith("local:"):
            raise ConfigError("specify the new key with --key (`aurora-mysql key create` generates one)")
        provider = open_external_provider(directory.root, options.key or old)
        roots = {state.root_key_id, *find_wrapped_roots(keyrings, old)}
        for root_id in sorted(roots):
            rotate(keyrings, root_id, provider, keep_old=options.keep_old, also=config.encryption_key)
        if state.medium.url:  # the bucket's keyrings must stop accepting the old key, even if the cluster is stopped
            upload_recovery_file(directory, unlock_cluster(directory, state), state.medium)
        old_key_note = f"; {old} still does" if options.keep_old and old != provider.name else ""
        print(f"{provider.name} now unlocks this cluster{old_key_note} ({len(roots)} root keys, no data was written)")
        return 0

    def password(self, options: argparse.Namespace) -> int:
        config, directory, state = self._load_cluster(options)
        print(directory.password(unlock_cluster(directory, state, key=config.encryption_key)))
        return 0

    def _load_cluster(self, options: argparse.Namespace) -> tuple[ClusterConfig, DataDir, ClusterState]:
        config = self._load_config(options)
        directory = DataDir(config.data_dir)
        return config, directory, directory.load()
