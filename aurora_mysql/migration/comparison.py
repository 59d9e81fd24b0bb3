"""Compare the source with the cluster in snapshots at the same position, so that writes can continue."""

from __future__ import annotations

from contextlib import ExitStack
from functools import partial

from aurora_mysql.migration.chunks import choose_chunks, compute_checksums, find_differing_chunks, find_runs
from aurora_mysql.migration.client import Client, MigrationError
from aurora_mysql.migration.definitions import compare_definitions
from aurora_mysql.migration.following import catch_up, wait_for_position
from aurora_mysql.migration.inventory import Inventory, Table, adopt_spellings, read_inventory, restrict_to_source
from aurora_mysql.migration.output import Progress, format_count, print_line
from aurora_mysql.migration.snapshot import LOCK_WAIT_S, Snapshot, begin_snapshot
from aurora_mysql.migration.state import Phase, State
from aurora_mysql.migration.write_guard import read_last_local_write

CATCH_UP_S = 300
_SNAPSHOT_ATTEMPTS = 3


def compare_servers(source: Client, cluster: Client, state: State, jobs: int) -> bool:
    """Print the differences, and return True if there are none."""
    if state.phase != Phase.FOLLOWING and not state.is_source_following:
        raise MigrationError(f"one server must follow the other, but the migration's phase is '{state.phase}'")
    origin, replica = (source, cluster) if state.phase == Phase.FOLLOWING else (cluster, source)
    catch_up(origin, replica, CATCH_UP_S)
    adopt_spellings(cluster, source)
    last_write = read_last_local_write(cluster)
    selection = restrict_to_source(source, state.selection)
    expected, actual = read_inventory(origin, selection), read_inventory(replica, selection)
    differences = list_missing(expected, actual, replica) + list_missing(actual, expected, origin)
    theirs, ours = (expected, actual) if origin is source else (actual, expected)
    differences += compare_definitions(cluster, theirs, ours, state, is_mariadb=source.is_mariadb)
    columns = {table.sql_name: table.column_names for table in actual.tables}
    tables = [table for table in expected.tables if columns.get(table.sql_name) == table.column_names]
    is_equal = compare_rows(origin, replica, tables, jobs, differences)
    if not is_equal and state.phase == Phase.FOLLOWING:
        print_line("to repair the copy, repeat the command that began the migration with --recopy")
    state.is_compared, state.compared_write = is_equal, last_write
    state.save(cluster)
    return is_equal


def compare_rows(origin: Client, replica: Client, tables: list[Table], jobs: int, differences: list[str]) -> bool:
    """Print the `differences` so far and those in the rows of `tables`. Return True if there are none."""
    progress = Progress("comparing", sum(table.estimated_rows for table in tables), is_steady=False)
    with ExitStack() as stack:
        snapshot = _take_snapshots(stack, origin, replica, tables, jobs)
        snapshot.process_tables(partial(_compare_table, progress, differences), progress)
    for line in differences:
        print_line(line)
    outcome = format_count(len(differences), "difference") if differences else "no differences"
    print_line(f"compared {format_count(progress.rows, 'row')} in {format_count(len(tables), 'table')}: {outcome}")
    return not differences


def _take_snapshots(stack: ExitStack, origin: Client, replica: Client, tables: list[Table], jobs: int) -> Snapshot:
    """Open snapshots of both servers. If the replica is slow, let the writes continue and try again."""
    for _ in range(_SNAPSHOT_ATTEMPTS):
        snapshot = Snapshot(stack, origin.server, replica.server, tables, jobs)
        catch_up(origin, replica, CATCH_UP_S)
        try:
            with snapshot.take() as position:
                wait_for_position(replica, position, LOCK_WAIT_S)
                for peer in snapshot.peers:
                    begin_snapshot(peer)
            return snapshot
        except MigrationError as error:
            stack.close()
            print_line(str(error))
    raise MigrationError("no snapshot could be taken: run the command again when the servers are less busy")


def list_missing(expected: Inventory, actual: Inventory, server: Client) -> list[str]:
    """Name the databases, objects and columns that `server` lacks."""
    present = {(item.kind, item.sql_name): item for item in (*actual.tables, *actual.programs)}
    missing = [f"database {name}" for name in expected.databases if name not in actual.databases]
    for item in (*expected.tables, *expected.programs):
        other = present.get((item.kind, item.sql_name))
        if other is None:
            missing.append(f"{item.kind.lower()} {item}")
        elif isinstance(item, Table) and isinstance(other, Table):
            missing += [f"column {item}.{name}" for name in sorted(item.column_names - other.column_names)]
    return [f"{server.server.label} lacks {name}" for name in missing]


def _compare_table(progress: Progress, differences: list[str], origin: Client, replica: Client, table: Table) -> None:
    chunks = choose_chunks(origin, table)
    expected, actual = compute_checksums(origin, chunks), compute_checksums(replica, chunks)
    progress.add(sum(checksum.rows for checksum in expected))
    for run in find_runs(find_differing_chunks(expected, actual)):
        counts = (
            f"{client.server.label} has {format_count(sum(checksums[number].rows for number in run), 'row')}"
            for client, checksums in ((origin, expected), (replica, actual))
        )
        differences.append(f"{table} differs in {chunks.describe(run)} ({', '.join(counts)})")
