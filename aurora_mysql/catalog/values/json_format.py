"""Parses JSON and prints it as MySQL does: keys sorted by length and then bytes, a space after ``,`` and ``:``."""

from __future__ import annotations

import json
import math
import re
from decimal import Decimal
from typing import NoReturn

from aurora_mysql.catalog.values.json_incremental import load_json
from aurora_mysql.catalog.values.json_tags import TAG_UNIT, JsonTag, TaggedString, parse_tagged, strip_tags
from aurora_mysql.catalog.values.text_format import format_double, to_text
from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.errors import ER, mysql_error

_ESCAPED = re.compile(r'["\\\x00-\x1f]')
_CHUNK_CHARS = 1_000_000
#: Long arrays are printed in chunks, because joining and freeing their items holds the GIL.
_CHUNK_ITEMS = 50_000
_ESCAPES = {'"': '\\"', "\\": "\\\\", "\b": "\\b", "\f": "\\f", "\n": "\\n", "\r": "\\r", "\t": "\\t"}

_MESSAGES = {
    "Expecting value": "Invalid value.",
    "Expecting property name enclosed in double quotes": "Missing a name for object member.",
    "Illegal trailing comma before end of object": "Missing a name for object member.",
    "Illegal trailing comma before end of array": "Invalid value.",
    "Expecting ':' delimiter": "Missing a colon after a name of object member.",
    "Extra data": "The document root must not be followed by other values.",
    "Unterminated string starting at": "Missing a closing quotation mark in string.",
    "Invalid control character at": "Invalid encoding in string.",
    "Invalid \\escape": "Invalid escape character in string.",
    "Invalid \\uXXXX escape": "Incorrect hex digit after \\u escape in string.",
}


#: The smallest power of ten that exceeds the DOUBLE range.
_TOO_BIG = 10**309
_TOO_BIG_MESSAGE = "Number too big to be stored in double."
#: A JSON escape for half of a UTF-16 surrogate pair.
_SURROGATE = re.compile(r"\\u[dD][89a-fA-F]")


#: Maximum nesting depth of arrays and objects.
MAX_JSON_DEPTH = 100
#: MySQL's binary format, which the binary log uses too, has two bytes for the length of a key.
_MAX_KEY_BYTES = 65_535
#: Matches a string, in order to skip it, or a bracket.
_STRING_OR_BRACKET = re.compile(r'"(?:[^"\\]++|\\.)*+"?|[\[{\]}]', re.DOTALL)


class JsonError(ValueError):
    """Invalid JSON. `reason` is MySQL's wording, and `position` the character offset."""

    def __init__(self, reason: str, position: int) -> None:
        super().__init__(reason)
        self.reason = reason
        self.position = position


def _refuse_constant(name: str) -> NoReturn:
    raise JsonError("Invalid value.", 0)


def _parse_finite_float(token: str) -> float:
    value = float(token)
    if math.isinf(value):
        raise JsonError(_TOO_BIG_MESSAGE, 0)
    return value


_DECODER = json.JSONDecoder(parse_constant=_refuse_constant, parse_float=_parse_finite_float)


def parse_json(text: str) -> JsonNode:
    """Parse a JSON document into Python values.

    Raises:
        JsonError: if `text` is not exactly one JSON document.
        MySQLError: 3157 if it is nested deeper than :data:`MAX_JSON_DEPTH`.
    """
    if not text.strip(" \t\r\n"):
        raise JsonError("The document is empty.", 0)
    try:
        value = load_json(text, _DECODER)
        if text.count("[") + text.count("{") > MAX_JSON_DEPTH and _is_too_deep(value):
            raise mysql_error(ER.JSON_DOCUMENT_TOO_DEEP)
        if (surrogate := _SURROGATE.search(text)) is not None:
            json.dumps(value, ensure_ascii=False).encode()
        return parse_tagged(text) if TAG_UNIT in text else value
    except UnicodeEncodeError as error:
        assert surrogate is not None, "only an escape can produce a lone surrogate"
        raise JsonError("The surrogate pair in string is invalid.", surrogate.start()) from error
    except RecursionError:
        raise mysql_error(ER.JSON_DOCUMENT_TOO_DEEP) from None
    except json.JSONDecodeError as error:
        if _is_prefix_too_deep(text, error.pos):
            raise mysql_error(ER.JSON_DOCUMENT_TOO_DEEP) from None
        reason = _MESSAGES.get(error.msg)
        if reason is None:
            inside = text.rfind("{", 0, error.pos) > text.rfind("[", 0, error.pos)
            reason = (
                "Missing a comma or } after an object member."
                if inside
                else "Missing a comma or ] after an array element."
            )
        raise JsonError(reason, error.pos) from error
    except JsonError:
        raise
    except ValueError as error:  # an integer of thousands of digits
        raise JsonError(_TOO_BIG_MESSAGE, 0) from error


