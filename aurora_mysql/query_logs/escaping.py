"""Escape a client's text, so that it can't end a field or a line of a log and the log stays valid UTF-8."""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import lru_cache

from aurora_mysql.util.gil import yield_gil

#: A long text is escaped in parts of this size, between which other threads can run.
_SLICE_CHARS = 16_384

_UNSAFE_IN_NAME = re.compile(r"[^\w.$%:/+-]")

#: Other control characters than line feeds and tabs, Unicode's line separators, and the lone surrogates that stand for
#: bytes of invalid text.
_RARE_ESCAPES = {
    **{code: chr(code) for code in range(0x100)},  # a missing key costs an exception
    **{code: f"\\x{code:02x}" for code in (*range(0x20), 0x7F) if chr(code) not in "\n\t"},
    **{code: f"\\u{code:04x}" for code in (*range(0x80, 0xA0), 0x2028, 0x2029, *range(0xD800, 0xE000))},
    **{0xDC00 + byte: f"\\x{byte:02x}" for byte in range(0x80, 0x100)},
}


def escape_line(text: str) -> str:
    """Return `text` as one line without tabs."""
    if text.isprintable():
        return text
    # `translate` is many times slower than `replace`, so it is left for the rare characters.
    text = text.replace("\n", "\\n").replace("\r", "\\r").replace("\t", "\\t")
    return text if text.isprintable() else text.translate(_RARE_ESCAPES)


def escape_quoted(text: str) -> str:
    """Return `text` as one line that can stand between single quotes."""
    return escape_line(text.replace("\\", "\\\\").replace("'", "\\'"))


def indent_lines(text: str) -> str:
    """Return `text` with a tab at the start of each line but the first."""
    text = text.replace("\r\n", "\n").replace("\r", "\\r")
    if not text.replace("\n", "").replace("\t", "").isprintable():
        text = text.translate(_RARE_ESCAPES)
    return text.replace("\n", "\n\t")


@lru_cache(maxsize=1024)
def escape_name(name: str) -> str:
    """Return the name of a user, host or database without spaces, commas, quotes, brackets and line breaks."""
    return _UNSAFE_IN_NAME.sub(lambda match: _escape_character(ord(match[0])), name)


def _escape_character(code: int) -> str:
    return f"\\x{code:02x}" if code < 0x80 else f"\\u{code:04x}" if code <= 0xFFFF else f"\\U{code:08x}"


def encode_entry(before: str, text: str, escape: Callable[[str], str], after: str) -> bytes:
    """Return the UTF-8 bytes of the escaped `text` between `before` and `after`."""
    if len(text) <= _SLICE_CHARS:
        return f"{before}{escape(text)}{after}".encode()
    parts = [before.encode()]
    for start in range(0, len(text), _SLICE_CHARS):
        parts.append(escape(text[start : start + _SLICE_CHARS]).encode())
        yield_gil()
    return b"".join((*parts, after.encode()))
