"""Adds a statement to the plan cache and the text cache as its first execution would, but without running it."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from aurora_mysql.sql.caches.text_cache import ClientText
from aurora_mysql.sql.context.execution_hints import planning_with_hints, read_hints
from aurora_mysql.sql.context.prepared_statement import Prepared
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.executor.executor import Executor
from aurora_mysql.sql.native.commands import look_up_procedure, look_up_programs
from aurora_mysql.sql.native.programs.call_entries import learn_call, learn_prepared_call
from aurora_mysql.sql.parse.bound_values import bind, convert_numbers
from aurora_mysql.sql.parse.grammar.statements import check_parameters
from aurora_mysql.sql.parse.mode_rewrite import normalize_names
from aurora_mysql.sql.parse.portability.scan import find_form_warnings
from aurora_mysql.sql.parse.tokens.statement import Statement
from aurora_mysql.sql.planning.long_statements import is_worth_folding, try_read_sample
from aurora_mysql.sql.planning.prepared_plans import bind_execution, learn_execution, list_cached_kinds
from aurora_mysql.sql.planning.statement_plans import LONG_SQL_THRESHOLD, Planned, Planning
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.call import is_stored_call, resolve_call


async def plan_text(executor: Executor, ctx: SessionContext, sql: str) -> None:
    """Plan a text with one statement. Raises the errors of planning and of the privilege check."""
    planning = executor.planning
    text = ClientText(sql, planning.environment(ctx))
    read_whole = partial(planning.read_statement, ctx, sql, ctx.settings.sql_mode)
    statement = None
    if is_worth_folding(normalized := normalize_names(sql, ctx.settings.sql_mode)):
        statement = await try_read_sample(ctx, normalized, read_whole, in_thread=len(sql) > LONG_SQL_THRESHOLD)
    if statement is None:
        statement = await read_whole()
        check_parameters(statement)
    if is_stored_call(statement, ctx.database):
        _look_up_call(executor, ctx, statement)
        learn_call(ctx, executor.text_cache, planning.environment(ctx), ctx.make_source(sql), statement)
        return
    warnings = find_form_warnings(statement)
    cached, params = await _plan_and_check(planning, ctx, statement)
    if statement.sample is None and planning.environment(ctx) == text.environment:
        executor.text_cache.learn_text(executor.services, text, statement, cached, params, warnings)


async def plan_execution(executor: Executor, ctx: SessionContext, prepared: Prepared, params: Sequence[Value]) -> None:
    """Plan a prepared statement for these values. Raises the errors of planning and of the privilege check."""
    planning = executor.planning
    if is_stored_call(prepared.statement, ctx.database):
        _look_up_call(executor, ctx, bind(prepared.statement, params))
        learn_prepared_call(ctx, executor.text_cache, planning.environment(ctx), prepared, params)
        return
    numeric = None
    # The first plan shows at which placeholders later executions convert strings to numbers.
    while numeric != prepared.numeric_placeholders:
        numeric = prepared.numeric_placeholders
        values = convert_numbers(params, numeric)
        statement = await bind_execution(planning, ctx, prepared, values)
        await _plan_and_check(planning, ctx, statement)
        if not statement.units and list_cached_kinds(prepared, values) is not None:
            await learn_execution(planning, executor.text_cache, ctx, prepared, statement, values)


def _look_up_call(executor: Executor, ctx: SessionContext, statement: Statement) -> None:
    routine, _ = resolve_call(statement, ctx, executor.engine.catalog)
    look_up_procedure(routine, executor.services, ctx)


async def _plan_and_check(planning: Planning, ctx: SessionContext, statement: Statement) -> Planned:
    with planning_with_hints(read_hints(statement) if statement.hints else None, planning.services.variables, ctx):
        cached, params = await planning.plan_any(ctx, statement)
    planning.check_privileges(ctx, cached)
    look_up_programs(cached.plan, ctx)
    return cached, params
