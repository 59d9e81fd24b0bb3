"""Builds the function that reads one column of a row image, and describes the column to the core's encoder."""

from __future__ import annotations

import json
import math
import struct
from collections.abc import Callable
from functools import partial

from aurora_mysql.binlog import temporal
from aurora_mysql.binlog.charsets import get_codec
from aurora_mysql.binlog.column_format import ColumnFormat, FieldType, choose_format
from aurora_mysql.binlog.decimals import DecimalFormat
from aurora_mysql.binlog.json_binary import decode_json, encode_json
from aurora_mysql.binlog.wire import BinlogError, count_bitmap_bytes
from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.type_names import CHARACTER_TYPES, INTEGER_BITS
from aurora_mysql.catalog.values.json_format import dump_json, normalise_json, parse_json
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.util.json_types import JsonInput

#: Returns the value at an offset, and the offset after it. The caller checks that this is within the data.
ValueReader = Callable[[bytes, int], tuple[StorageValue, int]]
_Decode = Callable[[bytes], StorageValue]
#: Converts a text for a row image, or returns None if MySQL can't store the text.
_Encode = Callable[[str], bytes | None]

_BASE_YEAR = 1900
#: For each type: the bytes without the fraction, whether half of their range is added, and the conversion.
_TIMES: dict[FieldType, tuple[int, bool, Callable[[int, int], StorageValue]]] = {
    FieldType.TIME: (3, True, temporal.join_time),
    FieldType.DATETIME: (5, True, temporal.join_datetime),
    FieldType.TIMESTAMP: (4, False, temporal.join_timestamp),
}
_ASCII = bytes(range(128))


