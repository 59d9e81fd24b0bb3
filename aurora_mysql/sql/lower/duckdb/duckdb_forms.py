"""Native DuckDB fast paths for functions that need a Python UDF only for unusual arguments.

A UDF handles every case but costs microseconds per row. Each function here returns SQL that uses a native expression
for ordinary values and `slow`, the UDF call, for the rest:

    CASE WHEN regexp_full_match(x, '-?[0-9]{1,18}') THEN CAST(x AS BIGINT) ELSE my_int(x, ...) END

That repeats the argument, so for a long argument only the UDF call is returned.
"""

from __future__ import annotations

import re

from aurora_mysql.catalog.values.json_tags import TAG_UNIT, JsonTag
from aurora_mysql.sql.lower.duckdb import zero_dates
from aurora_mysql.sql.lower.duckdb.facts import SUBEXPRESSION_MARK, may_warn
from aurora_mysql.sql.udf.temporal import UNIT_MONTHS, UNIT_US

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


def locate(needle: str, haystack: str, *, exact: bool, slow: str) -> str:
    """Lower LOCATE() without a start position. For ASCII strings, lower() is all the folding needed."""
    if exact:
        return f"instr({haystack}, {needle})"
    if not may_repeat(needle, haystack):
        return slow
    is_ascii = f"strlen({haystack}) = length({haystack}) AND strlen({needle}) = length({needle})"
    return f"CASE WHEN {is_ascii} THEN instr(lower({haystack}), lower({needle})) ELSE {slow} END"


def substring_index(value: str, delimiter: str, count: int) -> str:
    """Lower SUBSTRING_INDEX() for a non-empty delimiter and a non-zero count."""
    parts = f"string_split({value}, {delimiter})"
    if abs(count) == 1:
        return f"{parts}[{count}]"
    return f"array_to_string({parts}[{f':{count}' if count > 0 else f'{count}:'}], {delimiter})"


#: Numeric STR_TO_DATE specifiers, with DuckDB's strptime specifier and the number of digits.
_DIGITS = {"Y": ("%Y", 4), "m": ("%m", 2), "d": ("%d", 2), "H": ("%H", 2), "i": ("%M", 2), "s": ("%S", 2)}


def str_to_date(value: str, pattern: str, slow: str) -> str:
    """Lower STR_TO_DATE() with a literal, all-numeric format that includes year, month and day."""
    codes = re.findall(r"%(.)", pattern)
    separators = re.sub(r"%.", "", pattern)
    is_numeric = set(codes) <= _DIGITS.keys() and len(set(codes)) == len(codes) and {"Y", "m", "d"} <= set(codes)
    if not is_numeric or not re.fullmatch(r"[-/:. T]*", separators) or not may_repeat(value):
        return slow
    syntax = re.sub(r"%(.)", lambda code: f"[0-9]{{{_DIGITS[code[1]][1]}}}", pattern.replace(".", "[.]"))
    duckdb_format = re.sub(r"%(.)", lambda code: _DIGITS[code[1]][0], pattern)
    parsed = f"try_strptime({value}, '{duckdb_format}')"
    is_valid = f"regexp_full_match({value}, '{syntax}') AND year({parsed}) > 0"
    return f"COALESCE(CASE WHEN {is_valid} THEN {parsed} END, {slow})"


def week(timestamp: str, mode: int, slow: str) -> str:
    """Lower WEEK() for the modes that count from the start of the year, and for ISO 8601."""
    if mode == 3:
        return f"weekofyear({timestamp})"
    if mode not in (0, 1, 4, 5) or not may_repeat(timestamp):
        return slow
    # Days since the week began.
    weekday = f"(isodow({timestamp}) - 1)" if mode & 1 else f"dayofweek({timestamp})"
    # Week 1 is the first week that starts in the year, or the first with four days in it.
    return f"((dayofyear({timestamp}) + {9 if mode in (1, 4) else 6} - {weekday}) // 7)"


