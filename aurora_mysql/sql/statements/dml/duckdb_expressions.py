"""Evaluate VALUES expressions in DuckDB, with one query for all rows. Literals that vary by row become columns."""

from __future__ import annotations

from collections.abc import Sequence

import duckdb
import pyarrow as pa
from sqlglot import exp

from aurora_mysql.catalog.model import Column, ColumnType, Table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.parse.fingerprint import literal_key
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.parse.parser import literal_text
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.result_types import make_string_type
from aurora_mysql.sql.statements.row_expressions.batch_evaluation import try_evaluate_batch

#: The column type for each Python type of literal.
_LITERAL_TYPES = {int: ColumnType("bigint"), float: ColumnType("double")}


async def evaluate_columns(
    nodes: Sequence[exp.Expression],
    literals: dict[int, Sequence[Value]],
    count: int,
    plan_ctx: PlanContext,
    ctx: SessionContext,
    tx: Transaction,
) -> list[Sequence[Value]] | None:
    """Evaluate `nodes` for `count` rows and return one sequence per node.

    `literals` maps a literal's index within a row to its values in all rows. Return None if the rows must be evaluated
    one by one, which reports any error.
    """
    columns: dict[int, Column] = {}
    expressions: list[exp.Expression] = []
    for node in nodes:
        # RAND(seed) restarts its sequence in each row.
        if any(inner.expressions and call_name(inner) == "rand" for inner in node.find_all(exp.Anonymous)):
            return None
        copy = exp.Paren(this=node.copy())
        for inner in list(copy.walk()):
            index = PARAM.pop(inner)
            if index is None:
                continue
            values = literals[index]
            if are_identical(values):
                inner.args["this"] = literal_text(values[0])
                continue
            kind = _infer_type(values, ctx)
            if kind is None or inner.find_ancestor(exp.DataType) is not None:
                return None  # a literal inside a data type cannot become a column
            columns[index] = Column(f"literal {index}", kind)
            inner.replace(exp.column(exp.to_identifier(columns[index].name, quoted=True)))
        expressions.append(copy)
    table = Table(0, "", "literals", tuple(columns.values()))
    rows = list(zip(*(literals[index] for index in columns), strict=True)) if columns else [()] * count
    try:
        results = await try_evaluate_batch(expressions, table, plan_ctx, rows, ctx, tx)
    except MySQLError:
        if ctx.kill_query:
            raise
        return None
    except (duckdb.Error, pa.ArrowException):
        return None
    return None if results is None else list(zip(*results, strict=True))


def are_identical(values: Sequence[Value]) -> bool:
    """Return True if all the literals are written identically; 1.50 differs from 1.5."""
    return values.count(values[0]) == len(values) and len(set(map(literal_key, values))) == 1


def _infer_type(values: Sequence[Value], ctx: SessionContext) -> ColumnType | None:
    """Return the literals' column type, or None for mixed types and for decimals, whose type depends on the value."""
    kinds = set(map(type, values))
    if kinds == {str}:
        collation = ctx.settings.collation_connection
        return make_string_type(collation)
    return _LITERAL_TYPES.get(kinds.pop()) if len(kinds) == 1 else None