def _is_too_deep(value: JsonNode) -> bool:
    level = [value]
    for _ in range(MAX_JSON_DEPTH):
        level = [
            inner
            for outer in level
            if isinstance(outer, dict | list)
            for inner in (outer.values() if isinstance(outer, dict) else outer)
            if isinstance(inner, dict | list)
        ]
        if not level:
            return False
    return True


def _is_prefix_too_deep(text: str, end: int) -> bool:
    """Return True if the incomplete document before `end` is already nested too deeply."""
    if text.count("[", 0, end) + text.count("{", 0, end) <= MAX_JSON_DEPTH:
        return False
    depth = 0
    for match in _STRING_OR_BRACKET.finditer(text, 0, end):
        depth += {"[": 1, "{": 1, "]": -1, "}": -1}.get(match[0], 0)
        if depth > MAX_JSON_DEPTH:
            return True
    return False


def normalise_json(text: str) -> str:
    """Return `text` as it is stored: as MySQL prints it, with type tags."""
    return dump_json(parse_json(text))


def dump_for_storage(value: JsonNode) -> str:
    """Print a document for a JSON column. Raises 3151 if a key is too long to be stored, and as `dump_json` does."""
    document = dump_json(value)
    if len(document) > _MAX_KEY_BYTES // 4 and _has_long_key(value):
        raise mysql_error(ER.JSON_KEY_TOO_BIG)
    return document


def _has_long_key(value: JsonNode) -> bool:
    pending = [value]
    while pending:
        item = pending.pop()
        if isinstance(item, dict):
            if any(len(key) > _MAX_KEY_BYTES // 4 and _count_bytes(key) > _MAX_KEY_BYTES for key in item):
                return True
            item = list(item.values())
        if isinstance(item, list):
            pending += [inner for inner in item if isinstance(inner, dict | list)]
    return False


def _count_bytes(text: str) -> int:
    return len(text.encode("utf-8", "surrogatepass"))


class ParsedJson:
    """A JSON document that was normalized off the event loop, before it is assigned to a column."""

    def __init__(self, text: str | bytes) -> None:
        self._result: str | JsonError
        try:
            self._result = dump_for_storage(parse_json(to_text(text)))
        except JsonError as error:
            self._result = error

    def result(self) -> str:
        """Return the normalized document, or raise the JsonError that parsing produced."""
        if isinstance(self._result, JsonError):
            raise self._result
        return self._result


def dump_json(value: object) -> str:
    """Print Python values as MySQL prints JSON, with type tags.

    Raises:
        JsonError: if a number exceeds the DOUBLE range.
    """
    if value is None:
        return "null"
    if value is True:
        return "true"
    if value is False:
        return "false"
    if isinstance(value, str):
        if isinstance(value, TaggedString):
            return value.tag.text + dump_json(str(value))
        if len(value) <= _CHUNK_CHARS:
            return '"' + _ESCAPED.sub(_escape, value) + '"'
        # Escape in chunks, so that other threads can take the GIL.
        return "".join(
            [
                '"',
                *(_ESCAPED.sub(_escape, value[at : at + _CHUNK_CHARS]) for at in range(0, len(value), _CHUNK_CHARS)),
                '"',
            ]
        )
    if isinstance(value, int):
        if -(1 << 63) <= value < 1 << 64:
            return str(value)
        return _dump_double(float(value) if abs(value) < _TOO_BIG else math.inf)
    if isinstance(value, float):
        return _dump_double(value)
    if isinstance(value, Decimal):
        return JsonTag.DECIMAL.text + format(value, "f")
    if isinstance(value, list | tuple):
        if len(value) <= _CHUNK_ITEMS:
            return "[" + ", ".join(map(dump_json, value)) + "]"
        starts = range(0, len(value), _CHUNK_ITEMS)
        return f"[{', '.join([', '.join(map(dump_json, value[at : at + _CHUNK_ITEMS])) for at in starts])}]"
    if isinstance(value, dict):
        keys = sorted(value, key=lambda k: (len(raw := k.encode("utf-8", "surrogatepass")), raw))
        return "{" + ", ".join(f"{dump_json(k)}: {dump_json(value[k])}" for k in keys) + "}"
    return dump_json(str(value))


def _escape(match: re.Match[str]) -> str:
    return _ESCAPES.get(match.group()) or f"\\u{ord(match.group()):04x}"


def parse_json_number(token: str) -> float | Decimal:
    """Parse a non-integer number printed by :func:`dump_json`: as a float if it has DOUBLE format, else a Decimal."""
    value = float(token)
    return value if token == _dump_double(value) or "e" in token.lower() else Decimal(token)


def _dump_double(value: float) -> str:
    if math.isinf(value):
        raise JsonError(_TOO_BIG_MESSAGE, 0)
    text = format_double(value)
    return text if "." in text or "e" in text else text + ".0"


def json_number_text(document: str) -> str:
    """Return the string to parse when a JSON value is used as a number: a string's content, or 1 or 0 for a boolean."""
    return "1" if document == "true" else "0" if document == "false" else strip_tags(document).strip('"')
