"""Describes to the core how user variables take the values of a query's columns."""

from __future__ import annotations

from mysql_mimic.types import ColumnType as WireType

from aurora_mysql.core.programs.commands import UserTarget
from aurora_mysql.sql.context.fallback_reasons import PythonReason, require
from aurora_mysql.sql.context.user_variables import is_native_name
from aurora_mysql.sql.result import CollatedText, ResultColumn, add_collation
from aurora_mysql.sql.type_rules.result_coercion import TEMPORAL_COLLATION

_TEMPORAL_TYPES = (WireType.DATE, WireType.DATETIME, WireType.TIMESTAMP, WireType.TIME)
_MAX_TIME_DIGITS = 6


def describe_user_target(name: str, column: ResultColumn) -> UserTarget:
    """Describe how a variable takes the values of `column`, or raise NotNativeError."""
    require(is_native_name(name), PythonReason.TEXT)
    text = add_collation("", TEMPORAL_COLLATION if column.type_code in _TEMPORAL_TYPES else column.source_collation)
    return {
        "name": name,
        "collation": text.collation if isinstance(text, CollatedText) else None,
        "digits": min(column.decimals, _MAX_TIME_DIGITS),
        "is_json": column.type_code == WireType.JSON,
        "is_decimal": column.type_code == WireType.NEWDECIMAL,
    }
