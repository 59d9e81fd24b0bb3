"""Locate the items of each SELECT in a statement's text, without tokenizing all of it."""

from __future__ import annotations

import re

from aurora_mysql.sql.parse.tokens.keywords import SELECT_MODIFIERS
from aurora_mysql.sql.parse.tokens.scanner import find_quote_end

#: Words that end a select list at its own nesting level.
_ENDS = ["WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "UNION", "EXCEPT", "INTERSECT", "INTO", "FOR", "LOCK", "WINDOW"]
_ENDS += ["PROCEDURE", r"FROM(?!\s+FIRST\s+(?:OVER|RESPECT\s+NULLS)\b)"]  # NTH_VALUE has a FROM of its own.
_COMMENT = r"/\*|--(?=[\s\x00-\x1f]|\Z)|\#"
#: Short quoted names are matched whole, which is faster than calling the scanner.
_PUNCTUATION = rf"""(?P<name>`[^`]{{1,64}}+`(?:\.`[^`]{{1,64}}+`)?)|(?P<quote>['"`])|(?P<comment>{_COMMENT})|[()]"""
_DELIMITER = re.compile(
    # The lookahead rejects most positions with a single test.
    rf"""(?=[^\s\d])(?:(?<![\w$@.])(?:SELECT|{"|".join(_ENDS)})(?![\w$])|(?=\W)(?:{_PUNCTUATION}|[,;]))""",
    re.IGNORECASE,
)
#: The delimiters that matter outside a select list.
_OUTER_DELIMITER = re.compile(rf"{_PUNCTUATION}|(?<![\w$@.])SELECT(?![\w$])", re.IGNORECASE)
_BLANKS = re.compile(r"(?>(?:\s+|/\*.*?\*/|--(?=[\s\x00-\x1f]|\Z)[^\n]*|\#[^\n]*)*)", re.DOTALL)
_MODIFIERS = re.compile(rf"(?:{_BLANKS.pattern}(?:{'|'.join(SELECT_MODIFIERS)})(?![\w$]))*", re.IGNORECASE | re.DOTALL)
_SELECT = re.compile("SELECT", re.IGNORECASE)
#: The size of one search, which bounds how long it holds the GIL, and the length limit of a delimiter.
_SLICE_CHARS, _MAX_DELIMITER_LENGTH = 1 << 17, 16

Span = tuple[int, int]


def item_spans(sql: str) -> list[list[Span]]:
    """Return the (start, end) offsets of each SELECT's items, without surrounding whitespace and comments.

    The lists are in the order of the SELECT keywords. Text with an unterminated quote gives an empty list.
    """
    selects: list[list[Span]] = []
    #: For each nesting level, outermost first: its open select list and the start of the current item.
    levels: list[tuple[list[Span], int] | None] = [None]
    #: Maps each comment's end offset to its start.
    comments: dict[int, int] = {}

    def end_item(end: int) -> None:
        if levels[-1] is not None:
            items, start = levels[-1]
            start = _skip(_BLANKS, sql, start)
            while end > start and (sql[end - 1].isspace() or end in comments):
                end = comments.get(end, end - 1)
            items.append((start, end) if end > start else (0, 0))

    offset = 0
    while match := _search(_OUTER_DELIMITER if levels[-1] is None else _DELIMITER, sql, offset):
        start, offset = match.span()
        word = match.group().upper()
        if match.lastgroup == "quote":
            if (end := find_quote_end(sql, start, _SLICE_CHARS, backslash=word != "`")) is None:
                return []
            offset = end
        elif match.lastgroup == "comment":
            if (offset := _skip(_BLANKS, sql, start)) == start:
                break  # The comment is unterminated.
            comments[offset] = start
        elif word == "(":
            levels.append(None)
        elif word == "SELECT":
            selects.append([])
            offset = _skip(_MODIFIERS, sql, offset)
            levels[-1] = (selects[-1], offset)
        elif match.lastgroup != "name":
            end_item(start)
            if word == ")" and len(levels) > 1:
                levels.pop()
            elif word == "," and levels[-1] is not None:
                levels[-1] = (levels[-1][0], offset)
            else:
                levels[-1] = None
                if not any(levels) and not _search(_SELECT, sql, offset):
                    break
    end_item(len(sql))
    return selects


def _skip(pattern: re.Pattern[str], sql: str, offset: int) -> int:
    match = pattern.match(sql, offset)
    return offset if match is None else match.end()


def _search(pattern: re.Pattern[str], sql: str, offset: int) -> re.Match[str] | None:
    while offset < len(sql):
        end = offset + _SLICE_CHARS
        match = pattern.search(sql, offset, end)
        if match is not None and (match.end() < end or end >= len(sql)):
            return match
        # A keyword at the end of the slice may be the prefix of a longer word.
        offset = match.start() if match is not None else max(offset + 1, end - _MAX_DELIMITER_LENGTH)
    return None
