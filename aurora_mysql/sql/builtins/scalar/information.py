"""Functions that report or change the state of the session and the instance. Values are bound at each execution."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.catalog.timestamp_default import local_default
from aurora_mysql.core.programs import opcodes
from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.access.privileges import accounts_of
from aurora_mysql.sql.bind.context import BindContext
from aurora_mysql.sql.bind.functions.calls import binds_call, binds_syntax, make_call
from aurora_mysql.sql.bind.operations.variables import bind_session_value
from aurora_mysql.sql.bind.protocols import Binder
from aurora_mysql.sql.bind.scope import Scope
from aurora_mysql.sql.bound_tree.calls import FunctionCall, PythonCall
from aurora_mysql.sql.bound_tree.conversions import make_double
from aurora_mysql.sql.bound_tree.effects import SessionCall, SessionFunction
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, Relabel, Unsupported, make_constant
from aurora_mysql.sql.bound_tree.groups import BoundAggregate, BoundWindow
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction
from aurora_mysql.sql.bound_tree.subqueries import Subquery
from aurora_mysql.sql.context import named_locks
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.parameters import ANY
from aurora_mysql.sql.functions.registry import (
    FIRST,
    UNLIMITED,
    Function,
    Volatility,
    builtin,
    random_function,
    special,
)
from aurora_mysql.sql.functions.row_calls import SessionRowCall, sleep
from aurora_mysql.sql.lower.duckdb.calls import SqlCall, lowers_call
from aurora_mysql.sql.lower.duckdb.casts import cast_to
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_double, as_integer, as_unsigned
from aurora_mysql.sql.lower.duckdb.row_calls import write_row_call
from aurora_mysql.sql.lower.rows.calls import row_rule
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.lower.rows.operations.conversions import to_int
from aurora_mysql.sql.parse.ddl.printer import quote_account
from aurora_mysql.sql.parse.dialect import DEFAULT_OF
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.parse.trees import list_nodes
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable, ResultCharset
from aurora_mysql.sql.type_rules.literals import string_double

_stable = partial(builtin, returns=types.STRING, volatility=Volatility.STABLE)
_account = partial(_stable, max_length=288, charset=ResultCharset.SYSTEM, allowed_in_default=False)
_previous_count = partial(
    builtin, returns=types.INT, volatility=Volatility.SESSION_STATE, nullable=Nullable.NEVER, allowed_in_default=False
)

_stable(
    "database",
    aliases=("schema",),
    max_length=34,
    opcode=opcodes.Session.DATABASE,
    is_replication_safe=True,
    is_keyword=True,
)
_account("user", aliases=("session_user", "system_user"), opcode=opcodes.Session.USER, is_keyword=("user",))
_account("current_user", opcode=opcodes.Session.CURRENT_USER, is_keyword=True)
_stable("version", nullable=Nullable.NEVER, allowed_in_default=False)
_stable("aurora_version")
_stable("current_role")
_stable("connection_id", returns=types.INT, opcode=opcodes.Session.CONNECTION_ID, nullable=Nullable.NEVER)
_stable(
    "ps_current_thread_id", returns=types.UINT, opcode=opcodes.Session.CONNECTION_ID, generated_column_exception=True
)
_previous_count("row_count", opcode=opcodes.Session.ROW_COUNT, is_keyword=True)
_previous_count("found_rows", opcode=opcodes.Session.FOUND_ROWS)


def _read_roles(services: InstanceServices, ctx: SessionContext) -> str:
    accounts = accounts_of(services.engine.catalog, ctx)
    return ",".join(quote_account(*role) for role in ctx.roles if role in accounts) or "NONE"


_READERS: dict[str, Callable[[InstanceServices, SessionContext], Value]] = {
    "database": lambda _, ctx: ctx.database or None,
    "user": lambda _, ctx: ctx.session_user,
    "current_user": lambda _, ctx: ctx.current_user,
    "version": lambda services, ctx: services.variables.get("version", ctx),
    "aurora_version": lambda services, ctx: services.variables.get("aurora_version", ctx),
    "current_role": _read_roles,
    "connection_id": lambda _, ctx: ctx.connection_id,
    "ps_current_thread_id": lambda _, ctx: ctx.connection_id,
    "row_count": lambda _, ctx: ctx.row_count,
    "found_rows": lambda _, ctx: ctx.found_rows,
}


@binds_call(*_READERS)
def _bind_value(binder: Binder, e: FunctionCall) -> Expr:
    plan_ctx = binder.context.plan_ctx
    if e.operation == "current_user" and (definer := plan_ctx.needs.security_ctx.account) is not None:
        result: Expr = Relabel(e.type, (make_constant("@".join(definer)),), operation=e.operation, has_literals=True)
    else:
        read = partial(_READERS[e.operation], plan_ctx.services)
        result = bind_session_value(e.operation, lambda ctx, _: read(ctx), e.type)
    result.is_system_constant = e.operation in ("database", "user", "current_user", "version")
    return result


@random_function(
    "uuid_short", returns=types.UINT, needs_writer=True, sql="(hash(uuid()) >> 1)", nullable=Nullable.NEVER
)
def uuid_short() -> int:
    return int.from_bytes(os.urandom(8), "big") >> 1


builtin("roles_graphml", volatility=Volatility.STABLE)


@binds_call("roles_graphml")
def _refuse_roles_graphml(_: Binder, __: FunctionCall) -> None:
    raise unsupported("ROLES_GRAPHML")


builtin("values", arity=(0, UNLIMITED), volatility=Volatility.STABLE, passes_argument=True, allowed_in_default=False)


@binds_call("values")
def _bind_values(binder: Binder, e: FunctionCall) -> Expr:
    """VALUES() is NULL outside ON DUPLICATE KEY UPDATE, whose planner replaces it."""
    if len(e.args) != 1 or e.args[0].is_literal:
        raise mysql_error(ER.PARSE_ERROR, "", 1)
    return binder.bind(exp.Null(), Scope())


def _add_row_call(context: BindContext, e: FunctionCall, run: SessionFunction) -> None:
    """Let `run` compute the call for each row. The keyword is its number among the statement's row calls."""
    e.keywords = (len(context.stored_calls),)
    call = SessionRowCall(lambda values, services, ctx, *_: run(services.engine, ctx, list(values)), per_row=True)
    context.stored_calls.append(call)


