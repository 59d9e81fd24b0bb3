"""Format and parse dates and times by pattern, for DATE_FORMAT, TIME_FORMAT and STR_TO_DATE."""

from __future__ import annotations

import calendar
import datetime as dt
import re
import string
from dataclasses import replace

from aurora_mysql.catalog.values.zero_date import DateRules, ZeroDate, decode_zero_date, encode_zero_date
from aurora_mysql.sql.udf.diagnostics import conversion_warning
from aurora_mysql.sql.udf.locales import get_locale
from aurora_mysql.sql.udf.registry import udf
from aurora_mysql.sql.udf.temporal import first_week_start, year_and_week

_EPOCH = dt.datetime(1970, 1, 1)
_MICRO = dt.timedelta(microseconds=1)
_DAYS = ["Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday"]


def _ordinal(day: int) -> str:
    return f"{day}{'th' if 10 <= day % 100 <= 20 else {1: 'st', 2: 'nd', 3: 'rd'}.get(day % 10, 'th')}"


def date_format(timestamp: dt.datetime | str, pattern: str) -> str | None:
    """Return NULL if the pattern needs a field that a zero date lacks, such as the name of month 0."""
    if isinstance(timestamp, str):
        return _format_zero(decode_zero_date(timestamp), pattern)
    parts, i = [], 0
    while i < len(pattern):
        c = pattern[i]
        i += 1
        if c != "%" or i >= len(pattern):
            parts.append(c)
            continue
        parts.append(_format_specifier(timestamp, pattern[i], timestamp.hour))
        i += 1
    return "".join(parts)


@udf("my_locale_date_format", ["TIMESTAMP", "VARCHAR", "VARCHAR"], "VARCHAR")
def locale_date_format(timestamp: dt.datetime | str, pattern: str, locale_name: str) -> str | None:
    """Format as :func:`date_format` does, with the names of days and months in a locale."""
    locale = get_locale(locale_name)
    names = {"M": locale.months, "b": locale.short_months, "W": locale.days, "a": locale.short_days}

    def insert_name(specifier: re.Match[str]) -> str:
        code = specifier[1]
        if code in "Mb" and (month := int(date_format(timestamp, "%c") or 0)):
            return names[code][month - 1]
        if code in "Wa" and not isinstance(timestamp, str):
            return names[code][timestamp.weekday()]
        return specifier[0]

    return date_format(timestamp, re.sub(r"(?s)%(.)", insert_name, pattern))


#: Specifiers that are undefined for a zero date: weekdays, the day of the year, and weeks.
_CALENDAR_SPECIFIER = re.compile(r"%[WawjUuVvXx]")


def _format_zero(zero: ZeroDate, pattern: str) -> str | None:
    if _CALENDAR_SPECIFIER.search(pattern) or (not zero.month and re.search(r"%[Mb]", pattern)):
        return None
    time = _EPOCH + zero.time_of_day()
    fields = {"Y": f"{zero.year:04d}", "y": f"{zero.year % 100:02d}", "m": f"{zero.month:02d}", "c": str(zero.month)}
    fields |= {"d": f"{zero.day:02d}", "e": str(zero.day), "D": _ordinal(zero.day)}
    if zero.month:
        fields |= {"M": calendar.month_name[zero.month], "b": calendar.month_abbr[zero.month]}
    return re.sub(
        r"%(.)", lambda f: fields.get(f[1]) or _format_specifier(time, f[1], time.hour), pattern, flags=re.DOTALL
    )


