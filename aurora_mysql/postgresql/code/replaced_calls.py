"""Decide from its text whether running code may call a function that one of its statements has just replaced."""

from __future__ import annotations

import re
from collections.abc import Sequence

from aurora_mysql.postgresql.code.announcements import list_calls
from aurora_mysql.postgresql.lexer import tokenize

#: Code that has such a text in EXECUTE leaves its later calls of that function to the session.
REPLACED_FUNCTION = re.compile(r"\bREPLACE\s+FUNCTION\s+(?:\w+\.)?(\w+)\s*\(", re.IGNORECASE)
_LINE = re.compile(r" line (\d{1,9}) at ")


def may_call_again(name: str, sql: str, frames: Sequence[tuple[str, str]], bodies: Sequence[tuple[str, str]]) -> bool:
    """`sql` is the mirror's statement, and `frames` are its running functions. `bodies` has each routine's name too."""
    tokens = list(tokenize(sql))
    strings = [one.text for one in tokens if one.kind == "string"] if tokens and tokens[0].keyword == "DO" else []
    block = max((text[text.find("'") + 1 : -1].replace("''", "'") for text in strings), key=len, default="")
    # The statement's own expressions were planned before the replacement, in PostgreSQL too.
    pending = {one.name for one in list_calls(tokens)} - {name, *(function for function, _ in frames)}
    for function, frame in frames:
        line = int(found[1]) if (found := _LINE.search(frame)) else 1
        for body in [body for other, body in bodies if other == function] if function else [block]:
            pending |= _list_later_calls(body, line)
    reached: set[str] = set()
    while pending:
        reached |= pending
        pending = {call for other, body in bodies if other in pending for call in _list_later_calls(body, 1)} - reached
    return name in reached


def _list_later_calls(body: str, line: int) -> set[str]:
    """Return the functions that the mirror may call from a line on."""
    tokens = list(tokenize(body))
    has_loop = any(one.keyword == "LOOP" for one in tokens)
    start = 0 if has_loop else sum(len(text) + 1 for text in body.split("\n")[: line - 1])
    names = {one.name for one in list_calls(tokens) if one.start >= start}
    return names - set(map(str.lower, REPLACED_FUNCTION.findall(body)))
