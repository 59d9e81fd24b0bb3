"""Finds the tokens of MySQL's text, for :func:`.statement.split` and :func:`.lexer.tokenize`.

Very long text is scanned in slices, because one regex match over tens of megabytes would hold the GIL too long.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache
from typing import Any

from aurora_mysql.errors import ER, mysql_error

#: Longer text is scanned in slices of this size. A slice takes about 10 ms.
SLICE_CHARS = 1 << 18

_TOKEN = r"""
    (?P<space>(?:\s+|--(?=[\s\x00-\x1f]|\Z)[^\n]*|\#[^\n]*)+)
  | (?P<open>/\*!(?:\d{5,6})?)
  | (?P<comment>/\*.*?\*/)
  | (?P<close>\*/)
  | (?P<ident>`[^`]*+(?:``[^`]*+)*+`%s)
  | (?P<string>%s)
  | (?P<raw>[xXbB]'[0-9A-Fa-f]*+'|0x[0-9A-Fa-f]+(?![\w$])|0b[01]+(?![\w$]))
  | (?P<number>\d+\.\d*(?:[eE][+-]?\d+)?|(?:\.\d+(?:[eE][+-]?\d+)?|\d+[eE][+-]?\d+|\d+)(?![\w$]))
  | (?P<word>[\w$\u00a1-\u1fff\u2030-\u2fff]+|@`[^`]*`|@@?[\w$.]*)
  | (?P<param>\?)
  | (?P<end>;)
  | (?P<op><=>|->>|->|:=|<<|>>|<=|>=|<>|!=|\|\||&&|.)
    """
#: Patterns for a string's body that never split an escape or doubled quote, by (quote, backslash is an escape).
_STRING_BODIES = {
    (quote, backslash): re.compile(
        rf"(?:[^{quote}\\]++|\\.|{quote}{quote})*+" if backslash else rf"(?:[^{quote}]++|{quote}{quote})*+", re.DOTALL
    )
    for quote in "'\"`"
    for backslash in (True, False)
}
#: The length limit of an identifier or number.
_MAX_WORD_LENGTH = 1 << 17
_SPACES = re.compile(rf"\s{{1,{_MAX_WORD_LENGTH}}}")
_LINE_COMMENT = re.compile(r"\#|--[\s\x00-\x1f]")
_DIGITS = re.compile(r"[0-9A-Fa-f]*+")


@dataclass(slots=True)
class LongToken:
    """A token that was scanned in slices. It mimics the re.Match of the tokenizer's pattern."""

    lastgroup: str
    _text: str
    _end: int

    def group(self) -> str:
        return self._text

    def end(self) -> int:
        return self._end


def _quoted(quote: str, *, backslash: bool) -> str:
    body = (
        rf"[^{quote}\\]*+(?:(?:\\.|{quote * 2})[^{quote}\\]*+)*+" if backslash else rf"(?:[^{quote}]++|{quote * 2})*+"
    )
    return quote + body + quote


@cache
def _compile(backslash: bool, ansi_quotes: bool) -> re.Pattern[str]:
    names = "|" + _quoted('"', backslash=False) if ansi_quotes else ""
    strings = "|".join(_quoted(quote, backslash=backslash) for quote in ("'" if ansi_quotes else "'\""))
    return re.compile(_TOKEN % (names, strings), re.VERBOSE | re.DOTALL)


def make_matcher(sql: str, *, backslash: bool = True, ansi_quotes: bool = False) -> Callable[[str, int], Any]:
    """Return the function that matches the token at an offset of `sql`. The match's `lastgroup` is its kind.

    `backslash` enables backslash escapes. The quote of an unterminated token is of the kind "op". The function raises
    1059 for an overlong identifier and 1367 for an overlong number.
    """
    match = _compile(backslash, ansi_quotes).match
    if len(sql) <= SLICE_CHARS:
        return match

    def match_token(sql: str, offset: int) -> Any:
        first = sql[offset]
        end, kind = None, "space"
        if first == "'" or (first == '"' and not ansi_quotes):
            kind, end = "string", find_quote_end(sql, offset, SLICE_CHARS, backslash=backslash)
            if end is None:
                return LongToken("op", first, offset + 1)
        elif first in "xXbB0" and sql[offset + 1 : offset + 2] in ("'", "x", "b"):
            kind, end = "raw", _digits_end(sql, offset)
        elif first == "/" and sql.startswith("/*", offset) and not sql.startswith("/*!", offset):
            kind, end = "comment", _find_end(sql, "*/", offset + 2)
        elif first in "#-" and _LINE_COMMENT.match(sql, offset):
            end = _find_end(sql, "\n", offset) or len(sql)
        elif first.isspace() and (spaces := _SPACES.match(sql, offset)):
            end = spaces.end()
        if end is not None:
            return LongToken(kind, sql[offset:end], end)
        short = match(sql, offset, offset + 2 * _MAX_WORD_LENGTH)
        if short is not None and short.end() - offset > _MAX_WORD_LENGTH:
            prefix = sql[offset : offset + 100]
            raise (
                mysql_error(ER.ILLEGAL_VALUE_FOR_TYPE, "double", prefix)
                if short.lastgroup == "number"
                else mysql_error(ER.TOO_LONG_IDENT, prefix)
            )
        return short

    return match_token


def _find_end(sql: str, delimiter: str, offset: int) -> int | None:
    """Return the offset after the first `delimiter` at or after `offset`, or None."""
    for start in range(offset, len(sql), SLICE_CHARS):
        if (index := sql.find(delimiter, start, start + SLICE_CHARS + len(delimiter))) >= 0:
            return index + len(delimiter)
    return None


def find_quote_end(sql: str, offset: int, slice_chars: int, *, backslash: bool) -> int | None:
    """Return the end offset of the string or quoted name that starts at `offset`, or None if it is unterminated."""
    quote, stop, length = sql[offset], offset + 1, len(sql)
    run = _STRING_BODIES[quote, backslash].match
    while stop < length:
        part = run(sql, stop, stop + slice_chars)
        assert part is not None
        stop = part.end()
        if sql.startswith(quote, stop) and not sql.startswith(quote, stop + 1):
            return stop + 1
        if stop == length - 1 and not sql.startswith(quote, stop):
            return None  # The text ends with a backslash.
    return None


def string_slices(body: str, quote: str, *, backslash: bool) -> Iterator[str]:
    """Yield a string's body in slices, without splitting an escape or a doubled quote."""
    offset, run = 0, _STRING_BODIES[quote, backslash].match
    while offset < len(body):
        part = run(body, offset, offset + max(2, SLICE_CHARS // 4))  # An escape has two characters.
        end = max(offset + 1, part.end() if part else 0)
        yield body[offset:end]
        offset = end


def _digits_end(sql: str, offset: int) -> int | None:
    """Return the end offset of a long hexadecimal literal at `offset`, or None if it is short or invalid."""
    stop = offset + 2
    while digits := _DIGITS.match(sql, stop, stop + SLICE_CHARS):
        if digits.end() < stop + SLICE_CHARS:
            break
        stop = digits.end()
    if digits is None or digits.end() - offset < _MAX_WORD_LENGTH - 1:
        return None
    stop = digits.end()
    if sql[offset + 1] == "'":
        return stop + 1 if sql.startswith("'", stop) else None
    return None if sql[stop : stop + 1].isalnum() or sql[stop : stop + 1] in ("_", "$") else stop
