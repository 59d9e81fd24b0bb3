"""Create the source's definitions in the cluster, and report those that it refuses."""

from __future__ import annotations

import re
from collections.abc import Sequence

from aurora_mysql.migration.client import SESSION_SETTINGS, Client, StatementError, quote_name, quote_text
from aurora_mysql.migration.inventory import Inventory, Program, SchemaObject, Table, read_programs, read_tables
from aurora_mysql.migration.output import Finding
from aurora_mysql.migration.state import Selection, State

#: The first alternatives skip quoted names.
_EVENT_STATUS = re.compile(r"""`[^`]*`|"[^"]*"|(?<= PRESERVE )(ENABLE|DISABLE(?: ON (?:REPLICA|SLAVE))?)""")
_ARIA_OPTIONS = re.compile(
    r"^\) ENGINE=Aria([^'\n]*?) PAGE_CHECKSUM=\d([^'\n]*?)(?: TRANSACTIONAL=\d)?(?= COMMENT|$)", re.M
)
#: This default mode of MariaDB describes what MySQL 8.0 always does.
_IMPLIED_MODE = "NO_AUTO_CREATE_USER"


def _report_refusal(item: SchemaObject, reason: str) -> Finding:
    return Finding(f"{item.kind.lower()} {item}: {reason}", f"Change it on the source, or pass --exclude {item}.")


def create_tables(cluster: Client, inventory: Inventory, state: State) -> list[Finding]:
    """Create the databases and tables. Those of an earlier attempt are kept if their definitions haven't changed."""
    digests = {table.sql_name: table.digest for table in inventory.tables}
    present = {table.sql_name: table.column_names for table in read_tables(cluster, state.selection)}
    kept = {
        table.sql_name
        for table in inventory.tables
        if state.table_digests.get(table.sql_name) == table.digest and present.get(table.sql_name) == table.column_names
    }
    for name in {*state.table_digests, *(digests.keys() & present)} - kept:
        cluster.run(f"DROP TABLE IF EXISTS {name}")
    for name in state.databases - inventory.databases.keys():
        cluster.run(f"DROP DATABASE IF EXISTS {quote_name(name)}")
    state.databases, state.table_digests = list(inventory.databases), digests
    state.save(cluster)
    findings = []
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


def _try_create_table(cluster: Client, table: Table) -> str | None:
    if table.kind != "TABLE":
        return "MySQL doesn't have this kind of table"
    if not table.definition:
        return "the source doesn't show its definition"
    try:
        cluster.run(f"USE {quote_name(table.database)}")
        cluster.run(_ARIA_OPTIONS.sub(r") ENGINE=InnoDB\1\2", table.definition))
    except StatementError as error:
        return error.reason
    return None


def create_programs(cluster: Client, programs: Sequence[Program]) -> dict[Program, Finding]:
    """Create views and stored programs. Failures are repeated while others succeed, since views use other views."""
    while True:
        failures = [(program, reason) for program in programs if (reason := _try_create_program(cluster, program))]
        if len(failures) == len(programs):
            return {program: _report_refusal(program, reason) for program, reason in failures}
        programs = [program for program, _ in failures]


def _try_create_program(cluster: Client, program: Program) -> str | None:
    if not program.definition:
        return "the source doesn't show its definition"
    settings = dict(program.settings)
    settings["sql_mode"] = ",".join(mode for mode in settings.get("sql_mode", "").split(",") if mode != _IMPLIED_MODE)
    try:
        cluster.run(f"USE {quote_name(program.database)}")
        cluster.run("SET " + ", ".join(f"{name} = {quote_text(value)}" for name, value in settings.items()))
        cluster.run(suspend_event(program.definition) if program.kind == "EVENT" else program.definition)
    except StatementError as error:
        return error.reason
    finally:
        cluster.run(SESSION_SETTINGS)
    return None


def suspend_event(definition: str) -> str:
    """Change CREATE EVENT so that the event doesn't run before the cutover."""
    status = next(match for match in _EVENT_STATUS.finditer(definition) if match[1])
    return f"{definition[: status.start()]}DISABLE ON SLAVE{definition[status.end() :]}"


def drop_programs(cluster: Client, state: State) -> None:
    """Drop the views and stored programs in the migration's databases."""
    if state.databases:
        for program in read_programs(cluster, Selection(state.databases, state.selection.excluded, False)):
            cluster.run(f"DROP {program.kind} IF EXISTS {program.sql_name}")
