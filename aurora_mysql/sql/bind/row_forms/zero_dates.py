"""Fallbacks for the opcodes of dates, which decline a date that the calendar lacks, such as '0000-00-00'."""

from __future__ import annotations

import calendar
import datetime as dt
from collections.abc import Callable
from decimal import Decimal
from functools import cache
from operator import attrgetter

from aurora_mysql.catalog.values.zero_date import ZeroDate, encode_zero_date
from aurora_mysql.sql.bound_tree.tree import PythonFunction, RestartInDuckDB, Run
from aurora_mysql.sql.context.statement_values import warning_token
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.udf.registry import find_udf


def _make_fallback(compute: Callable[[ZeroDate], Value]) -> PythonFunction:
    def call(_: Run, *arguments: Value) -> Value:
        for argument in arguments:
            if isinstance(argument, ZeroDate):
                return compute(argument)
        raise RestartInDuckDB

    return PythonFunction(call, is_pure=True)


def _find_last_day(date: ZeroDate) -> dt.date | None:
    year, month = date.year, date.month
    return dt.date(year, month, calendar.monthrange(year, month)[1]) if year and month else None


def _refuse_shift(run: Run, date: Value, _: Value) -> None:
    token = warning_token(run.ctx, None)
    if isinstance(date, ZeroDate):
        find_udf("my_no_date")(encode_zero_date(date), date.clock is None, token)
    elif not isinstance(date, str) or find_udf("my_datetime")(date, token) is not None:
        raise RestartInDuckDB


TO_NULL, TO_ZERO = _make_fallback(lambda _: None), _make_fallback(lambda _: 0)
TO_DATE, TO_DATETIME = _make_fallback(ZeroDate.date), _make_fallback(ZeroDate.datetime)
#: Adding an interval to a zero date or to an invalid string gives NULL and a warning.
SHIFT = PythonFunction(_refuse_shift)
#: The fields that a zero date has, by their opcodes. All others are NULL.
FIELDS = {
    **{name: _make_fallback(attrgetter(name)) for name in ("year", "month", "day")},
    "quarter": _make_fallback(lambda date: (date.month + 2) // 3),
    "last_day": _make_fallback(_find_last_day),
    "hour": _make_fallback(lambda date: date.time_of_day().seconds // 3600),
    "minute": _make_fallback(lambda date: date.time_of_day().seconds // 60 % 60),
    "second": _make_fallback(lambda date: date.time_of_day().seconds % 60),
    "microsecond": _make_fallback(lambda date: date.time_of_day().microseconds),
}


@cache
def make_text_fallback(scale: int) -> PythonFunction:
    return _make_fallback(lambda date: date.text(scale))


@cache
def make_number_fallback(scale: int) -> PythonFunction:
    separators = str.maketrans("", "", "-: ")
    return _make_fallback(lambda date: (Decimal if scale else int)(date.text(scale).translate(separators)))


@cache
def make_rounding_fallback(scale: int) -> PythonFunction:
    def keep_exact(date: ZeroDate) -> ZeroDate:
        if (date.clock or 0) % 10 ** (6 - scale):
            raise RestartInDuckDB
        return date

    return _make_fallback(keep_exact)
