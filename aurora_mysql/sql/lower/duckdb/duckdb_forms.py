"""Native DuckDB fast paths for conversions that need a Python UDF only for unusual arguments.

A UDF handles every case but costs microseconds per row. Each function here returns SQL that uses a native expression
for ordinary values and `slow`, the UDF call, for the rest:

    CASE WHEN regexp_full_match(x, '-?[0-9]{1,18}') THEN CAST(x AS BIGINT) ELSE my_int(x, ...) END

That repeats the argument, so for a long argument only the UDF call is returned.
"""

from __future__ import annotations

from aurora_mysql.catalog.values.json_tags import TAG_UNIT, JsonTag
from aurora_mysql.sql.lower.duckdb import zero_dates
from aurora_mysql.sql.lower.duckdb.facts import SUBEXPRESSION_MARK, may_warn

#: Arguments whose SQL is longer than this are not repeated.
MAX_REPEATED_LENGTH = 400
_DAY = r"(000[1-9]|00[1-9][0-9]|0[1-9][0-9]{2}|[1-9][0-9]{3})-[0-9]{2}-[0-9]{2}"
_TIME_OF_DAY = r"([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]"


def is_long(sql: str) -> bool:
    """Return True if `sql` is too long to repeat. A placeholder counts as the long operand that will replace it."""
    return len(sql) > MAX_REPEATED_LENGTH or SUBEXPRESSION_MARK in sql


def may_repeat(*arguments: str) -> bool:
    """Return True if the SQL of these arguments may be written more than once."""
    sql = "".join(arguments)
    return not (is_long(sql) or may_warn(sql))


def _fast_if_matches(value: str, pattern: str, fast: str, slow: str) -> str:
    """Return SQL that evaluates `fast` for values that fully match `pattern`, and `slow` for the rest."""
    if not may_repeat(value):
        return slow
    return f"CASE WHEN regexp_full_match({value}, '{pattern}') THEN {fast} ELSE {slow} END"


def string_to_double(value: str, slow: str) -> str:
    return _fast_if_matches(value, "-?[0-9]{1,15}([.][0-9]{1,15})?", f"CAST({value} AS DOUBLE)", slow)


def string_to_integer(value: str, slow: str) -> str:
    return _fast_if_matches(value, "-?[0-9]{1,18}", f"CAST({value} AS BIGINT)", slow)


def string_to_decimal(value: str, precision: int, scale: int, slow: str) -> str:
    """Convert a string to DECIMAL(precision, scale). Values that need rounding or overflow take the slow path."""
    int_digits = precision - scale
    if not int_digits:
        return slow
    fraction = f"([.][0-9]{{1,{scale}}})?" if scale else ""
    fast = f"CAST({value} AS DECIMAL({precision},{scale}))"
    return _fast_if_matches(value, f"-?[0-9]{{1,{int_digits}}}{fraction}", fast, slow)


def string_to_datetime(value: str, slow: str) -> str:
    """Convert 'YYYY-MM-DD' with an optional ' hh:mm:ss' to TIMESTAMP."""
    if not may_repeat(value):
        return slow
    syntax = f"regexp_full_match({value}, '{_DAY}( {_TIME_OF_DAY})?')"
    return f"COALESCE(CASE WHEN {syntax} THEN TRY_CAST({value} AS TIMESTAMP) END, {slow})"


def datetime_to_string(value: str, digits: int, *, zero: bool, slow: str) -> str:
    """Format a TIMESTAMP with `digits` fractional digits. Pass `zero` if it may be a zero date."""
    if not may_repeat(value):
        return slow
    fast = f"left(strftime({value}, '%Y-%m-%d %H:%M:%S.%f'), {20 + digits})" if digits else ""
    fast = fast or f"left(CAST({value} AS VARCHAR), 19)"
    return f"CASE WHEN {zero_dates.is_real_date(value, 'datetime')} THEN {fast} ELSE {slow} END" if zero else fast


def double_to_string(value: str, slow: str) -> str:
    """Format a DOUBLE with the shortest digits and no exponent, as MySQL does from 0.0001 to 1e15."""
    if not may_repeat(value):
        return slow
    formatted = f"CAST({value} AS VARCHAR)"
    trimmed = f"CASE WHEN suffix({formatted}, '.0') THEN left({formatted}, -2) ELSE {formatted} END"
    fast = f"WHEN abs({value}) < 1e15 AND abs({value}) >= 0.0001 THEN {trimmed}"
    return f"CASE WHEN {value} = 0 THEN '0' {fast} ELSE {slow} END"


_TAG_UNIT = " || ".join(f"chr({ord(character)})" for character in TAG_UNIT)


def json_text(document: str) -> str:
    """Remove the type tags from a document."""
    return f"replace({document}, {_TAG_UNIT}, '')"


def json_group_key(document: str) -> str:
    """Return what `my_json_key` does, which only a document with an exponent or a negative zero needs."""
    slow, end = f"my_json_key({document})", r"($|[,\]}])"
    if not may_repeat(document):
        return slow
    pattern = r'("(?:[^"\\]|\\.)*")|(?:\r\t\r)?(-?\d+)(?:\.0+|(\.\d*[1-9])0*)?' + end
    fast = rf"regexp_replace({document}, '{pattern}', '\1\2\3\4', 'g')"
    return rf"CASE WHEN regexp_matches({document}, '(\de-?\d+|-0\.0+){end}') THEN {slow} ELSE {fast} END"


def json_tagged(tag: JsonTag, value: str) -> str:
    """Put a type tag in front of a JSON number or string."""
    return f"(repeat({_TAG_UNIT}, {tag.value}) || {value})"


def json_quote(value: str) -> str:
    """Lower JSON_QUOTE(). Only strings with quotes, backslashes or control characters need the UDF."""
    simple = f"""CASE WHEN regexp_matches({value}, '["\\\\[:cntrl:]]') THEN my_json_quote({value})"""
    return f"{simple} ELSE '\"' || {value} || '\"' END"


def json_double(value: str) -> str:
    """Format a DOUBLE for a JSON document: the shortest digits, with a decimal point."""
    formatted = f"CAST({value} AS VARCHAR)"
    fast = f"{value} = 0 OR (abs({value}) < 1e15 AND abs({value}) >= 0.0001)"
    return f"CASE WHEN {fast} THEN {formatted} ELSE my_json_normal({formatted}) END"


def json_unquote(value: str) -> str:
    """Lower JSON_UNQUOTE(). Only quoted strings with escapes need the UDF."""
    inner = "substr(json_, 2, length(json_) - 2)"
    quoted = f"suffix(json_, '\"') AND length(json_) > 1 AND NOT contains(json_, '\\') AND NOT contains({inner}, '\"')"
    simple = f"CASE WHEN NOT prefix(json_, '\"') THEN json_ WHEN {quoted} THEN {inner}"
    return f"list_transform([{value}], lambda json_: {simple} ELSE my_json_unquote(json_) END)[1]"
