"""Apply string functions to binary strings, by way of text that has one character for each byte."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.sql.lower.duckdb.coercibility import COERCIBLE, IMPLICIT, coercibility_of
from aurora_mysql.sql.lower.duckdb.expression import TypedSql, as_blob, bit_bytes
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.types import SqlType

#: This collation compares exactly, including trailing spaces.
_BYTE_TEXT = SqlType("string", collation="utf8mb4_0900_bin")


def is_implicit_binary(e: TypedSql) -> bool:
    """Return True for a binary string with the coercibility of a column, unlike a literal, CHAR() or UNHEX()."""
    return bit_bytes(e).type.kind == "binary" and (e.is_implicit or e.origin is not None or e.type.declared is not None)


def is_binary_operation(operands: Sequence[TypedSql]) -> bool:
    """Return True if `operands` combine as bytes: one is a binary string, and no text has a stronger coercibility."""
    if not any(bit_bytes(e).type.kind == "binary" for e in operands):
        return False
    level = IMPLICIT if any(map(is_implicit_binary, operands)) else COERCIBLE
    return all(coercibility_of(e) >= level for e in operands)


def to_byte_text(e: TypedSql) -> TypedSql:
    """Convert `e` to text with one character for each of its bytes. ASCII stays as it is."""
    return TypedSql(f"my_latin1_text({as_blob(e)})", _BYTE_TEXT)


def from_byte_text(e: TypedSql, operands: Sequence[TypedSql]) -> TypedSql:
    """Convert a string that was computed from the byte text of `operands` back to bytes. Other types are kept."""
    if e.type.kind != "string":
        return e
    return TypedSql(f"my_latin1_bytes({e.sql})", types.BINARY, is_implicit=any(map(is_implicit_binary, operands)))
