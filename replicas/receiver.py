"""The reader's end of the redo stream, which passes complete commits to the engine in LSN order without gaps."""

from __future__ import annotations

import asyncio
import logging
import socket
import time
import uuid
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Protocol

from aurora_mysql.engine.engine import Engine
from aurora_mysql.errors import AuroraError, QuorumLostError, StorageError
from aurora_mysql.redo.codec import CommitAssembler, is_large_record
from aurora_mysql.redo.frame_protocol import FrameProtocol
from aurora_mysql.redo.frames import (
    ACK,
    GONE,
    HEARTBEAT,
    HELLO,
    MAX_LAG_MS,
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
    encode_frame,
)
from aurora_mysql.redo.record import Commit
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.storage.remote.methods import RecordFields
from replicas.lag import LagMeter
from replicas.prepared_indexes import apply_prepared_indexes, set_prepared_indexes
from replicas.topology import TopologyRow
from replicas.writer_sync import WriterSync

log = logging.getLogger(__name__)

_BATCH_COMMITS = 500
_BATCH_BYTES = 16 << 20
_IDLE_TIMEOUT_S = 2.0
_HANDSHAKE_TIMEOUT_S = 5.0
_FIRST_WAIT_S, _MAX_WAIT_S = 0.02, 0.5
_LOG_INTERVAL_S = 10.0
_SYNC_FRAME = encode_frame(SYNC, None)


class ReadableVolume(Protocol):
    """The part of `VolumeReader` that the receiver needs."""

    def first_lsn(self) -> int: ...

    def read(self, from_lsn: int, to_lsn: int) -> Iterator[Record]: ...


class RedoUnavailableError(StorageError):
    """The log does not continue from this instance's state, so the instance must be rebuilt from a checkpoint."""


