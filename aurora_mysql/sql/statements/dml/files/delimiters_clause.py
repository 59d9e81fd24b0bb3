"""The clauses that LOAD DATA and SELECT ... INTO OUTFILE share: CHARACTER SET, FIELDS, LINES."""

from __future__ import annotations

from dataclasses import astuple

from aurora_mysql.catalog.collations.charsets import get_charset
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor
from aurora_mysql.sql.statements.dml.files.delimited import Delimiters

#: The Python codec used for CHARACTER SET binary.
_BINARY_CODEC = "utf-8"


def parse_charset(cursor: TokenCursor) -> str | None:
    """Parse an optional ``CHARACTER SET name`` and return its Python codec. Raises 1115."""
    if not (cursor.accept_word("CHARACTER", "SET") or cursor.accept_word("CHARSET")):
        return None
    charset = get_charset(cursor.accept_string() or cursor.expect_ident_or_keyword())
    return {"binary": _BINARY_CODEC, "utf8mb3": "utf-8", "utf8": "utf-8"}.get(charset.codec, charset.codec)


def parse_delimiters(cursor: TokenCursor, defaults: Delimiters | None = None) -> Delimiters:
    """Parse the optional FIELDS and LINES clauses. Raises 1064, 1083."""
    field_end, enclosed, optionally, escaped, line_start, line_end = astuple(defaults or Delimiters())
    if cursor.accept_any("FIELDS", "COLUMNS"):
        has_option = False
        while True:
            if cursor.accept_word("TERMINATED", "BY"):
                field_end = _parse_string(cursor)
            elif cursor.peek_word("OPTIONALLY", "ENCLOSED", "BY") or cursor.peek_word("ENCLOSED", "BY"):
                optionally = bool(cursor.accept_any("OPTIONALLY"))
                cursor.expect_word("ENCLOSED", "BY")
                enclosed = _parse_string(cursor)
            elif cursor.accept_word("ESCAPED", "BY"):
                escaped = _parse_string(cursor)
            else:
                break
            has_option = True
        if not has_option:
            raise cursor.syntax_error()
    if cursor.accept_word("LINES"):
        has_option = False
        while True:
            if cursor.accept_word("STARTING", "BY"):
                line_start = _parse_string(cursor)
            elif cursor.accept_word("TERMINATED", "BY"):
                line_end = _parse_string(cursor)
            else:
                break
            has_option = True
        if not has_option:
            raise cursor.syntax_error()
    if len(enclosed) > 1 or len(escaped) > 1:
        raise mysql_error(ER.WRONG_FIELD_TERMINATORS)
    return Delimiters(field_end, enclosed, optionally, escaped, line_start, line_end)


def _parse_string(cursor: TokenCursor) -> str:
    token = cursor.next()
    if token.kind == "hex":
        return bytes(token.value).decode("latin-1")
    if token.kind == "bit":
        return chr(token.value)
    if token.kind != "string":
        cursor.position -= 1
        raise cursor.syntax_error()
    return token.value if isinstance(token.value, str) else bytes(token.value).decode("latin-1")
