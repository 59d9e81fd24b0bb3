"""Chooses the mirror that shows a session's catalog."""

from __future__ import annotations

from aurora_mysql.catalog.postgresql import TEMPORARY_SCHEMA
from aurora_mysql.engine.engine import Engine
from aurora_mysql.postgresql.mirror.clock import write_begin
from aurora_mysql.postgresql.mirror.connection import MirrorConnection
from aurora_mysql.postgresql.mirror.databases import MirrorDatabase, MirrorDatabases
from aurora_mysql.postgresql.session.settings import Settings
from aurora_mysql.postgresql.session.transaction import SessionTransaction
from aurora_mysql.sql.context.session import SessionContext


class SessionMirrors:
    """Implements the planners' `Mirrors`.

    While the transaction has changed the schema, or the session has temporary objects, `current` and `database` are
    private ones. `own` always has the session's settings and savepoints.
    """

    def __init__(
        self,
        engine: Engine,
        ctx: SessionContext,
        transaction: SessionTransaction,
        settings: Settings,
        own: MirrorConnection,
        database: MirrorDatabase,
        databases: MirrorDatabases,
    ) -> None:
        self._engine, self._ctx, self._transaction, self._settings = engine, ctx, transaction, settings
        self.current = self.own = own
        self.database = self._own_database = database
        self._databases = databases
        self._copied_settings = ""

    @property
    def has_temporary_objects(self) -> bool:
        return not self._transaction.temporary.is_empty or (self._ctx.draft is not None and self._ctx.draft.has_private)

    @property
    def search_path(self) -> str:
        first = [TEMPORARY_SCHEMA] * self.has_temporary_objects
        return ", ".join(filter(None, [*first, self._settings["search_path"]]))

    async def acquire_complete_database(self) -> MirrorDatabase:
        return await self._databases.acquire(self._ctx, is_private=True, is_complete=True)

    async def follow_draft(self) -> None:
        if self.current is self.own:
            if self._engine.catalog_of(self._ctx) is self._engine.catalog:
                return
            database = await self._databases.acquire(self._ctx, is_private=True)
            try:
                self.current, self.database = await database.connect({}), database
            except BaseException:
                database.release()
                raise
            self.current.is_guarded, self.current.on_call, self._copied_settings = True, self.own.on_call, ""
            self.current.write_begin = lambda: write_begin(self._transaction.now)
        if (sql := self._settings.write_copy(self.search_path)) != self._copied_settings:
            await self.current.query(sql)
            self._copied_settings = sql

    async def end_private(self) -> None:
        """End the private mirror's transaction, and leave that mirror unless it has temporary objects."""
        if self.current is self.own:
            return
        if self.has_temporary_objects:
            if self.current.in_transaction:
                await self.current.end_transaction("COMMIT")  # it has only copied the settings
        else:
            self.current.close()
            self.database.release()
            self.current, self.database = self.own, self._own_database
