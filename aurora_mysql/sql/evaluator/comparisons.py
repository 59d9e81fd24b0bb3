"""Compile comparisons, IN and LIKE for the row evaluator."""

from __future__ import annotations

import operator
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.collations.keys import collation_key
from aurora_mysql.catalog.collations.sort_keys import text_sort_key
from aurora_mysql.errors import ERRORS, MySQLError
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.members import try_make_numbering
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.expressions.parameters import TemporalLiteral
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
    parse_exact_double,
    parse_exact_integer,
    share_value,
    to_bytes,
    to_datetime,
)
from aurora_mysql.sql.functions.parameters import JSON_VALUE
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.udf.json import json_compare

COMPARISONS: dict[type[exp.Expression], Callable[[Any, Any], bool]] = {
    exp.EQ: operator.eq,
    exp.NEQ: operator.ne,
    exp.LT: operator.lt,
    exp.LTE: operator.le,
    exp.GT: operator.gt,
    exp.GTE: operator.ge,
}
#: Compare a column with a parameter in a single call. Most conditions have this form.
_COLUMN_WITH_PARAMETER: dict[type[exp.Expression], Callable[[int, int], RowFunction]] = {
    exp.EQ: lambda at, i: (
        lambda row, params, ctx: None if (x := row[at]) is None or (y := params[i]) is None else int(x == y)
    ),
    exp.NEQ: lambda at, i: (
        lambda row, params, ctx: None if (x := row[at]) is None or (y := params[i]) is None else int(x != y)
    ),
    exp.LT: lambda at, i: (
        lambda row, params, ctx: None if (x := row[at]) is None or (y := params[i]) is None else int(x < y)
    ),
    exp.LTE: lambda at, i: (
        lambda row, params, ctx: None if (x := row[at]) is None or (y := params[i]) is None else int(x <= y)
    ),
    exp.GT: lambda at, i: (
        lambda row, params, ctx: None if (x := row[at]) is None or (y := params[i]) is None else int(x > y)
    ),
    exp.GTE: lambda at, i: (
        lambda row, params, ctx: None if (x := row[at]) is None or (y := params[i]) is None else int(x >= y)
    ),
}
_NUMBERS = frozenset(("bool", "int", "uint", "decimal", "double"))


def compile_comparison(
    compiler: Compiler, kind: type[Any], a: CompiledExpr, b: CompiledExpr, *, is_listed: bool = False
) -> CompiledExpr:
    """Compile a comparison, whose value is 1, 0 or NULL. `is_listed` within IN, BETWEEN and CASE."""
    if (a.t.is_year and b.literal) or (b.t.is_year and a.literal):
        raise UnsupportedExpression  # The literal 98 would mean 1998.
    if kind is exp.NullSafeEQ:
        return _null_safe_equal(compiler, a, b)
    if "null" in (a.t.kind, b.t.kind):
        return CompiledExpr(types.BOOL, lambda row, params, ctx: None, constant=True)
    compare = COMPARISONS[kind]
    left, right = _comparable(compiler, a, b, ordered=kind not in (exp.EQ, exp.NEQ), is_listed=is_listed)
    if left.column is not None and right.index is not None:
        return CompiledExpr(types.BOOL, _COLUMN_WITH_PARAMETER[kind](left.column, right.index))
    return map_values((left, right), types.BOOL, lambda x, y: int(compare(x, y)))


def compile_json_comparison(
    compiler: Compiler, compare: Callable[[Any, Any], bool], a: CompiledExpr, b: CompiledExpr
) -> CompiledExpr:
    """Compile a comparison in which one side is JSON. The other side is converted to JSON."""
    compiler.require_fallback()
    sides = [JSON_VALUE.to_value(compiler, limit_length(part)) for part in (a, b)]
    return map_values(sides, types.BOOL, lambda x, y: int(compare(json_compare(x, y), 0)))


def _null_safe_equal(compiler: Compiler, a: CompiledExpr, b: CompiledExpr) -> CompiledExpr:
    if "null" not in (a.t.kind, b.t.kind):
        a, b = _comparable(compiler, a, b, ordered=False)
    left, right = a.run, b.run
    return CompiledExpr(
        types.BOOL,
        lambda row, params, ctx: int(left(row, params, ctx) == right(row, params, ctx)),
        constant=a.constant and b.constant,
    )


