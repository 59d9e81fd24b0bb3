"""MySQL's implicit defaults, stored when a NOT NULL column gets no value and that is not an error."""

from __future__ import annotations

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.type_names import BINARY_TYPES, GEOMETRY_TYPES
from aurora_mysql.catalog.values.converters import converter
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.catalog.values.zero_date import ANY_DATE

_TEXTUAL = {"char", "varchar", "tinytext", "text", "mediumtext", "longtext", "set"}
_ZERO_DATES = {"date": "0000-00-00", "datetime": "0000-00-00 00:00:00", "timestamp": "0000-00-00 00:00:00"}


def implicit_default(column: Column) -> StorageValue:
    """Return zero, '' or the first ENUM member, as a storage value."""
    kind = column.type.name
    if kind == "enum":
        return column.type.values[0]
    if kind == "json":
        return "null"
    if kind in _TEXTUAL:
        return ""
    if kind in GEOMETRY_TYPES:
        return b""  # not a geometry, so callers must not store it in any row
    if kind in BINARY_TYPES:
        return b"\0" * (column.type.length or 1) if kind == "binary" else b""
    return converter(column, strict=True, dates=ANY_DATE)(_ZERO_DATES.get(kind, 0), 1, lambda *_: None)


def replace_null(column: Column) -> StorageValue:
    """Return the storage value that replaces NULL in a NOT NULL column. For an ENUM it is '', not the first member."""
    return "" if column.type.name == "enum" else implicit_default(column)
