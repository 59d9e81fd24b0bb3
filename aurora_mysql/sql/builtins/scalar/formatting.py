"""Functions that format numbers as strings."""

from __future__ import annotations

import string
from collections.abc import Sequence
from decimal import ROUND_HALF_UP, Decimal, localcontext

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.bound_tree.calls import FunctionCall
from aurora_mysql.sql.bound_tree.conversions import (
    Conversion,
    make_integer,
    make_plain_number,
    make_stored_text,
    make_text,
)
from aurora_mysql.sql.bound_tree.expressions import Expr, find_passed_value, make_constant, share
from aurora_mysql.sql.bound_tree.operators import Case, Coalesce
from aurora_mysql.sql.bound_tree.predicates import is_null
from aurora_mysql.sql.context.settings import SessionSettings
from aurora_mysql.sql.functions.definitions import call_udf, defines
from aurora_mysql.sql.functions.parameters import DOUBLE, INT, STRING, WARNINGS
from aurora_mysql.sql.functions.registry import builtin, string_like
from aurora_mysql.sql.lower.duckdb.calls import lowers_call
from aurora_mysql.sql.lower.duckdb.expression import as_unsigned
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable
from aurora_mysql.sql.udf.diagnostics import conversion_warning, warn_truncated
from aurora_mysql.sql.udf.locales import DEFAULT_LOCALE, find_locale, get_locale
from aurora_mysql.sql.udf.registry import udf
from aurora_mysql.sql.udf.size_guard import is_too_long

_DIGITS = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ"


@builtin("conv", args=(STRING, INT, INT), returns=types.STRING, max_length=65, refuses_geometry=True)
def conv(numeral: str, from_base: int, to_base: int) -> str | None:
    """Convert between bases, in 64 bits. A negative base makes its number signed."""
    source, target = abs(from_base), abs(to_base)
    if not numeral or not 2 <= source <= 36 or not 2 <= target <= 36:
        return None
    numeral = numeral.strip(string.whitespace).upper()
    significant = numeral.lstrip("+-").lstrip("0")[:65]  # In every base, 65 digits exceed 64 bits.
    rest = significant.lstrip(_DIGITS[:source])
    value = int(significant.removesuffix(rest) or "0", source)
    is_negative = numeral.startswith("-")
    if from_base < 0:
        value = min(value, 2**63 - (not is_negative))
    elif value >= 2**64:
        value = 0 if is_negative else 2**64 - 1
    if is_negative:
        value = -value % 2**64
    sign = digits = ""
    if to_base < 0 and value >= 2**63:
        value, sign = 2**64 - value, "-"
    while value:
        value, digit = divmod(value, target)
        digits = _DIGITS[digit] + digits
    return sign + (digits or "0")


def _is_bits(e: Expr) -> bool:
    return e.type.kind == "bit" or (e.type.kind == "binary" and not e.is_binary_string)


@udf("my_literal_digits", ["BLOB", "BIGINT"], "VARCHAR")
def _read_literal(data: bytes, warn: int) -> str:
    """Return the decimal digits of a hexadecimal literal. One that exceeds 64 bits gives 0 and a warning."""
    if (number := int.from_bytes(data)) < 2**64:
        return str(number)
    warn_truncated(warn, "BINARY", f"x'{data[:64].hex()}'"[:128])
    return "0"


def _make_numeral(e: Expr) -> Expr:
    """Return the text of a value. A BIT value or a hexadecimal literal gives its decimal digits."""
    if (literal := find_passed_value(e)).is_hex_number:
        e = literal
    elif literal.type.kind == "binary" and not literal.is_binary_string:
        return call_udf(types.STRING, "my_literal_digits", literal, warns=True)
    return make_text(make_plain_number(e) if _is_bits(e) else e)


@defines("conv")
def _define_conv(_: SessionSettings, e: FunctionCall) -> Expr:
    source, target = map(make_integer, e.args[1:])
    if _is_bits(e.args[0]):
        # Bits have no digits to read, so the first base only has to be valid.
        is_invalid = is_null(call_udf(e.type, "my_conv", "0", source, 10))
        source = Case(types.INT, (is_invalid, make_constant(None), make_constant(10)))
    return call_udf(e.type, "my_conv", _make_numeral(e.args[0]), source, target)


builtin("bin", args=(STRING,), returns=types.STRING, max_length=65)
builtin("oct", args=(STRING,), returns=types.STRING, max_length=65)
lowers_call("bin")(lambda call: f"bin({as_unsigned(call.args[0])})" if call.args[0].type.integral else None)