class Receiver:
    """Receives redo from the writer given to :meth:`follow`.

    Invariant: `engine.visible_lsn` only advances to the end of a commit whose predecessors are all visible.

    Args:
        on_lost: called on the event loop, with the reason, when the receiver gives up because the redo it needs was
            deleted or this instance has diverged from the cluster.
    """

    def __init__(
        self,
        engine: Engine,
        volume: ReadableVolume,
        *,
        token: str,
        lag: LagMeter,
        cpu_percent: Callable[[], float],
        on_lost: Callable[[str], None] | None = None,
    ) -> None:
        self._engine = engine
        self._volume = volume
        self._token = token
        #: The port on which this instance serves offloaded reads, or 0.
        self.read_port = 0
        self._cpu_percent = cpu_percent
        self._on_lost = on_lost
        self._port = 0
        self._epoch = 0
        self._task: asyncio.Task[None] | None = None
        self._ingesting: asyncio.Task[None] | None = None
        self._last_logged = ""
        self.lag = lag
        self.session_id = str(uuid.uuid4())
        self.topology: Sequence[TopologyRow] = ()
        #: Each reader's LSN, as last reported by the writer of a multi-machine cluster.
        self.progress: Mapping[str, int] = {}
        #: The LSN of each instance's oldest snapshot, as last reported by the writer.
        self.oldest_views: Mapping[str, int] = {}
        self.connected = False
        #: True once a writer has said which tables its row store has.
        self.knows_stored_tables = False
        self.sync = WriterSync()
        #: The VDL in the first handshake with a writer, or None until then.
        self.first_writer_vdl: int | None = None

    @property
    def target(self) -> tuple[int, int]:
        """The port and epoch of the followed writer. The port is 0 if there is none."""
        return self._port, self._epoch

    def follow(self, port: int, epoch: int) -> None:
        """Follow the writer of `epoch` at this loopback port; 0 waits for the next one."""
        if (port, epoch) == (self._port, self._epoch) and self._task is not None and not self._task.done():
            return
        self._port, self._epoch = port, epoch
        if self._task is not None:
            self._task.cancel()
        self._task = asyncio.create_task(self._run(port, epoch), name="receiver") if port else None

    async def stop(self) -> None:
        """Stop following, and wait for any ingestion in progress to finish."""
        task, self._task, self._port = self._task, None, 0
        if task is not None:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
        await self._wait_for_ingestion()

    async def catch_up(self, to_lsn: int) -> None:
        """Bring the engine up to the VDL `to_lsn` by reading the storage copies directly.

        Raises:
            RedoUnavailableError: if the log begins after the record that this engine needs.
            StorageError: if a record can't be read (too few copies, or damage).
        """
        await self._wait_for_ingestion()
        # A task reports the progress, because a single large commit may take longer than the interval.
        reporting = asyncio.create_task(self._log_replay(self._engine.visible_lsn, to_lsn), name="log-replay")
        try:
            await self._replay(to_lsn)
        finally:
            reporting.cancel()

    async def _log_replay(self, from_lsn: int, to_lsn: int) -> None:
        while from_lsn < to_lsn:
            await asyncio.sleep(_LOG_INTERVAL_S)
            lsn = self._engine.visible_lsn
            log.info("replaying redo: %d%% (LSN %d of %d)", 100 * (lsn - from_lsn) // (to_lsn - from_lsn), lsn, to_lsn)

    async def _replay(self, to_lsn: int) -> None:
        assembler = CommitAssembler(self._engine.directory)
        next_lsn = self._engine.visible_lsn + 1
        records = self._read_records(next_lsn, to_lsn)
        while next_lsn <= to_lsn:
            commits, last_lsn = await asyncio.to_thread(self._read, assembler, records, next_lsn)
            if last_lsn < next_lsn:
                first_lsn = await asyncio.to_thread(self._volume.first_lsn)
                if first_lsn > next_lsn:
                    raise RedoUnavailableError(f"the log begins at {first_lsn}, record {next_lsn} is needed")
                raise StorageError(f"the volume has no record {next_lsn} (its VDL is {to_lsn})")
            if commits:
                await self._ingest(commits, to_lsn)
            next_lsn = last_lsn + 1
        if assembler.partial:
            raise StorageError(f"record {to_lsn} is a VDL but does not end a commit")

    def _read_records(self, from_lsn: int, to_lsn: int) -> Iterator[Record]:
        """Yield the records. A new read scans its segment again, so one begins only if the copies may have changed."""
        began_lsn = None
        while from_lsn <= to_lsn and from_lsn != began_lsn:
            began_lsn = from_lsn
            for record in self._volume.read(from_lsn, to_lsn):
                from_lsn = record.lsn + 1
                yield record

    def _read(self, assembler: CommitAssembler, records: Iterator[Record], from_lsn: int) -> tuple[list[Commit], int]:
        """Return a bounded batch of commits starting at `from_lsn`, and the last LSN read."""
        commits: list[Commit] = []
        last_lsn, size = from_lsn - 1, 0
        for record in records:
            if record.lsn != last_lsn + 1:
                if record.lsn > from_lsn and last_lsn < from_lsn:
                    break  # the log begins later, which the caller detects
                raise StorageError(f"the volume skips from record {last_lsn} to {record.lsn}")
            last_lsn = record.lsn
            size += len(record.payload)
            commit = assembler.feed(record)
            if commit is not None:
                commits.append(commit)
                size += commit.size_bytes
            if len(commits) >= _BATCH_COMMITS or size >= _BATCH_BYTES:
                break
        return commits, last_lsn

    async def _ingest(self, commits: Sequence[Commit], vdl: int) -> None:
        """Ingest commits, shielded from cancellation: an unfinished schema change would otherwise be applied twice."""
        if self._engine.try_ingest(commits, vdl):
            return
        self._ingesting = asyncio.create_task(self._engine.ingest(commits, vdl), name="ingest")
        await asyncio.shield(self._ingesting)

    async def _wait_for_ingestion(self) -> None:
        """Wait for an ingestion whose caller was cancelled."""
        task = self._ingesting
        if task is None:
            return
        if not task.done():
            await asyncio.wait({task})
        self._ingesting = None
        error = task.exception()
        if error is not None:
            log.debug("an earlier ingestion failed: %s", error)

    async def _run(self, port: int, epoch: int) -> None:
        wait_s = _FIRST_WAIT_S
        while True:
            begun_s = time.monotonic()
            try:
                await self._wait_for_ingestion()
                await self._stream(port, epoch)
                wait_s = _FIRST_WAIT_S  # the writer is reachable, and more redo may be waiting
            except (OSError, asyncio.IncompleteReadError, TimeoutError) as error:
                self._log_once(logging.INFO, f"the redo stream ended: {type(error).__name__}")
            except RedoUnavailableError as error:
                log.warning("this instance can't follow any further: %s", error)
                if self._on_lost is not None:
                    self._on_lost(str(error))
                return
            except QuorumLostError as error:
                # After a network partition, the writer may become reachable shortly before the copies.
                self._log_once(logging.WARNING, f"waiting for the volume: {error}")
            except (AuroraError, KeyError, TypeError, ValueError) as error:
                self._log_once(logging.ERROR, f"following the writer failed: {error}")
            finally:
                self.connected = False
                self.sync.disconnect()
            wait_s = _FIRST_WAIT_S if time.monotonic() - begun_s > 5 else min(wait_s * 2, _MAX_WAIT_S)
            await asyncio.sleep(wait_s)

    def _log_once(self, level: int, text: str) -> None:
        """Log `text` unless it repeats the last message since the stream was connected."""
        if text != self._last_logged:
            self._last_logged = text
            log.log(level, "%s", text)

    async def _stream(self, port: int, epoch: int) -> None:
        """Run one connection. Return after a catch-up from the volume; any other end raises an exception."""
        engine = self._engine
        transport, link = await asyncio.get_running_loop().create_connection(FrameProtocol, "127.0.0.1", port)
        try:
            transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            next_lsn = engine.visible_lsn + 1
            hello = {
                "token": self._token,
                "version": PROTOCOL_VERSION,
                "id": engine.instance_id,
                "session_id": self.session_id,
                "from_lsn": next_lsn,
                "read_port": self.read_port,
            }
            sent_s = time.monotonic()
            transport.write(encode_frame(HELLO, hello))
            kind, body = await link.read(_HANDSHAKE_TIMEOUT_S)
            if kind not in (WELCOME, GONE):
                raise StorageError("the redo stream did not begin with a welcome")
            vdl, writer_epoch = body
            if writer_epoch < epoch:
                raise StorageError(f"the writer at port {port} is of epoch {writer_epoch}, not {epoch}")
            if self.first_writer_vdl is None:
                self.first_writer_vdl = vdl
            if kind == GONE:
                if vdl < engine.visible_lsn:
                    raise RedoUnavailableError(f"LSN {engine.visible_lsn} is beyond the writer's VDL {vdl}")
                await self.catch_up(vdl)
                return
            self.connected, self._last_logged = True, ""
            self.sync.connect(lambda: transport.write(_SYNC_FRAME), time.monotonic() - sent_s)
            redo = StreamedRedo(next_lsn, engine.directory)

            def handle_frame(kind: int, body: Any) -> Coroutine[object, object, None] | None:
                if kind == REDO:
                    vdl, records = body
                    if redo.should_use_thread(records):
                        return self._decode_in_thread(redo, records, vdl)
                    commits = redo.assemble(records)
                    if not commits:
                        return None
                    if not engine.try_ingest(commits, vdl):
                        return self._ingest_later(commits, vdl)
                    self._record_lag(commits, vdl)
                elif kind == SYNCED:
                    self.sync.handle_answer(has_locked_tables=bool(body))
                elif kind == TABLES_LOCKED:
                    self.sync.handle_locked_tables()
                    engine.native.recheck_reads()
                elif kind == HEARTBEAT:
                    vdl, _, sent_us, self.topology = body
                    self.knows_stored_tables = True  # an older writer names none
                    now_us = time.time_ns() // 1000
                    self.lag.heartbeat(vdl, sent_us, now_us, engine.visible_lsn)
                    self._acknowledge(transport, self.lag.lag_ms(now_us))
                    if engine.announced_indexes:  # their table may have been loaded since
                        apply_prepared_indexes(engine)
                elif kind == READ_VIEWS:
                    self.oldest_views = body
                elif kind == STORED_TABLES:
                    self.knows_stored_tables = True
                    engine.row_store.warming.follow(body)
                elif kind == PREPARED_INDEXES:
                    set_prepared_indexes(engine, body)
                elif kind == PROGRESS:
                    self.progress = body
                return None

            await link.serve(handle_frame, _IDLE_TIMEOUT_S)
        finally:
            transport.abort()

    def _acknowledge(self, transport: asyncio.WriteTransport, lag_ms: float | None) -> None:
        engine = self._engine
        if lag_ms is not None:
            engine.native.core.set_recent_until(time.monotonic() + (MAX_LAG_MS - lag_ms) / 1000)
        transport.write(
            encode_frame(ACK, [engine.visible_lsn, lag_ms, self._cpu_percent()])
            + encode_frame(READ_VIEWS, engine.oldest_view_lsn)
            + encode_frame(PRESSURE, engine.backpressure.get_pressure())
        )

    async def _decode_in_thread(self, redo: StreamedRedo, records: Sequence[RecordFields], vdl: int) -> None:
        commits = await asyncio.to_thread(redo.assemble, records)
        if commits:
            await self._ingest_later(commits, vdl)

    async def _ingest_later(self, commits: Sequence[Commit], vdl: int) -> None:
        await self._ingest(commits, vdl)
        self._record_lag(commits, vdl)

    def _record_lag(self, commits: Sequence[Commit], vdl: int) -> None:
        """Record the lag of `commits`, which have just become visible."""
        now_us = time.time_ns() // 1000
        self.lag.vdl = max(self.lag.vdl, vdl)
        for commit in commits:
            self.lag.record_visible(commit.commit_time_us, now_us)


class StreamedRedo:
    """Assembles commits from one connection's records, which must be consecutive from `next_lsn`."""

    def __init__(self, next_lsn: int, directory: Path) -> None:
        self._next_lsn = next_lsn
        self._assembler = CommitAssembler(directory)

    def should_use_thread(self, records: Sequence[RecordFields]) -> bool:
        """Return True if :meth:`assemble` should run in a worker thread."""
        return self._assembler.partial or any([is_large_record(record[3]) for record in records])

    def assemble(self, records: Sequence[RecordFields]) -> list[Commit]:
        """Add `records` and return the commits that they complete.

        Raises:
            StorageError: if a record is missing or damaged.
        """
        commits: list[Commit] = []
        for lsn, epoch, cpl, payload in records:
            if lsn < self._next_lsn:
                continue  # the first frame from the writer's ring buffer may start before the requested LSN
            if lsn != self._next_lsn:
                raise StorageError(f"the redo stream skips from record {self._next_lsn - 1} to {lsn}")
            self._next_lsn += 1
            commit = self._assembler.feed(Record(lsn, epoch, cpl, payload))
            if commit is not None:
                commits.append(commit)
        return commits
