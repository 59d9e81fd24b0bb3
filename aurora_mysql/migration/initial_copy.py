"""The first part of a migration: report the obstacles, copy a snapshot, and start following."""

from __future__ import annotations

import time
from collections import Counter
from contextlib import ExitStack
from dataclasses import replace

from aurora_mysql.migration import checks, following, rds, schema
from aurora_mysql.migration.accounts import copy_accounts, drop_accounts, list_accounts
from aurora_mysql.migration.client import Client, MigrationError, Server, TransientError, quote_name
from aurora_mysql.migration.definitions import record_copied_definitions
from aurora_mysql.migration.dependencies import check_dependencies
from aurora_mysql.migration.inventory import (
    Inventory,
    adopt_spellings,
    list_databases,
    list_names,
    read_inventory,
    read_tables,
    restrict_to_source,
)
from aurora_mysql.migration.output import Finding, Progress, format_count, print_findings, print_line
from aurora_mysql.migration.snapshot import Snapshot
from aurora_mysql.migration.state import Phase, Selection, State, delete_state, load_state, lock_state
from aurora_mysql.migration.table_copy import TableCopier
from aurora_mysql.migration.write_guard import list_other_databases, make_read_only

_RETRY_DELAYS_S = (1, 2, 4, 8, 15, 30)
_CONNECT_TIMEOUT_S = 30


def check_source(source_server: Server, cluster_server: Server, selection: Selection) -> None:
    """Print the report and leave the cluster as it was. Raise MigrationError if there is a problem."""
    with Client(source_server) as source, Client(cluster_server) as cluster:
        state = _open_state(cluster, source_server, selection)
        if state.phase != Phase.CHECKING:
            raise MigrationError("the migration has already begun: see `aurora-mysql migrate status`")
        with cluster.skip_binary_log():
            _prepare_cluster(source, cluster, state)
            remove_trial(cluster, state)
    print_line("no problems found")


def start_migration(source: Server, cluster: Server, selection: Selection, jobs: int, *, recopies: bool) -> None:
    """Start or resume the copy, and return once the cluster follows. With `recopies`, also repair a finished copy."""
    Client(source).close()  # a wrong address is not worth retrying
    for delay_s in _RETRY_DELAYS_S:
        try:
            return _attempt_migration(source, cluster, selection, jobs, recopies)
        except TransientError as error:
            print_line(f"{error}; resuming in {delay_s} s")
            time.sleep(delay_s)
    return _attempt_migration(source, cluster, selection, jobs, recopies)


def _attempt_migration(login: Server, cluster_server: Server, selection: Selection, jobs: int, recopies: bool) -> None:
    with Client(login) as source, Client(cluster_server) as cluster:
        state = _open_state(cluster, login, selection)
        if state.phase == Phase.FOLLOWING and not recopies:
            if state.selection != selection:
                raise MigrationError("the copy is complete: to change what it includes, add --recopy")
            print_line("the copy is already complete")
        else:
            state.selection = selection
            _copy_and_follow(source, cluster, state, jobs)
        following.wait_until_connected(cluster, _CONNECT_TIMEOUT_S)
    print_line(f"the cluster is following {login.address}; next, run `aurora-mysql migrate compare`")


def _open_state(cluster: Client, source: Server, selection: Selection) -> State:
    lock_state(cluster)
    state = load_state(cluster)
    if state is not None and state.phase == Phase.CHECKING:
        remove_trial(cluster, state)
    elif state is not None:
        if state.source.address != source.address or state.phase not in (Phase.COPYING, Phase.FOLLOWING):
            raise MigrationError(
                f"the cluster has a migration from {state.source.address} ({state.phase}): "
                "end it first with `aurora-mysql migrate finish`"
            )
        return replace(state, source=source)
    return State(source, selection)


def remove_trial(cluster: Client, state: State) -> None:
    """Drop the definitions that the check has created, unless someone has stored rows in them since."""
    tables = read_tables(cluster, Selection(state.databases, [], False)) if state.databases else []
    used = {table.database for table in tables if cluster.run(f"SELECT 1 FROM {table.sql_name} LIMIT 1")}
    for name in set(state.databases) - used:
        cluster.run(f"DROP DATABASE IF EXISTS {quote_name(name)}")
    drop_accounts(cluster, state)
    delete_state(cluster)


def _copy_and_follow(source: Client, cluster: Client, state: State, jobs: int) -> None:
    if state.phase != Phase.CHECKING:
        state.phase, state.is_compared = Phase.COPYING, False
        state.save(cluster)
        following.stop_following(cluster)
    inventory = _prepare_cluster(source, cluster, state)
    triggers = [program for program in inventory.programs if program.kind == "TRIGGER"]
    for trigger in triggers:
        cluster.run(f"DROP TRIGGER {trigger.sql_name}")  # it must not fire for the copied rows
    state.phase = Phase.COPYING
    state.save(cluster)
    other_databases = list_other_databases(cluster, inventory.databases)
    make_read_only(cluster, state, other_databases)
    position = _copy_rows(source, cluster, state, inventory, jobs)
    _report(list(schema.create_programs(cluster, triggers).values()))
    record_copied_definitions(inventory, read_inventory(cluster, restrict_to_source(source, state.selection)), state)
    following.start_following(cluster, source, state.selection, position, other_databases)
    state.phase = Phase.FOLLOWING
    state.save(cluster)


