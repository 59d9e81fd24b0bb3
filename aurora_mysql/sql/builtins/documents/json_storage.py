"""JSON_STORAGE_SIZE and JSON_STORAGE_FREE, which describe MySQL's binary format although documents are text here."""

from __future__ import annotations

import base64
from decimal import Decimal

from aurora_mysql.catalog.values.json_tags import JsonTag, TaggedString
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.sql.functions.parameters import DOCUMENT
from aurora_mysql.sql.functions.registry import FIRST, builtin
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.udf.json import parse_argument

#: An array or object up to this size has offsets of two bytes instead of four.
_MAX_SMALL_BYTES = 0xFFFF


@builtin("json_storage_size", args=(DOCUMENT,), returns=types.INT, documents=FIRST)
def json_storage_size(document: str) -> int:
    return 1 + _value_bytes(parse_argument(document, 1, "json_storage_size"))


@builtin("json_storage_free", args=(DOCUMENT,), returns=types.INT, documents=FIRST)
def json_storage_free(document: str) -> int:
    """Return 0 for a valid document: an update rewrites the whole document, so it never leaves a gap."""
    parse_argument(document, 1, "json_storage_free")
    return 0


def _value_bytes(value: JsonNode) -> int:
    """Return the size of a value without its type byte."""
    if value is None or isinstance(value, bool):
        return 1
    if isinstance(value, int):
        return 2 if -(2**15) <= value < 2**15 else 4 if -(2**31) <= value < 2**31 else 8
    if isinstance(value, float):
        return 8
    if isinstance(value, Decimal | TaggedString):
        return 1 + _with_length(_opaque_bytes(value))
    if isinstance(value, str):
        return _with_length(len(value.encode()))
    return _container_bytes(value)


def _with_length(size: int) -> int:
    """Add the bytes of a length prefix, which has seven bits in each."""
    return size + max(1, (size.bit_length() + 6) // 7)


def _opaque_bytes(value: Decimal | TaggedString) -> int:
    if isinstance(value, Decimal):
        whole, _, fraction = f"{value.copy_abs():f}".partition(".")
        return 2 + sum(len(digits) // 9 * 4 + (len(digits) % 9 + 1) // 2 for digits in (whole, fraction))
    return len(base64.b64decode(value.rpartition(":")[2])) if value.tag >= JsonTag.BIT else 8


def _container_bytes(container: dict[str, JsonNode] | list[JsonNode]) -> int:
    keys = [len(key.encode()) for key in container] if isinstance(container, dict) else []
    values = container.values() if isinstance(container, dict) else container
    sizes = [(_value_bytes(value), value is None or isinstance(value, int)) for value in values]

    def total(offset_bytes: int) -> int:
        # A literal or an integer that fits takes the place of its offset.
        data = sum(size for size, can_inline in sizes if not (can_inline and size <= offset_bytes))
        return 2 * offset_bytes + len(keys) * (offset_bytes + 2) + sum(keys) + len(sizes) * (1 + offset_bytes) + data

    small = total(2)
    return small if small <= _MAX_SMALL_BYTES else total(4)
