"""Tokens with their values, and a cursor over them, for the hand-written parsers of DDL, SHOW, SET and accounts.

:mod:`.statement` has already expanded version comments; all remaining comments are dropped.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from aurora_mysql.catalog.collations.charsets import NON_UTF8_CODECS
from aurora_mysql.catalog.name_case import lower_name
from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.catalog.values.wide_decimal import MAX_COMPUTED_DIGITS, MAX_WIDE_DIGITS
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.sql.parse.tokens.keywords import RESERVED
from aurora_mysql.sql.parse.tokens.scanner import SLICE_CHARS, make_matcher, string_slices
from aurora_mysql.util.redaction import quote_without_source_password

#: An integer that is out of range for every column type.
_TOO_LARGE: int = 10**MAX_WIDE_DIGITS
#: A decimal of kind d has at most this many digits on each side of the point.
_SHORT_DECIMAL_DIGITS = 10
#: The number of characters of the statement that error 1064 quotes, as in MySQL.
NEAR_CHARACTERS = 80

_SYSTEM_VARIABLE = re.compile(
    r"@@(?:(?:global|session|local|persist(?:_only)?)\s*\.\s*)?(?:`[^`]+`|[\w$]+)(?:\.(?:`[^`]+`|[\w$]+))?", re.I
)
_OPERATOR_CHARACTERS = "-+*/%=<>!~^&|(),.;:{}[]"

#: In longer strings, escapes are replaced with one pass per escape sequence.
_BULK_UNESCAPE_THRESHOLD = 1_000
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_ESCAPES = {
    "0": "\0", "b": "\b", "n": "\n", "r": "\r", "t": "\t", "Z": "\x1a", "%": "\\%", "_": "\\_",
}  # fmt: skip


def unescape(body: str, quote: str = "'", *, backslash: bool = True) -> str:
    """Return the value of a string literal from its `body`, the text between its quotes."""
    if len(body) > SLICE_CHARS:
        parts = string_slices(body, quote, backslash=backslash)
        return "".join([unescape(part, quote, backslash=backslash) for part in parts])
    if not backslash or "\\" not in body:
        return body.replace(quote * 2, quote)
    if quote * 2 in body:
        # Scan from left to right, so that an escaped quote is not taken for the first half of a doubled quote.
        body = re.sub(rf"(\\.)|{quote}{quote}", lambda m: m.group(1) or quote, body, flags=re.DOTALL)
    if len(body) > _BULK_UNESCAPE_THRESHOLD:
        return "\\".join([_replace_escapes(part) for part in body.split("\\\\")])
    return _ESCAPE.sub(lambda m: _ESCAPES.get(m.group(1), m.group(1)), body)


def _replace_escapes(part: str) -> str:
    """Unescape a string that has no escaped backslash. str.replace is faster than a regex for a BLOB's many escapes."""
    for char, replacement in _ESCAPES.items():
        if len(replacement) == 1:
            part = part.replace("\\" + char, replacement)
    for char in "'\"":
        part = part.replace("\\" + char, char)
    return _ESCAPE.sub(lambda m: _ESCAPES.get(m.group(1), m.group(1)), part) if "\\" in part else part


@dataclass(slots=True)
class Token:
    """A lexical token.

    Attributes:
        kind: word, ident (quoted identifier), string, number, hex, bit, op, param (?), uservar (@x), sysvar (@@x).
        text: the source text, which spans the offsets `start` to `end`.
        value: word: as written; ident: the name; string: str (bytes after _binary); number: int, Decimal or float;
            hex: bytes; bit: int; uservar: the name; sysvar: lower-case name with its scope, as 'global.x'.
        joined: the token consists of adjacent strings, which is valid only in an expression.
    """

    kind: str
    text: str
    start: int
    end: int
    value: Any
    joined: bool = False

    @property
    def upper(self) -> str:
        return self.text.upper()


