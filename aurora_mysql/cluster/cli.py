"""The `aurora-mysql` command."""

from __future__ import annotations

import argparse
import asyncio
import dataclasses
import logging
import os
import re
import signal
import sys
from functools import partial
from pathlib import Path
from typing import NoReturn

import aurora_mysql
from aurora_mysql.catalog.engine_versions import ENGINE_VERSIONS
from aurora_mysql.cluster.commands.background import StartOptions, advise_start, is_detached, start_detached
from aurora_mysql.cluster.commands.backup import BackupCommands, join_relative_times
from aurora_mysql.cluster.commands.backup_verify import BackupVerifyCommand
from aurora_mysql.cluster.commands.bucket import BucketCommands
from aurora_mysql.cluster.commands.copy import CopyCommands
from aurora_mysql.cluster.commands.coverage import add_cluster_options, apply_selection, needs_note, note_other_clusters
from aurora_mysql.cluster.commands.engine_version import change_engine_version
from aurora_mysql.cluster.commands.help import add_help_commands
from aurora_mysql.cluster.commands.key import KeyCommands
from aurora_mysql.cluster.commands.load import LoadCommand
from aurora_mysql.cluster.commands.logs import LogCommands
from aurora_mysql.cluster.commands.machines import FleetCommands, add_node_options, parse_node_options
from aurora_mysql.cluster.commands.manager import ManagerCommands
from aurora_mysql.cluster.commands.manager_state import ManagerStateCommands
from aurora_mysql.cluster.commands.migrate import MigrateCommands, insert_default_action
from aurora_mysql.cluster.commands.parquet import ParquetCommand
from aurora_mysql.cluster.commands.regions import RegionCommands
from aurora_mysql.cluster.commands.reload import reload_security_groups
from aurora_mysql.cluster.commands.service import ServiceCommands, separate_client_arguments
from aurora_mysql.cluster.commands.start import initialise, start
from aurora_mysql.cluster.commands.status_command import StatusCommand, check_not_waiting
from aurora_mysql.cluster.commands.subcommands import (
    CONFIG_HELP,
    DATA_DIR_HELP,
    RunCommand,
    move_leading_options,
    parse_duration,
)
from aurora_mysql.cluster.fleet.region_join import without_other_bucket
from aurora_mysql.cluster.fleet.token_source import TOKEN_VARIABLE, take_token
from aurora_mysql.cluster.process.methods import Request
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.cluster.process.supervisor_rpc import SupervisorRpc
from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.config_file import find_data_dir, load_config
from aurora_mysql.cluster.state.config_text_rules import normalize_engine_version
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import find_home, find_managed_config
from aurora_mysql.cluster.state.postgresql_ports import check_postgresql_change
from aurora_mysql.cluster.state.process_versions import check_supervisor
from aurora_mysql.cluster.state.restored_config import RESTORED_CONFIG
from aurora_mysql.errors import AuroraError, ConfigError, KeyUnavailableError
from aurora_mysql.network.node_directory import NodeDirectory
from aurora_mysql.util import path_checks
from aurora_mysql.util.aws_environment import undo_exports
from aurora_mysql.util.private_files import keep_files_private
from aurora_mysql.util.threads import ThreadPool

log = logging.getLogger(__name__)

_DEFAULT_CONFIG = Path("conf/cluster.toml")
EXIT_NO_KEY = 5


class _ArgumentParser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        """Report a usage error without the password of a URL that it quotes."""
        super().error(re.sub(r"(://[^:@\s]*):.*@", r"\1:***@", message))


def main(arguments: list[str] | None = None) -> int:
    """Run a command and return its exit code: 0 success, 1 failure, 2 usage error, 5 encryption key unavailable."""
    keep_files_private()
    undo_exports(os.environ)  # for the processes that this command starts, too
    arguments = move_leading_options(sys.argv[1:] if arguments is None else arguments) or ["help"]
    options = _build_parser().parse_args(
        separate_client_arguments(join_relative_times(insert_default_action(arguments)))
    )
    options.command_line = arguments
    try:
        if options.cluster is not None:
            apply_selection(options, _load_config(options))
        elif needs_note(options):
            note_other_clusters(options, DataDir(_load_config(options).data_dir))
        result: int = options.run(options)
        sys.stdout.flush()
        return result
    except KeyUnavailableError as error:
        print(f"aurora-mysql: {error}", file=sys.stderr)
        return EXIT_NO_KEY
    except AuroraError as error:
        print(f"aurora-mysql: {error}", file=sys.stderr)
        return 1
    except BrokenPipeError:
        # The reader closed the pipe (`aurora-mysql status | head`). Stop the interpreter from flushing to it at exit.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 1
    except OSError as error:
        print(f"aurora-mysql: {error}", file=sys.stderr)
        return 1


