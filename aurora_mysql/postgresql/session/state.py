"""The state of a session, and the analysis and preparation of its statements."""

from __future__ import annotations

import datetime as dt
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from itertools import islice
from typing import NamedTuple

from aurora_mysql.catalog.model import Catalog, ForeignKey, Table
from aurora_mysql.catalog.postgresql import TEMPORARY_SCHEMA
from aurora_mysql.engine.schema_draft import SchemaDraft
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import StalePlanError, mysql_error
from aurora_mysql.postgresql.ddl.temporary import drop_at_commit
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import read_keyword, tokenize
from aurora_mysql.postgresql.mirror.clock import write_begin
from aurora_mysql.postgresql.mirror.connection import MirrorConnection, Parameters
from aurora_mysql.postgresql.mirror.databases import MirrorDatabase, MirrorDatabases
from aurora_mysql.postgresql.sequences import SessionSequences
from aurora_mysql.postgresql.session import analysis
from aurora_mysql.postgresql.session.cache import CachedStatement, StatementCache
from aurora_mysql.postgresql.session.notifications import NotificationHub
from aurora_mysql.postgresql.session.portals import Portals, PreparedStatement
from aurora_mysql.postgresql.session.settings import Settings
from aurora_mysql.postgresql.session.transaction import SessionTransaction
from aurora_mysql.postgresql.statement import Client, Outcome, Statement
from aurora_mysql.postgresql.write.postponed import check_postponed
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.executor.planning import MAX_REPLANS

MAX_PREPARED_STATEMENTS, MAX_PREPARED_CHARS = 10_000, 128 << 20
#: The statements that a failed transaction accepts.
ENDING_KEYWORDS = ("COMMIT", "END", "ROLLBACK", "ABORT", "")


class Shared(NamedTuple):
    """What the sessions of one instance share."""

    databases: MirrorDatabases
    cache: StatementCache
    hub: NotificationHub


