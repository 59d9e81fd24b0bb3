"""A tokenizer for statements that are being logged. Unlike the parser's, it accepts any text and keeps comments."""

from __future__ import annotations

import re
from collections.abc import Iterator

from aurora_mysql.catalog.engine_versions import MYSQL_80, EngineVersion
from aurora_mysql.sql.parse.tokens.version_comments import read_marker

#: Longer text is searched in slices, because a single call on it would keep the event loop waiting for the GIL.
SLICE_CHARS = 16_384

#: The delimiters of a version comment count as space, because its content is SQL.
_START = re.compile(
    r"""(?P<space>\s+|(?P<marker>/\*!)|\*/(?!\*))|(?P<comment>/\*|--(?=[\s\x00-\x1f]|\Z)|\#)
    |(?:(?:[xXbBnN]|_\w{1,20})(?='))?(?P<quoted>['"`])|(?P<word>[\w$]+)|(?P<symbol>.)""",
    re.VERBOSE | re.DOTALL,
)
#: The content of a quoted token, keyed by the quote and by whether a backslash is an escape.
_CONTENT = {
    (quote, escapes): re.compile(
        rf"(?:[^{quote}\\]++|\\.|{quote}{quote})*+" if escapes else rf"(?:[^{quote}]++|{quote * 2})*+",
        re.DOTALL,
    )
    for quote in "'\"`"
    for escapes in (True, False)
}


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
            end = _find_quote_end(text, end, quote, backslash_escapes and kind == "string")
        elif kind == "comment":
            is_block = text[start] == "/"
            found = text.find("*/" if is_block else "\n", end)
            end = len(text) if found < 0 else found + 2 * is_block
        if kind != "space":
            yield kind, start, end
        start = end


def _find_quote_end(text: str, position: int, quote: str, backslash_escapes: bool) -> int:
    content = _CONTENT[quote, backslash_escapes]
    while True:
        limit = position + SLICE_CHARS
        match = content.match(text, position, limit)
        assert match is not None
        position = match.end()
        if position < limit - 1:  # otherwise the slice may have ended inside an escape
            return position + 1 if text.startswith(quote, position) else len(text)
