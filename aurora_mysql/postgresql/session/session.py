"""Decide where a statement runs, and run it: in the engine, in the mirror, or in the session itself."""

from __future__ import annotations

import datetime as dt
from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from aurora_mysql.catalog.model import Catalog, Table
from aurora_mysql.core._native import make_postgresql_template
from aurora_mysql.engine.schema_draft import SchemaDraft
from aurora_mysql.errors import ER, StalePlanError, mysql_error
from aurora_mysql.postgresql.copy.planner import plan_copy
from aurora_mysql.postgresql.ddl.grants import plan_grant
from aurora_mysql.postgresql.ddl.materialized_views import plan_refresh
from aurora_mysql.postgresql.ddl.planner import plan_ddl
from aurora_mysql.postgresql.ddl.temporary import drop_at_commit
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import tokenize
from aurora_mysql.postgresql.messages import TEXT
from aurora_mysql.postgresql.mirror.builtins import load_builtins
from aurora_mysql.postgresql.mirror.connection import MirrorConnection, Parameters
from aurora_mysql.postgresql.mirror.databases import MirrorDatabase, MirrorDatabases
from aurora_mysql.postgresql.query.privileges import find_accesses
from aurora_mysql.postgresql.rows.query_plan import QueryPlan, plan_query, plan_rows
from aurora_mysql.postgresql.rows.results import read_all
from aurora_mysql.postgresql.rows.row_query import MAX_BOUND_CHARS
from aurora_mysql.postgresql.sequences import SessionSequences
from aurora_mysql.postgresql.session import cursors
from aurora_mysql.postgresql.session.analyser import ENDING_KEYWORDS, Analyser
from aurora_mysql.postgresql.session.analysis import reads_like_literals
from aurora_mysql.postgresql.session.cache import CachedStatement, StatementCache
from aurora_mysql.postgresql.session.code_cursors import finish_catalog_queries, refuse_effect_ahead
from aurora_mysql.postgresql.session.code_statements import run_block
from aurora_mysql.postgresql.session.commands import run_command
from aurora_mysql.postgresql.session.mirrors import SessionMirrors
from aurora_mysql.postgresql.session.notifications import NotificationHub
from aurora_mysql.postgresql.session.portals import Portals
from aurora_mysql.postgresql.session.prepared import PreparedStatements
from aurora_mysql.postgresql.session.relay import must_defer, relay
from aurora_mysql.postgresql.session.serial_order import SerialOrder
from aurora_mysql.postgresql.session.settings import Settings, write_settings
from aurora_mysql.postgresql.session.shape_recorder import record_shape
from aurora_mysql.postgresql.session.statement_views import CodeViews, run_in_view
from aurora_mysql.postgresql.session.table_locks import list_intentions, lock_intentions
from aurora_mysql.postgresql.session.transaction import SessionTransaction
from aurora_mysql.postgresql.statement import (
    Client,
    Outcome,
    Plan,
    RowBatch,
    RowPlan,
    Statement,
    WriteContext,
    change_write_context,
)
from aurora_mysql.postgresql.tree import ACL_INSERT, INSERT, SELECT
from aurora_mysql.postgresql.write.lazy_queries import refuse_unread_sources
from aurora_mysql.postgresql.write.locking_query import plan_locking_query
from aurora_mysql.postgresql.write.planner import plan_write
from aurora_mysql.postgresql.write.postponed import check_postponed
from aurora_mysql.postgresql.write.substatements import plan_substatement
from aurora_mysql.postgresql.write.truncate import plan_truncate
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.planning.statement_plans import MAX_REPLANS
from aurora_mysql.util.closing_stream import close

_DDL_KEYWORDS = ("CREATE", "ALTER", "DROP", "COMMENT")
_CURSOR_COMMANDS = {"DECLARE": cursors.declare, "FETCH": cursors.fetch, "MOVE": cursors.fetch}
_UTILITY_PLANNERS = {
    "COPY": plan_copy,
    "TRUNCATE": plan_truncate,
    "REFRESH": plan_refresh,
    "GRANT": plan_grant,
    "REVOKE": plan_grant,
}


class Shared(NamedTuple):
    """The sessions of one instance share these objects."""

    databases: MirrorDatabases
    cache: StatementCache
    hub: NotificationHub
    serial_order: SerialOrder