def syntax_error(sql: str, position: int) -> MySQLError:
    """Build error 1064 for `position` in `sql`, quoting the remaining text and the line number as MySQL does."""
    line = sql.count("\n", 0, position) + 1
    return mysql_error(ER.PARSE_ERROR, quote_without_source_password(sql, position, NEAR_CHARACTERS), line)


def tokenize(sql: str, *, ansi_quotes: bool = False, backslash_escapes: bool = True) -> list[Token]:
    """Return the tokens of `sql` without comments. Adjacent strings are merged into one token.

    Raises:
        MySQLError: 1064 for an unterminated string or comment, or an invalid character.
    """
    tokens: list[Token] = []
    match, end = make_matcher(sql, backslash=backslash_escapes, ansi_quotes=ansi_quotes), 0
    while (start := end) < len(sql):
        found = match(sql, start)
        if found.group() in ("N", "n", "@") and sql.startswith("'" if found.group() != "@" else ("'", '"'), start + 1):
            found = match(sql, start + 1)
        kind, text, end = found.lastgroup, found.group(), found.end()
        if kind == "open":
            kind, end = "comment", sql.find("*/", end) + 2
            if end < 2:
                raise syntax_error(sql, start)
        if kind in ("space", "comment"):
            continue
        value: Any = text
        if kind == "string":
            value = unescape(text[1:-1], text[0], backslash=backslash_escapes)
        elif kind == "ident":
            value = text[1:-1].replace(text[0] * 2, text[0])
        elif kind == "number":
            value = parse_number_token(text)[1]
        elif kind == "raw":
            kind, value = _parse_raw(text, sql, start)
        elif sql.startswith("\\N", start):
            kind, value, end = "word", "NULL", start + 2
        elif kind == "close":
            kind, value, end = "op", "*", start + 1
        elif kind in ("op", "end"):
            if text[0] not in _OPERATOR_CHARACTERS or sql.startswith("/*", start):
                raise syntax_error(sql, start)
            kind = "op"
        if sql[start] == "@":
            if variable := _SYSTEM_VARIABLE.match(sql, start):
                kind, value, end = "sysvar", re.sub(r"[\s`]", "", variable.group()[2:]).lower(), variable.end()
            elif text.startswith("@`"):
                end = match(sql, start + 1).end()
                kind, value = "uservar", sql[start + 2 : end - 1].replace("``", "`")
            elif text == "@" or text.startswith("@@"):
                kind, value, end = "op", "@", start + 1
            else:
                kind, value = "uservar", text[1:] if kind == "word" else value
        _append(tokens, Token(kind, sql[start:end], start, end, value), sql)
    return tokens


def _parse_raw(text: str, sql: str, start: int) -> tuple[str, bytes | int]:
    """Return the kind and value of a hexadecimal or bit literal."""
    digits = text[2:].rstrip("'")
    if "x" in text[:2].lower():
        return "hex", BytesLiteral.from_digits(digits)
    if digits.strip("01"):
        raise syntax_error(sql, start)
    return "bit", int(digits or "0", 2)


def parse_number_token(text: str) -> tuple[str, int | float | Decimal]:
    """Return the kind and the value of a number. Raises 1367 if a double overflows."""
    if text.isdigit():
        # Values too large for any column are clamped, because converting them is slow.
        is_clamped = len(text) > MAX_COMPUTED_DIGITS and len(text.lstrip("0")) > MAX_COMPUTED_DIGITS
        integer = _TOO_LARGE if is_clamped else int(text[-MAX_COMPUTED_DIGITS:])
        return "i" if len(text) < 20 and integer < 2**63 else "I", integer
    if "e" not in text and "E" not in text:
        return find_decimal_kind(text), Decimal(text)
    if math.isinf(double := float(text)):
        raise mysql_error(ER.ILLEGAL_VALUE_FOR_TYPE, "double", text)
    return "f", double