def _build_parser() -> argparse.ArgumentParser:
    parser: argparse.ArgumentParser = _ArgumentParser(
        prog="aurora-mysql", description="A self-hosted database cluster modelled on Amazon Aurora MySQL."
    )
    parser.add_argument("--version", action="version", version=f"aurora-mysql {aurora_mysql.__version__}")
    commands = parser.add_subparsers(required=True, metavar="COMMAND")

    def command(name: str, run: RunCommand | None, text: str) -> argparse.ArgumentParser:
        sub = commands.add_parser(name, help=text, description=text)
        sub.set_defaults(run=run)
        sub.add_argument("--config", type=Path, help=CONFIG_HELP)
        sub.add_argument("--data-dir", type=Path, help=DATA_DIR_HELP)
        return sub

    text = "Run the cluster, creating it if needed. In the foreground, Ctrl-C or SIGTERM stops it gracefully."
    start = command("start", _start, text)
    text = "run in the background, and return once the cluster accepts connections"
    start.add_argument("--detach", action="store_true", help=text)
    # Existing scripts may abbreviate --data-dir to --d, which argparse would reject as ambiguous with --detach.
    start.add_argument("--d", dest="data_dir", type=Path, help=argparse.SUPPRESS)
    _add_wait_option(start)
    for flag, name, default in (
        ("--port", "cluster", 3306),
        ("--reader-port", "reader", 3307),
        ("--routing-port", "routing", 3308),
    ):
        text = f"port of the {name} endpoint; 0 picks a free one (default: from the configuration, or {default})"
        start.add_argument(flag, type=int, metavar="N", help=text)
    text = "turn on the PostgreSQL endpoint at this port; 0 picks a free one (default: from the configuration, or off)"
    start.add_argument("--postgresql-port", type=int, metavar="N", help=text)
    # These abbreviations of --port would otherwise be ambiguous.
    start.add_argument("--p", "--po", dest="port", type=int, help=argparse.SUPPRESS)
    # The manager passes this, because it has written the list of instances, which may be empty.
    start.add_argument("--listed-instances", action="store_true", help=argparse.SUPPRESS)
    start.add_argument("--must-exist", action="store_true", help="fail instead of creating a new cluster")
    _add_creation_options(start)
    _add_creation_options(command("init", _init, "Create a cluster, or join one, without starting it."))
    text = "Stop the cluster and start it in the background, with the options of its last start."
    _add_wait_option(command("restart", _restart, text))
    text = "Apply the configuration file's security groups to the running cluster."
    command("reload", partial(reload_security_groups, _load_config), text)
    StatusCommand(_load_config, _call_supervisor).add_to(command)
    failover = command("failover", _failover, "Promote a reader to writer (planned failover).")
    failover.add_argument(
        "--target", metavar="ID", help="the reader to promote (default: lowest tier, then warm, then least lag)"
    )
    reader = command("reader", _reader, "Add or remove a reader.")
    reader.add_argument("action", choices=("add", "remove"))
    reader.add_argument("id", nargs="?", help="the reader to remove (default: the last one)")
    text = "Upgrade the running cluster to a later MySQL version. This can't be undone."
    engine = command("engine-version", partial(change_engine_version, _call_supervisor), text)
    engine.add_argument("version", type=normalize_engine_version, choices=ENGINE_VERSIONS, help="the new version")
    FleetCommands(_load_config, _call_supervisor).add_to(command)
    RegionCommands(_load_config, _call_supervisor).add_to(command)
    CopyCommands(_call_supervisor).add_to(command)
    backups = BackupCommands(_load_config, _call_supervisor)
    backups.add_to(command)
    ParquetCommand(_load_config, backups).add_to(command)
    BackupVerifyCommand(_load_config).add_to(command)
    BucketCommands(_load_config, _call_supervisor).add_to(command)
    MigrateCommands(_load_config).add_to(command)
    KeyCommands(_load_config).add_to(command)
    LogCommands(_load_config).add_to(command)
    LoadCommand(_load_config, _call_supervisor).add_to(command)
    ManagerCommands(_load_config).add_to(command)
    ManagerStateCommands(_load_config).add_to(command)
    ServiceCommands(_load_config, _call_supervisor).add_to(command)
    add_help_commands(parser, commands)
    add_cluster_options(parser)
    return parser


