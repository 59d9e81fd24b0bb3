"""Produce the stream of events for COM_BINLOG_DUMP and COM_BINLOG_DUMP_GTID."""

from __future__ import annotations

import math
import time
from bisect import bisect_left
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import aclosing

from aurora_mysql.binlog.commands import COM_BINLOG_DUMP, DUMP_NON_BLOCKING, GtidDump, PositionDump
from aurora_mysql.binlog.decoder import decode_gtid
from aurora_mysql.binlog.encoder import encode_format_description, encode_heartbeat, encode_rotate, frame_event
from aurora_mysql.binlog.events import (
    ARTIFICIAL,
    CHECKSUM_BYTES,
    COMMIT_TIME_BYTES,
    FIRST_POSITION,
    GTID_FIELDS,
    HEADER,
    HEADER_BYTES,
    EventType,
    Header,
)
from aurora_mysql.binlog.gtid import GtidSet
from aurora_mysql.binlog.wire import BinlogError
from aurora_mysql.catalog.engine_versions import ENGINE_VERSIONS
from aurora_mysql.catalog.values.text_format import to_text
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.replication.source.file_reader import FileReader, UnreadableError
from aurora_mysql.replication.source.layout import LogFile
from aurora_mysql.replication.source.store import LogStore
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.context.system_variables import SystemVariables
from aurora_mysql.sql.udf.numeric import leading_number

#: A longer command would block the event loop while its GTIDs are parsed. This allows about 16,000 ranges.
MAX_COMMAND_BYTES = 256 << 10
_MIN_HEARTBEAT_S = 0.001
_TYPE_OFFSET = 4
_MAY_HAVE_STATEMENTS = 1
_LOGICAL_CLOCK = 2
_FILE_EVENTS = frozenset((EventType.FORMAT_DESCRIPTION, EventType.PREVIOUS_GTIDS, EventType.ROTATE))


def refuse_dump(reason: str) -> MySQLError:
    """Return the error after which a replica stops instead of reconnecting."""
    return MySQLError(ER.SOURCE_FATAL_ERROR_READING_BINLOG, "HY000", reason)


class Dump:
    """One dump command. `wait` returns when the log may have changed, or after the given seconds."""

    def __init__(
        self,
        store: LogStore,
        ctx: SessionContext,
        command: bytes,
        variables: SystemVariables,
        wait: Callable[[float | None], Awaitable[None]],
    ) -> None:
        self._store, self._ctx, self._wait = store, ctx, wait
        self._request = _decode_request(command)
        self._uuid, self._server_id = store.state.progress.cluster_id, variables.global_value("server_id")
        self._is_anonymous = variables.global_value("gtid_mode") == "OFF"
        self._heartbeat_s = _get_heartbeat_s(ctx)
        #: The GTIDs that the client has, and whether the current transaction is one of them.
        self._known = self._request.gtids if isinstance(self._request, GtidDump) else None
        self._is_skipping = self._has_skipped = False

    async def run(self) -> AsyncIterator[list[bytes]]:
        try:
            async for events in self._read_files():
                if self._ctx.kill_query:
                    raise mysql_error(ER.QUERY_INTERRUPTED)
                yield events
        except UnreadableError as error:
            raise refuse_dump(str(error)) from None

    async def _read_files(self) -> AsyncIterator[list[bytes]]:
        checksum = _get_client_setting(self._ctx, "binlog_checksum")
        if checksum is None:
            raise UnreadableError("The events have checksums; first SET @source_binlog_checksum = 'CRC32'")
        reader = self._open_position() if self._known is None else await self._open_gtids(self._known)
        # Before the first format description, the client expects the kind of checksum that it has named.
        yield await self._begin(reader, checksum=checksum.upper() == "CRC32")
        sent_s = time.monotonic()
        while True:
            async for events in reader.read():
                if selected := self._select(events, reader.file):
                    sent_s = time.monotonic()
                    yield selected
            if not reader.is_at_end:
                continue
            if (following := self._store.state.find_next_file(reader.file)) is not None:
                reader = FileReader(self._store, following)
                yield [self._build_rotate(following, FIRST_POSITION)]
            elif self._request.flags & DUMP_NON_BLOCKING or not self._request.server_id:
                return
            elif (left_s := sent_s + self._heartbeat_s - time.monotonic()) <= 0 or self._has_skipped:
                sent_s, self._has_skipped = time.monotonic(), False
                yield [self._build_heartbeat(reader.file, reader.position)]
            else:
                await self._wait(None if math.isinf(left_s) else left_s)

    def _open_position(self) -> FileReader:
        state, name = self._store.state, self._request.file
        file = state.find_file(name) if name else state.files[0]
        if file is None:
            raise UnreadableError("Could not find first log file name in binary log index file")
        return FileReader(self._store, file, self._request.position)

    async def _open_gtids(self, known: GtidSet) -> FileReader:
        """Return a reader that is shortly before the first transaction that the client lacks."""
        state, intervals = self._store.state, known.get_intervals(self._uuid)
        if self._is_anonymous:
            raise UnreadableError("The source has GTID_MODE = OFF, so a replica can't use auto-positioning")
        if any(source.startswith(self._uuid) for source, _, _ in known.subtract(state.progress.gtids)):
            raise UnreadableError("Replica has more GTIDs than the source has, using the source's SERVER_UUID")
        first = intervals[0][1] + 1 if intervals and intervals[0][0] == 1 else 1
        later = bisect_left(state.files, True, key=lambda file: not state.list_gtids_before(file).is_subset(known))
        if not later:
            missing = state.list_gtids_before(state.files[0]).subtract(known)
            raise UnreadableError(
                "Cannot replicate because the source purged required binary logs. Load the replica again from a dump. "
                f"The missing transactions are '{str(missing)[:200]}'"
            )
        file = state.files[later - 1]
        if any(source != self._uuid for source, _, _ in state.progress.gtids.subtract(known)):
            return FileReader(self._store, file)  # chunks record only the untagged numbers
        position = await self._store.find_offset_before(first) - file.start_offset
        return FileReader(self._store, file, max(min(position, state.get_size(file)), FIRST_POSITION))

    async def _begin(self, reader: FileReader, *, checksum: bool) -> list[bytes]:
        """Return the events that tell the client where the stream starts, and in which format."""
        file, position = reader.file, reader.position
        if position == FIRST_POSITION:
            return [self._build_rotate(file, position, checksum=checksum)]
        if self._known is not None:  # report the file's start, since a chunk can begin inside a transaction
            self._is_skipping = self._has_skipped = True
            async with aclosing(FileReader(self._store, file).read()) as chunks:
                description, previous_gtids, *_ = await anext(chunks)
            return [self._build_rotate(file, FIRST_POSITION, checksum=checksum), description, previous_gtids]
        body = encode_format_description(ENGINE_VERSIONS[file.major_version].server_version)
        time_s = file.created_us // 1_000_000
        description = frame_event(EventType.FORMAT_DESCRIPTION, body, time_s, self._server_id, 0)
        return [self._build_rotate(file, position, checksum=checksum), description]

    def _select(self, events: list[bytes], file: LogFile) -> list[bytes]:
        """Leave out the transactions that the client has. A heartbeat tells it the position after each gap."""
        if self._known is None:
            return list(map(_make_anonymous, events)) if self._is_anonymous else events
        selected = []
        for event in events:
            if event[_TYPE_OFFSET] == EventType.GTID:
                self._is_skipping = self._known.contains(self._uuid, GTID_FIELDS.unpack_from(event, HEADER_BYTES)[2])
            elif event[_TYPE_OFFSET] == EventType.TAGGED_GTID:
                gtid = decode_gtid(event)
                self._is_skipping = self._known.contains(str(gtid.source), gtid.number)
            if self._is_skipping and event[_TYPE_OFFSET] not in _FILE_EVENTS:
                self._has_skipped = True
                continue
            if self._has_skipped:
                end_position = Header._make(HEADER.unpack_from(event)).end_position
                selected.append(self._build_heartbeat(file, end_position - len(event)))
                self._has_skipped = False
            selected.append(event)
        return selected

    def _build_rotate(self, file: LogFile, position: int, *, checksum: bool = True) -> bytes:
        body = encode_rotate(file.name, position)
        return frame_event(EventType.ROTATE, body, 0, self._server_id, 0, ARTIFICIAL, checksum=checksum)

    def _build_heartbeat(self, file: LogFile, position: int) -> bytes:
        return frame_event(EventType.HEARTBEAT, encode_heartbeat(file.name), 0, self._server_id, position)