def find_decimal_kind(text: str) -> str:
    """Return the kind d or D. Decimals of the same kind can share a plan."""
    integer, _, fraction = text.partition(".")
    return "d" if len(integer) <= _SHORT_DECIMAL_DIGITS and len(fraction) <= _SHORT_DECIMAL_DIGITS else "D"


def _append(tokens: list[Token], token: Token, sql: str) -> None:
    if tokens and token.kind in ("string", "hex", "bit"):
        last = tokens[-1]
        if last.kind == "string" and token.kind == "string" and isinstance(last.value, str):
            value = last.value + token.value
            tokens[-1] = Token("string", sql[last.start : token.end], last.start, token.end, value, joined=True)
            return
        if last.kind == "word" and last.text[0] == "_" and len(last.text) > 3:
            # A character set introducer. A quoted string is already decoded, so only _binary changes its value.
            value = token.value
            if last.text.lower() == "_binary" and isinstance(value, str):
                value = value.encode("utf-8", "surrogateescape")
            elif last.text.lower() != "_binary" and isinstance(value, bytes):
                value = value.decode(NON_UTF8_CODECS.get(last.text[1:].lower(), "utf-8"), "replace")
            tokens[-1] = Token("string", sql[last.start : token.end], last.start, token.end, value)
            return
    tokens.append(token)


