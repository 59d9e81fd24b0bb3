"""Compare two servers' responses to one command."""

from __future__ import annotations

import re
import struct
from collections import Counter
from collections.abc import Collection, Iterator
from datetime import date
from typing import NamedTuple

from pymysql.constants import COMMAND, FIELD_TYPE
from pymysql.protocol import MysqlPacket

from tests.support.applications.protocol import Response
from tests.support.applications.recorder import Event

#: The rows of these statements describe the server instead of the application's data.
_ABOUT_SERVER = re.compile(
    r"\s*(SHOW (COLLATION|ENGINES|(GLOBAL )?(STATUS|VARIABLES))|SELECT\s+(/\*.*?\*/\s*)?(VERSION\(\)|@@version))", re.I
)
_BINARY_FORMATS = {
    FIELD_TYPE.TINY: "<b",
    FIELD_TYPE.SHORT: "<h",
    FIELD_TYPE.YEAR: "<h",
    FIELD_TYPE.INT24: "<i",
    FIELD_TYPE.LONG: "<i",
    FIELD_TYPE.LONGLONG: "<q",
    FIELD_TYPE.FLOAT: "<f",
    FIELD_TYPE.DOUBLE: "<d",
}


class Difference(NamedTuple):
    """`is_failure` is false if only values differ, which a LIMIT over tied rows allows."""

    description: str
    is_failure: bool


def compare(event: Event, ours: Response, theirs: Response, replay_days: Collection[date]) -> Difference | None:
    """Return how the responses differ, apart from the order of rows and from timestamps on `replay_days`."""
    if ours.error == theirs.error and _ABOUT_SERVER.match(event.sql):
        return None
    if (ours.error, ours.row_count) != (theirs.error, theirs.row_count):
        return Difference(f"{_describe(ours)} instead of MySQL's {_describe(theirs)}", True)
    if theirs.error != event.error:
        return Difference(f"{_describe(theirs)} on both servers, unlike in the recording", True)
    if ours.insert_id != theirs.insert_id:
        return Difference(f"id {ours.insert_id} instead of MySQL's {theirs.insert_id}", False)
    if ours.results == theirs.results:
        return None
    is_binary = event.command == COMMAND.COM_STMT_EXECUTE
    days = tuple(struct.pack("<HBB", d.year, d.month, d.day) if is_binary else str(d).encode() for d in replay_days)
    our_rows, their_rows = (
        Counter(tuple(_decode(row, types, is_binary, days)) for types, rows in response.results for row in rows)
        for response in (ours, theirs)
    )
    if our_rows == their_rows:
        return None
    extra = min(map(repr, our_rows - their_rows))
    missing = min(map(repr, their_rows - our_rows))
    return Difference(f"the row {extra:.300} instead of MySQL's {missing:.300}", False)


def _describe(response: Response) -> str:
    return f"error {response.error} ({response.message})" if response.error else f"{response.row_count} rows"


def _decode(row: bytes, types: bytes, is_binary: bool, days: tuple[bytes, ...]) -> Iterator[object]:
    packet = MysqlPacket(row, None)
    # A binary row has a header byte and two unused bits before its NULL flags.
    nulls = int.from_bytes(packet.read(1 + (len(types) + 9) // 8), "little") >> 10 if is_binary else 0
    for position, column_type in enumerate(types):
        if nulls >> position & 1:
            yield None
        elif is_binary and column_type in _BINARY_FORMATS:
            yield packet.read_struct(_BINARY_FORMATS[column_type])[0]
        else:
            value = packet.read_length_coded_string()
            is_timestamp = column_type in (FIELD_TYPE.DATETIME, FIELD_TYPE.TIMESTAMP)
            yield "today" if is_timestamp and value and value.startswith(days) else value
