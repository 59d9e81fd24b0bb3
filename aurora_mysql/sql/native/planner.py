"""Turns a statement that has already run in Python into a plan for the native core."""

from __future__ import annotations

from sqlglot import exp

from aurora_mysql.core import _native
from aurora_mysql.engine.ordering import MAX_BYTES
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.context.plan import Plan, PlanContext
from aurora_mysql.sql.context.variable_definitions import VARIABLES
from aurora_mysql.sql.native.builder import PlanBuilder
from aurora_mysql.sql.native.limits import require_small_tree
from aurora_mysql.sql.native.operands import Data, require
from aurora_mysql.sql.native.output import describe_result_type
from aurora_mysql.sql.native.queries import plan_query
from aurora_mysql.sql.native.scope import Scope
from aurora_mysql.sql.native.writes import plan_delete, plan_insert, plan_update
from aurora_mysql.sql.query.locking import lock_clause_of
from aurora_mysql.sql.syntax.sql_mode import SqlMode

_WRITE_PLANNERS = {"insert": plan_insert, "update": plan_update, "delete": plan_delete}


def plan_natively(
    ast: exp.Expression, plan_ctx: PlanContext, general: Plan, *, is_binary: bool, max_char_bytes: int = 4
) -> _native.Plan:
    """Return a plan for literals of the same kinds as `plan_ctx.params`. Raises NotNativeError.

    `general` is the statement's Python plan, which has validated it. `is_binary` selects the protocol of prepared
    statements. `max_char_bytes` is 3 if the session uses utf8mb3.
    """
    settings = plan_ctx.settings
    require(
        plan_ctx.uses_row_store and settings.character_set_connection.startswith("utf8"), PythonReason.SESSION_STATE
    )
    require(
        not settings.sql_auto_is_null and SqlMode.PAD_CHAR_TO_FULL_LENGTH not in settings.sql_mode,
        PythonReason.SESSION_STATE,
    )
    require(not any(map(ast.meta.get, ("into", "ignore", "replace"))), PythonReason.CLAUSE)
    require_small_tree(ast)
    is_utf8mb4 = max_char_bytes == 4 and settings.character_set_connection == "utf8mb4"
    builder, plan_write = PlanBuilder(plan_ctx), _WRITE_PLANNERS.get(ast.key)
    statement = plan_write(builder, ast) if plan_write else _plan_select(builder, ast, general, is_binary=is_binary)
    return builder.finish(statement, max_byte=MAX_BYTES["utf8mb4" if is_utf8mb4 else "utf8mb3"])


def _plan_select(builder: PlanBuilder, ast: exp.Expression, general: Plan, *, is_binary: bool) -> Data:
    require(
        builder.plan_ctx.settings.sql_select_limit == VARIABLES["sql_select_limit"].default, PythonReason.SESSION_STATE
    )
    query, columns = plan_query(ast, Scope(builder), lock_clause_of(ast)), general.columns or []
    require(len(columns) == len(query.items), PythonReason.CLAUSE)
    types = [describe_result_type(column, item.type) for column, (_, item) in zip(columns, query.items, strict=True)]
    return {"Select": [query.data, {"columns": types, "is_binary": is_binary}]}