def _format_specifier(m: dt.datetime, code: str, hours: int) -> str:
    hour12 = (m.hour + 11) % 12 + 1
    match code:
        case "Y":
            return f"{m.year:04d}"
        case "y":
            return f"{m.year % 100:02d}"
        case "m":
            return f"{m.month:02d}"
        case "c":
            return str(m.month)
        case "M":
            return calendar.month_name[m.month]
        case "b":
            return calendar.month_abbr[m.month]
        case "d":
            return f"{m.day:02d}"
        case "e":
            return str(m.day)
        case "D":
            return _ordinal(m.day)
        case "H":
            return f"{hours:02d}"
        case "k":
            return str(hours)
        case "h" | "I":
            return f"{hour12:02d}"
        case "l":
            return str(hour12)
        case "i":
            return f"{m.minute:02d}"
        case "s" | "S":
            return f"{m.second:02d}"
        case "f":
            return f"{m.microsecond:06d}"
        case "p":
            return "AM" if m.hour < 12 else "PM"
        case "r":
            return f"{hour12:02d}:{m.minute:02d}:{m.second:02d} {'AM' if m.hour < 12 else 'PM'}"
        case "T":
            return f"{hours:02d}:{m.minute:02d}:{m.second:02d}"
        case "W":
            return _DAYS[m.weekday()]
        case "a":
            return _DAYS[m.weekday()][:3]
        case "w":
            return str((m.weekday() + 1) % 7)
        case "j":
            return f"{m.timetuple().tm_yday:03d}"
        case "U":
            return f"{year_and_week(m.date(), 0)[1]:02d}"
        case "u":
            return f"{year_and_week(m.date(), 1)[1]:02d}"
        case "V":
            return f"{year_and_week(m.date(), 2)[1]:02d}"
        case "v":
            return f"{year_and_week(m.date(), 3)[1]:02d}"
        case "X":
            return f"{year_and_week(m.date(), 2)[0]:04d}"
        case "x":
            return f"{year_and_week(m.date(), 3)[0]:04d}"
    return code


