"""Evaluate expressions over many rows with a single DuckDB query."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.model import ColumnType, Table
from aurora_mysql.catalog.type_names import CHARACTER_TYPES
from aurora_mysql.engine.keys import INTEGER_TYPES
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.select.materialized_subqueries import FilledTable, all_rows
from aurora_mysql.sql.statements.select.planner import plan_select
from aurora_mysql.sql.statements.select.select_plan import SelectPlan
from aurora_mysql.sql.statements.select.side_effects import impure_functions
from aurora_mysql.sql.statements.select.stateful_plan import StatefulPlan

#: Types whose values are represented identically in a table and in a query's input relation.
_BATCHABLE_TYPES = INTEGER_TYPES | (CHARACTER_TYPES - {"enum", "set"}) | {"double", "date", "datetime"}
#: Name of the row number column. The trailing space keeps it distinct from user columns.
_ROW_NUMBER = "row number "


async def try_evaluate_batch(
    nodes: Sequence[exp.Expression],
    table: Table,
    plan_ctx: PlanContext,
    rows: Sequence[Row],
    ctx: SessionContext,
    tx: Transaction,
) -> list[Sequence[Value]] | None:
    """Evaluate `nodes` for each of `rows`, in order.

    Return None if the rows must be evaluated singly: a stored function is called, or a column's type is unsuitable.

    Raises:
        MySQLError, duckdb.Error: if evaluation fails for any row.
    """
    used = {column.name.lower() for node in nodes for column in node.find_all(exp.Column)}
    positions = [at for at, column in enumerate(table.columns) if column.name.lower() in used]
    columns = [
        (_ROW_NUMBER, ColumnType("bigint")),
        *((table.columns[at].name, table.columns[at].type) for at in positions),
    ]
    if any(kind.name not in _BATCHABLE_TYPES for _, kind in columns):
        return None
    inputs = FilledTable(columns)
    inputs.current_rows = [(number, *[row[at] for at in positions]) for number, row in enumerate(rows)]
    items = [exp.alias_(node.copy(), f"v{number}") for number, node in enumerate(nodes)]
    number = exp.column(exp.to_identifier(_ROW_NUMBER, quoted=True))
    query = exp.Select(expressions=[number, *items]).from_(inputs.make_query().subquery(table.name), copy=False)
    if impure_functions(nodes, plan_ctx):
        return None
    plan = plan_select(query, plan_ctx)
    inner = plan.source if isinstance(plan, StatefulPlan) else plan
    if not isinstance(inner, SelectPlan) or inner.select.stored_calls:
        return None
    results: list[Sequence[Value]] = [()] * len(rows)
    for at, *values in await all_rows(await plan.run(ctx, tx, ())):
        results[at] = [int(value) if isinstance(value, bool) else value for value in values]
    return results
