"""Chooses the mirror that shows a session's catalog, and a connection to it that is not busy."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass, field
from random import Random, SystemRandom

from aurora_mysql.catalog.postgresql import TEMPORARY_SCHEMA
from aurora_mysql.engine.engine import Engine
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import tokenize
from aurora_mysql.postgresql.mirror.clock import write_begin
from aurora_mysql.postgresql.mirror.connection import MirrorConnection
from aurora_mysql.postgresql.mirror.databases import MirrorDatabase, MirrorDatabases
from aurora_mysql.postgresql.session.portals import Portals
from aurora_mysql.postgresql.session.settings import ChangedSetting, Settings, is_custom, write_local_settings
from aurora_mysql.postgresql.session.transaction import SessionTransaction
from aurora_mysql.postgresql.statement import Outcome, RowBatch
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.util.closing_stream import ClosingStream, close

#: Each level of statements in code keeps a process of the mirror busy.
MAX_CODE_DEPTH = 16
#: So does each query that the mirror has paused for a loop or a cursor of code.
MAX_PAUSED_QUERIES = 16


@dataclass
class _Level:
    """The client's statements are level 0. The statements of the code that they call are level 1, and so on."""

    depth: int = 0
    is_in_scan: bool = False
    #: The borrowed connection, with its database and the settings that it has been given.
    connection: MirrorConnection | None = None
    database: MirrorDatabase | None = None
    settings: dict[str, str] = field(default_factory=dict)


