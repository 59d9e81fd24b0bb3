"""Compile CAST and CONVERT for the row evaluator. Values that may raise a warning fall back to DuckDB."""

from __future__ import annotations

from decimal import ROUND_HALF_UP, Decimal
from typing import Any

from sqlglot import exp

from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.sql.expressions import types
from aurora_mysql.sql.expressions.types import SqlType
from aurora_mysql.sql.functions.compiled import (
    EXACT,
    CompiledExpr,
    Compiler,
    FallbackToDuckDB,
    UnsupportedExpression,
    limit_length,
    map_value,
    parse_exact_decimal,
    require_valid_date,
    to_number,
    to_string,
)
from aurora_mysql.sql.udf.json import json_normal

_STRING_TYPES = ("CHAR", "VARCHAR", "TEXT")
_SIGNED, _UNSIGNED = range(-(2**63), 2**63), range(2**64)


def compile_cast(compiler: Compiler, node: exp.Cast) -> CompiledExpr:
    target = node.args["to"]
    kind = target.this.value if isinstance(target.this, exp.DataType.Type) else str(target.this)
    sizes = [int(size.name) for size in target.expressions]
    part = compiler.compile(node.this)
    if kind == "JSON" and part.t.kind in ("json", "string"):
        if part.t.kind == "json":
            return part
        compiler.require_fallback()
        return map_value(limit_length(part), types.JSON, json_normal)
    if isinstance(node.this, exp.Literal) or part.t.display_scale is not None:
        raise UnsupportedExpression
    if part.t.declared is not None and part.t.declared.name in ("enum", "set") and kind not in _STRING_TYPES:
        raise UnsupportedExpression  # A member converts to its number.
    if kind in ("BIGINT", "INT"):
        return _integer(compiler, part, types.INT, _SIGNED)
    if kind in ("UBIGINT", "UINT"):
        return _integer(compiler, part, types.UINT, _UNSIGNED)
    if kind == "DECIMAL":
        return _decimal(compiler, part, *(sizes or [10]))
    if kind in _STRING_TYPES and not sizes and target.args.get("kind") is None:
        text = to_string(part)
        return map_value(text, SqlType("string", collation=compiler.connection_collation), str)
    if kind == "DATE" and part.t.kind in ("date", "datetime"):
        compiler.require_fallback()
        return map_value(
            part, types.DATE, lambda value: value.date() if part.t.kind == "datetime" else require_valid_date(value)
        )
    raise UnsupportedExpression


def compile_typed_literal(compiler: Compiler, node: exp.Expression, kind: ColumnType) -> CompiledExpr:
    """Compile a literal that is converted to the column type `kind`."""
    t = types.from_column_type(kind)
    if not isinstance(node, exp.Literal) or t.kind == "wide":
        raise UnsupportedExpression
    convert = converter(Column("", kind), strict=False)
    return map_value(compiler.compile(node), t, lambda value: convert(value, 1, _ignore_warning))


def _ignore_warning(level: str, errno: int, message: str) -> None:
    """Drop a warning. The value already had its type, so only an ENUM's empty string can cause one."""


def _integer(compiler: Compiler, part: CompiledExpr, t: SqlType, fitting: range) -> CompiledExpr:
    if part.t.kind not in ("bool", "int", "uint", "decimal", "string", "json"):
        raise UnsupportedExpression
    compiler.require_fallback()

    def integer(value: Any) -> int:
        number = int(parse_exact_decimal(value)) if isinstance(value, str) and "." not in value else value
        if isinstance(number, Decimal):
            number = int(number.to_integral_value(ROUND_HALF_UP))
        if not isinstance(number, int) or number not in fitting:
            raise FallbackToDuckDB
        return int(number)

    return map_value(part, t, integer)


def _decimal(compiler: Compiler, part: CompiledExpr, precision: int, scale: int = 0) -> CompiledExpr:
    if precision > types.MAX_DIGITS or scale > precision:
        raise UnsupportedExpression
    if part.t.kind not in ("string", "json"):
        part = to_number(part)
        if part.t.kind == "double":
            raise UnsupportedExpression
    compiler.require_fallback()
    unit, limit = Decimal(1).scaleb(-scale), Decimal(10) ** (precision - scale)

    def decimal(value: Any) -> Decimal:
        number = parse_exact_decimal(value) if isinstance(value, str) else Decimal(value)
        number = EXACT.plus(number.quantize(unit, ROUND_HALF_UP, EXACT))
        if abs(number) >= limit:
            raise FallbackToDuckDB
        return number

    return map_value(part, types.decimal(precision, scale), decimal)
