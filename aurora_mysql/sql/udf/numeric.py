"""UDFs that parse, format and divide numbers as MySQL does, and the generator of RAND(seed)."""

from __future__ import annotations

import math
import re
import string
import sys
from collections.abc import Iterable, Sequence
from decimal import ROUND_DOWN, ROUND_HALF_UP, Decimal, localcontext

from aurora_mysql.catalog.values.text_format import format_double, format_fitted, format_fixed
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.udf.diagnostics import conversion_warning, warn_session, warn_truncated
from aurora_mysql.sql.udf.registry import udf

_LEADING_NUMBER = re.compile(r"\s*([+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?)", re.ASCII)
_LEADING_INTEGER = re.compile(r"\s*([+-]?\d+)", re.ASCII)
#: More digits than any integer type has. The limit also avoids Python's own limit on parsing integers.
_MAX_DIGITS = 30
_TOO_LARGE = 10**30


def leading_number(text: str) -> tuple[float, bool]:
    """Return the number that `text` starts with (0 if none), and whether it is all of `text`."""
    match = _LEADING_NUMBER.match(text)
    if match is None:
        return 0.0, not text.strip(string.whitespace)
    value = float(match.group(1))
    if math.isinf(value):
        return math.copysign(sys.float_info.max, value), False
    return value, not text[match.end() :].strip(string.whitespace)


@udf("my_num", ["VARCHAR", "BIGINT"], "DOUBLE")
def string_number(text: str, warn: int) -> float:
    """Convert a string in numeric context."""
    value, is_complete = leading_number(text)
    if not is_complete:
        warn_truncated(warn, "DOUBLE", text[:128])
    return value


#: No DECIMAL has a digit this far from its point.
_MAX_EXPONENT = 100


def _has_huge_exponent(number: str) -> bool:
    """Return True if the exponent is too long for Python's Decimal. MySQL reads such a number as 0."""
    return len(number.lower().partition("e")[2].lstrip("+-0")) > 17


def _parse_decimal(number: str) -> Decimal:
    """Parse `number`, clamped to the magnitudes that matter for a DECIMAL: '1e999999999' has a gigabyte of digits."""
    value = Decimal(0) if _has_huge_exponent(number) else Decimal(number)
    if value.adjusted() > _MAX_EXPONENT and value:
        return Decimal(1).scaleb(_MAX_EXPONENT).copy_sign(value)
    return value if value and value.adjusted() >= -_MAX_EXPONENT else Decimal(0)


def leading_number_text(text: str) -> str:
    """Return the decimal number that `text` starts with, or '0'."""
    match = _LEADING_NUMBER.match(text)
    return format(_parse_decimal(match.group(1)), "f") if match else "0"


@udf("my_dec", ["VARCHAR", "BIGINT", "BIGINT", "BIGINT"], "VARCHAR")
def leading_decimal(text: str, precision: int, scale: int, warn: int) -> str:
    """Evaluate CAST(string AS DECIMAL(p,s)): round half up, clamp to the range, and return the digits."""
    match = _LEADING_NUMBER.match(text)
    value = _parse_decimal(match.group(1)) if match else Decimal(0)
    if match is None or text[match.end() :].strip(string.whitespace) or _has_huge_exponent(match.group(1)):
        warn_truncated(warn, "DECIMAL", text[:128])
    with localcontext(prec=120):
        limit = Decimal(10) ** (precision - scale) - Decimal(1).scaleb(-scale)
        if abs(value) > limit:
            message = f"Out of range value for column 'CAST({text[:64]})' at row 1"
            conversion_warning(warn, ER.WARN_DATA_OUT_OF_RANGE, message)
        value = max(-limit, min(limit, value))
        return format(value.quantize(Decimal(1).scaleb(-scale), ROUND_HALF_UP), "f")


def parse_clamped_integer(numeral: str) -> int:
    """Parse digits with an optional sign. A number far beyond all integer types becomes a shorter one that still is."""
    digits = numeral.lstrip("+-").lstrip("0")
    value = int(digits or "0") if len(digits) <= _MAX_DIGITS else _TOO_LARGE
    return -value if numeral.startswith("-") else value


def _integer_prefix(text: str, warn: int) -> tuple[int, bool]:
    """Return the integer that `text` starts with, and whether it is all of `text` and fits 64 bits. Warn if not."""
    match = _LEADING_INTEGER.match(text)
    value = parse_clamped_integer(match[1]) if match else 0
    is_whole = match is not None and not text[match.end() :].strip(string.whitespace)
    is_exact = is_whole and -(2**63) <= value < 2**64
    if not is_exact:
        warn_truncated(warn, "INTEGER", text[:128])
    return value, is_exact


@udf("my_int", ["VARCHAR", "BIGINT"], "BIGINT")
def leading_integer(text: str, warn: int) -> int:
    """Evaluate CAST(string AS SIGNED): the integer prefix, clamped."""
    value, is_exact = _integer_prefix(text, warn)
    if is_exact and value >= 2**63:
        message = "Cast to signed converted positive out-of-range integer to its negative complement"
        warn_session(warn, ER.UNKNOWN_ERROR, message)
    if value > 2**63 - 1:
        # A larger number keeps its 64 bits: CAST('18446744073709551615' AS SIGNED) is -1.
        value = min(value, 2**64 - 1) - 2**64
    return max(value, -(2**63))


