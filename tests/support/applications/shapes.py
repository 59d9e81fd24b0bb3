"""Group the measurements of a replay by statement shape and kind, and format them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from statistics import median

from pymysql.constants import COMMAND

from tests.support.applications.recorder import Event

_LITERAL = re.compile(r"'(?:[^'\\]|\\.|'')*'|(?<![\w`])\d+(?:\.\d+)?(?:e[+-]?\d+)?\b|(?<=SAVEPOINT )\S+", re.DOTALL)
_IN_LIST = re.compile(r"\bIN \(\?(?:, ?\?)*\)")
_LONG_SELECT_LIST = re.compile(r"(?<=SELECT )(?:(?! FROM |SELECT ).){60,}(?= FROM |SELECT )")
_COMMENT = re.compile(r"/\*.*?\*/")
_PLANNED = re.compile(r"[( ]*(SELECT|WITH|INSERT|REPLACE|UPDATE|DELETE)\b", re.IGNORECASE)
_COMMAND_NAMES = {
    COMMAND.COM_CONNECT: "Connect",
    COMMAND.COM_QUIT: "Quit",
    COMMAND.COM_PING: "Ping",
    COMMAND.COM_INIT_DB: "Init DB",
    COMMAND.COM_STMT_CLOSE: "Close statement",
}
#: The first pattern that matches a shape gives its kind.
_KINDS = {
    "connect, disconnect": r"^(Connect|Quit)$",
    "prepare, close": r"^(Prepare|Close)\b",
    "SET, transaction control": r"^(SET|BEGIN|START|COMMIT|ROLLBACK|SAVEPOINT|RELEASE)\b",
    "information_schema, SHOW": r"^(SHOW|DESCRIBE)\b|\binformation_schema\b",
    "INSERT": r"^(INSERT|REPLACE)\b",
    "UPDATE, DELETE": r"^(UPDATE|DELETE)\b",
    "DDL": r"^(CREATE|ALTER|DROP)\b",
    "full-text search": r"\bAGAINST\b",
    "subquery, derived table": r"\( ?SELECT\b",
    "aggregate": r"\b(COUNT|SUM|MIN|MAX|AVG)\(|\bGROUP BY\b",
    "join": r"\bJOIN\b",
    "read of one table": r"\bFROM\b",
    "SELECT without a table": r"^SELECT\b",
    "other": "",
}
_FIRST, _REPEATED, _ALL = slice(1), slice(1, None), slice(None)


@dataclass
class Shape:
    """The executions of statements that differ only in their literals and in the lengths of their IN lists."""

    application: str
    text: str
    kind: str
    example: str
    us_s: list[float] = field(default_factory=list)
    peer_s: list[float] = field(default_factory=list)


def normalize(event: Event) -> str:
    """Return the shape of an event."""
    if event.command not in (COMMAND.COM_QUERY, COMMAND.COM_STMT_EXECUTE, COMMAND.COM_STMT_PREPARE):
        return _COMMAND_NAMES.get(event.command, f"Command {event.command}")
    text = _IN_LIST.sub("IN (...)", " ".join(_COMMENT.sub("", _LITERAL.sub("?", event.sql)).split()))
    return f"Prepare {text}" if event.command == COMMAND.COM_STMT_PREPARE else text


def is_planned(shape: str) -> bool:
    return _PLANNED.match(shape) is not None


def count_planned_shapes(events: Sequence[Event]) -> int:
    """Return the number of shapes that need a plan, which are those of queries and row writes."""
    return len(set(filter(is_planned, map(normalize, events))))


def group_by_shape(
    application: str, events: Sequence[Event], ours_s: Sequence[float], theirs_s: Sequence[float]
) -> list[Shape]:
    shapes: dict[str, Shape] = {}
    for event, us_s, peer_s in zip(events, ours_s, theirs_s, strict=True):
        text = normalize(event)
        if text not in shapes:
            kind = next(kind for kind, pattern in _KINDS.items() if re.search(pattern, text, re.IGNORECASE))
            shapes[text] = Shape(application, text, kind, event.sql or text)
        shapes[text].us_s.append(us_s)
        shapes[text].peer_s.append(peer_s)
    return list(shapes.values())


def format_shapes(shapes: Sequence[Shape], worst_count: int) -> Iterator[str]:
    """Yield the lines of the report."""
    yield f"{'count':>7} {'us':>9} {'MySQL':>9} {'us/MySQL':>8}  (server CPU milliseconds, with the idle rates)"
    yield _format_line("total", shapes, _ALL)
    for name in dict.fromkeys(shape.application for shape in shapes):
        yield _format_line(name, [shape for shape in shapes if shape.application == name], _ALL)
    for title, part in (("Repeated executions", _REPEATED), ("First executions", _FIRST)):
        yield f"\n{title}"
        yield _format_line("all kinds", shapes, part)
        for kind in _KINDS:
            if selected := [shape for shape in shapes if shape.kind == kind and shape.us_s[part]]:
                yield _format_line(kind, selected, part)
    us_s, peer_s = median(shape.us_s[0] for shape in shapes), median(shape.peer_s[0] for shape in shapes)
    yield _format_times("median", 1, us_s, peer_s)
    yield "\nShapes that lose the most time"
    for shape in sorted(shapes, key=lambda shape: sum(shape.peer_s) - sum(shape.us_s))[:worst_count]:
        text = _LONG_SELECT_LIST.sub("...", shape.text.replace("`", ""))
        yield _format_line(f"{shape.application}: {text[:200]}", [shape], _ALL)


def _format_line(label: str, shapes: Sequence[Shape], part: slice) -> str:
    us_s = [cpu_s for shape in shapes for cpu_s in shape.us_s[part]]
    return _format_times(label, len(us_s), sum(us_s), sum(sum(shape.peer_s[part]) for shape in shapes))


def _format_times(label: str, count: int, us_s: float, peer_s: float) -> str:
    ratio = f"{us_s / peer_s:.2f}" if peer_s else "-"
    return f"{count:7} {us_s * 1e3:9.2f} {peer_s * 1e3:9.2f} {ratio:>8}  {label}"
