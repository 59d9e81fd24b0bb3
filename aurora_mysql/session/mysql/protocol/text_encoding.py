"""Encode values in the text protocol.

An encoder returns a value as a length-encoded string, or 0xFB for NULL. Encoders are chosen once per column, so a row
costs one call per value.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any

from aurora_mysql.catalog.values.json_tags import strip_tags
from aurora_mysql.catalog.values.text_format import format_datetime, format_digits, format_fixed, format_time
from aurora_mysql.catalog.values.wide_decimal import SCALE, round_to_scale
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.errors import mysql_error
from aurora_mysql.session.mysql.protocol.constants import (
    FLAG_ZEROFILL,
    TYPE_BIT,
    TYPE_DATETIME,
    TYPE_DOUBLE,
    TYPE_FLOAT,
    TYPE_INT24,
    TYPE_JSON,
    TYPE_LONG,
    TYPE_LONGLONG,
    TYPE_NEWDECIMAL,
    TYPE_SHORT,
    TYPE_TIME,
    TYPE_TIMESTAMP,
    TYPE_TINY,
    TYPE_YEAR,
)
from aurora_mysql.session.mysql.protocol.wire import PREFIX, lenenc_bytes, lenenc_int
from aurora_mysql.sql.result import ResultColumn

Encoder = Callable[[Any], bytes]

NULL = b"\xfb"
#: DECIMALS of a column without a fixed number of decimals (floats).
NOT_FIXED_DECIMALS = 31

_INT_TYPES = frozenset((TYPE_TINY, TYPE_SHORT, TYPE_LONG, TYPE_INT24, TYPE_LONGLONG))


def format_double(value: float) -> str:
    """A DOUBLE as MySQL prints it: shortest text that reads back the same, exponent from 1e15 on and below 1e-15.

    Raises:
        MySQLError: 1690 for infinity and NaN.
    """
    text = repr(value)
    magnitude = abs(value)
    if "e" not in text and magnitude < 1e15:
        return text[:-2] if text.endswith(".0") else text
    return _from_digits(text)


def format_float(value: float) -> str:
    """A FLOAT (single precision): six significant digits."""
    return _from_digits(f"{value:.5e}")


def _from_digits(text: str) -> str:
    if not text[-1].isdigit():  # inf and nan do not exist in MySQL: the computation overflowed
        raise mysql_error(1690, "DOUBLE", "expression")
    return format_digits(text)


def to_text(value: Any, column: ResultColumn, codec: str) -> bytes:
    """Format any non-NULL value as text in `codec`. This is the slow, general path."""
    kind = value.__class__
    if kind is str:
        return encode_str(value, codec)
    if kind is bytes:
        return bytes(value)
    if kind is bool:
        return b"1" if value else b"0"
    if kind is int:
        return _int_text(value, column)
    if isinstance(value, float):
        return _float_text(float(value), column).encode()
    if isinstance(value, Decimal):
        text = format(value, "f")
        if column.decimals < SCALE and column.type_code == TYPE_NEWDECIMAL and text.find(".") == len(text) - SCALE - 1:
            # Wide decimals are represented with a scale of 30 internally.
            text = format(round_to_scale(value, column.decimals), "f")
        return text.encode()
    if isinstance(value, datetime):
        return format_datetime(value, _fraction_digits(column)).encode()
    if isinstance(value, ZeroDate):
        return _zero_date_text(value, column).encode()
    if isinstance(value, date):
        text = value.isoformat()
        return (text + " 00:00:00" if column.type_code in (TYPE_DATETIME, TYPE_TIMESTAMP) else text).encode()
    if isinstance(value, timedelta):
        return format_time(value, _fraction_digits(column)).encode()
    if isinstance(value, time):
        delta = timedelta(hours=value.hour, minutes=value.minute, seconds=value.second, microseconds=value.microsecond)
        return format_time(delta, _fraction_digits(column)).encode()
    if isinstance(value, bytearray | memoryview):
        return bytes(value)
    return encode_str(str(value), codec)


def _zero_date_text(value: ZeroDate, column: ResultColumn) -> str:
    if column.type_code in (TYPE_DATETIME, TYPE_TIMESTAMP):
        value = value.datetime()
    return value.text(_fraction_digits(column))


def encode_str(value: str, codec: str) -> bytes:
    """Encode in the client's character set. Unsupported characters become '?', escape surrogates their bytes."""
    try:
        return value.encode(codec)
    except UnicodeEncodeError:
        if codec == "utf-8":
            return value.encode(codec, "surrogateescape" if _only_escapes(value) else "replace")
        return value.encode(codec, "replace")


def _only_escapes(value: str) -> bool:
    return all("\udc80" <= c <= "\udcff" for c in value if "\ud800" <= c <= "\udfff")


def _fraction_digits(column: ResultColumn) -> int:
    return column.decimals if 0 < column.decimals <= 6 else 0


def _int_text(value: int, column: ResultColumn) -> bytes:
    if column.type_code == TYPE_BIT:
        return value.to_bytes(max(1, (column.length_bytes + 7) // 8), "big")
    if column.type_code == TYPE_YEAR:
        return b"%04d" % value
    text = b"%d" % value
    return text.rjust(column.length_bytes, b"0") if column.flags & FLAG_ZEROFILL else text


def _float_text(value: float, column: ResultColumn) -> str:
    if column.type_code in (TYPE_FLOAT, TYPE_DOUBLE) and 0 < column.decimals < NOT_FIXED_DECIMALS:
        return format_fixed(value, column.decimals)
    return format_float(value) if column.type_code == TYPE_FLOAT else format_double(value)


def column_encoder(column: ResultColumn, codec: str) -> Encoder:
    """Return a column's encoder: a fast path for the expected Python type, and :func:`to_text` for others."""

    def general(value: Any) -> bytes:
        return NULL if value is None else lenenc_bytes(to_text(value, column, codec))

    def filled(value: Any) -> bytes:
        return NULL if value is None else lenenc_bytes(to_text(value, column, codec).rjust(column.length_bytes, b"0"))

    if column.flags & FLAG_ZEROFILL:
        return filled
    if column.type_code == TYPE_JSON:
        return lambda value: general(strip_tags(value) if value.__class__ is str else value)
    if column.type_code in _INT_TYPES:

        def integer(value: Any) -> bytes:
            if value.__class__ is int:
                text = b"%d" % value
                return PREFIX[len(text)] + text
            return general(value)

        return integer
    if column.type_code in (
        TYPE_BIT,
        TYPE_YEAR,
        TYPE_TIME,
        TYPE_DATETIME,
        TYPE_TIMESTAMP,
        TYPE_FLOAT,
        TYPE_DOUBLE,
    ):
        return general
    if codec != "utf-8":
        return general

    def text(value: Any) -> bytes:
        kind = value.__class__
        data: bytes
        if kind is str:
            try:
                data = value.encode()
            except UnicodeEncodeError:
                return general(value)
        elif isinstance(value, bytes):
            data = value
        else:
            return general(value)
        n = len(data)
        return PREFIX[n] + data if n < 251 else lenenc_int(n) + data

    return text


def row_encoders(columns: Sequence[ResultColumn], codec: str) -> list[Encoder]:
    return [column_encoder(column, codec) for column in columns]
