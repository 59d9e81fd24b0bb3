"""Runs one statement: finds or builds its plan, checks privileges, and repeats an attempt that may still succeed."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from functools import partial

import duckdb

from aurora_mysql.engine.columnstore.file_errors import NO_SPILL_ROOM
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, MySQLError, StalePlanError, mysql_error
from aurora_mysql.sql.caches.cache_budget import CachedPlan
from aurora_mysql.sql.caches.text_cache import ClientText, KnownStatement, KnownStatements, cut_in_mode
from aurora_mysql.sql.context.execution_hints import Hints, applying_hints, read_hints
from aurora_mysql.sql.context.prepared_statement import Prepared, StatementSource
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.wide_decimals import forcing_wide_decimals
from aurora_mysql.sql.executor import sql_prepare
from aurora_mysql.sql.executor.time_limit import get_time_limit_ms, run_within
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.parse.column_names import format_literals, list_planned_texts, name_result_columns
from aurora_mysql.sql.parse.portability.scan import find_form_warnings
from aurora_mysql.sql.parse.statement_kinds import DYNAMIC_SQL
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.planning import prepared_plans
from aurora_mysql.sql.planning.prepared_plans import use_origin_of
from aurora_mysql.sql.planning.statement_plans import MAX_REPLANS, Planning
from aurora_mysql.sql.result import EncodedResult, Ok, Result, ResultSet, Value
from aurora_mysql.sql.statements.dispatch.autocommit import check_nested_plan, run_nested_plan, run_plan
from aurora_mysql.sql.statements.transactions import statements as verbs

#: Naming more result columns than this would block the event loop for about 10 ms.
_WIDE_RESULT_THRESHOLD = 1000
#: A query that finds no room to spill within this time is repeated once, after the pause.
_SHORT_QUERY_S, _SPILL_PAUSE_S = 10.0, 0.1


@dataclass(slots=True)
class Request:
    """This is a statement to run, from a client's text, a prepared statement or a stored program.

    Attributes:
        read_statement: returns the tokens, which an entry of the text cache needs only if its plan fails.
        known: the text cache's entry, whose plan takes `params`.
        text: the client's whole query, if the statement should be added to the text cache.
        tx: the transaction of the statement that has called a function or a trigger.
    """

    keyword: str
    read_statement: Callable[[], Statement]
    hints: Hints | None
    known: KnownStatement | None = None
    params: Sequence[Value] = ()
    text: ClientText | None = None
    tx: Transaction | None = None


def make_request(statement: Statement, *, text: ClientText | None = None, tx: Transaction | None = None) -> Request:
    hints = read_hints(statement) if statement.hints else None
    return Request(statement.type, lambda: statement, hints, text=text, tx=tx)


class Runner:
    """Every statement that the core doesn't run by itself passes through :meth:`run`, except a procedure's CALL."""

    def __init__(self, services: InstanceServices, planning: Planning, text_cache: KnownStatements) -> None:
        self._services = services
        self._planning = planning
        self._text_cache = text_cache

    async def run(self, ctx: SessionContext, request: Request) -> Result:
        """Run a statement under its hints. Raises MySQLError or duckdb.Error, and has then changed nothing."""
        known = request.known
        if known is not None and ctx.statement.running is not None:
            ctx.statement.running.shape = known.shape
        with applying_hints(request.hints, self._services.variables, ctx) if request.hints else nullcontext():
            if known is not None and known.found is not None:
                return await self._run_plan(ctx, request)
            statement = known.statement if known is not None and not request.params else request.read_statement()
            assert statement is not None
            if request.tx is not None:
                if statement.type in verbs.KEYWORDS:
                    return await verbs.run_nested_control(ctx, request.tx, statement)
            elif verbs.is_transaction_control(statement) or verbs.sets_transaction(statement):
                return await self._control_transaction(ctx, statement, request.text)
            elif _is_dynamic_sql(statement):
                return await self._run_dynamic_sql(ctx, statement)
            return await self._run_plan(ctx, request)

    async def run_inner(self, ctx: SessionContext, statement: Statement, tx: Transaction | None) -> Result:
        """Run a statement within another one, which does the bookkeeping. Raises MySQLError."""
        try:
            return await self.run(ctx, make_request(statement, tx=tx))
        except duckdb.InterruptException:
            raise mysql_error(ER.QUERY_INTERRUPTED) from None
        except duckdb.Error as error:
            raise map_duckdb_error(error) from None

    async def prepare(self, ctx: SessionContext, source: StatementSource) -> Prepared:
        """Validate a statement in the database and sql_mode of `source`, and determine its result columns."""
        with use_origin_of(source, self._services.engine, ctx), Waiting(ctx, Wait.PLANNING):
            return await prepared_plans.prepare(self._planning, ctx, source)

    async def _run_plan(self, ctx: SessionContext, request: Request) -> Result:
        """Attempt a statement again if a table has changed during the wait for its lock, or a decimal overflows.

        So is a short query that can't spill: DuckDB may have failed to evict the blocks of another, which then fails.
        """
        repeat_until_s, effects = time.monotonic() + _SHORT_QUERY_S, _list_lasting_effects(ctx)
        user_variables = ctx.user_variables.copy()
        warning_count = len(ctx.warnings)
        for _ in range(MAX_REPLANS):
            try:
                return await self._attempt(ctx, request)
            except StalePlanError:
                is_overflow = False
            except (MySQLError, duckdb.Error) as error:
                is_overflow = _needs_wide_decimals(ctx, error)
                may_repeat = time.monotonic() < repeat_until_s and _list_lasting_effects(ctx) == effects
                if may_repeat and _is_query_without_room(request, error):
                    repeat_until_s = 0.0
                    await asyncio.sleep(_SPILL_PAUSE_S)
                elif not is_overflow:
                    raise
            del ctx.warnings[warning_count:]
            ctx.user_variables.restore(user_variables)
            if is_overflow:
                with forcing_wide_decimals(ctx):
                    return await self._run_plan(ctx, replace(_drop_cached_plan(request), text=None))
            request = _drop_cached_plan(request)
        raise mysql_error(ER.TABLE_DEF_CHANGED)

    async def _attempt(self, ctx: SessionContext, request: Request) -> Result:
        known = request.known
        if known is not None and known.found is not None:
            self._check_access(ctx, request, known.found)
            for warning in known.warnings:
                ctx.warn("Warning", *warning)
            result = await self._start(ctx, request, known.found, request.params, "")
            if not known.found.headings or not isinstance(result, ResultSet | EncodedResult):
                return result
            if known.columns is None:
                texts = format_literals(request.params)
                return name_result_columns(result, known.found.headings, request.params, texts)
            result.columns = known.columns
            return result
        statement = request.read_statement()
        # In a stored program, the warnings would start its handlers.
        shows_warnings = request.tx is None and not ctx.call_stack.programs
        warnings = find_form_warnings(statement) if shows_warnings else ()
        for warning in warnings:
            ctx.warn("Warning", *warning)
        cached, params = await self._planning.plan_any(ctx, statement)
        self._check_access(ctx, request, cached)
        for warning in cached.hint_warnings if shows_warnings else ():
            ctx.warn("Warning", *warning)
        catalog = self._services.engine.catalog
        result = await self._start(ctx, request, cached, params, statement.text)
        if request.text is not None and statement.sample is None and self._services.engine.catalog is catalog:
            self._text_cache.learn_text(self._services, request.text, statement, cached, params, warnings)
        if not cached.headings:
            return result
        name = partial(name_result_columns, result, cached.headings, params, list_planned_texts(statement, params))
        return await asyncio.to_thread(name) if len(cached.headings) > _WIDE_RESULT_THRESHOLD else name()

    def _check_access(self, ctx: SessionContext, request: Request, cached: CachedPlan) -> None:
        """Raise unless the session may run a plan. This precedes the plan's warnings, which may name an index."""
        if request.tx is not None:
            check_nested_plan(self._services, ctx, request.tx, cached.plan)
        self._planning.check_privileges(ctx, cached)

    def _start(
        self, ctx: SessionContext, request: Request, cached: CachedPlan, params: Sequence[Value], sql: str
    ) -> Awaitable[Result]:
        """Start to run a plan. A schema change needs `sql` for the binary log.

        This method is not a coroutine, because each waiting frame reduces how deeply stored functions can nest.
        """
        if request.tx is not None:
            return run_nested_plan(ctx, request.tx, cached.plan, params)
        return self._run_outermost(ctx, request, cached, params, sql)

    async def _run_outermost(
        self, ctx: SessionContext, request: Request, cached: CachedPlan, params: Sequence[Value], sql: str
    ) -> Result:
        result = await run_plan(self._services, ctx, cached.plan, params, sql)
        if isinstance(result, EncodedResult):
            result.rerun = lambda tx: self.run_inner(ctx, request.read_statement(), tx)
        return result

    async def _control_transaction(self, ctx: SessionContext, statement: Statement, text: ClientText | None) -> Result:
        ok = await verbs.run_transaction_control(self._services, ctx, statement)
        if text is not None and not statement.literals:
            found = cut_in_mode(text.sql, text.environment.settings)
            names = found.literals if statement.type in verbs.SAVEPOINT_KEYWORDS and found else ()
            self._text_cache.learn_text(self._services, text, statement, None, names)
        return ok

    async def _run_dynamic_sql(self, ctx: SessionContext, statement: Statement) -> Result:
        """Run PREPARE name FROM 'text'|@v, EXECUTE name [USING @a, ...], or DEALLOCATE|DROP PREPARE name."""
        if statement.type == "EXECUTE":
            source, bound = sql_prepare.bind_execute(ctx, statement)
            request = make_request(bound)
            limit_ms = 0 if ctx.call_stack.programs else get_time_limit_ms(ctx, bound.type, request.hints)
            with use_origin_of(source, self._services.engine, ctx):
                work = self.run(ctx, request)
                return await (run_within(self._services, ctx, limit_ms, work) if limit_ms else work)
        if statement.type == "PREPARE":
            name, sql = sql_prepare.parse_prepare(ctx, statement)
            ctx.prepared_sql.pop(name, None)  # also if the new statement is invalid
            ctx.prepared_sql[name] = (await self.prepare(ctx, ctx.make_source(sql))).source
            if ctx.statement.running is not None and ctx.statement.running.type == "PREPARE":
                ctx.statement.running.privileges.clear()  # no table has been used yet
            return Ok(info="Statement prepared")
        sql_prepare.deallocate(ctx, statement)
        return Ok()


