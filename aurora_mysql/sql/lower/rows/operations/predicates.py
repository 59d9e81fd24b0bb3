"""Spells the conditions for which the row executor has no instruction."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.operands import ComparisonOperator
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, make_constant, share
from aurora_mysql.sql.bound_tree.operators import Case, Coalesce
from aurora_mysql.sql.bound_tree.predicates import (
    And,
    Comparison,
    JsonComparison,
    Not,
    Or,
    TolerantComparison,
    TruthTest,
    is_null,
    negate,
)
from aurora_mysql.sql.bound_tree.subqueries import Exists, InQuery, QueryComparison, RowItem, Scalar
from aurora_mysql.sql.lower.rows.expansion import RowContext, expands
from aurora_mysql.sql.lower.rows.nodes import call, require
from aurora_mysql.sql.lower.rows.operations.conversions import drop_branch_text, to_double, to_json, udf
from aurora_mysql.sql.type_rules import types


def _compare_with_zero(operator: ComparisonOperator, order: Expr, operands: Sequence[Expr]) -> Expr:
    """Compare two operands by `order`, which has the sign of their difference."""
    test = Comparison(types.BOOL, (order, make_constant(0)), operator=operator)
    if operator != "<=>":
        return test
    return share(operands, Or(types.BOOL, (test, And(types.BOOL, tuple(map(is_null, operands))))))


def _subtract_within(a: Expr, c: Expr, tolerance: float) -> Expr:
    """Return a difference, or 0 if it is below `tolerance`."""
    difference = call(types.DOUBLE, opcodes.Arithmetic.subtract("signed"), to_double(a), to_double(c))
    distance = call(types.DOUBLE, opcodes.Arithmetic.abs("signed"), difference)
    is_near = Comparison(types.BOOL, (distance, Constant(types.DOUBLE, value=tolerance)), operator="<")
    return share([difference], Case(types.DOUBLE, (is_near, make_constant(0), difference)))


expands(Not)(lambda _, e: call(types.BOOL, opcodes.Logic.NOT, *e.args))


expands("xor")(lambda _, e: call(types.BOOL, opcodes.Logic.XOR, *e.args))


expands(RowItem)(lambda _, e: Scalar(e.type, query=e.item))


@expands(JsonComparison)
def _compare_json(_: RowContext, e: JsonComparison) -> Expr:
    sides = [to_json(drop_branch_text(side)) for side in e.args]
    order = call(types.INT, opcodes.Json.COMPARE, *sides, fallback=udf("my_json_compare"))
    return _compare_with_zero(e.operator, order, e.args)


@expands(TolerantComparison)
def _compare_within(_: RowContext, e: TolerantComparison) -> Expr:
    return _compare_with_zero(e.operator, _subtract_within(e.args[0], e.args[1], float(e.tolerance)), e.args)


@expands(TruthTest)
def _test_truth(_: RowContext, e: TruthTest) -> Expr:
    return Comparison(types.BOOL, (negate(e.args[0]), make_constant(int(not e.expected))), operator="<=>")


@expands(QueryComparison, InQuery)
def _compare_with_query(_: RowContext, e: QueryComparison) -> Expr:
    t = types.BOOL
    require(e.searches)
    if e.operation == "with_row":
        # A query without rows counts as a row of NULLs.
        empty = And(t, list(map(is_null, e.args))) if e.operator == "<=>" else make_constant(None)
        return Coalesce(t, (Scalar(t, query=e.searches[0]), empty))
    result: Expr
    result, *unknowns = (Exists(t, query=search) for search in e.searches)
    if unknowns:
        is_unknown = Case(t, (is_null(e.args[0]), *unknowns)) if unknowns[1:] else unknowns[0]
        result = Case(t, (result, make_constant(1), is_unknown, make_constant(None), make_constant(0)))
    result = share(e.args, result)
    return negate(result) if e.operation == "all" else result
