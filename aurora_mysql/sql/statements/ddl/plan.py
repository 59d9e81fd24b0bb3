"""The plan of a schema statement, which is parsed once, then validated and executed against the current catalog."""

from __future__ import annotations

import datetime as dt
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass

from aurora_mysql.catalog.model import Catalog, CatalogDelta, Database, Table
from aurora_mysql.catalog.stored_programs import Creation
from aurora_mysql.catalog.values.zero_date import DateRules
from aurora_mysql.core.lock_names import name_database_lock, name_new_table_lock
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.ddl_lock import holds_ddl_lock
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import TableChange
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.required_privileges import RequiredPrivileges
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.statement_values import statement_time
from aurora_mysql.sql.parse.portability.extensions import extension
from aurora_mysql.sql.result import Ok, Result, ResultColumn, Value
from aurora_mysql.sql.statements.transactions.table_locks import follow_schema_change

SYSTEM_SCHEMAS = {"information_schema", "mysql", "performance_schema", "sys"}


@dataclass
class DdlRun:
    """The context of one execution of a schema statement."""

    ctx: SessionContext
    engine: Engine
    services: InstanceServices
    database: str

    @property
    def catalog(self) -> Catalog:
        return self.engine.catalog_of(self.ctx)

    def resolve_schema(self, name: str) -> str:
        """Return `name`, or the current database if it is empty. Raises 1046 if there is neither."""
        if not name and not self.database:
            raise mysql_error(ER.NO_DB_ERROR)
        return name or self.database

    def get_writable_schema(self, name: str) -> Database:
        """Return the database in which to create or change an object. Raises 1049; 1044 or 3552 for system schemas."""
        schema = self.resolve_schema(name)
        if schema.lower() == "information_schema":
            raise mysql_error(ER.DBACCESS_DENIED_ERROR, self.ctx.user.user, self.ctx.user.host, "information_schema")
        if schema.lower() in SYSTEM_SCHEMAS:
            raise mysql_error(ER.NO_SYSTEM_SCHEMA_ACCESS, schema.lower())
        database = self.catalog.databases.get(schema)
        if database is None:
            raise mysql_error(ER.BAD_DB_ERROR, schema)
        return database

    def get_table(self, database: str, name: str) -> Table:
        """Return the base table. Raises 1046, 1049, 1146, or 1347 for a view."""
        schema = self.get_writable_schema(database).name
        table = self.catalog.table(schema, name)
        if table is None:
            if (schema, name) in self.catalog.views:
                raise mysql_error(ER.WRONG_OBJECT, schema, name, "BASE TABLE")
            raise mysql_error(ER.NO_SUCH_TABLE, schema, name)
        return table

    def find_temporary_table(self, database: str, name: str) -> Table | None:
        return self.ctx.temporary.tables.get((database or self.database, name))

    @property
    def foreign_key_checks(self) -> bool:
        value = self.ctx.variables.get("foreign_key_checks", 1)
        return str(value).upper() not in ("0", "OFF", "FALSE")

    @property
    def strict(self) -> bool:
        return self.ctx.settings.strict

    @property
    def zone(self) -> dt.tzinfo:
        """Return the session's time zone."""
        return self.ctx.settings.tzinfo

    @property
    def dates(self) -> DateRules:
        """The date validation rules of the session's sql_mode."""
        return self.ctx.settings.date_rules

    def make_context(self, catalog: Catalog, sql: str, database: str = "") -> PlanContext:
        """Return the context for planning a query of this statement. Its privileges are recorded, but not checked."""
        needs = RequiredPrivileges()
        return PlanContext(catalog, database or self.database, self.ctx, self.engine, self.services, sql, needs=needs)

    @asynccontextmanager
    async def open_transaction(self) -> AsyncIterator[Transaction]:
        """Yield a transaction that reads the latest committed state. It is rolled back unless the caller commits."""
        transaction = self.engine.begin(self.ctx, isolation="READ-COMMITTED", autocommit=True)
        try:
            yield transaction
        finally:
            await transaction.rollback()

    def warn(self, errno: int, *args: object) -> None:
        """Report error `errno` as a warning."""
        self.ctx.warn("Warning", errno, mysql_error(errno, *args).message)

    def warn_about_extension(self, errno: int, form: str) -> None:
        """Warn about a `form` that MySQL rejects with `errno`."""
        self.ctx.warn("Warning", *extension(errno, form))

    def note(self, errno: int, *args: object) -> Ok:
        """Report error `errno` as a note and return OK."""
        self.ctx.warn("Note", errno, mysql_error(errno, *args).message)
        return Ok(warnings=1)

    def raise_or_note(self, errno: int, *args: object, lenient: bool) -> Ok:
        """Raise error `errno`, or report it as a note if the statement has IF [NOT] EXISTS."""
        if not lenient:
            raise mysql_error(errno, *args)
        return self.note(errno, *args)

    def refuse_read_only(self) -> None:
        """Raise 1792 in a read-only session. A read-only transaction has ended with the implicit commit."""
        if self.services.variables.get("transaction_read_only", self.ctx):
            raise mysql_error(ER.CANT_EXECUTE_IN_READ_ONLY_TRANSACTION)

    @asynccontextmanager
    async def reserve_names(
        self, databases: Collection[str], tables: Collection[tuple[str, str]] = (), *, database_mode: LockMode = "S"
    ) -> AsyncIterator[None]:
        """Lock `databases` and the databases of `tables` in `database_mode`, then the names of `tables` exclusively.

        These locks make statements wait for each other as in MySQL, without stopping the schema changes of other names.
        They prove nothing about the catalog: every statement still validates its change while it holds the DDL lock.

        They precede all other locks of a schema change. A session that already has some of those takes none, because
        the holder of a name may be waiting for it.

        Raises:
            MySQLError: 1205, 1213, 1223, 1317, 1836.
        """
        engine, ctx = self.engine, self.ctx
        if not engine.is_writer:
            raise mysql_error(ER.READ_ONLY_MODE)
        if ctx.table_locks or ctx.draft is not None or holds_ddl_lock(engine, ctx):
            yield
            return
        owner, timeout_s = engine.locks.create_owner(ctx), engine.get_metadata_timeout_s(ctx)
        try:
            await engine.global_read_lock.acquire_write_intent(owner, timeout_s)
            for database in sorted({*databases, *(database for database, _ in tables)}):
                await engine.locks.acquire(owner, name_database_lock(database), database_mode, timeout_s)
            for name in sorted(tables):
                await engine.locks.acquire(owner, name_new_table_lock(*name), "X", timeout_s)
            yield
        finally:
            engine.locks.release_all(owner)

    @asynccontextmanager
    async def lock_schema(
        self,
        *databases: str,
        tables: Sequence[tuple[str, str]] = (),
        new_names: Collection[tuple[str, str]] = (),
    ) -> AsyncIterator[None]:
        """Keep other sessions from changing `catalog`, and from using the tables that have the names in `tables`.

        It first waits for a DROP DATABASE of `databases`, and for the statements that are creating `new_names`. The
        catalog may change during the waits, so a statement reads it only inside the block.
        """
        engine, ctx = self.engine, self.ctx
        async with (
            self.reserve_names([self.resolve_schema(name) for name in databases], new_names),
            engine.schema.with_names_exclusive(ctx, tables, ())
            if ctx.draft is None
            else engine.schema.with_table_exclusive(
                ctx, [table for name in tables if (table := self.catalog.table(*name))]
            ),
        ):
            yield

    async def commit(
        self,
        delta: CatalogDelta,
        statements: Sequence[str] = (),
        lock: Sequence[Table] = (),
        changes: Sequence[TableChange] = (),
    ) -> None:
        """Commit a change. Since it read the definitions behind `delta`, the caller has held the locks on them."""
        self.refuse_read_only()
        ctx = self.ctx
        delta = delta if ctx.ddl.amend_delta is None else ctx.ddl.amend_delta(delta)
        if ctx.draft is None:
            before = self.engine.catalog
            await self.engine.schema.commit(ctx, delta, statements, lock=lock, changes=changes)
            if ctx.table_locks:
                follow_schema_change(self.engine, ctx, before, delta)
        else:
            await ctx.draft.add(delta, statements, lock, changes, text=ctx.ddl.text, time=statement_time(ctx))


Action = Callable[[DdlRun], Awaitable[Result]]


class DdlPlan:
    """The `Plan` of a schema statement, which runs `action`."""

    columns: list[ResultColumn] | None = None
    needs_transaction = False
    cacheable = False

    def __init__(self, plan_ctx: PlanContext, action: Action, *, commits: bool = True, writes: bool = True) -> None:
        """Unless the statement `writes`, it also runs on readers. Unless it `commits`, it changes only the session."""
        self.is_ddl = commits
        self.writes = commits and writes
        self._engine, self._services, self._database = plan_ctx.engine, plan_ctx.services, plan_ctx.database
        self._action = action

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        run = DdlRun(ctx, self._engine, self._services, self._database)
        if self.writes and not ctx.temporary.tables:  # otherwise the statement may change only a temporary table
            run.refuse_read_only()
        return await self._action(run)


def capture_creation(run: DdlRun, definer: str, database: str, now_us: int) -> Creation:
    """Capture the session settings that are stored with a new program."""
    return Creation(
        definer,
        str(run.ctx.settings.sql_mode),
        str(run.services.variables.get("character_set_client", run.ctx)),
        run.ctx.settings.collation_connection,
        run.engine.catalog.databases[database].collation,
        now_us,
        now_us,
    )
