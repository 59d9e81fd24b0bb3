"""The protocol through which the engine sees a client session."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Protocol

from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.locks.manager import Interruptible
from aurora_mysql.engine.rows.temporary_tables import TemporaryTables
from aurora_mysql.redo.record import TableChange


class ClientSession(Interruptible, Protocol):
    """The session attributes that the engine uses. `SessionContext` implements and documents them."""

    autocommit: bool
    variables: Mapping[str, Any]
    seen_lsn: int
    used_duckdb: bool
    duckdb_reason: DuckDbReason | None
    table_locks: dict[tuple[str, str], str]
    temporary: TemporaryTables
    schema_changes: Sequence[TableChange]


def note_duckdb_reason(session: ClientSession, reason: DuckDbReason) -> None:
    """Record why the running statement can't use the row store, unless it has met another obstacle before."""
    if session.duckdb_reason is None:
        session.duckdb_reason = reason