def build_reader(column_type: ColumnType, column_format: ColumnFormat) -> ValueReader:
    """Return the reader for the values, other than NULL, of a column that is logged in `column_format`."""
    field_type, size, scale = column_format
    match field_type:
        case FieldType.CHAR | FieldType.VARCHAR:
            return _build_sized(1 if size <= 0xFF else 2, size, _choose_string_conversion(column_type, size))
        case FieldType.BLOB | FieldType.GEOMETRY:
            return _build_sized(size, 256**size, _choose_string_conversion(column_type, size))
        case FieldType.JSON:
            return _build_sized(size, 256**size, lambda data: dump_json(decode_json(data)))
        case FieldType.FLOAT | FieldType.DOUBLE:
            return _build_float(struct.Struct("<f" if field_type is FieldType.FLOAT else "<d"))
        case FieldType.DECIMAL:
            decimal_format = DecimalFormat(size, scale)
            return _build_fixed(decimal_format.size_bytes, decimal_format.decode)
        case FieldType.TIME | FieldType.DATETIME | FieldType.TIMESTAMP:
            return _build_time(field_type, size)
        case FieldType.DATE:
            return _build_numbered(3, temporal.join_date)
        case FieldType.YEAR:
            return _build_numbered(1, lambda n: n + _BASE_YEAR if n else 0)
        case FieldType.BIT:
            return _build_fixed(count_bitmap_bytes(size), lambda data: int.from_bytes(data, "big") & (1 << size) - 1)
        case FieldType.ENUM:
            return _build_enum(size, column_type.values)
        case FieldType.SET:
            return _build_set(size, column_type.values)
    return _build_integer(INTEGER_BITS[column_type.name] // 8, signed=not column_type.unsigned)


def describe_column(column_type: ColumnType) -> tuple[str, _Encode | None]:
    """Return the JSON of a column's `Format` in `core/native/src/binlog/images.rs`, and the conversion of its text."""
    field_type, size, scale = choose_format(column_type)
    name, members, convert = field_type.name.lower(), column_type.values, None
    described: JsonInput
    match field_type:
        case FieldType.CHAR | FieldType.VARCHAR | FieldType.BLOB | FieldType.GEOMETRY:
            length_bytes = size if field_type in (FieldType.BLOB, FieldType.GEOMETRY) else 1 if size <= 0xFF else 2
            codec = get_codec(column_type.charset) if column_type.name in CHARACTER_TYPES else "utf-8"
            convert = None if codec == "utf-8" else partial(_try_encode, partial(str.encode, encoding=codec))
            keeps_ascii = _ASCII.decode().encode(codec, "replace") == _ASCII
            described = {"string": [length_bytes, column_type.name == "binary", keeps_ascii]}
        case FieldType.JSON:
            described = {"string": [size, False, False]}
            convert = partial(_try_encode, lambda text: encode_json(parse_json(text)))
        case FieldType.FLOAT | FieldType.DOUBLE:
            described = {"float": size}
        case FieldType.DECIMAL:
            described = {name: [size, scale]}
        case FieldType.TIME | FieldType.DATETIME | FieldType.TIMESTAMP:
            described = {name: size}
        case FieldType.DATE | FieldType.YEAR:
            described = name
        case FieldType.BIT:
            described = {name: count_bitmap_bytes(size)}
        case FieldType.ENUM:
            # Number 0 is the empty string, which replaces an invalid value outside strict mode.
            described = {name: [size, {"": 0} | {member: n for n, member in reversed(list(enumerate(members, 1)))}]}
        case FieldType.SET:
            described = {name: [size, {member: 1 << members.index(member) for member in members}]}
        case _:
            described = {"unsigned" if column_type.unsigned else "signed": INTEGER_BITS[column_type.name] // 8}
    return json.dumps(described), convert


def _try_encode(encode: Callable[[str], bytes], text: str) -> bytes | None:
    try:
        return encode(text)
    except (BinlogError, ValueError, ArithmeticError, struct.error):
        return None  # the log gets an incident


def _build_integer(size: int, *, signed: bool) -> ValueReader:
    def read(data: bytes, offset: int) -> tuple[int, int]:
        end = offset + size
        return int.from_bytes(data[offset:end], "little", signed=signed), end

    return read


def _build_fixed(size: int, decode: _Decode) -> ValueReader:
    return lambda data, offset: (decode(data[offset : offset + size]), offset + size)


def _build_numbered(size: int, to_value: Callable[[int], StorageValue]) -> ValueReader:
    return lambda data, offset: (to_value(int.from_bytes(data[offset : offset + size], "little")), offset + size)


def _build_sized(length_bytes: int, max_bytes: int, decode: _Decode) -> ValueReader:
    def read(data: bytes, offset: int) -> tuple[StorageValue, int]:
        start = offset + length_bytes
        size = int.from_bytes(data[offset:start], "little")
        if size > max_bytes:
            raise ValueError("a value is longer than its column")
        return decode(data[start : start + size]), start + size

    return read


def _choose_string_conversion(column_type: ColumnType, size: int) -> _Decode:
    if column_type.name == "binary":
        return lambda data: data.ljust(size, b"\0")
    if column_type.name == "json":
        return lambda data: normalise_json(data.decode())
    if column_type.name not in CHARACTER_TYPES:
        return bytes
    codec = get_codec(column_type.charset)
    if column_type.name == "char":
        return lambda data: data.decode(codec).rstrip(" ")
    return lambda data: data.decode(codec)


def _build_float(layout: struct.Struct) -> ValueReader:
    def read(data: bytes, offset: int) -> tuple[float, int]:
        (number,) = layout.unpack_from(data, offset)
        if not math.isfinite(number):
            raise ValueError("a number is not finite")
        return number, offset + layout.size

    return read


def _build_time(field_type: FieldType, digits: int) -> ValueReader:
    whole_bytes, is_biased, join = _TIMES[field_type]
    # Each byte of the fraction holds two digits.
    fraction_bytes = (digits + 1) // 2
    size, fraction_bits, unit_us = whole_bytes + fraction_bytes, 8 * fraction_bytes, 100 ** (3 - fraction_bytes)
    bias = 256**size // 2 if is_biased else 0

    def decode(data: bytes) -> StorageValue:
        fields, fraction = temporal.split_fraction(int.from_bytes(data, "big") - bias, fraction_bits)
        return join(fields, fraction * unit_us)

    return _build_fixed(size, decode)


def _build_enum(size: int, members: tuple[str, ...]) -> ValueReader:
    def get_member(number: int) -> str:
        if number > len(members):
            raise ValueError(f"the ENUM has no member {number}")
        return members[number - 1] if number else ""

    return _build_numbered(size, get_member)


def _build_set(size: int, members: tuple[str, ...]) -> ValueReader:
    def format_mask(mask: int) -> str:
        if mask >> len(members):
            raise ValueError(f"the SET has no member {mask.bit_length()}")
        return ",".join(member for index, member in enumerate(members) if mask >> index & 1)

    return _build_numbered(size, format_mask)
