"""Produce the rows of SHOW BINLOG EVENTS. A listing can start at any event, so each is described by itself."""

from __future__ import annotations

from collections.abc import AsyncIterator

from aurora_mysql.binlog import events
from aurora_mysql.binlog.decoder import decode_gtid
from aurora_mysql.binlog.events import EventType, Header
from aurora_mysql.binlog.gtid import GtidSet
from aurora_mysql.binlog.table_map import TABLE_ID_BYTES
from aurora_mysql.binlog.wire import Cursor
from aurora_mysql.errors import ER, MySQLError
from aurora_mysql.redo.record import Row
from aurora_mysql.replication.source.file_reader import FileReader, UnreadableError
from aurora_mysql.replication.source.store import LogStore
from aurora_mysql.sql.parse.ddl.printer import backtick

_NAMES: dict[int, str] = {EventType.FORMAT_DESCRIPTION: "Format_desc", EventType.TAGGED_GTID: "Gtid_tagged_log_event"}


async def list_events(store: LogStore, name: str, position: int) -> AsyncIterator[list[Row]]:
    file = store.state.find_file(name) if name else store.state.files[0]
    try:
        if file is None:
            raise UnreadableError("Could not find target log")
        async for batch in FileReader(store, file, max(position, events.FIRST_POSITION)).read():
            yield [(file.name, *_describe_event(event)) for event in batch]
    except UnreadableError as error:
        raise MySQLError(
            ER.ERROR_WHEN_EXECUTING_COMMAND, "HY000", f"Error when executing command SHOW BINLOG EVENTS: {error}"
        ) from None


def _describe_event(event: bytes) -> Row:
    header = Header._make(events.HEADER.unpack_from(event))
    name = _NAMES.get(header.type) or EventType(header.type).name.capitalize()
    info = _describe_body(header, event)
    return header.end_position - len(event), name, header.server_id, header.end_position, info


def _describe_body(header: Header, event: bytes) -> str:
    body = Cursor(event[events.HEADER_BYTES : -events.CHECKSUM_BYTES])
    match header.type:
        case EventType.FORMAT_DESCRIPTION:
            version, server, *_ = body.unpack(events.FORMAT_FIELDS)
            return "Server ver: {}, Binlog ver: {}".format(server.rstrip(b"\0").decode(), version)
        case EventType.PREVIOUS_GTIDS:
            return str(GtidSet.decode(body.read(body.remaining_bytes)))
        case EventType.GTID | EventType.TAGGED_GTID:
            gtid = decode_gtid(event)
            return f"SET @@SESSION.GTID_NEXT= '{gtid.source}:{gtid.number}'"
        case EventType.QUERY:
            _, _, name_bytes, _, settings_bytes = body.unpack(events.QUERY_FIELDS)
            body.read(settings_bytes)
            database, sql = body.read_text(name_bytes), body.read(body.remaining_bytes)[1:].decode(errors="replace")
            return f"use {backtick(database)}; {sql}" if database and not header.flags & events.SUPPRESS_USE else sql
        case EventType.ROWS_QUERY:
            return f"# {body.read_rest()[1:].decode()}"
        case EventType.XID:
            return f"COMMIT /* xid={body.read_int(8)} */"
        case EventType.INCIDENT:
            return f"#{body.read_int(2)} (LOST_EVENTS): {body.read_name()}"
        case EventType.ROTATE:
            position = body.read_int(8)
            return f"{body.read_text(body.remaining_bytes)};pos={position}"
        case EventType.TABLE_MAP:
            table_id, _flags, database, _end = (
                body.read_int(TABLE_ID_BYTES),
                body.read(2),
                body.read_name(),
                body.read(1),
            )
            return f"table_id: {table_id} ({database}.{body.read_name()})"
    return f"table_id: {body.read_int(TABLE_ID_BYTES)} flags: STMT_END_F"