def _call_from_row_program(e: FunctionCall, operands: Sequence[Expr], call: Callable[..., Awaitable[Value]]) -> Expr:
    function = PythonFunction(lambda run, *values: call(None, run.ctx, list(values)), may_wait=True)
    return PythonCall(e.type, operands, operation=e.operation, function=function, is_stateful=True)


def _call_for_row(call: SqlCall, *args: TypedSql) -> str:
    (number,) = call.node.keywords
    return write_row_call("my_call_int", call.lowering, number, args)


builtin(
    "last_insert_id",
    arity=(0, 1),
    returns=types.UINT,
    opcode=opcodes.Session.LAST_INSERT_ID,
    pins=FIRST,
    volatility=lambda count: Volatility.VOLATILE if count else Volatility.SESSION_STATE,
    nullable=Nullable.IF_ANY,
    allowed_in_default=False,
)


def store_insert_id(ctx: SessionContext, value: int | None) -> int | None:
    """Apply ``LAST_INSERT_ID(value)``, and return its result."""
    ctx.last_insert_id = ctx.statement.id_from_function = (value or 0) % 2**64
    return None if value is None else ctx.last_insert_id


async def _store_for_row(_: Engine | None, ctx: SessionContext, values: list[int | None]) -> int | None:
    store_insert_id(ctx, values[0])
    return values[0]


@binds_call("last_insert_id")
def _bind_last_insert_id(binder: Binder, e: FunctionCall) -> Expr | None:
    """With an argument, the function returns it and stores it as if it had been generated."""
    if not e.args:
        result = bind_session_value(e.operation, lambda ctx, _: ctx.last_insert_id, e.type)
        result.is_stateful = binder.state is not None and binder.state.stores_insert_id
        return result
    e.is_stateful = True
    if not isinstance(e.args[0].constant, int):
        _add_row_call(binder.context, e, _store_for_row)
    return None


@row_rule("last_insert_id")
def _build_last_insert_id(_: RowContext, e: FunctionCall) -> Expr:
    (value,) = e.args
    store = PythonFunction(lambda run, number: store_insert_id(run.ctx, number))
    return PythonCall(e.type, (value if value.type.integral else to_int(value),), function=store, is_stateful=True)


@lowers_call("last_insert_id")
def _lower_last_insert_id(call: SqlCall) -> str:
    if call.node.keywords:
        return as_unsigned(TypedSql(_call_for_row(call, TypedSql(as_integer(call.args[0]), types.INT)), types.INT))
    value = call.args[0].constant
    return call.builder.bind_session_value(lambda ctx, _: store_insert_id(ctx, value), types.UINT)


_action = partial(builtin, returns=types.INT, volatility=Volatility.VOLATILE)
_action("benchmark", args=(ANY, ANY), sql="CAST(0 AS BIGINT)", display_width=1)
row_rule("benchmark")(lambda _, e: Constant(e.type, value=0))
_action("sleep", arity=1, pins=FIRST, nullable=Nullable.NEVER, needs_constants=True)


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


