"""Creates a lowering. Importing this module registers the rules for all nodes."""

from __future__ import annotations

from aurora_mysql.sql.lower.duckdb import (  # noqa: F401
    aggregates,
    arithmetic,
    bits,
    branches,
    calls,
    casts,
    columns,
    conversions,
    grouping,
    like,
    literals,
    nested_calls,
    operators,
    predicates,
    row_calls,
    subqueries,
    windows,
)
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.lowering import Lowering
from aurora_mysql.sql.lower.duckdb.queries.dispatch import lower_query
from aurora_mysql.sql.plan.joins import AccessPlanner


def make_lowering(builder: Builder, planner: AccessPlanner) -> Lowering:
    return Lowering(builder, planner, lower_query)