def time_format(value: dt.timedelta, pattern: str) -> str:
    micros = abs(value // _MICRO)
    hours = micros // 3_600_000_000
    timestamp = _EPOCH + dt.timedelta(microseconds=micros % 86_400_000_000)
    sign = "-" if value < dt.timedelta(0) else ""
    return sign + re.sub(r"%(.)", lambda f: _format_specifier(timestamp, f.group(1), hours), pattern)


_MONTHS = calendar.month_name[1:]
_WORD = re.compile(r"[A-Za-z]+")
#: The specifiers that skip punctuation, letters and digits.
_SKIPPED = {".": re.compile(r"[!-/:-@\[-`{-~]*"), "@": re.compile(r"[A-Za-z]*"), "#": re.compile(r"[0-9]*")}
#: For each specifier of a week, that of its year and the mode of WEEK().
_WEEK_SPECIFIERS = {"U": ("Y", 0), "u": ("Y", 1), "V": ("X", 2), "v": ("x", 3)}


@udf("my_str_to_date", ["VARCHAR", "VARCHAR", "BIGINT", "BIGINT"], "TIMESTAMP")
def str_to_date(text: str, pattern: str, rules: int, warn: int) -> dt.datetime | str | None:
    """Evaluate STR_TO_DATE. A pattern without a date gives a time on 0001-01-01.

    A day beyond the end of its month is accepted. A zero date, month or day is accepted if the bits `rules` allow it.
    """
    timestamp = parsed_moment(text, pattern)
    if isinstance(timestamp, ZeroDate) and not replace(DateRules.from_bits(rules), invalid=True).allow(timestamp):
        timestamp = None
    if timestamp is None:
        conversion_warning(warn, 1411, f"Incorrect datetime value: '{text[:128]}' for function str_to_date")
    return encode_zero_date(timestamp) if isinstance(timestamp, ZeroDate) else timestamp


def parsed_moment(text: str, pattern: str) -> dt.datetime | ZeroDate | None:
    """Parse `text` by `pattern`, or return None. The rest of the pattern after the end of `text` is ignored."""
    values: dict[str, int] = {}
    pm: bool | None = None
    position, i = 0, 0
    pattern = pattern.replace("%T", "%H:%i:%s").replace("%r", "%h:%i:%s %p")
    widths = {"Y": 4, "y": 2, "m": 2, "c": 2, "d": 2, "e": 2, "H": 2, "k": 2, "h": 2, "I": 2, "l": 2}
    widths |= {"i": 2, "s": 2, "S": 2, "f": 6, "j": 3, "X": 4, "x": 4, "V": 2, "v": 2, "U": 2, "u": 2, "w": 1}
    while i < len(pattern) and position < len(text):
        c = pattern[i]
        i += 1
        while position < len(text) and text[position] in string.whitespace:
            position += 1
        if c in string.whitespace or position == len(text):
            continue
        if c != "%" or i >= len(pattern):
            if text[position] != c:
                return None
            position += 1
            continue
        code = pattern[i]
        i += 1
        if code in widths:
            match = re.compile(rf"\s*(\d{{1,{widths[code]}}})", re.ASCII).match(text, position)
            if match is None:
                return None
            digits = match.group(1)
            value = int(digits)
            if code in "Yy" and len(digits) <= 2:
                value += 2000 if value < 70 else 1900
            if code == "f":
                value = int((digits + "000000")[:6])
            values[{"c": "m", "e": "d", "k": "H", "y": "Y", "S": "s", "I": "h", "l": "h"}.get(code, code)] = value
            position = match.end()
        elif code in "MbWa":
            word = _WORD.match(text, position)
            names = [name[: 3 if code in "ba" else None] for name in (_MONTHS if code in "Mb" else _DAYS)]
            if word is None or (number := _find_name(word[0], names)) is None:
                return None
            values |= {"m": number} if code in "Mb" else {"w": number % 7}
            position = word.end()
        elif code in _SKIPPED:
            skipped = _SKIPPED[code].match(text, position)
            position = position if skipped is None else skipped.end()
        elif code == "p":
            marker = text[position : position + 2].upper()
            if marker not in ("AM", "PM") or "h" not in values:
                return None
            pm = marker == "PM"
            position += 2
        elif code == "D":
            match = re.compile(r"([0-9]{1,2})[a-z]{2}").match(text, position)
            if match is None:
                return None
            values["d"] = int(match.group(1))
            position = match.end()
        elif code == "%":
            if text[position : position + 1] != "%":
                return None
            position += 1
        else:
            return None
    hour = values.get("H", 0)
    if "h" in values:
        if not 1 <= values["h"] <= 12:
            return None
        hour = values["h"] % 12 + (12 if pm else 0)
    if values.get("j") or not values.keys().isdisjoint(_WEEK_SPECIFIERS):
        ordinal = _day_ordinal(values)
        if not 1 <= ordinal <= dt.date.max.toordinal():
            return None
        date = dt.date.fromordinal(ordinal)
        values |= {"Y": date.year, "m": date.month, "d": date.day}
    minute, second, micro = (values.get(part, 0) for part in "isf")
    if hour > 23 or minute > 59 or second > 59:
        return None
    year, month, day = (values.get(part, 0) for part in "Ymd")
    if not re.search(r"%[YymcdeDMbjWawUuVvXx]", pattern) and re.search(r"%[HhIkliSsfp]", pattern):
        return dt.datetime(1, 1, 1, hour, minute, second, micro)
    if month > 12 or day > 31:
        return None
    try:
        return dt.datetime(year, month, day, hour, minute, second, micro)
    except ValueError:
        return ZeroDate(year, month, day, ((hour * 60 + minute) * 60 + second) * 1_000_000 + micro)


def _find_name(word: str, names: list[str]) -> int | None:
    """Return the 1-based position of the only name that starts with `word`, or None."""
    found = [number for number, name in enumerate(names, 1) if name.startswith(word.capitalize())]
    return found[0] if len(found) == 1 else None


def _day_ordinal(values: dict[str, int]) -> int:
    """Return the ordinal of the date that a week or a day of the year gives, or 0 if `values` give no date."""
    week_code = next((code for code in _WEEK_SPECIFIERS if code in values), None)
    if week_code is None:
        return dt.date(values["Y"], 1, 1).toordinal() + values["j"] - 1 if values.get("Y") else 0
    (year_code, mode), week = _WEEK_SPECIFIERS[week_code], values[week_code]
    if not values.get(year_code) or values.get("w", 7) > 6 or week not in range(year_code != "Y", 54):
        return 0
    return first_week_start(values[year_code], mode) + 7 * (week - 1) + (values["w"] - mode % 2) % 7
