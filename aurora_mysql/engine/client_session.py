"""The protocol through which the engine sees a client session."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.locks.manager import LockingSession, next_session_id
from aurora_mysql.engine.rows.temporary_tables import TemporaryTables
from aurora_mysql.engine.waits import Wait
from aurora_mysql.redo.record import TableChange


class Draft(Protocol):
    """Definitions that other sessions don't see. `SchemaDraft` and `PrivateCatalog` implement it."""

    @property
    def catalog(self) -> Catalog: ...


class ClientSession(LockingSession, Protocol):
    """The session attributes that the engine uses. `SessionContext` implements and documents them."""

    autocommit: bool
    variables: Mapping[str, Any]
    seen_lsn: int
    wait: Wait
    used_duckdb: bool
    duckdb_reason: DuckDbReason | None
    table_locks: dict[tuple[str, str], str]
    busy_tables: list[tuple[str, str]]
    temporary: TemporaryTables
    schema_changes: Sequence[TableChange]
    yields_to_clients: bool

    @property
    def draft(self) -> Draft | None: ...

    @property
    def private_catalog(self) -> Draft | None: ...


@dataclass(eq=False)
class NoSession:
    """Stands in for the session of a transaction that has none. The status tables show it as connection 0."""

    session_id: int = field(default_factory=next_session_id)
    connection_id: int = 0
    user: User = field(default_factory=lambda: User(""))
    shown_info: str | None = None
    kill_query: bool = False
    on_kill: list[Callable[[], None]] = field(default_factory=list)
    lock_wait_s: float = 0.0
    autocommit: bool = True
    variables: Mapping[str, Any] = field(default_factory=dict)
    seen_lsn: int = 0
    wait: Wait = Wait.CPU
    used_duckdb: bool = False
    duckdb_reason: DuckDbReason | None = None
    table_locks: dict[tuple[str, str], str] = field(default_factory=dict)
    busy_tables: list[tuple[str, str]] = field(default_factory=list)
    temporary: TemporaryTables = field(default_factory=TemporaryTables)
    schema_changes: Sequence[TableChange] = ()
    draft: Draft | None = None
    private_catalog: Draft | None = None
    yields_to_clients: bool = False


def note_duckdb_reason(session: ClientSession, reason: DuckDbReason) -> None:
    """Record why the running statement can't use the row store, unless it has met another obstacle before."""
    if session.duckdb_reason is None:
        session.duckdb_reason = reason