@lowers_call("sleep")
def _lower_sleep(call: SqlCall) -> str:
    if call.node.keywords:
        return _call_for_row(call, TypedSql(as_double(call.args[0]), types.DOUBLE))
    return "CAST(0 AS BIGINT)"  # The statement sleeps before the query runs.


def _bind_session_call(function: Callable[..., Awaitable[Value]], binder: Binder, e: FunctionCall) -> Expr | None:
    """The call runs once before the query, unless its arguments read rows."""
    context = binder.context
    services = context.plan_ctx.services

    async def run(_: Engine | None, ctx: SessionContext, values: list[Value]) -> Value:
        return await function(services, ctx, *values)

    if context.written_value:
        return _call_from_row_program(e, e.args, run)
    if any(one.origin or isinstance(one, Subquery | BoundAggregate | BoundWindow) for one in e.walk()):
        _add_row_call(context, e, run)
        return None
    context.calls.append(call := SessionCall(len(context.calls), run, e.args))
    result = bind_session_value(e.operation, call.read_result, e.type, args=e.args)
    result.is_volatile = not context.runs_calls_first
    return result


def add_session_call(function: Function, run: Callable[..., Awaitable[Value]]) -> None:
    """Let `run(services, ctx, *arguments)` compute a function that returns an integer."""
    binds_call(function.name)(partial(_bind_session_call, run))
    lowers_call(function.name)(lambda call: _call_for_row(call, *call.args))


def _add_lock_call(function: Function, call: Callable[..., Value]) -> None:
    """Let `call(engine, ctx, *arguments)` compute a function."""

    async def run(services: InstanceServices, ctx: SessionContext, *values: Value) -> Value:
        result = call(services.engine, ctx, *values)
        return await result if isinstance(result, Awaitable) else result

    add_session_call(function, run)


#: Registers a function that uses the writer's state.
writer_action = partial(_action, needs_writer=True)
_lock = partial(writer_action, arity=1, allowed_in_default=False)
_add_lock_call(writer_action("get_lock", arity=2, display_width=1), named_locks.get_lock)
_add_lock_call(_lock("release_lock", display_width=1), named_locks.release_lock)
_add_lock_call(_lock("release_all_locks", arity=0), named_locks.release_all_locks)
_add_lock_call(_lock("is_free_lock", display_width=1), lambda engine, _, name: named_locks.is_free_lock(engine, name))
_add_lock_call(_lock("is_used_lock"), lambda engine, _, name: named_locks.is_used_lock(engine, name))

special("default", aliases=(DEFAULT_OF.lower(),))
row_rule("default")(lambda _, e: Unsupported(e.type))


@binds_syntax("default")
def _bind_default(binder: Binder, node: exp.Anonymous, scope: Scope) -> Expr:
    if len(node.expressions) != 1 or not isinstance(node.expressions[0], exp.Column):
        raise mysql_error(ER.PARSE_ERROR, "DEFAULT", 1)
    reference = binder.bind(node.expressions[0], scope)
    column = None if reference.origin is None else reference.origin.column
    if column is None:
        raise mysql_error(ER.NO_DEFAULT_FOR_FIELD, node.expressions[0].name)
    value = binder.bind(default_of(column), Scope())
    return make_call("default", reference.type, (value,))


@lowers_call("default")
def _lower_default(call: SqlCall) -> str:
    return f"CAST({cast_to(call.args[0], call.node.type)} AS {types.duckdb_type(call.node.type)})"


def default_of(column: Column) -> exp.Expression:
    """Return the expression that DEFAULT(column) stands for. Raises 1364 if the column has no default."""
    if column.default is None and (column.default_dropped or not column.nullable) and not column.auto_increment:
        raise mysql_error(ER.NO_DEFAULT_FOR_FIELD, column.name)
    sql = column.default or ("0" if column.auto_increment else "NULL")
    if local_default(column) != column.default:
        # The cast converts the literal's offset to the session's time zone.
        sql = f"CAST({sql} AS DATETIME({column.type.scale or 0}))"
    value: exp.Expression = parse_one_mysql(f"SELECT {sql}").expressions[0]
    return value


def with_defaults(node: exp.Expression, table: Table) -> exp.Expression:
    """Replace each DEFAULT(column) of `table` in `node` by the column's default. Raises 1364."""

    def substitute(call: exp.Expression) -> exp.Expression:
        if not isinstance(call, exp.Anonymous) or str(call.this).upper() not in ("DEFAULT", DEFAULT_OF):
            return call
        column = table.column(call.expressions[0].name) if call.expressions else None
        return call if column is None else default_of(column)

    return node.transform(substitute) if exp.Anonymous in map(type, list_nodes(node)) else node
