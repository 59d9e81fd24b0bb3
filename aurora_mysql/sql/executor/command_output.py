"""Chooses how the core encodes a query's values, given the column definitions that the client receives."""

from __future__ import annotations

from collections.abc import Sequence

from mysql_mimic.types import ColumnType as WireType

from aurora_mysql.sql.context.fallback_reasons import PythonReason, require
from aurora_mysql.sql.lower.rows.assembler import Data
from aurora_mysql.sql.result import ResultColumn
from aurora_mysql.sql.result_types import NOT_FIXED, UNSIGNED, ZEROFILL

_INTEGER_BYTES: dict[int, int] = {
    WireType.TINY: 1,
    WireType.SHORT: 2,
    WireType.INT24: 4,
    WireType.LONG: 4,
    WireType.LONGLONG: 8,
}
_STRING_TYPES = (
    WireType.VAR_STRING,
    WireType.STRING,
    WireType.TINY_BLOB,
    WireType.BLOB,
    WireType.MEDIUM_BLOB,
    WireType.LONG_BLOB,
)
_PLAIN_TYPES: dict[int, str] = {
    **dict.fromkeys(_STRING_TYPES, "String"),
    WireType.JSON: "Json",
    WireType.DATE: "Date",
    WireType.FLOAT: "Float",
    WireType.DOUBLE: "Double",
}


def describe_output(columns: Sequence[ResultColumn], text_results: frozenset[int], *, is_binary: bool) -> Data:
    """Return the action of a query. A DECIMAL among its `text_results` has a scale of its own in each row."""
    described = [
        "String" if at in text_results and column.type_code == WireType.NEWDECIMAL else _describe_type(column)
        for at, column in enumerate(columns)
    ]
    return {"Select": {"columns": described, "is_binary": is_binary}}


def _describe_type(column: ResultColumn) -> Data:
    """Return the plan's `ResultType`. The core declines a value that doesn't have this type."""
    code = column.type_code
    if code == WireType.YEAR:
        return "Year"
    require(not column.flags & ZEROFILL, PythonReason.DATA_TYPE)
    if code in _INTEGER_BYTES:
        return {"Unsigned" if column.flags & UNSIGNED else "Signed": _INTEGER_BYTES[code]}
    if code == WireType.NEWDECIMAL:
        return {"Decimal": column.decimals}
    if code == WireType.BIT:
        return {"Bit": (column.length_bytes + 7) // 8}
    if code == WireType.TIME:
        return {"Time": column.decimals}
    if code in (WireType.DATETIME, WireType.TIMESTAMP):
        return {"DateTime": column.decimals}
    require(code not in (WireType.FLOAT, WireType.DOUBLE) or column.decimals == NOT_FIXED, PythonReason.DATA_TYPE)
    return _PLAIN_TYPES.get(code, "Other")
