"""The interface through which the session layer calls the SQL layer."""

from __future__ import annotations

from collections.abc import AsyncIterator, Coroutine, Hashable, Sequence
from typing import Protocol

from aurora_mysql.catalog.accounts import User
from aurora_mysql.sql.context.prepared_statement import Prepared, StatementSource
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.native.command_output import ResultFormat
from aurora_mysql.sql.native.native_statements import NativeStatements
from aurora_mysql.sql.parse.text_patterns import Cut
from aurora_mysql.sql.result import Result, ResultColumn, Value


class ExecutorLike(Protocol):
    """The statement executor of an instance. All methods run on the event loop and raise MySQLError for client errors.

    SQL text is already decoded from the client's character set. Invalid bytes (in ``_binary'...'`` literals) are lone
    surrogates, as produced by ``errors="surrogateescape"``.

    Optional methods, used when they exist:
        is_administrator(user: User) -> bool: the user may take the connection reserved above max_connections.
        native_share() -> float: the fraction of accounts that use mysql_native_password.
    """

    def find_native_statements(
        self, ctx: SessionContext, results: ResultFormat
    ) -> tuple[NativeStatements, NativeStatements] | None:
        """Return the session's compiled statements, and those for transactions whose plain queries lock, or None."""
        ...

    def get_native_version(self) -> Hashable:
        """Return a value that changes whenever an unchanged session would get other compiled statements."""
        ...

    def try_run_cached(
        self, ctx: SessionContext, sql: str, normalized: Cut | None
    ) -> Coroutine[object, None, Result] | None:
        """Return a coroutine that runs `sql` if it is in the text cache, else None. The coroutine needs no current task
        until it first suspends. `normalized` is the text's cache key and literals."""
        ...

    def execute(self, ctx: SessionContext, sql: str) -> AsyncIterator[Result]:
        """Yield one result per statement in `sql`. An error ends the iteration."""
        ...

    async def prepare(self, ctx: SessionContext, source: StatementSource) -> Prepared:
        """Prepare a statement in the database and sql_mode of `source`, which need not be the session's."""
        ...

    def call_prepared(
        self, ctx: SessionContext, prepared: Prepared, params: Sequence[Value]
    ) -> AsyncIterator[Result] | None:
        """Return the results of a prepared CALL, which may be several, or None for any other statement."""
        ...

    async def execute_prepared(self, ctx: SessionContext, prepared: Prepared, params: Sequence[Value]) -> Result:
        """Execute a prepared statement. The coroutine needs no current task until it first suspends."""
        ...

    async def change_database(self, ctx: SessionContext, name: str) -> None:
        """Change the current database. Raises 1049 or 1044."""
        ...

    async def field_list(self, ctx: SessionContext, table: str, wildcard: str) -> Sequence[ResultColumn]: ...

    def get_max_connections(self) -> int | None:
        """Return max_connections, or None if the limit in the server options applies."""
        ...

    def begin_session(self, ctx: SessionContext) -> None:
        """Copy the non-default global variables into a new session."""
        ...

    async def close_session(self, ctx: SessionContext) -> None:
        """Roll back and release all locks. Called exactly once per session, after its last command."""
        ...

    async def reset_session(self, ctx: SessionContext) -> None:
        """Handle COM_RESET_CONNECTION: roll back, and clear variables, locks and prepared statements."""
        ...

    def status_flags(self, ctx: SessionContext) -> int:
        """Return the current protocol status flags, such as SERVER_STATUS_IN_TRANS."""
        ...

    def find_account(self, user: str, host: str) -> User | None:
        """Return the most specific account that matches a login from `host`, in MySQL's order."""
        ...

    def session_variable(self, ctx: SessionContext, name: str) -> Value:
        """Return the session's value of a system variable."""
        ...
