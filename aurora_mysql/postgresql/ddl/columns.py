"""Convert the default of a column, and decide for which values a change of its type is exact."""

from __future__ import annotations

import json
import re
from dataclasses import replace

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.postgresql.ddl.trial import PgColumn
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.mirror.column_types import map_type
from aurora_mysql.postgresql.mirror.definitions import CURRENT_TIME, UTC_TIME
from aurora_mysql.postgresql.mirror.expressions import DATE_TIME
from aurora_mysql.sql.parse.ddl.columns import quote_string

_INTEGERS = {"tinyint", "smallint", "mediumint", "int", "bigint"}
_EXACT_NUMBERS = {*_INTEGERS, "decimal"}
_TIMESTAMPS = {"datetime", "timestamp"}
_ROUNDED_TIME = re.compile(r"(?:CURRENT_TIMESTAMP|LOCALTIMESTAMP)\((\d)\)")
_MAX_JSON_NUMBER_CHARS = 18


def convert_default(column: Column, source: PgColumn) -> Column:
    """Return `column` with the default of `source`. Raises 0A000 unless that is a constant or the current time."""
    expression, kind, scale = source.expression, column.type.name, column.type.scale or 0
    if expression is None or source.identity or (source.has_constant_default and source.value is None):
        return replace(column, default=None, default_is_expr=False)
    if source.value is not None:
        # MySQL allows these types only expressions as defaults.
        is_expression = kind.endswith(("text", "blob", "json"))
        return replace(column, default=_write_constant(source, source.value), default_is_expr=is_expression)
    rounded = _ROUNDED_TIME.fullmatch(expression)
    if kind in _TIMESTAMPS and (CURRENT_TIME.fullmatch(expression) or (rounded and int(rounded[1]) == scale)):
        default = f"CURRENT_TIMESTAMP({scale})" if scale else "CURRENT_TIMESTAMP"
    elif kind == "date" and (CURRENT_TIME.fullmatch(expression) or expression == "CURRENT_DATE"):
        default = "curdate()"
    elif kind == "datetime" and UTC_TIME.fullmatch(expression):
        default = "utc_timestamp(6)"
    else:
        raise _refuse_default(source)
    return replace(column, default=default, default_is_expr=True)


def _refuse_default(source: PgColumn) -> PgError:
    hint = "Use now(), CURRENT_DATE, or a constant that MySQL's type stores unchanged."
    return unsupported(f"the default {source.expression}", hint)


def _write_constant(source: PgColumn, value: str) -> str:
    def check_json_number(text: str) -> None:
        if len(text) > _MAX_JSON_NUMBER_CHARS or repr(json.loads(text)) != text:
            raise _refuse_default(source)

    if source.type_name == "boolean":
        return "1" if value == "t" else "0"
    if source.type_name == "bytea":
        return f"x'{value[2:]}'" if value[2:] else "''"
    if source.type_name == "jsonb":
        json.loads(value, parse_float=check_json_number, parse_int=check_json_number)
    if source.type_name.startswith(("date", "timestamp")) and not DATE_TIME.fullmatch(value):
        raise _refuse_default(source)
    return quote_string(value)


def find_inexact_values(old: Column, new: ColumnType, *, is_cast: bool, is_utc: bool) -> str | None:
    """Return a DuckDB condition for the rows that MySQL might convert differently, or None if there can't be any."""
    value, source, target = quote(old.name), old.type.name, new.name
    is_text, was_boolean = old.type.charset is not None and not old.type.values, map_type(old.type) == "boolean"
    is_number = source in _EXACT_NUMBERS and not old.type.zerofill
    is_printed_alike = old.type.charset or source == "date" or (is_number and not was_boolean)
    if map_type(new) == "boolean":
        return f"{value} NOT IN (0, 1)" if is_number else f"{value} IS NOT NULL"
    if new.charset and is_printed_alike:
        return f"length({value}::VARCHAR) > {new.length}" if is_cast and new.length else None
    if (is_number and target in (*_EXACT_NUMBERS, "double")) or (source, target) == ("float", "double"):
        return None
    if is_text and target in _EXACT_NUMBERS:
        return f"NOT regexp_full_match({value}, '-?[0-9]+{'([.][0-9]+)?' if target == 'decimal' else ''}')"
    keeps_zone = is_utc or (source == "timestamp") == (target == "timestamp")
    keeps_digits = (new.scale or 0) >= (old.type.scale or 0)
    if source in ("date", *_TIMESTAMPS) and target in _TIMESTAMPS and keeps_zone and keeps_digits:
        return None
    return f"{value} IS NOT NULL"
