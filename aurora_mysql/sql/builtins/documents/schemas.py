"""Reduce a client's JSON schema to the keywords that MySQL applies.

MySQL ignores unknown and malformed keywords, and so they are dropped. That includes ``id`` and ``$schema``. Each
``$ref`` is resolved here, within the schema, so the validating library never has an address to fetch.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterable
from typing import TypeGuard
from urllib.parse import quote, unquote

import regex

from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.udf.numeric import parse_clamped_integer

#: The key under which a reduced schema has its location in the client's schema.
LOCATION = "location"
#: The key for properties, patternProperties and additionalProperties, which are applied together.
MEMBERS = "members"

_TYPES = ("null", "boolean", "object", "array", "string", "number", "integer")
#: Compiling a pattern expands its counted repetitions, and nested ones multiply.
_MAX_REPETITIONS = 100_000
_COUNT = re.compile(r"([)}]?)\{(\d{1,12})")

#: The values of the keywords, and the subschema's location.
Subschema = dict[str, object]
#: The value of `MEMBERS`: the subschemas by name, those by pattern, and the rule for the other members.
MemberRules = tuple[dict[str, Subschema], list[tuple["regex.Pattern[str]", Subschema]], Subschema | bool]


def format_pointer(steps: Iterable[str | int]) -> str:
    """Return a JSON pointer as a URI fragment."""
    return "#" + "".join("/" + quote(str(step).replace("~", "~0").replace("/", "~1"), safe="") for step in steps)


def is_number(value: JsonNode) -> TypeGuard[float]:
    return type(value) in (int, float)


def _is_count(value: JsonNode) -> bool:
    return type(value) is int and value >= 0


#: The keywords that have no subschemas, each with the test of a well-formed value.
_SIMPLE_KEYWORDS: dict[str, Callable[[JsonNode], bool]] = {
    "minimum": is_number,
    "maximum": is_number,
    "exclusiveMinimum": lambda value: value is True,
    "exclusiveMaximum": lambda value: value is True,
    "multipleOf": lambda value: is_number(value) and value > 0,
    "uniqueItems": lambda value: value is True,
    "required": lambda value: isinstance(value, list) and all(isinstance(name, str) for name in value),
    **dict.fromkeys(("minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties"), _is_count),
    "enum": lambda value: isinstance(value, list) and bool(value),
}


def _try_compile(pattern: JsonNode) -> regex.Pattern[str] | None:
    """Compile a pattern, or return None for an invalid one, which MySQL ignores."""
    if not isinstance(pattern, str):
        return None
    counts = _COUNT.findall(pattern)
    nested = math.prod(max(parse_clamped_integer(count), 1) for after_group, count in counts if after_group)
    single = sum(parse_clamped_integer(count) for after_group, count in counts if not after_group)
    if nested * max(1, single) > _MAX_REPETITIONS:
        raise mysql_error(ER.REGEXP_STACK_OVERFLOW)
    try:
        return regex.compile(pattern, regex.ASCII, cache_pattern=False)
    except (regex.error, ValueError, RecursionError, OverflowError):
        return None


class Schema:
    """A reduced schema. The keywords of each subschema are in the order in which MySQL reports violations."""

    def __init__(self, source: dict[str, JsonNode]) -> None:
        self._source = source
        #: The target of each ``$ref``, by its location.
        self.targets: dict[str, Subschema] = {}
        self._references: list[list[str | int]] = []
        self.root = self._reduce(source, [])
        while self._references:
            steps = self._references.pop()
            if (location := format_pointer(steps)) not in self.targets:
                self.targets[location] = self._reduce(self._find(steps), steps)

    def _find(self, steps: list[str | int]) -> JsonNode:
        value: JsonNode = self._source
        for step in steps:
            members = {str(n): item for n, item in enumerate(value)} if isinstance(value, list) else value
            value = members.get(str(step)) if isinstance(members, dict) else None
        return value

    def _reduce(self, source: JsonNode, steps: list[str | int]) -> Subschema:
        reduced: Subschema = {LOCATION: format_pointer(steps)}
        if not isinstance(source, dict):
            return reduced
        if isinstance(reference := source.get("$ref"), str):
            if not reference.startswith("#"):
                raise unsupported("references in JSON Schema")
            target: list[str | int] = [
                step.replace("~1", "/").replace("~0", "~") for step in unquote(reference).split("/")[1:]
            ]
            self._references.append(target)
            return reduced | {"$ref": format_pointer(target)}
        if isinstance(names := source.get("type"), str | list):
            reduced["type"] = [name for name in ([names] if isinstance(names, str) else names) if name in _TYPES]
        reduced |= self._reduce_children(source, steps)
        if (pattern := _try_compile(source.get("pattern"))) is not None:
            reduced["pattern"] = pattern
        for keyword, is_well_formed in _SIMPLE_KEYWORDS.items():
            if is_well_formed(source.get(keyword)):
                reduced[keyword] = source[keyword]
        return reduced | self._reduce_combinations(source, steps)

    def _reduce_children(self, source: dict[str, JsonNode], steps: list[str | int]) -> Subschema:
        """Return the keywords that apply to the members of an object or the items of an array."""

        def named(keyword: str) -> dict[str, Subschema]:
            members = value if isinstance(value := source.get(keyword), dict) else {}
            return {name: self._reduce(member, [*steps, keyword, name]) for name, member in members.items()}

        def additional(keyword: str) -> Subschema | bool:
            value = source.get(keyword)
            return self._reduce(value, [*steps, keyword]) if isinstance(value, dict) else value is not False

        patterns = [(_try_compile(pattern), member) for pattern, member in named("patternProperties").items()]
        valid = [(pattern, member) for pattern, member in patterns if pattern]
        members: MemberRules = (named("properties"), valid, additional("additionalProperties"))
        reduced: Subschema = {} if members == ({}, [], True) else {MEMBERS: members}
        if isinstance(items := source.get("items"), list):
            reduced["items"] = [self._reduce(item, [*steps, "items", n]) for n, item in enumerate(items)]
            reduced["additionalItems"] = additional("additionalItems")
        elif isinstance(items, dict):
            reduced["items"] = self._reduce(items, [*steps, "items"])
        return reduced

    def _reduce_combinations(self, source: dict[str, JsonNode], steps: list[str | int]) -> Subschema:
        """Return the keywords that apply other schemas to the same value."""
        reduced: Subschema = {}
        if isinstance(dependencies := source.get("dependencies"), dict):
            reduced["dependencies"] = {
                name: self._reduce({"required": needed} if isinstance(needed, list) else needed, steps)
                for name, needed in dependencies.items()
            }
        for keyword in ("allOf", "anyOf", "oneOf"):
            if isinstance(choices := source.get(keyword), list) and choices:
                reduced[keyword] = [self._reduce(choice, [*steps, keyword, n]) for n, choice in enumerate(choices)]
        if isinstance(source.get("not"), dict):
            reduced["not"] = self._reduce(source["not"], [*steps, "not"])
        return reduced
