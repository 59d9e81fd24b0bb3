"""Evaluate expressions over many rows with a single DuckDB query."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.model import ColumnType, Table
from aurora_mysql.engine.keys import INTEGER_TYPES
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bound_tree.queries import OutputColumn
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import ResultSet, Value
from aurora_mysql.sql.statements.select.planner import plan_select
from aurora_mysql.sql.statements.select.select_plan import SelectPlan
from aurora_mysql.sql.statements.select.side_effects import impure_functions
from aurora_mysql.sql.statements.select.stateful_plan import StatefulPlan
from aurora_mysql.sql.type_rules import types

#: Types whose values are represented identically in a table and in a query's input relation.
_BATCHABLE_TYPES = INTEGER_TYPES | {
    "char",
    "varchar",
    "tinytext",
    "text",
    "mediumtext",
    "longtext",
    "double",
    "date",
    "datetime",
}
#: Name of the row number column. The trailing space keeps it distinct from user columns.
_ROW_NUMBER = "row number "


@dataclass(frozen=True)
class _InputTable:
    """A derived table with precomputed rows; it has the interface of `MaterializedSubquery`."""

    outputs: list[OutputColumn]
    columns: list[tuple[str, ColumnType]]
    input_rows: list[tuple[Any, ...]]
    single: bool = False

    def __deepcopy__(self, memo: object) -> _InputTable:
        return self

    def rows(self, _: object, __: object) -> list[tuple[Any, ...]]:
        return self.input_rows


def assigns_variable(node: exp.Expression) -> bool:
    """Return True if `node` assigns a user variable, which makes evaluation order matter."""
    return node.find(exp.PropertyEQ) is not None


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
    input_table = _InputTable(
        [OutputColumn(name, types.from_column_type(kind)) for name, kind in columns],
        [(f"c{number}", kind) for number, (_, kind) in enumerate(columns, 1)],
        [(number, *[row[at] for at in positions]) for number, row in enumerate(rows)],
    )
    source = exp.Select(expressions=[exp.Star()])
    source.meta["filled"] = input_table
    items = [exp.alias_(node.copy(), f"v{number}") for number, node in enumerate(nodes)]
    number = exp.column(exp.to_identifier(_ROW_NUMBER, quoted=True))
    query = exp.Select(expressions=[number, *items]).from_(source.subquery(table.name), copy=False)
    if impure_functions(nodes, plan_ctx):
        return None
    plan = plan_select(query, plan_ctx)
    inner = plan.source if isinstance(plan, StatefulPlan) else plan
    if not isinstance(inner, SelectPlan) or inner.select.stored_calls:
        return None
    result = await plan.run(ctx, tx, ())
    assert isinstance(result, ResultSet)
    results: list[Sequence[Value]] = [()] * len(rows)
    batches = _as_single_batch(result.rows) if isinstance(result.rows, Sequence) else result.rows
    async for batch in batches:
        for at, *values in batch:
            results[at] = [int(value) if isinstance(value, bool) else value for value in values]
    return results


async def _as_single_batch(rows: Sequence[Sequence[Value]]) -> AsyncIterator[Sequence[Sequence[Value]]]:
    yield rows
