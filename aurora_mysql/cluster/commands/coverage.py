"""Declare which of an installation's clusters each command covers, and select them with `--cluster`."""

from __future__ import annotations

import argparse
import sys
from enum import Enum, auto
from pathlib import Path
from typing import Final

from aurora_mysql.cluster.commands.subcommands import walk_commands
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.installation import ClusterList, InstalledCluster, list_clusters
from aurora_mysql.cluster.state.manager_dir import ManagerDir, find_home
from aurora_mysql.errors import ConfigError


class Coverage(Enum):
    """The clusters on which a command acts."""

    #: Every cluster, unless `--cluster` selects one. The command names what it has skipped.
    ALL = auto()
    #: The cluster that `--cluster` selects, by default the configuration file's.
    ONE = auto()
    #: The configuration file's cluster. The API changes the others, and would undo what the command does to them.
    HOME = auto()
    #: The installation as a whole, with its machines, its manager and all clusters.
    INSTALLATION = auto()
    #: No cluster.
    NONE = auto()


#: Every command has to be here.
COMMANDS: Final = {
    **dict.fromkeys(("status", "verify", "upgrade", "key show", "key rotate", "machine recover"), Coverage.ALL),
    **dict.fromkeys(("client", "url", "failover", "logs", "load", "password reset"), Coverage.ONE),
    **dict.fromkeys(("restore", "backtrack", "clone", "export-parquet", "backup verify"), Coverage.ONE),
    **dict.fromkeys(("snapshot create", "snapshot list", "snapshot delete", "snapshot restore"), Coverage.ONE),
    **dict.fromkeys(("snapshot copy", "snapshot export", "snapshot import", "bucket reclaim"), Coverage.ONE),
    **dict.fromkeys(("copy replace", "copy cancel", "key admin-password", "compare"), Coverage.ONE),
    **dict.fromkeys(("migrate check", "migrate start", "migrate status", "migrate compare"), Coverage.ONE),
    **dict.fromkeys(("migrate cutover", "migrate revert", "migrate finish"), Coverage.ONE),
    **dict.fromkeys(("reader", "engine-version", "reload", "bucket move"), Coverage.HOME),
    **dict.fromkeys(("start", "init", "stop", "restart", "api", "env"), Coverage.INSTALLATION),
    **dict.fromkeys(("manager export", "manager import", "manager move"), Coverage.INSTALLATION),
    **dict.fromkeys(("machine add", "machine list", "machine remove", "machine revoke"), Coverage.INSTALLATION),
    **dict.fromkeys(("region list", "region switch", "region promote", "region remove"), Coverage.INSTALLATION),
    **dict.fromkeys(("key create", "sample", "completion", "help"), Coverage.NONE),
}
#: For each command that covers only the home cluster, what does the same for a cluster of the API.
API_ALTERNATIVES: Final = {
    "reader": "`aws rds create-db-instance` or `delete-db-instance`",
    "engine-version": "`aws rds modify-db-cluster --engine-version`",
    "reload": "`aws ec2 authorize-security-group-ingress`",
    "bucket move": "the setting `[manager] cluster_backups`",
}
#: Nobody takes the output of these for a statement about the other clusters, and scripts run them often.
_WITHOUT_NOTE: Final = ("client", "url", "key admin-password", "logs", "load")
_MAX_NAMES_IN_NOTE = 10
_HELP = {
    Coverage.ALL: "act only on this cluster (default: all clusters)",
    Coverage.ONE: "the cluster's name (default: the configuration file's cluster)",
    Coverage.HOME: "the name of the configuration file's cluster",
}


def add_cluster_options(root: argparse.ArgumentParser) -> None:
    """Give `--cluster` to the commands that select a cluster. Raises KeyError for a command that isn't declared."""
    parsers = dict(walk_commands(root))
    root.set_defaults(cluster=None)
    for name in list_runnable(root):
        parsers[name].set_defaults(command_name=name)
        if text := _HELP.get(COMMANDS[name]):
            _add_cluster_option(parsers[name], text)
            # Like --config, the option may also come before the action, as in `snapshot --cluster shop list`.
            _add_cluster_option(parsers[name.partition(" ")[0]], argparse.SUPPRESS)


