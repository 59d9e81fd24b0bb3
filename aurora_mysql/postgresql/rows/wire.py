"""Read clients' values into PostgreSQL's text, with timestamptz in UTC, and encode that text for clients.

Only the usual spellings are handled here. The mirror takes all others, so it also reports every invalid value.
"""

from __future__ import annotations

import datetime as dt
import re
import struct
import uuid
from collections.abc import Callable
from decimal import ROUND_HALF_UP, Context, Decimal
from functools import partial

import numpy as np

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.messages import decode_text

INTEGER_BYTES = {types.INT2: 2, types.INT4: 4, types.INT8: 8}
TEXT_TYPES = frozenset((types.TEXT, types.VARCHAR, types.BPCHAR))
MAX_NUMERIC_CHARS = 100
#: Has enough digits for the product of two numerics.
EXACT = Context(prec=4 * MAX_NUMERIC_CHARS, rounding=ROUND_HALF_UP)

_EPOCH = dt.datetime(2000, 1, 1)
_MICROSECOND = dt.timedelta(microseconds=1)
_NUMERIC_HEADER = struct.Struct("!HhHH")
_NEGATIVE = 0x4000
_BOOLEANS = {"t": "t", "true": "t", "1": "t", "f": "f", "false": "f", "0": "f"}
_DATETIME = r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d(\.\d{1,6})?"


class UnusualValueError(Exception):
    """The mirror must handle this value."""


def format_integer(type_oid: int, number: int | str) -> str:
    value, limit = int(number), 1 << 8 * INTEGER_BYTES[type_oid] - 1
    if not -limit <= value < limit:
        raise UnusualValueError
    return str(value)


def format_numeric(number: Decimal) -> str:
    text = format(number if number else number.copy_abs(), "f")
    if len(text) > MAX_NUMERIC_CHARS:
        raise UnusualValueError
    return text


def format_float(type_oid: int, number: float | str) -> str:
    """Format a float in the range in which PostgreSQL prints no exponent."""
    value, is_real = float(number), type_oid == types.FLOAT4
    if value and not 1e-3 <= abs(value) < (1e5 if is_real else 1e15):
        raise UnusualValueError
    return str(np.float32(value) if is_real else value).removesuffix(".0")


def format_timestamp(value: dt.datetime) -> str:
    if value.tzinfo is not None:
        return format_timestamp(value.astimezone(dt.UTC).replace(tzinfo=None)) + "+00"
    return str(value).rstrip("0") if value.microsecond else str(value)


def _read_timestamp(text: str) -> str:
    return format_timestamp(dt.datetime.fromisoformat(text))


def _unpack_timestamp(data: bytes) -> str:
    return format_timestamp(_EPOCH + struct.unpack("!q", data)[0] * _MICROSECOND)


