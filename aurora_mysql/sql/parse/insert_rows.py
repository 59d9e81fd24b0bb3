"""Read a large INSERT with uniform rows, and tokenize only the first of them.

The core extracts the literals of every row. For example, ``VALUES (1, LOWER('A')), (2, LOWER('B'))`` becomes its first
row and the values ``[1, 'A', 2, 'B']``.
"""

from __future__ import annotations

import re

from aurora_mysql.catalog.values.conversion_errors import BytesLiteral
from aurora_mysql.core._native import TextRows
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.fingerprint import parameterize
from aurora_mysql.sql.parse.mode_rewrite import split_in_mode
from aurora_mysql.sql.parse.text_patterns import same_values
from aurora_mysql.sql.parse.tokens.scanner import SLICE_CHARS
from aurora_mysql.sql.parse.tokens.sql_mode import SqlMode
from aurora_mysql.sql.parse.tokens.statement import Statement, encode_in_slices

#: Matches the text before the first row.
_HEAD = re.compile(r"\s*(?:INSERT|REPLACE)\s(?:`[^`]*`|[^`'\"\\#?;/-])*?\bVALUES\s*(?=\()", re.IGNORECASE)
#: Matches after the last row: at the statement's end, or at ON DUPLICATE KEY UPDATE.
_TAIL = re.compile(rb"[\s;]*\Z|\s*(?:AS\s[^;]*?)?ON\s+DUPLICATE\s+KEY\s+UPDATE\s", re.IGNORECASE)


def try_read_rows(sql: str, mode: SqlMode) -> Statement | None:
    """Return a single INSERT or REPLACE with its `rows`, or None if the whole text must be tokenized."""
    head = _HEAD.match(sql, 0, SLICE_CHARS)
    if head is None or SqlMode.NO_BACKSLASH_ESCAPES in mode or sql.find(")", head.end(), SLICE_CHARS) < 0:
        return None
    body = encode_in_slices(sql, "surrogatepass", head.end())
    if (found := TextRows.read_values(body)) is None:
        return None
    rows, first_end, end = found
    if first_end + len(body) - end > SLICE_CHARS or not _TAIL.match(body, end):
        return None
    try:
        statement, *others = split_in_mode(
            head[0] + (body[:first_end] + body[end:]).decode(errors="surrogatepass"), mode
        )
        statement.text, statement.rows = sql, rows
        fingerprint = parameterize(statement)
    except MySQLError:
        return None  # the tokenizer reports the error with its position in the whole text
    is_verified = same_values(fingerprint.params[: fingerprint.row_params], rows.list_literals(0, 1, BytesLiteral))
    return statement if is_verified and not others else None
