"""Decodes a stream of events from MySQL 8.0 or later, or from MariaDB."""

from __future__ import annotations

import re
import struct
import zlib
from collections.abc import Callable, Iterator

from aurora_mysql.binlog import events
from aurora_mysql.binlog.compression import inflate_rest, split_payload
from aurora_mysql.binlog.events import CHECKSUM_BYTES, HEADER, HEADER_BYTES, Event, EventType, Header
from aurora_mysql.binlog.gtid import MAX_NUMBER, UUID_BYTES, GtidSet, MariadbGtid, format_source
from aurora_mysql.binlog.query_settings import decode_settings
from aurora_mysql.binlog.source_rules import RULES_COMMENT
from aurora_mysql.binlog.table_map import TABLE_ID_BYTES, TableMap, decode_table_map
from aurora_mysql.binlog.wire import PARSE_ERRORS, BinlogError, Cursor, count_bitmap_bytes

#: This is the default and the maximum of MySQL's replica_max_allowed_packet.
MAX_EVENT_BYTES = 1 << 30
#: This limits the table maps of one statement, and also the cache of decoded maps.
MAX_TABLE_MAP_BYTES = 4 << 20

_WRITES = {EventType.WRITE_ROWS, EventType.WRITE_ROWS_V1, EventType.MARIADB_COMPRESSED_WRITE_ROWS}
_DELETES = {EventType.DELETE_ROWS, EventType.DELETE_ROWS_V1, EventType.MARIADB_COMPRESSED_DELETE_ROWS}
_UPDATES = {EventType.UPDATE_ROWS, EventType.UPDATE_ROWS_V1, EventType.MARIADB_COMPRESSED_UPDATE_ROWS}
_ROWS_V2 = {EventType.WRITE_ROWS, EventType.UPDATE_ROWS, EventType.DELETE_ROWS, EventType.PARTIAL_UPDATE_ROWS}
_COMPRESSED = {kind for kind in EventType if kind.name.startswith("MARIADB_COMPRESSED")}
_IGNORED = {
    EventType.STOP, EventType.VIEW_CHANGE, EventType.MARIADB_ANNOTATE_ROWS,
    EventType.MARIADB_CHECKPOINT, EventType.MARIADB_START_ENCRYPTION,
}  # fmt: skip
_STATEMENT_DATA = {
    EventType.INTVAR, EventType.RAND, EventType.USER_VAR, EventType.APPEND_BLOCK, EventType.DELETE_FILE,
    EventType.BEGIN_LOAD_QUERY, EventType.EXECUTE_LOAD_QUERY,
}  # fmt: skip

#: This is the CRC-32 of any data that ends with its own CRC-32.
_CRC_RESIDUE = 0x2144DF1C
_NO_CHECKSUM, _CRC32 = 0, 1
_HEARTBEAT_FILE_FIELD, _HEARTBEAT_POSITION_FIELD = 1, 2
_ORIGINAL_TIME_FIELD = 7
#: This is the oldest release of MySQL that is known to log a sign for YEAR columns.
_YEAR_SIGN_RELEASE = (8, 0, 33)
_MARIADB_GTID = struct.Struct("<QIB")
_MARIADB_LISTED_GTID = struct.Struct("<IIQ")
#: The higher bits of a GTID list's count are flags.
_MARIADB_COUNT_MASK = (1 << 28) - 1


