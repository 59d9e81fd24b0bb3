"""Lets DuckDB compute one node that the row executor lacks, from operands that the row executor supplies.

Such a call takes a few hundred microseconds, but reads no table.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import groupby

import duckdb

from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.engine.transaction.queries import query_value
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.expressions import BoundLiteral, Expr, Let, describe_supplied
from aurora_mysql.sql.bound_tree.operators import BoundArithmetic, BoundCase, BoundCast, ColumnConversion
from aurora_mysql.sql.bound_tree.predicates import (
    And,
    BoundLike,
    Comparison,
    InList,
    JsonComparison,
    Not,
    Or,
    PrefixMatch,
    TolerantComparison,
    TruthTest,
)
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.lower.duckdb.expression import as_number
from aurora_mysql.sql.lower.duckdb.parameters import MISSING_UNITS, ParamSource, bind_sources
from aurora_mysql.sql.lower.duckdb.rules import make_lowering
from aurora_mysql.sql.lower.rows.expansion import RowContext
from aurora_mysql.sql.parse.samples import PackedParams
from aurora_mysql.sql.plan.joins import AccessPlanner
from aurora_mysql.sql.result import Value


@dataclass(frozen=True, slots=True)
class _Query:
    """A query of one value. The sources count the operands from the end of the parameters."""

    sql: str
    sources: Sequence[ParamSource]
    #: The statement can't start again in DuckDB, so the SQL handles all values.
    is_final: bool

    async def __call__(self, run: Run, *operands: Value) -> Value:
        if run.tx is None or (not self.is_final and any(isinstance(one, ZeroDate) for one in operands)):
            raise RestartInDuckDB  # the SQL handles zero dates only if the applier had seen one
        if MISSING_UNITS in self.sources and isinstance(run.params, PackedParams):
            if self.is_final:
                run.params.refuse()
            raise RestartInDuckDB
        values = bind_sources(self.sources, run.ctx, run.tx, [*run.params, *reversed(operands)])
        warning_count = len(run.ctx.warnings)
        try:
            result: Value = await query_value(run.tx, self.sql, values)
        except duckdb.InterruptException:
            raise
        except duckdb.Error as error:
            raise map_duckdb_error(error) from error
        if self.is_final:
            run.ctx.warnings[warning_count:] = [one for one, _ in groupby(run.ctx.warnings[warning_count:])]
        elif len(run.ctx.warnings) > warning_count:
            raise RestartInDuckDB  # DuckDB repeats the warnings of constants
        return result


def lower_single_node(context: RowContext, call: DuckDBCall) -> PythonFunction:
    """Return the function that has DuckDB compute the node of `call` from its arguments."""
    # The operands are counted from the end of the statement's parameters.
    supplied: dict[Expr, Expr] = {one: describe_supplied(-number, one) for number, one in enumerate(call.args, 1)}
    node = replace(_substitute(call.node, supplied), branch_scale=None)
    builder = Builder(context.settings, context.services)
    e = make_lowering(builder, AccessPlanner()).lower(node)
    sql, sources = builder.finish(f"SELECT {as_number(e).sql if e.type.kind == 'bool' else e.sql}")
    return PythonFunction(_Query(sql, sources, context.is_final), may_wait=True)


#: These nodes need nothing but their operands, as do the calls of functions that are not volatile.
_OPERATORS = frozenset((
    Expr, BoundLiteral, BoundCast, BoundArithmetic, BoundCase, ColumnConversion, And, Or, Not, Let, Comparison,
    JsonComparison, TolerantComparison, TruthTest, InList, BoundLike, PrefixMatch,
))  # fmt: skip


@dataclass(slots=True, eq=False, kw_only=True)
class DuckDBCall(Expr):
    """Has DuckDB compute one `node`. The arguments are those of its operands that are not literals."""

    node: Expr


def can_compute_alone(e: Expr) -> bool:
    if isinstance(e, BoundCase | InList) and e.repetition is not None:
        return False
    return bool(e.operation) and (not e.is_volatile if isinstance(e, FunctionCall) else type(e) in _OPERATORS)


def make_duckdb_call(e: Expr) -> DuckDBCall:
    return DuckDBCall(e.type, [one for one in e.operands if not one.is_literal], node=e)


def _substitute(e: Expr, supplied: Mapping[Expr, Expr]) -> Expr:
    """Return a copy of `e` and of its implicit nodes that reads the `supplied` values."""
    return replace(e, args=[supplied.get(arg, arg) if arg.operation else _substitute(arg, supplied) for arg in e.args])
