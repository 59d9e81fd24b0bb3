"""Map the types of MySQL's columns to PostgreSQL's, and back."""

from __future__ import annotations

import re
from dataclasses import replace

from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.catalog.type_names import CHARACTER_TYPES
from aurora_mysql.postgresql.lexer import MAX_NAME_BYTES

CHARSET, COLLATION = "utf8mb4", "utf8mb4_0900_bin"
_MICROSECOND_DIGITS = 6
_MAX_VARCHAR_LENGTH = 10_485_760
_MODIFIERS = re.compile(r"\(([-\d,]+)\)")
_MYSQL_NAMES = {
    "smallint": "smallint", "integer": "int", "bigint": "bigint", "real": "float", "double precision": "double",
    "date": "date", "bytea": "longblob", "jsonb": "json",
}  # fmt: skip
_SIGNED = {mysql: name for name, mysql in _MYSQL_NAMES.items()} | {
    "tinyint": "smallint", "year": "smallint", "mediumint": "integer", "time": "interval",
}  # fmt: skip
_UNSIGNED = _SIGNED | {"smallint": "integer", "int": "bigint", "bigint": "numeric(20,0)"}
#: The types without a counterpart whose equal values have the same text, so that they can be keys.
_KEY_TYPES = ("text", "character varying", "name", "inet", "cidr", "macaddr", "time without time zone")
_MAX_VARCHAR_CHARS, _MAX_DECIMAL_DIGITS, _MAX_DECIMAL_SCALE = 16_383, 65, 30
_UUID_CHARS = 36
LONG_TEXT = ColumnType("longtext", charset=CHARSET, collation=COLLATION)


def map_type(column_type: ColumnType) -> str:
    """Return the PostgreSQL type of a column, spelled as format_type() does."""
    name, length, scale = column_type.name, column_type.length, column_type.scale or 0
    if name == "tinyint" and length == 1 and not column_type.unsigned:
        return "boolean"
    if name == "decimal":
        return f"numeric({length or 10},{scale})"
    if name == "bit":
        return "numeric(20,0)" if length == 64 else "bigint"
    if name == "char" and length != 0:
        return f"character({length or 1})"
    if name == "varchar" and length and length <= _MAX_VARCHAR_LENGTH:
        return f"character varying({length})"
    if name in CHARACTER_TYPES:
        return "text"
    if name in ("datetime", "timestamp"):
        precision = f"({scale})" if scale < _MICROSECOND_DIGITS else ""
        return f"timestamp{precision} {'with' if name == 'timestamp' else 'without'} time zone"
    return (_UNSIGNED if column_type.unsigned else _SIGNED).get(name, "bytea")


def strip_modifiers(type_name: str) -> str:
    return _MODIFIERS.sub("", type_name)


def get_type_name(column: Column) -> str:
    """Return the type with which PostgreSQL's clients see a column."""
    return (column.postgresql and column.postgresql.type_name) or map_type(column.type)


def get_base_name(column: Column) -> str:
    """Return the type of a column's values: that of :func:`get_type_name`, the base of a domain, or "enum"."""
    return (column.postgresql and column.postgresql.base_name) or map_type(column.type)


def choose_mysql_type(base_name: str) -> ColumnType:
    """Return the type that stores the values of a PostgreSQL type. Without a counterpart, their text is stored."""
    base, match = strip_modifiers(base_name), _MODIFIERS.search(base_name)
    modifiers = [int(number) for number in match[1].split(",")] if match else []
    if base in _MYSQL_NAMES:
        return ColumnType(_MYSQL_NAMES[base])
    if base == "boolean":
        return ColumnType("tinyint", 1)
    if base == "numeric" and modifiers:
        precision, scale = modifiers
        if precision <= _MAX_DECIMAL_DIGITS and 0 <= scale <= min(precision, _MAX_DECIMAL_SCALE):
            return ColumnType("decimal", precision, scale)
    if base in ("character", "character varying") and modifiers and modifiers[0] <= _MAX_VARCHAR_CHARS:
        return replace(LONG_TEXT, name="char" if base == "character" else "varchar", length=modifiers[0])
    if base in ("timestamp without time zone", "timestamp with time zone"):
        return ColumnType("datetime", scale=modifiers[0] if modifiers else _MICROSECOND_DIGITS)
    if base == "uuid":
        return replace(LONG_TEXT, name="char", length=_UUID_CHARS)
    return replace(LONG_TEXT, name="varchar", length=MAX_NAME_BYTES) if base == "enum" else LONG_TEXT


def can_be_key(base_name: str, stored: ColumnType) -> bool:
    """Return True if MySQL takes the stored values of a type as equal exactly when PostgreSQL does."""
    is_unbounded = stored.name.endswith("text") or stored.name == "json"
    return not is_unbounded or strip_modifiers(base_name) in _KEY_TYPES
