"""Run the actions of `aurora-mysql migrate` with their command-line options."""

from __future__ import annotations

import argparse
import getpass
import os
import sys
from collections.abc import Callable
from dataclasses import replace
from urllib.parse import SplitResult, unquote, urlsplit

from aurora_mysql.migration import cutover, following, initial_copy
from aurora_mysql.migration.accounts import WAY_BACK_USER
from aurora_mysql.migration.client import Client, MigrationError, Server
from aurora_mysql.migration.comparison import compare_servers
from aurora_mysql.migration.inventory import adopt_spellings
from aurora_mysql.migration.output import print_line
from aurora_mysql.migration.replica_comparison import compare_with_source
from aurora_mysql.migration.state import Phase, Selection, State, delete_state, is_state_locked, load_state, lock_state
from aurora_mysql.migration.write_guard import MAKE_WRITABLE

PASSWORD_VARIABLE = "AURORA_MYSQL_SOURCE_PASSWORD"
_DEFAULT_PORT = 3306


def run_action(
    options: argparse.Namespace,
    host: str,
    port: int,
    user: str,
    password: str,
    has_tls: bool,
    set_password: Callable[[str], None],
) -> int:
    """Run `options.action` on the cluster with this address and login, and return the exit code."""
    server = Server("the cluster", host, port, user, password, "required" if has_tls else "disabled")
    with Client(server) as cluster:
        if options.action not in ("check", "start"):
            return _continue_migration(options, cluster, set_password)
    source, selection = _parse_source(options)
    if options.action == "check":
        initial_copy.check_source(source, server, selection)
    else:
        initial_copy.start_migration(source, server, selection, options.jobs, recopies=options.recopy)
    return 0


def run_comparison(options: argparse.Namespace) -> int:
    """Run `aurora-mysql compare`, and return the exit code."""
    return 0 if compare_with_source(*_parse_source(options), options.jobs) else 1


def _split_url(text: str, usage: str) -> SplitResult:
    """Parse a URL. The error doesn't quote it, because it may have a password."""
    try:
        url = urlsplit(text)
        is_valid = url.scheme in ("mysql", "mariadb") and url.hostname and url.port != 0
    except ValueError:
        is_valid = False
    if not is_valid or url.query or url.fragment or "@" in url.path:
        raise MigrationError(usage)
    return url


def _parse_source(options: argparse.Namespace) -> tuple[Server, Selection]:
    usage = "give the source as mysql://USER@HOST[:PORT][/DATABASE], with special characters percent-encoded"
    url = _split_url(options.url, usage)
    if not url.username:
        raise MigrationError(usage)
    ssl_mode = options.ssl_mode or ("verify-identity" if options.ssl_ca else "preferred")
    if ssl_mode.startswith("verify") != bool(options.ssl_ca):
        raise MigrationError("--ssl-ca must be given with the TLS modes verify-ca and verify-identity, and no others")
    if not all("." in name for name in options.exclude):
        raise MigrationError("--exclude takes DATABASE.NAME")
    ssl_ca = str(options.ssl_ca.resolve(strict=True)) if options.ssl_ca else None
    user = unquote(url.username)
    source = Server("the source", str(url.hostname), url.port or _DEFAULT_PORT, user, "", ssl_mode, ssl_ca)
    password = _read_password(options, source) if url.password is None else unquote(url.password)
    databases = sorted({*options.database, unquote(url.path[1:])} - {""})
    return replace(source, password=password), Selection(databases, sorted(options.exclude), not options.no_accounts)


def _read_password(options: argparse.Namespace, source: Server) -> str:
    if options.password_file:
        return str(options.password_file.read_text().rstrip("\r\n"))
    if PASSWORD_VARIABLE in os.environ:
        return os.environ[PASSWORD_VARIABLE]
    if not sys.stdin.isatty():
        raise MigrationError(f"the source's password is needed: set {PASSWORD_VARIABLE}, or pass --password-file")
    return getpass.getpass(f"Password of {source.user} at {source.address}: ")


def _connect_source(options: argparse.Namespace, state: State) -> Client:
    return Client(replace(state.source, password=_read_password(options, state.source)))


def _continue_migration(options: argparse.Namespace, cluster: Client, set_password: Callable[[str], None]) -> int:
    if options.action != "status":
        lock_state(cluster)
    state = load_state(cluster)
    if state is None:
        raise MigrationError("the cluster has no migration: begin one with `aurora-mysql migrate mysql://USER@HOST`")
    if options.action == "status":
        return _print_status(options, cluster, state)
    if options.action == "finish":
        _finish(options, cluster, state)
        return 0
    with _connect_source(options, state) as source:
        if options.action == "compare":
            return 0 if compare_servers(source, cluster, state, options.jobs) else 1
        adopt_spellings(cluster, source)
        if options.action == "revert":
            cutover.revert(source, cluster, state, is_forced=options.force)
        else:
            cutover.cut_over(source, cluster, state, _parse_cutover_options(options, cluster.server, set_password))
    return 0


def _parse_cutover_options(
    options: argparse.Namespace, cluster: Server, set_password: Callable[[str], None]
) -> cutover.CutoverOptions:
    address = None
    if options.way_back is not None:
        url = _split_url(f"mysql://{options.way_back}", "--way-back takes HOST or HOST:PORT")
        address = (str(url.hostname), url.port or cluster.port)
    setter = set_password if options.adopt_admin_password else None
    return cutover.CutoverOptions(options.timeout_s, address, options.keep_writable, options.force, setter)


def _print_status(options: argparse.Namespace, cluster: Client, state: State) -> int:
    print_line(f"source: {state.source.address}")
    print_line(f"phase: {state.phase}")
    if state.phase in (Phase.CHECKING, Phase.COPYING, Phase.CUTTING_OVER) and not is_state_locked(cluster):
        print_line("the last command did not finish: run it again")
        return 1
    if state.phase == Phase.FOLLOWING:
        return _print_lag(cluster)
    if state.is_source_following:
        with _connect_source(options, state) as source:
            return _print_lag(source)
    return 0


def _print_lag(replica: Client) -> int:
    status = following.read_replica_status(replica)
    failure = following.find_failure(status) or status["Last_IO_Error"]
    lag_s = status.get("Seconds_Behind_Source")
    condition = f"not following: {failure}" if failure else f"{lag_s} s behind" if lag_s else "connecting"
    print_line(f"{replica.server.label} is {condition}")
    return 1 if failure else 0


def _finish(options: argparse.Namespace, cluster: Client, state: State) -> None:
    is_complete = state.phase in (Phase.CUT_OVER, Phase.REVERTED) and not state.final_statements
    if state.phase == Phase.CHECKING:
        initial_copy.remove_trial(cluster, state)
    elif not is_complete and not options.force:
        raise MigrationError("the cutover is not complete: to abandon the migration, pass --force")
    elif not is_complete:
        following.stop_following(cluster)
        cluster.run(following.CLEAR_FILTER)
    elif state.is_source_following and not options.force:
        with _connect_source(options, state) as source:
            _print_lag(source)
            following.stop_following(source)
        print_line("the source no longer follows; if the cutover made it read-only, it stays so")
    with cluster.skip_binary_log():
        cluster.run(f"DROP USER IF EXISTS {WAY_BACK_USER}")
        if state.has_set_read_only and state.phase == Phase.REVERTED:
            print_line(f"the cluster stays read-only, because the source is in use; to undo that, run {MAKE_WRITABLE}")
        elif state.has_set_read_only and not is_complete:
            cluster.run(MAKE_WRITABLE)
    delete_state(cluster)
    print_line("the migration has ended; both servers keep their data")
