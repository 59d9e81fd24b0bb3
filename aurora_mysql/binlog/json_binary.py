"""Converts between MySQL's binary JSON and the Python values of `catalog.values.json_format`."""

from __future__ import annotations

import base64
import math
import re
import struct
from datetime import timedelta
from decimal import Decimal

from aurora_mysql.binlog import temporal
from aurora_mysql.binlog.column_format import FieldType
from aurora_mysql.binlog.decimals import DecimalFormat
from aurora_mysql.binlog.wire import PARSE_ERRORS, BinlogError, Cursor
from aurora_mysql.catalog.values.json_format import MAX_JSON_DEPTH
from aurora_mysql.catalog.values.json_tags import JsonTag, TaggedString
from aurora_mysql.catalog.values.text_format import format_datetime, format_time
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.catalog.values.zero_date import ZeroDate

_SMALL_OBJECT, _LARGE_OBJECT, _SMALL_ARRAY, _LARGE_ARRAY, _LITERAL = range(5)
_INT16, _UINT16, _INT32, _UINT32, _INT64, _UINT64, _DOUBLE, _STRING = range(5, 13)
_OPAQUE = 15
_LITERALS = (None, True, False)
_SCALARS = {kind: struct.Struct("<" + code) for kind, code in enumerate("BhHiIqQd", _LITERAL)}
#: The bytes of each count, size and offset in a small and in a large container.
_SMALL, _LARGE = 2, 4
#: These values take the place of their offset.
_INLINED = {width: {kind for kind in _SCALARS if _SCALARS[kind].size <= width} for width in (_SMALL, _LARGE)}
_KEY_LENGTH_BYTES, _MAX_LENGTH_BYTES = 2, 5
_FRACTION_BITS = 24
_TIME_TYPES = {JsonTag.DATE: FieldType.DATE, JsonTag.TIME: FieldType.OLD_TIME, JsonTag.DATETIME: FieldType.OLD_DATETIME}
_TIME_TAGS: dict[int, JsonTag] = {code: tag for tag, code in _TIME_TYPES.items()}
_TIME_TAGS[FieldType.OLD_TIMESTAMP] = JsonTag.DATETIME
_BASE64_PREFIX = "base64:type"


def decode_json(data: bytes) -> JsonNode:
    """Decode a document. MySQL reads an empty one, which a NOT NULL column can have, as JSON's null."""
    return _Document(data).read_value(data[0], 1, 0) if data else None


class _Document:
    def __init__(self, data: bytes) -> None:
        self._data = data
        self._unread_bytes = len(data)

    def _read(self, offset: int, size: int) -> bytes:
        # No byte is read twice. Otherwise, offsets that share a value could expand a document exponentially.
        self._unread_bytes -= size
        if self._unread_bytes < 0 or offset + size > len(self._data):
            raise BinlogError("a JSON document has invalid offsets")
        return self._data[offset : offset + size]

    def _read_sized(self, offset: int) -> bytes:
        size = 0
        for index in range(_MAX_LENGTH_BYTES):
            byte = self._data[offset + index]
            size |= (byte & 0x7F) << 7 * index
            if byte < 0x80:
                return self._read(offset + index + 1, size)
        raise BinlogError("a JSON string has an invalid length")

    def read_value(self, kind: int, offset: int, depth: int) -> JsonNode:
        if kind == _STRING:
            return self._read_sized(offset).decode()
        if kind in _SCALARS:
            return _decode_scalar(kind, self._read(offset, _SCALARS[kind].size))
        if kind == _OPAQUE:
            return _decode_opaque(self._data[offset], self._read_sized(offset + 1))
        if kind > _LARGE_ARRAY or depth >= MAX_JSON_DEPTH:
            raise BinlogError("a JSON document has an unknown type or is nested too deeply")
        return self._read_container(kind, offset, depth + 1)

    def _read_container(self, kind: int, start: int, depth: int) -> JsonNode:
        width = _LARGE if kind in (_LARGE_OBJECT, _LARGE_ARRAY) else _SMALL
        is_object = kind in (_SMALL_OBJECT, _LARGE_OBJECT)
        count = int.from_bytes(self._read(start, width), "little")
        key_count = count if is_object else 0
        entries = Cursor(self._read(start + 2 * width, _count_entry_bytes(key_count, count, width)))
        keys = [
            self._read(start + entries.read_int(width), entries.read_int(_KEY_LENGTH_BYTES)).decode()
            for _ in range(key_count)
        ]
        values = []
        for item_kind, entry in struct.iter_unpack(f"B{width}s", entries.read_rest()):
            if item_kind in _INLINED[width]:
                values.append(_decode_scalar(item_kind, entry))
            else:
                values.append(self.read_value(item_kind, start + int.from_bytes(entry, "little"), depth))
        return dict(zip(keys, values, strict=True)) if is_object else values


def _count_entry_bytes(key_count: int, value_count: int, width: int) -> int:
    return key_count * (width + _KEY_LENGTH_BYTES) + value_count * (1 + width)


def _decode_scalar(kind: int, data: bytes) -> JsonNode:
    (number,) = _SCALARS[kind].unpack_from(data)
    if not math.isfinite(number):
        raise BinlogError("a JSON number is not finite")
    return _LITERALS[number] if kind == _LITERAL else number


