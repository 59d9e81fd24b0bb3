"""A fast path without DuckDB for statements that consist only of ``SELECT GET_LOCK('name', 1)`` or RELEASE_LOCK()."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from typing import Any

from sqlglot import exp

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.sql.context import named_locks
from aurora_mysql.sql.context.plan import PlanContext, ReadPlan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.result import ResultColumn, ResultSet, Value

_Call = Callable[[Engine, SessionContext, Sequence[Any]], Awaitable[int | None]]


async def _release(engine: Engine, ctx: SessionContext, arguments: Sequence[Any]) -> int | None:
    return named_locks.release_lock(engine, ctx, arguments[0])


async def _get(engine: Engine, ctx: SessionContext, arguments: Sequence[Any]) -> int | None:
    return await named_locks.get_lock(engine, ctx, arguments[0], arguments[1])


#: The implementation of each function, keyed by its name and number of arguments.
_CALLS: dict[tuple[str, int], _Call] = {("get_lock", 2): _get, ("release_lock", 1): _release}


@dataclass
class NamedLockCall:
    """The plan of a lone named-lock call. `param_indexes` locate its arguments among the statement's literals."""

    call: _Call
    param_indexes: Sequence[int]
    engine: Engine
    columns: list[ResultColumn] | None
    writes: bool = False
    is_ddl: bool = False
    needs_transaction: bool = True
    cacheable: bool = True

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> ResultSet:
        assert self.columns is not None
        result = await self.call(self.engine, ctx, [params[index] for index in self.param_indexes])
        ctx.found_rows = 1
        return ResultSet(self.columns, [(result,)])


def try_plan_named_lock(ast: exp.Expression, plan_ctx: PlanContext, general: ReadPlan) -> NamedLockCall | None:
    """Return the plan if `ast` is just such a call with literal arguments, else None."""
    if (
        type(ast) is not exp.Select
        or len(ast.expressions) != 1
        or any(value for name, value in ast.args.items() if name != "expressions")
    ):
        return None
    node = ast.expressions[0].unalias()
    call = _CALLS.get((call_name(node), len(node.expressions)))
    param_indexes: list[int] = [
        item.meta["param"] for item in node.expressions if isinstance(item, exp.Literal) and "param" in item.meta
    ]
    if call is None or len(param_indexes) < len(node.expressions):
        return None
    return NamedLockCall(call, param_indexes, plan_ctx.engine, general.columns, cacheable=general.cacheable)
