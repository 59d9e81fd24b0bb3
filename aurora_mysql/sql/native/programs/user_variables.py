"""Finds the user variables that an instruction of a stored program reads and assigns."""

from __future__ import annotations

from collections.abc import Sequence

from mysql_mimic.types import ColumnType as WireType

from aurora_mysql.core.programs.routines import UserTarget
from aurora_mysql.sql.context.fallback_reasons import PythonReason, require
from aurora_mysql.sql.context.user_variables import is_native_name
from aurora_mysql.sql.parse.variable_references import find_references, unquote
from aurora_mysql.sql.result import CollatedText, ResultColumn, add_collation
from aurora_mysql.sql.routines.variables import Variables
from aurora_mysql.sql.type_rules.result_coercion import TEMPORAL_COLLATION
from aurora_mysql.sql.type_rules.types import from_column_type

_TEMPORAL_TYPES = (WireType.DATE, WireType.DATETIME, WireType.TIMESTAMP, WireType.TIME)
_MAX_TIME_DIGITS = 6


def list_user_variables(tokens: Sequence[str]) -> frozenset[str]:
    """Return the lower-case names. A name that is written as a string is missing, so its step is not compiled."""
    names = (unquote(token[1:]).lower() for token in tokens if token[0] == "@" and token[1:2] not in ("", "@"))
    return frozenset(filter(is_native_name, names))


def require_fixed_scale(tokens: Sequence[str], variables: Variables) -> None:
    """Refuse a query if a local variable's value may decide the scale of a result, which a user variable keeps."""
    words = [token.upper() for token in tokens]
    for one in find_references(tokens, variables.names.get, has_rows=variables.rows is not None).names:
        before = words[: one.span.start]
        kind = variables.look_up(one.name)[0]
        may_be_places = before[-1] == "," and ("ROUND" in before or "TRUNCATE" in before)
        is_parsed = before[-2:] == ["UNIX_TIMESTAMP", "("] and kind is not None and from_column_type(kind).textual
        require(not (may_be_places or is_parsed), PythonReason.LITERAL)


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