def _add_wait_option(parser: argparse.ArgumentParser) -> None:
    text = "how long to wait for a cluster that starts in the background (default: %(default)s)"
    parser.add_argument("--wait", dest="wait_s", type=parse_duration, default="10m", metavar="TIME", help=text)


def _add_creation_options(parser: argparse.ArgumentParser) -> None:
    parser.set_defaults(show_warnings=True)
    text = "number of readers, 0 to 15 (default: as before; in a new cluster 2, or 0 on each of several machines)"
    parser.add_argument("--readers", type=int, metavar="N", help=text)
    text = "MySQL version of a new cluster (default: from the configuration, or 8.0)"
    parser.add_argument("--engine-version", type=normalize_engine_version, choices=ENGINE_VERSIONS, help=text)
    text = "1 makes a new cluster ignore the case of database and table names (default: from the configuration, or 0)"
    parser.add_argument("--lower-case-table-names", type=int, choices=(0, 1), help=text)
    # These abbreviations of --encrypted would otherwise be ambiguous.
    parser.add_argument("--e", "--en", dest="encrypted", action="store_true", default=None, help=argparse.SUPPRESS)
    parser.add_argument("--encrypted", action="store_true", default=None, help="encrypt a new cluster (needs --key)")
    parser.add_argument("--key", help="encryption key, local:/path/to/file.key or kms:KEY[?...]; implies --encrypted")
    token = parser.add_mutually_exclusive_group()
    text = f"join a running cluster as an additional machine (default: ${TOKEN_VARIABLE})"
    token.add_argument("--join", default="", metavar="TOKEN", help=text)
    token.add_argument("--token-file", type=Path, metavar="FILE", help="like --join, but read the token from FILE")
    add_node_options(parser)


def _find_config(options: argparse.Namespace) -> Path | None:
    """Return the named configuration file, or the data directory's own, or the default."""
    if options.config is not None:
        return Path(options.config)
    default = _DEFAULT_CONFIG if path_checks.is_file(_DEFAULT_CONFIG) else None
    root: Path = (options.data_dir or find_data_dir(default)).expanduser()
    own = find_managed_config(root) or root / RESTORED_CONFIG
    return own if os.access(own, os.R_OK) else default


def _print_warning(message: str) -> None:
    print(f"aurora-mysql: warning: {message}", file=sys.stderr)


def _load_config(options: argparse.Namespace) -> ClusterConfig:
    overrides = {"data_dir": options.data_dir, "admin_password": os.environ.get("AURORA_MYSQL_ADMIN_PASSWORD")}
    for name, setting in (("encrypted", "encrypted"), ("key", "encryption_key")):
        overrides[setting] = getattr(options, name, None) if options.run in (_start, _init) else None
    for name in ("port", "reader_port", "routing_port", "postgresql_port", "manager_port"):
        overrides[name] = getattr(options, name, None)
    for name in ("engine_version", "lower_case_table_names"):
        overrides[name] = getattr(options, name, None)
    warn = _print_warning if getattr(options, "show_warnings", False) else None
    options.show_warnings = False  # a command may load the configuration several times
    path = _find_config(options)
    if path is not None and path.name == RESTORED_CONFIG:
        overrides["data_dir"] = options.data_dir or path.parent
    return load_config(path, overrides, warn)


def _init(options: argparse.Namespace) -> int:
    token = take_token(options.join, options.token_file)
    asyncio.run(
        initialise(_load_config(options), readers=options.readers, own=parse_node_options(options), token=token)
    )
    return 0


def _start(options: argparse.Namespace) -> int:
    environment = dict(os.environ)  # before the join token is removed from it
    token = take_token(options.join, options.token_file)
    if options.detach and not is_detached():
        return start_detached(options.command_line, environment, options.wait_s, options)
    stop = asyncio.Event()

    async def run() -> None:
        loop = asyncio.get_running_loop()
        loop.set_default_executor(ThreadPool(4, "aside"))
        for number in (signal.SIGTERM, signal.SIGINT):
            loop.add_signal_handler(number, stop.set)
        loop.add_signal_handler(signal.SIGHUP, _detach_from_terminal)
        config, node_options = _load_config(options), parse_node_options(options)
        await start(
            config,
            readers=options.readers,
            stop=stop,
            own=node_options,
            token=token,
            must_exist=options.must_exist,
            keep_instances=options.listed_instances,
            start_options=_collect_start_options(options),
        )

    try:
        asyncio.run(run())
    except (AuroraError, OSError) as error:
        # Standard error of a detached supervisor leads nowhere once it is ready, so the log must have the reason.
        if is_detached() and os.path.samestat(os.fstat(sys.stderr.fileno()), Path(os.devnull).stat()):
            log.error("the supervisor is exiting: %s", error)
        raise
    return 0


