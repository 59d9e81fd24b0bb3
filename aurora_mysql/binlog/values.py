"""Builds the functions that convert one column between a row image and its storage value (see `redo.record`)."""

from __future__ import annotations

import math
import struct
from collections.abc import Callable
from typing import Any, NamedTuple

from aurora_mysql.binlog import temporal
from aurora_mysql.binlog.charsets import get_codec
from aurora_mysql.binlog.column_format import ColumnFormat, FieldType
from aurora_mysql.binlog.decimals import DecimalFormat
from aurora_mysql.binlog.json_binary import decode_json, encode_json
from aurora_mysql.binlog.wire import count_bitmap_bytes
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.type_names import CHARACTER_TYPES, INTEGER_BITS
from aurora_mysql.catalog.values.json_format import dump_json, normalise_json, parse_json

#: Returns the value at an offset, and the offset after it. The caller checks that this is within the data.
ValueReader = Callable[[bytes, int], tuple[Any, int]]
_Decode = Callable[[bytes], Any]
_Encode = Callable[[Any], bytes]

_BASE_YEAR = 1900
#: For each type: the bytes without the fraction, whether half of their range is added, and the conversions.
_TIMES: dict[FieldType, tuple[int, bool, Callable[[int, int], Any], Callable[[Any], tuple[int, int]]]] = {
    FieldType.TIME: (3, True, temporal.join_time, temporal.split_time),
    FieldType.DATETIME: (5, True, temporal.join_datetime, temporal.split_datetime),
    FieldType.TIMESTAMP: (4, False, temporal.join_timestamp, temporal.split_timestamp),
}


class ValueCodec(NamedTuple):
    read: ValueReader
    pack: _Encode