class EventDecoder:
    """Decodes the events of one dump or file, in order. It can't be used again after an error."""

    def __init__(self, max_event_bytes: int = MAX_EVENT_BYTES) -> None:
        self.is_mariadb = False
        self._has_year_sign = False
        self._next_rules = b""
        self._max_event_bytes = max_event_bytes
        self._has_checksums: bool | None = None
        self._statement_maps: dict[int, TableMap] = {}
        self._statement_map_bytes = 0
        self._cached_maps: dict[bytes, TableMap] = {}
        self._cached_map_bytes = 0
        self._parsers: dict[int, Callable[[Header, Cursor], Event]] = {
            **_STATELESS_PARSERS,
            **dict.fromkeys(_WRITES | _UPDATES | _DELETES | _ROWS_V2, self._parse_rows),
            EventType.QUERY: self._parse_query,
            EventType.MARIADB_COMPRESSED_QUERY: self._parse_query,
            EventType.ROWS_QUERY: self._parse_rows_query,
            EventType.TABLE_MAP: self._parse_table_map,
        }

    def decode(self, data: bytes) -> Iterator[Event]:
        """Yield the event in `data`. For a compressed transaction, yield its events, each with its end position.

        Raises:
            BinlogError: if the event is malformed, or is unknown and not marked as ignorable.
        """
        if len(data) < HEADER_BYTES:
            raise BinlogError("An event is shorter than its header")
        header = Header._make(HEADER.unpack_from(data))
        try:
            if header.size_bytes != len(data):
                raise BinlogError(f"it has {len(data)} bytes, but declares {header.size_bytes}")
            if (parse := self._parsers.get(header.type)) is not None:
                yield parse(header, Cursor(self._extract_body(header, data)))
            elif header.type == EventType.FORMAT_DESCRIPTION:
                yield self._parse_format(header, data)
            elif header.type == EventType.TRANSACTION_PAYLOAD:
                for inner, body in split_payload(self._extract_body(header, data), self._max_event_bytes):
                    yield self._parse(inner._replace(end_position=header.end_position), body)
            else:
                yield self._parse(header, self._extract_body(header, data))
        except (BinlogError, *PARSE_ERRORS) as error:
            event = f"the event of type {header.type} that ends at position {header.end_position}"
            raise BinlogError(f"Can't read {event}: {error}") from error

    def _extract_body(self, header: Header, data: bytes) -> bytes:
        if self._has_checksums is None and header.type not in (EventType.ROTATE, EventType.HEARTBEAT):
            raise BinlogError("no format description precedes it")
        # Nothing announces whether the events before the first format description have checksums.
        if self._has_checksums is not False and zlib.crc32(data) == _CRC_RESIDUE:
            return data[HEADER_BYTES:-CHECKSUM_BYTES]
        if self._has_checksums:
            raise BinlogError("its checksum is wrong")
        return data[HEADER_BYTES:]

    def _parse(self, header: Header, body: bytes) -> Event:
        if (parse := self._parsers.get(header.type)) is not None:
            return parse(header, Cursor(body))
        if header.type in _STATEMENT_DATA:
            return events.StatementData(header)
        if header.type in _IGNORED or header.flags & events.IGNORABLE:
            return events.Ignored(header)
        raise BinlogError(f"event type {header.type} is not supported")

    def _parse_format(self, header: Header, data: bytes) -> Event:
        version, padded_name, _, header_bytes = events.FORMAT_FIELDS.unpack_from(data, HEADER_BYTES)
        algorithm = data[-CHECKSUM_BYTES - 1]
        if version != events.FORMAT_VERSION or header_bytes != HEADER_BYTES or algorithm not in (_NO_CHECKSUM, _CRC32):
            raise BinlogError("the log's format or checksum algorithm is not supported")
        self._has_checksums = algorithm == _CRC32
        # The server clears this flag when it closes the file, so the checksum is computed without it.
        closed = header._replace(flags=header.flags & ~events.FILE_IN_USE)
        self._extract_body(closed, HEADER.pack(*closed) + data[HEADER_BYTES:])
        server_version = padded_name.partition(b"\0")[0].decode()
        self.is_mariadb = "mariadb" in server_version.lower()
        release = tuple(map(int, re.findall("[0-9]+", server_version)[:3]))
        self._has_year_sign = not self.is_mariadb and release >= _YEAR_SIGN_RELEASE
        return events.FormatDescription(header, server_version, self._has_checksums)

    def _read_content(self, header: Header, cursor: Cursor) -> bytes:
        return inflate_rest(cursor, self._max_event_bytes) if header.type in _COMPRESSED else cursor.read_rest()

    def _parse_query(self, header: Header, cursor: Cursor) -> Event:
        connection_id, _, database_bytes, errno, settings_bytes = cursor.unpack(events.QUERY_FIELDS)
        settings = decode_settings(cursor.read(settings_bytes), self.is_mariadb)
        database = cursor.read_text(database_bytes + 1)[:-1]
        return events.Query(header, database, self._read_content(header, cursor), settings, connection_id, errno)

    def _parse_table_map(self, header: Header, cursor: Cursor) -> Event:
        body = cursor.read_rest()
        self._statement_map_bytes += len(body)
        if self._statement_map_bytes > MAX_TABLE_MAP_BYTES:
            raise BinlogError(f"the table maps of one statement exceed {MAX_TABLE_MAP_BYTES} bytes")
        if (table_map := self._cached_maps.get(body)) is None:
            self._cached_map_bytes += len(body)
            if self._cached_map_bytes > MAX_TABLE_MAP_BYTES:
                self._cached_maps, self._cached_map_bytes = {}, len(body)
            table_map = self._cached_maps[body] = decode_table_map(
                body, self.is_mariadb, has_year_sign=self._has_year_sign
            )
        self._statement_maps[table_map.table_id] = table_map
        return events.Ignored(header)

    def _parse_rows_query(self, header: Header, cursor: Cursor) -> Event:
        text = cursor.read_rest()[1:]
        self._next_rules = text if RULES_COMMENT.fullmatch(text) else b""
        return events.Ignored(header)

    def _parse_rows(self, header: Header, cursor: Cursor) -> Event:
        flags, table_id = divmod(cursor.read_int(TABLE_ID_BYTES + 2), 1 << 8 * TABLE_ID_BYTES)
        table_map = self._statement_maps.get(table_id)
        if flags & events.STATEMENT_END:
            self._statement_maps, self._statement_map_bytes = {}, 0
        if header.type in _ROWS_V2:
            cursor.read(cursor.read_int(2) - 2)  # This skips the partition numbers, whose size includes itself.
        rules = self._next_rules
        self._next_rules = b""
        count = cursor.read_length()
        if table_map is None or count != len(table_map.formats):
            raise BinlogError("no matching table map precedes it")
        size, all_columns = count_bitmap_bytes(count), (1 << count) - 1
        before = None if header.type in _WRITES else cursor.read_int(size) & all_columns
        after = None if header.type in _DELETES else cursor.read_int(size) & all_columns
        return events.Rows(header, table_map, flags, before, after, self._read_content(header, cursor), rules)


