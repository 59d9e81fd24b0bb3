"""The writer's end of the redo stream, which sends durable records, the VDL and the topology to every reader.

Records are framed once for all readers. The writer never waits for a reader, although it slows down for one that
reports a backlog. One that is too slow even then is disconnected, and one that requests records no longer in the ring
gets GONE. Both catch up from the volume, as all readers do for a commit that is too large for memory.
"""

from __future__ import annotations

import asyncio
import hmac
import itertools
import logging
import socket
import time
from collections import deque
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from aurora_mysql.errors import StorageError
from aurora_mysql.redo.direct_write import write_through
from aurora_mysql.redo.frames import (
    ACK,
    GONE,
    HEARTBEAT,
    HELLO,
    MAX_REQUEST_BYTES,
    PREPARED_INDEXES,
    PRESSURE,
    PROGRESS,
    PROTOCOL_VERSION,
    READ_VIEWS,
    REDO,
    STORED_TABLES,
    SYNC,
    SYNCED,
    TABLES_LOCKED,
    WELCOME,
    Hello,
    PreparedIndexes,
    encode_frame,
    read_frame,
)
from aurora_mysql.redo.stream_faults import StreamFaults
from aurora_mysql.storage.copies.spilled_records import SpilledRecords

log = logging.getLogger(__name__)

HEARTBEAT_S = 0.1
#: The minimum interval between redo flushes. Each frame costs every reader a loop iteration, and the writer one system
#: call per reader.
FLUSH_INTERVAL_S = 0.002
#: After a SYNC, reads may be waiting for each commit, so redo is flushed without that interval for this long.
PROMPT_FLUSH_S = 0.05
#: A reader's pressure counts for this long, so that a stopped reader doesn't slow the writer.
_PRESSURE_VALID_S = 0.5
#: The topology is refreshed on every n-th heartbeat.
_TOPOLOGY_HEARTBEATS = 5
_HANDSHAKE_S = 5.0
#: The volume keeps redo this long for a reader that was disconnected for a large commit and reports no progress.
_CATCH_UP_S = 1800.0
#: 15 readers and their reconnections.
_MAX_CONNECTIONS = 64
_SYNCED_FRAMES = {is_locked: encode_frame(SYNCED, is_locked) for is_locked in (False, True)}
_TABLES_LOCKED_FRAME = encode_frame(TABLES_LOCKED, None)


@dataclass(slots=True)
class Follower:
    """A connected reader and its last acknowledgement.

    `lag_ms` is None until the reader has measured it. `read_port` accepts offloaded reads (0: none).
    `oldest_view_lsn` is the LSN of its oldest snapshot, or 0 until it has reported one.
    """

    id: str
    writer: asyncio.StreamWriter = field(repr=False)
    visible_lsn: int = 0
    lag_ms: float | None = None
    cpu_percent: float = 0.0
    session_id: str = ""
    last_seen_us: int = 0
    descriptor: int = -1
    read_port: int = 0
    oldest_view_lsn: int = 0