class SessionMirrors:
    """Implements the planners' `Mirrors`.

    While the transaction has changed the schema, or the session has temporary objects, `database` is a private one.
    `current` is then a borrowed connection, as it is for the statements of code. `own` always has the session's
    settings and savepoints.
    """

    def __init__(
        self,
        engine: Engine,
        ctx: SessionContext,
        transaction: SessionTransaction,
        settings: Settings,
        portals: Portals,
        own: MirrorConnection,
        database: MirrorDatabase,
        databases: MirrorDatabases,
    ) -> None:
        self._engine, self._ctx, self._transaction, self._settings = engine, ctx, transaction, settings
        self.current = self.own = own
        self.database = self._own_database = database
        self._databases, self._portals = databases, portals
        self._paused_count = 0
        self._level = _Level()
        self._own_account = self._account = ctx.user.user, ctx.user.host
        #: The databases that are held until the transaction ends, by the account and whether they are private.
        self.own.get_statement_time = lambda: ctx.statement.start_time
        self._acquired: dict[tuple[tuple[str, str], bool], MirrorDatabase] = {}
        #: After setseed(), this generates the seeds of the borrowed connections.
        self._seeds: Random | None = None

    @property
    def is_in_code(self) -> bool:
        return self._level.depth > 0

    @property
    def is_in_scan(self) -> bool:
        return self._level.is_in_scan

    @property
    def has_temporary_objects(self) -> bool:
        return not self._transaction.temporary.is_empty or (self._ctx.draft is not None and self._ctx.draft.has_private)

    @property
    def search_path(self) -> str:
        path = self._settings["search_path"]
        return _place_temporary_schema(path) if self.has_temporary_objects else path

    def set_seed(self, seed: str) -> None:
        """Make random() repeatable on all connections, after setseed() has run on the current one."""
        self.current.seeded_by = self._seeds = Random(seed)

    def _choose_seed(self, connection: MirrorConnection, level: _Level) -> float | None:
        """Return the seed that a borrowed connection needs, if any. It must not continue another session's numbers."""
        if connection.seeded_by is self._seeds and not (self._seeds and level.depth):
            return None
        return (self._seeds or SystemRandom()).uniform(-1, 1)

    async def acquire_complete_database(self) -> MirrorDatabase:
        return await self._databases.acquire(self._ctx, is_private=True, is_complete=True)

    async def follow_draft(self) -> None:
        level = self._level
        is_private = self._engine.catalog_of(self._ctx) is not self._engine.catalog
        is_private = is_private or (self._account, True) in self._acquired
        if not is_private and not level.depth:
            return
        database = await self._find_database(is_private=is_private)
        if database is not level.database:
            await self._give_back(level)
            level.connection = await self._borrow(database, level)
            level.database = database
        await self._switch_to(level)

    async def _switch_to(self, level: _Level) -> None:
        assert level.connection is not None
        assert level.database is not None
        self.current, self.database = level.connection, level.database
        settings = self._settings.export() | {"search_path": self.search_path}
        if settings != level.settings:
            level.settings = settings
            self.current.custom_settings.update(filter(is_custom, settings))
            if self.current.in_transaction:
                await self.current.post(write_local_settings(settings))

    async def _find_database(self, *, is_private: bool) -> MirrorDatabase:
        if self._account == self._own_account and not is_private:
            return self._own_database
        if (key := (self._account, is_private)) not in self._acquired:
            self._acquired[key] = await self._databases.acquire(self._ctx, is_private=is_private)
        return self._acquired[key]

    async def _borrow(self, database: MirrorDatabase, level: _Level) -> MirrorConnection:
        try:
            # PostgreSQL never forgets a custom setting, and would show an empty value where this session has none.
            known = self._settings.export().keys()
            connection = await database.spares.take(lambda spare: spare.custom_settings <= known)
        except PgError as error:
            if error.sqlstate != "53300":
                raise
            raise PgError("53300", "too many sessions are changing the schema or running functions") from error

        seed, seeds = self._choose_seed(connection, level), self._seeds

        def begin() -> str:
            nonlocal seed
            settings = {**level.settings, "endpoint.session_user": self._own_database.role}
            sql = f"{write_begin(self._transaction.now)}; {write_local_settings(settings)}"
            if seed is not None:
                sql, seed, connection.seeded_by = f"{sql}; SELECT pg_catalog.mirror_setseed({seed})", None, seeds
            return sql

        connection.is_guarded = True
        connection.runs_code = False
        connection.caller = self.own.caller
        connection.write_begin = begin
        connection.get_statement_time = self.own.get_statement_time
        return connection

    async def _give_back(self, level: _Level) -> None:
        connection, database = level.connection, level.database
        level.connection = level.database = None
        if connection is not None:
            await self._portals.close_code_cursors(connection)
        if connection is None or database is None or connection.is_closed:
            return
        connection.caller = None
        connection.code_settings = {}
        connection.write_begin = lambda: "BEGIN"
        connection.get_statement_time = lambda: None
        if connection.in_transaction:
            await connection.end_transaction("ROLLBACK")
        database.spares.give_back(connection)

    def take_changed_settings(self) -> dict[str, ChangedSetting]:
        """Return the settings that code has changed on the current connection."""
        after, self.current.code_settings = self.current.code_settings, {}
        if not after:
            return {}
        self.current.custom_settings.update(filter(is_custom, after))
        before = self._settings.export() if self.current is self.own else self._level.settings
        lasting = (after.pop("endpoint.lasting", None) or "").split(",")
        return {
            name: ChangedSetting(value, name.lower() in lasting or name == "endpoint.settings")
            for name, value in after.items()
            if value is not None and (value != before.get(name) or name.lower() in lasting)
        }

    @asynccontextmanager
    async def enter_code(
        self, settings: Mapping[str, str | None] | None, definer: tuple[str, str] | None = None
    ) -> AsyncIterator[None]:
        outer = self._level, self.current, self.database
        if self._level.depth >= MAX_CODE_DEPTH:
            hint = f"Statements that call functions or fire triggers may nest {MAX_CODE_DEPTH} deep."
            raise PgError("54001", "stack depth limit exceeded", hint=hint)
        inherited = {**self._settings.export(), **self.current.code_settings} if settings is None else settings
        with self._settings.inherit(inherited), self._switch_account(definer):
            level = self._level = _Level(self._level.depth + 1, self.is_in_scan or self.current.is_in_scan)
            try:
                await self.follow_draft()
                yield
            finally:
                self._level, self.current, self.database = outer
                await self._give_back(level)

    async def open_paused(self, start: Callable[[MirrorConnection], Awaitable[Outcome]]) -> Outcome:
        """Start a deferred query of code on a connection of its own, because each request gives back its connection."""
        if self._paused_count >= MAX_PAUSED_QUERIES:
            message = f"code may have {MAX_PAUSED_QUERIES} open queries at most that call functions and read no tables"
            raise PgError("54000", message, hint="Close a cursor.")
        level = _Level(self._level.depth, database=self.database)
        connection = level.connection = await self._borrow(self.database, level)
        connection.runs_code, connection.counts_table_uses = self.current.runs_code, self.current.counts_table_uses
        self._paused_count += 1
        rows: RowBatch | AsyncIterator[RowBatch] | None = None

        async def release() -> None:
            self._paused_count -= 1
            try:
                await close(rows)
            finally:
                await self._give_back(level)

        async def read(batches: AsyncIterator[RowBatch]) -> AsyncIterator[RowBatch]:
            while True:
                async with self._resume(level):
                    batch = await anext(batches, None)
                if batch is None:
                    return
                yield batch

        try:
            async with self._resume(level):
                outcome = await start(connection)
        except BaseException:
            await release()
            raise
        rows = outcome.rows
        assert isinstance(rows, AsyncIterator)
        return Outcome(outcome.tag, ClosingStream(read(rows), release))

    @asynccontextmanager
    async def _resume(self, level: _Level) -> AsyncIterator[None]:
        """Make a paused query's connection the current one, and pass on the settings that its functions change."""
        outer, database = self.current, self.database
        level.settings = {}  # The earlier rows may have changed them.
        try:
            await self._switch_to(level)
            yield
            outer.code_settings = self.current.code_settings or outer.code_settings
            self.current.custom_settings.update(filter(is_custom, outer.code_settings))
        finally:
            self.current, self.database = outer, database

    @contextmanager
    def _switch_account(self, account: tuple[str, str] | None) -> Iterator[None]:
        ctx = self._ctx
        saved = ctx.user, ctx.roles, self._account
        if account is not None:
            if (user := self._engine.catalog.users.get(account)) is None:
                raise PgError("42501", "permission denied: the definer of the function does not exist")
            ctx.user, ctx.roles, self._account = user, user.default_roles, account
        try:
            yield
        finally:
            ctx.user, ctx.roles, self._account = saved

    async def end_private(self) -> None:
        """Give back what the transaction has borrowed, except for a database with temporary objects."""
        self.current, self.database = self.own, self._own_database
        await self._give_back(self._level)
        for key in list(self._acquired):
            if key != (self._own_account, True) or not self.has_temporary_objects:
                self._acquired.pop(key).release()


def _place_temporary_schema(path: str) -> str:
    """Return a search path with our temporary schema where it names PostgreSQL's, or else in the first place."""
    for token in tokenize(path):
        if token.name in ("pg_temp", TEMPORARY_SCHEMA):
            return f"{path[: token.start]}{TEMPORARY_SCHEMA}{path[token.end :]}"
    return ", ".join(filter(None, [TEMPORARY_SCHEMA, path]))