def _parse_rotate(header: Header, cursor: Cursor) -> Event:
    position = cursor.read_int(8)
    return events.Rotate(header, cursor.read_rest().decode(), position)


def _parse_heartbeat(header: Header, cursor: Cursor) -> Event:
    if header.type == EventType.HEARTBEAT:
        return events.Heartbeat(header, cursor.read_rest().decode(), header.end_position)
    fields = cursor.read_fields()
    position = Cursor(fields.get(_HEARTBEAT_POSITION_FIELD, b"")).read_length()
    return events.Heartbeat(header, fields.get(_HEARTBEAT_FILE_FIELD, b"").decode(), position)


def decode_gtid(event: bytes) -> events.Gtid:
    """Decode a GTID event of the cluster's own log, with or without a tag."""
    header = Header._make(HEADER.unpack_from(event))
    parse = _parse_tagged_gtid if header.type == EventType.TAGGED_GTID else _parse_gtid
    return parse(header, Cursor(event[HEADER_BYTES:-CHECKSUM_BYTES]))


def _check_gtid(event: events.Gtid) -> events.Gtid:
    if event.source is not None and not 1 <= event.number <= MAX_NUMBER:
        raise BinlogError("its GTID's number is out of range")
    return event


def _parse_gtid(header: Header, cursor: Cursor) -> events.Gtid:
    _, uuid, number, _, last_committed, sequence_number = cursor.unpack(events.GTID_FIELDS)
    has_time = cursor.remaining_bytes >= events.COMMIT_TIME_BYTES
    time_us = original_us = cursor.read_int(events.COMMIT_TIME_BYTES) if has_time else 0
    if time_us & events.HAS_ORIGINAL_TIME:
        time_us, original_us = time_us ^ events.HAS_ORIGINAL_TIME, cursor.read_int(events.COMMIT_TIME_BYTES)
    source = format_source(uuid) if header.type == EventType.GTID else None
    return _check_gtid(events.Gtid(header, source, number, last_committed, sequence_number, time_us, original_us))


