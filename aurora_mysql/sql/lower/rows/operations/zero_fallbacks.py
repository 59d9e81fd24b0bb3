"""Fallbacks for the opcodes of dates, which decline a date that the calendar lacks, such as '0000-00-00'."""

from __future__ import annotations

import calendar
import datetime as dt
from collections.abc import Callable
from dataclasses import replace
from decimal import Decimal
from functools import cache
from operator import attrgetter

from aurora_mysql.catalog.values.zero_date import ZeroDate, decode_zero_date, encode_zero_date
from aurora_mysql.sql.bound_tree.python_functions import PythonFunction, RestartInDuckDB, Run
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


def _refuse_date(run: Run, date: Value) -> None:
    if not isinstance(date, ZeroDate):
        raise RestartInDuckDB
    find_udf("my_no_date")(encode_zero_date(date), date.clock is None, warning_token(run.ctx, None))


def encode_argument(function: PythonFunction) -> PythonFunction:
    """Wrap a UDF whose first argument may be a zero date in DuckDB's encoding."""

    def encode(run: Run, date: Value, *others: Value) -> object:
        return function.call(run, encode_zero_date(date) if isinstance(date, ZeroDate) else date, *others)

    return replace(function, call=encode)


def decode_result(function: PythonFunction) -> PythonFunction:
    """Wrap a UDF that returns a zero date in DuckDB's encoding."""

    def decode(run: Run, *arguments: Value) -> object:
        result = function.call(run, *arguments)
        return decode_zero_date(result) if isinstance(result, str) else result

    return replace(function, call=decode)


def make_shift_fallback(unit: str, sign: int) -> PythonFunction:
    """Return the fallback that adds an interval. An invalid date or an overflow gives NULL and a warning."""

    def shift(run: Run, date: dt.date | ZeroDate | str | None, amount: int) -> object:
        token = warning_token(run.ctx, None)
        if isinstance(date, ZeroDate):
            _refuse_date(run, date)
            return None
        if isinstance(date, str):
            date = find_udf("my_datetime")(date, token)
        elif type(date) is dt.date:
            date = dt.datetime.combine(date, dt.time())
        return None if date is None else find_udf("my_date_add")(date, str(amount), unit, sign, token)

    return PythonFunction(shift)


TO_NULL, TO_NULL_WITH_WARNING = _make_fallback(lambda _: None), PythonFunction(_refuse_date)
TO_DATE, TO_DATETIME = _make_fallback(ZeroDate.date), _make_fallback(ZeroDate.datetime)
TO_TIME = _make_fallback(ZeroDate.time_of_day)
TO_BOOL = _make_fallback(lambda date: int(not date.is_zero or bool(date.clock)))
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
