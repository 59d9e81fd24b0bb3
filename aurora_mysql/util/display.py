"""Format times and statements for people, in the console and in a terminal. All times are in UTC."""

from __future__ import annotations

import datetime as dt
import re

#: Matches a quoted name, or a space that people wouldn't write.
_DIGEST_PART = re.compile(r"`((?:[^`]|``)*)`| (?=[,.)] |\)$)|(?<= [.(]) ")


def format_time(value: float | dt.datetime) -> str:
    moment = value if isinstance(value, dt.datetime) else dt.datetime.fromtimestamp(value, dt.UTC)
    return f"{moment:%Y-%m-%d %H:%M:%S}"


def format_seconds(seconds: float) -> str:
    for unit, unit_s in (("days", 86400), ("h", 3600), ("min", 60)):
        if seconds >= 2 * unit_s:
            return f"{int(seconds / unit_s)} {unit}"
    return f"{int(seconds)} s"


def format_ms(value_ms: float | None) -> str:
    if value_ms is None:
        return "–"
    if value_ms >= 100_000:
        return format_seconds(value_ms / 1000)
    value, unit = (value_ms / 1000, "s") if value_ms >= 1000 else (value_ms, "ms")
    return f"{value:.{0 if value >= 100 or not value else 1 if value >= 1 else 2}f} {unit}"


def compact_digest(text: str) -> str:
    """Return a digest's text without the quotes around simple names and the spaces around punctuation."""
    return _DIGEST_PART.sub(
        lambda part: "" if part[1] is None else part[1] if part[1].isidentifier() else part[0], text
    )
