"""Split PostgreSQL's SQL into tokens and statements. The mirror checks the syntax, so invalid text is passed on."""

from __future__ import annotations

import re
import string
from collections.abc import Iterator, Sequence
from typing import NamedTuple

MAX_NAME_BYTES = 63
_LETTER = r"A-Za-z_\x80-\U0010ffff"
#: Two strings that only white space with a line break separates are one string.
_CONTINUATION = r"'[ \t\f]*+(?:--[^\n\r]*+)?[\n\r](?>(?:\s++|--[^\n\r]*+)*)'"
_TOKEN = re.compile(
    rf"""(?>(?:\s++|--[^\n\r]*+)*)(?:
      (?P<string>[eE]'(?>(?:[^'\\]++|\\.|''|{_CONTINUATION})*)'?
        |(?:[bBxXnN]|[uU]&)?'(?>(?:[^']++|''|{_CONTINUATION})*)'?
        |(?P<tag>\$(?:[{_LETTER}][{_LETTER}0-9]*+)?\$).*?(?:(?P=tag)|\Z))
    | (?P<quoted>(?:[uU]&)?"(?>(?:[^"]++|"")*)"?)
    | (?P<word>[{_LETTER}][{_LETTER}0-9$]*+)
    | (?P<number>(?:\d++(?:\.(?!\.))?\d*+|\.\d++)(?:[eE][-+]?\d++)?\w*+)
    | (?P<parameter>\$\d++)
    | (?P<comment>/\*)
    | (?P<symbol>\.\.|.))""",
    re.VERBOSE | re.DOTALL | re.ASCII,
)
_COMMENT_DELIMITER = re.compile(r"/\*|\*/")
_ASCII_LOWER = str.maketrans(string.ascii_uppercase, string.ascii_lowercase)


class Token(NamedTuple):
    """A token. `kind` is word, quoted, string, number, parameter or symbol; only the symbol .. has two characters."""

    kind: str
    text: str
    start: int

    @property
    def end(self) -> int:
        return self.start + len(self.text)

    @property
    def keyword(self) -> str:
        """The text, in upper case if the token is an unquoted word."""
        return self.text.upper() if self.kind == "word" and self.text.isascii() else self.text

    @property
    def name(self) -> str:
        """The identifier that a word or quoted token stands for."""
        name = self.text[1:-1].replace('""', '"') if self.kind == "quoted" else self.text.translate(_ASCII_LOWER)
        return name.encode()[:MAX_NAME_BYTES].decode(errors="ignore")


def tokenize(sql: str) -> Iterator[Token]:
    offset = 0
    while match := _TOKEN.match(sql, offset):
        kind, offset = str(match.lastgroup), match.end()
        if kind != "comment":
            yield Token(kind, match[kind], match.start(kind))
            continue
        depth = 1
        for delimiter in _COMMENT_DELIMITER.finditer(sql, offset):
            depth += 1 if delimiter[0] == "/*" else -1
            if not depth:
                offset = delimiter.end()
                break
        else:
            yield Token("symbol", "/", offset - 2)  # an unterminated comment is not an empty statement
            return


def read_keyword(sql: str) -> str:
    """Return the keyword with which a statement begins, or '' for an empty statement."""
    return next((token.keyword for token in tokenize(sql) if token.text != ";"), "")


def split_statements(sql: str) -> list[tuple[int, str]]:
    """Return the offset and text of each statement that is not empty."""
    statements, start, depth, is_empty = [], 0, 0, True
    previous = ""
    # The body of a function in SQL has semicolons between BEGIN ATOMIC and END.
    open_blocks = 0
    for token in tokenize(sql):
        word = token.keyword
        if word == ";" and not depth and not open_blocks:
            if not is_empty:
                statements.append((start, sql[start : token.end]))
            start, is_empty = token.end, True
        else:
            is_empty = False
            depth += (word == "(") - (word == ")")
            if word == "ATOMIC" and previous == "BEGIN":
                open_blocks += 1
            elif open_blocks and previous not in (".", "AS"):
                open_blocks += (word == "CASE") - (word == "END")
        previous = word
    return statements if is_empty else [*statements, (start, sql[start:])]


def split_tokens(tokens: Sequence[Token], separator: str) -> list[list[Token]]:
    """Split at each `separator` that is outside parentheses and brackets."""
    parts: list[list[Token]] = [[]]
    depth = 0
    for token in tokens:
        depth += (token.text in ("(", "[")) - (token.text in (")", "]"))
        if token.keyword == separator and not depth:
            parts.append([])
        else:
            parts[-1].append(token)
    return parts


def quote_name(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


def quote_literal(text: str | None) -> str:
    return "NULL" if text is None else "'" + text.replace("'", "''") + "'"
