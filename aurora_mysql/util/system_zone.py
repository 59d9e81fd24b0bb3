"""Identify the time zone that another MySQL server calls SYSTEM.

A server reveals only an abbreviation such as CST, which several zones share. The zone is therefore recognized by the
offsets that the server applies over the range of TIMESTAMP.
"""

from __future__ import annotations

import datetime as dt
import itertools
import time
import zoneinfo
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

#: Runs a query on the server, and returns its only row.
FetchRow = Callable[[str], Sequence[Any]]

_DAY_S = 86400
_SAMPLE_TIMES_S = range(2 * _DAY_S, 2**31 - 2 * _DAY_S, 25 * _DAY_S)
#: A zone must agree with the server over this much of the past. For other times, releases of the zone database differ.
_RECENT_S = 366 * _DAY_S


def identify_system_zone(fetch_row: FetchRow) -> str | None:
    """Return a value for `time_zone` that has the effect of the server's SYSTEM, or None if no known zone has.

    The value is SYSTEM for UTC, an offset if the zone has always had the same one, and otherwise a zone's name.
    """
    if fetch_row("SELECT @@system_time_zone")[0] == "UTC":
        return "SYSTEM"
    offsets_s = _read_offsets(fetch_row, _SAMPLE_TIMES_S)
    while times_s := _bisect_transitions(offsets_s):
        offsets_s |= _read_offsets(fetch_row, times_s)
    first_s, *others = set(offsets_s.values())
    if others or first_s % 60:
        return _find_closest_zone(offsets_s)
    hours, minutes = divmod(abs(first_s) // 60, 60)
    return f"{'-' if first_s < 0 else '+'}{hours:02}:{minutes:02}" if first_s else "SYSTEM"


def _read_offsets(fetch_row: FetchRow, times_s: Sequence[int]) -> dict[int, int]:
    texts = (time.strftime("'%Y-%m-%d %H:%M:%S'", time.gmtime(time_s)) for time_s in times_s)
    row = fetch_row("SELECT " + ", ".join(f"CONVERT_TZ({text}, '+00:00', 'SYSTEM') AS t" for text in texts))
    local_times = (dt.datetime.fromisoformat(str(value)).replace(tzinfo=dt.UTC) for value in row)
    return {time_s: int(local.timestamp()) - time_s for time_s, local in zip(times_s, local_times, strict=True)}


def _bisect_transitions(offsets_s: Mapping[int, int]) -> list[int]:
    """Return the middle of each interval in which the offset changes, until the change is known to the second."""
    intervals = itertools.pairwise(sorted(offsets_s))
    return [(start + end) // 2 for start, end in intervals if offsets_s[start] != offsets_s[end] and end - start > 1]


def _find_closest_zone(offsets_s: Mapping[int, int]) -> str | None:
    def compare(name: str, times_s: Iterable[int]) -> Iterable[bool]:
        zone = zoneinfo.ZoneInfo(name)
        return (dt.datetime.fromtimestamp(at, zone).utcoffset() == dt.timedelta(0, offsets_s[at]) for at in times_s)

    now_s = time.time()
    recent_s = [time_s for time_s in offsets_s if now_s - _RECENT_S <= time_s <= now_s]
    # "localtime" would mean another zone on each machine of a cluster.
    names = [name for name in sorted(zoneinfo.available_timezones() - {"localtime"}) if all(compare(name, recent_s))]
    canonical = _list_canonical_zones()
    return max(names, key=lambda name: (sum(compare(name, offsets_s)), name in canonical), default=None)


def _list_canonical_zones() -> set[str]:
    """Return the names that are not aliases, if the zone database lists them."""
    paths = (Path(directory, "zone1970.tab") for directory in zoneinfo.TZPATH)
    lines = (line for path in paths if path.exists() for line in path.read_text(encoding="utf-8").splitlines())
    return {line.split("\t")[2] for line in lines if line and not line.startswith("#")}
