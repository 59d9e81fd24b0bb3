"""The state of one client connection as the SQL layer sees it (no protocol, no socket)."""

from __future__ import annotations

import asyncio
import datetime as dt
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any, Literal

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.model import Catalog, CatalogDelta
from aurora_mysql.engine.duckdb_reason import DuckDbReason
from aurora_mysql.engine.locks.manager import next_session_id
from aurora_mysql.engine.private_catalog import PrivateCatalog
from aurora_mysql.engine.rows.temporary_tables import TemporaryTables
from aurora_mysql.engine.schema_draft import SchemaDraft
from aurora_mysql.engine.waits import Wait
from aurora_mysql.redo.record import Row, TableChange
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.context.prepared_statement import StatementSource
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.statement_record import RunningStatement, StatementRecord
from aurora_mysql.sql.context.variables.variable_definitions import VARIABLES
from aurora_mysql.sql.parse.tokens.password_masking import mask_statement
from aurora_mysql.sql.result import Value

if TYPE_CHECKING:
    from aurora_mysql.engine.locks.manager import LockOwner
    from aurora_mysql.engine.transaction.transaction import Transaction
    from aurora_mysql.engine.xa.branch import Branch
    from aurora_mysql.sql.udf.diagnostics import Diagnostics
    from aurora_mysql.sql.udf.stored_calls import CallResults

#: The most warnings that a statement keeps, and the upper bound of max_error_count.
MAX_WARNINGS = 1024
_LONG_QUERY_TIME_S: float = VARIABLES["long_query_time"].default

#: The process list truncates longer statements, because masking megabytes is slow.
_MAX_SHOWN_CHARS = 32_768


@dataclass(slots=True)
class Warning_:
    level: str
    errno: int
    message: str


@dataclass(slots=True)
class StageProgress:
    """The rows that a running ALTER TABLE has processed, and an estimate of all."""

    completed: int
    estimated: int


