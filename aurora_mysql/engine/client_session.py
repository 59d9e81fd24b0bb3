"""The protocol through which the engine sees a client session."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, Protocol

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import Catalog, CatalogDelta
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.locks.manager import LockingSession, next_session_id
from aurora_mysql.engine.rows.temporary_tables import TemporaryTables
from aurora_mysql.engine.waits import StatementUsage
from aurora_mysql.redo.record import TableChange
from aurora_mysql.util.lsn import ZERO_LSN, Lsn


@dataclass(slots=True)
class DdlOptions:
    """The caller of a schema statement sets these values for that statement."""

    #: The text of the schema or account statement, for the binary log.
    text: str = ""
    #: Adds PostgreSQL's definitions to the statement's change.
    amend_delta: Callable[[CatalogDelta], CatalogDelta] | None = None
    #: Rows that the schema change commits too, such as a replica's position.
    row_changes: Sequence[TableChange] = ()
    #: The schema change doesn't keep others from a table while it waits for that table.
    yields_to_clients: bool = False


class Draft(Protocol):
    """Definitions that other sessions don't see. `SchemaDraft` and `PrivateCatalog` implement it."""

    @property
    def catalog(self) -> Catalog: ...


class ClientSession(LockingSession, Protocol):
    """The session attributes that the engine uses. `SessionContext` implements and documents them."""

    autocommit: bool
    variables: Mapping[str, Any]
    seen_lsn: Lsn
    table_locks: dict[tuple[str, str], str]
    temporary: TemporaryTables
    ddl: DdlOptions
    attached_changes: Sequence[TableChange]

    @property
    def is_in_trigger(self) -> bool: ...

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
    usage: StatementUsage = field(default_factory=StatementUsage)
    ddl: DdlOptions = field(default_factory=DdlOptions)
    attached_changes: Sequence[TableChange] = ()
    is_in_trigger: bool = False
    autocommit: bool = True
    variables: Mapping[str, Any] = field(default_factory=dict)
    seen_lsn: Lsn = ZERO_LSN
    table_locks: dict[tuple[str, str], str] = field(default_factory=dict)
    temporary: TemporaryTables = field(default_factory=TemporaryTables)
    draft: Draft | None = None
    private_catalog: Draft | None = None


def note_duckdb_reason(session: ClientSession, reason: DuckDbReason) -> None:
    """Record why the running statement can't use the row store, unless it has met another obstacle before."""
    if session.usage.duckdb_reason is None:
        session.usage.duckdb_reason = reason