class ClientSession:
    """One client's session. It implements `CommandSession`, and with that the planners' `Session`."""

    def __init__(
        self,
        executor: Executor,
        ctx: SessionContext,
        client: Client,
        mirror: MirrorConnection,
        database: MirrorDatabase,
        shared: Shared,
    ) -> None:
        self.executor, self.ctx, self.client = executor, ctx, client
        #: Set by the protocol if further statements may belong to the same implicit transaction.
        self.is_in_batch = False
        self.sequences = SessionSequences(executor.engine, ctx)
        self.write_context, self.code_views = WriteContext(), CodeViews()
        self.effect_count = 0
        mirror.is_guarded = True
        self.settings, self.portals = Settings(ctx, mirror), Portals()
        self.transaction = SessionTransaction(
            executor.services, ctx, client, mirror, self.settings, self.portals, shared.hub, shared.serial_order
        )
        engine, transaction, settings = executor.engine, self.transaction, self.settings
        self.mirrors = SessionMirrors(
            engine, ctx, transaction, settings, self.portals, mirror, database, shared.databases
        )
        self.prepared = PreparedStatements(self.portals)
        self.analyser = Analyser(engine, ctx, transaction, settings, self.mirrors, self.prepared, shared.cache)
        transaction.on_end, transaction.before_commit = self.mirrors.end_private, self._prepare_commit
        #: The number of statements that are running, each as a part of the one before.
        self._depth = 0
        #: The number of the error with which the next statement's lock wait has ended in the core.
        self.lock_error = 0

    @property
    def mirror(self) -> MirrorConnection:
        return self.mirrors.current

    @property
    def database(self) -> MirrorDatabase:
        return self.mirrors.database

    @property
    def now(self) -> dt.datetime:
        return self.transaction.now

    @property
    def catalog(self) -> Catalog:
        return self.executor.engine.catalog_of(self.ctx)

    @property
    def is_only_statement(self) -> bool:
        return not (
            self.transaction.is_block
            or self.is_in_batch
            or self.ctx.draft
            or self.mirrors.has_temporary_objects
            or self.mirrors.is_in_code
        )

    async def enter_draft(self, command: str) -> SchemaDraft:
        self.transaction.refuse_read_only(command)
        return await self.transaction.enter_draft()

    async def check_keys(self, violations: Sequence[PostponedKey]) -> None:
        """Raise 23503 if one of these postponed violations of foreign keys remains."""
        if unchecked := [one for one in violations if one.number not in self.transaction.checked_keys]:
            await self.mirrors.follow_draft()
            await check_postponed(self, await self.mirrors.database.refresh(self.ctx), unchecked)

    async def _prepare_commit(self) -> None:
        await self.transaction.fire_deferred(self.check_keys)
        await self.portals.close_code_cursors()
        if self.transaction.postponed_keys:
            await self.check_keys(self.transaction.postponed_keys)
            self.transaction.postponed_keys.clear()
        if self.ctx.draft is not None and self.ctx.draft.has_private:
            await drop_at_commit(self)

    def check_cancelled(self) -> None:
        if self.ctx.kill_query:
            raise mysql_error(ER.QUERY_INTERRUPTED)

    async def analyse(self, sql: str, param_types: Sequence[int] = ()) -> Statement:
        return (await self.analyser.look_up(sql, tuple(param_types))).statement

    async def prepare(self, name: str, sql: str, declared_types: tuple[int, ...]) -> None:
        self.prepared.make_room(name)
        self.prepared.by_name[name] = self.prepared.describe(await self.analyse(sql, declared_types), declared_types)

    async def look_up_text(self, sql: str) -> tuple[CachedStatement, Parameters]:
        """Return the statement of a simple query. Short statements that differ only in their literals share one."""
        template = make_postgresql_template(sql) if len(sql) <= MAX_BOUND_CHARS else None
        if template is not None and not self.analyser.is_analysed(sql):
            text, param_types, params = template
            try:
                entry = await self.analyser.look_up(text, tuple(param_types))
                is_same = entry.statement.tree is not None and reads_like_literals(entry.statement)
                if is_same and isinstance(plan := await self.find_plan(entry), RowPlan) and plan.is_short:
                    return entry, params
            except PgError as error:
                # A parameter is not valid everywhere. The client's own text decides whether there is an error.
                if error.is_fatal or self.ctx.kill_query:
                    raise
        entry = await self.analyser.look_up(sql, ())
        if entry.statement.param_types:
            first = next(token for token in tokenize(sql) if token.kind == "parameter")
            raise PgError("42P02", f"there is no parameter {first.text}", fields={"P": str(first.start + 1)})
        return entry, ()

    async def execute(self, statement: Statement, params: Parameters, formats: Sequence[int]) -> Outcome:
        return await self.run(
            await self.analyser.revalidate(self.prepared.describe(statement, statement.param_types)), params, formats
        )

    async def run(self, entry: CachedStatement, params: Parameters, formats: Sequence[int]) -> Outcome:
        keyword, postponed = entry.statement.keyword, self.transaction.postponed_keys
        if errno := self.lock_error:
            self.lock_error, self.ctx.kill_query = 0, self.ctx.kill_query or errno == ER.QUERY_INTERRUPTED
            raise mysql_error(errno)
        if keyword not in ENDING_KEYWORDS:
            self.check_cancelled()
            if keyword not in ("FETCH", "MOVE", "CLOSE") and not self.mirrors.is_in_code:
                await self.portals.buffer_streams()
        start, self._depth = len(postponed), self._depth + 1
        try:
            outcome = await self._run_with_replans(entry, params, formats)
        finally:
            self._depth -= 1
            if not self._depth and not self.mirrors.is_in_code:
                self.code_views.close()
        if not self._depth and len(postponed) > start:
            if not isinstance(outcome.rows, RowBatch | None):
                outcome.rows = await read_all(self, outcome)
            due, later = self.transaction.split_keys(postponed[start:])
            await self.check_keys(due)
            postponed[start:] = later
        if not self._depth:
            await self.apply_changed_settings()
        return outcome

    async def apply_changed_settings(self) -> None:
        """Make the settings that the functions of a client's statement have changed those of the session."""
        if not self.mirrors.is_in_code and (changed := self.mirrors.take_changed_settings()):
            await self.transaction.change_settings("" if self.mirror is self.mirrors.own else write_settings(changed))

    async def run_in_code(self, entry: CachedStatement, params: Parameters) -> Outcome:
        """Run a statement of a function. Like the client's, it fires its triggers and checks its keys when it ends."""
        if self.mirrors.is_in_scan and (entry.reads_tables or entry.statement.tree is None):
            feature = "a function that uses tables in this part of a query that DuckDB runs"
            raise unsupported(feature, "Call it in the outermost select list, or use a join instead.")
        if self.write_context.is_in_query and not entry.only_reads:
            feature = "a function that writes in this part of a query"
            raise unsupported(feature, "Call it in the outermost select list, or in FROM with constant arguments.")
        if entry.has_effects:
            refuse_effect_ahead(self)
            self.effect_count += 1
        batch, tree = self.write_context.batch, entry.statement.tree
        if batch is not None and entry.reads_tables and tree and self.write_context.view is not batch.view:
            is_plain_insert = tree["commandType"] == INSERT and not tree["onConflict"]
            for relation, node in find_accesses(entry.statement):
                if isinstance(relation.source, Table):
                    only_inserts = is_plain_insert and node["requiredPerms"] & ACL_INSERT  # RETURNING reads new rows.
                    batch.note_access(relation.source, ACL_INSERT if only_inserts else node["requiredPerms"])
        outer_depth = self._depth
        self._depth = 0
        try:
            with change_write_context(self, postponed=None, is_refresh=False, is_atomic=True):
                return await self.run(entry, params, [TEXT] * len(entry.statement.fields or ()))
        finally:
            self._depth = outer_depth

    async def _run_with_replans(self, entry: CachedStatement, params: Parameters, formats: Sequence[int]) -> Outcome:
        for _ in range(MAX_REPLANS):
            try:
                return await self._dispatch(entry, params, formats)
            except StalePlanError:
                entry = await self.analyser.revalidate(
                    self.prepared.describe(entry.statement, entry.statement.param_types)
                )
        raise mysql_error(ER.TABLE_DEF_CHANGED)

    async def _dispatch(self, entry: CachedStatement, params: Parameters, formats: Sequence[int]) -> Outcome:
        statement = entry.statement
        if entry.needs_facts:
            await self.mirrors.database.load_facts(self.ctx)
        if statement.keyword in _CURSOR_COMMANDS:
            return await _CURSOR_COMMANDS[statement.keyword](self, statement, params, formats)
        self._expect_code(entry)
        if entry.reads_tables or statement.keyword in _UTILITY_PLANNERS:
            tx = await self.transaction.enter_engine()
            entry.plan = entry.plan or await self.plan(statement)
            if statement.tree is not None and not self.database.is_private:
                record_shape(self.executor.services.shapes, self.ctx, self.settings, entry)
            await self.transaction.record_searches(self, entry, params)
            if entry.intentions is None:
                entry.intentions = list_intentions(statement.tree)
            await lock_intentions(tx, self.transaction.advisory_locks, statement.schema, entry.intentions)
            run = partial(entry.plan.run, self, params, formats)
            has_view = statement.tree is not None or statement.keyword == "COPY"
            return await (run_in_view(self, entry, run) if has_view else run())
        if statement.tree is not None and entry.calls_stable_code:
            await self.transaction.enter_engine()
            return await run_in_view(self, entry, partial(self._run_without_tables, entry, params, formats))
        if statement.tree is not None:
            return await self._run_without_tables(entry, params, formats)
        if statement.keyword in _DDL_KEYWORDS:
            command = " ".join(token.keyword for token in statement.tokens[:2])
            self.transaction.refuse_read_only(statement.keyword)
            if command in ("CREATE DATABASE", "DROP DATABASE") and not self.is_only_statement:
                self.transaction.refuse_batch(command)
            await finish_catalog_queries(self, statement)
            return await (await plan_ddl(self, statement)).run(self, (), ())
        if statement.keyword not in ("DO", "CALL"):
            return await run_command(self, statement, params, formats)
        if self.transaction.keeps_snapshot:
            await self.transaction.enter_engine()
        is_atomic = self.mirrors.is_in_code or self.transaction.is_block or self.is_in_batch
        with change_write_context(self, is_atomic=is_atomic):
            if statement.keyword == "DO":
                return await run_block(self, statement)
            return await run_command(self, statement, params, formats)

    def _expect_code(self, entry: CachedStatement) -> None:
        """Tell the mirror's connection if the statement may reach functions, also through defaults and triggers."""
        statement = entry.statement
        added = statement.schema.added
        may_call = bool(added.functions) and (entry.calls_functions or not entry.only_reads)
        is_nested_setting = entry.changes_settings and self.mirrors.is_in_code
        runs_code = may_call or is_nested_setting or statement.keyword in ("DO", "CALL")
        self.mirror.runs_code = runs_code or (self._depth > 1 and self.mirror.runs_code)
        self.mirror.counts_table_uses = statement.schema.has_parsed_table_uses

    async def plan(self, statement: Statement) -> Plan:
        if statement.tree is None:
            return await _UTILITY_PLANNERS[statement.keyword](self, statement)
        builtins = await load_builtins(self.mirror, statement.schema.added)
        refuse_unread_sources(statement, builtins)
        if (plan := plan_substatement(statement, builtins)) is not None:
            return plan
        if statement.tree["commandType"] != SELECT:
            return await plan_write(self, statement)
        return await (plan_locking_query if statement.tree["rowMarks"] else plan_query)(self, statement)

    async def find_plan(self, entry: CachedStatement) -> Plan | None:
        """Return the plan of a query or a write. A query without tables has one only if it doesn't need the mirror."""
        if entry.reads_tables:
            entry.plan = entry.plan or await self.plan(entry.statement)
        elif not entry.is_planned:
            rows = await plan_rows(self, entry.statement)
            entry.is_planned, entry.plan = True, QueryPlan(entry.statement, rows) if rows and rows.command else None
        return entry.plan

    async def _run_without_tables(self, entry: CachedStatement, params: Parameters, formats: Sequence[int]) -> Outcome:
        if self.transaction.keeps_snapshot:
            await self.transaction.enter_engine()  # the first query fixes the snapshot, whatever it reads
        query = plan.rows if isinstance(plan := await self.find_plan(entry), QueryPlan) else None
        if query is not None and (rows := await query.encode(self, params, formats)) is not None:
            return Outcome("SELECT", rows)
        changes_own = entry.changes_settings and not self.mirrors.is_in_code
        mirror = self.mirrors.own if changes_own else self.mirror
        if not changes_own and await must_defer(self, entry.statement, is_in_code=self.mirrors.is_in_code):
            start = partial(relay, self, statement=entry.statement, params=params, formats=formats, defers=True)
            return await (self.mirrors.open_paused(start) if self.mirrors.is_in_code else start(mirror))
        outcome = await relay(self, mirror, entry.statement, params, formats)
        if entry.calls_functions and not changes_own and not isinstance(outcome.rows, RowBatch):
            outcome.rows = await read_all(self, outcome)  # The functions must not run during a later statement.
        elif changes_own:
            if not isinstance(outcome.rows, RowBatch):
                await close(outcome.rows)
                raise unsupported("set_config() in a query with many rows", "Use SET.")
            await self.transaction.reload_settings()
        return outcome
