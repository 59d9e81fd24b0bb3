"""Match LIKE patterns segment by segment, without backtracking, so that no pattern takes exponential time."""

from __future__ import annotations

import regex

from aurora_mysql.catalog.collations.keys import fold_characters
from aurora_mysql.sql.udf.registry import udf
from aurora_mysql.util.memoize import bounded_cache

_DEFAULT_COLLATION = "utf8mb4_0900_ai_ci"
#: A search through more characters releases the GIL.
_MAX_CHARS_WITH_GIL = 50_000
#: This stands for an escape character of several bytes. No byte decodes to it.
_WIDE_ESCAPE = "\u0100"


class _Segment:
    """The part of a pattern between two `%`: characters, with None for each `_`."""

    __slots__ = ("_chars", "_expression", "width")

    def __init__(self, chars: list[str | None], reserved: str) -> None:
        self.width = len(chars)
        self._chars = "".join(char or "" for char in chars)
        self._expression: regex.Pattern[str] | None = None
        if None in chars:
            any_char = f"[^{regex.escape(reserved)}]" if reserved else "."
            regexes = [any_char if char is None else regex.escape(char) for char in chars]
            self._expression = regex.compile("".join(regexes), regex.DOTALL, cache_pattern=False)

    def is_at(self, text: str, position: int) -> bool:
        if self._expression is None:
            return text.startswith(self._chars, position)
        return self._expression.match(text, position) is not None

    def find(self, text: str, start: int, end: int) -> int:
        """Return the first position from `start` at which the segment matches before `end`, or -1."""
        if self._expression is None:
            return text.find(self._chars, start, end)
        match = self._expression.search(text, start, end, concurrent=end - start > _MAX_CHARS_WITH_GIL)
        return -1 if match is None else match.start()


class LikePattern:
    """A compiled LIKE pattern. `escape` is the escape character, or '' for none.

    `_` does not match the character `reserved`, if one is given. The pattern's characters are folded for `collation`,
    and so must be those of the text (:func:`fold_characters`).
    """

    __slots__ = ("_min_chars", "_parts")

    def __init__(self, pattern: str, escape: str, reserved: str = "", collation: str = "binary") -> None:
        parts: list[list[str | None]] = [[]]
        chars = zip(pattern, fold_characters(pattern, collation), strict=True)
        for char, folded in chars:
            if char == escape:
                parts[-1].append(next(chars, (char, folded))[1])
            elif char == "%":
                parts.append([])
            else:
                parts[-1].append(None if char == "_" else folded)
        middle = [part for part in parts[1:-1] if part]
        self._parts = [_Segment(part, reserved) for part in (parts[0], *middle, *parts[1:][-1:])]
        self._min_chars = sum(part.width for part in self._parts)

    def matches(self, text: str) -> bool:
        """Return True if all of `text` matches. Each segment takes its earliest match, which is best for the others."""
        if len(text) < self._min_chars:
            return False
        first, *others = self._parts
        if not others:
            return len(text) == first.width and first.is_at(text, 0)
        last, start = others.pop(), first.width
        end = len(text) - last.width
        if end < start or not (first.is_at(text, 0) and last.is_at(text, end)):
            return False
        for part in others:
            match = part.find(text, start, end)
            if match < 0:
                return False
            start = match + part.width
        return True


@bounded_cache(calls=1024, items=1_000_000)
def _pattern(pattern: str, escape: str, collation: str) -> LikePattern:
    return LikePattern(pattern, escape, collation=collation)


def matches_exactly(pattern: str, text: str) -> bool:
    """Return whether `text` is LIKE `pattern`, comparing characters exactly, with backslash as the escape."""
    return _pattern(pattern, "\\", "binary").matches(text)


@udf("my_like_in", ["VARCHAR", "VARCHAR", "VARCHAR", "VARCHAR"], "BOOLEAN")
def like_in(text: str, pattern: str, escape: str, collation: str) -> bool:
    """Evaluate LIKE, which compares character by character, in `collation`. `escape` is '' for none."""
    is_plain = collation == _DEFAULT_COLLATION and text.isascii()
    return _pattern(pattern, escape, collation).matches(text.lower() if is_plain else fold_characters(text, collation))


@udf("my_like_bytes", ["BLOB", "BLOB", "VARCHAR"], "BOOLEAN")
def like_bytes(data: bytes, pattern: bytes, escape: str) -> bool:
    """Evaluate LIKE byte by byte."""
    text = pattern.decode("latin-1")
    if not escape.isascii():
        text = text.replace(escape.encode().decode("latin-1"), _WIDE_ESCAPE)
        escape = _WIDE_ESCAPE
    return _pattern(text, escape, "binary").matches(data.decode("latin-1"))


@udf("my_like", ["VARCHAR", "VARCHAR", "VARCHAR", "BOOLEAN"], "BOOLEAN")
def like(text: str, pattern: str, escape: str, sensitive: bool) -> bool:
    """Evaluate LIKE exactly, or in the default collation."""
    return like_in(text, pattern, escape, "binary" if sensitive else _DEFAULT_COLLATION)
