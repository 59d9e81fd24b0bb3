"""Encodes events as MySQL 8.0 writes them. :func:`frame_event` adds the header and the checksum to a body."""

from __future__ import annotations

import struct
import zlib
from collections.abc import Iterable

from aurora_mysql.binlog import events
from aurora_mysql.binlog.column_format import choose_format
from aurora_mysql.binlog.events import CHECKSUM_BYTES, HEADER, HEADER_BYTES, EventType
from aurora_mysql.binlog.gtid import GtidSet, pack_uuid
from aurora_mysql.binlog.query_settings import QuerySettings, encode_settings
from aurora_mysql.binlog.table_map import TABLE_ID_BYTES, encode_table_map
from aurora_mysql.binlog.values import build_codec
from aurora_mysql.binlog.wire import count_bitmap_bytes, pack_length
from aurora_mysql.catalog.model import Table
from aurora_mysql.redo.record import Row

#: The size of the fixed fields of each of MySQL 8.0's event types, from type 1 on.
_FIXED_FIELD_BYTES = bytes((
    0, 13, 0, 8, 0, 0, 0, 0, 4, 0, 4, 0, 0, 0, 98, 0, 4, 26, 8, 0, 0, 0, 8, 8, 8, 2, 0, 0, 0, 10, 10, 10, 42, 42, 0,
    18, 52, 0, 10, 40, 0,
))  # fmt: skip
_LOGICAL_CLOCK = 2
_LOST_EVENTS = 1
_UINT32 = struct.Struct("<I")
#: The extra data of a rows event consists of nothing but its own size.
_NO_EXTRA_DATA = b"\2\0"


def frame_event(
    event_type: int,
    body: bytes,
    timestamp_s: int,
    server_id: int,
    end_position: int,
    flags: int = 0,
    *,
    checksum: bool = True,
) -> bytes:
    """Return a whole event. A format description needs `checksum` even if it announces a log without checksums."""
    size = HEADER_BYTES + len(body) + (CHECKSUM_BYTES if checksum else 0)
    # As in MySQL, the position wraps around if one transaction extends a file beyond 4 GiB.
    data = HEADER.pack(timestamp_s, event_type, server_id, size, end_position & 0xFFFFFFFF, flags) + body
    return data + _UINT32.pack(zlib.crc32(data)) if checksum else data


def encode_format_description(server_version: str, *, checksums: bool = True) -> bytes:
    # A start time other than 0 would make a replica roll back its transaction and drop its temporary tables.
    fields = events.FORMAT_FIELDS.pack(events.FORMAT_VERSION, server_version.encode(), 0, HEADER_BYTES)
    return fields + _FIXED_FIELD_BYTES + bytes((checksums,))


def encode_previous_gtids(gtids: GtidSet) -> bytes:
    return gtids.encode()


def encode_gtid(
    uuid: str | None,
    number: int,
    *,
    last_committed: int,
    sequence_number: int,
    commit_time_us: int,
    following_bytes: int,
    server_version: int,
    is_ddl: bool = False,
    original_commit_time_us: int | None = None,
) -> bytes:
    """Return the body of a GTID event or, without `uuid`, of an anonymous GTID event of the same size.

    `following_bytes` is the size of the transaction's other events, with checksums. `server_version` is a number such
    as 80033.
    """
    gtid = (b"", 0) if uuid is None else (pack_uuid(uuid), number)
    body = events.GTID_FIELDS.pack(is_ddl, *gtid, _LOGICAL_CLOCK, last_committed, sequence_number)
    if original_commit_time_us is None or original_commit_time_us == commit_time_us:
        body += commit_time_us.to_bytes(events.COMMIT_TIME_BYTES, "little")
    else:
        body += (commit_time_us | events.HAS_ORIGINAL_TIME).to_bytes(events.COMMIT_TIME_BYTES, "little")
        body += original_commit_time_us.to_bytes(events.COMMIT_TIME_BYTES, "little")
    # The transaction's length includes the bytes that encode it.
    other_bytes = HEADER_BYTES + len(body) + _UINT32.size + CHECKSUM_BYTES + following_bytes
    length_bytes = 1
    while len(length := pack_length(other_bytes + length_bytes)) != length_bytes:
        length_bytes = len(length)
    return body + length + _UINT32.pack(server_version)


def encode_query(database: str, sql: bytes, settings: QuerySettings, connection_id: int = 0) -> bytes:
    name, variables = database.encode(), encode_settings(settings)
    return events.QUERY_FIELDS.pack(connection_id, 0, len(name), 0, len(variables)) + variables + name + b"\0" + sql


def encode_xid(xid: int) -> bytes:
    return xid.to_bytes(8, "little")


def encode_rotate(file: str, position: int = events.FIRST_POSITION) -> bytes:
    return position.to_bytes(8, "little") + file.encode()


def encode_incident(message: str) -> bytes:
    """Return the body of an event that says that changes are missing from the log."""
    text = message.encode("ascii", "replace")[:255]
    return _LOST_EVENTS.to_bytes(2, "little") + bytes((len(text),)) + text


def encode_heartbeat(file: str) -> bytes:
    """Return the body of a heartbeat, whose position is in its header."""
    return file.encode()


class TableEncoder:
    """Encodes the rows of one table definition. `table_map` is the body of its table map event."""

    def __init__(self, table: Table, *, full_metadata: bool) -> None:
        self.table_map = encode_table_map(table, table.id, full_metadata=full_metadata)
        self._columns = [
            (
                1 << number,
                table.position[column.name.lower()],
                build_codec(column.type, choose_format(column.type)).pack,
            )
            for number, column in enumerate(table.user_columns)
        ]
        self._bitmap_bytes = count_bitmap_bytes(len(self._columns))
        self._column_count = pack_length(len(self._columns))

    def encode_row(self, row: Row) -> bytes:
        """Return the full image of a stored row, without its hidden columns."""
        nulls = 0
        values = []
        for bit, position, pack in self._columns:
            if (value := row[position]) is None:
                nulls |= bit
            else:
                values.append(pack(value))
        return nulls.to_bytes(self._bitmap_bytes, "little") + b"".join(values)

    def encode_rows(self, event_type: int, images: Iterable[bytes], flags: int) -> bytes:
        """Return the body of a rows event. For UPDATE_ROWS, the images alternate between before and after."""
        bitmaps = b"\xff" * self._bitmap_bytes * (2 if event_type == EventType.UPDATE_ROWS else 1)
        table_id = self.table_map[:TABLE_ID_BYTES]
        return b"".join((table_id, flags.to_bytes(2, "little"), _NO_EXTRA_DATA, self._column_count, bitmaps, *images))