def build_codec(column_type: ColumnType, column_format: ColumnFormat) -> ValueCodec:
    """Return the codec for the values, other than NULL, of a column that is logged in `column_format`."""
    field_type, size, scale = column_format
    match field_type:
        case FieldType.CHAR | FieldType.VARCHAR:
            return _build_sized(1 if size <= 0xFF else 2, size, *_choose_string_conversions(column_type, size))
        case FieldType.BLOB | FieldType.GEOMETRY:
            return _build_sized(size, 256**size, *_choose_string_conversions(column_type, size))
        case FieldType.JSON:
            return _build_sized(
                size, 256**size, lambda data: dump_json(decode_json(data)), lambda text: encode_json(parse_json(text))
            )
        case FieldType.FLOAT | FieldType.DOUBLE:
            return _build_float(struct.Struct("<f" if field_type is FieldType.FLOAT else "<d"))
        case FieldType.DECIMAL:
            decimal_format = DecimalFormat(size, scale)
            return _build_fixed(decimal_format.size_bytes, decimal_format.decode, decimal_format.encode)
        case FieldType.TIME | FieldType.DATETIME | FieldType.TIMESTAMP:
            return _build_time(field_type, size)
        case FieldType.DATE:
            return _build_numbered(3, temporal.join_date, temporal.split_date)
        case FieldType.YEAR:
            return _build_numbered(1, lambda n: n + _BASE_YEAR if n else 0, lambda year: max(year - _BASE_YEAR, 0))
        case FieldType.BIT:
            return _build_bit(size)
        case FieldType.ENUM:
            return _build_enum(size, column_type.values)
        case FieldType.SET:
            return _build_set(size, column_type.values)
    return _build_integer(INTEGER_BITS[column_type.name] // 8, signed=not column_type.unsigned)


def _build_integer(size: int, *, signed: bool) -> ValueCodec:
    def read(data: bytes, offset: int) -> tuple[int, int]:
        end = offset + size
        return int.from_bytes(data[offset:end], "little", signed=signed), end

    return ValueCodec(read, lambda number: number.to_bytes(size, "little", signed=signed))


def _build_fixed(size: int, decode: _Decode, encode: _Encode) -> ValueCodec:
    return ValueCodec(lambda data, offset: (decode(data[offset : offset + size]), offset + size), encode)


def _build_numbered(size: int, to_value: Callable[[int], Any], to_number: Callable[[Any], int]) -> ValueCodec:
    return ValueCodec(
        lambda data, offset: (to_value(int.from_bytes(data[offset : offset + size], "little")), offset + size),
        lambda value: to_number(value).to_bytes(size, "little"),
    )


def _build_sized(length_bytes: int, max_bytes: int, decode: _Decode, encode: _Encode) -> ValueCodec:
    def read(data: bytes, offset: int) -> tuple[Any, int]:
        start = offset + length_bytes
        size = int.from_bytes(data[offset:start], "little")
        if size > max_bytes:
            raise ValueError("a value is longer than its column")
        return decode(data[start : start + size]), start + size

    def pack(value: Any) -> bytes:
        data = encode(value)
        return len(data).to_bytes(length_bytes, "little") + data

    return ValueCodec(read, pack)


def _choose_string_conversions(column_type: ColumnType, size: int) -> tuple[_Decode, _Encode]:
    if column_type.name == "binary":
        return lambda data: data.ljust(size, b"\0"), lambda value: value.rstrip(b"\0")
    if column_type.name == "json":
        return lambda data: normalise_json(data.decode()), str.encode
    if column_type.name not in CHARACTER_TYPES:
        return bytes, bytes
    codec = get_codec(column_type.charset)
    if column_type.name == "char":
        return lambda data: data.decode(codec).rstrip(" "), lambda text: text.encode(codec)
    return lambda data: data.decode(codec), lambda text: text.encode(codec)


def _build_float(layout: struct.Struct) -> ValueCodec:
    def read(data: bytes, offset: int) -> tuple[float, int]:
        (number,) = layout.unpack_from(data, offset)
        if not math.isfinite(number):
            raise ValueError("a number is not finite")
        return number, offset + layout.size

    return ValueCodec(read, layout.pack)


def _build_bit(bits: int) -> ValueCodec:
    size, mask = count_bitmap_bytes(bits), (1 << bits) - 1
    return _build_fixed(size, lambda data: int.from_bytes(data, "big") & mask, lambda n: n.to_bytes(size, "big"))


def _build_time(field_type: FieldType, digits: int) -> ValueCodec:
    whole_bytes, is_biased, join, split = _TIMES[field_type]
    # Each byte of the fraction holds two digits.
    fraction_bytes = (digits + 1) // 2
    size, fraction_bits, unit_us = whole_bytes + fraction_bytes, 8 * fraction_bytes, 100 ** (3 - fraction_bytes)
    bias = 256**size // 2 if is_biased else 0

    def decode(data: bytes) -> Any:
        fields, fraction = temporal.split_fraction(int.from_bytes(data, "big") - bias, fraction_bits)
        return join(fields, fraction * unit_us)

    def encode(value: Any) -> bytes:
        fields, microseconds = split(value)
        packed: int = (fields << fraction_bits) + microseconds // unit_us + bias
        return packed.to_bytes(size, "big")

    return _build_fixed(size, decode, encode)


def _build_enum(size: int, members: tuple[str, ...]) -> ValueCodec:
    # Number 0 is the empty string, which replaces an invalid value outside strict mode.
    numbers = {"": 0} | {member: number for number, member in reversed(list(enumerate(members, 1)))}

    def get_member(number: int) -> str:
        if number > len(members):
            raise ValueError(f"the ENUM has no member {number}")
        return members[number - 1] if number else ""

    return _build_numbered(size, get_member, numbers.__getitem__)


def _build_set(size: int, members: tuple[str, ...]) -> ValueCodec:
    bits = {member: 1 << members.index(member) for member in members}

    def format_mask(mask: int) -> str:
        if mask >> len(members):
            raise ValueError(f"the SET has no member {mask.bit_length()}")
        return ",".join(member for index, member in enumerate(members) if mask >> index & 1)

    return _build_numbered(size, format_mask, lambda text: sum({bits[m] for m in text.split(",")}) if text else 0)
