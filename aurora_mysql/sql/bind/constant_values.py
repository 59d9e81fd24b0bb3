"""Computes a constant expression while its statement is planned, for the few forms whose SQL depends on the value."""

from __future__ import annotations

from aurora_mysql.errors import unsupported
from aurora_mysql.sql.bind.operations.nodes import get_bound
from aurora_mysql.sql.bound_tree.tree import RestartInDuckDB, Run
from aurora_mysql.sql.lower_duckdb.builder import Builder
from aurora_mysql.sql.lower_duckdb.expression import TypedSql
from aurora_mysql.sql.lower_rows.attempt import compute_now
from aurora_mysql.sql.lower_rows.program import NeedsDuckDB
from aurora_mysql.sql.lower_rows.queries import compile_function
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.result import Value


def compute_constant(builder: Builder, e: TypedSql, place: str) -> Value:
    """Return the value of `e`, and keep the plan from being cached. Raises 1235 if that needs a table or a wait."""
    plan_ctx, builder.cacheable = builder.plan_ctx, False
    literals = tuple(at for at, value in enumerate(plan_ctx.params) if not isinstance(value, tuple))
    try:
        program = compile_function(get_bound(e), literals, [], AccessPlanner(), plan_ctx.settings.tzinfo)
        if program.tables:
            raise NeedsDuckDB
        inputs = tuple(plan_ctx.params[at] for at in literals)
        return compute_now(program, inputs, Run(plan_ctx.ctx, None, plan_ctx.params))
    except (NeedsDuckDB, RestartInDuckDB):
        raise unsupported(f"this expression in {place}") from None
