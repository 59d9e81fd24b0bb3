"""The options of `migrate`, which moves databases from a running MySQL or MariaDB server, and of `compare`."""

from __future__ import annotations

import argparse
import asyncio
import importlib
import signal
from collections.abc import Callable
from pathlib import Path

from setproctitle import setproctitle

from aurora_mysql.cluster.commands.subcommands import add_action, parse_duration
from aurora_mysql.cluster.process.instance_rpc import WriterRpc
from aurora_mysql.cluster.process.rpc import ControlClient, ControlError
from aurora_mysql.cluster.state.cluster_key import unlock_cluster
from aurora_mysql.cluster.state.config import ClusterConfig, connect_address
from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.errors import AuroraError

_ACTIONS = {
    "check": "Report what won't move and what to do about it.",
    "start": "Check, copy and follow a source, or resume the copy. The word `start` is optional.",
    "status": "Show the phase of the migration and the replication lag.",
    "compare": "Compare all rows with the source, and name the ranges that differ.",
    "cutover": "Make the source read-only, catch up, and stop following.",
    "revert": "Go back to the source after a cutover with --way-back. Stop your applications first.",
    "finish": "End the migration and its replication. No data is deleted.",
}
_SSL_MODES = ("disabled", "preferred", "required", "verify-ca", "verify-identity")
_MAX_JOBS = 16
_SUPERVISOR_TIMEOUT_S = 120


class MigrateCommands:
    """The `migrate` command."""

    def __init__(self, load_config: Callable[[argparse.Namespace], ClusterConfig]) -> None:
        self._load_config = load_config

    def add_to(self, command: Callable[..., argparse.ArgumentParser]) -> None:
        migrate = command("migrate", self._run, "Move databases here from a running MySQL or MariaDB server.")
        actions = migrate.add_subparsers(dest="action", required=True, metavar="ACTION")
        parsers = {name: add_action(actions, name, text) for name, text in _ACTIONS.items()}
        compare = command("compare", _compare, "Compare the rows of a green cluster or replica with its source's.")
        _add_source_options(compare, is_migration=False)
        for parser in (*parsers.values(), compare):
            text = "file with the source's password (default: $AURORA_MYSQL_SOURCE_PASSWORD, or a prompt)"
            parser.add_argument("--password-file", type=Path, metavar="FILE", help=text)
        for name in ("check", "start"):
            _add_source_options(parsers[name], is_migration=True)
        for parser in (parsers["start"], parsers["compare"], compare):
            text = f"number of tables to process at once, up to {_MAX_JOBS} (default: %(default)s)"
            parser.add_argument("--jobs", type=int, choices=range(1, _MAX_JOBS + 1), default=4, metavar="N", help=text)
        text = "repair a complete copy: replace whatever differs from the source, and follow again"
        parsers["start"].add_argument("--recopy", action="store_true", help=text)
        _add_cutover_options(parsers["cutover"])
        parsers["revert"].add_argument("--force", action="store_true", help="proceed without a successful comparison")
        text = "also end it before the cutover, and don't connect to the source"
        parsers["finish"].add_argument("--force", action="store_true", help=text)

    def _run(self, options: argparse.Namespace) -> int:
        setproctitle(f"aurora-mysql migrate {options.action}")  # the URL may have a password
        for number in (signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) != signal.SIG_IGN:
                signal.signal(number, signal.default_int_handler)  # so that a cutover is undone
        config = self._load_config(options)
        directory = DataDir(config.data_dir)
        state = directory.load()
        password = directory.password(unlock_cluster(directory, state, key=config.encryption_key))
        # Loaded by name because it imports PyMySQL, which would slow down every other command.
        commands = importlib.import_module("aurora_mysql.migration.commands")
        host = connect_address(config.host)
        user = config.admin_user

        def set_password(new_password: str) -> None:
            asyncio.run(_set_password(directory, user, new_password))

        try:
            return int(commands.run_action(options, host, state.port, user, password, config.tls, set_password))
        except KeyboardInterrupt:
            raise AuroraError("interrupted: run the same command again to continue") from None


def _compare(options: argparse.Namespace) -> int:
    setproctitle("aurora-mysql compare")  # the URL may have a password
    options.no_accounts = True
    return int(importlib.import_module("aurora_mysql.migration.commands").run_comparison(options))


async def _set_password(directory: DataDir, user: str, password: str) -> None:
    """Have the supervisor change the account, and the stored password on every machine."""
    supervisor = directory.find_process("supervisor")
    if supervisor is None:
        raise ControlError(f"no supervisor is running on {directory.root}")
    client = await ControlClient.connect(supervisor["control_port"], directory.token())
    try:
        await client.call(WriterRpc.set_password(user=user, password=password), timeout_s=_SUPERVISOR_TIMEOUT_S)
    finally:
        client.close()


def _add_source_options(parser: argparse.ArgumentParser, *, is_migration: bool) -> None:
    server, verb = ("source", "move") if is_migration else ("replica", "compare")
    parser.add_argument("url", metavar="URL", help=f"the {server}: mysql://USER@HOST[:PORT][/DATABASE]")
    text = f"a database to {verb}; may be repeated (default: all)"
    parser.add_argument("--database", action="append", default=[], metavar="NAME", help=text)
    text = "a table, view or stored program to leave out; may be repeated"
    parser.add_argument("--exclude", action="append", default=[], metavar="DATABASE.NAME", help=text)
    if is_migration:
        parser.add_argument("--no-accounts", action="store_true", help="don't copy accounts and roles")
    text = "TLS to the source (default: preferred, or verify-identity with --ssl-ca)"
    parser.add_argument("--ssl-mode", choices=_SSL_MODES, help=text)
    parser.add_argument("--ssl-ca", type=Path, metavar="FILE", help="the authority of the source's certificate")


def _add_cutover_options(parser: argparse.ArgumentParser) -> None:
    text = "make the source follow the cluster, which it reaches at this address"
    parser.add_argument("--way-back", metavar="HOST[:PORT]", help=text)
    text = "undo the cutover if it takes longer (default: %(default)s)"
    parser.add_argument("--timeout", dest="timeout_s", type=parse_duration, default="5s", metavar="TIME", help=text)
    text = "don't make the source read-only, because you have stopped its writes yourself"
    parser.add_argument("--keep-writable", action="store_true", help=text)
    text = "give the cluster's administrator the password of the source's account with the same name"
    parser.add_argument("--adopt-admin-password", action="store_true", help=text)
    text = "proceed without a successful comparison, or although other databases become read-only"
    parser.add_argument("--force", action="store_true", help=text)


def insert_default_action(arguments: list[str]) -> list[str]:
    """Rewrite ``migrate URL`` as ``migrate start URL``."""
    if arguments[:1] != ["migrate"]:
        return arguments
    first = next((word for word in arguments if word in _ACTIONS or "://" in word or "@" in word), "start")
    return arguments if first in _ACTIONS else ["migrate", "start", *arguments[1:]]