def _pack_timestamp(text: str) -> bytes:
    return struct.pack("!q", (dt.datetime.fromisoformat(text.removesuffix("+00")) - _EPOCH) // _MICROSECOND)


def _unpack_numeric(data: bytes) -> str:
    count, weight, sign, scale = _NUMERIC_HEADER.unpack_from(data)
    digits = "".join(f"{group:04}" for group in struct.unpack(f"!{count}H", data[_NUMERIC_HEADER.size :]))
    number = Decimal(f"{'-' if sign else ''}0{digits}e{4 * (weight + 1 - count)}")
    scaled = EXACT.quantize(number, Decimal(f"1e-{scale}"))
    if sign not in (0, _NEGATIVE) or len(digits) != 4 * count or scaled != number:
        raise UnusualValueError
    return format_numeric(scaled)


def _pack_numeric(text: str) -> bytes:
    whole, _, fraction = text.removeprefix("-").partition(".")
    digits = (whole + fraction + "0" * (-len(fraction) % 4)).lstrip("0")
    digits = "0" * (-len(digits) % 4) + digits
    weight = (len(digits) - len(fraction)) // 4 - 1 if digits else 0
    groups = [int(digits[at : at + 4]).to_bytes(2) for at in range(0, len(digits.rstrip("0")), 4)]
    return _NUMERIC_HEADER.pack(len(groups), weight, _NEGATIVE * (text[0] == "-"), len(fraction)) + b"".join(groups)


_TEXT_FORMS: dict[int, tuple[str, Callable[[str], str]]] = {
    **{oid: (r"-?\d{1,19}", partial(format_integer, oid)) for oid in INTEGER_BYTES},
    types.BOOL: (r"\w{1,5}", lambda text: _BOOLEANS[text.lower()]),
    types.NUMERIC: (r"-?\d{1,65}(\.\d{1,30})?", lambda text: format_numeric(Decimal(text))),
    # A longer real could be rounded twice on its way through a double.
    types.FLOAT4: (r"-?[\d.]{1,8}", partial(format_float, types.FLOAT4)),
    types.FLOAT8: (r"-?[\d.]{1,30}", partial(format_float, types.FLOAT8)),
    types.BYTEA: (r"\\x[\da-f]*+", lambda text: "\\x" + bytes.fromhex(text[2:]).hex()),
    types.UUID: (r"[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}|[\da-f]{32}", lambda text: str(uuid.UUID(text))),
    types.DATE: (r"\d{4}-\d\d-\d\d", lambda text: str(dt.date.fromisoformat(text))),
    types.TIMESTAMP: (_DATETIME, _read_timestamp),
    types.TIMESTAMPTZ: (_DATETIME + r"(Z|[-+](0\d|1[0-5])(:[0-5]\d)?)", _read_timestamp),
}
_TEXT_READERS = {oid: (re.compile(form, re.ASCII).fullmatch, read) for oid, (form, read) in _TEXT_FORMS.items()}
_BINARY_READERS: dict[int, Callable[[bytes], str]] = {
    **dict.fromkeys(TEXT_TYPES, decode_text),
    types.INT2: lambda data: str(*struct.unpack("!h", data)),
    types.INT4: lambda data: str(*struct.unpack("!i", data)),
    types.INT8: lambda data: str(*struct.unpack("!q", data)),
    types.BOOL: lambda data: "t" if struct.unpack("?", data)[0] else "f",
    types.NUMERIC: _unpack_numeric,
    types.UUID: lambda data: str(uuid.UUID(bytes=data)),
    types.FLOAT4: lambda data: format_float(types.FLOAT4, *struct.unpack("!f", data)),
    types.FLOAT8: lambda data: format_float(types.FLOAT8, *struct.unpack("!d", data)),
    types.BYTEA: lambda data: "\\x" + data.hex(),
    types.DATE: lambda data: str(_EPOCH.date() + dt.timedelta(*struct.unpack("!i", data))),
    types.TIMESTAMP: _unpack_timestamp,
    types.TIMESTAMPTZ: lambda data: _unpack_timestamp(data) + "+00",
}
_BINARY_ENCODERS: dict[int, Callable[[str], bytes]] = {
    **dict.fromkeys(TEXT_TYPES, str.encode),
    types.INT2: lambda text: struct.pack("!h", int(text)),
    types.INT4: lambda text: struct.pack("!i", int(text)),
    types.INT8: lambda text: struct.pack("!q", int(text)),
    types.BOOL: lambda text: bytes([text == "t"]),
    types.NUMERIC: _pack_numeric,
    types.UUID: lambda text: uuid.UUID(text).bytes,
    types.JSON: str.encode,
    types.FLOAT4: lambda text: struct.pack("!f", float(text)),
    types.FLOAT8: lambda text: struct.pack("!d", float(text)),
    types.BYTEA: lambda text: bytes.fromhex(text[2:]),
    types.DATE: lambda text: struct.pack("!i", (dt.datetime.fromisoformat(text) - _EPOCH).days),
    types.TIMESTAMP: _pack_timestamp,
    types.TIMESTAMPTZ: _pack_timestamp,
    types.JSONB: lambda text: b"\x01" + text.encode(),
}


def read_value(type_oid: int, value: str | bytes | None) -> str | None:
    """Return PostgreSQL's text for a value in text or binary format."""
    try:
        if isinstance(value, bytes):
            return _BINARY_READERS[type_oid](value)
        if value is None or type_oid in TEXT_TYPES:
            return value
        match, read = _TEXT_READERS[type_oid]
        if match(value):
            return read(value)
    except (KeyError, ValueError, ArithmeticError, struct.error) as error:
        raise UnusualValueError from error
    raise UnusualValueError


def apply_modifier(type_oid: int, typmod: int, text: str) -> str:
    """Fit a value to the length or precision of its column, as an assignment does."""
    if typmod < 0:
        return text
    if type_oid in TEXT_TYPES:
        length = typmod - types.HEADER_BYTES
        if text[length:].strip(" "):
            name = "character" if type_oid == types.BPCHAR else "character varying"
            raise PgError("22001", f"value too long for type {name}({length})")
        return text[:length].ljust(length if type_oid == types.BPCHAR else 0)
    if type_oid == types.NUMERIC and (limits := types.decode_precision(typmod)):
        precision, scale = limits
        if 0 <= scale <= MAX_NUMERIC_CHARS:
            number = EXACT.quantize(Decimal(text), Decimal(f"1e-{scale}"))
            if number.adjusted() < precision - scale:
                return format_numeric(number)
    elif type_oid in types.DATETIMES and len(text.removesuffix("+00").partition(".")[2]) <= typmod:
        return text
    raise UnusualValueError


def get_encoder(type_oid: int, format_code: int, time_zone: str) -> Callable[[str], bytes]:
    """Return the function that encodes PostgreSQL's text for a client."""
    if type_oid not in _BINARY_ENCODERS:
        raise UnusualValueError
    if format_code:
        return _BINARY_ENCODERS[type_oid]
    if type_oid == types.TIMESTAMPTZ and time_zone not in ("UTC", "Etc/UTC", "GMT"):
        raise UnusualValueError
    return (lambda text: format_float(type_oid, text).encode()) if type_oid in types.FLOATS else str.encode
