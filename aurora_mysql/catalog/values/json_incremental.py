"""Parses long JSON documents in many small calls, because Python's parser holds the GIL for a whole call."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from typing import Any

from aurora_mysql.catalog.values.value_types import JsonNode

#: Documents up to this length parse in a few milliseconds, and take a single call.
_INCREMENTAL_THRESHOLD = 200_000
#: Levels of objects that are walked in Python. So is the first array, whose items are usually short.
_LEVELS = 2
#: A run of numbers in an array, parsed in one call, which is ten times faster than one by one.
_NUMBERS = re.compile(r"(?:[-+.\deE]{1,40}, ?){8,10000}")
_SPACE = re.compile(r"[ \t\n\r]*")

#: Returns the value at an offset and its end. The character at the offset decides the type of the value.
_Scanner = Callable[[str, int], tuple[Any, int]]


def load_json(text: str, decoder: json.JSONDecoder) -> JsonNode:
    """Return ``decoder.decode(text)``. Raises ValueError, RecursionError and any error of the decoder's hooks."""
    if len(text) > _INCREMENTAL_THRESHOLD:
        scan: _Scanner = decoder.scan_once  # type: ignore[attr-defined]
        try:
            value, end = _parse_value(scan, text, _skip_space(text, 0), _LEVELS)
            if _skip_space(text, end) == len(text):
                return value
        except (StopIteration, IndexError, json.JSONDecodeError):
            pass  # decode() below reports the error
    document: JsonNode = decoder.decode(text)
    return document


def _skip_space(text: str, at: int) -> int:
    match = _SPACE.match(text, at)
    return at if match is None else match.end()


def _parse_value(scan: _Scanner, text: str, at: int, levels: int) -> tuple[JsonNode, int]:
    """Return the value that starts at `at`, and its end. Raises StopIteration, IndexError or JSONDecodeError."""
    begin = text[at]
    if not levels or begin not in "[{":
        return scan(text, at)
    is_object, items, members = begin == "{", list[JsonNode](), dict[str, JsonNode]()
    close = "}" if is_object else "]"
    at = _skip_space(text, at + 1)
    if text[at] == close:
        return members if is_object else items, at + 1
    while True:
        if not is_object and (run := _NUMBERS.match(text, at)) is not None:
            items += scan(f"[{run[0].rstrip().removesuffix(',')}]", 0)[0]
            at = _skip_space(text, run.end())
        if is_object:
            if text[at] != '"':
                raise StopIteration(at)
            name, at = scan(text, at)
            at = _skip_space(text, at)
            if text[at] != ":":
                raise StopIteration(at)
            at = _skip_space(text, at + 1)
        value, at = _parse_value(scan, text, at, levels - 1 if is_object else 0)
        if is_object:
            members[name] = value
        else:
            items.append(value)
        at = _skip_space(text, at)
        if text[at] == close:
            return members if is_object else items, at + 1
        if text[at] != ",":
            raise StopIteration(at)
        at = _skip_space(text, at + 1)
