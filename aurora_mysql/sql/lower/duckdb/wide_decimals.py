"""Arithmetic on decimals of more than 38 digits (type kind "wide"), held as BIGNUMs in units of 10^-30."""

from __future__ import annotations

from collections.abc import Callable
from decimal import Decimal

from aurora_mysql.catalog.values.wide_decimal import MAX_WIDE_DIGITS, SCALE, to_bignum
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_exact_string, as_number
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType


def wide(precision: int, scale: int) -> SqlType:
    """Return a wide type, limited as in MySQL to 30 decimals and 65 digits in total."""
    scale = min(scale, SCALE)
    return SqlType("wide", max(min(precision, MAX_WIDE_DIGITS), scale, 1), scale)


def literal(raw: str) -> TypedSql:
    """Translate a numeric literal with more digits than DuckDB's DECIMAL has."""
    int_part, _, fraction = raw.partition(".")
    fraction = fraction[:SCALE]
    value = Decimal(f"{int_part or '0'}.{fraction}" if fraction else int_part)
    t = wide(len(int_part.lstrip("0")) + len(fraction), len(fraction))
    return TypedSql(f"CAST('{to_bignum(value)}' AS BIGNUM)", t, value=raw)


def as_wide(e: TypedSql) -> str:
    """Convert an exact number to BIGNUM."""
    n = as_number(e)
    if n.type.kind == "wide":
        return n.sql
    if n.type.kind in ("double", "float"):
        return f"my_wide({as_exact_string(n)})"
    scale = n.type.scale if n.type.kind == "decimal" else 0
    digits = f"CAST({n.sql} AS VARCHAR)"
    if scale:
        digits = f"replace({digits}, '.', '')"
    return f"CAST({digits} || '{'0' * (SCALE - scale)}' AS BIGNUM)"


def widen(e: TypedSql) -> TypedSql:
    int_digits, _ = types.decimal_digits(e.type)
    scale = e.type.decimals if e.type.kind == "decimal" else 0
    return e if e.type.kind == "wide" else TypedSql(as_wide(e), wide(int_digits + scale, scale))


def should_widen(settings: SessionSettings, t: SqlType) -> bool:
    """Return True if the session asks for wide decimals, and a result of type `t` may have been cut to 38 digits."""
    return settings.aurora_wide_decimals and t.kind == "decimal" and t.precision >= types.MAX_DIGITS


def operate(
    settings: SessionSettings, operator: Callable[[TypedSql, TypedSql], TypedSql], a: TypedSql, c: TypedSql
) -> TypedSql:
    """Apply an arithmetic operator, with wide operands if :func:`should_widen` applies to its result."""
    result = operator(a, c)
    return operator(widen(as_number(a)), c) if should_widen(settings, result.type) else result


def unify(settings: SessionSettings, branches: list[SqlType]) -> SqlType:
    """Return the common type of `branches`, which is wide if :func:`should_widen` applies."""
    t = types.unify(branches)
    if not should_widen(settings, t):
        return t
    int_digits = max(types.decimal_digits(one)[0] for one in branches if one.kind != "null")
    return wide(int_digits + t.decimals, t.decimals) if int_digits + t.decimals > types.MAX_DIGITS else t


def is_wide(*operands: TypedSql) -> bool:
    return any(e.type.kind == "wide" for e in operands)


def arithmetic(op: str, x: TypedSql, y: TypedSql) -> TypedSql:
    """Translate +, - or * on exact numbers with a wide result."""
    (int_digits1, scale1), (int_digits2, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    # A quotient's digits beyond its display scale are used in the computation but not displayed.
    display1, display2 = (e.type.decimals if e.type.kind == "decimal" else s for e, s in ((x, scale1), (y, scale2)))
    if op == "*":
        digits = min(scale1 + scale2, SCALE)
        t = wide(int_digits1 + int_digits2 + display1 + display2, display1 + display2)
        return TypedSql(
            f"my_wide_product({as_wide(x)}, {as_wide(y)}, {digits})", t, fitted_sql=_fitted_product(x, y, t)
        )
    scale = max(display1, display2)
    return TypedSql(f"({as_wide(x)} {op} {as_wide(y)})", wide(max(int_digits1, int_digits2) + 1 + scale, scale))


#: The fewest integer digits that the longer factor must keep in a 38-digit product.
_MIN_INTEGER_DIGITS = 16


def _fitted_product(x: TypedSql, y: TypedSql, t: SqlType) -> str:
    """Return `TypedSql.fitted_sql` for ``x * y`` of type `t`, or '' if realistic values would overflow it.

    The longer factor is cast to the digits that the shorter one leaves out of 38.
    """
    sides = [(sum(types.decimal_digits(e.type)), types.decimal_digits(e.type)[1], e) for e in (x, y)]
    if is_wide(x, y) or sum(scale for _, scale, _ in sides) != t.scale:
        return ""
    (short, _, shorter), (_, scale, longer) = sorted(sides, key=lambda side: side[0])
    rest = types.MAX_DIGITS - short
    if rest - scale < _MIN_INTEGER_DIGITS:
        return ""
    return f"(CAST({shorter.sql} AS {_decimal_type(shorter)}) * CAST({longer.sql} AS DECIMAL({rest},{scale})))"


def _decimal_type(e: TypedSql) -> str:
    int_digits, scale = types.decimal_digits(e.type)
    return f"DECIMAL({int_digits + scale},{scale})"


def quotient(x: TypedSql, y: TypedSql, digits: int, increment: int) -> TypedSql:
    """Return x / y computed with `digits` decimals. The display scale is that of `x` plus `increment`."""
    (int_digits1, scale1), (_, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    scale = min((x.type.decimals if x.type.kind == "decimal" else scale1) + increment, SCALE)
    t = wide(int_digits1 + scale2 + scale, scale)
    return TypedSql(f"my_wide_quotient({as_wide(x)}, {as_wide(y)}, {min(max(digits, scale), SCALE)})", t)


def remainder(x: TypedSql, y: TypedSql) -> TypedSql:
    (int_digits1, scale1), (int_digits2, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    scale = max(scale1, scale2)
    return TypedSql(
        f"my_wide_remainder({as_wide(x)}, {as_wide(y)})", wide(max(int_digits1, int_digits2) + scale, scale)
    )


def average(n: TypedSql, distinct: str, over: str, increment: int) -> TypedSql:
    """Translate AVG, which adds `increment` decimals. `over` is the window clause, if any."""
    n = widen(n)
    t = wide(n.type.precision + increment, n.type.scale + increment)
    count = f"CAST(CAST(count({distinct}{n.sql}){over} AS VARCHAR) || '{'0' * SCALE}' AS BIGNUM)"
    return TypedSql(f"my_wide_quotient(sum({distinct}{n.sql}){over}, {count}, {t.scale})", t)


def round_wide(n: TypedSql, places: str, how: str, scale: int) -> TypedSql:
    """Translate ROUND and related functions. `places` is DuckDB SQL, and `scale` is the result's display scale."""
    int_digits = n.type.precision - n.type.scale + 1
    return TypedSql(f"my_wide_round({n.sql}, {places}, '{how}')", wide(int_digits + scale, scale))
