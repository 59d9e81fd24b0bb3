"""Read sessions, lock waits and statement digests from all instances of a cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

from aurora_mysql.cluster.process.rpc import ControlError
from aurora_mysql.manager.console.access import ClusterAccess

Row = dict[str, Any]

MAX_SESSIONS, MAX_STATEMENTS = 200, 50
#: The orders of the statements page, each with the column that it sorts by.
STATEMENT_ORDERS = {"total": "total_ms", "average": "average_ms", "calls": "calls", "errors": "errors"}
_MAX_ROWS, _QUERY_TIMEOUT_S = 10_000, 5.0
#: Deeper chains of waiting sessions are flattened, so that they fit on a page.
_MAX_CHAIN_DEPTH = 4

_SESSIONS = """SELECT ID AS id, USER AS user, HOST AS host, DB AS db, COMMAND AS command, TIME AS time_s,
    LEFT(INFO, 1000) AS statement FROM information_schema.PROCESSLIST"""
_TRANSACTIONS = """SELECT trx_mysql_thread_id AS id, trx_rows_locked AS rows_locked, trx_rows_modified AS rows_modified
    FROM information_schema.INNODB_TRX"""
_WAITS = """SELECT waiting_pid, blocking_pid, wait_age_secs, locked_table, locked_type, blocking_lock_mode
    FROM sys.innodb_lock_waits"""
_DIGESTS = """SELECT SCHEMA_NAME AS db, DIGEST AS digest, DIGEST_TEXT AS text, QUERY_SAMPLE_TEXT AS sample,
    COUNT_STAR AS calls, SUM_TIMER_WAIT / 1e9 AS total_ms, AVG_TIMER_WAIT / 1e9 AS average_ms,
    MAX_TIMER_WAIT / 1e9 AS max_ms, SUM_LOCK_TIME / 1e9 AS lock_ms, SUM_ERRORS AS errors,
    SUM_ROWS_SENT + SUM_ROWS_AFFECTED AS row_count, COUNT_DUCKDB AS duckdb_calls
    FROM performance_schema.events_statements_summary_by_digest"""
_SUMMED = ("calls", "total_ms", "lock_ms", "errors", "row_count", "duckdb_calls")


@dataclass(slots=True)
class Blocker:
    """A session and the sessions that wait for its locks. `wait` is None if the session itself doesn't wait."""

    session: Row
    wait: Row | None = None
    waiters: list[Blocker] = field(default_factory=list)


class ClusterReader:
    """Queries instances concurrently.

    Attributes:
        problems: by instance, why its answer is missing or incomplete.
    """

    def __init__(self, cluster: ClusterAccess, instances: Iterable[str]) -> None:
        self._cluster, self._instances = cluster, list(instances)
        self.problems: dict[str, str] = {}

    async def read_sessions(self) -> tuple[list[Row], list[Blocker]]:
        """Return the sessions, busy ones first, and the chains of sessions that block each other."""
        # If an answer is too large, the sessions that it leaves out are idle ones.
        queries = (f"{_SESSIONS} ORDER BY COMMAND = 'Sleep', ID", _TRANSACTIONS, _WAITS)
        sessions, transactions, waits = await asyncio.gather(*map(self._query, queries))
        open_transactions = {(row["instance"], row["id"]): row for row in transactions}
        locks: dict[tuple[str, int], set[str]] = {}
        for wait in waits:
            if wait["locked_table"]:
                locks.setdefault((wait["instance"], wait["blocking_pid"]), set()).add(describe_lock(wait))
        for row in sessions:
            row["transaction"] = open_transactions.get((row["instance"], row["id"]))
            row["blocking_locks"] = sorted(locks.get((row["instance"], row["id"]), ()))
        sessions.sort(
            key=lambda row: (row["command"] == "Sleep" and not row["transaction"], row["instance"], row["id"])
        )
        return sessions, build_chains(sessions, waits)

    async def find_session(self, session_id: int) -> Row | None:
        return next(iter(await self._query(f"{_SESSIONS} WHERE ID = {session_id:d}")), None)

    async def read_statements(self, order: str) -> list[Row]:
        """Return the digests, summed over the instances, in one of STATEMENT_ORDERS."""
        column = STATEMENT_ORDERS[order]
        rows = await self._query(f"{_DIGESTS} ORDER BY {column} DESC LIMIT {4 * MAX_STATEMENTS}")
        return sorted(merge_digests(rows), key=lambda row: (-row[column], -row["total_ms"]))

    async def _query(self, sql: str) -> list[Row]:
        answers = await asyncio.gather(*(self._query_instance(name, sql) for name in self._instances))
        return [row for rows in answers for row in rows]

    async def _query_instance(self, name: str, sql: str) -> list[Row]:
        try:
            result = await self._cluster.ref.query(sql, instance=name, max_rows=_MAX_ROWS, timeout_s=_QUERY_TIMEOUT_S)
        except ControlError as error:
            self.problems[name] = str(error)
            return []
        if result["truncated"]:
            self.problems[name] = "there are more rows than the console reads"
        return [dict(zip(result["columns"], row, strict=True), instance=name) for row in result["rows"]]


def describe_lock(wait: Row) -> str:
    """Name the blocking lock of a wait. A lock on a whole table or on a gap counts as no locked row."""
    table, mode = wait["locked_table"], wait["blocking_lock_mode"]
    if mode in ("X,GAP", "X,INSERT_INTENTION"):
        return f"a lock on a gap between rows of {table}"
    strength = "a shared lock" if mode in ("S", "IS") else "an exclusive lock"
    is_whole_table = wait["locked_type"] == "TABLE" and mode in ("S", "X")
    return f"{strength} on {'the whole table' if is_whole_table else 'rows of'} {table}"


def build_chains(sessions: list[Row], waits: list[Row]) -> list[Blocker]:
    """Return a tree for each session that blocks others and doesn't wait itself. A waiter appears only once."""
    by_key = {(row["instance"], row["id"]): row for row in sessions}
    waiters: dict[tuple[str, int], list[Row]] = {}
    for wait in waits:
        if (wait["instance"], wait["waiting_pid"]) in by_key:
            waiters.setdefault((wait["instance"], wait["blocking_pid"]), []).append(wait)
    unplaced = {(wait["instance"], wait["waiting_pid"]) for wait in waits}
    roots = [Blocker(by_key[key]) for key in waiters if key in by_key and key not in unplaced]
    # Each entry has a session, the list that receives its waiters, and their depth.
    queue = [(root.session, root.waiters, 1) for root in roots]
    for session, target, depth in queue:
        for wait in waiters.get((session["instance"], session["id"]), ()):
            if (key := (wait["instance"], wait["waiting_pid"])) in unplaced and len(queue) < len(roots) + MAX_SESSIONS:
                unplaced.remove(key)
                target.append(node := Blocker(by_key[key], wait))
                queue.append((node.session, node.waiters if depth < _MAX_CHAIN_DEPTH else target, depth + 1))
    return roots


def merge_digests(rows: Iterable[Row]) -> list[Row]:
    """Sum the rows that different instances have for the same database and digest."""
    merged: dict[tuple[str, str], Row] = {}
    for row in rows:
        empty = {**row, **dict.fromkeys(_SUMMED, 0), "max_ms": 0.0, "instances": []}
        total = merged.setdefault((row["db"], row["digest"]), empty)
        for column in _SUMMED:
            total[column] += float(row[column])
        total["max_ms"] = max(total["max_ms"], float(row["max_ms"]))
        total["average_ms"] = total["total_ms"] / max(total["calls"], 1)
        total["instances"].append(row["instance"])
    return list(merged.values())