def _decode_opaque(code: int, data: bytes) -> Decimal | str:
    if code == FieldType.DECIMAL:
        cursor = Cursor(data)
        decimal_format = DecimalFormat(*cursor.read(2))
        return decimal_format.decode(cursor.read(decimal_format.size_bytes))
    if code == FieldType.VAR_STRING:
        return data.decode()
    if code in _TIME_TAGS:
        value = TaggedString(_format_packed_time(_TIME_TAGS[code], *_SCALARS[_INT64].unpack(data)))
    else:
        value = TaggedString(f"{_BASE64_PREFIX}{code}:{base64.encodebytes(data).decode().rstrip()}")
    value.tag = _TIME_TAGS.get(code, JsonTag.BIT if code == FieldType.BIT else JsonTag.BLOB)
    return value


def _format_packed_time(tag: JsonTag, packed: int) -> str:
    parts = temporal.split_fraction(packed, _FRACTION_BITS)
    if tag is JsonTag.TIME:
        return format_time(temporal.join_time(*parts), 6)
    value = temporal.join_datetime(*parts)
    text = value.text(6) if isinstance(value, ZeroDate) else format_datetime(value, 6)
    return text.partition(" ")[0] if tag is JsonTag.DATE else text


def encode_json(value: JsonNode) -> bytes:
    kind, data = _encode_value(value)
    return bytes((kind,)) + data


def _encode_value(value: JsonNode) -> tuple[int, bytes]:
    if isinstance(value, Decimal | TaggedString) and (opaque := _encode_opaque(value)) is not None:
        return _OPAQUE, bytes(opaque[:1]) + _pack_sized(opaque[1])
    if isinstance(value, str):
        return _STRING, _pack_sized(value.encode())
    if isinstance(value, dict | list):
        return _encode_container(value)
    if value is None or isinstance(value, bool):
        return _LITERAL, bytes((_LITERALS.index(value),))
    kind = _choose_number_kind(value)
    return kind, _SCALARS[kind].pack(value)


def _choose_number_kind(number: float | Decimal) -> int:
    """Return the type that MySQL's parser gives a number."""
    if isinstance(number, float) or not -(2**63) <= number < 2**64:
        return _DOUBLE
    if -(2**31) <= number < 2**31:
        return _INT16 if -(2**15) <= number < 2**15 else _INT32
    return _INT64 if number < 2**32 else _UINT64


def _pack_sized(data: bytes) -> bytes:
    size, prefix = len(data), b""
    while size >= 0x80:
        prefix += bytes((size & 0x7F | 0x80,))
        size >>= 7
    return prefix + bytes((size,)) + data


def _encode_container(container: dict[str, JsonNode] | list[JsonNode]) -> tuple[int, bytes]:
    if isinstance(container, dict):
        keys = sorted((key.encode() for key in container), key=lambda key: (len(key), key))
        if keys and len(keys[-1]) >= 256**_KEY_LENGTH_BYTES:
            raise BinlogError("A JSON object has a key of more than 65,535 bytes, which the binary log can't represent")
        values = [_encode_value(container[key.decode()]) for key in keys]
        small_kind, large_kind = _SMALL_OBJECT, _LARGE_OBJECT
    else:
        keys, values = [], list(map(_encode_value, container))
        small_kind, large_kind = _SMALL_ARRAY, _LARGE_ARRAY
    try:
        return small_kind, _pack_container(keys, values, _SMALL)
    except OverflowError:
        return large_kind, _pack_container(keys, values, _LARGE)


def _pack_container(keys: list[bytes], values: list[tuple[int, bytes]], width: int) -> bytes:
    offset = 2 * width + _count_entry_bytes(len(keys), len(values), width)
    entries, contents = bytearray(), list(keys)
    for key in keys:
        entries += offset.to_bytes(width, "little") + len(key).to_bytes(_KEY_LENGTH_BYTES, "little")
        offset += len(key)
    for kind, data in values:
        entries.append(kind)
        if kind in _INLINED[width]:
            entries += data.ljust(width, b"\xff" if data[-1] & 0x80 else b"\0")
        else:
            entries += offset.to_bytes(width, "little")
            contents.append(data)
            offset += len(data)
    return b"".join((len(values).to_bytes(width, "little"), offset.to_bytes(width, "little"), entries, *contents))


def _encode_opaque(value: Decimal | TaggedString) -> tuple[int, bytes] | None:
    """Return the type code and the bytes of a tagged value, or None if only a plain string preserves its text."""
    if isinstance(value, Decimal):
        whole, _, fraction = f"{value.copy_abs():f}".partition(".")
        digits = len(whole) + len(fraction), len(fraction)
        return FieldType.DECIMAL, bytes(digits) + DecimalFormat(*digits).encode(value)
    # A client can write a tag itself, in front of text such as "2024-99-99".
    try:
        if value.tag in _TIME_TYPES:
            code, data = int(_TIME_TYPES[value.tag]), _pack_time_text(value)
        else:
            number, _, encoded = value.removeprefix(_BASE64_PREFIX).partition(":")
            code, data = int(number) & 0xFF, base64.b64decode(encoded)
        return (code, data) if _decode_opaque(code, data) == value else None
    except (BinlogError, *PARSE_ERRORS):
        return None


def _pack_time_text(value: TaggedString) -> bytes:
    numbers = [int(digits) for digits in re.findall(r"\d+", value)]
    hours, minutes, seconds, microseconds = (0, 0, 0, 0) if value.tag is JsonTag.DATE else numbers[-4:]
    clock_us = (hours * 3600 + minutes * 60 + seconds) * 1_000_000 + microseconds
    if value.tag is JsonTag.TIME:
        fields, fraction = temporal.split_time(timedelta(microseconds=-clock_us if value[0] == "-" else clock_us))
    else:
        year, month, day = numbers[:3]
        fields, fraction = temporal.split_datetime(ZeroDate(year, month, day, clock_us))
    return _SCALARS[_INT64].pack((fields << _FRACTION_BITS) + fraction)
