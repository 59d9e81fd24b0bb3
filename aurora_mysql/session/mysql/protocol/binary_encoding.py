"""Decode parameters in the binary protocol of prepared statements."""

from __future__ import annotations

import math
import struct
from collections.abc import Sequence
from datetime import date, datetime, timedelta
from decimal import Decimal, InvalidOperation

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.session.mysql.protocol import constants
from aurora_mysql.session.mysql.protocol.wire import Reader, malformed
from aurora_mysql.sql.result import Value

_INT_SIZES = {
    constants.TYPE_TINY: 1,
    constants.TYPE_SHORT: 2,
    constants.TYPE_YEAR: 2,
    constants.TYPE_LONG: 4,
    constants.TYPE_INT24: 4,
    constants.TYPE_LONGLONG: 8,
}
_TEMPORAL = frozenset((constants.TYPE_DATE, constants.TYPE_NEWDATE, constants.TYPE_DATETIME, constants.TYPE_TIMESTAMP))
TEXT_PARAMS = frozenset(
    (constants.TYPE_VARCHAR, constants.TYPE_VAR_STRING, constants.TYPE_STRING, constants.TYPE_JSON, 0xF7, 0xF8)
)
_BINARY_PARAMS = frozenset(
    (
        constants.TYPE_TINY_BLOB,
        constants.TYPE_MEDIUM_BLOB,
        constants.TYPE_LONG_BLOB,
        constants.TYPE_BLOB,
        constants.TYPE_BIT,
        0xFF,
    )
)
UNSIGNED_PARAM = 0x8000


def read_parameters(
    reader: Reader, count: int, types: Sequence[int] | None, long_data: dict[int, bytearray], codec: str
) -> tuple[list[Value], Sequence[int]]:
    """Read the parameters of COM_STMT_EXECUTE, starting at the NULL bitmap. Return their values and types.

    `types` are those of the previous execution, and apply if the client does not send them again.

    Raises:
        MySQLError: 1835 for malformed packets, and for a first execution without types.
    """
    bitmap = int.from_bytes(reader.take((count + 7) // 8), "little")
    if reader.uint(1):
        raw = reader.take(2 * count)
        types = struct.unpack(f"<{count}H", raw)
    if types is None or len(types) != count:
        raise malformed()
    values: list[Value] = []
    for i, code in enumerate(types):
        if i in long_data:
            data = bytes(long_data[i])
            values.append(data if code & 0xFF in _BINARY_PARAMS else _decode_string(data, codec))
        elif bitmap >> i & 1:
            values.append(None)
        else:
            values.append(_read_value(reader, code, codec))
    return values, types


def _decode_string(data: bytes, codec: str) -> str | bytes:
    """Decode a string parameter. Many drivers send binary data as strings, so invalid text stays bytes."""
    try:
        return data.decode(codec)
    except UnicodeDecodeError:
        return data


def _read_value(reader: Reader, code: int, codec: str) -> Value:
    kind = code & 0xFF
    size = _INT_SIZES.get(kind)
    if size is not None:
        return reader.uint(size) if code & UNSIGNED_PARAM else reader.sint(size)
    if kind in TEXT_PARAMS:
        return _decode_string(reader.lenenc_bytes(), codec)
    if kind in _BINARY_PARAMS:
        return reader.lenenc_bytes()
    if kind == constants.TYPE_DOUBLE:
        return _check_double_param(struct.unpack("<d", reader.take(8))[0])
    if kind == constants.TYPE_FLOAT:
        return _check_double_param(struct.unpack("<f", reader.take(4))[0])
    if kind == constants.TYPE_NULL:
        return None
    if kind in (constants.TYPE_DECIMAL, constants.TYPE_NEWDECIMAL):
        text = reader.lenenc_bytes().decode("ascii", "replace")
        try:
            value = Decimal(text)
        except InvalidOperation:
            return text
        if not value.is_finite():
            return text
        return value if value else value.copy_abs()  # DECIMAL has no negative zero
    if kind in _TEMPORAL:
        return _read_datetime(reader, date_only=kind in (constants.TYPE_DATE, constants.TYPE_NEWDATE))
    if kind == constants.TYPE_TIME:
        return _read_time(reader)
    raise malformed()


def _check_double_param(value: float) -> float:
    """Return `value`, or raise 1367 for infinity and NaN, which a literal cannot express either."""
    if math.isfinite(value):
        return value
    raise mysql_error(ER.ILLEGAL_VALUE_FOR_TYPE, "double", repr(value))


def _read_datetime(reader: Reader, *, date_only: bool) -> Value:
    size = reader.uint(1)
    if size not in (0, 4, 7, 11):
        raise malformed()
    body = Reader(reader.take(size))
    year, month, day = (body.uint(2), body.uint(1), body.uint(1)) if size >= 4 else (0, 0, 0)
    hour, minute, second = (body.uint(1), body.uint(1), body.uint(1)) if size >= 7 else (0, 0, 0)
    us = body.uint(4) if size == 11 else 0
    try:
        if date_only and size <= 4:
            return date(year, month, day)
        return datetime(year, month, day, hour, minute, second, us)
    except ValueError:
        # Zero and invalid dates are passed on as strings, because sql_mode decides whether they are allowed.
        text = f"{year:04d}-{month:02d}-{day:02d}"
        return text if date_only and size <= 4 else f"{text} {hour:02d}:{minute:02d}:{second:02d}.{us:06d}"


def _read_time(reader: Reader) -> timedelta:
    size = reader.uint(1)
    if size not in (0, 8, 12):
        raise malformed()
    if size == 0:
        return timedelta(0)
    body = Reader(reader.take(size))
    negative = body.uint(1)
    days, hours, minutes, seconds = body.uint(4), body.uint(1), body.uint(1), body.uint(1)
    us = body.uint(4) if size == 12 else 0
    if days > 100_000:
        raise malformed()
    delta = timedelta(days=days, hours=hours, minutes=minutes, seconds=seconds, microseconds=us)
    return -delta if negative else delta
