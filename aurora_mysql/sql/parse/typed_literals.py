"""Literals with a column type, for the values of stored program variables: ``_AS_<type>('2020-01-02')``.

The type is encoded in the function name, so it is part of the statement's fingerprint while the value is not.
"""

from __future__ import annotations

from ast import literal_eval
from dataclasses import astuple, replace
from functools import lru_cache

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.errors import MySQLError
from aurora_mysql.sql.parse.ddl.columns import parse_type
from aurora_mysql.sql.parse.ddl.printer import type_text
from aurora_mysql.sql.parse.meta_keys import MetaKey
from aurora_mysql.sql.parse.tokens.lexer import TokenCursor

_PREFIX = "_AS_"
#: A compiled statement has ``_VARIABLE(?b...)``. No client can write a literal of that kind, which encodes the type.
VARIABLE_CALL, VARIABLE_KIND = "_VARIABLE", "b"
#: A key in the meta of that literal's node: the index of the parameter, and its type.
VARIABLE_PARAMETER = MetaKey[tuple[int, ColumnType]]("variable_parameter")
#: No column can be declared larger, but a client could write the call directly.
_MAX_LENGTH, _MAX_VARYING_LENGTH, _MAX_DECIMALS = 255, 65_535, 30


@lru_cache(maxsize=256)
def call_for(kind: ColumnType) -> str:
    """Return the name of the function that gives its argument this type."""

    text = type_text(kind)
    if kind.collation:
        text += f" CHARSET {kind.charset or kind.collation.partition('_')[0]} COLLATE {kind.collation}"
    return _PREFIX + text.encode().hex().upper()


@lru_cache(maxsize=1024)
def encode_variable(number: int, kind: ColumnType) -> str:
    """Return the kind of the literal that stands for the variable with this number."""
    return VARIABLE_KIND + repr((number, *astuple(kind))).encode().hex()


def decode_variable(kind: str) -> tuple[int, ColumnType]:
    number, *fields = literal_eval(bytes.fromhex(kind[1:]).decode())
    return number, ColumnType(*fields)


def type_from_call_name(name: str) -> ColumnType | None:
    """Return the type encoded in a name from `call_for`, or None for any other name."""
    return _decode_type(name) if name.startswith(_PREFIX) else None


@lru_cache(maxsize=256)
def _decode_type(name: str) -> ColumnType | None:
    try:
        kind = parse_type(TokenCursor.from_sql(bytes.fromhex(name.removeprefix(_PREFIX)).decode()))
    except (ValueError, MySQLError):
        return None  # a user's stored function
    max_length = _MAX_VARYING_LENGTH if kind.name in ("varchar", "varbinary") else _MAX_LENGTH
    if (kind.scale or 0) > _MAX_DECIMALS:
        return None
    return replace(kind, length=kind.length and min(kind.length, max_length))
