"""Finds the analysis of a session's statement in the shared cache, or has the mirror make it."""

from __future__ import annotations

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, StalePlanError, mysql_error
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.lexer import read_keyword
from aurora_mysql.postgresql.mirror.schema import MirrorSchema
from aurora_mysql.postgresql.session import analysis
from aurora_mysql.postgresql.session.cache import CachedStatement, StatementCache, Templates
from aurora_mysql.postgresql.session.mirrors import SessionMirrors
from aurora_mysql.postgresql.session.portals import PreparedStatement
from aurora_mysql.postgresql.session.prepared import PreparedStatements
from aurora_mysql.postgresql.session.settings import Settings
from aurora_mysql.postgresql.session.transaction import SessionTransaction
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.planning.statement_plans import MAX_REPLANS

#: The statements that a failed transaction accepts.
ENDING_KEYWORDS = ("COMMIT", "END", "ROLLBACK", "ABORT", "")


class ChangedResultError(PgError):
    """A schema change has given the statement `sql` other columns than the session has described."""

    def __init__(self, sql: str) -> None:
        # Drivers recognize the routine's name, and prepare the statement again.
        super().__init__("0A000", "cached plan must not change result type", fields={"R": "RevalidateCachedQuery"})
        self.sql = sql


class Analyser:
    """Analyses statements for the session's current schema and settings."""

    def __init__(
        self,
        engine: Engine,
        ctx: SessionContext,
        transaction: SessionTransaction,
        settings: Settings,
        mirrors: SessionMirrors,
        prepared: PreparedStatements,
        cache: StatementCache,
    ) -> None:
        self._engine, self._ctx, self._transaction, self._settings = engine, ctx, transaction, settings
        self._mirrors, self._prepared, self._cache = mirrors, prepared, cache

    async def look_up(self, sql: str, param_types: tuple[int, ...]) -> CachedStatement:
        """Return the analysis of a statement for the current schema and settings."""
        self.check_usable(sql)
        await self._mirrors.follow_draft()
        for _ in range(MAX_REPLANS):
            schema = await self._mirrors.database.refresh(self._ctx)
            await self._mirrors.current.catch_up(schema.generation)
            key = self._mirrors.database, self._settings.cache_key, sql, param_types
            if (entry := self._cache.get(key, schema)) is not None:
                return entry
            try:
                with Waiting(self._ctx, Wait.PLANNING):
                    entry = await analysis.analyse(
                        self._mirrors.current, self._mirrors.database, schema, sql, param_types
                    )
            except StalePlanError:
                continue
            entry.text, entry.declared_types, entry.settings_key = sql, param_types, key[1]
            if schema.catalog is self._engine.catalog_of(self._ctx) and analysis.is_cacheable(sql):
                self._cache.add(key, entry)
            return entry
        raise mysql_error(ER.TABLE_DEF_CHANGED)

    def get_templates(self, schema: MirrorSchema) -> Templates:
        return self._cache.templates.setdefault(schema, Templates())

    def is_analysed(self, sql: str) -> bool:
        return (self._mirrors.database, self._settings.cache_key, sql, ()) in self._cache

    async def check_syntax(self, script: str) -> None:
        """Raise any syntax error in several statements, which keeps all of them from running."""
        try:
            await self._mirrors.current.analyse(script, ())
        except PgError as error:
            # This routine objects to the number of statements, after it has parsed them all.
            if error.fields.get("R") != "exec_parse_message":
                raise

    def check_usable(self, sql: str) -> None:
        if self._transaction.is_failed and read_keyword(sql) not in ENDING_KEYWORDS:
            raise PgError("25P02", "current transaction is aborted, commands ignored until end of transaction block")

    async def revalidate(self, prepared: PreparedStatement) -> CachedStatement:
        """Return the current analysis of a statement whose parameters and columns the client already knows."""
        entry = await self.look_up(prepared.sql, prepared.declared_types)
        if entry.statement.param_types != prepared.param_types:
            entry = await self.look_up(prepared.sql, prepared.param_types)
        if entry.statement.fields is not prepared.fields and not prepared.has_result_of(
            self._prepared.describe(entry.statement)
        ):
            raise ChangedResultError(prepared.sql)
        return entry
