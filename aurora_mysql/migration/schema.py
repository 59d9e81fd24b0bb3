"""Create the source's definitions in the cluster, and report those that it refuses."""

from __future__ import annotations

import re
from collections.abc import Sequence

from aurora_mysql.catalog.collations.mariadb import describe_replacement
from aurora_mysql.migration.client import Client, StatementError, quote_name
from aurora_mysql.migration.definitions import normalize_tables
from aurora_mysql.migration.inventory import Inventory, Program, SchemaObject, Table, read_programs, read_tables
from aurora_mysql.migration.output import Finding
from aurora_mysql.migration.state import Selection, State
from aurora_mysql.migration.statements import convert_table, try_create_program


def _report_refusal(item: SchemaObject, reason: str) -> Finding:
    return Finding(f"{item.kind.lower()} {item}: {reason}", f"Change it on the source, or pass --exclude {item}.")


def create_tables(cluster: Client, inventory: Inventory, state: State) -> list[Finding]:
    """Create the databases and tables. Those of an earlier attempt are kept if their definitions haven't changed."""
    digests = {table.sql_name: table.digest for table in inventory.tables}
    present = {table.sql_name: table for table in read_tables(cluster, state.selection)}
    kept = {
        table.sql_name
        for table in inventory.tables
        if state.table_digests.get(table.sql_name) == table.digest
        and table.sql_name in present
        and _can_keep(cluster, table, present[table.sql_name])
    }
    for name in {*state.table_digests, *(digests.keys() & present)} - kept:
        cluster.run(f"DROP TABLE IF EXISTS {name}")
    for name in state.databases - inventory.databases.keys():
        cluster.run(f"DROP DATABASE IF EXISTS {quote_name(name)}")
    state.databases, state.table_digests = list(inventory.databases), digests
    state.save(cluster)
    findings = _report_replaced_collations(inventory)
    for name, collation in inventory.databases.items():
        try:
            cluster.run(f"CREATE DATABASE IF NOT EXISTS {quote_name(name)}")
            cluster.run(f"ALTER DATABASE {quote_name(name)} COLLATE {quote_name(collation)}")
        except StatementError as error:
            findings.append(Finding(f"database {name}: {error.reason}", "Change it, or choose others with --database."))
    for table in inventory.tables:
        if table.sql_name not in kept and (reason := _try_create_table(cluster, table)):
            findings.append(_report_refusal(table, reason))
    return findings


def _report_replaced_collations(inventory: Inventory) -> list[Finding]:
    names = set(inventory.databases.values())
    for table in inventory.tables:
        names.update(re.findall(r" COLLATE[ =](\w+)", table.definition))
    advice = "Check that your queries don't depend on that. The copy fails if two values of a unique key become equal."
    return [Finding(message, advice, False) for name in sorted(names) if (message := describe_replacement(name))]


def _can_keep(cluster: Client, theirs: Table, ours: Table) -> bool:
    """Return True if the definitions are equal, except for unique keys, which the copy adds if they are missing."""
    their_parts, our_parts = normalize_tables(cluster, theirs, ours)
    return [part for part in their_parts if part in our_parts or not part.startswith("UNIQUE KEY")] == our_parts


def _try_create_table(cluster: Client, table: Table) -> str | None:
    if table.kind != "TABLE":
        return "MySQL doesn't have this kind of table"
    if not table.definition:
        return "the source doesn't show its definition"
    try:
        cluster.run(f"USE {quote_name(table.database)}")
        cluster.run(convert_table(table))
    except StatementError as error:
        return error.reason
    return None


def create_programs(cluster: Client, programs: Sequence[Program]) -> dict[Program, Finding]:
    """Create views and stored programs. Failures are repeated while others succeed, since views use other views."""
    while True:
        failures = [(program, reason) for program in programs if (reason := try_create_program(cluster, program))]
        if len(failures) == len(programs):
            return {program: _report_refusal(program, reason) for program, reason in failures}
        programs = [program for program, _ in failures]


def drop_programs(cluster: Client, state: State) -> None:
    """Drop the views and stored programs in the migration's databases."""
    if state.databases:
        for program in read_programs(cluster, Selection(state.databases, state.selection.excluded, False)):
            cluster.run(f"DROP {program.kind} IF EXISTS {program.sql_name}")
