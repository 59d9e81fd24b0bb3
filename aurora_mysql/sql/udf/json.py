"""Parse, normalize and compare JSON documents, which are stored as text in the form that MySQL prints."""

from __future__ import annotations

import json
import re
import struct
from decimal import Decimal
from typing import Any, NoReturn

from aurora_mysql.catalog.values.json_format import JsonError, dump_json, parse_json, parse_json_number
from aurora_mysql.catalog.values.json_incremental import load_json
from aurora_mysql.catalog.values.json_tags import TAG_UNIT, JsonTag, TaggedString, parse_tagged
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.udf.registry import udf


def loads(text: str) -> JsonNode:
    """Parse a value that goes into a document. A number that was a DECIMAL keeps its digits."""
    return parse_tagged(text) if TAG_UNIT in text else load_json(text, _DECODER)


def _parse_integer(token: str) -> int | Decimal:
    """An integer beyond 64 bits was a DECIMAL, because a DOUBLE would have a point or an exponent."""
    value = int(token)
    return value if -(2**63) <= value < 2**64 else Decimal(token)


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(name)


_DECODER = json.JSONDecoder(parse_constant=_reject_constant, parse_float=parse_json_number, parse_int=_parse_integer)


def parse_argument(text: str, position: int, function: str) -> JsonNode:
    try:
        return parse_json(text)
    except JsonError as error:
        raise mysql_error(ER.INVALID_JSON_TEXT_IN_PARAM, position, function, error.reason, error.position, "") from None


def parse_string(quoted: str, *, strict: bool = True) -> str:
    """Parse a JSON string. Raises json.JSONDecodeError, also for half of a surrogate pair, which UTF-8 can't encode."""
    text: str = json.loads(quoted, strict=strict)
    try:
        text.encode()
    except UnicodeEncodeError as error:
        raise json.JSONDecodeError("The surrogate pair in string is invalid.", quoted, error.start + 1) from None
    return text


def json_quote(text: str) -> str:
    return json.dumps(text, ensure_ascii=False)


@udf("my_json_normal", ["VARCHAR"], "VARCHAR")
def json_normal(text: str) -> str:
    return dump_json(parse_argument(text, 1, "cast_as_json"))


_STRING_OR_NUMBER = re.compile(rf'"(?:[^"\\]++|\\.)*+"|(?:{TAG_UNIT})?(-?\d[-+.\deE]*+)')


@udf("my_json_key", ["VARCHAR"], "VARCHAR")
def json_key(document: str) -> str:
    """Rewrite a normalized document so that equal numbers have the same text: 10, 10.0 and 1e1 all become 10."""
    return _STRING_OR_NUMBER.sub(lambda match: _spell_number(match[1]) if match[1] else match[0], document)


def _spell_number(token: str) -> str:
    text = format(Decimal(token) or Decimal(0), "f")
    return text.rstrip("0").removesuffix(".") if "." in text else text


@udf("my_json_join_key", ["VARCHAR"], "BLOB")
def json_join_key(document: str) -> bytes:
    return json_key(dump_json(loads(document))).encode(errors="surrogatepass")


@udf("my_json_order", ["VARCHAR"], "BLOB")
def json_order(document: str) -> bytes:
    """Return a sort key that agrees with `compare`."""
    return order_key(loads(document))


def order_key(value: JsonNode) -> bytes:
    """Return the sort key of a parsed value. Fractions that round to the same DOUBLE have the same key."""
    rank = bytes([_rank(value) + 1])
    if value is None or isinstance(value, bool):
        return rank + bytes([bool(value)])
    if isinstance(value, int | float | Decimal):
        (bits,) = struct.unpack(">Q", struct.pack(">d", value or 0))
        # A DOUBLE is at most 1,024 away from a 64-bit integer.
        excess = int(value) - int(float(value)) if 2**53 <= abs(int(value)) < 2**64 else 0
        return rank + struct.pack(">QH", bits ^ (_SIGN if bits < _SIGN else 2 * _SIGN - 1), excess + 2048)
    if isinstance(value, TaggedString) and value.tag is JsonTag.TIME:
        return rank + struct.pack(">Q", _time_number(value) + _SIGN)
    if isinstance(value, str):
        return rank + value.encode(errors="surrogatepass").replace(b"\0", b"\0\1") + b"\0\0"
    if isinstance(value, list):
        return rank + b"".join(map(order_key, value)) + b"\0"
    keys = sorted(value)
    return rank + struct.pack(">I", len(value)) + order_key([*keys]) + order_key([value[key] for key in keys])


_SIGN = 1 << 63
#: JSON types from lowest to highest in a comparison.
_RANKS: list[type] = [type(None), int, str, dict, list, bool]


def _time_number(time: str) -> int:
    """Return the digits of a TIME value as a number, which orders negative and three-digit hours too."""
    return int(time.replace(":", "").replace(".", ""))


def _rank(value: JsonNode) -> int:
    if isinstance(value, TaggedString):
        return len(_RANKS) + value.tag
    return _RANKS.index(int if isinstance(value, float | Decimal) else type(value))


def compare(first: Any, second: Any) -> int:
    """Return -1, 0 or 1. Strings compare by code point and arrays item by item. The order of objects is arbitrary."""
    ranks = _rank(first), _rank(second)
    if ranks[0] != ranks[1]:
        return -1 if ranks[0] < ranks[1] else 1
    if first is None:
        return 0
    if isinstance(first, list):
        for a, b in zip(first, second, strict=False):
            order = compare(a, b)
            if order:
                return order
        return (len(first) > len(second)) - (len(first) < len(second))
    if isinstance(first, dict):
        if len(first) != len(second):
            return -1 if len(first) < len(second) else 1
        keys, other_keys = sorted(first), sorted(second)
        if keys != other_keys:
            return -1 if keys < other_keys else 1
        return compare([first[key] for key in keys], [second[key] for key in keys])
    if isinstance(first, TaggedString) and first.tag is JsonTag.TIME:
        first, second = _time_number(first), _time_number(second)
    elif {type(first), type(second)} == {float, Decimal}:
        first, second = Decimal(str(first)), Decimal(str(second))  # A DOUBLE counts as its shortest digits.
    return int(first > second) - int(first < second)


@udf("my_json_compare", ["VARCHAR", "VARCHAR"], "BIGINT")
def json_compare(first: str, second: str) -> int:
    return compare(loads(first), loads(second))