@defines("bin", "oct")
def _define_fixed_base(_: SessionSettings, e: FunctionCall) -> Expr:
    return call_udf(e.type, "my_conv", _make_numeral(e.args[0]), 10, 2 if e.operation == "bin" else 8)


@builtin(
    "format",
    args=(STRING, INT, STRING),
    returns=types.STRING,
    nullable=Nullable.IN_STRICT_MODE,
    refuses_geometry=True,
    max_length=lambda args: args.chars[0] + args.chars[0] // 3 + 32,
    is_keyword=True,
)
def format_(numeral: str, decimals: int, locale: str = "en_US") -> str:
    with localcontext(prec=400):
        value = Decimal(numeral).quantize(Decimal(1).scaleb(-max(0, min(decimals, 30))), ROUND_HALF_UP)
    return (find_locale(locale) or get_locale(DEFAULT_LOCALE)).format_number(f"{value or value.copy_abs():f}")


@defines("format")
def _define_format(_: SessionSettings, e: FunctionCall) -> Expr:
    number = make_plain_number(e.args[0])
    decimals = make_integer(e.args[1])
    if number.type.kind == "double":  # It is rounded half to even first: 0.25 becomes 0.2.
        places = Conversion(types.INT, (decimals,), target="count")
        number = call_udf(types.DOUBLE, "my_round_double", number, places, True)
    locale: Expr = make_constant(DEFAULT_LOCALE)
    if len(e.args) > 2:
        name = Coalesce(types.STRING, (make_text(e.args[2]), make_constant("NULL")))
        locale = call_udf(types.STRING, "my_known_locale", name, warns=True)
    return share([decimals], call_udf(e.type, "my_format", make_stored_text(number), decimals, locale))


@udf("my_known_locale", ["VARCHAR", "BIGINT"], "VARCHAR")
def known_locale(name: str, session: int) -> str:
    """Return `name` if it is a locale, and otherwise the default locale with a warning."""
    if find_locale(name) is not None:
        return name
    conversion_warning(session, ER.UNKNOWN_LOCALE, mysql_error(ER.UNKNOWN_LOCALE, name).message)
    return DEFAULT_LOCALE


@builtin(
    "export_set",
    args=(INT, STRING, STRING, STRING, INT),
    implicit=(WARNINGS,),
    returns=string_like(slice(1, 2)),
    joins=slice(1, 4),
    bytewise=slice(1, 4),
    max_length=lambda args: 64 * max(args.chars[1:3]) + 63 * (args.chars[3] if len(args.chars) > 3 else 1),
    nullable=Nullable.IN_STRICT_MODE,
    combines=slice(1, 4),
)
def export_set(bits: int, on: str, off: str, separator: str = ",", count: int = 64, warn: int = 0) -> str | None:
    count = min(max(count, 0), 64)
    if is_too_long("export_set", count * (max(len(on), len(off)) + len(separator)), warn):
        return None
    return separator.join(on if bits >> bit & 1 else off for bit in range(count))


_BYTE_UNITS = tuple((name, 1024.0**n) for n, name in enumerate(("bytes", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB")))
_TIME_UNITS = (
    ("ps", 1.0), ("ns", 1e3), ("us", 1e6), ("ms", 1e9), ("s", 1e12), ("min", 6e13), ("h", 3.6e15), ("d", 8.64e16),
)  # fmt: skip


def _format_quantity(quantity: float, units: Sequence[tuple[str, float]], width: int) -> str:
    """Format `quantity` in the largest unit that it fills. In the smallest unit it is an integer of `width` digits."""
    name, factor = next((unit for unit in reversed(units) if abs(quantity) >= unit[1]), units[0])
    value = quantity / factor
    if factor == 1:
        return f"{int(value):{width}d} {name}"
    return f"{value:.2e} {name}" if abs(value) >= 100000 else f"{value:.2f} {name}"


@builtin("format_bytes", args=(DOUBLE,), returns=types.STRING, max_length=11)
def format_bytes(size: float) -> str:
    return _format_quantity(size, _BYTE_UNITS, 4)


@builtin("format_pico_time", args=(DOUBLE,), returns=types.STRING, max_length=11)
def format_duration_ps(picoseconds: float) -> str:
    return _format_quantity(picoseconds, _TIME_UNITS, 3)
