"""Functions that extract a part of a date or a time, or count days, weeks and months."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from operator import attrgetter
from typing import Unpack

from sqlglot import exp

from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.functions.parameters import DATE, DATETIME, INT
from aurora_mysql.sql.functions.registry import CommonProperties, builtin, declare, special
from aurora_mysql.sql.type_rules import types
from aurora_mysql.sql.type_rules.column_rules import Nullable
from aurora_mysql.sql.type_rules.types import SqlType
from aurora_mysql.sql.udf.temporal import year_and_week


def _datetime_part(*names: str, read: Callable[[dt.datetime], int], **properties: Unpack[CommonProperties]) -> None:
    """Register a function that returns an integer for a date or datetime."""
    builtin(*names, args=(DATETIME,), returns=types.INT, has_udf=False, **properties)(lambda value: read(value))


_datetime_part("year", read=attrgetter("year"), display_width=5, is_keyword=True)
_datetime_part("month", read=attrgetter("month"), display_width=3, is_keyword=True)
_datetime_part("hour", read=attrgetter("hour"), display_width=4, is_keyword=True)
_datetime_part("minute", read=attrgetter("minute"), display_width=3, is_keyword=True)
_datetime_part("second", read=attrgetter("second"), display_width=3, is_keyword=True)
_datetime_part("microsecond", read=attrgetter("microsecond"), is_keyword=True)
_datetime_part("dayofmonth", "day", read=attrgetter("day"), display_width=3, is_keyword=("day",))
_datetime_part("quarter", read=lambda d: (d.month + 2) // 3, display_width=2, is_keyword=True)
_datetime_part("dayofyear", read=lambda d: d.timetuple().tm_yday, display_width=4)
_datetime_part("dayofweek", read=lambda d: d.isoweekday() % 7 + 1, display_width=2)
_datetime_part("weekday", read=dt.datetime.weekday, display_width=2)
_datetime_part("to_days", read=lambda d: d.toordinal() + 365, display_width=8)
declare("to_seconds", arity=1, returns=types.INT)
declare("from_days", arity=1, returns=SqlType("date", zero=1))
declare("dayname", arity=1, returns=types.STRING, max_length=9)
declare("monthname", arity=1, returns=types.STRING, max_length=9)
declare("last_day", arity=1, returns=types.DATE, folds=True)
special("extract", syntax={exp.Extract: ("expression",)})


@builtin("datediff", args=(DATE, DATE), returns=types.INT, sql="date_diff('day', {1}, {0})", display_width=9)
def datediff(end: dt.datetime, start: dt.datetime) -> int:
    return end.toordinal() - start.toordinal()


@builtin("weekofyear", args=(DATETIME,), returns=types.INT, sql="weekofyear({0})", display_width=3)
def weekofyear(value: dt.datetime) -> int:
    return value.isocalendar().week


@builtin(
    "week", args=(DATETIME, INT), pins=slice(1, 2), min_args=1, returns=types.INT, display_width=3, is_keyword=True
)
def week(value: dt.datetime, mode: int) -> int:
    return year_and_week(value.date(), mode & 7)[1]


@builtin("yearweek", args=(DATETIME, INT), pins=slice(1, 2), returns=types.INT, display_width=7)
def yearweek(value: dt.datetime, mode: int = 0) -> int:
    year, week_number = year_and_week(value.date(), (mode & 7) | 2)
    return year * 100 + week_number


def _period_months(period: int, function: str) -> int:
    year, month = divmod(period, 100)
    if year < 0 or not 1 <= month <= 12:
        raise mysql_error(ER.WRONG_ARGUMENTS, function)
    year += 2000 if year < 70 else 1900 if year < 100 else 0
    return year * 12 + month - 1


@builtin("period_add", args=(INT, INT), returns=types.INT, nullable=Nullable.IF_ANY)
def period_add(period: int, months: int) -> int:
    total = (_period_months(period, "period_add") + months) % 2**32  # MySQL counts months in 32 bits.
    return total // 12 * 100 + total % 12 + 1


@builtin("period_diff", args=(INT, INT), returns=types.INT, nullable=Nullable.IF_ANY)
def period_diff(first: int, second: int) -> int:
    return _period_months(first, "period_diff") - _period_months(second, "period_diff")
