"""The time zone tables of the mysql database, which describe the zone files that date functions use."""

from __future__ import annotations

import io
import struct
import zoneinfo
from bisect import bisect_left
from datetime import datetime, timedelta
from functools import cache
from importlib.resources import files
from itertools import pairwise
from pathlib import Path

from aurora_mysql.redo.record import Row
from aurora_mysql.sql.statements.show.system_table_builders import BIGINT, INT, MYSQL, UBIGINT

#: The header and a local time type of a zone file (RFC 8536).
_HEADER, _TYPE = struct.Struct(">4xc15x6L"), struct.Struct(">lBB")
#: Like the full form of a zone file, the tables list the transitions up to the end of TIMESTAMP's range.
_END_S = 2**31 - 1
#: A yearly rule keeps each of its offsets for longer than this.
_SEARCH_STEP_S = 60 * 86400

#: The offset in seconds, 1 for daylight saving time, and the abbreviation.
_LocalType = tuple[int, int, str]


@cache
def _list_zones() -> list[Row]:
    return [(name, number) for number, name in enumerate(sorted(zoneinfo.available_timezones()), 1)]


def _read_zone_file(name: str) -> bytes:
    for directory in zoneinfo.TZPATH:
        if (path := Path(directory, name)).is_file():
            return path.read_bytes()
    return files("tzdata.zoneinfo").joinpath(name).read_bytes()


@cache
def _expand_rule(rule: bytes, after_s: int) -> list[tuple[int, _LocalType]]:
    """Return the transitions of a POSIX time zone rule, such as ``CET-1CEST,M3.5.0,M10.5.0/3``."""
    # zoneinfo reads a rule only from the end of a zone file.
    block = b"TZif" + _HEADER.pack(b"2", 0, 0, 0, 0, 1, 1)[4:] + bytes(_TYPE.size + 1)
    zone = zoneinfo.ZoneInfo.from_file(io.BytesIO(block * 2 + b"\n" + rule + b"\n"))

    def find_offset(time_s: int) -> timedelta:
        return datetime.fromtimestamp(time_s, zone).utcoffset() or timedelta()

    def find_transition(start_s: int, end_s: int) -> tuple[int, _LocalType]:
        offset = find_offset(end_s)
        time_s = start_s + bisect_left(range(start_s, end_s), True, key=lambda at_s: find_offset(at_s) == offset)
        local = datetime.fromtimestamp(time_s, zone)
        return time_s, (int(offset.total_seconds()), int(bool(local.dst())), local.tzname() or "")

    steps = pairwise([*range(after_s, _END_S, _SEARCH_STEP_S), _END_S])
    return [find_transition(start_s, end_s) for start_s, end_s in steps if find_offset(start_s) != find_offset(end_s)]


def _parse_zone(data: bytes, zone_id: int) -> tuple[list[Row], list[Row]]:
    """Return a zone's rows of time_zone_transition and time_zone_transition_type."""
    version, ut_count, std_count, leap_count, time_count, type_count, char_count = _HEADER.unpack_from(data)
    start, time_code = _HEADER.size, "l"
    if version != b"\0":  # a second block follows, with 64-bit times
        start += time_count * 5 + type_count * _TYPE.size + char_count + leap_count * 8 + std_count + ut_count
        time_count, type_count = _HEADER.unpack_from(data, start)[4:6]
        start, time_code = start + _HEADER.size, "q"
    layout = struct.Struct(f">{time_count}{time_code}{time_count}s{type_count * _TYPE.size}s")
    *times, type_ids, types = layout.unpack_from(data, start)
    names = data[start + layout.size :]
    transitions: list[Row] = [(zone_id, *pair) for pair in zip(times, type_ids, strict=True)]
    local_types = [
        (offset_s, is_dst, names[at : names.index(0, at)].decode()) for offset_s, is_dst, at in _TYPE.iter_unpack(types)
    ]
    # The slim files of conda-forge and PyPI omit the transitions that follow from the rule in their last line.
    if version != b"\0" and b"," in (rule := data.rsplit(b"\n", 2)[1]):
        for time_s, local_type in _expand_rule(rule, max([0, *times])):
            if local_type not in local_types:
                local_types.append(local_type)
            transitions.append((zone_id, time_s, local_types.index(local_type)))
    return transitions, [(zone_id, number, *local_type) for number, local_type in enumerate(local_types)]


@cache
def _parse_zones() -> tuple[list[Row], list[Row]]:
    """Return all rows of time_zone_transition and time_zone_transition_type."""
    zones = [_parse_zone(_read_zone_file(name), number) for name, number in _list_zones()]
    return [row for rows, _ in zones for row in rows], [row for _, rows in zones for row in rows]


_ID, _TIME, _TYPE_ID = ("Time_zone_id", UBIGINT), ("Transition_time", BIGINT), ("Transition_type_id", UBIGINT)
_LOCAL_TYPE = (("Offset", BIGINT), ("Is_DST", INT), "Abbreviation")

MYSQL.add("time_zone", [_ID, "Use_leap_seconds"], lambda scan: [(number, "N") for _, number in _list_zones()])
MYSQL.add("time_zone_leap_second", [_TIME, ("Correction", INT)])
MYSQL.add("time_zone_name", ["Name", _ID], lambda scan: list(_list_zones()))
MYSQL.add("time_zone_transition", [_ID, _TIME, _TYPE_ID], lambda scan: list(_parse_zones()[0]))
MYSQL.add("time_zone_transition_type", [_ID, _TYPE_ID, *_LOCAL_TYPE], lambda scan: list(_parse_zones()[1]))
