"""Apply string functions to binary strings, by way of text that has one character for each byte."""

from __future__ import annotations

from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob
from aurora_mysql.sql.type_rules.types import SqlType

#: This collation compares exactly, including trailing spaces.
_BYTE_TEXT = SqlType("string", collation="utf8mb4_0900_bin")


def to_byte_text(e: TypedSql) -> TypedSql:
    """Convert `e` to text with one character for each of its bytes. ASCII stays as it is."""
    return TypedSql(f"my_latin1_text({as_blob(e)})", _BYTE_TEXT)
