"""Functions that report or change the state of the session and the instance. Values are bound at each execution."""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Unpack

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.catalog.timestamp_default import local_default
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.access.privileges import accounts_of
from aurora_mysql.sql.context import named_locks
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.parameters import ANY
from aurora_mysql.sql.functions.registry import (
    FIRST,
    UNLIMITED,
    CommonProperties,
    Volatility,
    builtin,
    declare,
    special,
)
from aurora_mysql.sql.parse.ddl.printer import quote_account
from aurora_mysql.sql.parse.dialect import DEFAULT_OF
from aurora_mysql.sql.parse.parser import parse_one_mysql
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable, ResultCharset
from aurora_mysql.sql.type_rules.types import SqlType

#: Given the plan's context, returns the function that reads a value from a session.
_Reader = Callable[[PlanContext], Callable[[SessionContext], Value]]
#: The functions without arguments, by name. The flag marks a string with the coercibility of a system constant.
SESSION_VALUES: dict[str, tuple[_Reader, bool]] = {}
#: The functions that may block, by name. Each takes the services, the session and the arguments.
SESSION_CALLS: dict[str, Callable[..., Awaitable[Value]]] = {}


def _session_value(
    *names: str,
    t: SqlType,
    reader: _Reader,
    volatility: Volatility = Volatility.STABLE,
    system: bool = False,
    **properties: Unpack[CommonProperties],
) -> None:
    """Register a function without arguments. `system`: its string has the coercibility of a system constant."""
    declare(*names, arity=0, returns=t, volatility=volatility, **properties)
    SESSION_VALUES[names[0]] = reader, system


def _session(read: Callable[[SessionContext], Value]) -> _Reader:
    return lambda plan_ctx: read


def _variable(name: str) -> _Reader:
    return lambda plan_ctx: partial(plan_ctx.services.variables.get, name)


def _current_role(plan_ctx: PlanContext) -> Callable[[SessionContext], Value]:
    engine = plan_ctx.engine

    def read(ctx: SessionContext) -> str:
        accounts = accounts_of(engine.catalog, ctx)
        return ",".join(quote_account(*role) for role in ctx.roles if role in accounts) or "NONE"

    return read


_system_string = partial(_session_value, t=types.STRING, system=True)
_system_string(
    "database",
    "schema",
    reader=_session(lambda ctx: ctx.database or None),
    max_length=34,
    is_replication_safe=True,
    is_keyword=True,
)
_account = partial(_system_string, max_length=288, charset=ResultCharset.SYSTEM, allowed_in_default=False)
_account("user", "session_user", "system_user", reader=_session(lambda ctx: ctx.session_user), is_keyword=("user",))
_account("current_user", reader=_session(lambda ctx: ctx.current_user), is_keyword=True)
_system_string("version", reader=_variable("version"), nullable=Nullable.NEVER, allowed_in_default=False)
_session_value("aurora_version", t=types.STRING, reader=_variable("aurora_version"))
_session_value("current_role", t=types.STRING, reader=_current_role)
_session_value("connection_id", t=types.INT, reader=_session(lambda ctx: ctx.connection_id), nullable=Nullable.NEVER)
_session_value(
    "ps_current_thread_id",
    t=types.UINT,
    reader=_session(lambda ctx: ctx.connection_id),
    generated_column_exception=True,
)
_previous_count = partial(
    _session_value, t=types.INT, volatility=Volatility.SESSION_STATE, nullable=Nullable.NEVER, allowed_in_default=False
)
_previous_count("row_count", reader=_session(lambda ctx: ctx.row_count), is_keyword=True)
_previous_count("found_rows", reader=_session(lambda ctx: ctx.found_rows))


@builtin(
    "uuid_short",
    returns=types.UINT,
    volatility=Volatility.VOLATILE,
    is_random=True,
    sql="(hash(uuid()) >> 1)",
    nullable=Nullable.NEVER,
)
def uuid_short() -> int:
    return int.from_bytes(os.urandom(8), "big") >> 1


declare("roles_graphml", arity=0, volatility=Volatility.STABLE)
declare("values", arity=(0, UNLIMITED), volatility=Volatility.STABLE, passes_argument=True, allowed_in_default=False)
declare(
    "last_insert_id",
    arity=(0, 1),
    returns=types.UINT,
    pins=FIRST,
    volatility=lambda count: Volatility.VOLATILE if count else Volatility.SESSION_STATE,
    nullable=Nullable.IF_ANY,
    allowed_in_default=False,
)


def store_insert_id(ctx: SessionContext, value: int | None) -> int | None:
    """Apply ``LAST_INSERT_ID(value)``, and return its result."""
    ctx.last_insert_id = ctx.statement.id_from_function = (value or 0) % 2**64
    return None if value is None else ctx.last_insert_id


_action = partial(declare, returns=types.INT, volatility=Volatility.VOLATILE)
_action("benchmark", arity=2, args=(ANY, ANY), sql="CAST(0 AS BIGINT)", display_width=1)
_action("sleep", arity=1, pins=FIRST, nullable=Nullable.NEVER, needs_constants=True)


def declare_session_call(
    run: Callable[..., Awaitable[Value]],
    arity: int | tuple[int, int],
    *names: str,
    **properties: Unpack[CommonProperties],
) -> None:
    """Register `run(services, ctx, *arguments)`, which returns an integer."""
    _action(*names, arity=arity, **properties)
    SESSION_CALLS[names[0]] = run


def _lock_function(name: str, arity: int, call: Callable[..., Value], **properties: Unpack[CommonProperties]) -> None:
    """Register `call(engine, ctx, *arguments)`."""

    async def run(services: InstanceServices, ctx: SessionContext, *values: Value) -> Value:
        result = call(services.engine, ctx, *values)
        return await result if isinstance(result, Awaitable) else result

    declare_session_call(run, arity, name, **properties)


_lock_function("get_lock", 2, named_locks.get_lock, display_width=1)
_lock_function("release_lock", 1, named_locks.release_lock, display_width=1, allowed_in_default=False)
_lock_function("release_all_locks", 0, named_locks.release_all_locks, allowed_in_default=False)
_lock_function(
    "is_free_lock",
    1,
    lambda engine, ctx, name: named_locks.is_free_lock(engine, name),
    display_width=1,
    allowed_in_default=False,
)
_lock_function(
    "is_used_lock", 1, lambda engine, ctx, name: named_locks.is_used_lock(engine, name), allowed_in_default=False
)
special("default", DEFAULT_OF.lower())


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

    return node.transform(substitute) if node.find(exp.Anonymous) is not None else node
