"""Replace 'now', 'today' and the like by the transaction's time. The mirror would read its own clock for them."""

from __future__ import annotations

import re

from aurora_mysql.postgresql.mirror.connection import MirrorConnection, Parameters
from aurora_mysql.postgresql.mirror.relative_words import TIME_TYPES, WORD, is_relative, read_times, replace_words
from aurora_mysql.postgresql.statement import Statement
from aurora_mysql.postgresql.tree import Node, walk

_LITERAL = re.compile(rb"'[\w :.+/-]{3,60}'(?!')")


def _is_time_cast(node: Node) -> bool:
    return node["node"] == "COERCEVIAIO" and node["resulttype"] in TIME_TYPES


def _find_constant(node: Node) -> Node | None:
    """Return the constant that a node reads as a date or time, also by way of text."""
    if _is_time_cast(node) and node["arg"]["node"] == "CONST":
        return dict(node["arg"])
    return node if node["node"] == "CONST" and node["consttype"] in TIME_TYPES else None


async def pin_literals(mirror: MirrorConnection, statement: Statement) -> str | None:
    """Return the statement's text with absolute times, or None if it has no relative ones."""
    source = statement.sql.encode()
    starts = {constant["location"] for constant in filter(None, map(_find_constant, walk(statement.tree)))}
    literals = filter(None, (_LITERAL.match(source, start) for start in sorted(starts, reverse=True) if start >= 0))
    if not (relative := [literal for literal in literals if WORD.search(literal[0].decode())]):
        return None
    times = await read_times(mirror)
    for literal in relative:
        source = (
            source[: literal.start()] + replace_words(literal[0].decode(), times).encode() + source[literal.end() :]
        )
    return source.decode()


def _is_time(statement: Statement, number: int) -> bool:
    """Return True if a parameter is a date or time, or a text that the statement only casts to one."""
    if statement.param_types[number - 1] in TIME_TYPES:
        return True
    nodes = list(walk(statement.tree))
    uses = {id(node) for node in nodes if node.get("paramid") == number}
    casts = {id(node["arg"]) for node in nodes if _is_time_cast(node)}
    return bool(uses) and uses <= casts


async def pin_parameters(mirror: MirrorConnection, statement: Statement, params: Parameters) -> Parameters:
    """Return a client's values with absolute times."""
    relative = {
        at: value
        for at, value in enumerate(params)
        if isinstance(value, str) and is_relative(value) and _is_time(statement, at + 1)
    }
    if not relative:
        return params
    times = await read_times(mirror)
    return [replace_words(relative[at], times) if at in relative else value for at, value in enumerate(params)]
