"""Compute, from a value in PostgreSQL's binary format, bytes that sort and compare as the value does.

No key is a prefix of another one of its type, so the keys of arrays and documents are those of their parts in a row.
"""

from __future__ import annotations

import json
import math
import struct
from collections.abc import Callable
from decimal import Decimal

from aurora_mysql.postgresql import types
from aurora_mysql.postgresql.errors import unsupported
from aurora_mysql.postgresql.messages import Reader

_INVERT = bytes(range(255, -1, -1))
_DAY_US, _MONTH_DAYS = 86_400_000_000, 30
_END, _PRESENT, _NULL = b"\0", b"\1", b"\2"
_MINUS_INFINITY, _NEGATIVE, _ZERO, _POSITIVE, _INFINITY, _NAN = (bytes([rank]) for rank in range(6))
_SPECIAL_NUMERICS = {0xC000: _NAN, 0xD000: _INFINITY, 0xF000: _MINUS_INFINITY}


def _encode_signed(data: bytes) -> bytes:
    return bytes([data[0] ^ 0x80]) + data[1:]


def _encode_integer(number: int, size: int = 4) -> bytes:
    return _encode_signed(number.to_bytes(size, signed=True))


def _encode_string(data: bytes) -> bytes:
    return data.replace(b"\0", b"\0\1") + b"\0\0"


def _encode_finite(is_negative: int, exponent: int, digits: bytes) -> bytes:
    if not digits:
        return _ZERO
    magnitude = _encode_integer(exponent) + _encode_string(digits)
    return _NEGATIVE + magnitude.translate(_INVERT) if is_negative else _POSITIVE + magnitude


def _encode_numeric(data: bytes) -> bytes:
    weight, sign = struct.unpack_from("!2xhH", data)
    return _SPECIAL_NUMERICS.get(sign) or _encode_finite(sign, weight, data[8:])


def _encode_decimal(number: Decimal) -> bytes:
    if not number.is_finite():
        return _NAN if number.is_nan() else _INFINITY if number > 0 else _MINUS_INFINITY
    return _encode_finite(number.is_signed(), number.adjusted(), bytes(number.as_tuple().digits).rstrip(b"\0"))


def _encode_interval(data: bytes) -> bytes:
    time_us, days, months = struct.unpack("!qii", data)
    return _encode_integer((months * _MONTH_DAYS + days) * _DAY_US + time_us, 10)


def _encode_timetz(data: bytes) -> bytes:
    time_us, zone_s = struct.unpack("!qi", data)
    return _encode_integer(time_us + zone_s * 1_000_000, 8) + _encode_integer(zone_s)


def _encode_inet(data: bytes) -> bytes:
    family, network_bits, address = data[:1], data[1], data[4:]
    network = f"{int.from_bytes(address):0{8 * len(address)}b}"[:network_bits]
    return family + _encode_string(network.encode()) + address


type _Document = bool | str | Decimal | list["_Document"] | dict[str, "_Document"] | None


def _encode_jsonb(data: bytes) -> bytes:
    document = json.loads(data[1:], parse_int=Decimal, parse_float=Decimal)
    return b"\0" if document == [] else _encode_document(document)  # PostgreSQL sorts only this array before scalars


def _encode_document(item: _Document) -> bytes:
    match item:
        case None:
            return b"\1"
        case str():
            return b"\2" + _encode_string(item.encode())
        case Decimal():
            return b"\3" + _encode_decimal(item)
        case bool():
            return b"\4" + bytes([item])
        case list():
            return b"\5" + _encode_integer(len(item)) + b"".join(map(_encode_document, item))
    members = [_encode_document(part) for pair in item.items() for part in pair]
    return b"\6" + _encode_integer(len(item)) + b"".join(members)


def _encode_member(reader: Reader, type_oid: int) -> bytes:
    if type_oid not in KEY_FUNCTIONS:
        raise unsupported("sorting or grouping by arrays or rows with this type of member", "Cast the value to text.")
    size = reader.read_int(4, signed=True)
    return _NULL if size < 0 else _PRESENT + KEY_FUNCTIONS[type_oid](reader.read(size))


def _encode_record(data: bytes) -> bytes:
    reader = Reader(data)
    return b"".join([_encode_member(reader, reader.read_int(4)) for _ in range(reader.read_int(4))])


def encode_array(data: bytes) -> bytes:
    reader = Reader(data)
    dimensions, _, element_oid = (reader.read_int(4) for _ in range(3))
    bounds = [reader.read_int(4, signed=True) for _ in range(2 * dimensions)]
    lengths, starts = bounds[::2], bounds[1::2]
    elements = [_encode_member(reader, element_oid) for _ in range(math.prod(lengths) if lengths else 0)]
    return b"".join([*elements, _END, *map(_encode_integer, [dimensions, *lengths, *starts])])


KEY_FUNCTIONS: dict[int, Callable[[bytes], bytes]] = {
    **dict.fromkeys((*types.INTEGERS, *types.DATETIMES, types.TIME, types.MONEY), _encode_signed),
    **dict.fromkeys((types.TEXT, types.VARCHAR, types.NAME, types.BYTEA), _encode_string),
    **dict.fromkeys((types.BOOL, types.CHAR, types.OID, types.UUID), bytes),
    **dict.fromkeys((types.BIT, types.VARBIT), lambda data: _encode_string(data[4:]) + data[:4]),
    types.BPCHAR: lambda data: _encode_string(data.rstrip(b" ")),
    types.FLOAT4: lambda data: _encode_decimal(Decimal(*struct.unpack("!f", data))),
    types.FLOAT8: lambda data: _encode_decimal(Decimal(*struct.unpack("!d", data))),
    types.NUMERIC: _encode_numeric,
    types.INTERVAL: _encode_interval,
    types.TIMETZ: _encode_timetz,
    **dict.fromkeys((types.INET, types.CIDR), _encode_inet),
    types.JSONB: _encode_jsonb,
    types.RECORD: _encode_record,
}
