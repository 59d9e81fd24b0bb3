"""Evaluate the VALUES rows of an INSERT column by column, when the rows differ only in their literals."""

from __future__ import annotations

from collections.abc import Sequence

import duckdb
import pyarrow as pa
from sqlglot import exp

from aurora_mysql.catalog.model import Column, ColumnType, Table
from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.core._native import TextRows
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.bound_tree.python_functions import RestartInDuckDB
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.aggregates import call_name
from aurora_mysql.sql.parse.fingerprint import literal_key
from aurora_mysql.sql.parse.meta_keys import PARAM
from aurora_mysql.sql.parse.parser import literal_text
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.result_types import make_string_type
from aurora_mysql.sql.statements.row_expressions.batch_evaluation import try_evaluate_batch
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression
from aurora_mysql.sql.statements.row_writer.requests import DEFAULT

#: Number of values computed between checks of the time slice.
_YIELD_CHECK_ROWS = 200
#: The column type for each Python type of literal.
_LITERAL_TYPES = {int: ColumnType("bigint"), float: ColumnType("double")}

#: The source of a column's values: a literal's index, an expression, or None for DEFAULT.
_Source = int | RowExpression | None


class ValuesEvaluator:
    """Computes the columns of the `rows` with some `numbers`. No value may depend on a column or on another row.

    The caller limits `numbers` to one batch, because all their literals become Python values and go into one query.
    """

    def __init__(self, rows: TextRows, numbers: range, plan_ctx: PlanContext) -> None:
        literals = rows.list_literals(numbers.start, numbers.stop, BytesLiteral)
        #: The literals by row, and by their index within a row.
        self._rows = [literals[at * rows.width : (at + 1) * rows.width] for at in range(len(numbers))]
        self._literals = [literals[at :: rows.width] for at in range(rows.width)]
        self._plan_ctx = plan_ctx
        self._time_slice = TimeSlice(plan_ctx.ctx)

    async def evaluate(self, sources: Sequence[_Source], tx: Transaction) -> list[Sequence[Value]] | None:
        """Return a list per column, or None if a value gives an error or a warning."""
        ctx = self._plan_ctx.ctx
        warning_count = len(ctx.warnings)
        columns = [await self._try_compute(source) for source in sources]
        pairs = zip(sources, columns, strict=True)
        rest = [source.node for source, column in pairs if column is None and isinstance(source, RowExpression)]
        queried = await self._try_query(rest, tx) if rest else []
        if queried is None or len(ctx.warnings) > warning_count:
            del ctx.warnings[warning_count:]
            return None
        return [queried.pop(0) if column is None else column for column in columns]

    async def _try_compute(self, source: _Source) -> Sequence[Value] | None:
        """Return the values of a column, or None if DuckDB must compute them."""
        if not isinstance(source, RowExpression):
            return [DEFAULT] * len(self._rows) if source is None else self._literals[source]
        if (compute := source.fast) is None or not all(_are_identical(self._literals[at]) for at in source.pinned):
            return None
        ctx = self._plan_ctx.ctx
        values: list[Value] = []
        try:
            if source.is_statement_constant and not source.literals:
                return [compute((), (), ctx)] * len(self._rows)
            for start in range(0, len(self._rows), _YIELD_CHECK_ROWS):
                if self._time_slice.is_over():
                    await self._time_slice.yield_now()
                values += [compute((), row, ctx) for row in self._rows[start : start + _YIELD_CHECK_ROWS]]
        except RestartInDuckDB:
            return None
        return values

    async def _try_query(self, nodes: Sequence[exp.Expression], tx: Transaction) -> list[Sequence[Value]] | None:
        """Return the values of each node from one query, in which the literals that vary by row are columns.

        Return None if the rows must be evaluated one by one, which reports any error.
        """
        ctx = self._plan_ctx.ctx
        columns: dict[int, Column] = {}
        expressions: list[exp.Expression] = []
        for node in nodes:
            # RAND(seed) restarts its sequence in each row.
            if any(inner.expressions and call_name(inner) == "rand" for inner in node.find_all(exp.Anonymous)):
                return None
            copy = exp.Paren(this=node.copy())
            for inner in list(copy.walk()):
                if (index := PARAM.pop(inner)) is None:
                    continue
                values = self._literals[index]
                if _are_identical(values):
                    inner.args["this"] = literal_text(values[0])
                    continue
                kind = _infer_type(values, ctx)
                if kind is None or inner.find_ancestor(exp.DataType) is not None:
                    return None  # a literal inside a data type cannot become a column
                columns[index] = Column(f"literal {index}", kind)
                inner.replace(exp.column(columns[index].name, quoted=True))
            expressions.append(copy)
        table = Table(0, "", "literals", tuple(columns.values()))
        rows = [tuple(map(row.__getitem__, columns)) for row in self._rows]
        try:
            results = await try_evaluate_batch(expressions, table, self._plan_ctx, rows, ctx, tx)
        except MySQLError:
            if ctx.kill_query:
                raise
            return None
        except (duckdb.Error, pa.ArrowException):
            return None
        return None if results is None else list(zip(*results, strict=True))


def _are_identical(values: Sequence[Value]) -> bool:
    """Return True if all the literals are written identically; 1.50 differs from 1.5."""
    return values.count(values[0]) == len(values) and len(set(map(literal_key, values))) == 1


def _infer_type(values: Sequence[Value], ctx: SessionContext) -> ColumnType | None:
    """Return the literals' column type, or None for mixed types and for decimals, whose type depends on the value."""
    kinds = set(map(type, values))
    if kinds == {str}:
        return make_string_type(ctx.settings.collation_connection)
    return _LITERAL_TYPES.get(kinds.pop()) if len(kinds) == 1 else None
