"""Report session state changes in OK packets to clients with CLIENT_SESSION_TRACK.

The tracker compares the session with its state at the last report. Unlike MySQL, it therefore doesn't report an
assignment that leaves a value as it was.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache

from aurora_mysql.session.mysql.protocol.transaction_tracking import TransactionTracker
from aurora_mysql.session.mysql.protocol.wire import lenenc_bytes
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.variables.variable_definitions import VARIABLES
from aurora_mysql.sql.result import Value

_SYSTEM_VARIABLE, _SCHEMA, _STATE_CHANGE, _TRANSACTION_CHARACTERISTICS, _TRANSACTION_STATE = 0, 1, 2, 4, 5


def tracks_every_statement(ctx: SessionContext) -> bool:
    """Return True if any statement may cause a report. The core, with its prebuilt packets, can't serve these."""
    get = ctx.variables.get
    return bool(get("session_track_state_change")) or get("session_track_transaction_info", "OFF") != "OFF"


class SessionTracker:
    """Detects the changes that the session_track_* variables select. `list_statements` returns the ids of the
    session's prepared statements."""

    __slots__ = ("_autocommit", "_ctx", "_database", "_objects", "_transaction", "_variables", "list_statements")

    def __init__(self, ctx: SessionContext, list_statements: Callable[[], object] = tuple) -> None:
        self._ctx = ctx
        self.list_statements = list_statements
        self._database, self._autocommit, self._variables = ctx.database, ctx.autocommit, ctx.variables
        self._objects = self._copy_objects()
        self._transaction: TransactionTracker | None = None

    @property
    def has_changes(self) -> bool:
        """True if the variables or the database may have changed since the last report."""
        ctx = self._ctx
        return ctx.variables is not self._variables or (ctx.database, ctx.autocommit) != (
            self._database,
            self._autocommit,
        )

    def changes(self, *, has_rows: bool = False) -> bytes:
        """Return the state blocks for the changes since the last call. `has_rows` says that a result set was sent."""
        ctx = self._ctx
        if not self.has_changes and not tracks_every_statement(ctx):
            return b""
        changed = self._find_changed_variables()
        blocks = [
            _build_block(_SYSTEM_VARIABLE, name, _format(value)) for name, value in changed.items() if self.tracks(name)
        ]
        is_new_database = ctx.database != self._database
        if is_new_database and self._get("session_track_schema"):
            blocks.append(_build_block(_SCHEMA, ctx.database))
        self._database, self._autocommit, self._variables = ctx.database, ctx.autocommit, ctx.variables
        previous, self._objects = self._objects, self._copy_objects()
        has_changed = bool(changed) or is_new_database or previous != self._objects
        if previous is not None and self._objects is not None and has_changed:
            blocks.append(bytes((_STATE_CHANGE,)) + lenenc_bytes(b"1"))
        return b"".join(blocks) + self._report_transaction(has_rows=has_rows)

    def skip_changes(self) -> None:
        """Count the current variables as reported."""
        self._autocommit, self._variables = self._ctx.autocommit, self._ctx.variables

    def tracks(self, name: str) -> bool:
        """Return True if the client is told about changes of a system variable."""
        return not _split_names(self._get("session_track_system_variables") or "").isdisjoint((name, "*"))

    def _get(self, name: str) -> Value:
        return self._ctx.variables.get(name, VARIABLES[name].default)

    def _find_changed_variables(self) -> dict[str, Value]:
        ctx, old = self._ctx, self._variables
        changed = {} if ctx.autocommit == self._autocommit else {"autocommit": ctx.autocommit}
        new = ctx.variables
        for name in sorted(
            [name for name in new if name not in old or new[name] is not old[name]] + [*old.keys() - new]
        ):
            if name in VARIABLES and (value := self._get(name)) != old.get(name, VARIABLES[name].default):
                changed[name] = value
        return changed

    def _copy_objects(self) -> tuple[object, ...] | None:
        """Return a copy of the rest of the state that session_track_state_change covers, or None if that is off."""
        ctx = self._ctx
        if not self._get("session_track_state_change"):
            return None
        return dict(ctx.user_variables), dict(ctx.prepared_sql), ctx.temporary.version, self.list_statements()

    def _report_transaction(self, *, has_rows: bool) -> bytes:
        level = self._get("session_track_transaction_info")
        if level == "OFF":
            self._transaction = None
            return b""
        self._transaction = self._transaction or TransactionTracker()
        state, characteristics = self._transaction.update(self._ctx, has_rows=has_rows)
        blocks = b"" if state is None else _build_block(_TRANSACTION_STATE, state)
        if characteristics is not None and level == "CHARACTERISTICS":
            blocks += _build_block(_TRANSACTION_CHARACTERISTICS, characteristics)
        return blocks


@lru_cache(64)
def _split_names(text: str) -> frozenset[str]:
    return frozenset(name.strip() for name in text.lower().split(","))


def _format(value: Value) -> str:
    if isinstance(value, bool):
        return "ON" if value else "OFF"
    if isinstance(value, float):
        return f"{value:f}"
    return "" if value is None else str(value)


def _build_block(kind: int, *fields: str) -> bytes:
    return bytes((kind,)) + lenenc_bytes(b"".join(lenenc_bytes(field.encode(errors="replace")) for field in fields))