class RedoStreamServer:
    """The redo stream's server. It runs on the event loop.

    Invariants: the ring holds every record from `_first_lsn` to `vdl` that is not pending, and each of `followers` has
    been sent everything from its requested LSN to the last flush.

    Args:
        topology: returns the topology rows that heartbeats carry.
        ring_bytes: recent redo kept for followers that reconnect.
        backlog_bytes: a follower with more unsent redo is disconnected.
        frame_bytes: the redo per frame; a larger record gets a frame of its own.
    """

    def __init__(
        self,
        token: str,
        *,
        epoch: int,
        vdl: int,
        topology: Callable[[], Sequence[Sequence[object]]],
        ring_bytes: int = 64 << 20,
        backlog_bytes: int = 32 << 20,
        frame_bytes: int = 1 << 20,
    ) -> None:
        self._token = token.encode()
        self._topology = topology
        self._limit_ring_bytes, self._backlog_bytes, self._frame_bytes = ring_bytes, backlog_bytes, frame_bytes
        self._server: asyncio.Server | None = None
        self._ring: deque[tuple[int, bytes]] = deque()
        self._ring_bytes = 0
        self._first_lsn = vdl + 1
        self._pending: list[tuple[int, int, bool, bytes]] = []
        self._flush_scheduled = False
        self._flushed_s = self._prompt_until_s = 0.0
        #: The highest pressure that a reader has lately reported, that reader, and when the report expires.
        self._pressure = 0.0, "", 0.0
        self._heartbeat_task: asyncio.Task[None] | None = None
        self._connections: set[asyncio.Task[None]] = set()
        #: For each reader that was disconnected for a large commit, the next LSN that it needs, and until when.
        self._catching_up: dict[str, tuple[int, float]] = {}
        self.epoch = epoch
        self.vdl = vdl
        self.followers: dict[str, Follower] = {}
        #: If True, followers are sent each other's progress.
        self.sends_progress = False
        self.faults = StreamFaults()
        #: Ends the process if another writer has taken over, whose commits this stream would lack.
        self.confirm_role: Callable[[], None] = lambda: None
        #: The sessions that hold a WRITE lock from LOCK TABLES (see replicas/writer_sync.py).
        self.table_lockers: Collection[int] = ()
        #: Returns the LSN of the writer's oldest snapshot, by the writer's id.
        self.get_own_view: Callable[[], Mapping[str, int]] = dict
        #: Returns the body of STORED_TABLES.
        self.list_stored_tables: Callable[[], Sequence[tuple[int, int]]] = list
        self._stored_ids: list[int] = []
        self.list_prepared_indexes: Callable[[], PreparedIndexes] = list
        self._prepared_indexes: PreparedIndexes = []

    async def start(self, host: str = "127.0.0.1", port: int = 0) -> int:
        """Listen and return the port; 0 picks a free one."""
        self._server = await asyncio.start_server(self._accept, host, port)
        self._heartbeat_task = asyncio.create_task(self._heartbeats(), name="redo-heartbeats")
        bound: int = self._server.sockets[0].getsockname()[1]
        return bound

    async def stop(self) -> None:
        """Abort every connection."""
        if self._server is not None:
            self._server.close()
        tasks = [*self._connections, *([self._heartbeat_task] if self._heartbeat_task is not None else [])]
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)

    @cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        """The event loop. Asking asyncio for it takes a system call."""
        return asyncio.get_running_loop()

    def publish(self, last_lsn: int, parts: Sequence[bytes]) -> None:
        """Queue the records of a durable commit, which end at `last_lsn`. Call it in LSN order."""
        if type(parts) is SpilledRecords:
            self._skip_to(last_lsn)
            return
        first = last_lsn - len(parts) + 1
        for lsn, payload in enumerate(parts, start=first):
            self._pending.append((lsn, self.epoch, lsn == last_lsn, payload))
        self.vdl = last_lsn
        if not self._flush_scheduled:
            # Defer the flush, so that commits that became durable together share a frame.
            self._flush_scheduled = True
            loop = self._loop
            now_s = loop.time()
            if (wait_s := self._flushed_s + FLUSH_INTERVAL_S - now_s) > 0 and now_s > self._prompt_until_s:
                loop.call_later(wait_s, self._flush)
            else:
                loop.call_soon(self._flush)

    def _skip_to(self, lsn: int) -> None:
        """Make every reader get the redo up to `lsn` from the volume, at its own speed."""
        self._pending.clear()
        self._ring.clear()
        self._ring_bytes, self._first_lsn, self.vdl = 0, lsn + 1, lsn
        for follower in list(self.followers.values()):
            self._catching_up[follower.id] = follower.visible_lsn + 1, time.monotonic() + _CATCH_UP_S
            self._drop(follower)

    def list_needed_lsns(self, *, is_disk_full: bool) -> list[int]:
        """Return the LSN from which each reader may have to read the volume.

        A disconnected reader may never return, so it doesn't count on a full disk.
        """
        now_s = time.monotonic()
        self._catching_up = {name: entry for name, entry in self._catching_up.items() if now_s < entry[1]}
        connected = [follower.visible_lsn + 1 for follower in self.followers.values()]
        return connected if is_disk_full else connected + [lsn for lsn, _ in self._catching_up.values()]

    def _flush(self) -> None:
        self._flush_scheduled = False
        pending, self._pending = self._pending, []
        if not pending:
            return
        self._flushed_s = self._loop.time()
        if self.table_lockers:
            self._send(_TABLES_LOCKED_FRAME)
        start = size = 0
        for i, record in enumerate(pending):
            if size and size + len(record[3]) > self._frame_bytes:
                self._send_redo(pending[start:i])
                start, size = i, 0
            size += len(record[3])
        self._send_redo(pending[start:])

    def _send_redo(self, records: list[tuple[int, int, bool, bytes]]) -> None:
        data = encode_frame(REDO, [self.vdl, records])
        self._ring.append((records[-1][0], data))
        self._ring_bytes += len(data)
        while self._ring_bytes > self._limit_ring_bytes:
            dropped_lsn, dropped = self._ring.popleft()
            self._ring_bytes -= len(dropped)
            self._first_lsn = dropped_lsn + 1
        self._send(data)

    def _send(self, data: bytes) -> None:
        for follower in list(self.followers.values()):
            if follower.writer.transport.get_write_buffer_size() > self._backlog_bytes:
                log.warning("reader %s is too slow for the stream; it catches up from the volume", follower.id)
                self._drop(follower)
            elif self.faults.should_fail(follower.id):
                self._drop(follower)
            else:
                write_through(follower.writer.transport, follower.descriptor, data)

    def _drop(self, follower: Follower) -> None:
        follower.writer.transport.abort()
        if self.followers.get(follower.id) is follower:
            del self.followers[follower.id]

    def get_pressure(self) -> float:
        """Return the highest backlog of a reader, as a share of its limit."""
        pressure, _, until_s = self._pressure
        return pressure if pressure and time.monotonic() < until_s else 0.0

    def _record_pressure(self, follower: Follower, pressure: float) -> None:
        if follower.id == self._pressure[1] or pressure > self.get_pressure():
            self._pressure = pressure, follower.id, time.monotonic() + _PRESSURE_VALID_S

    def list_oldest_views(self) -> dict[str, int]:
        """Return the LSN of each instance's oldest snapshot."""
        return {**{name: one.oldest_view_lsn for name, one in self.followers.items()}, **self.get_own_view()}

    async def _heartbeats(self) -> None:
        rows: list[list[object]] = []
        for number in itertools.count():
            await asyncio.sleep(HEARTBEAT_S)
            if number % _TOPOLOGY_HEARTBEATS == 0:
                rows = [list(row) for row in self._topology()]
                self._send(encode_frame(READ_VIEWS, self.list_oldest_views()))
                if self.sends_progress:
                    self._send(encode_frame(PROGRESS, {name: one.visible_lsn for name, one in self.followers.items()}))
            self._flush()  # a heartbeat's VDL never runs ahead of the records
            if number % _TOPOLOGY_HEARTBEATS == 0 and self.followers:
                self._send_stored_tables()
            self._send(encode_frame(HEARTBEAT, [self.vdl, self.epoch, time.time_ns() // 1000, rows]))

    def _send_stored_tables(self) -> None:
        tables = self.list_stored_tables()
        ids = [table_id for table_id, _ in tables]
        if ids != self._stored_ids:
            self._stored_ids = ids
            self._send(encode_frame(STORED_TABLES, tables))
        if (prepared := self.list_prepared_indexes()) != self._prepared_indexes:
            self._prepared_indexes = prepared
            self._send(encode_frame(PREPARED_INDEXES, prepared))

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        if len(self._connections) >= _MAX_CONNECTIONS:
            log.warning("too many connections to the redo stream")
            writer.transport.abort()
            return
        self._connections.add(task)
        follower: Follower | None = None
        try:
            async with asyncio.timeout(_HANDSHAKE_S):
                kind, hello = await read_frame(reader, limit_bytes=MAX_REQUEST_BYTES)
            follower = self._welcome(kind, hello, writer)
            while follower is not None:
                kind, body = await read_frame(reader, limit_bytes=MAX_REQUEST_BYTES)
                if kind == SYNC:
                    self._answer_sync(follower)
                elif kind == READ_VIEWS:
                    follower.oldest_view_lsn = int(body)
                elif kind == PRESSURE:
                    self._record_pressure(follower, float(body))
                elif kind == ACK:
                    visible_lsn, lag_ms, cpu_percent = body
                    follower.visible_lsn = int(visible_lsn)
                    follower.lag_ms = None if lag_ms is None else float(lag_ms)
                    follower.cpu_percent = float(cpu_percent)
                    follower.last_seen_us = time.time_ns() // 1000
        except (StorageError, KeyError, TypeError, ValueError) as error:
            log.warning("a peer of the redo stream violated the protocol: %s", error)
        except (OSError, asyncio.IncompleteReadError, TimeoutError, asyncio.CancelledError):
            # Only stop() cancels; a task that ends as cancelled would be reported as an error by the stream library.
            log.debug("a stream connection ended")
        finally:
            self._connections.discard(task)
            if follower is not None and self.followers.get(follower.id) is follower:
                del self.followers[follower.id]
            if task.cancelling():
                writer.transport.abort()
            else:
                writer.close()

    def _answer_sync(self, follower: Follower) -> None:
        """Send every commit that has been acknowledged, and then SYNCED (see replicas/writer_sync.py)."""
        self.confirm_role()
        self._prompt_until_s = self._loop.time() + PROMPT_FLUSH_S
        self._flush()
        if self.faults.should_fail(follower.id):
            self._drop(follower)
        else:
            write_through(follower.writer.transport, follower.descriptor, _SYNCED_FRAMES[bool(self.table_lockers)])

    def _welcome(self, kind: int, hello: Hello, writer: asyncio.StreamWriter) -> Follower | None:
        """Answer a HELLO. Return the new follower, or None if the connection is refused.

        Raises:
            StorageError, KeyError, TypeError, ValueError: not a HELLO, or without the cluster's token.
        """
        if kind != HELLO or not hmac.compare_digest(str(hello["token"]).encode(), self._token):
            raise StorageError("the first frame is not a HELLO with this cluster's token")
        follower = Follower(str(hello["id"]), writer, session_id=str(hello["session_id"]))
        follower.read_port = int(hello.get("read_port", 0))
        if hello["version"] != PROTOCOL_VERSION:
            log.error("reader %s speaks stream version %s, not %d", follower.id, hello["version"], PROTOCOL_VERSION)
            return None
        if self.faults.should_fail(follower.id):
            return None
        from_lsn = int(hello["from_lsn"])
        connected = writer.get_extra_info("socket")
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        follower.descriptor = connected.fileno()
        self._flush()
        missed = [data for last_lsn, data in self._ring if last_lsn >= from_lsn]
        if from_lsn < self._first_lsn or from_lsn > self.vdl + 1 or sum(map(len, missed)) > self._backlog_bytes // 2:
            if follower.id in self._catching_up and from_lsn > self._catching_up[follower.id][0]:
                self._catching_up[follower.id] = from_lsn, time.monotonic() + _CATCH_UP_S
            writer.write(encode_frame(GONE, [self.vdl, self.epoch]))
            return None
        self._send_stored_tables()
        stored = encode_frame(STORED_TABLES, self.list_stored_tables())
        stored += encode_frame(PREPARED_INDEXES, self._prepared_indexes)
        writer.writelines([encode_frame(WELCOME, [self.vdl, self.epoch]), *missed, stored])
        earlier = self.followers.get(follower.id)
        if earlier is not None:
            self._drop(earlier)
        self.followers[follower.id] = follower
        self._catching_up.pop(follower.id, None)
        log.info("reader %s follows from LSN %d", follower.id, from_lsn)
        return follower
