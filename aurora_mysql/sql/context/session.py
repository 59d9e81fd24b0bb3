"""The state of one client connection as the SQL layer sees it (no protocol, no socket)."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Any

from aurora_mysql.catalog.accounts import User
from aurora_mysql.catalog.engine_versions import MYSQL_80, EngineVersion
from aurora_mysql.catalog.model import Catalog
from aurora_mysql.core._native import SessionValues
from aurora_mysql.core.types import StatementScope
from aurora_mysql.engine.client_session import DdlOptions
from aurora_mysql.engine.locks.manager import next_session_id
from aurora_mysql.engine.private_catalog import PrivateCatalog
from aurora_mysql.engine.rows.temporary_tables import TemporaryTables
from aurora_mysql.engine.schema_draft import SchemaDraft
from aurora_mysql.engine.waits import StatementUsage
from aurora_mysql.redo.record import Row, TableChange
from aurora_mysql.sql.context.named_statements import NamedStatements
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.context.prepared_statement import StatementSource
from aurora_mysql.sql.context.session_parts import CallStack, ClientInfo, CommandActivity, StatementState, Warning_
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.context.statement_record import StatementRecord
from aurora_mysql.sql.context.user_variables import UserVariables
from aurora_mysql.sql.context.variables.variable_definitions import VARIABLES
from aurora_mysql.sql.parse.tokens.password_masking import mask_statement
from aurora_mysql.sql.result import Value
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

if TYPE_CHECKING:
    from aurora_mysql.engine.locks.manager import LockOwner
    from aurora_mysql.engine.transaction.transaction import Transaction
    from aurora_mysql.engine.xa.branch import Branch
    from aurora_mysql.sql.udf.diagnostics import Diagnostics

#: The most warnings that a statement keeps, and the upper bound of max_error_count.
MAX_WARNINGS = 1024
_LONG_QUERY_TIME_S: float = VARIABLES["long_query_time"].default

#: The process list truncates longer statements, because masking megabytes is slow.
_MAX_SHOWN_CHARS = 32_768


@dataclass(slots=True, weakref_slot=True)
class SessionContext:
    """This is the state of one session. Only the event loop changes it.

    The session's own fields last from one statement to the next. State with another lifetime is in these parts:

    | Part | Lasts for |
    |---|---|
    | `client` | The connection |
    | `activity` | One command of the protocol |
    | `statement`, and `usage`, which the engine writes | One statement |
    | `ddl` | One schema statement |
    | `call_stack` | The running stored programs |

    Attributes:
        connection_id: the id that CONNECTION_ID() and the process list show.
        session_id: identifies the session in the core. Unlike `connection_id`, it is never 0 and never reused.
        user: the authenticated account.
        login_account: the authenticated account, also while `user` is the definer of a running stored program.
        database: the current database, or ''.
        roles: the active roles.
        variables: the system variables that were inherited at login or set since, by lower-case name. The others have
            their built-in defaults. Change them with :meth:`set_variables` or :meth:`replace_variables`.
        settings: the variables that change what a statement means, derived from `variables`.
        user_variables: values of @variables, by lower-case name.
        transaction: the open explicit (or autocommit=0) transaction, or None.
        xa: the XA transaction that the session has started, or None.
        seen_lsn: the highest LSN whose effects this session has seen; it never reads an older state.
        killed: set by KILL; `kill_query` is set by KILL QUERY or a disconnect. The `on_kill` callbacks interrupt
            a lock wait or DuckDB query, and the statement then fails with 1317.
        prepared_sql: the statements made by the SQL statement PREPARE, by lower-case name.
        diagnostics: receives warnings from functions that run inside DuckDB; created on first use.
        table_locks: LOCK TABLES state: (database, table) -> READ, WRITE or RELATED (by foreign key).
        named_locks: the GET_LOCK acquisition count of each name.
        lock_owner: the owner of the table locks and named locks; created on first use.
        last_statement: the beginning of the last statement in Python, while the session may hold locks or commits.
        long_query_time_s: the latency above which a statement is slow, derived from `variables`.
        has_plain_ids: no variable changes which AUTO_INCREMENT values are generated, derived from `variables`.
        draft: the schema changes of the open transaction. While it is set, a schema statement doesn't commit.
        private_catalog: a PostgreSQL session's temporary objects.
        postponed_keys: the violations of foreign keys that must be resolved later. None means InnoDB's rules.
        survives_deadlocks: a deadlock undoes only the statement, and the session decides what else to roll back.
        origin_server_id: the server whose transactions this session replicates, or 0.
    """

    connection_id: int
    user: User
    client: ClientInfo = field(default_factory=ClientInfo)
    activity: CommandActivity = field(init=False, default_factory=CommandActivity)
    statement: StatementState = field(init=False, default_factory=StatementState)
    usage: StatementUsage = field(init=False, default_factory=StatementUsage)
    ddl: DdlOptions = field(init=False, default_factory=DdlOptions)
    #: Rows of the server's own tables that become durable with the session's next commit, such as an event's progress.
    attached_changes: Sequence[TableChange] = field(init=False, default=())
    call_stack: CallStack = field(init=False, default_factory=CallStack)
    login_account: tuple[str, str] = field(init=False)
    database: str = ""
    roles: tuple[tuple[str, str], ...] = ()
    variables: Mapping[str, Any] = field(default_factory=dict)
    settings: SessionSettings = field(init=False)
    user_variables: UserVariables = field(init=False)
    #: Returns the cluster's engine version, which can change during a session.
    get_engine_version: Callable[[], EngineVersion] = field(default=lambda: MYSQL_80, kw_only=True)
    transaction: Transaction | None = None
    xa: Branch | None = None
    autocommit: bool = True
    next_isolation: str | None = None
    next_read_only: bool | None = None
    seen_lsn: Lsn = ZERO_LSN
    last_insert_id: int = 0
    row_count: int = -1
    found_rows: int = 0
    warnings: list[Warning_] = field(default_factory=list)
    prepared_sql: NamedStatements = field(init=False)
    killed: bool = False
    kill_query: bool = False
    on_kill: list[Callable[[], None]] = field(default_factory=list)
    table_locks: dict[tuple[str, str], str] = field(default_factory=dict)
    named_locks: dict[str, int] = field(default_factory=dict)
    lock_owner: LockOwner | None = None
    session_id: int = field(default_factory=next_session_id)
    status: dict[str, Any] = field(default_factory=dict)
    diagnostics: Diagnostics | None = None
    temporary: TemporaryTables = field(default_factory=TemporaryTables)
    last_statement: StatementRecord | None = None
    long_query_time_s: float = field(init=False)
    has_plain_ids: bool = field(init=False)
    draft: SchemaDraft | None = None
    private_catalog: PrivateCatalog | None = None
    postponed_keys: list[PostponedKey] | None = None
    survives_deadlocks: bool = False
    origin_server_id: int = 0
    _shadowed: tuple[Catalog, int, Catalog] | None = None

    def __post_init__(self) -> None:
        self.login_account = (self.user.user, self.user.host)
        self.replace_variables(self.variables)
        user = self.session_user.encode(errors="surrogatepass") if self.client.login_user else None
        self.user_variables = UserVariables(SessionValues(self.connection_id, user))
        self.prepared_sql = NamedStatements(self.user_variables.native)

    @property
    def session_user(self) -> str:
        """The value of USER()."""
        return f"{self.client.login_user or self.user.user}@{self.client.login_host or 'localhost'}"

    @property
    def current_user(self) -> str:
        """The value of CURRENT_USER()."""
        return f"{self.user.user}@{self.user.host}"

    def describe_scope(self, reads: Iterable[str] = ()) -> StatementScope:
        """Return the core's values for the current account and database, and a statement's user variables."""
        account = self.current_user.encode(errors="surrogatepass")
        return StatementScope(account, self.database.encode(errors="surrogatepass"), list(reads))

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
        return StatementSource(sql, self.database, self.settings.sql_mode_text, self._is_connection_binary())

    def _is_connection_binary(self) -> bool:
        # A prepared statement may run with the `settings` of a text connection.
        return bool(self.get_variable("character_set_connection") == "binary")

    def has_become_binary(self, source: StatementSource) -> bool:
        """Return True if the connection is binary now, but was not when the client prepared `source`."""
        return not source.is_binary and self._is_connection_binary()

    @property
    def has_binary_literals(self) -> bool:
        """True if the running statement's strings are bytes. Those of a stored program are text."""
        return self.settings.character_set_connection == "binary" and not self.call_stack.programs

    @property
    def is_in_substatement(self) -> bool:
        """True while a stored function or trigger runs, which is a part of its caller's statement."""
        return any(kind in ("FUNCTION", "TRIGGER") for kind, _, _ in self.call_stack.programs)

    @property
    def is_in_trigger(self) -> bool:
        return bool(self.call_stack.busy_tables)

    @property
    def shown_info(self) -> str | None:
        """The running statement's text for the process list, with passwords masked."""
        if self.activity.info is None:
            return None
        shown = mask_statement(
            self.activity.info[:_MAX_SHOWN_CHARS],
            0,
            self.settings.backslash_escapes,
            self.settings.ansi_quotes,
            version=self.get_engine_version(),
        )
        return shown + "..." * (len(self.activity.info) > _MAX_SHOWN_CHARS)

    def overlay_temporary_tables(self, base: Catalog) -> Catalog:
        """Return `base` with this session's temporary tables, which shadow tables and views of the same name."""
        temporary = self.temporary
        if not temporary.tables:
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
        self.statement.previous_warnings = tuple(self.warnings)
        self.warnings.clear()

    def interrupt(self, *, whole_connection: bool) -> None:
        """Flag the session for KILL (`whole_connection`) or KILL QUERY, and run the `on_kill` callbacks."""
        self.kill_query = self.statement.running is None or not self.statement.running.has_committed
        self.killed = self.killed or whole_connection
        for callback in list(self.on_kill):
            callback()


#: Computes a value from a row, the literals of a statement and the session. Raises RestartInDuckDB instead of waiting,
#: warning or failing.
RowFunction = Callable[[Row, Sequence[Value], SessionContext], Value]