class SessionState(ABC):
    """Implements the planners' `Session`, except for running statements.

    While its transaction has changed the schema, or it has temporary objects, `mirror` and `database` are private
    ones. `own_mirror` always has the session's settings and savepoints.
    """

    def __init__(
        self,
        executor: Executor,
        ctx: SessionContext,
        client: Client,
        mirror: MirrorConnection,
        database: MirrorDatabase,
        shared: Shared,
    ) -> None:
        self.executor, self.ctx, self.client, self.mirror, self.database = executor, ctx, client, mirror, database
        self.own_mirror, self._own_database = mirror, database
        self._databases, self._cache = shared.databases, shared.cache
        self._copied_settings = ""
        #: Set by the protocol if further statements may belong to the same implicit transaction.
        self.is_in_batch = False
        self.sequences = SessionSequences(executor.engine, ctx)
        mirror.is_guarded = True
        self.settings, self.portals = Settings(ctx, mirror), Portals()
        self.transaction = SessionTransaction(
            executor.services, ctx, client, mirror, self.settings, self.portals, shared.hub
        )
        self.transaction.on_end, self.transaction.before_commit = self._end_private, self._prepare_commit
        self.prepared: dict[str, PreparedStatement] = {}
        #: Receives the names of the prepared statements that no longer exist.
        self.on_unprepared: Callable[[Sequence[str]], None] = lambda _: None

    @property
    def now(self) -> dt.datetime:
        return self.transaction.now

    @property
    def catalog(self) -> Catalog:
        return self.executor.engine.catalog_of(self.ctx)

    @property
    def is_only_statement(self) -> bool:
        return not (self.transaction.is_block or self.is_in_batch or self.ctx.draft or self.has_temporary_objects)

    @property
    def has_temporary_objects(self) -> bool:
        return not self.transaction.temporary.is_empty or (self.ctx.draft is not None and self.ctx.draft.has_private)

    @property
    def search_path(self) -> str:
        first = [TEMPORARY_SCHEMA] * self.has_temporary_objects
        return ", ".join(filter(None, [*first, self.settings["search_path"]]))

    async def enter_draft(self, command: str) -> SchemaDraft:
        self.transaction.refuse_read_only(command)
        return await self.transaction.enter_draft()

    async def acquire_complete_database(self) -> MirrorDatabase:
        return await self._databases.acquire(self.ctx, is_private=True, is_complete=True)

    async def follow_draft(self) -> None:
        if self.mirror is self.own_mirror:
            if self.catalog is self.executor.engine.catalog:
                return
            database = await self._databases.acquire(self.ctx, is_private=True)
            try:
                self.mirror, self.database = await database.connect({}), database
            except BaseException:
                database.release()
                raise
            self.mirror.is_guarded, self.mirror.on_call, self._copied_settings = True, self.own_mirror.on_call, ""
            self.mirror.write_begin = lambda: write_begin(self.now)
        if (sql := self.settings.write_copy(self.search_path)) != self._copied_settings:
            await self.mirror.query(sql)
            self._copied_settings = sql

    async def _end_private(self) -> None:
        """End the private mirror's transaction, and leave that mirror unless it has temporary objects."""
        if self.mirror is self.own_mirror:
            return
        if self.has_temporary_objects:
            if self.mirror.in_transaction:
                await self.mirror.end_transaction("COMMIT")  # it has only copied the settings
        else:
            self.mirror.close()
            self.database.release()
            self.mirror, self.database = self.own_mirror, self._own_database

    async def check_keys(self, start: int, is_due: Callable[[Table, ForeignKey], bool]) -> list[PostponedKey]:
        """Check the postponed foreign keys from `start` on, and return those that are not due."""
        await self.follow_draft()
        return await check_postponed(self.ctx, await self.database.refresh(self.ctx), start, is_due)

    async def _prepare_commit(self) -> None:
        if self.transaction.postponed_keys:
            await self.check_keys(0, lambda *_: True)
            self.transaction.postponed_keys.clear()
        if self.ctx.draft is not None and self.ctx.draft.has_private:
            await drop_at_commit(self)

    @abstractmethod
    async def execute(self, statement: Statement, params: Parameters, formats: Sequence[int]) -> Outcome: ...

    async def analyse(self, sql: str, param_types: Sequence[int] = ()) -> Statement:
        return (await self.look_up(sql, tuple(param_types))).statement

    async def look_up(self, sql: str, param_types: tuple[int, ...]) -> CachedStatement:
        """Return the analysis of a statement for the current schema and settings."""
        self.check_usable(sql)
        await self.follow_draft()
        for _ in range(MAX_REPLANS):
            schema = await self.database.refresh(self.ctx)
            key = self.database, self.settings.cache_key, sql, param_types
            if (entry := self._cache.get(key, schema)) is not None:
                return entry
            try:
                with Waiting(self.ctx, Wait.PLANNING):
                    entry = await analysis.analyse(self.mirror, self.database, schema, sql, param_types)
            except StalePlanError:
                continue
            entry.text, entry.declared_types, entry.settings_key = sql, param_types, key[1]
            if schema.catalog is self.catalog and analysis.is_cacheable(sql):
                self._cache.add(key, entry)
            return entry
        raise mysql_error(1412)

    async def check_syntax(self, script: str) -> None:
        """Raise any syntax error in several statements, which keeps all of them from running."""
        try:
            await self.mirror.analyse(script, ())
        except PgError as error:
            # This routine objects to the number of statements, after it has parsed them all.
            if error.fields.get("R") != "exec_parse_message":
                raise

    def check_usable(self, sql: str) -> None:
        if self.transaction.is_failed and read_keyword(sql) not in ENDING_KEYWORDS:
            raise PgError("25P02", "current transaction is aborted, commands ignored until end of transaction block")

    def check_cancelled(self) -> None:
        if self.ctx.kill_query:
            raise mysql_error(1317)

    def describe(self, statement: Statement, declared_types: tuple[int, ...] = ()) -> PreparedStatement:
        fields = statement.fields
        if statement.keyword == "EXECUTE":
            _, name = islice(tokenize(statement.sql), 2)
            fields = self.get_prepared(name.name).fields
        elif statement.keyword == "FETCH":
            fields = self.portals.find_fields(statement.tokens[-1].name)
        return PreparedStatement(statement.sql, declared_types, statement.param_types, fields)

    async def prepare(self, name: str, sql: str, declared_types: tuple[int, ...]) -> None:
        if not name:
            self.unprepare(name)
        elif name in self.prepared:
            raise PgError("42P05", f'prepared statement "{name}" already exists')
        elif len(self.prepared) >= MAX_PREPARED_STATEMENTS or self._count_prepared_chars() > MAX_PREPARED_CHARS:
            raise PgError("54000", "the session has too many prepared statements", hint="Deallocate some of them.")
        self.prepared[name] = self.describe(await self.analyse(sql, declared_types), declared_types)

    def unprepare(self, *names: str) -> None:
        for name in names:
            self.prepared.pop(name, None)
        self.on_unprepared(names)

    def is_analysed(self, sql: str) -> bool:
        return (self.database, self.settings.cache_key, sql, ()) in self._cache

    def get_prepared(self, name: str) -> PreparedStatement:
        if name not in self.prepared:
            subject = f'prepared statement "{name}"' if name else "unnamed prepared statement"
            raise PgError("26000", f"{subject} does not exist")
        return self.prepared[name]

    async def revalidate(self, prepared: PreparedStatement) -> CachedStatement:
        """Return the current analysis of a statement whose parameters and columns the client already knows."""
        entry = await self.look_up(prepared.sql, prepared.declared_types)
        if entry.statement.param_types != prepared.param_types:
            entry = await self.look_up(prepared.sql, prepared.param_types)
        if entry.statement.fields is not prepared.fields and not prepared.has_result_of(self.describe(entry.statement)):
            # Drivers recognize the routine's name, and prepare the statement again.
            raise PgError("0A000", "cached plan must not change result type", fields={"R": "RevalidateCachedQuery"})
        return entry

    def _count_prepared_chars(self) -> int:
        return sum(len(prepared.sql) for prepared in self.prepared.values())
