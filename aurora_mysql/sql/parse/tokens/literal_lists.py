"""Read a very long IN list in bulk. Tokenizing each literal would take longer than running the query."""

from __future__ import annotations

import re

#: Shorter lists are tokenized normally.
BULK_READ_THRESHOLD = 1_000
#: The number of literals per regex match, which bounds how long it holds the GIL.
_BATCH_SIZE = 10_000

_INTEGER, _STRING = r"\d{1,18}", r"'[^'\\]*'"
_RUNS = {
    kind: re.compile(rf"{one}(?:\s*,\s*{one}){{0,{_BATCH_SIZE - 1}}}")
    for kind, one in (("i", _INTEGER), ("s", _STRING))
}
_STRING_VALUE = re.compile(r"'([^']*)'")
_COMMA = re.compile(r"\s*,\s*")
_END = re.compile(r"\s*\)")


def try_read_list(sql: str, offset: int) -> tuple[str, tuple[int | str, ...], int] | None:
    """Read a long list of only integers or only strings without escapes, from `offset` to a closing parenthesis.

    Return its kind, values and end offset, or None for any other list.
    """
    kind = "s" if sql[offset] == "'" else "i"
    run, values = _RUNS[kind], list[int | str]()
    while (part := run.match(sql, offset)) is not None:
        text = part.group()
        if kind == "i":
            values += [int(digits) for digits in text.split(",")]
        else:
            values += _STRING_VALUE.findall(text)
        offset = part.end()
        comma = _COMMA.match(sql, offset) if len(values) % _BATCH_SIZE == 0 else None
        if comma is None:
            is_complete = len(values) >= BULK_READ_THRESHOLD and _END.match(sql, offset) is not None
            return (f"*{kind}", tuple(values), offset) if is_complete else None
        offset = comma.end()
    return None
