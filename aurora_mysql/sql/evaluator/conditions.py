"""Compile predicates, logical operators, IF and CASE for the row evaluator."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.charsets import WIDE_CHARSETS
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.comparisons import (
    COMPARISONS,
    compile_comparison,
    compile_json_comparison,
)
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.functions.compiled import (
    CompiledExpr,
    Compiler,
    FallbackToDuckDB,
    RowFunction,
    UnsupportedExpression,
    common_collation,
    limit_length,
    map_value,
    map_values,
    share_value,
    to_condition,
    to_string,
)
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.udf.like import like_in, matches_exactly


def comparison(compiler: Compiler, node: exp.Binary) -> CompiledExpr:
    if isinstance(node.expression, exp.Any | exp.All):
        raise UnsupportedExpression
    a, b = compiler.compile(node.this), compiler.compile(node.expression)
    kind: type[Any] = type(node)
    compare = COMPARISONS.get(kind)
    if "json" in (a.t.kind, b.t.kind) and compare is not None:
        # Only here: IN and CASE compare JSON with strings differently.
        return compile_json_comparison(compiler, compare, a, b)
    return compile_comparison(compiler, type(node), a, b)


def between(compiler: Compiler, node: exp.Between) -> CompiledExpr:
    value, low, high = compiler.compile_all([node.this, node.args["low"], node.args["high"]])
    operands = (value, low, high)
    if any(part.t.temporal for part in operands) and any(part.t.numeric for part in operands):
        raise UnsupportedExpression  # MySQL may compare all three as numbers.
    if value.t.textual and low.t.numeric != high.t.numeric:
        raise UnsupportedExpression  # One numeric bound makes both comparisons numeric.

    def within(value: CompiledExpr) -> CompiledExpr:
        above_low, below_high = (
            compile_comparison(compiler, exp.GTE, value, low, is_listed=True),
            compile_comparison(compiler, exp.LTE, value, high, is_listed=True),
        )
        return CompiledExpr(
            types.BOOL,
            _logic(False, above_low.run, below_high.run),
            constant=above_low.constant and below_high.constant,
        )

    return share_value(value, (low, high), within)


def negation(compiler: Compiler, node: exp.Not) -> CompiledExpr:
    inner = compiler.compile(node.this)
    to_condition(inner)
    return map_value(inner, types.BOOL, lambda value: int(not value))


def connector(compiler: Compiler, node: exp.Connector) -> CompiledExpr:
    left, right = compiler.compile(node.this), compiler.compile(node.expression)
    run = _logic(isinstance(node, exp.Or), to_condition(left), to_condition(right))
    return CompiledExpr(types.BOOL, run, constant=left.constant and right.constant)


def _logic(decides: bool, left: RowFunction, right: RowFunction) -> RowFunction:
    """Combine two conditions with OR if `decides` is True, else with AND."""

    def run(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
        x = left(row, params, ctx)
        if x is not None and bool(x) == decides:
            return int(decides)
        y = right(row, params, ctx)
        if y is not None and bool(y) == decides:
            return int(decides)
        return None if x is None or y is None else int(not decides)

    return run


def _compile_like(compiler: Compiler, part: CompiledExpr, pattern: CompiledExpr) -> CompiledExpr:
    """Compile LIKE with backslash as the escape character."""
    if pattern.t.kind != "string" or part.t.kind in ("binary", "json"):
        raise UnsupportedExpression
    part = to_string(part)
    collation = common_collation((part, pattern)) or compiler.connection_collation
    if part.t.conflict:
        raise UnsupportedExpression
    if not compiler.no_fallback:
        part, pattern = limit_length(part), limit_length(pattern)
    return map_values((part, pattern), types.BOOL, lambda text, like_: int(like_in(text, like_, "\\", collation)))


def _compile_binary_like(compiler: Compiler, part: CompiledExpr, pattern: CompiledExpr) -> CompiledExpr:
    """Compile LIKE BINARY for ASCII strings, whose characters are their bytes."""
    is_wide = part.t.charset in WIDE_CHARSETS
    if part.t.kind != "string" or part.t.conflict or is_wide or compiler.plan_ctx.has_non_utf8_literals:
        raise UnsupportedExpression
    compiler.require_fallback()

    def matches(text: str, like_: str) -> int:
        if not (text.isascii() and like_.isascii()):
            raise FallbackToDuckDB
        return int(matches_exactly(like_, text))

    return map_values((limit_length(part), limit_length(pattern)), types.BOOL, matches)


def _is_binary_literal(node: exp.Expression) -> bool:
    is_binary = isinstance(node, exp.Cast) and node.to.this == exp.DataType.Type.BINARY and not node.to.expressions
    return is_binary and node.this.is_string


def like(compiler: Compiler, node: exp.Like) -> CompiledExpr:
    part, pattern = compiler.compile(node.this), node.expression
    if _is_binary_literal(pattern):
        match = _compile_binary_like(compiler, part, compiler.compile(pattern.this))
    else:
        match = _compile_like(compiler, part, compiler.compile(pattern))
    return map_value(match, types.BOOL, lambda value: int(not value)) if node.args.get("negate") else match


def if_(compiler: Compiler, node: exp.If) -> CompiledExpr:
    if node.args.get("false") is None:
        raise UnsupportedExpression
    return _first_true(
        compiler, [compiler.compile(node.this)], compiler.compile_all([node.args["true"], node.args["false"]])
    )


def case(compiler: Compiler, node: exp.Case) -> CompiledExpr:
    branches, default = node.args["ifs"], node.args.get("default")
    tests = compiler.compile_all([branch.this for branch in branches])
    if node.this is not None:
        subject, results = compiler.compile(node.this), _results(compiler, branches, default)
        return share_value(
            subject,
            (*tests, *results),
            lambda value: _first_true(
                compiler, [compile_comparison(compiler, exp.EQ, value, test, is_listed=True) for test in tests], results
            ),
        )
    return _first_true(compiler, tests, _results(compiler, branches, default))


def _results(
    compiler: Compiler, branches: Sequence[exp.Expression], default: exp.Expression | None
) -> list[CompiledExpr]:
    results = compiler.compile_all([branch.args["true"] for branch in branches])
    return [*results, compiler.compile(exp.Null()) if default is None else compiler.compile(default)]


def _first_true(compiler: Compiler, tests: Sequence[CompiledExpr], results: Sequence[CompiledExpr]) -> CompiledExpr:
    """Return the result of the first test that is true, or else the last result."""
    compiled, t = compiler.in_common_type(results)
    branches = [(to_condition(test), result.run) for test, result in zip(tests, compiled, strict=False)]
    otherwise = compiled[-1].run

    def run(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
        for test, result in branches:
            if test(row, params, ctx):
                return result(row, params, ctx)
        return otherwise(row, params, ctx)

    return CompiledExpr(t, run, constant=all(part.constant for part in (*tests, *results)))
