"""Expands a bound node for the row executor. Importing this module registers all rules."""

from __future__ import annotations

from aurora_mysql.sql.bound_tree.expressions import Expr
from aurora_mysql.sql.lower.rows import calls  # noqa: F401
from aurora_mysql.sql.lower.rows.expansion import RULES, RowContext
from aurora_mysql.sql.lower.rows.nodes import NoOperationError
from aurora_mysql.sql.lower.rows.operations import (  # noqa: F401
    aggregates,
    branches,
    casts,
    index_searches,
    operators,
    predicates,
    values,
)
from aurora_mysql.sql.lower.rows.program import NeedsDuckDB
from aurora_mysql.sql.lower.rows.single_node import can_compute_alone, make_duckdb_call


def expand(context: RowContext, e: Expr) -> Expr:
    """Return simpler nodes with the value of `e`. Without an operation for it, DuckDB computes this one node."""
    if e.keeps_value:
        return e.args[0]
    if (rule := RULES.get(e.operation if type(e) is Expr else type(e))) is not None:
        try:
            return rule(context, e)
        except NoOperationError:
            pass
    if not can_compute_alone(e):
        raise NeedsDuckDB
    return make_duckdb_call(e)
