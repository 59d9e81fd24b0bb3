"""Functions that build, convert, format and parse dates and times, and the arithmetic of times."""

from __future__ import annotations

import datetime as dt
import re
from collections.abc import Sequence
from functools import partial

from aurora_mysql.catalog.values.temporal_parser import MAX_TIME
from aurora_mysql.errors import ER
from aurora_mysql.sql.functions.parameters import DATETIME, DATETIME_OR_ZERO, DOUBLE, INT, STRING, TIME, WARNINGS
from aurora_mysql.sql.functions.registry import builtin, declare, special, unbounded_length
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import DEFAULT_CHARS, Arguments, index_lengths
from aurora_mysql.sql.type_rules.typed import MISSING, Typed
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf import temporal_format
from aurora_mysql.sql.udf.diagnostics import conversion_warning
from aurora_mysql.sql.udf.temporal import convert_zone
from aurora_mysql.sql.udf.temporal_text import fraction_digits, is_moment

#: The name of the internal function that makes a stored zero date whatever sql_mode says. No client can write it.
ZERO_DATE_FUNCTION = "zero date"
_TIMESTAMP_RANGE = dt.datetime(1970, 1, 1, 0, 0, 1), dt.datetime(3001, 1, 18, 23, 59, 59, 999_999)


def list_strings(args: Sequence[Typed]) -> list[Typed]:
    return [arg for arg in args if arg.type.kind == "string"]


def derive_precision(*args: Typed) -> int:
    """Return the fractional seconds precision of a result that is computed from `args`, whose strings are pinned."""

    def digits(arg: Typed) -> int:
        if arg.type.temporal or arg.type.kind in ("decimal", "wide"):
            return min(arg.type.decimals, 6)
        if arg.type.kind == "string" and arg.is_literal:
            return fraction_digits(str(arg.value))
        if arg.type.kind in ("double", "float") and (arg.type.scale or arg.type.display_scale is not None):
            return min(arg.type.scale, 6)
        return 6 if arg.type.textual or arg.type.kind in ("double", "float") else 0

    return max(map(digits, args))


def _derive_time_from_seconds(args: Sequence[Typed]) -> SqlType:
    return types.time(6 if args[-1].type.textual else derive_precision(args[-1]))


def is_datetime_literal(arg: Typed) -> bool:
    return arg.type.kind == "string" and arg.is_literal and is_moment(str(arg.constant))


declare("date", arity=1, is_keyword=True)
declare("time", arity=1, returns=lambda args: types.time(derive_precision(*args)), pins=list_strings, is_keyword=True)
declare("timediff", arity=2, returns=lambda args: types.time(derive_precision(*args)), pins=list_strings)
declare("timestamp", arity=(1, 2), pins=list_strings, is_keyword=True)
declare("addtime", arity=2, pins=list_strings, shifts_date=True)
declare("subtime", arity=2, pins=list_strings, shifts_date=True)
declare("sec_to_time", arity=1, returns=_derive_time_from_seconds)
special(ZERO_DATE_FUNCTION)
special("get_format", arity=2, max_length=unbounded_length, is_keyword=True)


@builtin("makedate", args=(INT, INT), returns=types.DATE)
def makedate(year: int, day_of_year: int) -> dt.date | None:
    if day_of_year <= 0 or year < 0:
        return None
    year += 2000 if year < 70 else 1900 if year < 100 else 0
    try:
        return dt.date(year, 1, 1) + dt.timedelta(days=day_of_year - 1)
    except (OverflowError, ValueError):
        return None


@builtin("maketime", args=(INT, INT, DOUBLE, WARNINGS), returns=_derive_time_from_seconds)
def maketime(hours: int, minutes: int, seconds: float, warn: int) -> dt.timedelta | None:
    if not 0 <= minutes <= 59 or not 0 <= seconds < 60:
        return None
    value = dt.timedelta(hours=min(abs(hours), 839), minutes=minutes, seconds=seconds)
    if value > MAX_TIME:
        conversion_warning(
            warn,
            ER.TRUNCATED_WRONG_VALUE,
            f"Truncated incorrect time value: '{hours}:{minutes:02d}:{int(seconds):02d}'",
        )
    return min(value, MAX_TIME) * (-1 if hours < 0 else 1)


@builtin("time_to_sec", args=(TIME,), returns=types.INT, sql="CAST(trunc(epoch({0})) AS BIGINT)", display_width=10)
def time_to_sec(value: dt.timedelta) -> int:
    return int(value.total_seconds())


@builtin(
    "convert_tz",
    args=(DATETIME, STRING, STRING),
    returns=lambda args: types.datetime(derive_precision(args[0])),
    udf="my_convert_timestamp",
    pins=lambda args: list_strings(args[:1]),
    folds=True,
    reads_time_zone=True,
)
def convert_tz(value: dt.datetime, source: str, target: str) -> dt.datetime | str | None:
    """A value outside the range of TIMESTAMP is returned unchanged."""
    utc, converted = convert_zone(value, source, "UTC"), convert_zone(value, source, target)
    if converted is None or not isinstance(utc, dt.datetime):
        return None
    return converted if _TIMESTAMP_RANGE[0] <= utc <= _TIMESTAMP_RANGE[1] else value


#: The specifiers of DATE_FORMAT that DuckDB's strftime has, with their names there.
_STRFTIME_SPECIFIERS = {
    "%Y": "%Y", "%m": "%m", "%d": "%d", "%H": "%H", "%i": "%M", "%s": "%S", "%S": "%S", "%T": "%H:%M:%S", "%j": "%j",
    "%M": "%B", "%W": "%A", "%%": "%%",
}  # fmt: skip


def find_strftime_pattern(pattern: object) -> str | None:
    """Return the equivalent of a pattern of DATE_FORMAT for DuckDB's strftime, if there is one."""
    if not isinstance(pattern, str) or not set(re.findall(r"(?s)%.?", pattern)) <= _STRFTIME_SPECIFIERS.keys():
        return None
    return re.sub("%.", lambda specifier: _STRFTIME_SPECIFIERS[specifier[0]], pattern) or None


#: The most characters that each specifier gives.
_FORMAT_CHARS = index_lengths({
    2: "c d e h I i l m p S s U u V v y", 3: "j", 4: "D X x Y", 6: "f", 7: "H k", 8: "T", 11: "r", 32: "a b", 64: "M W",
})  # fmt: skip


def _formatted_length(args: Arguments) -> int:
    pattern_chars = args.chars[-1]
    if not args.is_literal[-1] or pattern_chars > DEFAULT_CHARS:
        return 32 * pattern_chars
    if (pattern := args.read_literal(-1)) is MISSING:
        return pattern_chars  # A typed literal has no specifiers.
    return sum(_FORMAT_CHARS.get(part[1:], 1) for part in re.findall("(?s)%?.", str(pattern)))


_formatter = partial(builtin, returns=types.STRING, max_length=_formatted_length)
_formatter("time_format", args=(TIME, STRING))(temporal_format.time_format)
_formatter("date_format", args=(DATETIME_OR_ZERO, STRING))(temporal_format.date_format)


def derive_parsed_type(pattern: object) -> SqlType:
    """Return the type of STR_TO_DATE, which depends on the specifiers of a pattern that is a known string."""
    if not isinstance(pattern, str):
        return SqlType("datetime", scale=6, zero=2)
    kind = temporal_format.classify_pattern(pattern)
    return SqlType(kind, scale=6 if "%f" in pattern else 0, zero=0 if kind == "time" else 2)


declare("str_to_date", args=(STRING, STRING), pins=slice(1, 2))