def _decode_request(command: bytes) -> PositionDump | GtidDump:
    if len(command) > MAX_COMMAND_BYTES:
        raise refuse_dump(f"The dump command is longer than {MAX_COMMAND_BYTES >> 10} KiB")
    try:
        return PositionDump.decode(command[1:]) if command[0] == COM_BINLOG_DUMP else GtidDump.decode(command[1:])
    except BinlogError:
        raise mysql_error(ER.MALFORMED_PACKET) from None


def _get_client_setting(ctx: SessionContext, name: str) -> str | None:
    value = ctx.user_variables.get(f"source_{name}", ctx.user_variables.get(f"master_{name}"))
    return None if value is None else to_text(value)


def _get_heartbeat_s(ctx: SessionContext) -> float:
    period_ns = float(leading_number((_get_client_setting(ctx, "heartbeat_period") or "0")[:30])[0])
    return max(period_ns / 1e9, _MIN_HEARTBEAT_S) if period_ns > 0 else math.inf


def _make_anonymous(event: bytes) -> bytes:
    """Replace a GTID event with an anonymous one, which has the same size. Return other events unchanged."""
    if event[_TYPE_OFFSET] not in (EventType.GTID, EventType.TAGGED_GTID):
        return event
    header = Header._make(HEADER.unpack_from(event))
    if header.type == EventType.GTID:
        flags, _, _, *clock = GTID_FIELDS.unpack_from(event, HEADER_BYTES)
        body = GTID_FIELDS.pack(flags, b"", 0, *clock) + event[HEADER_BYTES + GTID_FIELDS.size : -CHECKSUM_BYTES]
    else:
        gtid = decode_gtid(event)
        body = GTID_FIELDS.pack(_MAY_HAVE_STATEMENTS, b"", 0, _LOGICAL_CLOCK, gtid.last_committed, gtid.sequence_number)
        size_bytes = len(event) - HEADER_BYTES - CHECKSUM_BYTES
        # The further fields are optional, and zero means unknown.
        body = (body + gtid.commit_time_us.to_bytes(COMMIT_TIME_BYTES, "little")).ljust(size_bytes, b"\0")[:size_bytes]
    return frame_event(EventType.ANONYMOUS_GTID, body, header.timestamp_s, header.server_id, header.end_position)
