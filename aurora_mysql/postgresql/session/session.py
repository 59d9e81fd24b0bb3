"""Decide where a statement runs, and run it: in the engine, in the mirror, or in the session itself."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.core._native import make_postgresql_template
from aurora_mysql.errors import StalePlanError, mysql_error
from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.copy.planner import plan_copy
from aurora_mysql.postgresql.ddl.block import run_block
from aurora_mysql.postgresql.ddl.planner import plan_ddl
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import tokenize
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.rows.query_plan import QueryPlan, plan_query, plan_rows
from aurora_mysql.postgresql.rows.results import read_all
from aurora_mysql.postgresql.rows.row_query import MAX_BOUND_CHARS
from aurora_mysql.postgresql.session import cursors
from aurora_mysql.postgresql.session.cache import CachedStatement
from aurora_mysql.postgresql.session.commands import run_command
from aurora_mysql.postgresql.session.relay import relay
from aurora_mysql.postgresql.session.state import ENDING_KEYWORDS, SessionState
from aurora_mysql.postgresql.statement import Outcome, Plan, RowBatch, RowPlan, Statement
from aurora_mysql.postgresql.tree import SELECT
from aurora_mysql.postgresql.write.locking_query import plan_locking_query
from aurora_mysql.postgresql.write.planner import plan_write
from aurora_mysql.postgresql.write.substatements import plan_substatement
from aurora_mysql.postgresql.write.truncate import plan_truncate
from aurora_mysql.sql.executor.planning import MAX_REPLANS
from aurora_mysql.util.closing_stream import close

_INTERRUPTED = 1317
_DDL_KEYWORDS = ("CREATE", "ALTER", "DROP", "COMMENT")
_CURSOR_COMMANDS = {"DECLARE": cursors.declare, "FETCH": cursors.fetch, "MOVE": cursors.fetch}
_UTILITY_PLANNERS = {"COPY": plan_copy, "TRUNCATE": plan_truncate}


class ClientSession(SessionState):
    #: The number of statements that are running, each as a part of the one before.
    _depth = 0
    #: The number of the error with which the next statement's lock wait has ended in the core.
    lock_error = 0

    async def look_up_text(self, sql: str) -> tuple[CachedStatement, Parameters]:
        """Return the statement of a simple query. Short statements that differ only in their literals share one."""
        template = make_postgresql_template(sql) if len(sql) <= MAX_BOUND_CHARS else None
        if template is not None and not self.is_analysed(sql):
            text, param_types, params = template
            try:
                entry = await self.look_up(text, tuple(param_types))
                # The unit in CAST('1' AS interval hour) applies only to a literal.
                is_same = types.INTERVAL not in entry.statement.param_types
                if is_same and isinstance(plan := await self._find_plan(entry), RowPlan) and plan.is_short:
                    return entry, params
            except PgError as error:
                # A parameter is not valid everywhere. The client's own text decides whether there is an error.
                if error.is_fatal or self.ctx.kill_query:
                    raise
        entry = await self.look_up(sql, ())
        if entry.statement.param_types:
            first = next(token for token in tokenize(sql) if token.kind == "parameter")
            raise PgError("42P02", f"there is no parameter {first.text}", fields={"P": str(first.start + 1)})
        return entry, ()

    async def execute(self, statement: Statement, params: Parameters, formats: Sequence[int]) -> Outcome:
        return await self.run(await self.revalidate(self.describe(statement, statement.param_types)), params, formats)

    async def run(self, entry: CachedStatement, params: Parameters, formats: Sequence[int]) -> Outcome:
        keyword, postponed = entry.statement.keyword, self.transaction.postponed_keys
        if errno := self.lock_error:
            self.lock_error, self.ctx.kill_query = 0, self.ctx.kill_query or errno == _INTERRUPTED
            raise mysql_error(errno)
        if keyword not in ENDING_KEYWORDS:
            self.check_cancelled()
            if keyword not in ("FETCH", "MOVE", "CLOSE"):
                await self.portals.buffer_streams()
        start, self._depth = len(postponed), self._depth + 1
        try:
            outcome = await self._run_with_replans(entry, params, formats)
        finally:
            self._depth -= 1
        if not self._depth and len(postponed) > start:
            if not isinstance(outcome.rows, RowBatch | None):
                outcome.rows = await read_all(self, outcome)
            postponed[start:] = await self.check_keys(start, lambda *key: not self.transaction.is_deferred(*key))
        return outcome

    async def _run_with_replans(self, entry: CachedStatement, params: Parameters, formats: Sequence[int]) -> Outcome:
        for _ in range(MAX_REPLANS):
            try:
                return await self._dispatch(entry, params, formats)
            except StalePlanError:
                entry = await self.revalidate(self.describe(entry.statement, entry.statement.param_types))
        raise mysql_error(1412)

    async def _dispatch(self, entry: CachedStatement, params: Parameters, formats: Sequence[int]) -> Outcome:
        statement = entry.statement
        if entry.needs_facts:
            await self.database.load_facts(self.ctx)
        if statement.keyword in _CURSOR_COMMANDS:
            return await _CURSOR_COMMANDS[statement.keyword](self, statement, params, formats)
        # A write may reach functions through defaults, domains and triggers.
        is_write = statement.keyword == "COPY" or (
            statement.tree is not None and statement.tree["commandType"] != SELECT
        )
        added = statement.schema.added
        self.mirror.checks_functions = bool(added and added.functions and (entry.calls_functions or is_write))
        if entry.reads_tables or statement.keyword in _UTILITY_PLANNERS:
            await self.transaction.enter_engine()
            entry.plan = entry.plan or await self._plan(statement)
            return await entry.plan.run(self, params, formats)
        if statement.tree is not None:
            return await self._run_without_tables(entry, params, formats)
        if statement.keyword in _DDL_KEYWORDS:
            command = " ".join(token.keyword for token in statement.tokens[:2])
            self.transaction.refuse_read_only(statement.keyword)
            if command in ("CREATE DATABASE", "DROP DATABASE") and not self.is_only_statement:
                self.transaction.refuse_batch(command)
            return await (await plan_ddl(self, statement)).run(self, (), ())
        if statement.keyword == "DO":
            return await run_block(self, statement)
        return await run_command(self, statement, params, formats)

    async def _plan(self, statement: Statement) -> Plan:
        if statement.tree is None:
            return await _UTILITY_PLANNERS[statement.keyword](self, statement)
        if (plan := plan_substatement(statement)) is not None:
            return plan
        if statement.tree["commandType"] != SELECT:
            return await plan_write(self, statement)
        return await (plan_locking_query if statement.tree["rowMarks"] else plan_query)(self, statement)

    async def _find_plan(self, entry: CachedStatement) -> Plan | None:
        """Return the plan of a query or a write. A query without tables has one only if it doesn't need the mirror."""
        if entry.reads_tables:
            entry.plan = entry.plan or await self._plan(entry.statement)
        elif not entry.is_planned:
            rows = await plan_rows(self, entry.statement)
            entry.is_planned, entry.plan = True, QueryPlan(entry.statement, rows) if rows and rows.command else None
        return entry.plan

    async def _run_without_tables(self, entry: CachedStatement, params: Parameters, formats: Sequence[int]) -> Outcome:
        if self.transaction.keeps_snapshot:
            await self.transaction.enter_engine()  # the first query fixes the snapshot, whatever it reads
        query = plan.rows if isinstance(plan := await self._find_plan(entry), QueryPlan) else None
        if query is not None and (rows := await query.encode(self, params, formats)) is not None:
            return Outcome("SELECT", rows)
        mirror = self.own_mirror if entry.changes_settings else self.mirror
        outcome = await relay(self, mirror, entry.statement, params, formats)
        if entry.changes_settings:
            if not isinstance(outcome.rows, RowBatch):
                await close(outcome.rows)
                raise unsupported("set_config() in a query with many rows", "Use SET.")
            await self.transaction.reload_settings()
        return outcome
