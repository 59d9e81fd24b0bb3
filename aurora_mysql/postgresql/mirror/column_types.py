"""Map the types of MySQL's columns to PostgreSQL's, and back."""

from __future__ import annotations

import re

from aurora_mysql.catalog.model import ColumnType
from aurora_mysql.catalog.type_names import CHARACTER_TYPES
from aurora_mysql.postgresql.errors import unsupported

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
_ALTERNATIVES = {"json": "jsonb", "uuid": "varchar(36)", "numeric": "numeric(p,s) with a scale from 0 to p"}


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


def choose_mysql_type(type_name: str) -> ColumnType:
    """Return the type that stores a PostgreSQL type, which is spelled as format_type() does. Raises 0A000."""
    base, match = strip_modifiers(type_name), _MODIFIERS.search(type_name)
    modifiers = [int(number) for number in match[1].split(",")] if match else []
    if base in _MYSQL_NAMES:
        return ColumnType(_MYSQL_NAMES[base])
    if base == "boolean":
        return ColumnType("tinyint", 1)
    if base == "numeric" and modifiers and 0 <= modifiers[1] <= modifiers[0]:
        return ColumnType("decimal", modifiers[0], modifiers[1])
    if type_name in ("text", "character varying"):
        return ColumnType("longtext", charset=CHARSET, collation=COLLATION)
    if base in ("character", "character varying"):
        name = "char" if base == "character" else "varchar"
        return ColumnType(name, modifiers[0], charset=CHARSET, collation=COLLATION)
    if base in ("timestamp without time zone", "timestamp with time zone"):
        name = "datetime" if "without" in base else "timestamp"
        return ColumnType(name, scale=modifiers[0] if modifiers else _MICROSECOND_DIGITS)
    alternative = _ALTERNATIVES.get(base, "one of the types in docs/postgresql.md")
    raise unsupported(f"a column of type {type_name}", f"Use {alternative}.")