def _is_dynamic_sql(statement: Statement) -> bool:
    if statement.type == "DROP":
        return len(statement.tokens) > 1 and statement.tokens[1].upper() == "PREPARE"
    return statement.type in DYNAMIC_SQL


def _needs_wide_decimals(ctx: SessionContext, failure: MySQLError | duckdb.Error) -> bool:
    """Return True if a result has overflowed 38 digits, so that the statement may succeed with 65-digit decimals.

    The types of most products and sums allow more than 38 digits, but their values almost never need them. Plans
    therefore use 128-bit decimals, which are far faster, unless `aurora_wide_decimals` is on.
    """
    error = map_duckdb_error(failure) if isinstance(failure, duckdb.Error) else failure
    is_overflow = error.errno == ER.DATA_OUT_OF_RANGE and error.message.startswith("DECIMAL")
    return is_overflow and not ctx.settings.aurora_wide_decimals


def _list_lasting_effects(ctx: SessionContext) -> tuple[object, ...]:
    """Return the named locks and temporary tables, whose changes by a query's functions no rollback undoes."""
    locks, tables = ctx.named_locks, ctx.temporary.tables
    return (locks.copy(), set(tables)) if locks or tables else ()


def _is_query_without_room(request: Request, failure: MySQLError | duckdb.Error) -> bool:
    error = map_duckdb_error(failure) if isinstance(failure, duckdb.Error) else failure
    return error.message == NO_SPILL_ROOM and request.read_statement().type in ("SELECT", "WITH", "(")


def _drop_cached_plan(request: Request) -> Request:
    """Return the request for an attempt that plans the statement."""
    return request if request.known is None else make_request(request.read_statement())
