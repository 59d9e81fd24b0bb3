"""The types of values as numbers, and of the results of arithmetic."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from aurora_mysql.catalog.values.wide_decimal import MAX_WIDE_DIGITS
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.operations import ArithmeticOperation
from aurora_mysql.sql.type_rules.typed import Typed
from aurora_mysql.sql.type_rules.types import SqlType

_DIGITS_PER_WORD = 9


def quotient_digits(scale1: int, scale2: int, increment: int) -> int:
    """Return the number of decimals that MySQL computes for a quotient, a multiple of nine.

    `increment` is div_precision_increment: a quotient displays that many more decimals than its dividend.
    """
    padding = -scale1 % _DIGITS_PER_WORD + -scale2 % _DIGITS_PER_WORD  # Each scale is padded to whole words.
    digits = scale1 + scale2 + max(padding, increment)
    return digits + -digits % _DIGITS_PER_WORD


def wide(precision: int, scale: int) -> SqlType:
    """Return a wide type, limited as in MySQL to 30 decimals and 65 digits in total."""
    scale = min(scale, types.MAX_SCALE)
    return SqlType("wide", max(min(precision, MAX_WIDE_DIGITS), scale, 1), scale)


def should_widen(settings: SessionSettings, t: SqlType) -> bool:
    """Return True if the session asks for wide decimals, and a result of type `t` may have been cut to 38 digits."""
    return settings.aurora_wide_decimals and t.kind == "decimal" and t.precision >= types.MAX_DIGITS


def derive_number_type(e: Typed) -> SqlType:
    """Return the type of `e` as a number: exact types are unchanged, strings become DOUBLE and dates YYYYMMDD."""
    t = e.type
    match t.kind:
        case "bool":
            return SqlType("int", precision=1)
        case "string" if t.declared is not None and t.is_enum_or_set:
            return types.INT if t.declared.name == "enum" or len(t.declared.values) < 64 else types.UINT
        case "string" | "json" | "binary":
            return types.UINT if e.is_hex_number else types.DOUBLE
        case "date" | "datetime" | "time":
            return types.decimal(13 if t.kind == "time" else 20, t.scale) if t.scale else types.INT
        case "bit":
            return types.UINT
        case "float":
            return types.computed_double([t])
        case "null":
            return types.INTEGRAL_DOUBLE
    return t.without_zerofill()


def derive_displayed_type(t: SqlType) -> SqlType:
    """Return the type of a quotient without the digits that a client doesn't see. Other types are unchanged."""
    if not t.hides_digits:
        return t
    if t.kind == "wide":
        return wide(t.precision - t.scale + t.decimals, t.decimals)
    # A type of 38 digits may have given up integer digits for the hidden ones.
    digits = t.precision if t.precision == types.MAX_DIGITS else t.precision - t.scale + t.decimals + 1
    return types.decimal(digits, t.decimals)


def widen_type(t: SqlType) -> SqlType:
    """Return the wide type that holds an exact number."""
    if t.hides_digits:
        return types.quotient(t.precision - t.scale, t.scale, t.decimals, is_wide=True)
    return t if t.kind == "wide" else wide(types.decimal_digits(t)[0] + t.decimals, t.decimals)


def _derive_exact_type(x: SqlType, y: SqlType, int_digits: int, combine: Callable[[int, int], int]) -> SqlType:
    """Return the type of a sum, product or remainder. `combine` derives its decimals from those of `x` and `y`."""
    scale, shown = combine(x.scale, y.scale), combine(x.decimals, y.decimals)
    has_wide = "wide" in (x.kind, y.kind)
    if x.hides_digits or y.hides_digits:
        # The result gives up integer digits only if an operand has done so.
        is_too_long = int_digits + scale > types.MAX_DIGITS > max(t.precision for t in (x, y) if t.hides_digits)
        return types.quotient(int_digits, scale, shown, is_wide=has_wide or is_too_long)
    if has_wide or types.must_be_wide(int_digits, scale):
        return wide(int_digits + scale, scale)
    return types.decimal(int_digits + scale, scale)


def derive_arithmetic_type(
    operation: ArithmeticOperation, x: SqlType, y: SqlType, *, is_signed: bool = False
) -> SqlType:
    """Return the type of "add", "sub" or "mul" of two numbers. With `is_signed`, an integer is never unsigned."""
    if "double" in (x.kind, y.kind):
        return types.computed_double([x, y])
    if x.integral and y.integral:
        return types.UINT if "uint" in (x.kind, y.kind) and not is_signed else types.INT
    digits = types.decimal_digits(x)[0], types.decimal_digits(y)[0]
    if operation == "mul":
        return _derive_exact_type(x, y, sum(digits), int.__add__)
    return _derive_exact_type(x, y, max(digits) + 1, max)


def derive_quotient_type(x: SqlType, y: SqlType, increment: int, *, is_factor: bool = False) -> SqlType:
    """Return the type of ``x / y``, which displays `increment` more decimals than `x`.

    `is_factor` marks a quotient that is multiplied, and so keeps all its integer digits for the product.
    """
    if "double" in (x.kind, y.kind):
        return types.computed_double([x, y], increment)
    scale, int_digits = quotient_digits(x.scale, y.scale, increment), types.decimal_digits(x)[0] + y.scale
    is_wide = "wide" in (x.kind, y.kind) or (is_factor and int_digits + scale > types.MAX_DIGITS)
    return types.quotient(int_digits, scale, x.decimals + increment, is_wide=is_wide)


def derive_integer_quotient_type(x: SqlType, y: SqlType) -> SqlType:
    is_unsigned = any(t.kind == "uint" or (t.declared is not None and t.declared.unsigned) for t in (x, y))
    return types.UINT if is_unsigned else types.INT


def derive_remainder_type(x: SqlType, y: SqlType) -> SqlType:
    if "double" in (x.kind, y.kind):
        return types.computed_double([x, y])
    if x.integral and y.integral:
        return types.UINT if x.kind == "uint" else types.INT
    return _derive_exact_type(x, y, max(types.decimal_digits(x)[0], types.decimal_digits(y)[0]), max)


def derive_negated_type(t: SqlType) -> SqlType:
    if t.kind in ("decimal", "wide"):
        return t.without_declaration()
    if t.kind == "double":
        return types.computed_double([t])
    return types.INT if t.kind == "uint" else SqlType("int", precision=t.precision)


def unify_types(settings: SessionSettings, branches: list[SqlType]) -> SqlType:
    """Return the common type of `branches`, which is wide if :func:`should_widen` applies."""
    t = types.unify(branches)
    if not should_widen(settings, t):
        return t
    int_digits = max(types.decimal_digits(one)[0] for one in branches if one.kind != "null")
    return widen_type(replace(t, precision=int_digits + t.scale)) if int_digits + t.scale > types.MAX_DIGITS else t


def derive_bits_type(operands: Sequence[Typed]) -> SqlType:
    """Return the type of a bit operation, which works on bytes if all its operands are binary strings."""
    is_binary = any(e.is_binary_string for e in operands) and all(e.type.kind in ("binary", "null") for e in operands)
    return types.BINARY if is_binary else types.UINT
