"""Pure functions that compute when an event is due."""

from __future__ import annotations

import datetime as dt
from operator import attrgetter

from aurora_mysql.catalog.stored_programs import Event
from aurora_mysql.errors import ER, mysql_error, unsupported
from aurora_mysql.sql.udf.temporal import add_months, interval_parts, zone

UNITS = (
    "YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "HOUR", "MINUTE", "SECOND", "YEAR_MONTH", "DAY_HOUR", "DAY_MINUTE",
    "DAY_SECOND", "HOUR_MINUTE", "HOUR_SECOND", "MINUTE_SECOND",
)  # fmt: skip
UNSUPPORTED_UNITS = ("MICROSECOND", "DAY_MICROSECOND", "HOUR_MICROSECOND", "MINUTE_MICROSECOND", "SECOND_MICROSECOND")
_SECOND_US = 1_000_000
_HOUR_US = 3600 * _SECOND_US
#: A recurring event that was due longer ago is skipped, as after a restore or a long stop.
MAX_LATE_US = 300 * _SECOND_US
#: MySQL's limit on an interval, in the interval's unit.
_MAX_AMOUNT = 2**31


def parse_event_interval(amount: str, unit: str) -> tuple[int, int]:
    """Convert ``EVERY amount unit`` to (months, microseconds), one of which is 0.

    Raises:
        MySQLError: 1542 unless the interval is positive and in range, 1235 for microsecond units.
    """
    if unit in UNSUPPORTED_UNITS:
        raise unsupported("MICROSECOND")
    parts = interval_parts(amount, unit, 0)
    months, micros = (0, 0) if parts is None else (parts[0], int(parts[1]))
    is_in_range = 0 <= months <= _MAX_AMOUNT and 0 <= micros <= _MAX_AMOUNT * 60 * _SECOND_US
    if not (is_in_range and months + micros):
        raise mysql_error(ER.EVENT_INTERVAL_NOT_POSITIVE_OR_TOO_BIG)
    return months, micros


def compute_next_execution(event: Event, after_us: int) -> int | None:
    """Return the first time after `after_us` at which `event` is due (both in Unix microseconds), or None.

    A recurring event is due at STARTS and after every interval until ENDS. Intervals of over an hour follow the clock
    and the calendar of the event's time zone, so a daily event keeps its local time.
    """
    if not event.interval_unit:
        return event.at_us if event.at_us > after_us else None
    months, micros = parse_event_interval(event.interval_value, event.interval_unit)
    if event.starts_us > after_us:
        due: int | None = event.starts_us
    elif 0 < micros <= _HOUR_US:
        due = event.starts_us + ((after_us - event.starts_us) // micros + 1) * micros
    else:
        due = _compute_next_local(event, months, dt.timedelta(microseconds=micros), after_us)
    if due is None or (event.ends_us and due > event.ends_us):
        return None
    return due


def _compute_next_local(event: Event, months: int, interval: dt.timedelta, after_us: int) -> int | None:
    """Advance by `interval` on the clock of the event's time zone, or by `months` if `interval` is zero."""
    tz = zone(event.time_zone) or dt.UTC
    start = _to_local_datetime(event.starts_us, tz)
    now = _to_local_datetime(after_us, tz)
    elapsed_months = (now.year - start.year) * 12 + now.month - start.month
    steps = (now - start) // interval if interval else max(elapsed_months // months - 1, 0)
    while steps * interval <= dt.datetime.max - start:
        due = start + steps * interval if interval else add_months(start, steps * months)
        if due is None:
            break
        if (due_us := int(due.replace(tzinfo=tz).timestamp()) * _SECOND_US) > after_us:
            return due_us
        steps += 1
    return None


def _to_local_datetime(us: int, tz: dt.tzinfo) -> dt.datetime:
    return dt.datetime.fromtimestamp(us // _SECOND_US, tz).replace(tzinfo=None)


def round_down_to_second(time_us: int) -> int:
    return time_us - time_us % _SECOND_US


def compute_start_us(event: Event) -> int:
    """Return the time up to which an event is not due, because it was created or altered later.

    Schedules have whole seconds, so an event that starts in the second of its statement is still due.
    """
    if not event.interval_unit:
        return 0
    changed_us = event.creation.changed_us
    return (event.starts_us if event.starts_us == round_down_to_second(changed_us) else changed_us) - 1


def compute_due_us(event: Event, done_us: int, now_us: int) -> int | None:
    """Return the earliest due time that must still run, if all up to `done_us` have run. It may be in the past."""
    return compute_next_execution(event, max(done_us, now_us - MAX_LATE_US) if event.interval_unit else done_us)


def has_same_schedule(old: Event, new: Event) -> bool:
    """Return whether an ALTER EVENT has kept the event's status and all its due times."""
    describe = attrgetter("status", "at_us", "interval_value", "interval_unit", "starts_us", "ends_us", "time_zone")
    return describe(old) == describe(new)


def is_expired(event: Event) -> bool:
    """Return whether a new schedule lies entirely in the past."""
    if not event.interval_unit:
        return event.at_us < round_down_to_second(event.creation.changed_us)
    return compute_next_execution(event, compute_start_us(event)) is None
