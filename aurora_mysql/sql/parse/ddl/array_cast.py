"""Parse the multi-valued key part ``CAST(expression AS type ARRAY)``."""

from __future__ import annotations

import re

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.errors import ER, MySQLError, mysql_error, unsupported
from aurora_mysql.sql.parse.tokens.lexer import tokenize

_MAX_STRING_LENGTH = 512
#: A type of CAST, with one space between its tokens.
_TYPE = re.compile(r"(\w+)(?: int| integer)?(?: \( (\d{1,10})(?: , (\d{1,10}))? \))?( (?:charset|character set) .*)?")


def misplaced_array_error() -> MySQLError:
    return unsupported(
        "Use of CAST( .. AS .. ARRAY) outside of functional index in CREATE(non-SELECT)/ALTER TABLE or in general "
        "expressions"
    )


def try_parse_array_cast(text: str) -> tuple[str, ColumnType] | None:
    """Return the expression and the type of the hidden column, or None if `text` is not a cast to an array."""
    tokens = tokenize(text)
    while len(tokens) > 2 and tokens[0].text == "(" and tokens[-1].text == ")":
        tokens = tokens[1:-1]
    words = [token.text.lower() for token in tokens]
    if words[:2] != ["cast", "("] or words[-2:] != ["array", ")"] or "as" not in words:
        return None
    keyword = len(words) - 1 - words[::-1].index("as")
    depth = 0
    for word in words[2:keyword]:
        depth += (word == "(") - (word == ")")
        if depth < 0:
            raise misplaced_array_error()
    return text[tokens[1].end : tokens[keyword].start], _parse_type(" ".join(words[keyword + 1 : -2]))


def _parse_type(text: str) -> ColumnType:
    match = _TYPE.fullmatch(text)
    if match is None:
        raise mysql_error(ER.PARSE_ERROR, text, 1)
    if match[4]:
        raise unsupported("specifying charset for multi-valued index")
    name, (first, second) = match[1], (None if size is None else int(size) for size in match.group(2, 3))
    if name in ("char", "binary"):
        if first is None or first > _MAX_STRING_LENGTH:
            raise unsupported("CAST-ing data to array of char/binary BLOBs")
        return ColumnType("json", first, values=(name,))
    if name == "decimal":
        precision, scale = first or 10, second or 0
        if precision > 65:
            raise mysql_error(ER.TOO_BIG_PRECISION, precision, "", 65)
        if scale > min(precision, 30):
            raise mysql_error(ER.TOO_BIG_SCALE, scale, "", 30) if scale > 30 else mysql_error(ER.M_BIGGER_THAN_D, "")
        return ColumnType("json", precision, scale, values=(name,))
    if name in ("datetime", "time"):
        if (first or 0) > 6:
            raise mysql_error(ER.TOO_BIG_PRECISION, first, "CAST", 6)
        return ColumnType("json", scale=first or None, values=(name,))
    if name not in ("signed", "unsigned", "date"):
        raise unsupported(f"CAST-ing data to array of {name.upper()}")
    return ColumnType("json", values=(name,))
