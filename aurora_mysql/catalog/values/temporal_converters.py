"""Converters for DATE, DATETIME, TIMESTAMP and TIME columns.

Zero dates ('0000-00-00', a zero month or day) are stored as `ZeroDate` where sql_mode allows them. An invalid or
disallowed date is error 1292 in strict mode, and otherwise becomes '0000-00-00' with a warning.
"""

from __future__ import annotations

import datetime as dt
from contextlib import suppress
from dataclasses import replace
from decimal import Decimal

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.conversion_errors import ConversionReporter, Converter, Warn
from aurora_mysql.catalog.values.date_delimiters import warn_about_delimiters
from aurora_mysql.catalog.values.temporal_parser import (
    BEYOND_MICROSECONDS,
    MAX_TIME,
    DatetimeValue,
    TemporalError,
    as_datetime,
    attach_zone,
    datetime_from_number,
    datetime_from_text,
    is_dated_time,
    local_datetime,
    round_datetime,
    round_time,
    time_from_number,
    time_from_text,
    time_of_day,
    truncate_fraction,
)
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.catalog.values.zero_date import LOOSE_DATE, REAL_DATE, ZERO_DATE, ZERO_DATETIME, DateRules, ZeroDate
from aurora_mysql.errors import ER

_MIN_TIMESTAMP = dt.datetime(1970, 1, 1, 0, 0, 1)
#: The smallest numbers that are beyond TIME's range as hhmmss, and that may be a datetime as YYMMDDhhmmss.
_TIME_NUMBER_LIMIT, _MIN_DATETIME_NUMBER = 8_385_960, 10**10
_MAX_TIMESTAMP = dt.datetime(2038, 1, 19, 3, 14, 7, 999999)


def _to_datetime(
    value: object, dates: DateRules, zone: dt.tzinfo | None, row: int, warn: Warn
) -> tuple[DatetimeValue, bool]:
    """Return `value` as a datetime, and False if trailing text was ignored. A TIME gets today's date in `zone`."""
    temporal = as_datetime(value)
    if temporal is not None:
        if isinstance(temporal, ZeroDate) and not dates.allow(temporal):
            raise TemporalError(zero=temporal.is_zero)
        return temporal, True
    if isinstance(value, dt.timedelta):
        return dt.datetime.combine(dates.get_today(zone), dt.time()) + value, True
    if isinstance(value, int | float | Decimal):
        return datetime_from_number(value, dates), True
    text = to_text(value)
    parsed = datetime_from_text(text, dates)
    warn_about_delimiters(text, row, warn)
    return parsed


def _handle_invalid_date(
    reporter: ConversionReporter, kind: str, value: object, row: int, warn: Warn, *, out_of_range: bool
) -> ZeroDate:
    """Handle an invalid or disallowed date: raise 1292 in strict mode, else warn and return the zero date."""
    if reporter.strict:
        raise reporter.incorrect_temporal(kind, value, row)
    if out_of_range:
        reporter.out_of_range(row, warn)
    else:
        reporter.truncated(row, warn)
    return ZERO_DATE if kind == "date" else ZERO_DATETIME


def date_converter(
    column: Column,
    strict: bool,
    zone: dt.tzinfo | None,
    dates: DateRules,
    offset_zone: dt.tzinfo | None,
    *,
    rounds: bool,
) -> Converter:
    """Return the converter for DATE. A string with an offset is converted to `offset_zone`; None drops it."""
    reporter = ConversionReporter(column, strict)

    def convert(value: object, row: int, warn: Warn) -> StorageValue:
        if value is None or type(value) is dt.date:
            return value
        try:
            parsed, complete = _to_datetime(value, dates, zone, row, warn)
        except TemporalError as error:
            return _handle_invalid_date(reporter, "date", value, row, warn, out_of_range=error.zero)
        parsed, fits = local_datetime(parsed, offset_zone)
        if not (complete and fits):
            if strict:
                raise reporter.incorrect_temporal("date", value, row)
            reporter.truncated(row, warn)
        # MySQL refuses to round beyond the last day, but programs may rely on storing the largest datetime.
        if rounds and isinstance(parsed, dt.datetime) and parsed.microsecond and parsed.date() != dt.date.max:
            parsed = round_datetime(parsed, 0)
        if complete and time_of_day(parsed):
            reporter.note(row, warn)
        return parsed.date()

    return convert


def datetime_converter(column: Column, strict: bool, zone: dt.tzinfo | None, dates: DateRules) -> Converter:
    return _make_datetime_converter(column, strict, zone, dates, is_timestamp=False)


def timestamp_converter(column: Column, strict: bool, zone: dt.tzinfo | None, dates: DateRules) -> Converter:
    # A TIMESTAMP is an instant, or '0000-00-00 00:00:00'.
    return _make_datetime_converter(
        column, strict, zone, replace(dates, partial=False, invalid=False), is_timestamp=True
    )


