"""Says in plain words what a wait means, why a statement was slow, and how to get its plan."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypedDict

from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.waits import CPU_WAITS, Wait
from aurora_mysql.load_history.model import IDLE, MAX_EXAMPLE_BYTES, XA_PREPARE, Blocker, Statement
from aurora_mysql.util.display import format_seconds
from aurora_mysql.util.redaction import SECRET

WAIT_ADVICE: dict[str, str] = {
    Wait.CPU: "Statements were computing, or waiting for a thread. Look at the top statements and their plans.",
    Wait.PLANNING: "Statements of new shapes were being planned. Make the application reuse fewer shapes, which differ"
    " only in their values.",
    Wait.DUCKDB: "DuckDB was scanning tables. If a statement needs only a few rows, it lacks an index.",
    Wait.ROW_LOCK: "Another transaction had locked the rows. Look at the blockers, and make them commit sooner.",
    Wait.METADATA_LOCK: "A schema change or LOCK TABLES had a table, or was itself waiting for an open transaction."
    " Follow the blockers to the one that waits for no other.",
    Wait.NAMED_LOCK: "Another session held the name in GET_LOCK. Look at the blockers.",
    Wait.COMMIT: "Commits were waiting for four storage copies. If short statements had been running for over"
    " about 20 ms, a disk or the network was slow.",
    Wait.THROTTLING: "Commits were slowed because DuckDB, the row store, its merges or a reader had a backlog. Write in"
    " smaller bursts, or use a faster disk.",
    Wait.DISK_READ: "Pages of the row store were not in memory. Add memory, or use a faster disk.",
    Wait.CLIENT: "The client was slow to read a result or to send a file. Look at the application and the network.",
    Wait.READER: "A reader was running a large query for the writer. Look at that reader's CPU and the query's plan.",
    Wait.SLEEP: "Statements were calling SLEEP().",
}

_DUCKDB_REASONS: dict[str, str] = {
    DuckDbReason.FULL_SCAN: "No index serves its conditions, so it scans a whole table.",
    DuckDbReason.MANY_ROWS: "It reads, sorts or locks many rows.",
    DuckDbReason.NOT_IN_ROW_STORE: "The row store had not loaded one of its tables.",
    DuckDbReason.QUERY_FORM: "It has a form that only DuckDB runs.",
    DuckDbReason.WRITE_FORM: "It writes a value that only DuckDB computes, or checks many rows.",
    DuckDbReason.VALUE: "One of its values was too large, or needed an unusual conversion.",
    DuckDbReason.SYSTEM_TABLE: "It reads a system table.",
    DuckDbReason.SESSION_STATE: "Its session uses temporary tables, or has turned the row executor off.",
    DuckDbReason.STATEMENT_TYPE: "It reads the rows of a table with DuckDB.",
}
_MIN_OWN_SHARE = 0.2
_EXPLAINED_KEYWORDS = ("SELECT", "WITH", "TABLE", "INSERT", "REPLACE", "UPDATE", "DELETE")


def try_name_cause(statement: Statement, waits: Mapping[str, float]) -> str | None:
    """Return why a statement's own work was slow, with the key that docs/reference/executors.md explains.

    `waits` has the share of each wait in its load. Where a statement ran says nothing about its waits for others.
    """
    if sum(waits.get(wait, 0) for wait in CPU_WAITS) < _MIN_OWN_SHARE:
        return None
    if statement.duckdb_reason:
        return f"{_DUCKDB_REASONS.get(statement.duckdb_reason, '')} (DuckDB reason: {statement.duckdb_reason})"
    if waits.get(Wait.PLANNING, 0) >= waits.get(Wait.CPU, 0):
        return "No plan was cached for its shape."
    if statement.python_reason:
        return f"It ran in Python, not in the native core. (Python reason: {statement.python_reason})"
    return None


def describe_state(blocker: Blocker) -> str:
    """Return what a blocker was doing, as the end of a sentence that begins with "It was"."""
    duration = format_seconds(blocker.state_s)
    if not blocker.connection_id and blocker.statement.startswith(XA_PREPARE):
        return "a prepared XA transaction, waiting for XA COMMIT or XA ROLLBACK"
    if blocker.state == IDLE:
        return f"idle for {duration}{'' if blocker.transaction_age_s is None else ' in an open transaction'}"
    if blocker.blocked_by:
        return f"waiting for a {blocker.state} of connection {blocker.blocked_by}"
    return f"running a statement for {duration} ({blocker.state})"


def find_plan_obstacle(statement: Statement) -> str | None:
    """Return why the statement's example can't be explained, if it can't."""
    if statement.is_postgresql:
        return "Run EXPLAIN for this statement on the PostgreSQL endpoint."
    if statement.keyword not in _EXPLAINED_KEYWORDS:
        return "This kind of statement has no plan."
    if SECRET in statement.example:
        return "A password in this statement was masked. Run EXPLAIN with its value."
    if not statement.is_complete:
        return f"Only the first {MAX_EXAMPLE_BYTES:,} bytes of this statement were kept. Run EXPLAIN for all of it."
    return None


class PlanRequest(TypedDict):
    sql: str
    database: str
    account: list[str]


def build_plan_request(statement: Statement) -> PlanRequest:
    """Return the arguments of the request `run_sql` that explains the example with its own account's privileges."""
    account = [statement.account_user, statement.account_host]
    # With a format, the client's text can't supply an option of EXPLAIN.
    return {
        "sql": f"EXPLAIN FORMAT=TRADITIONAL {statement.example}",
        "database": statement.database,
        "account": account,
    }