def _comparable(
    compiler: Compiler, a: CompiledExpr, b: CompiledExpr, *, ordered: bool, is_listed: bool = False
) -> tuple[CompiledExpr, CompiledExpr]:
    """Convert both operands to values that compare in Python as they do in MySQL."""
    a, b = _number_member(a, b), _number_member(b, a)
    kinds = {a.t.kind, b.t.kind}
    if kinds & types.TEMPORAL:
        return as_temporal_operand(compiler, a, b, is_listed), as_temporal_operand(compiler, b, a, is_listed)
    if kinds <= _NUMBERS:
        if any(part.t.display_scale is not None for part in (a, b)):
            raise UnsupportedExpression
        if "double" in kinds:
            if kinds & {"int", "uint"} and any(part.t.kind == "double" and part.constant for part in (a, b)):
                raise UnsupportedExpression  # MySQL may convert the constant, and compare large integers exactly.
            return map_value(a, types.DOUBLE, float), map_value(b, types.DOUBLE, float)
        return a, b
    for text, number in ((a, b), (b, a)):
        if text.t.kind == "string" and text.literal and number.t.kind in _NUMBERS:
            if number.t.kind == "double":
                raise UnsupportedExpression
            compiler.require_fallback()
            read = map_value(text, types.INT, parse_exact_integer)
            return (read, number) if text is a else (number, read)
    if "string" in kinds and kinds & _NUMBERS:
        # A computed string and a number compare as doubles.
        compiler.require_fallback()
        x, y = (
            map_value(part, types.DOUBLE, parse_exact_double if part.t.kind == "string" else float) for part in (a, b)
        )
        return x, y
    if kinds == {"string"}:
        return _collation_keys(compiler, a, b, ordered=ordered)
    if kinds == {"binary"}:
        return a, b
    if kinds == {"binary", "string"}:
        for text in (a, b):
            if text.t.kind == "string" and not text.literal:
                raise UnsupportedExpression
        return _as_bytes(compiler, a), _as_bytes(compiler, b)
    raise UnsupportedExpression


def _number_member(part: CompiledExpr, other: CompiledExpr) -> CompiledExpr:
    """Replace an ENUM or SET value with its number if `other` is a number."""
    if other.t.kind not in _NUMBERS or (number_of := try_make_numbering(part.t)) is None:
        return part
    return map_value(part, types.UINT, number_of)


def _as_bytes(compiler: Compiler, part: CompiledExpr) -> CompiledExpr:
    if part.t.kind == "binary":
        return part
    return map_value(part, types.BINARY, to_bytes)


def _collation_keys(
    compiler: Compiler, a: CompiledExpr, b: CompiledExpr, *, ordered: bool
) -> tuple[CompiledExpr, CompiledExpr]:
    if a.t.conflict or b.t.conflict:
        raise UnsupportedExpression
    collation = common_collation((a, b)) or compiler.connection_collation
    if ordered and any(part.t.declared is not None and part.t.declared.name in ("enum", "set") for part in (a, b)):
        raise UnsupportedExpression
    key = partial(text_sort_key if ordered else collation_key, collation=collation)
    return map_value(a, types.STRING, key), map_value(b, types.STRING, key)


def as_temporal_operand(compiler: Compiler, part: CompiledExpr, other: CompiledExpr, is_listed: bool) -> CompiledExpr:
    """Convert `part` for a comparison of dates, datetimes or times with `other`. Raises UnsupportedExpression."""
    kind = part.t.kind
    if kind == "string" and part.literal:
        literal = TemporalLiteral(other.t.kind, compiler.date_rules, compiler.plan_ctx.settings.tzinfo, is_listed)
        read = partial(_read_temporal_literal, literal, compiler.no_fallback, part.run)
        return CompiledExpr(other.t.without_declaration(), read, constant=part.constant)
    if kind == "time":
        if other.t.kind != "time" and not other.literal:
            raise UnsupportedExpression
        return part
    if kind not in ("date", "datetime") or other.t.kind == "time":
        raise UnsupportedExpression
    return map_value(part, types.datetime(6), to_datetime) if kind == "date" else part


def _read_temporal_literal(
    literal: TemporalLiteral,
    no_fallback: bool,
    source: RowFunction,
    row: Row,
    params: Sequence[Value],
    ctx: SessionContext,
) -> Value:
    text = source(row, params, ctx)
    if text is None:
        return None
    try:
        value = literal.parse(text)
    except MySQLError:
        if not no_fallback:
            raise FallbackToDuckDB from None  # A fast path can't warn.
        # Only writes compile without a fallback.
        if ctx.settings.strict:
            raise MySQLError(1292, ERRORS[1292][0], literal.warning_for(text)) from None
        ctx.warn("Warning", 1292, literal.warning_for(text))
        value = literal.convert(text)
    return to_datetime(value) if literal.kind == "date" else value


def compile_in(compiler: Compiler, part: CompiledExpr, items: Sequence[CompiledExpr]) -> CompiledExpr:
    if (
        part.t.kind in ("int", "uint")
        and not part.t.is_year
        and all(item.literal and item.t.kind == "int" for item in items)
    ):
        runs = [item.run for item in items]
        value_set = CompiledExpr(
            types.INT, lambda row, params, ctx: frozenset([run((), params, ctx) for run in runs]), constant=True
        )
        return map_values((part, value_set), types.BOOL, lambda value, values: int(value in values))

    def among(value: CompiledExpr) -> CompiledExpr:
        tests = [compile_comparison(compiler, exp.EQ, value, item, is_listed=len(items) > 1).run for item in items]

        def any_of(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
            result: Value = 0
            for test in tests:
                is_equal = test(row, params, ctx)
                if is_equal:
                    return 1
                if is_equal is None:
                    result = None
            return result

        def any_of_all(row: Row, params: Sequence[Value], ctx: SessionContext) -> Value:
            results = [test(row, params, ctx) for test in tests]
            return 1 if 1 in results else None if None in results else 0

        # An invalid date is reported even if an earlier item matches.
        run = any_of_all if value.t.kind in types.TEMPORAL else any_of
        return CompiledExpr(types.BOOL, run, constant=value.constant and all(item.constant for item in items))

    return share_value(part, items, among)
