"""A secondary's connections to the leading instance of the region that it follows."""

from __future__ import annotations

import asyncio
import json
import socket
import time
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from aurora_mysql.errors import StorageError
from aurora_mysql.redo.frames import ACK, HEARTBEAT, REDO, WELCOME, encode_frame, read_frame
from aurora_mysql.regions.appender import CommitCollector, LogAppender
from aurora_mysql.regions.protocol import ANSWER, TUNNEL_TARGET, Answer, FrameSocket, RegionRequest
from aurora_mysql.regions.seed import receive_seed
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.volume.volume import Volume

#: A frame can have 4 MiB, and an answer may need the sender's bucket.
_FRAME_TIMEOUT_S, _SEED_TIMEOUT_S = 60.0, 300.0
#: Heartbeats are closer than this, so the lag grows only after a longer silence.
_SILENCE_US = 500_000
_ACK_INTERVAL_S = 0.05


@dataclass(frozen=True, slots=True)
class Source:
    """The machine of another region's leader, and the local gateway's port that leads there."""

    region: str
    machine: str
    link_port: int


class DurableLag:
    """Measures how long after a commit the secondary's quorum has synced it. Times are Unix microseconds."""

    def __init__(self) -> None:
        self._offset_us = 0
        self._lag_us = 0

    def set_clock(self, sent_us: int, source_us: int, received_us: int) -> None:
        """Compare the clocks with one answer. The error is at most half of the round trip."""
        self._offset_us = source_us - (sent_us + received_us) // 2

    def record(self, complete_us: int, now_us: int) -> None:
        self._lag_us = max(now_us + self._offset_us - complete_us, 0)

    def find_lag_ms(self, complete_us: int, now_us: int) -> float:
        age_us = now_us + self._offset_us - complete_us
        return round((age_us if age_us > self._lag_us + _SILENCE_US else self._lag_us) / 1000, 3)


class Upstream:
    """Makes one request at a time of each kind. Methods raise OSError, EOFError or StorageError.

    Attributes:
        is_streaming: the source has accepted this region's history, and sends its redo.
    """

    def __init__(self, token: str, volume: Volume, appender: LogAppender, directory: Path) -> None:
        self._token, self._volume, self._appender, self._directory = token, volume, appender, directory
        self.lag = DurableLag()
        self.is_streaming = False
        self._acknowledged: asyncio.StreamWriter | None = None
        self._ack_due_s = 0.0
        appender.on_durable = self._handle_durable

    async def follow(self, source: Source, request: RegionRequest) -> Answer:
        """Append the source's redo until the connection ends. Return its answer if it has no redo to send."""
        async with self._ask(source, request) as (answer, reader, writer):
            if answer["verdict"] != "ok":
                return answer
            self.is_streaming = True
            try:
                return await self._receive_redo(reader, writer)
            finally:
                self.is_streaming, self._acknowledged = False, None

    async def fetch_clock(self, source: Source, request: RegionRequest) -> Answer:
        async with self._ask(source, request) as (answer, _, _):
            return answer

    async def fetch_seed(
        self, source: Source, request: RegionRequest, store: CheckpointStore, on_progress: Callable[[int], None]
    ) -> tuple[Checkpoint, int]:
        """Return the result of :func:`receive_seed`."""

        def receive(link: FrameSocket) -> tuple[Checkpoint, int]:
            link.socket.settimeout(_SEED_TIMEOUT_S)
            link.socket.connect(("127.0.0.1", source.link_port))
            link.socket.sendall(self._encode_header(source, request))
            if (answer := _check_answer(*link.receive()))["verdict"] != "ok":
                raise StorageError(answer["reason"])
            return receive_seed(link, store, on_progress)

        with socket.socket() as connection:
            try:
                return await asyncio.to_thread(receive, FrameSocket(connection))
            finally:
                with suppress(OSError):  # it may never have connected
                    connection.shutdown(socket.SHUT_RDWR)  # this ends the thread after a cancellation

    def _encode_header(self, source: Source, request: RegionRequest) -> bytes:
        header = {"token": self._token, "machine": source.machine, "to": TUNNEL_TARGET, "region_request": request}
        return json.dumps({**header, "packed": request["wants"] == "redo"}).encode() + b"\n"

    @asynccontextmanager
    async def _ask(
        self, source: Source, request: RegionRequest
    ) -> AsyncIterator[tuple[Answer, asyncio.StreamReader, asyncio.StreamWriter]]:
        reader, writer = await asyncio.open_connection("127.0.0.1", source.link_port, limit=1 << 20)
        try:
            writer.write(self._encode_header(source, request))
            async with asyncio.timeout(_FRAME_TIMEOUT_S):
                answer = _check_answer(*await read_frame(reader))
                # The tunnel is open only now, so a second exchange measures the plain round trip.
                sent_us = time.time_ns() // 1000
                writer.write(encode_frame(ANSWER, None))
                source_us = _check_answer(*await read_frame(reader))["time_us"]
            self.lag.set_clock(sent_us, source_us, time.time_ns() // 1000)
            yield answer, reader, writer
        finally:
            writer.transport.abort()

    async def _receive_redo(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> Answer:
        appender = self._appender
        collector = CommitCollector(self._directory, appender.last_lsn + 1)
        while True:
            async with asyncio.timeout(_FRAME_TIMEOUT_S):
                kind, body = await read_frame(reader)
            if kind == REDO:
                if not self._volume.has_free_space:
                    raise StorageError("this region's disk is full")
                records = body[1]
                is_large = collector.has_partial_commit or not records[-1][2]
                commits = await asyncio.to_thread(collector.feed, records) if is_large else collector.feed(records)
                await appender.append(commits)
            elif kind == HEARTBEAT and body[0] <= appender.last_lsn:
                appender.note_complete(body[2])
            elif kind == WELCOME:  # the source reads acknowledgements only from now on
                self._acknowledged = writer
            elif kind == ANSWER:
                return _check_answer(kind, body)

    def _handle_durable(self) -> None:
        self.lag.record(self._appender.complete_us, time.time_ns() // 1000)
        writer, now_s, vdl = self._acknowledged, time.monotonic(), self._volume.vdl
        is_due = now_s >= self._ack_due_s or vdl == self._appender.last_lsn
        if writer is not None and is_due and not writer.transport.get_write_buffer_size():
            self._ack_due_s = now_s + _ACK_INTERVAL_S
            writer.write(encode_frame(ACK, [vdl, None, 0.0]))


def _check_answer(kind: int, body: Answer) -> Answer:
    if kind != ANSWER:
        raise StorageError(f"another region has answered with a frame of the type {kind}")
    return body