def _make_datetime_converter(
    column: Column, strict: bool, zone: dt.tzinfo | None, dates: DateRules, *, is_timestamp: bool
) -> Converter:
    scale = column.type.scale or 0
    reporter = ConversionReporter(column, strict)

    def to_utc(parsed: dt.datetime, row: int, warn: Warn) -> dt.datetime:
        if parsed.tzinfo is None:
            if zone is None:
                return parsed
            parsed = parsed.replace(tzinfo=zone) if dates.is_logged else attach_zone(parsed, zone)
            if parsed.tzinfo is not zone:  # the clocks skipped this time
                warn(
                    "Warning",
                    ER.WARN_INVALID_TIMESTAMP,
                    f"Invalid TIMESTAMP value in column '{column.name}' at row {row}",
                )
        return parsed.astimezone(dt.UTC).replace(tzinfo=None)

    def convert(value: object, row: int, warn: Warn) -> StorageValue:
        if value is None:
            return None
        try:
            parsed, complete = (
                (value, True) if type(value) is dt.datetime else _to_datetime(value, dates, zone, row, warn)
            )
            if isinstance(parsed, ZeroDate):
                if is_timestamp and parsed.clock:
                    raise TemporalError()
                unit = 10 ** (6 - scale)
                return parsed if not parsed.clock else replace(parsed, clock=parsed.clock // unit * unit)
            if is_timestamp:
                parsed = to_utc(parsed, row, warn)
            elif parsed.tzinfo is not None:
                parsed = (parsed.astimezone(zone or dt.UTC)).replace(tzinfo=None)
            if scale < 6 and parsed.microsecond:
                parsed = round_datetime(parsed, scale)
        except (TemporalError, OverflowError) as error:
            zero = isinstance(error, TemporalError) and error.zero
            return _handle_invalid_date(reporter, "datetime", value, row, warn, out_of_range=zero)
        if not complete:
            if strict:
                raise reporter.incorrect_temporal("datetime", value, row)
            reporter.truncated(row, warn)
        if is_timestamp and not _MIN_TIMESTAMP <= parsed <= _MAX_TIMESTAMP:
            return _handle_invalid_date(reporter, "datetime", value, row, warn, out_of_range=True)
        return parsed

    return convert


def time_converter(column: Column, strict: bool, offset_zone: dt.tzinfo | None) -> Converter:
    """Return the converter for TIME. A string with an offset is converted to `offset_zone`; None drops it."""
    scale = column.type.scale or 0
    reporter = ConversionReporter(column, strict)

    def report(value: object, row: int, warn: Warn, *, out_of_range: bool = False) -> None:
        if strict:
            raise reporter.incorrect_temporal("time", value, row)
        if out_of_range:
            reporter.out_of_range(row, warn)
        else:
            reporter.truncated(row, warn)

    def convert(value: object, row: int, warn: Warn) -> StorageValue:
        if value is None:
            return None
        complete, dated = True, False
        try:
            if isinstance(value, dt.timedelta):
                span = value
            elif isinstance(value, dt.date | ZeroDate):
                parsed = as_datetime(value)
                assert parsed is not None
                span, dated = time_of_day(parsed), True
            elif isinstance(value, int | float | Decimal):
                span, dated = _time_from_stored_number(value, strict)
            else:
                text = to_text(value)
                span, complete = time_from_text(text, offset_zone)
                dated = is_dated_time(text)
                warn_about_delimiters(text, row, warn, is_time=True)
        except TemporalError:
            report(value, row, warn)
            return dt.timedelta(0)
        if not complete:
            report(value, row, warn)
        elif dated:
            reporter.note(row, warn)
        span = round_time(span, scale)
        if -MAX_TIME <= span <= MAX_TIME:
            return span
        report(value, row, warn, out_of_range=True)
        return MAX_TIME if span > MAX_TIME else -MAX_TIME

    return convert


def truncating_converter(convert_exactly: Converter, scale: int) -> Converter:
    """Return a converter that keeps `scale` digits of a second without rounding. `convert_exactly` keeps six."""

    def convert(value: object, row: int, warn: Warn) -> StorageValue:
        if isinstance(value, str):
            value = BEYOND_MICROSECONDS.sub("", value, 1)
        elif isinstance(value, Decimal | float):
            value = Decimal(BEYOND_MICROSECONDS.sub("", f"{Decimal(str(value)):f}", 1))
        exact = convert_exactly(value, row, warn)
        if isinstance(exact, ZeroDate) and exact.clock:
            return replace(exact, clock=exact.clock - exact.clock % 10 ** (6 - scale))
        return truncate_fraction(exact, scale) if isinstance(exact, dt.datetime | dt.timedelta) else exact

    return convert


def _time_from_stored_number(value: int | float | Decimal, strict: bool) -> tuple[dt.timedelta, bool]:
    """Return the time that a number stands for in a TIME column, and whether the number is a datetime.

    Any other number beyond TIME's range gives a time beyond that range, whatever its minutes and seconds are.
    """
    if -_TIME_NUMBER_LIMIT < value < _TIME_NUMBER_LIMIT:
        return time_from_number(value), False
    # Strict mode has always accepted a sign or a zero month or day in twelve or more digits, which MySQL refuses.
    number: int | float | Decimal = value
    rules = REAL_DATE
    if strict and not -(10**11) < value < 10**11:
        number, rules = (-value if value < 0 else value), LOOSE_DATE
    if _MIN_DATETIME_NUMBER <= number < 10**14:
        with suppress(TemporalError):  # An invalid datetime is an overflow.
            return time_of_day(datetime_from_number(number, rules)), True
    beyond = MAX_TIME + dt.timedelta(seconds=1)
    return (beyond if value > 0 else -beyond), False
