"""Dates that MySQL allows but the calendar lacks: '0000-00-00', '2024-00-15' and '2024-02-31'.

They are encoded as DuckDB dates outside MySQL's range, so a column needs no other type and plans over real dates are
unaffected. Dates in year 0 lie before year 1, in MySQL's order. All others lie after year 9999, ordered by year, month
and day. Equality is preserved; only sorting the second kind among real dates needs extra SQL.
"""

from __future__ import annotations

import datetime as dt
import re
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import total_ordering

from aurora_mysql.errors import CorruptRecordError

#: Days since 1970-01-01 of 0001-01-01 and 9999-12-31.
FIRST_DAY, LAST_DAY = -719162, 2932896
#: The first day numbers used to encode dates in year 0, and all other zero dates.
YEAR_ZERO, IRREGULAR_BASE_DAY = FIRST_DAY - 1000, LAST_DAY + 100_000

_DAY_US = 86_400_000_000
_FETCHED = re.compile(r"(\d+)-(\d\d)-(\d\d)( \(BC\))?(?: (\d\d):(\d\d):(\d\d)(?:\.(\d{1,6}))?)?( \(BC\))?\Z")


@total_ordering
@dataclass(frozen=True, slots=True, eq=False)
class ZeroDate:
    """A stored zero date, which compares with dates and datetimes in MySQL's order.

    `clock` is the time of day in microseconds for DATETIME and TIMESTAMP, and None for DATE.
    """

    year: int
    month: int
    day: int
    clock: int | None = None

    @property
    def day_number(self) -> int:
        """The day since 1970-01-01 that encodes this date in DuckDB."""
        if self.year == 0:
            return YEAR_ZERO + self.month * 32 + self.day
        return IRREGULAR_BASE_DAY + (self.year * 13 + self.month) * 32 + self.day

    @property
    def microseconds(self) -> int:
        """The microsecond since 1970-01-01 that encodes this datetime in DuckDB."""
        return self.day_number * _DAY_US + (self.clock or 0)

    @property
    def is_zero(self) -> bool:
        """True for '0000-00-00', with any time of day."""
        return self.year == self.month == self.day == 0

    def date(self) -> ZeroDate:
        return ZeroDate(self.year, self.month, self.day)

    def datetime(self) -> ZeroDate:
        return self if self.clock is not None else ZeroDate(self.year, self.month, self.day, 0)

    def time_of_day(self) -> dt.timedelta:
        return dt.timedelta(microseconds=self.clock or 0)

    def text(self, digits: int | None = None) -> str:
        """Format as MySQL does, with `digits` fractional digits. None prints six unless all are zero."""
        day = f"{self.year:04d}-{self.month:02d}-{self.day:02d}"
        if self.clock is None:
            return day
        seconds, micros = divmod(self.clock, 1_000_000)
        text = f"{day} {seconds // 3600:02d}:{seconds // 60 % 60:02d}:{seconds % 60:02d}"
        digits = (6 if micros else 0) if digits is None else digits
        return f"{text}.{micros:06d}"[: len(text) + 1 + digits] if digits else text

    def __str__(self) -> str:
        return self.text()

    def _order(self) -> tuple[int, int, int, int]:
        return self.year, self.month, self.day, self.clock or 0

    def __hash__(self) -> int:
        return hash(self._order())

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ZeroDate) and self._order() == other._order()

    def __lt__(self, other: object) -> bool:
        if isinstance(other, ZeroDate):
            return self._order() < other._order()
        if isinstance(other, dt.datetime):
            clock = (other.hour * 3600 + other.minute * 60 + other.second) * 1_000_000 + other.microsecond
            return self._order() < (other.year, other.month, other.day, clock)
        if isinstance(other, dt.date):
            return self._order() < (other.year, other.month, other.day, 0)
        return NotImplemented


ZERO_DATE, ZERO_DATETIME = ZeroDate(0, 0, 0), ZeroDate(0, 0, 0, 0)