@dataclass(slots=True, weakref_slot=True)
class SessionContext:
    """One session. Only the event loop changes it.

    Attributes:
        connection_id: the id that CONNECTION_ID() and the process list show.
        session_id: identifies the session in the core. Unlike `connection_id`, it is never 0 and never reused.
        user: the authenticated account. `login_user` and `login_host` identify the client (USER()).
        login_account: the authenticated account, also while `user` is the definer of a running stored program.
        database: the current database, or ''.
        roles: the active roles. `mandatory_roles` is only for older instances, which get it with a session's state.
        variables: the system variables that were inherited at login or set since, by lower-case name. The others have
            their built-in defaults. Change them with :meth:`set_variables` or :meth:`replace_variables`.
        settings: the variables that change what a statement means, derived from `variables`.
        user_variables: values of @variables, by lower-case name.
        transaction: the open explicit (or autocommit=0) transaction, or None.
        xa: the XA transaction that the session has started, or None.
        seen_lsn: the highest LSN whose effects this session has seen; it never reads an older state.
        killed: set by KILL; `kill_query` is set by KILL QUERY or a disconnect. The `on_kill` callbacks interrupt
            a lock wait or DuckDB query, and the statement then fails with 1317.
        id_from_function: the argument of LAST_INSERT_ID(expression) in the running statement, for the OK packet.
        programs: (kind, database, name) of the running stored programs, outermost first.
        busy_tables: (database, table) of the tables whose triggers are running.
        locks_program_reads: a write is running, so subqueries in its triggers and functions take locks.
        locks_value_reads: SET, DO or a procedure is evaluating an expression, whose subqueries take locks.
        stored_calls: results of the stored functions called by the query that is being bound.
        prepared_sql: the statements made by the SQL statement PREPARE, by lower-case name.
        found_rows_flag: CLIENT_FOUND_ROWS was negotiated: UPDATE counts matched rows, not changed ones.
        multi_statements: CLIENT_MULTI_STATEMENTS is on.
        local_infile: CLIENT_LOCAL_FILES is on.
        program_name, client_library: taken from the client's connection attributes.
        wire_format: the protocol in which the running command accepts wire-encoded rows, or '' if it doesn't.
        diagnostics: receives warnings from functions that run inside DuckDB; created on first use.
        table_locks: LOCK TABLES state: (database, table) -> READ, WRITE or RELATED (by foreign key).
        named_locks: the GET_LOCK acquisition count of each name.
        lock_owner: the owner of the table locks and named locks; created on first use.
        statement_time: the start of the running statement, which is NOW() for all rows. None between statements.
        running: collects the record of the statement that is running in Python, or None.
        wait: what that statement is waiting for, apart from locks. The load sampler's thread reads it.
        last_statement: the beginning of the last statement in Python, while the session may hold locks or commits.
        lock_wait_s, used_duckdb: how long that statement has waited for locks, and whether it has called DuckDB.
        duckdb_reason: the first reason that the statement has found for not using the row store, or None.
        python_reason: why the running command is not in the native core. Only a MySQL connection changes it.
        time_limit: ends the running query after max_execution_time, or None.
        long_query_time_s: the latency above which a statement is slow, derived from `variables`.
        has_plain_ids: no variable changes which AUTO_INCREMENT values are generated, derived from `variables`.
        previous_warnings: the diagnostics that the running statement has cleared, for @@warning_count.
        ddl_text: the running schema or account statement, for the binary log.
        draft: the schema changes of the open transaction. While it is set, a schema statement doesn't commit.
        private_catalog: a PostgreSQL session's temporary objects.
        yields_to_clients: the running schema change doesn't keep others from a table while it waits for that table.
        amend_delta: adds PostgreSQL's definitions to the change of the running schema statement.
        postponed_keys: the violations of foreign keys that must be resolved later. None means InnoDB's rules.
        schema_changes: rows that the next schema change commits too, such as a replica's position.
        origin_server_id: the server whose transactions this session replicates, or 0.
        registered_replica: the server id, host and port from COM_REGISTER_SLAVE.
    """

    connection_id: int
    user: User
    login_account: tuple[str, str] = field(init=False)
    login_user: str = ""
    login_host: str = ""
    database: str = ""
    roles: tuple[tuple[str, str], ...] = ()
    mandatory_roles: frozenset[tuple[str, str]] = frozenset()
    variables: Mapping[str, Any] = field(default_factory=dict)
    settings: SessionSettings = field(init=False)
    user_variables: dict[str, Any] = field(default_factory=dict)
    transaction: Transaction | None = None
    xa: Branch | None = None
    autocommit: bool = True
    next_isolation: str | None = None
    next_read_only: bool | None = None
    seen_lsn: int = 0
    last_insert_id: int = 0
    id_from_function: int = 0
    row_count: int = -1
    found_rows: int = 0
    warnings: list[Warning_] = field(default_factory=list)
    prepared_sql: dict[str, StatementSource] = field(default_factory=dict)
    found_rows_flag: bool = False
    multi_statements: bool = False
    local_infile: bool = False
    wire_format: Literal["", "text", "binary"] = ""
    tls: bool = False
    #: The port that the client has connected to, or 0 if that is unknown.
    dialled_port: int = field(default=0, kw_only=True)
    program_name: str = ""
    client_library: str = ""
    connected_at_s: float = field(default_factory=time.time)
    command: str = "Sleep"
    state: str = ""
    stage: StageProgress | None = field(default=None, kw_only=True)
    info: str | None = None
    command_started_s: float = field(default_factory=time.time)
    killed: bool = False
    kill_query: bool = False
    on_kill: list[Callable[[], None]] = field(default_factory=list)
    table_locks: dict[tuple[str, str], str] = field(default_factory=dict)
    named_locks: dict[str, int] = field(default_factory=dict)
    lock_owner: LockOwner | None = None
    session_id: int = field(default_factory=next_session_id)
    call_results: dict[int, Any] = field(default_factory=dict)
    programs: list[tuple[str, str, str]] = field(default_factory=list)
    busy_tables: list[tuple[str, str]] = field(default_factory=list)
    locks_program_reads: bool = False
    locks_value_reads: bool = field(default=False, kw_only=True)
    stored_calls: CallResults | None = None
    status: dict[str, Any] = field(default_factory=dict)
    diagnostics: Diagnostics | None = None
    temporary: TemporaryTables = field(default_factory=TemporaryTables)
    statement_time: dt.datetime | None = None
    running: RunningStatement | None = None
    wait: Wait = field(default=Wait.CPU, kw_only=True)
    last_statement: StatementRecord | None = field(default=None, kw_only=True)
    lock_wait_s: float = 0.0
    used_duckdb: bool = False
    duckdb_reason: DuckDbReason | None = None
    python_reason: PythonReason = PythonReason.ENDPOINT
    time_limit: asyncio.Timeout | None = None
    long_query_time_s: float = field(init=False)
    has_plain_ids: bool = field(init=False)
    previous_warnings: tuple[Warning_, ...] = ()
    ddl_text: str = ""
    draft: SchemaDraft | None = None
    private_catalog: PrivateCatalog | None = None
    yields_to_clients: bool = False
    amend_delta: Callable[[CatalogDelta], CatalogDelta] | None = None
    postponed_keys: list[PostponedKey] | None = None
    schema_changes: Sequence[TableChange] = ()
    origin_server_id: int = 0
    registered_replica: tuple[int, str, int] | None = None
    _shadowed: tuple[Catalog, int, Catalog] | None = None

    def __post_init__(self) -> None:
        self.login_account = (self.user.user, self.user.host)
        self.replace_variables(self.variables)

    def get_variable(self, name: str) -> Any:
        """Return the session's value of a variable that is stored in `variables`, by lower-case name."""
        return self.variables.get(name, VARIABLES[name].default)

    def set_variables(self, values: Mapping[str, Any]) -> None:
        """Assign validated values to system variables, by lower-case name."""
        if not values.items() <= self.variables.items():
            self.replace_variables({**self.variables, **values})

    def set_names(self, charset: str, collation: str) -> None:
        """Set the connection's character set and collation, as login and SET NAMES do."""
        names = ("character_set_client", "character_set_connection", "character_set_results")
        self.set_variables({**dict.fromkeys(names, charset), "collation_connection": collation})

    def replace_variables(self, variables: Mapping[str, Any]) -> None:
        """Replace all system variables. The mapping must not be modified afterwards."""
        self.variables, self.settings = variables, SessionSettings.from_variables(variables)
        self.long_query_time_s = variables.get("long_query_time", _LONG_QUERY_TIME_S)
        self.has_plain_ids = variables.get("auto_increment_increment", 1) == 1 and not variables.get("insert_id")

    def make_source(self, sql: str) -> StatementSource:
        """Return `sql` with the current database and sql_mode."""
        return StatementSource(sql, self.database, self.settings.sql_mode_text)

    @property
    def is_in_substatement(self) -> bool:
        """True while a stored function or trigger runs, which is a part of its caller's statement."""
        return any(kind in ("FUNCTION", "TRIGGER") for kind, _, _ in self.programs)

    @property
    def shown_info(self) -> str | None:
        """The running statement's text for the process list, with passwords masked."""
        if self.info is None:
            return None
        shown = mask_statement(
            self.info[:_MAX_SHOWN_CHARS], 0, self.settings.backslash_escapes, self.settings.ansi_quotes
        )
        return shown + "..." * (len(self.info) > _MAX_SHOWN_CHARS)

    def overlay_temporary_tables(self, base: Catalog) -> Catalog:
        """Return `base` with this session's temporary tables, which shadow tables and views of the same name."""
        temporary = self.temporary
        if not temporary:
            return base
        cached = self._shadowed
        if cached is None or cached[0] is not base or cached[1] != temporary.version:
            catalog = replace(
                base,
                tables={**base.tables, **temporary.tables},
                views={k: v for k, v in base.views.items() if k not in temporary.tables},
            )
            self._shadowed = cached = (base, temporary.version, catalog)
        return cached[2]

    def warn(self, level: str, errno: int, message: str) -> None:
        """Add to the diagnostics area, unless it is full or sql_notes excludes the entry."""
        if len(self.warnings) < MAX_WARNINGS and (level != "Note" or self.variables.get("sql_notes", True)):
            self.warnings.append(Warning_(level, errno, message))

    def clear_warnings(self) -> None:
        """Empty the diagnostics area at the start of a statement, which can still count what it held."""
        self.previous_warnings = tuple(self.warnings)
        self.warnings.clear()

    def cancel_time_limit(self) -> None:
        """Let the running statement take any time, because max_execution_time applies only to queries that read."""
        if self.time_limit is not None and not self.time_limit.expired():
            self.time_limit.reschedule(None)

    def interrupt(self, *, whole_connection: bool) -> None:
        """Flag the session for KILL (`whole_connection`) or KILL QUERY, and run the `on_kill` callbacks."""
        self.kill_query = self.running is None or not self.running.has_committed
        self.killed = self.killed or whole_connection
        for callback in list(self.on_kill):
            callback()


#: Computes a value from a row, the literals of a statement and the session. Raises RestartInDuckDB instead of waiting,
#: warning or failing.
RowFunction = Callable[[Row, Sequence[Value], SessionContext], Value]
