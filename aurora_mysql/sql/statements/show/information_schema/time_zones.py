"""The time zone tables of the mysql database, which describe the zone files that date functions use."""

from __future__ import annotations

import struct
import zoneinfo
from functools import cache
from importlib.resources import files
from pathlib import Path

from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.services import SystemTable
from aurora_mysql.sql.statements.show.system_table_builders import bigint, columns_of, empty, integer

#: The header and a local time type of a zone file (RFC 8536).
_HEADER, _TYPE = struct.Struct(">4xc15x6L"), struct.Struct(">lBB")


@cache
def _list_zones() -> list[Row]:
    return [(name, number) for number, name in enumerate(sorted(zoneinfo.available_timezones()), 1)]


def _read_zone_file(name: str) -> bytes:
    for directory in zoneinfo.TZPATH:
        if (path := Path(directory, name)).is_file():
            return path.read_bytes()
    return files("tzdata.zoneinfo").joinpath(name).read_bytes()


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
    return [(zone_id, *pair) for pair in zip(times, type_ids, strict=True)], [
        (zone_id, number, offset_s, is_dst, names[at : names.index(0, at)].decode())
        for number, (offset_s, is_dst, at) in enumerate(_TYPE.iter_unpack(types))
    ]


@cache
def _parse_zones() -> list[tuple[list[Row], list[Row]]]:
    return [_parse_zone(_read_zone_file(name), number) for name, number in _list_zones()]


_ID, _TIME, _TYPE_ID = ("Time_zone_id", bigint()), ("Transition_time", bigint(False)), ("Transition_type_id", bigint())

MYSQL: dict[str, SystemTable] = {
    "time_zone": SystemTable(
        columns_of(_ID, "Use_leap_seconds"), lambda ctx, services: [(number, "N") for _, number in _list_zones()]
    ),
    "time_zone_leap_second": empty(_TIME, ("Correction", integer())),
    "time_zone_name": SystemTable(columns_of("Name", _ID), lambda ctx, services: list(_list_zones())),
    "time_zone_transition": SystemTable(
        columns_of(_ID, _TIME, _TYPE_ID), lambda ctx, services: [row for rows, _ in _parse_zones() for row in rows]
    ),
    "time_zone_transition_type": SystemTable(
        columns_of(_ID, _TYPE_ID, ("Offset", bigint(False)), ("Is_DST", integer()), "Abbreviation"),
        lambda ctx, services: [row for _, rows in _parse_zones() for row in rows],
    ),
}
