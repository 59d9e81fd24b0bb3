"""Binds the functions that report or change the state of the session, and records their effects."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from sqlglot import exp

from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import binds_call, binds_syntax
from aurora_mysql.sql.bind.operations.variables import bind_session_value
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall, SessionValue
from aurora_mysql.sql.bound_tree.conversions import make_double
from aurora_mysql.sql.bound_tree.effects import SessionCall, SessionFunction
from aurora_mysql.sql.bound_tree.expressions import Expr, Relabel, make_constant
from aurora_mysql.sql.bound_tree.groups import BoundAggregate, BoundWindow
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction
from aurora_mysql.sql.bound_tree.subqueries import Subquery
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.row_calls import SessionRowCall, sleep
from aurora_mysql.sql.functions.scalar.information import SESSION_CALLS, SESSION_VALUES, default_of, store_insert_id
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules.literals import string_double


def _bind_read(e: FunctionCall, read: Callable[[SessionContext], Value]) -> SessionValue:
    return bind_session_value(e.operation, lambda ctx, _: read(ctx), e.type)


@binds_call(*SESSION_VALUES)
def _bind_value(binder: Binder, e: FunctionCall) -> Expr:
    reader, is_system_constant = SESSION_VALUES[e.operation]
    plan_ctx = binder.context.plan_ctx
    if e.operation == "current_user" and (definer := plan_ctx.needs.security_ctx.account) is not None:
        result: Expr = Relabel(e.type, (make_constant("@".join(definer)),), operation=e.operation, has_literals=True)
    else:
        result = _bind_read(e, reader(plan_ctx))
    result.is_system_constant = is_system_constant
    return result


def _add_row_call(context: BindContext, e: FunctionCall, run: SessionFunction) -> None:
    """Let `run` compute the call for each row. The keyword is its number among the statement's row calls."""
    e.keywords = (len(context.stored_calls),)
    context.stored_calls.append(SessionRowCall(run))


def _call_from_row_program(e: FunctionCall, operands: Sequence[Expr], call: Callable[..., Awaitable[Value]]) -> Expr:
    function = PythonFunction(lambda run, *values: call(None, run.ctx, list(values)), may_wait=True)
    return PythonCall(e.type, operands, operation=e.operation, function=function, is_stateful=True)


async def _store_for_row(_: Engine | None, ctx: SessionContext, values: list[int | None]) -> int | None:
    store_insert_id(ctx, values[0])
    return values[0]


@binds_call("last_insert_id")
def _bind_last_insert_id(binder: Binder, e: FunctionCall) -> Expr | None:
    """With an argument, the function returns it and stores it as if it had been generated."""
    if not e.args:
        result = _bind_read(e, lambda ctx: ctx.last_insert_id)
        result.is_stateful = binder.state is not None and binder.state.stores_insert_id
        return result
    e.is_stateful = True
    if not isinstance(e.args[0].constant, int):
        _add_row_call(binder.context, e, _store_for_row)
    return None


async def _sleep_for_row(_: Engine | None, ctx: SessionContext, values: list[Value]) -> int:
    if values[0] is None or values[0] < 0:
        raise mysql_error(ER.WRONG_ARGUMENTS, "sleep")
    await sleep(ctx, values[0], alone=False)
    return 0


@binds_call("sleep")
def _bind_sleep(binder: Binder, e: FunctionCall) -> Expr | None:
    if binder.context.written_value and e.args[0].type.numeric:
        return _call_from_row_program(e, [make_double(e.args[0])], _sleep_for_row)
    seconds = e.args[0].constant
    if not e.args[0].is_literal or isinstance(seconds, bytes):
        _add_row_call(binder.context, e, _sleep_for_row)
        return None
    if isinstance(seconds, str):
        seconds = string_double(seconds)
    if seconds is None or float(seconds) < 0:
        raise mysql_error(ER.WRONG_ARGUMENTS, "sleep")
    binder.context.sleeps.append(float(seconds))
    return None


@binds_call(*SESSION_CALLS)
def _bind_session_call(binder: Binder, e: FunctionCall) -> Expr | None:
    """The call runs once before the query, unless its arguments read rows."""
    context, function = binder.context, partial(SESSION_CALLS[e.operation], binder.context.plan_ctx.services)

    async def run(_: Engine | None, ctx: SessionContext, values: list[Value]) -> Value:
        return await function(ctx, *values)

    if context.written_value:
        return _call_from_row_program(e, e.args, run)
    if any(one.origin or isinstance(one, Subquery | BoundAggregate | BoundWindow) for one in e.walk()):
        _add_row_call(context, e, run)
        return None
    context.calls.append(call := SessionCall(len(context.calls), run, e.args))
    result = bind_session_value(e.operation, call.read_result, e.type, args=e.args)
    result.is_volatile = not context.runs_calls_first
    return result


@binds_syntax("default")
def _bind_default(binder: Binder, node: exp.Anonymous, scope: Scope) -> Expr:
    if len(node.expressions) != 1 or not isinstance(node.expressions[0], exp.Column):
        raise mysql_error(ER.PARSE_ERROR, "DEFAULT", 1)
    reference = binder.bind(node.expressions[0], scope)
    column = None if reference.origin is None else reference.origin.column
    if column is None:
        raise mysql_error(ER.NO_DEFAULT_FOR_FIELD, node.expressions[0].name)
    value = binder.bind(default_of(column), Scope())
    return FunctionCall(reference.type, (value,), operation="default")


@binds_call("roles_graphml")
def _refuse_roles_graphml(_: Binder, __: FunctionCall) -> None:
    raise unsupported("ROLES_GRAPHML")


@binds_call("values")
def _bind_values(binder: Binder, e: FunctionCall) -> Expr:
    """VALUES() is NULL outside ON DUPLICATE KEY UPDATE, whose planner replaces it."""
    if len(e.args) != 1 or e.args[0].is_literal:
        raise mysql_error(ER.PARSE_ERROR, "", 1)
    return binder.bind(exp.Null(), Scope())