@dataclass(frozen=True, slots=True)
class DateRules:
    """The dates that sql_mode allows: '0000-00-00' (`zero`), a zero month or day (`partial`), Feb 31 (`invalid`)."""

    zero: bool = False
    partial: bool = False
    invalid: bool = False
    #: Called when a date is accepted that DuckDB sorts differently from MySQL.
    on_unordered: Callable[[], None] | None = field(default=None, compare=False)
    #: Excess digits of a second are dropped instead of rounded (TIME_TRUNCATE_FRACTIONAL).
    truncates_fractions: bool = False
    #: The day of a TIME that becomes a date, if SET TIMESTAMP has fixed it.
    today: dt.date | None = None
    #: Strings and numbers are read as logged schema changes read them (see `logged_converters`).
    is_logged: bool = False

    def allow(self, date: ZeroDate) -> bool:
        allowed = self._allow(date)
        if allowed and date.year and self.on_unordered is not None:
            self.on_unordered()
        return allowed

    def _allow(self, date: ZeroDate) -> bool:
        if date.is_zero:
            return self.zero
        if date.month == 0 or date.day == 0:
            return self.partial
        return self.invalid or date.year == 0

    def get_today(self, zone: dt.tzinfo | None) -> dt.date:
        return self.today or dt.datetime.now(zone or dt.UTC).date()

    def with_callback(self, on_unordered: Callable[[], None]) -> DateRules:
        return replace(self, on_unordered=on_unordered)

    @property
    def bits(self) -> int:
        return self.zero | self.partial << 1 | self.invalid << 2 | self.truncates_fractions << 3

    @classmethod
    def from_bits(cls, bits: int) -> DateRules:
        return cls(bool(bits & 1), bool(bits & 2), bool(bits & 4), truncates_fractions=bool(bits & 8))


#: For values that are not stored, or were already accepted.
ANY_DATE = DateRules(True, True, True)
#: For the arguments of date functions: zero parts are allowed, days beyond the month's end are not.
LOOSE_DATE = DateRules(True, True)
#: Allows only real calendar dates.
REAL_DATE = DateRules()


def encode_zero_date(value: ZeroDate) -> str:
    """Return a string that DuckDB casts to the DATE or TIMESTAMP that encodes `value`."""
    year, month, day = _civil_from_days(value.day_number)
    text = f"{year:04d}-{month:02d}-{day:02d}" if year > 0 else f"{1 - year:04d}-{month:02d}-{day:02d} (BC)"
    if value.clock is None:
        return text
    seconds, micros = divmod(value.clock, 1_000_000)
    return f"{text} {seconds // 3600:02d}:{seconds // 60 % 60:02d}:{seconds % 60:02d}.{micros:06d}"


def decode_zero_date(text: str) -> ZeroDate:
    """Decode the string that DuckDB's client returns for a date outside Python's range.

    Raises:
        CorruptRecordError: if it does not encode a zero date.
    """
    match = _FETCHED.match(text)
    if match is None:
        raise CorruptRecordError(f"{text!r} is not a stored date")
    year = int(match[1])
    number = _days_from_civil(1 - year if match[4] or match[9] else year, int(match[2]), int(match[3]))
    clock = None
    if match[5] is not None:
        clock = (int(match[5]) * 3600 + int(match[6]) * 60 + int(match[7])) * 1_000_000
        clock += int((match[8] or "0").ljust(6, "0"))
    return decode_day_number(number, clock)


def decode_day_number(number: int, clock: int | None = None) -> ZeroDate:
    """Decode a :attr:`ZeroDate.day_number`. Raises CorruptRecordError if it does not encode a zero date."""
    rest = number - (YEAR_ZERO if number < FIRST_DAY else IRREGULAR_BASE_DAY)
    if rest < 0 or FIRST_DAY <= number <= LAST_DAY:
        raise CorruptRecordError(f"day {number} is not a stored zero date")
    month, day = divmod(rest, 32)
    year, month = (0, month) if number < FIRST_DAY else divmod(month, 13)
    return ZeroDate(year, month, day, clock)


def _days_from_civil(year: int, month: int, day: int) -> int:
    """Return the days since 1970-01-01 in the proleptic Gregorian calendar (H. Hinnant's algorithm)."""
    year -= month <= 2
    era, of_era = divmod(year, 400)
    of_year = (153 * (month + (-3 if month > 2 else 9)) + 2) // 5 + day - 1
    return era * 146097 + of_era * 365 + of_era // 4 - of_era // 100 + of_year - 719468


def _civil_from_days(number: int) -> tuple[int, int, int]:
    """Return (year, month, day) for a number of days since 1970-01-01."""
    era, of_era = divmod(number + 719468, 146097)
    year = (of_era - of_era // 1460 + of_era // 36524 - of_era // 146096) // 365
    of_year = of_era - (365 * year + year // 4 - year // 100)
    shifted = (5 * of_year + 2) // 153
    month = shifted + (3 if shifted < 10 else -9)
    return year + era * 400 + (month <= 2), month, of_year - (153 * shifted + 2) // 5 + 1
