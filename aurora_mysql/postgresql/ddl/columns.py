"""Convert the default of a column, and decide for which values a change of its type is exact."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import replace

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Catalog, Column, ColumnType
from aurora_mysql.postgresql.ddl.trial import PgColumn
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.lexer import quote_literal
from aurora_mysql.postgresql.mirror.column_types import get_base_name, map_type, strip_modifiers
from aurora_mysql.postgresql.mirror.definitions import CURRENT_TIME, RANDOM_UUID, UTC_TIME
from aurora_mysql.postgresql.mirror.expressions import DATE_TIME
from aurora_mysql.sql.parse.ddl.columns import quote_string

_INTEGERS = {"tinyint", "smallint", "mediumint", "int", "bigint"}
_EXACT_NUMBERS = {*_INTEGERS, "decimal"}
_TIMESTAMPS = {"datetime", "timestamp"}
_STRINGS = ("text", "character", "character varying")
#: The types whose stored text is that of a cast to text.
_PRINTED_AS_TEXT = ("uuid", "enum", "json", "numeric")
_LENGTH = re.compile(r"character varying\((\d+)\)")
_ROUNDED_TIME = re.compile(r"(?:CURRENT_TIMESTAMP|LOCALTIMESTAMP)\((\d)\)")
_MAX_JSON_NUMBER_CHARS = 18
_MYSQL_RANDOM_UUID = (
    "bin_to_uuid((random_bytes(16) & x'ffffffffffff0fff3fffffffffffffff') | x'00000000000040008000000000000000')"
)
_UUID_TEXT = "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"


def convert_default(column: Column, source: PgColumn) -> tuple[Column, str]:
    """Return `column` with the default of `source`, and the expression if the endpoint must compute it."""
    expression, kind, scale = source.expression, column.type.name, column.type.scale or 0
    plain = replace(column, default=None, default_is_expr=False)
    if source.base_name not in (source.type_name, "enum") and source.has_constant_default and source.value is None:
        return plain, str(expression)  # NULL takes the place of the domain's own default.
    if expression is None or source.identity or (source.has_constant_default and source.value is None):
        return plain, ""
    if source.value is not None:
        # MySQL allows these types only expressions as defaults.
        is_expression, default = kind.endswith(("text", "blob", "json")), _write_constant(source, source.value)
        # The mirror would spell a constant of these types differently.
        is_text_of_value = column.type.charset is not None and not source.type_name.startswith(("char", "text"))
        spelling = expression if is_text_of_value or source.type_name.endswith("]") else ""
        return replace(column, default=default, default_is_expr=is_expression), spelling
    rounded = _ROUNDED_TIME.fullmatch(expression)
    is_now = CURRENT_TIME.fullmatch(expression) or (rounded and int(rounded[1]) == scale)
    if kind == "datetime" and source.base_name.endswith("with time zone") and is_now:
        return replace(column, default=f"utc_timestamp({scale})", default_is_expr=True), expression
    if kind in _TIMESTAMPS and is_now:
        default = f"CURRENT_TIMESTAMP({scale})" if scale else "CURRENT_TIMESTAMP"
    elif kind == "date" and (CURRENT_TIME.fullmatch(expression) or expression == "CURRENT_DATE"):
        default = "curdate()"
    elif kind == "datetime" and UTC_TIME.fullmatch(expression) and "without" in source.base_name:
        default = "utc_timestamp(6)"
    elif source.base_name == "uuid" and RANDOM_UUID.fullmatch(expression):
        return replace(column, default=_MYSQL_RANDOM_UUID, default_is_expr=True), expression
    else:
        return plain, expression
    return replace(column, default=default, default_is_expr=True), ""


def _refuse_default(source: PgColumn) -> PgError:
    return unsupported(f"the default {source.expression}", "Use a constant that MySQL's type stores unchanged.")


def _write_constant(source: PgColumn, value: str) -> str:
    def check_json_number(text: str) -> None:
        if len(text) > _MAX_JSON_NUMBER_CHARS or repr(json.loads(text)) != text:
            raise _refuse_default(source)

    is_time = source.base_name.startswith(("date", "timestamp")) and not source.base_name.endswith(("]", "range"))
    if source.base_name == "boolean":
        return "1" if value == "t" else "0"
    if source.base_name == "bytea":
        return f"x'{value[2:]}'" if value[2:] else "''"
    if source.base_name == "jsonb":
        json.loads(value, parse_float=check_json_number, parse_int=check_json_number)
    if is_time and not DATE_TIME.fullmatch(value):
        raise _refuse_default(source)
    return quote_string(value)


def may_contain(catalog: Catalog, database: str, type_name: str, part: str) -> bool:
    """Return True if the values of a type may include those of the type `part`."""
    definitions = [
        one for one in catalog.objects.values() if one.database == database and one.kind in ("TYPE", "DOMAIN")
    ]
    reached = [part]
    for name in reached:
        reached += [one.identity for one in definitions if name in one.statements[0] and one.identity not in reached]
    return type_name.removesuffix("[]") in reached


def find_inexact_values(
    old: Column, new: ColumnType, described: PgColumn, labels: Sequence[str], *, is_cast: bool, is_utc: bool
) -> str | None:
    """Return a DuckDB condition for the rows that MySQL might convert differently, or None if there can't be any.

    `labels` are those of the new type, if it is an enum.
    """
    value, old_name, new_name = quote(old.name), get_base_name(old), described.base_name
    source, target = strip_modifiers(old_name), strip_modifiers(new_name)
    is_text, was_text = target in _STRINGS, source in _STRINGS
    if new_name not in (described.type_name, "enum"):
        return "true" if described.needs_value else f"{value} IS NOT NULL"  # only the mirror can check a domain
    if (old.type.charset and not was_text) or (new.charset and not is_text):
        if new_name == "enum" and (was_text or old_name == "enum"):
            return f"{value} NOT IN ({', '.join(map(quote_literal, labels))})" if labels else f"{value} IS NOT NULL"
        if new_name == "uuid" and was_text:
            return f"NOT regexp_full_match({value}, '{_UUID_TEXT}')"
        is_same_text = (is_text and source in _PRINTED_AS_TEXT) or new_name in (old_name, source)
        if not is_same_text and not (new_name == "numeric" and old.type.name in _EXACT_NUMBERS and source != "boolean"):
            return f"{value} IS NOT NULL"
    if is_text and (length := _LENGTH.fullmatch(new_name)) and new.length != int(length[1]):
        return f"length({value}::VARCHAR) > {length[1]}"  # the stored type doesn't enforce the length
    keeps_zone = is_utc or ("with time zone" in source) == ("with time zone" in target)
    return _find_inexact_conversions(old, new, is_cast=is_cast, keeps_zone=keeps_zone)


def _find_inexact_conversions(old: Column, new: ColumnType, *, is_cast: bool, keeps_zone: bool) -> str | None:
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
    keeps_digits = (new.scale or 0) >= (old.type.scale or 0)
    if source in ("date", *_TIMESTAMPS) and target in _TIMESTAMPS and keeps_zone and keeps_digits:
        return None
    return f"{value} IS NOT NULL"