def _parse_tagged_gtid(header: Header, cursor: Cursor) -> events.Gtid:
    def read_field(field: int) -> int:
        if cursor.read_varint() != field:
            raise BinlogError(f"field {field} is missing")
        return cursor.read_varint()

    def read_signed_field(field: int) -> int:
        magnitude, is_negative = divmod(read_field(field), 2)
        return ~magnitude if is_negative else magnitude

    _version, _size, _last_required_field = (cursor.read_varint() for _ in range(3))
    _flags = read_field(0)
    uuid = bytes([read_field(1), *(cursor.read_varint() for _ in range(UUID_BYTES - 1))])
    number = read_signed_field(2)
    source = format_source(uuid, cursor.read_text(read_field(3)))
    last_committed, sequence_number, time_us = read_signed_field(4), read_signed_field(5), read_field(6)
    original_us = cursor.read_varint() if cursor.read_varint() == _ORIGINAL_TIME_FIELD else time_us
    return _check_gtid(events.Gtid(header, source, number, last_committed, sequence_number, time_us, original_us))


def _read_xa_id(cursor: Cursor, length_bytes: int) -> events.XaId:
    format_id = cursor.read_int(4)
    gtrid_bytes, bqual_bytes = cursor.read_int(length_bytes), cursor.read_int(length_bytes)
    return events.XaId(format_id, cursor.read(gtrid_bytes), cursor.read(bqual_bytes))


def _parse_mariadb_gtid(header: Header, cursor: Cursor) -> Event:
    number, domain, flags = cursor.unpack(_MARIADB_GTID)
    _commit_id = cursor.read(8 if flags & events.MARIADB_GROUP_COMMIT else 0)
    xa_id = _read_xa_id(cursor, 1) if flags & (events.MARIADB_PREPARED_XA | events.MARIADB_COMPLETED_XA) else None
    return events.MariadbGtidEvent(header, MariadbGtid(domain, header.server_id, number), flags, xa_id)


def _parse_mariadb_gtid_list(header: Header, cursor: Cursor) -> Event:
    data = cursor.read((cursor.read_int(4) & _MARIADB_COUNT_MASK) * _MARIADB_LISTED_GTID.size)
    return events.MariadbGtidList(header, tuple(map(MariadbGtid._make, _MARIADB_LISTED_GTID.iter_unpack(data))))


_STATELESS_PARSERS: dict[int, Callable[[Header, Cursor], Event]] = {
    EventType.ROTATE: _parse_rotate,
    EventType.HEARTBEAT: _parse_heartbeat,
    EventType.HEARTBEAT_V2: _parse_heartbeat,
    EventType.GTID: _parse_gtid,
    EventType.ANONYMOUS_GTID: _parse_gtid,
    EventType.TAGGED_GTID: _parse_tagged_gtid,
    EventType.MARIADB_GTID: _parse_mariadb_gtid,
    EventType.MARIADB_GTID_LIST: _parse_mariadb_gtid_list,
    EventType.PREVIOUS_GTIDS: lambda header, body: events.PreviousGtids(header, GtidSet.decode(body.read_rest())),
    EventType.XID: lambda header, body: events.Xid(header, body.read_int(8)),
    EventType.XA_PREPARE: lambda header, body: events.XaPrepare(header, body.read_int(1) != 0, _read_xa_id(body, 4)),
    EventType.INCIDENT: lambda header, body: events.Incident(header, body.read_int(2), body.read_name()),
}
