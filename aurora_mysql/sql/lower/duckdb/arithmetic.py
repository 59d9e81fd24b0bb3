"""Arithmetic operators on translated expressions, with MySQL's result types."""

from __future__ import annotations

from dataclasses import replace
from decimal import Decimal

from aurora_mysql.sql.lower.duckdb import wide_decimals
from aurora_mysql.sql.lower.duckdb.builder import Builder
from aurora_mysql.sql.lower.duckdb.expression import WARN, TypedSql, as_double, as_number, as_string
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType


def arithmetic(op: str, a: TypedSql, c: TypedSql, *, signed: bool = False) -> TypedSql:
    """Translate +, - or *. With `signed`, the result is signed even for unsigned integers."""
    x, y = as_number(a), as_number(c)
    if "double" in (x.type.kind, y.type.kind):
        return TypedSql(f"({as_double(x)} {op} {as_double(y)})", types.computed_double([x.type, y.type]))
    if wide_decimals.is_wide(x, y):
        return wide_decimals.arithmetic(op, x, y)
    if x.type.integral and y.type.integral:
        if "uint" in (x.type.kind, y.type.kind):
            wide = f"(CAST({x.sql} AS HUGEINT) {op} CAST({y.sql} AS HUGEINT))"
            if signed:
                return TypedSql(f"CAST({wide} AS BIGINT)", types.INT)
            return TypedSql(f"CAST({wide} AS UBIGINT)", types.UINT)
        return TypedSql(f"({x.sql} {op} {y.sql})", types.INT)
    (int_digits1, scale1), (int_digits2, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    display_scale = None
    if x.type.display_scale is not None or y.type.display_scale is not None:
        first, second = x.type.decimals, y.type.decimals
        display_scale = first + second if op == "*" else max(first, second)
        digits = (
            int_digits1 + int_digits2 + scale1 + scale2
            if op == "*"
            else max(int_digits1, int_digits2) + 1 + max(scale1, scale2)
        )
        if digits > types.MAX_DIGITS:
            # The digits beyond the display scale don't fit in 128 bits.
            int_digits = int_digits1 + int_digits2 if op == "*" else max(int_digits1, int_digits2) + 1
            return TypedSql(
                wide_decimals.arithmetic(op, x, y).sql, wide_decimals.wide(int_digits + display_scale, display_scale)
            )
    if op == "*":
        if types.must_be_wide(int_digits1 + int_digits2, scale1 + scale2):
            return wide_decimals.arithmetic(op, x, y)
        t = types.decimal(int_digits1 + int_digits2 + scale1 + scale2, scale1 + scale2)
        if int_digits1 + int_digits2 + scale1 + scale2 > types.MAX_DIGITS:
            return TypedSql(_wide_product(x, y, t), t, narrow_sql=_narrow(op, x, y, t))
    else:
        scale = max(scale1, scale2)
        if types.must_be_wide(max(int_digits1, int_digits2) + 1, scale):
            return wide_decimals.arithmetic(op, x, y)
        t = types.decimal(max(int_digits1, int_digits2) + 1 + scale, scale)
    left, right = (_as_decimal_sql(e) for e in (x, y))
    narrow = max(int_digits1 + scale1, int_digits2 + scale2) <= _NARROW_DIGITS
    if t.precision > _NARROW_DIGITS and narrow:
        # DuckDB computes two 64-bit decimals in 64 bits.
        left = f"CAST({left} AS DECIMAL({t.precision},{scale1}))"
    result = f"CAST({left} {op} {right} AS {types.duckdb_type(t)})"
    return TypedSql(result, replace(t, display_scale=display_scale), narrow_sql=_narrow(op, x, y, t))


#: DuckDB stores decimals of up to this many digits as 64-bit integers.
_NARROW_DIGITS = 18
#: The largest scale of a 64-bit result that leaves enough integer digits.
_NARROW_SCALE = 12


def _narrow(op: str, x: TypedSql, y: TypedSql, t: SqlType) -> str:
    """Return `TypedSql.narrow_sql` for ``x op y`` of type `t`, or '' if there is none.

    With 64-bit operands DuckDB computes in 64 bits, and skips overflow checks where column statistics allow.
    """
    left, right = narrow_operand(x), narrow_operand(y)
    (_, scale1), (_, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    scale = scale1 + scale2 if op == "*" else max(scale1, scale2)
    if t.precision <= _NARROW_DIGITS or not (left and right) or scale != t.scale or scale > _NARROW_SCALE:
        return ""
    return f"({left} {op} {right})"


def narrow_operand(e: TypedSql) -> str:
    """Return the exact number `e` as a decimal of at most 18 digits, or '' if that is impossible."""
    if e.narrow_sql:
        return e.narrow_sql
    if e.type.kind == "decimal":
        return e.sql if e.type.precision <= _NARROW_DIGITS and e.type.display_scale is None else ""
    if not e.type.integral:
        return ""
    return f"CAST({as_number(e).sql} AS DECIMAL({min(types.decimal_digits(e.type)[0], _NARROW_DIGITS)},0))"


def narrow_branches(items: list[TypedSql], t: SqlType) -> list[str]:
    """Return the 64-bit forms of CASE branches of the common type `t`, or [] if impossible or not worthwhile."""
    if (
        t.kind != "decimal"
        or t.display_scale is not None
        or t.scale > _NARROW_SCALE
        or not any(e.narrow_sql for e in items)
    ):
        return []
    null = "CAST(NULL AS VARCHAR)"
    sides = [null if e.type.kind == "null" else narrow_operand(e) for e in items]
    return [f"CAST({side} AS DECIMAL({_NARROW_DIGITS},{t.scale}))" for side in sides] if all(sides) else []


def _wide_product(x: TypedSql, y: TypedSql, t: SqlType) -> str:
    """Multiply decimals whose types have more than 38 digits together.

    Values rarely use all digits, so those that fit are multiplied in 128 bits and only the rest by a UDF.
    """
    (int_digits1, scale1), (int_digits2, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    slow = f"CAST(my_decimal_product({as_string(x)}, {as_string(y)}) AS {types.duckdb_type(t)})"
    free_digits = types.MAX_DIGITS - scale1 - scale2
    first = min(int_digits1, max(free_digits - int_digits2, free_digits // 2))
    second = min(int_digits2, free_digits - first)
    if first < 1 or second < 1 or t.scale != scale1 + scale2:
        return slow
    sides = []
    for e, int_digits, used_digits, scale in ((x, int_digits1, first, scale1), (y, int_digits2, second, scale2)):
        sides.append(
            _as_decimal_sql(e)
            if used_digits == int_digits
            else f"TRY_CAST({e.sql} AS DECIMAL({used_digits + scale},{scale}))"
        )
    left, right = sides
    if max(first + scale1, second + scale2) <= _NARROW_DIGITS:
        left = f"CAST({left} AS DECIMAL({_NARROW_DIGITS + 1},{scale1}))"
    return f"COALESCE(CAST({left} * {right} AS {types.duckdb_type(t)}), {slow})"


def _as_decimal_sql(e: TypedSql) -> str:
    if e.type.kind == "decimal":
        return e.sql
    int_digits, scale = types.decimal_digits(e.type)
    return f"CAST({e.sql} AS DECIMAL({int_digits + scale},{scale}))"


#: Operands whose SQL is longer than this are not repeated to test for a zero divisor, so they give no warning.
_MAX_DIVISOR_LENGTH = 4000


def _with_zero_warning(builder: Builder, quotient: str, dividend: TypedSql, divisor: TypedSql, t: SqlType) -> TypedSql:
    """Add warning 1365 to `quotient`, which is NULL for a zero divisor, if the session's sql_mode requires it."""
    if divisor.is_literal and divisor.param_index is None and Decimal(str(divisor.value)):
        return TypedSql(quotient, t)
    if SqlMode.ERROR_FOR_DIVISION_BY_ZERO not in builder.plan_ctx.settings.sql_mode or (
        len(divisor.sql) + len(dividend.sql) > _MAX_DIVISOR_LENGTH
    ):
        return TypedSql(quotient, t)
    # A NULL dividend makes the second argument NULL: no warning then.
    checked = f"{as_double(divisor)} + 0 * {as_double(dividend)}"
    none = f"CAST(my_div0({WARN}, {checked}) AS {types.duckdb_type(t)})"
    return TypedSql(f"CASE WHEN {divisor.sql} = 0 THEN {none} ELSE {quotient} END", t)


def divide(builder: Builder, a: TypedSql, c: TypedSql, *, is_factor: bool = False) -> TypedSql:
    """Translate `/`. Exact numbers give a DECIMAL with more decimals, and division by zero gives NULL.

    `is_factor` marks a quotient that is multiplied, which brings the digits beyond its display scale into view.
    """
    increment = builder.plan_ctx.settings.div_precision_increment
    x, y = as_number(a), as_number(c)
    quotient = f"{as_double(x)} / NULLIF({as_double(y)}, 0)"
    if "double" in (x.type.kind, y.type.kind):
        return _with_zero_warning(builder, f"({quotient})", x, y, types.computed_double([x.type, y.type], increment))
    (int_digits1, scale1), (_, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    computed_scale = quotient_digits(scale1, scale2, increment)
    int_digits = int_digits1 + scale2
    if wide_decimals.is_wide(x, y) or (is_factor and int_digits + computed_scale > types.MAX_DIGITS):
        result = wide_decimals.quotient(x, y, computed_scale, increment)
        return _with_zero_warning(builder, result.sql, x, y, result.type)
    display_scale = min((x.type.decimals if x.type.kind == "decimal" else scale1) + increment, 30)
    t = replace(types.decimal(int_digits + computed_scale, computed_scale), display_scale=display_scale)
    if int_digits + computed_scale > types.MAX_DIGITS or computed_scale < display_scale:
        # Keep the display scale and give up integer digits, which a type such as SUM's rarely uses in full.
        t = SqlType("decimal", min(int_digits + display_scale, types.MAX_DIGITS), display_scale)
    exact = _exact_quotient(x, y, t)
    if exact is not None:
        return _with_zero_warning(builder, exact, x, y, t)
    # The operands are too wide for 128 bits or too long to repeat, and a DOUBLE would lose digits.
    wide = f"my_decimal_quotient({_digits(x)}, {_digits(y)}, {t.scale}, {t.display_scale is None})"
    return _with_zero_warning(builder, f"CAST({wide} AS {types.duckdb_type(t)})", x, y, t)


_DIGITS_PER_WORD = 9


def quotient_digits(scale1: int, scale2: int, increment: int) -> int:
    """Return the number of decimals that MySQL computes for a quotient, a multiple of nine.

    `increment` is div_precision_increment: a quotient displays that many more decimals than its dividend.
    """
    words1, words2 = (
        -(-scale1 // _DIGITS_PER_WORD) * _DIGITS_PER_WORD,
        -(-scale2 // _DIGITS_PER_WORD) * _DIGITS_PER_WORD,
    )
    more = max(0, increment - (words1 - scale1 + words2 - scale2))
    return -(-(words1 + words2 + more) // _DIGITS_PER_WORD) * _DIGITS_PER_WORD


def _digits(e: TypedSql) -> str:
    """Convert an exact number to a string with all of its digits."""
    return f"CAST({e.sql} AS VARCHAR)"


#: Operands whose SQL is longer than this are divided by a UDF, because the native form repeats them.
_MAX_NATIVE_DIVISION_LENGTH = 300


def _exact_quotient(x: TypedSql, y: TypedSql, t: SqlType) -> str | None:
    """Return x / y at the scale of `t` in 128-bit integer arithmetic, or None if that could overflow.

    The result is truncated if it has digits beyond the display scale, otherwise rounded half away from zero.
    """
    (int_digits1, scale1), (int_digits2, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    shift = scale2 + t.scale - scale1
    if (
        shift < 0
        or max(int_digits1 + scale1 + shift, int_digits2 + scale2) > 36
        or len(x.sql) + len(y.sql) > _MAX_NATIVE_DIVISION_LENGTH
    ):
        return None
    if any(
        scale and int_digits + 2 * scale >= types.MAX_DIGITS
        for int_digits, scale in ((int_digits1, scale1), (int_digits2, scale2))
    ):
        # Scaling them to integers would overflow.
        return None
    n = f"({_scaled_integer(x, scale1)} * CAST({10**shift} AS HUGEINT))"
    d = _scaled_integer(y, scale2)
    if t.display_scale is None:
        rounded = f"((2 * abs({n}) + abs({d})) // (2 * abs(NULLIF({d}, 0))))"
        quotient = f"(CAST(sign({n}) AS HUGEINT) * CAST(sign({d}) AS HUGEINT) * {rounded})"
    else:
        quotient = _in_64_bits(x, y, shift, f"({n} // NULLIF({d}, 0))")
    if not t.scale:  # div_precision_increment is 0
        return f"CAST({quotient} AS {types.duckdb_type(t)})"
    unit = f"CAST('0.{'0' * (t.scale - 1)}1' AS DECIMAL({t.scale},{t.scale}))"
    duckdb_type = types.duckdb_type(t)
    if t.precision + t.scale <= types.MAX_DIGITS:
        # More than 18 digits, so that DuckDB multiplies in 128 bits.
        digits = min(max(t.precision, _NARROW_DIGITS + 1), types.MAX_DIGITS - t.scale)
        return f"CAST(CAST({quotient} AS DECIMAL({digits},0)) * {unit} AS {duckdb_type})"
    if 2 * t.scale > types.MAX_DIGITS:
        return None
    power = f"CAST({10**t.scale} AS HUGEINT)"
    int_digits = f"CAST({quotient} // {power} AS DECIMAL({types.MAX_DIGITS - t.scale},0))"
    return f"CAST({int_digits} + CAST({quotient} % {power} AS DECIMAL({t.scale},0)) * {unit} AS {duckdb_type})"


def _in_64_bits(x: TypedSql, y: TypedSql, shift: int, wide: str) -> str:
    """Return ``x * 10**shift // y`` on the unscaled integers of two decimals.

    Rows whose dividend fits use 64 bits, which is twenty times faster. The others use `wide`.
    """
    dividend, divisor = _narrow_integer(x), _narrow_integer(y)
    if not dividend or not divisor or shift > _NARROW_DIGITS:
        return wide
    narrow = f"({dividend} * {10**shift}) // NULLIF({divisor}, 0)"
    int_digits, scale = types.decimal_digits(x.type)
    if int_digits + scale + shift <= _NARROW_DIGITS:
        return f"({narrow})"
    limit = (2**63 - 1) // 10**shift
    return f"(CASE WHEN {dividend} BETWEEN {-limit} AND {limit} THEN {narrow} ELSE {wide} END)"


def _narrow_integer(e: TypedSql) -> str:
    """Return the unscaled integer of a decimal as BIGINT, or '' if DuckDB can't compute it in 64 bits."""
    int_digits, scale = types.decimal_digits(e.type)
    if e.type.kind == "uint" or int_digits + 2 * scale + 1 > _NARROW_DIGITS:
        return f"CAST({e.sql} AS BIGINT)" if e.type.kind == "int" else ""
    scaled = f"{e.sql} * CAST({10**scale} AS DECIMAL({scale + 1},0))" if scale else e.sql
    return f"CAST({scaled} AS BIGINT)"


def _scaled_integer(e: TypedSql, scale: int) -> str:
    if not scale:
        return f"CAST({e.sql} AS HUGEINT)"
    digits = min(max(types.decimal_digits(e.type)[0] + scale, _NARROW_DIGITS + 1), types.MAX_DIGITS - scale - 1)
    return f"CAST(CAST({e.sql} AS DECIMAL({digits},{scale})) * CAST({10**scale} AS DECIMAL({scale + 1},0)) AS HUGEINT)"


def integer_divide(builder: Builder, a: TypedSql, c: TypedSql) -> TypedSql:
    """Translate DIV: integer division, or exact decimal division truncated to an integer."""
    x, y = as_number(a), as_number(c)
    is_unsigned = any(
        e.type.kind == "uint" or (e.type.declared is not None and e.type.declared.unsigned) for e in (x, y)
    )
    t = types.UINT if is_unsigned else types.INT
    duckdb_type = types.duckdb_type(t)
    if x.type.integral and y.type.integral:
        if t.kind == "uint" or "int" not in (x.type.kind, y.type.kind):
            wide = f"CAST({x.sql} AS HUGEINT) // NULLIF(CAST({y.sql} AS HUGEINT), 0)"
            return _with_zero_warning(builder, f"CAST({wide} AS {duckdb_type})", x, y, t)
        return _with_zero_warning(builder, f"({x.sql} // NULLIF({y.sql}, 0))", x, y, t)
    if "double" in (x.type.kind, y.type.kind) or wide_decimals.is_wide(x, y):
        return _with_zero_warning(
            builder, f"CAST(my_quotient({as_string(x)}, {as_string(y)}) AS {duckdb_type})", x, y, t
        )
    (_, scale1), (_, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    scale = max(scale1, scale2)
    if max(types.decimal_digits(x.type)[0], types.decimal_digits(y.type)[0]) + 2 * scale >= types.MAX_DIGITS:
        return _with_zero_warning(
            builder, f"CAST(my_quotient({as_string(x)}, {as_string(y)}) AS {duckdb_type})", x, y, t
        )
    n, d = _scaled_integer(x, scale), _scaled_integer(y, scale)
    return _with_zero_warning(builder, f"CAST({n} // NULLIF({d}, 0) AS {duckdb_type})", x, y, t)


def modulo(builder: Builder, a: TypedSql, c: TypedSql) -> TypedSql:
    x, y = as_number(a), as_number(c)
    if "double" in (x.type.kind, y.type.kind):
        return _with_zero_warning(
            builder, f"({as_double(x)} % NULLIF({as_double(y)}, 0))", x, y, types.computed_double([x.type, y.type])
        )
    if wide_decimals.is_wide(x, y):
        wide = wide_decimals.remainder(x, y)
        return _with_zero_warning(builder, wide.sql, x, y, wide.type)
    if x.type.integral and y.type.integral:
        t = types.UINT if x.type.kind == "uint" else types.INT
        duckdb_type = types.duckdb_type(t)
        if x.type.kind == y.type.kind:
            return _with_zero_warning(builder, f"({x.sql} % NULLIF({y.sql}, 0))", x, y, t)
        return _with_zero_warning(
            builder, f"CAST(CAST({x.sql} AS HUGEINT) % NULLIF(CAST({y.sql} AS HUGEINT), 0) AS {duckdb_type})", x, y, t
        )
    (int_digits1, scale1), (int_digits2, scale2) = types.decimal_digits(x.type), types.decimal_digits(y.type)
    scale = max(scale1, scale2)
    if types.must_be_wide(max(int_digits1, int_digits2), scale):
        wide = wide_decimals.remainder(x, y)
        return _with_zero_warning(builder, wide.sql, x, y, wide.type)
    t = types.decimal(max(int_digits1, int_digits2) + scale, scale)
    if x.type.display_scale is not None or y.type.display_scale is not None:
        t = replace(t, display_scale=max(x.type.decimals, y.type.decimals))
    left, right = _as_decimal_sql(x), _as_decimal_sql(y)
    if max(int_digits1, int_digits2) + scale > types.MAX_DIGITS:
        # DuckDB would compute with DOUBLEs. The casts fail instead if a value doesn't fit.
        left, right = (f"CAST({side} AS {types.duckdb_type(t)})" for side in (left, right))
    return _with_zero_warning(builder, f"CAST({left} % NULLIF({right}, 0) AS {types.duckdb_type(t)})", x, y, t)


def negate(e: TypedSql) -> TypedSql:
    n = as_number(e)
    if e.type.kind == "null":
        return n
    if n.type.kind == "uint":
        return TypedSql(f"CAST(-CAST({n.sql} AS HUGEINT) AS BIGINT)", types.INT)
    if n.type.kind in ("decimal", "wide"):
        return TypedSql(f"(-{n.sql})", n.type.without_declaration())
    return TypedSql(
        f"(-{n.sql})",
        types.computed_double([n.type]) if n.type.kind == "double" else SqlType("int", precision=n.type.precision),
    )
