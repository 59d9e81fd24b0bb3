"""Locate the items of each SELECT in a statement's text, without tokenizing all of it."""

from __future__ import annotations

import re

from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.tokens.keywords import SELECT_MODIFIERS
from aurora_mysql.sql.parse.tokens.lexer import quoted_end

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
#: An atomic group, because before Python 3.11.5 a possessive quantifier keeps the input of a failed iteration.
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
    try:
        return _SpanScanner(sql).scan()
    except MySQLError:
        return []


class _SpanScanner:
    def __init__(self, sql: str) -> None:
        self._sql = sql
        self._selects: list[list[Span]] = []
        #: For each nesting level, outermost first: its open select list and the start of the current item.
        self._levels: list[tuple[list[Span], int] | None] = [None]
        #: Maps each comment's end offset to its start.
        self._comments: dict[int, int] = {}

    def scan(self) -> list[list[Span]]:
        sql, levels, offset = self._sql, self._levels, 0
        while (match := self._next(offset)) is not None:
            offset, start, word = match.end(), match.start(), match.group().upper()
            if match.lastgroup == "name":
                continue
            if match.lastgroup == "quote":
                offset = quoted_end(sql, start)
            elif match.lastgroup == "comment":
                offset = self._skip_comment(start)
            elif word == "(":
                levels.append(None)
            elif word == "SELECT":
                self._selects.append([])
                modifiers = _MODIFIERS.match(sql, offset)
                offset = offset if modifiers is None else modifiers.end()
                levels[-1] = (self._selects[-1], offset)
            else:
                self._end_item(start)
                if word == ")" and len(levels) > 1:
                    levels.pop()
                elif word == "," and levels[-1] is not None:
                    levels[-1] = (levels[-1][0], offset)
                else:
                    levels[-1] = None
                    if not any(levels) and not self._has_more(offset):
                        break
        self._end_item(len(sql))
        return self._selects

    def _next(self, offset: int) -> re.Match[str] | None:
        sql, length = self._sql, len(self._sql)
        search = (_OUTER_DELIMITER if self._levels[-1] is None else _DELIMITER).search
        while offset < length:
            end = offset + _SLICE_CHARS
            match = search(sql, offset, end)
            if match is not None and (match.end() < end or end >= length):
                return match
            # A keyword at the end of the slice may be the prefix of a longer word.
            offset = match.start() if match is not None else max(offset + 1, end - _MAX_DELIMITER_LENGTH)
        return None

    def _has_more(self, offset: int) -> bool:
        """Return True if SELECT occurs after `offset`."""
        starts = range(offset, len(self._sql), _SLICE_CHARS)
        return any(_SELECT.search(self._sql, start, start + _SLICE_CHARS + _MAX_DELIMITER_LENGTH) for start in starts)

    def _skip_comment(self, start: int) -> int:
        comment = _BLANKS.match(self._sql, start)
        assert comment is not None
        if comment.end() == start:
            return len(self._sql)
        self._comments[comment.end()] = start
        return comment.end()

    def _end_item(self, end: int) -> None:
        """End the current level's select item at `end`."""
        if self._levels[-1] is None:
            return
        items, begin = self._levels[-1]
        blanks = _BLANKS.match(self._sql, begin)
        begin = begin if blanks is None else blanks.end()
        while end > begin and (self._sql[end - 1].isspace() or end in self._comments):
            end = self._comments.get(end, end - 1)
        items.append((begin, end) if end > begin else (0, 0))
