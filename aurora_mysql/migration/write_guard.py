"""Keep applications from writing to the cluster while the source is the primary, and notice if someone does."""

from __future__ import annotations

from collections.abc import Collection

from aurora_mysql.migration.client import Client
from aurora_mysql.migration.inventory import list_objects
from aurora_mysql.migration.output import Finding, print_findings
from aurora_mysql.migration.state import Selection, State

#: The cluster stores both settings, so they survive restarts and failovers. super_read_only would stop the copy too.
MAKE_READ_ONLY, MAKE_WRITABLE = "SET GLOBAL read_only = ON", "SET GLOBAL read_only = OFF"


def list_other_databases(cluster: Client, moved: Collection[str]) -> list[str]:
    """Return the cluster's databases that have tables and are not part of the migration."""
    rows = list_objects(cluster, Selection([], [], False), "tables", "table_schema", "table_name")
    return sorted({database for database, _ in rows}.difference(moved))


def is_read_only(cluster: Client) -> bool:
    return cluster.fetch_value("SELECT @@read_only + 0") == "1"


def make_read_only(cluster: Client, state: State, other_databases: Collection[str]) -> None:
    """Turn on read_only, unless that would stop the applications of the cluster's other databases."""
    if is_read_only(cluster):
        return
    if other_databases:
        text = f"the cluster stays writable, because it has other databases ({', '.join(other_databases)})"
        advice = f"Keep applications from writing to the copied databases, or run {MAKE_READ_ONLY} in the cluster."
        print_findings([Finding(text, advice, is_problem=False)])
        return
    state.has_set_read_only = True
    state.save(cluster)
    with cluster.skip_binary_log():
        cluster.run(MAKE_READ_ONLY)


def read_last_local_write(cluster: Client) -> str:
    """Return a value that changes whenever a client writes to a replicated table, and when the writer changes."""
    return cluster.fetch_record("SHOW GLOBAL STATUS LIKE 'Aurora_replica_local_write_lsn'").get("Value", "")
