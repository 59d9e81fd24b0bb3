"""Describe a session's transaction for session_track_transaction_info.

Proxies use the state to see whether a session can be moved, and the characteristics to start it again elsewhere.
"""

from __future__ import annotations

from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_record import RunningStatement
from aurora_mysql.sql.context.variables.variable_definitions import VARIABLES

#: The statements that can start a transaction explicitly, the last two with AND CHAIN.
_EXPLICIT_STARTS = frozenset(("BEGIN", "START", "XA", "COMMIT", "ROLLBACK"))
_WRITES = frozenset(("INSERT", "UPDATE", "DELETE"))
#: The flags that each position of the state can show. There are no tables without transactions (r and w), and no
#: statements that are unsafe for a binary log (s).
_POSITIONS = ("TI", "", "R", "", "W", "", "S", "L")


class TransactionTracker:
    """Collects what the current transaction has done, one statement at a time."""

    def __init__(self) -> None:
        self._transaction_id: int | None = None
        self._flags: set[str] = set()
        self._has_initial_snapshot = False
        self._state = "_" * len(_POSITIONS)
        self._characteristics: str | None = None

    def update(self, ctx: SessionContext, *, has_rows: bool) -> tuple[str | None, str | None]:
        """Account for the statement that is ending. Return the state and the characteristics, or None for each that
        has not changed."""
        transaction, running = ctx.transaction, ctx.statement.running
        transaction_id = None if transaction is None else transaction.id
        if transaction_id != self._transaction_id:
            self._transaction_id, self._flags = transaction_id, set()
            if transaction is not None and (ctx.autocommit or (running and running.type in _EXPLICIT_STARTS)):
                self._flags.add("T")
                self._has_initial_snapshot = bool(transaction.snapshot_lsn) and not transaction.uses_tables
        if transaction is not None:
            if transaction.uses_tables and "T" not in self._flags:
                self._flags.add("I")
            if self._flags:
                self._flags |= _find_table_use(running) if transaction.uses_tables else set()
                self._flags |= {flag for flag, is_set in (("W", transaction.has_writes), ("S", has_rows)) if is_set}
        flags = self._flags | ({"L"} if ctx.table_locks else set())
        state = "".join(next((flag for flag in position if flag in flags), "_") for position in _POSITIONS)
        characteristics = self._describe(ctx)
        previous_state, previous_characteristics = self._state, self._characteristics
        self._state, self._characteristics = state, characteristics
        return (
            None if state == previous_state else state,
            None if characteristics == previous_characteristics else characteristics,
        )

    def _describe(self, ctx: SessionContext) -> str:
        """Return the statements that give another session with the same variables a transaction of the same kind."""
        isolation, read_only, transaction = ctx.next_isolation, ctx.next_read_only, ctx.transaction
        if transaction is not None:
            usual_isolation, usual_read_only = (
                ctx.variables.get(name, VARIABLES[name].default)
                for name in ("transaction_isolation", "transaction_read_only")
            )
            isolation = None if transaction.isolation == usual_isolation else transaction.isolation
            read_only = None if transaction.read_only == usual_read_only else transaction.read_only
        statements = [f"SET TRANSACTION ISOLATION LEVEL {isolation.replace('-', ' ')};"] if isolation else []
        options = [] if read_only is None else ["READ ONLY" if read_only else "READ WRITE"]
        if "T" in self._flags:
            options = ["WITH CONSISTENT SNAPSHOT", *options] if self._has_initial_snapshot else options
            statements.append(f"START TRANSACTION {', '.join(options)}".rstrip() + ";")
        elif options:
            statements.append(f"SET TRANSACTION {options[0]};")
        return " ".join(statements)


def _find_table_use(running: RunningStatement | None) -> set[str]:
    """Return the flags R and W for a statement. A table that the statement writes doesn't count as read."""
    privileges = running.privileges if running is not None else set()
    written = {(database, table) for name, database, table in privileges if name in _WRITES}
    read = {(database, table) for name, database, table in privileges if name == "SELECT"}
    return {flag for flag, tables in (("R", read - written), ("W", written)) if tables}