def yearweek(timestamp: str, mode: int, slow: str) -> str:
    last = f"make_date(year({timestamp}) - 1, 12, 31)"
    if mode not in (0, 1, 2, 3) or not may_repeat(last):
        return slow
    if mode & 1:
        return f"(isoyear({timestamp}) * 100 + weekofyear({timestamp}))"
    # Days before the first week belong to the last one of the year before.
    number = week(timestamp, 0, slow)
    before = f"(year({timestamp}) - 1) * 100 + {week(last, 0, slow)}"
    fast = f"CASE WHEN {number} > 0 THEN year({timestamp}) * 100 + {number}"
    return f"{fast} WHEN year({timestamp}) > 1 THEN {before} ELSE {slow} END"


def timestampdiff(unit: str, first: str, second: str, slow: str) -> str:
    """Lower TIMESTAMPDIFF(): the number of complete units from `first` to `second`."""
    if not may_repeat(first, second):
        return slow
    if unit in UNIT_US:
        return f"((epoch_us({second}) - epoch_us({first})) // {UNIT_US[unit]})"
    if unit not in UNIT_MONTHS:
        return slow

    def months(timestamp: str) -> str:
        return f"(year({timestamp}) * 12 + month({timestamp}))"

    def rest(timestamp: str) -> str:
        return f"(epoch_us({timestamp}) - epoch_us(date_trunc('month', {timestamp})))"

    between = f"{months(second)} - {months(first)}"
    early = f"CASE WHEN {second} >= {first} AND {rest(second)} < {rest(first)} THEN 1"
    late = f"WHEN {second} < {first} AND {rest(second)} > {rest(first)} THEN -1 ELSE 0 END"
    return f"(({between} - {early} {late}) // {UNIT_MONTHS[unit]})"


#: The highest power of ten that a DOUBLE represents exactly.
_EXACT_POWER = 22


def round_double(value: str, places: int, *, half: bool, slow: str) -> str:
    """Lower ROUND() (if `half`) or TRUNCATE() of a DOUBLE with MySQL's arithmetic (my_double_round)."""
    if not 0 <= places <= _EXACT_POWER or not may_repeat(value):
        return slow
    power = f"{10**places}e0"
    scaled = f"{value} * {power}"
    rounded = f"round_even({scaled}, 0)" if half else f"trunc({scaled})"
    return f"CASE WHEN isfinite({scaled}) THEN {rounded} / {power} ELSE {value} END"


#: Types of JSON values that DuckDB prints as MySQL does.
_PLAIN_JSON = "'VARCHAR', 'UBIGINT', 'BIGINT', 'BOOLEAN', 'NULL'"
_TAG_UNIT = " || ".join(f"chr({ord(character)})" for character in TAG_UNIT)
_MEMBER = re.compile(r"\$(\.[A-Za-z_][A-Za-z0-9_]*)+")


def json_member(document: str, path: object, slow: str) -> str:
    """Lower JSON_EXTRACT() on a valid document for a literal path of unquoted member names."""
    if not isinstance(path, str) or not _MEMBER.fullmatch(path) or not may_repeat(document):
        return slow
    kind = f"json_type({document}, '{path}')"
    member = f"CAST(json_extract({document}, '{path}') AS VARCHAR)"
    # DuckDB would drop a type tag.
    simple = f"WHEN contains({document}, chr(13)) THEN {slow} "
    simple += f"WHEN {kind} IN ({_PLAIN_JSON}) AND NOT contains({document}, '\\') THEN {member}"
    number = f"WHEN {kind} = 'DOUBLE' AND abs(TRY_CAST({member} AS DOUBLE)) BETWEEN 0.001 AND 1e14 THEN {member}"
    return f"CASE {simple} {number} WHEN {kind} IS NULL THEN NULL ELSE {slow} END"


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


def json_length(document: str, slow: str) -> str:
    """Lower JSON_LENGTH() on a valid document, without a path."""
    if not may_repeat(document):
        return slow
    members = f"WHEN 'OBJECT' THEN len(json_keys({document}))"
    array = f"WHEN 'ARRAY' THEN json_array_length({document})"
    return f"CASE json_type({document}) {array} {members} ELSE {slow} END"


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
