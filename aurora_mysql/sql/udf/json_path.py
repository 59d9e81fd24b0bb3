"""JSON path expressions: parsing them, and finding and assigning values in a parsed document."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterable
from typing import Any, TypeGuard

from aurora_mysql.catalog.values.value_types import JsonNode
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.udf.json import parse_string
from aurora_mysql.sql.udf.numeric import parse_clamped_integer
from aurora_mysql.util.memoize import bounded_cache

_STEP = re.compile(
    r"""\s*(?:
        \.\s*(?: "((?:[^"\\]|\\.)*)" | ([A-Za-z_$\u0080-\uffff][\w$]*) | (\*) )
      | \[\s*+(?: (\*) | (last)?\s*+(-?\s*+[0-9]++)?\s*+ (?:(?<=\s)to\s++(last)?\s*+(-?\s*+[0-9]++)?)? )\s*+\]
      | (\*\*)
    )""",
    re.VERBOSE,
)
_ANY_MEMBER, _ANY_ITEM, _ANY_DEPTH = ("*",), ("[*]",), ("**",)
#: No array has an item at this index.
_MAX_INDEX = 2**32

#: A member's key, or an array index (negative from the end).
SimpleStep = str | int
#: A simple step, one of the three wildcards, or ("to", first, last).
Step = SimpleStep | tuple[str] | tuple[str, int, int]


@bounded_cache(calls=2048, items=1_000_000)
def parse_path(path: str) -> tuple[Step, ...]:
    """Return the steps of a path. Raises 3143 if it is invalid."""
    path = path.strip()
    if not path.startswith("$"):
        raise mysql_error(ER.INVALID_JSON_PATH, 1, "")
    steps: list[Step] = []
    position = 1
    while position < len(path):
        match = _STEP.match(path, position)
        if match is None or not any(group is not None for group in match.groups()):
            raise mysql_error(ER.INVALID_JSON_PATH, position + 1, "")
        quoted, name, any_member, any_item, last, index, end_last, end_index, any_depth = match.groups()
        if end_last or end_index is not None:
            steps.append(("to", _index(last, index), _index(end_last, end_index)))
        elif quoted is not None or name is not None:
            steps.append(name or _parse_key(quoted, match.end()))
        elif any_member or any_item or any_depth:
            steps.append(_ANY_MEMBER if any_member else _ANY_ITEM if any_item else _ANY_DEPTH)
        else:
            steps.append(_index(last, index))
        position = match.end()
    return tuple(steps)


def _parse_key(quoted: str, position: int) -> str:
    try:
        return parse_string(f'"{quoted}"')
    except json.JSONDecodeError:
        raise mysql_error(ER.INVALID_JSON_PATH, position, "") from None


def _index(last: str | None, digits: str | None) -> int:
    index = max(-_MAX_INDEX, min(parse_clamped_integer("".join((digits or "0").split())), _MAX_INDEX))
    return index - 1 if last else index


def has_wildcard(path: str) -> bool:
    """Return True if `path` has a wildcard or a range, and so may match several values."""
    return not _are_simple(parse_path(path))


def _are_simple(steps: tuple[Step, ...]) -> TypeGuard[tuple[SimpleStep, ...]]:
    return tuple not in map(type, steps)


def parse_simple_path(path: str) -> tuple[SimpleStep, ...]:
    """Return the steps of a path to a single value. Raises 3149 if it has a wildcard or a range."""
    steps = parse_path(path)
    if not _are_simple(steps):
        raise mysql_error(ER.INVALID_JSON_PATH_WILDCARD)
    return steps


def find(root: JsonNode, path: str) -> list[JsonNode]:
    """Return all values that `path` matches."""
    steps = parse_path(path)
    if _ANY_DEPTH in steps:
        start: dict[tuple[int, SimpleStep], JsonNode] = {(0, 0): root}
        return list(_walk(start, steps, lambda _, parent, key: (id(parent), key), wraps_values=True).values())
    values = [root]
    for step in steps:
        matches: list[JsonNode] = []
        for value in values:
            if isinstance(step, str | int):
                matches += value_at(value, (step,))
            elif _matches_itself(value, step):
                matches.append(value)
            else:
                matches += [child for _, child in _matching_children(value, step)]
        values = matches
    return values


def _matching_children(value: JsonNode, step: Step) -> Iterable[tuple[SimpleStep, JsonNode]]:
    """Return the children of `value` that `step` selects, each with its key or index."""
    if isinstance(value, dict):
        if isinstance(step, str):
            return [(step, value[step])] if step in value else ()
        return value.items() if step in (_ANY_MEMBER, _ANY_DEPTH) else ()
    if not isinstance(value, list) or isinstance(step, str) or step == _ANY_MEMBER:
        return ()
    return enumerate(value) if step in (_ANY_ITEM, _ANY_DEPTH) else [(n, value[n]) for n in _indexes(step, len(value))]


def _indexes(step: int | tuple[str] | tuple[str, int, int], length: int) -> range:
    """Return the indexes that an index or a range selects in an array of `length` items."""
    first, last = (n if n >= 0 else length + n for n in ((step, step) if isinstance(step, int) else step[1:]))
    return range(max(first, 0), min(last + 1, length))


def _matches_itself(value: JsonNode, step: Step) -> bool:
    """Return True if `step` takes `value` for an array of one item, and selects that item."""
    if isinstance(step, str) or (isinstance(step, tuple) and step[0] != "to"):
        return False
    return not isinstance(value, list) and bool(_indexes(step, 1))


def _walk[Place](
    found: dict[Place, JsonNode],
    steps: tuple[Step, ...],
    locate: Callable[[Place, JsonNode, SimpleStep], Place],
    *,
    wraps_values: bool,
) -> dict[Place, JsonNode]:
    """Return the matches of `steps` by their places. ``**`` can reach a place in exponentially many ways.

    `locate` gives the place of a child from its parent's place, its parent and its key. With `wraps_values`, an index
    takes any other value for an array of one item.
    """
    for step in steps:
        matches: dict[Place, JsonNode] = {}
        pending = list(reversed(found.items()))
        while pending:
            place, value = pending.pop()
            if step == _ANY_DEPTH and place in matches:
                continue
            children = [(locate(place, value, key), child) for key, child in _matching_children(value, step)]
            if step == _ANY_DEPTH:
                matches[place] = value
                pending += reversed(children)
            else:
                matches.update([(place, value)] if wraps_values and _matches_itself(value, step) else children)
        found = matches
    return found


def value_at(value: JsonNode, steps: tuple[SimpleStep, ...]) -> list[JsonNode]:
    """Return a list of the value at the end of simple `steps`, or an empty list."""
    for step in steps:
        if isinstance(step, str):
            if not isinstance(value, dict) or step not in value:
                return []
            value = value[step]
        elif isinstance(value, list):
            if not -len(value) <= step < len(value):
                return []
            value = value[step]
        elif step not in (0, -1):  # Any other value counts as an array of one item.
            return []
    return [value]


def child_path(path: str, key: SimpleStep) -> str:
    if isinstance(key, int):
        return f"{path}[{key}]"
    return f"{path}.{key}" if re.fullmatch(r"[A-Za-z_]\w*", key) else f"{path}.{json.dumps(key)}"


def expand_path(root: JsonNode, steps: tuple[Step, ...]) -> Iterable[str]:
    """Return the paths, without wildcards, of the values that `steps` match."""
    return _walk({"$": root}, steps, lambda path, _, key: child_path(path, key), wraps_values=False)


def resolve_steps(root: JsonNode, steps: tuple[SimpleStep, ...]) -> tuple[SimpleStep, ...]:
    """Return simple `steps` without the indexes that select a value that is not an array, as ``[0]`` does."""
    kept: list[SimpleStep] = []
    values = [root]
    for step in steps:
        if not (values and _matches_itself(values[0], step)):
            kept.append(step)
        values = values and value_at(values[0], (step,))
    return tuple(kept)


def assign(root: JsonNode, path: str, value: JsonNode, *, create: bool, replace: bool) -> JsonNode:
    """Set the value at `path` if it is missing (`create`) or present (`replace`), and return the new root."""
    holder = [root]
    *steps, last = 0, *resolve_steps(root, parse_simple_path(path))
    for parent in value_at(holder, tuple(steps)):
        if isinstance(last, str):
            if isinstance(parent, dict) and (replace if last in parent else create):
                parent[last] = value
        elif isinstance(parent, list) and -len(parent) <= last < len(parent):
            if replace:
                parent[last] = value
        elif create:
            # A value that is not an array becomes the first item of one.
            items: list[JsonNode] = parent if isinstance(parent, list) else [parent]
            items.insert(0 if last < 0 else len(items), value)
            container: Any = value_at(holder, tuple(steps[:-1]))[0]
            container[steps[-1]] = items
    return holder[0]
