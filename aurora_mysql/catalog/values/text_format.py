"""Formats numbers, temporal values and key entries as MySQL does."""

from __future__ import annotations

import datetime as dt
import math
from collections.abc import Sequence
from decimal import Decimal


def format_double(value: float) -> str:
    """Format a DOUBLE with the fewest digits, using an exponent for integers from 1e15 up, and below 1e-15."""
    return format_digits(repr(value)) if math.isfinite(value) else str(value)


def format_digits(text: str) -> str:
    """Reformat Python's text of a finite float, with or without an exponent, by MySQL's my_gcvt rules."""
    sign = ""
    if text.startswith("-"):
        sign, text = "-", text[1:]
    mantissa, _, exponent_text = text.partition("e")
    integer_part, _, fraction = mantissa.partition(".")
    digits = integer_part + fraction
    point = len(integer_part) + int(exponent_text or 0)
    stripped = digits.lstrip("0")
    point -= len(digits) - len(stripped)
    digits = stripped.rstrip("0")
    if not digits:
        return sign + "0"
    if point < -14 or point >= max(16, len(digits)):
        body = digits[0] + ("." + digits[1:] if len(digits) > 1 else "")
        return f"{sign}{body}e{point - 1}"
    if point <= 0:
        return f"{sign}0.{'0' * -point}{digits}"
    if point >= len(digits):
        return sign + digits + "0" * (point - len(digits))
    return f"{sign}{digits[:point]}.{digits[point:]}"


def format_fitted(value: float, chars: int) -> str:
    """Format a DOUBLE with as many digits as fit into `chars` characters, or with all of them if none does."""
    text = format_double(value)
    if len(text) <= chars:
        return text
    for decimals in reversed(range(16)):
        rounded = Decimal(f"{value:.{decimals}e}").normalize()
        scientific = f"{rounded:e}".replace("+", "")
        # Once digits must go, MySQL spends no room on more than two leading zeros.
        for form in (scientific,) if rounded.adjusted() < -3 else (format_double(float(rounded)), scientific):
            if len(form) <= chars:
                return form
    return text


def format_fixed(value: float, decimals: int) -> str:
    """Format a DOUBLE with fixed decimals. The digits beyond the significant ones are zeros."""
    if math.isfinite(value) and int((shortest := Decimal(repr(value))).as_tuple().exponent) >= -decimals:
        return f"{shortest:.{decimals}f}"
    return f"{value:.{decimals}f}"


def format_decimal(value: Decimal) -> str:
    return format(value, "f")


def format_datetime(value: dt.datetime, scale: int | None = None) -> str:
    """Format as ``YYYY-MM-DD hh:mm:ss`` with `scale` fractional digits. None prints six unless all are zero."""
    text = f"{value.year:04d}-{value.month:02d}-{value.day:02d} {value.hour:02d}:{value.minute:02d}:{value.second:02d}"
    return text if scale == 0 else text + _fraction(value.microsecond, scale)


def format_time(value: dt.timedelta, scale: int | None = None) -> str:
    """Format as ``[-]hh:mm:ss`` with `scale` fractional digits. None prints six unless all are zero."""
    micros = (value.days * 86_400 + value.seconds) * 1_000_000 + value.microseconds
    sign = "-" if micros < 0 else ""
    seconds, micros = divmod(abs(micros), 1_000_000)
    minutes, second = divmod(seconds, 60)
    hour, minute = divmod(minutes, 60)
    return f"{sign}{hour:02d}:{minute:02d}:{second:02d}" + _fraction(micros, scale)


def _fraction(micros: int, scale: int | None) -> str:
    if scale is None:
        return f".{micros:06d}" if micros else ""
    return "." + f"{micros:06d}"[:scale] if scale else ""


def to_text(value: object) -> str:
    """Convert a non-NULL value to a string as MySQL does. Bytes are decoded as UTF-8, or else as latin1."""
    if type(value) is str:
        return value
    kind = type(value)
    if kind is bool:
        return "1" if value else "0"
    if kind is int:
        return str(value)
    if isinstance(value, float):
        return format_double(value)
    if isinstance(value, Decimal):
        return format_decimal(value)
    if isinstance(value, dt.datetime):
        return format_datetime(value)
    if isinstance(value, dt.date):
        return f"{value.year:04d}-{value.month:02d}-{value.day:02d}"
    if isinstance(value, dt.timedelta):
        return format_time(value)
    if isinstance(value, dt.time):
        return format_time(dt.timedelta(hours=value.hour, minutes=value.minute, seconds=value.second,
                                        microseconds=value.microsecond))  # fmt: skip
    if isinstance(value, bytes | bytearray | memoryview):
        raw = bytes(value)
        try:
            return raw.decode()
        except UnicodeDecodeError:
            return raw.decode("latin1")
    return str(value)


def render_key(values: Sequence[object]) -> str:
    """Format a key for error 1062: its values joined by '-', at most 64 characters."""
    parts = []
    for value in values:
        if value is None:
            parts.append("NULL")
        elif isinstance(value, bytes | bytearray | memoryview):
            parts.append("".join(chr(b) if 32 <= b < 127 else f"\\x{b:02X}" for b in bytes(value)))
        else:
            parts.append(to_text(value))
    text = "-".join(parts)
    return text if len(text) <= 64 else text[:61] + "..."
