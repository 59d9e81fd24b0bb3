"""Spells the conditions for which the row executor has no instruction, such as LIKE and IN with a subquery."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.core.programs import opcodes
from aurora_mysql.core.programs.operands import ComparisonOperator
from aurora_mysql.sql.bound_tree.calls import PythonCall
from aurora_mysql.sql.bound_tree.expressions import Constant, Expr, make_constant, share
from aurora_mysql.sql.bound_tree.operators import Case, Coalesce
from aurora_mysql.sql.bound_tree.predicates import (
    And,
    BoundLike,
    Comparison,
    JsonComparison,
    Not,
    Or,
    PatternPrefix,
    PrefixMatch,
    TolerantComparison,
    TruthTest,
    is_null,
    negate,
)
from aurora_mysql.sql.bound_tree.subqueries import Exists, InQuery, QueryComparison, RowItem, Scalar
from aurora_mysql.sql.lower.rows.expansion import RowContext, expands
from aurora_mysql.sql.lower.rows.nodes import NoOperationError, call, require
from aurora_mysql.sql.lower.rows.operations.conversions import (
    drop_branch_text,
    to_bytes,
    to_double,
    to_json,
    to_text,
    udf,
)
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.collations import is_ci
from aurora_mysql.sql.type_rules.comparisons import PLAIN_ESCAPES, has_prefix_keys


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


@expands(BoundLike, PrefixMatch)
def _make_like(_: RowContext, e: BoundLike) -> Expr:
    subject, pattern = e.args[:2]
    if e.escape is None or "bit" in (subject.type.kind, pattern.type.kind):
        raise NoOperationError
    if not e.match_collation:
        result = call(types.BOOL, opcodes.String.like(False), subject, pattern)
    elif "binary" in (subject.type.kind, pattern.type.kind):
        result = _match_bytes(to_bytes(subject), to_bytes(pattern), e.escape)
    else:
        result = _match_text(to_text(subject), to_text(pattern), e.escape, e.match_collation)
    return negate(result) if e.is_negated else result


def _match_text(text: Expr, pattern: Expr, escape: str, collation: str) -> Expr:
    if escape in PLAIN_ESCAPES:
        pattern = _use_backslash(pattern, escape)
        escape = "\\"
    fallback = udf("my_like_in", escape, collation)
    if escape != "\\" or not has_prefix_keys(collation):
        return PythonCall(types.BOOL, (text, pattern), function=fallback)
    return call(types.BOOL, opcodes.String.like(is_ci(collation)), text, pattern, fallback=fallback)


def _use_backslash(pattern: Expr, escape: str | None) -> Expr:
    return pattern if escape == "\\" else call(pattern.type, opcodes.String.LIKE_ESCAPE, pattern, make_constant(escape))


def _match_bytes(data: Expr, pattern: Expr, escape: str) -> Expr:
    fallback = udf("my_like_bytes", escape)
    if escape != "\\":
        return PythonCall(types.BOOL, (data, pattern), function=fallback)
    return call(types.BOOL, opcodes.String.LIKE_BYTES, data, pattern, fallback=fallback)


@expands(PatternPrefix)
def _make_prefix(_: RowContext, e: PatternPrefix) -> Expr:
    pattern = (to_bytes if e.type.kind == "binary" else to_text)(e.args[0])
    return call(e.type, opcodes.String.LIKE_PREFIX, _use_backslash(pattern, e.escape))