@udf("my_uint", ["VARCHAR", "BIGINT"], "UBIGINT")
def leading_unsigned(text: str, warn: int) -> int:
    """Evaluate CAST(string AS UNSIGNED): the integer prefix, in two's complement if it is negative."""
    value, is_exact = _integer_prefix(text, warn)
    if is_exact and value < 0:
        warn_session(warn, ER.UNKNOWN_ERROR, "Cast to unsigned converted negative integer to its positive complement")
    return min(value, 2**64 - 1) if value >= 0 else max(value, -(2**63)) + 2**64


@udf("my_bits", ["VARCHAR", "BIGINT"], "UBIGINT")
def string_bits(text: str, warn: int) -> int:
    """Convert a string for a bit operation: its integer prefix as 64 bits."""
    value = _integer_prefix(text, warn)[0]
    return min(value, 2**64 - 1) if value >= 0 else max(value, -(2**63)) + 2**64


@udf("my_dstr", ["DOUBLE"], "VARCHAR")
def double_text(value: float, width: int = 331) -> str:
    """Format a DOUBLE as MySQL does: the shortest digits that round-trip, without a trailing '.0'.

    An integer from 1e15 has an exponent, as has a number that would otherwise be longer than `width`.
    """
    if not math.isfinite(value):
        raise mysql_error(ER.DATA_OUT_OF_RANGE, "DOUBLE", "expression")
    text = format_double(value) if value else "0"
    return text if len(text) <= width else f"{Decimal(repr(value)).normalize():e}".replace("+", "")


@udf("my_quotient", ["VARCHAR", "VARCHAR"], "VARCHAR")
def quotient(dividend: str, divisor: str) -> str | None:
    """Evaluate DIV of decimals."""
    if not Decimal(divisor):
        return None
    with localcontext(prec=800):
        return str(int(Decimal(dividend) / Decimal(divisor)))


@udf("my_decimal_quotient", ["VARCHAR", "VARCHAR", "BIGINT", "BOOLEAN"], "VARCHAR")
def decimal_quotient(dividend: str, divisor: str, scale: int, rounded: bool) -> str | None:
    """Divide decimals to `scale` digits, rounding half away from zero or truncating."""
    if not Decimal(divisor):
        return None
    with localcontext(prec=200, rounding=ROUND_HALF_UP if rounded else ROUND_DOWN):
        return format((Decimal(dividend) / Decimal(divisor)).quantize(Decimal(1).scaleb(-scale)), "f")


@udf("my_decimal_product", ["VARCHAR", "VARCHAR"], "VARCHAR")
def decimal_product(first: str, second: str) -> str:
    """Multiply decimals whose product doesn't fit 128 bits."""
    with localcontext(prec=200):
        return format(Decimal(first) * Decimal(second), "f")


@udf("my_short_dstr", ["DOUBLE"], "VARCHAR")
def short_double_text(value: float) -> str:
    """Format a DOUBLE for a string column that has the display width of a DOUBLE."""
    return double_text(value, 23)


udf("my_fitted_dstr", ["DOUBLE", "BIGINT"], "VARCHAR")(format_fitted)
udf("my_fixed", ["DOUBLE", "BIGINT"], "VARCHAR")(format_fixed)


@udf("my_fstr", ["FLOAT"], "VARCHAR")
def my_fstr(value: float) -> str:
    """Format a FLOAT, which has six significant digits."""
    return double_text(float(f"{value:.6g}"))


_RANDOM_LIMIT = 0x3FFFFFFF
#: The state of MySQL's generator: its two seeds, and a 1 through which a step adds a constant.
_State = tuple[int, ...]
#: A step multiplies this matrix by the state.
_ONE_STEP: Sequence[_State] = ((3, 1, 0), (3, 2, 33), (0, 0, 1))
#: For each seed, the last row and the generator's state there.
_random_states: dict[int, tuple[int, _State]] = {}
_MAX_STATES = 1000


def _multiply(matrix: Iterable[_State], vector: _State) -> _State:
    x, y, z = vector
    return tuple([(a * x + b * y + c * z) % _RANDOM_LIMIT for a, b, c in matrix])


def _advance(state: _State, count: int) -> _State:
    """Return the state after `count` steps, by repeated squaring."""
    power = _ONE_STEP
    while count:
        if count & 1:
            state = _multiply(power, state)
        power = [_multiply(zip(*power, strict=True), row) for row in power]
        count >>= 1
    return state


@udf("my_rand_seed", ["BIGINT", "BIGINT"], "DOUBLE")
def rand_seed(seed: int, row: int) -> float:
    """Return the value of RAND(seed) for the 0-based `row`, with MySQL's generator."""
    seed &= 0xFFFFFFFF
    last = _random_states.get(seed)
    if last is not None and last[0] == row - 1:
        state = _multiply(_ONE_STEP, last[1])
    else:
        state = _advance(((seed * 0x10001 + 55555555) & 0xFFFFFFFF, (seed * 0x10000001) & 0xFFFFFFFF, 1), row + 1)
    if len(_random_states) >= _MAX_STATES:
        _random_states.clear()
    _random_states[seed] = row, state
    return state[0] / _RANDOM_LIMIT
