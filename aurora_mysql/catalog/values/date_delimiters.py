"""Warnings 4095 and 4096, for the delimiters in a date or time string that MySQL accepts but has deprecated."""

from __future__ import annotations

import re
import string

from aurora_mysql.catalog.values.conversion_errors import Warn, format_for_error
from aurora_mysql.catalog.values.temporal_parser import is_dated_time
from aurora_mysql.errors import ER, mysql_error

#: A delimiter's position in the string, and the standard one that should replace it, or '' if it is superfluous.
_Finding = tuple[int, str]

_STANDARD = re.compile(r"\d+-\d+-\d+(?:[ T]\d+:\d+:\d+(?:\.\d*)?)?|[\dT]+(?:\.\d*)?", re.ASCII)
_FIELD = re.compile(r"\d+([\s!-/:-@\[-`{-~]*)", re.ASCII)
#: The standard delimiters after the year, month, day, hour and minute.
_DELIMITERS = "-- ::"
_DAY = 2
_SPACE_AFTER_SECONDS = re.compile(r"\d+(?:\.\d*)?(\s)", re.ASCII)
_SPACE_IN_TIME = re.compile(r"-?\d+(\s)\s+\d|-?\s*(?:\d+\s)?[\d:.]+(\s)\s*\Z", re.ASCII)
_ESCAPES = {"\t": "\\t", "\n": "\\n", "\v": "\\v", "\f": "\\f", "\r": "\\r"}


def warn_about_delimiters(text: str, row: int, warn: Warn, *, is_time: bool = False) -> None:
    """Warn about the first deprecated delimiter in `text`, which is known to start with a valid date or time."""
    if _STANDARD.fullmatch(text):
        return
    if text[0] in string.whitespace:
        finding: _Finding | None = (0, "")
    else:
        finding = _find_in_time(text) if is_time and not is_dated_time(text) else _find_in_datetime(text)
    if finding is None:
        return
    position, standard = finding
    details = _ESCAPES.get(text[position], text[position]), position, format_for_error(text), row
    if standard:
        error = mysql_error(ER.WARN_DEPRECATED_DATETIME_DELIMITER, *details, standard)
    else:
        error = mysql_error(ER.WARN_DEPRECATED_SUPERFLUOUS_DELIMITER, *details)
    warn("Warning", error.errno, error.message)


def _find_in_time(text: str) -> _Finding | None:
    match = _SPACE_IN_TIME.match(text)
    return None if match is None else (match.start(1 if match[1] else 2), "")


def _find_in_datetime(text: str) -> _Finding | None:
    at = 0
    for number, standard in enumerate(_DELIMITERS):
        field = _FIELD.match(text, at)
        if field is None:
            return None
        delimiters, start, at = field[1], field.start(1), field.end()
        if number == _DAY and text[start : start + 1] == "T":
            at += 1
        elif not delimiters:
            return None
        elif delimiters[0] != standard:
            return start, standard
        elif len(delimiters) > 1:
            return start + 1, ""
        elif at == len(text) and standard == " ":
            return start, ""
    space = _SPACE_AFTER_SECONDS.match(text, at)
    return None if space is None else (space.start(1), "")
