"""Compiles the ranges of a search to a query for DuckDB."""

from __future__ import annotations

import datetime as dt
import re
from collections.abc import Sequence
from contextlib import suppress
from typing import cast

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bind.column_literals import to_column_literal
from aurora_mysql.sql.bind.target_rows import bind_target_rows
from aurora_mysql.sql.compiler.compiled_query import TargetQuery
from aurora_mysql.sql.compiler.queries import compile_target_rows
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.parse.trees import make_table_node
from aurora_mysql.sql.plan.indexes import TableIndex
from aurora_mysql.sql.plan.searches import Search
from aurora_mysql.sql.result import Value

#: Local times are out of order around a change of the offset, so the bounds of a TIMESTAMP are widened by this.
_ZONE_MARGIN = dt.timedelta(days=1)

#: An index, the values of its first columns, and the bounds and the start of the next one.
IndexRange = tuple[TableIndex, Row, Row]


def compile_range_query(
    search: Search,
    ranges: Sequence[IndexRange],
    positions: Sequence[int],
    limit: int,
    plan_ctx: PlanContext,
    *,
    is_ordered: bool,
) -> TargetQuery:
    """Return a query for the columns at `positions` of at least the rows in some ranges, up to `limit` rows."""
    table = search.table
    condition = exp.or_(*[_build_condition(table, *one, plan_ctx.ctx) for one in ranges], copy=False)
    terms = [exp.Ordered(this=_name(table.columns[at]), desc=search.backwards) for at in search.index.positions]
    clauses = exp.Select(
        where=exp.Where(this=condition),
        order=exp.Order(expressions=terms) if is_ordered else None,
        limit=exp.Limit(expression=exp.Literal.number(limit)),
    )
    source = make_table_node(table.database, table.name)
    rows = bind_target_rows(clauses, source, [], plan_ctx, list_columns=lambda _: positions)
    return compile_target_rows(rows, for_rows=False)


def _name(column: Column) -> exp.Column:
    return exp.column(column.name, quoted=True)


def _build_condition(table: Table, index: TableIndex, prefix: Row, limits: Row, ctx: SessionContext) -> exp.Expression:
    """Return a condition that at least the rows of a range meet."""
    columns, parts = [table.columns[at] for at in index.positions], list[exp.Expression]([exp.true()])
    for column, value in zip(columns, prefix, strict=False):
        kind = exp.NullSafeEQ if value is None else exp.EQ
        parts.append(kind(this=_name(column), expression=to_column_literal(column, value, ctx)))
    low, high, start = limits
    for comparison, value, sign in ((exp.GTE, low, -1), (exp.LTE, high, 1)):
        if value is not None:
            column = columns[len(prefix)]
            with suppress(OverflowError):  # the bound is at an end of the calendar, and excludes no row
                bound = to_column_literal(column, _widen(column, value, sign, ctx), ctx)
                parts.append(comparison(this=_name(column), expression=bound))
    if isinstance(start, str):
        pattern = exp.Literal.string(re.sub(r"[%_!]", r"!\g<0>", start) + "%")
        like = exp.Like(this=_name(columns[len(prefix)]), expression=pattern)
        parts.append(exp.Escape(this=like, expression=exp.Literal.string("!")))
    return cast("exp.Expression", exp.and_(*parts, copy=False))


def _widen(column: Column, bound: Value, sign: int, ctx: SessionContext) -> Value:
    is_local = column.type.name == "timestamp" and ctx.settings.zone_name != "UTC" and isinstance(bound, dt.datetime)
    return bound + sign * _ZONE_MARGIN if is_local else bound
