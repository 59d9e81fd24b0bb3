"""A tokenizer for statements that are being logged. Unlike the parser's, it accepts any text and keeps comments."""

from __future__ import annotations

import re
from collections.abc import Iterator

from aurora_mysql.catalog.engine_versions import MYSQL_80, EngineVersion
from aurora_mysql.sql.parse.tokens.scanner import find_quote_end
from aurora_mysql.sql.parse.tokens.version_comments import read_marker

#: Longer text is searched in slices, because a single call on it would keep the event loop waiting for the GIL.
SLICE_CHARS = 16_384

#: The delimiters of a version comment count as space, because its content is SQL.
_START = re.compile(
    r"""(?P<space>\s+|(?P<marker>/\*!)|\*/(?!\*))|(?P<comment>/\*|--(?=[\s\x00-\x1f]|\Z)|\#)
    |(?:(?:[xXbBnN]|_\w{1,20})(?='))?(?P<quoted>['"`])|(?P<word>[\w$]+)|(?P<symbol>.)""",
    re.VERBOSE | re.DOTALL,
)


def scan_tokens(
    text: str, backslash_escapes: bool = True, ansi_quotes: bool = False, version: EngineVersion = MYSQL_80
) -> Iterator[tuple[str, int, int]]:
    """Yield the kind ("comment", "string", "name", "word" or "symbol"), start and end of each token.

    A "name" is a quoted identifier. An unterminated string or comment extends to the end of the text.
    """
    start = 0
    while (match := _START.match(text, start, start + SLICE_CHARS)) is not None:
        kind, end = str(match.lastgroup), match.end()
        if match["marker"]:
            is_executed, end = read_marker(text, start, version)
            kind = "space" if is_executed else "comment"
        if kind == "quoted":
            quote = match[kind]
            kind = "name" if quote == "`" or (quote == '"' and ansi_quotes) else "string"
            has_escapes = backslash_escapes and kind == "string"
            end = find_quote_end(text, end - 1, SLICE_CHARS, backslash=has_escapes) or len(text)
        elif kind == "comment":
            is_block = text[start] == "/"
            found = text.find("*/" if is_block else "\n", end)
            end = len(text) if found < 0 else found + 2 * is_block
        if kind != "space":
            yield kind, start, end
        start = end