def _collect_start_options(options: argparse.Namespace) -> StartOptions:
    path = _find_config(options)
    return StartOptions(
        working_dir=str(Path("/proc/self/cwd").readlink()),  # unlike Path.cwd(), this works if it has been deleted
        config=None if path is None else str(path.absolute()),
        port=options.port,
        reader_port=options.reader_port,
        routing_port=options.routing_port,
        postgresql_port=options.postgresql_port,
        key=options.key,
        is_service="NOTIFY_SOCKET" in os.environ,
    )


def _restart(options: argparse.Namespace) -> int:
    directory = DataDir(_load_config(options).data_dir)
    directory.load()
    saved = StartOptions.load(directory)
    if saved is not None and saved.is_service:
        raise ConfigError("systemd runs this cluster: restart it with `sudo systemctl restart aurora-mysql`")
    if saved is None and directory.find_process("supervisor") is not None:
        raise ConfigError("the options of its start are not saved: use `aurora-mysql stop`, then `start --detach`")
    saved = saved or StartOptions(str(Path.cwd()))
    if options.config is not None:
        saved = dataclasses.replace(saved, config=str(options.config.absolute()))
    if path_checks.is_dir(Path(saved.working_dir)):
        os.chdir(saved.working_dir)  # the configuration may have relative paths
    arguments = ["start", "--must-exist", f"--data-dir={directory.root}", *saved.to_arguments()]
    repeated = _build_parser().parse_args(arguments)
    repeated.show_warnings = False  # the new supervisor prints them
    config = _load_config(repeated)  # an invalid configuration must not take a running cluster down
    state = directory.load(without_other_bucket(config, NodeDirectory(directory.root).regions))
    check_postgresql_change(config, state)
    # The start needs the key and the bucket, and this shell may lack the credentials that the running cluster has.
    unlock_cluster(directory, state, key=config.encryption_key)
    state.medium.claim(state.cluster_id)
    ServiceCommands(_load_config, _call_supervisor).stop(repeated)
    return start_detached(arguments, os.environ, options.wait_s, options)


def _detach_from_terminal() -> None:
    """Keep running after SIGHUP. Exiting would leave the instances serving without failover."""
    devnull = os.open(os.devnull, os.O_RDWR)
    for stream in (sys.stdin, sys.stdout, sys.stderr):
        if stream.isatty():
            os.dup2(devnull, stream.fileno())
    os.close(devnull)
    log.warning("the terminal was closed; the cluster keeps running until `aurora-mysql stop`")


def _call_supervisor[R](options: argparse.Namespace, request: Request[R], *, timeout_s: float = 120.0) -> R:
    directory = DataDir(_load_config(options).data_dir)
    check_not_waiting(directory)
    directory.load()
    check_supervisor(directory)
    process_info = directory.find_process("supervisor")
    if process_info is None and find_home(directory) is not None:
        raise ControlError(f"{directory.load().name} is not running on this machine; `aurora-mysql status` says why")
    if process_info is None:
        raise ControlError(f"no supervisor is running on {directory.root}; {advise_start(options, directory)}")

    async def call() -> R:
        client = await ControlClient.connect(process_info["control_port"], directory.token())
        try:
            return await client.call(request, timeout_s=timeout_s)
        finally:
            client.close()

    return asyncio.run(call())


def _failover(options: argparse.Namespace) -> int:
    response = _call_supervisor(options, SupervisorRpc.failover(target=options.target))
    print(f"{response['writer']} is the writer (after {response['elapsed_ms']} ms)")
    return 0


def _reader(options: argparse.Namespace) -> int:
    if options.action == "add":
        if options.id is not None:
            raise ControlError("`reader add` takes no id; the cluster assigns one")
        added = _call_supervisor(options, SupervisorRpc.reader_add())
        print(f"{added['id']} on {added['endpoint']}")
    else:
        response = _call_supervisor(options, SupervisorRpc.reader_remove(id=options.id))
        print(f"{response['id']} removed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