def list_runnable(root: argparse.ArgumentParser) -> list[str]:
    """Return the names of the commands, without groups such as `snapshot`."""
    names = [name for name, _ in walk_commands(root) if name]
    return [name for name in names if not any(other.startswith(f"{name} ") for other in names)]


def _add_cluster_option(parser: argparse.ArgumentParser, text: str) -> None:
    flags = parser._option_string_actions
    if "--cluster" in flags:
        return
    if [flag for flag in flags if flag.startswith("--c")] == ["--config"]:
        # Existing scripts may abbreviate --config to --c, which argparse would reject as ambiguous.
        parser.add_argument("--c", dest="config", type=Path, default=argparse.SUPPRESS, help=argparse.SUPPRESS)
    parser.add_argument("--cluster", metavar="NAME", default=argparse.SUPPRESS, help=text)


def apply_selection(options: argparse.Namespace, config: ClusterConfig) -> None:
    """Make `options` name the directory of the cluster that `--cluster` selects. Raises ConfigError.

    `config` is the configuration that the other options select.
    """
    command = options.command_name
    if COMMANDS[command] not in _HELP:
        raise ConfigError(f"`{command}` doesn't act on a single cluster, so it takes no --cluster")
    cluster = _list_installation(config).find(options.cluster)
    if COMMANDS[command] is Coverage.HOME and not cluster.is_home:
        raise ConfigError(f"{cluster.name} is a cluster of the API: use {API_ALTERNATIVES[command]} instead")
    if COMMANDS[command] is Coverage.ONE and not cluster.is_local:
        raise ConfigError(f"this machine has no part of {cluster.name}: run the command on a machine that has one")
    options.typed_paths = options.config, options.data_dir
    options.selected = cluster
    options.data_dir = cluster.directory.root
    if not cluster.is_home:
        options.config = None  # the manager writes this cluster's configuration file


def select_clusters(options: argparse.Namespace, config: ClusterConfig) -> ClusterList:
    """Return the clusters on which a command that covers all clusters acts."""
    if options.cluster is not None:
        return ClusterList([options.selected])
    directory = DataDir(config.data_dir)
    if find_home(directory) is None:
        return _list_installation(config)
    directory.load()  # explains what is wrong with the directory
    listed = [one for one in _list_installation(config).clusters if one.directory.root == directory.root]
    return ClusterList(listed or [InstalledCluster(config.name, directory.root.name, directory, False, True, None)])


def needs_note(options: argparse.Namespace) -> bool:
    """Return whether the command acts on one cluster that the user has not chosen."""
    is_single = COMMANDS[options.command_name] in (Coverage.ONE, Coverage.HOME)
    has_own_source = getattr(options, "source", None) is not None  # the value of --from
    return is_single and options.cluster is None and options.command_name not in _WITHOUT_NOTE and not has_own_source


def note_other_clusters(options: argparse.Namespace, home: DataDir) -> None:
    """Name the API's clusters on this machine, so that nobody takes a success for theirs too."""
    if not ManagerDir(home).list_cluster_dirs():
        return
    if not (names := [one.name for one in list_clusters(home).clusters if not one.is_home]):
        return
    more = f" and {len(names) - _MAX_NAMES_IN_NOTE} more" if len(names) > _MAX_NAMES_IN_NOTE else ""
    advice = API_ALTERNATIVES.get(options.command_name, "--cluster NAME")
    others = ", ".join(names[:_MAX_NAMES_IN_NOTE]) + more
    note = f"this covers only the configuration file's cluster; for {others}, use {advice}"
    print(f"aurora-mysql: note: {note}", file=sys.stderr)


def _list_installation(config: ClusterConfig) -> ClusterList:
    directory = DataDir(config.data_dir)
    return list_clusters(find_home(directory) or directory, config.encryption_key)