def _copy_rows(source: Client, cluster: Client, state: State, inventory: Inventory, jobs: int) -> following.Position:
    progress = Progress("copying", sum(table.estimated_rows for table in inventory.tables))
    copier = TableCopier(progress)
    with ExitStack() as stack:
        snapshot = Snapshot(stack, source.server, cluster.server, inventory.tables, jobs)
        with snapshot.take() as position:
            pass
        # Reading the definitions before and after the snapshot keeps the lock short.
        if read_inventory(source, state.selection) != inventory:
            raise TransientError("a definition has changed on the source")
        snapshot.process_tables(copier.copy_table, progress)
    kept_rows = sum(copier.kept_rows.values())
    kept = f", and kept {kept_rows:,} from before" if kept_rows else ""
    print_line(f"copied {format_count(progress.rows - kept_rows, 'row')} in {progress.elapsed_s:.1f} s{kept}")
    return position


def _report(findings: list[Finding]) -> None:
    print_findings(findings)
    if problems := sum(finding.is_problem for finding in findings):
        raise MigrationError(f"solve the {format_count(problems, 'problem')} above, and run the command again")


def _prepare_cluster(source: Client, cluster: Client, state: State) -> Inventory:
    """Create the definitions and print the report. If a first attempt has a problem, leave nothing behind."""
    print_line(f"source: {source.server.address}, version {source.version}, {'with' if source.uses_tls else 'no'} TLS")
    grants = [grant for (grant,) in source.run("SHOW GRANTS")]
    _report(list(checks.check_privileges(grants, source.fetch_value("SELECT CURRENT_USER()"), source.is_mariadb)))
    inventory = read_inventory(source, state.selection)
    adopt_spellings(cluster, source)
    counts = Counter(["database"] * len(inventory.databases))
    counts.update(item.kind.lower() for item in (*inventory.tables, *inventory.programs))
    size = f"about {sum(table.size_bytes for table in inventory.tables) / 1e6:,.0f} MB"
    print_line("found " + ", ".join([*(format_count(count, kind) for kind, count in counts.items()), size]))
    findings = _check_source(source, cluster, inventory) + check_dependencies(source, cluster, inventory, state)
    clashes = _check_names(cluster, inventory, state)
    if cluster.ignores_case:
        # Each exclusion becomes a filter for tables, even if it names a stored program.
        excluded = (tuple(name.split(".", 1)) for name in state.selection.excluded)
        clashes += checks.check_case_collisions(sorted({*list_names(source), *excluded}), inventory)
    try:
        _report([*findings, *(clashes or _create_definitions(source, cluster, inventory, state))])
    except MigrationError:
        if state.phase == Phase.CHECKING:
            remove_trial(cluster, state)
        raise
    return inventory


def _check_source(source: Client, cluster: Client, inventory: Inventory) -> list[Finding]:
    variables, is_rds = source.fetch_variables(), rds.is_rds(source)
    advice = "The cluster has no loadable functions. Replace its uses."
    return [
        *checks.check_binary_log(variables, is_replica=bool(following.read_replica_status(source)), is_rds=is_rds),
        *(checks.check_rds(rds.read_retention_hours(source)) if is_rds else ()),
        *checks.check_log_filters(following.read_log_status(source), inventory.databases),
        *checks.check_settings(variables, cluster.fetch_variables(), source.system_zone),
        *checks.check_engine_version(source.version, cluster.version),
        *checks.check_tables(inventory),
        *(
            Finding(f"function {name} is not copied", advice, False)
            for (name,) in source.run("SELECT name FROM mysql.func")
        ),
    ]


def _check_names(cluster: Client, inventory: Inventory, state: State) -> list[Finding]:
    findings = []
    for name in sorted(state.selection.databases - inventory.databases.keys()):
        findings.append(Finding(f"the source has no application database {name}", "Check the name's spelling."))
    for name in sorted((list_databases(cluster).keys() - state.databases) & inventory.databases.keys()):
        findings.append(Finding(f"database {name} exists in the cluster", "Drop it, or choose others with --database."))
    if following.read_replica_status(cluster):
        findings.append(Finding("the cluster already has a source", "Run STOP REPLICA and RESET REPLICA ALL in it."))
    return findings


def _create_definitions(source: Client, cluster: Client, inventory: Inventory, state: State) -> list[Finding]:
    schema.drop_programs(cluster, state)
    findings = schema.create_tables(cluster, inventory, state)
    failures = schema.create_programs(cluster, inventory.programs)
    # A view may need its definer's privileges, and a privilege needs its view.
    while True:
        state.accounts_digest = ""
        account_findings = copy_accounts(source, cluster, state)
        previous, failures = failures, schema.create_programs(cluster, list(failures))
        if len(failures) == len(previous):
            break
    definers = checks.check_definers(inventory, list_accounts(cluster), "the cluster")
    return [*findings, *failures.values(), *account_findings, *definers]