class TokenCursor:
    """A position in a token list, with the primitives for recursive-descent parsing.

    `peek` methods consume nothing, `accept` methods consume a match, and `expect` methods raise 1064 without one.
    With `folds_names` (lower_case_table_names), the names of databases and tables are returned in lower case.
    """

    def __init__(self, tokens: Sequence[Token], sql: str, *, folds_names: bool = False) -> None:
        self.folds_names = folds_names
        self.tokens = tokens
        self.sql = sql
        self.position = 0
        #: Words that must be quoted to be identifiers.
        self.reserved = RESERVED

    @classmethod
    def from_sql(
        cls, sql: str, *, ansi_quotes: bool = False, backslash_escapes: bool = True, folds_names: bool = False
    ) -> TokenCursor:
        return cls(
            tokenize(sql, ansi_quotes=ansi_quotes, backslash_escapes=backslash_escapes), sql, folds_names=folds_names
        )

    @property
    def at_end(self) -> bool:
        return self.position >= len(self.tokens)

    def peek(self, ahead: int = 0) -> Token | None:
        """Return the token `ahead` positions after the next one, or None if it is out of range."""
        index = self.position + ahead
        return self.tokens[index] if 0 <= index < len(self.tokens) else None

    def _require[T](self, found: T | None) -> T:
        if found is None:
            raise self.syntax_error()
        return found

    def _peek_kind(self, *kinds: str) -> Token | None:
        token = self.peek()
        return token if token is not None and token.kind in kinds else None

    def next(self) -> Token:
        """Consume and return the next token. Raises 1064 at the end."""
        token = self._require(self.peek())
        self.position += 1
        return token

    def peek_word(self, *words: str) -> bool:
        """Return True if this sequence of upper-case keywords is next."""
        for ahead, word in enumerate(words):
            token = self.peek(ahead)
            if token is None or token.kind != "word" or token.upper != word:
                return False
        return True

    def peek_any(self, *words: str) -> bool:
        """Return True if the next token is one of these keywords."""
        token = self.peek()
        return token is not None and token.kind == "word" and token.upper in words

    def accept_word(self, *words: str) -> bool:
        """Consume this sequence of keywords if it is next, as in ``accept_word("IF", "EXISTS")``."""
        if self.peek_word(*words):
            self.position += len(words)
            return True
        return False

    def accept_any(self, *words: str) -> str | None:
        """Consume one of these keywords and return it in upper case, or return None."""
        return self.next().upper if self.peek_any(*words) else None

    def expect_word(self, *words: str) -> None:
        if not self.accept_word(*words):
            raise self.syntax_error()

    def expect_any(self, *words: str) -> str:
        return self._require(self.accept_any(*words))

    def peek_op(self, *ops: str) -> bool:
        token = self.peek()
        return token is not None and token.kind == "op" and token.text in ops

    def accept_op(self, *ops: str) -> str | None:
        """Consume one of these operators and return it, or return None."""
        return self.next().text if self.peek_op(*ops) else None

    def expect_op(self, *ops: str) -> str:
        return self._require(self.accept_op(*ops))

    def accept_ident(self) -> str | None:
        """Consume an identifier and return its name, or return None. Reserved words are allowed next to a dot."""
        if (token := self._peek_kind("word", "ident")) is None:
            return None
        neighbors = (self.peek(-1), self.peek(1))
        if token.upper in self.reserved and not any(other is not None and other.text == "." for other in neighbors):
            return None
        self.position += 1
        return str(token.value)

    def expect_ident(self) -> str:
        return self._require(self.accept_ident())

    def expect_ident_or_keyword(self) -> str:
        """Consume an identifier or a reserved word, such as BINARY or DEFAULT for a character set."""
        return self.next().text if self._peek_kind("word") else self.expect_ident()

    def fold(self, name: str) -> str:
        """Return the stored form of a database's or table's name."""
        return lower_name(name) if self.folds_names else name

    def expect_database(self) -> str:
        return self.fold(self.expect_ident())

    def expect_name(self) -> tuple[str, str]:
        """Consume the ``[database.]name`` of a table or view, and return (database or '', name)."""
        database, name = self.expect_program_name()
        return database, self.fold(name)

    def expect_program_name(self) -> tuple[str, str]:
        """Consume the ``[database.]name`` of a routine, trigger or event, whose own name is never folded."""
        first = self.expect_ident()
        if self.accept_op("."):
            return self.fold(first), self.expect_ident()
        return "", first

    def parse_list[T](self, parse_item: Callable[[], T]) -> list[T]:
        """Consume one or more comma-separated items."""
        items = [parse_item()]
        while self.accept_op(","):
            items.append(parse_item())
        return items

    def accept_string(self) -> str | None:
        token = self._peek_kind("string")
        if token is None or token.joined:
            return None
        self.position += 1
        return token.value if isinstance(token.value, str) else token.value.decode("utf-8", "replace")

    def expect_string(self) -> str:
        return self._require(self.accept_string())

    def expect_option(self) -> str:
        """Consume the value of a table option: an identifier, a string, a number or DEFAULT."""
        token = self.peek()
        if token is not None and (token.kind == "number" or token.upper == "DEFAULT"):
            return str(self.next().value)
        text = self.accept_string()
        return self.expect_ident() if text is None else text

    def expect_integer(self) -> int:
        token = self._peek_kind("number")
        if token is None or not isinstance(token.value, int):
            raise self.syntax_error()
        self.position += 1
        return token.value

    def expect_integer_part(self) -> int:
        """Consume a number and return its integer part."""
        self._require(self._peek_kind("number"))
        return int(self.next().value)

    def expect_end(self) -> None:
        """Raise 1064 if anything other than semicolons remains."""
        while self.accept_op(";"):
            pass
        if not self.at_end:
            raise self.syntax_error()

    def rest(self) -> str:
        """Return the source text from the next token on."""
        token = self.peek()
        return "" if token is None else self.sql[token.start :]

    def text_between(self, start: int, end: int) -> str:
        """Return the source text of the tokens with indexes in [start, end)."""
        return "" if start >= end else self.sql[self.tokens[start].start : self.tokens[end - 1].end]

    def skip_parentheses(self) -> str:
        """Consume a balanced ``( ... )`` and return the source text inside it."""
        self.expect_op("(")
        start = self.position
        depth = 1
        while depth:
            text = self.next().text
            depth += (text == "(") - (text == ")")
        return self.text_between(start, self.position - 1)

    def syntax_error(self) -> MySQLError:
        """Build error 1064 for the next token."""
        token = self.peek()
        return syntax_error(self.sql, len(self.sql) if token is None else token.start)
