"""Encodes events as MySQL writes them. :func:`frame_event` adds the header and the checksum to a body.

The native core writes the events that every transaction has (`core/native/src/binlog/`).
"""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.binlog import events
from aurora_mysql.binlog.events import HEADER_BYTES
from aurora_mysql.binlog.gtid import GtidSet, supports_tags
from aurora_mysql.binlog.query_settings import QuerySettings, encode_settings
from aurora_mysql.binlog.source_rules import RowsMode
from aurora_mysql.binlog.table_map import TABLE_ID_BYTES, encode_table_map
from aurora_mysql.binlog.values import describe_column
from aurora_mysql.binlog.wire import pack_length
from aurora_mysql.catalog.model import UNIQUE_MULTI_VALUED, Table
from aurora_mysql.core import _native

#: The size of the fixed fields of each of MySQL 8.0's event types, from type 1 on.
_FIXED_FIELD_BYTES = bytes((
    0, 13, 0, 8, 0, 0, 0, 0, 4, 0, 4, 0, 0, 0, 98, 0, 4, 26, 8, 0, 0, 0, 8, 8, 8, 2, 0, 0, 0, 10, 10, 10, 42, 42, 0,
    18, 52, 0, 10, 40, 0,
))  # fmt: skip
#: MySQL 8.4 adds the tagged GTID event, and no longer has the first version of rows events.
_FIXED_FIELD_BYTES_84 = bytes((
    0, 13, 0, 8, 0, 0, 0, 0, 4, 0, 4, 0, 0, 0, 99, 0, 4, 26, 8, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 10, 10, 10, 42, 42, 0,
    18, 52, 0, 10, 40, 0, 0,
))  # fmt: skip
_LOST_EVENTS = 1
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
    return _native.frame_event((event_type, body, flags), timestamp_s * 1_000_000, server_id, end_position, checksum)


def encode_format_description(server_version: str, *, checksums: bool = True) -> bytes:
    # A start time other than 0 would make a replica roll back its transaction and drop its temporary tables.
    fields = events.FORMAT_FIELDS.pack(events.FORMAT_VERSION, server_version.encode(), 0, HEADER_BYTES)
    sizes = _FIXED_FIELD_BYTES_84 if supports_tags(server_version) else _FIXED_FIELD_BYTES
    return fields + sizes + bytes((checksums,))


def encode_previous_gtids(gtids: GtidSet) -> bytes:
    return gtids.encode()


def encode_query(database: str, sql: bytes, settings: QuerySettings, connection_id: int = 0) -> bytes:
    name, variables = database.encode(), encode_settings(settings)
    return events.QUERY_FIELDS.pack(connection_id, 0, len(name), 0, len(variables)) + variables + name + b"\0" + sql


def encode_rotate(file: str, position: int = events.FIRST_POSITION) -> bytes:
    return position.to_bytes(8, "little") + file.encode()


def encode_incident(message: str) -> bytes:
    """Return the body of an event that says that changes are missing from the log."""
    text = message.encode("ascii", "replace")[:255]
    return _LOST_EVENTS.to_bytes(2, "little") + bytes((len(text),)) + text


def encode_heartbeat(file: str) -> bytes:
    """Return the body of a heartbeat, whose position is in its header."""
    return file.encode()


def build_row_encoder(
    table: Table,
    flags: int,
    unique: Sequence[_native.Projection] = (),
    *,
    full_metadata: bool,
    rules: Sequence[bytes] = (b"",) * len(RowsMode),
) -> _native.RowEncoder:
    """Return the encoder of a table's rows events, which have `flags`. `unique` selects its unique values.

    `rules` has the text of the rows query event that precedes them, for each `RowsMode`.
    """
    columns = [(table.position[column.name.lower()], *describe_column(column.type)) for column in table.user_columns]
    table_map = encode_table_map(table, table.id, full_metadata=full_metadata)
    header = table_map[:TABLE_ID_BYTES] + flags.to_bytes(2, "little") + _NO_EXTRA_DATA + pack_length(len(columns))
    queries = [bytes((len(text) & 0xFF,)) + text for text in rules]  # Consumers ignore this length.
    incident = encode_incident(f"a row of {table.database}.{table.name} has a value that MySQL can't store")
    arrays = [name for index in table.indexes if index.kind == UNIQUE_MULTI_VALUED for name in index.columns]
    positions = [table.position[name.lower()] for name in arrays]
    return _native.RowEncoder(columns, (table_map, header, incident), queries, unique, positions)
