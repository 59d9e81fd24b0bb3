"""The reader's end of the redo stream, which passes complete commits to the engine in LSN order without gaps.

A thread of the core installs most commits and answers heartbeats. This module connects, catches up from the volume, and
ingests the commits that the core leaves to Python.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, NoReturn

from aurora_mysql.core._native import LagMeter, RedoReceiver
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.throttle import MIN_PRESSURE
from aurora_mysql.errors import AuroraError, QuorumLostError, StorageError
from aurora_mysql.redo.codec import CommitAssembler, is_large_record
from aurora_mysql.redo.frames import (
    GONE,
    HEARTBEAT,
    HELLO,
    HISTORY,
    PREPARED_INDEXES,
    PRESSURE,
    PROGRESS,
    PROTOCOL_VERSION,
    READ_VIEWS,
    REDO,
    SYNC,
    SYNCED,
    TABLES_LOCKED,
    WELCOME,
    Hello,
    decode_frame_body,
    encode_frame,
)
from aurora_mysql.redo.record import Commit
from aurora_mysql.storage.copies.format import decode_history
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.storage.remote.methods import RecordFields
from aurora_mysql.util.lsn import Lsn
from replicas.history import HistoryProof, ReadableVolume, RedoUnavailableError
from replicas.prepared_indexes import apply_prepared_indexes, set_prepared_indexes
from replicas.replay import install_batch, read_batch
from replicas.stream_link import StreamLink
from replicas.topology import TopologyRow
from replicas.writer_sync import WriterSync

log = logging.getLogger(__name__)

_IDLE_TIMEOUT_S = 2.0
_FIRST_WAIT_S, _MAX_WAIT_S = 0.02, 0.5
_LOG_INTERVAL_S = 10.0
_SYNC_FRAME = encode_frame(SYNC, None)


class Receiver:
    """Receives redo from the writer given to :meth:`follow`.

    Invariant: `engine.visible_lsn` only advances to the end of a commit whose predecessors are all visible, and which
    continues the history of the visible ones (history.py).

    Args:
        on_lost: called on the event loop, with the error, when the receiver gives up because the redo it needs was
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
        on_lost: Callable[[RedoUnavailableError], None] | None = None,
    ) -> None:
        self._engine = engine
        self._volume = volume
        self._proof = HistoryProof(engine.directory, volume)
        self._token = token
        #: The port on which this instance serves offloaded reads, or 0.
        self.read_port = 0
        self._cpu_percent = cpu_percent
        self._on_lost = on_lost
        self._port = 0
        self._epoch = 0
        self._task: asyncio.Task[None] | None = None
        self._ingesting: asyncio.Task[None] | None = None
        self._link: StreamLink | None = None
        #: The last body of each type of frame that describes the cluster.
        self._status: dict[int, bytes] = {}
        self._last_logged = ""
        self.lag = lag
        self.session_id = str(uuid.uuid4())
        self.connected = False
        self.sync = WriterSync()
        #: The VDL in the first handshake with a writer, or None until then.
        self.first_writer_vdl: Lsn | None = None

    @property
    def target(self) -> tuple[int, int]:
        """The port and epoch of the followed writer. The port is 0 if there is none."""
        return self._port, self._epoch

    @property
    def has_proof(self) -> bool:
        """True once :meth:`prove_history` has succeeded."""
        return self._proof.history is not None

    @property
    def topology(self) -> Sequence[TopologyRow]:
        heartbeat = self._read_status(HEARTBEAT)
        return () if heartbeat is None else heartbeat[3]

    @property
    def progress(self) -> Mapping[str, Lsn]:
        """Each reader's LSN, as last reported by the writer of a multi-machine cluster."""
        return self._read_status(PROGRESS) or {}

    @property
    def oldest_views(self) -> Mapping[str, Lsn]:
        """The LSN of each instance's oldest snapshot, as last reported by the writer."""
        return self._read_status(READ_VIEWS) or {}

    def _read_status(self, kind: int) -> Any:
        if self._link is not None:
            self._status |= self._link.native.take_status()
        return decode_frame_body(self._status[kind]) if kind in self._status else None

    def follow(self, port: int, epoch: int) -> None:
        """Follow the writer of `epoch` at this loopback port; 0 waits for the next one."""
        if (port, epoch) == (self._port, self._epoch) and self._task is not None and not self._task.done():
            return
        self._port, self._epoch = port, epoch
        if self._task is not None:
            self._task.cancel()
        self._disconnect()
        self._task = asyncio.create_task(self._run(port, epoch), name="receiver") if port else None

    async def stop(self) -> None:
        """Stop following, and wait for any ingestion in progress to finish."""
        task, self._task, self._port = self._task, None, 0
        self._disconnect()
        if task is not None:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)
        await self._wait_for_ingestion()

    async def prove_history(self, history: EpochHistory | None = None) -> None:
        """Prove that the volume has the engine's commits. With its current `history`, that usually needs no read.

        Raises:
            RedoUnavailableError: it lacks them, and `on_lost` was called. StorageError: it can't be read now.
        """
        await self._wait_for_ingestion()
        lsn, time_us = self._get_position()
        if history is None or not self._try_adopt(history, lsn):
            with self._reporting_loss():
                await asyncio.to_thread(lambda: self._proof.prove(self._volume.open_view(), lsn, time_us))

    def _get_position(self) -> tuple[Lsn, int]:
        """Return the LSN and the time of one commit, although the core may install the next at any moment."""
        return self._engine.visible_lsn, self._engine.collector.commit_time_us

    def _try_adopt(self, history: EpochHistory, lsn: Lsn) -> bool:
        if is_adopted := self._proof.try_adopt(history, lsn):
            asyncio.get_running_loop().run_in_executor(None, self._proof.save)  # a failover must not wait for a sync
        return is_adopted

    @contextmanager
    def _reporting_loss(self) -> Iterator[None]:
        try:
            yield
        except RedoUnavailableError as error:
            log.warning("this instance can't follow any further: %s", error)
            if self._on_lost is not None:
                self._on_lost(error)
            raise

    async def catch_up(self, to_lsn: Lsn) -> None:
        """Bring the engine up to the VDL `to_lsn` by reading the storage copies directly.

        Raises:
            RedoUnavailableError: if the log doesn't continue this engine's commits. `on_lost` was called.
            StorageError: if a record can't be read (too few copies, or damage).
        """
        await self._wait_for_ingestion()
        # A task reports the progress, because a single large commit may take longer than the interval.
        reporting = asyncio.create_task(self._log_replay(self._engine.visible_lsn, to_lsn), name="log-replay")
        try:
            with self._reporting_loss():
                await self._replay(to_lsn)
        finally:
            reporting.cancel()

    async def _log_replay(self, from_lsn: Lsn, to_lsn: Lsn) -> None:
        while from_lsn < to_lsn:
            await asyncio.sleep(_LOG_INTERVAL_S)
            lsn = self._engine.visible_lsn
            log.info("replaying redo: %d%% (LSN %d of %d)", 100 * (lsn - from_lsn) // (to_lsn - from_lsn), lsn, to_lsn)

    async def _replay(self, to_lsn: Lsn) -> None:
        assembler = CommitAssembler(self._engine.directory)
        lsn, time_us = self._get_position()
        next_lsn, records = lsn + 1, self._read_records(lsn, time_us, to_lsn)
        while next_lsn <= to_lsn:
            batch, last_lsn = await asyncio.to_thread(read_batch, assembler, records, next_lsn)
            if last_lsn < next_lsn:
                first_lsn = await asyncio.to_thread(self._volume.first_lsn)
                if first_lsn > next_lsn:
                    raise RedoUnavailableError(f"the log begins at {first_lsn}, record {next_lsn} is needed")
                raise StorageError(f"the volume has no record {next_lsn} (its VDL is {to_lsn})")
            await install_batch(self._engine, batch, lambda commits: self._ingest(commits, to_lsn))
            next_lsn = last_lsn + 1
        if assembler.partial:
            raise StorageError(f"record {to_lsn} is a VDL but does not end a commit")

    def _read_records(self, after_lsn: Lsn, time_us: int, to_lsn: Lsn) -> Iterator[Record]:
        """Yield the records after the commit at `after_lsn`, which has `time_us`.

        A new read scans its segment again, so one begins only if the copies may have changed.
        """
        from_lsn, began_lsn = after_lsn + 1, None
        while from_lsn <= to_lsn and from_lsn != began_lsn:
            view = self._volume.open_view()
            if began_lsn is None:
                self._proof.prove(view, after_lsn, time_us)
            elif not self._proof.try_adopt(view.history, from_lsn - 1):
                raise StorageError("the volume's history has changed during the replay")
            began_lsn = from_lsn
            for record in view.read(from_lsn, to_lsn):
                from_lsn = record.lsn + 1
                yield record

    async def _ingest(self, commits: Sequence[Commit], vdl: Lsn) -> None:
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
                if not self.has_proof:
                    await self.prove_history()
                await self._stream(port, epoch)
                wait_s = _FIRST_WAIT_S  # the writer is reachable, and more redo may be waiting
            except OSError as error:
                self._log_once(logging.INFO, f"the redo stream ended: {type(error).__name__}")
            except RedoUnavailableError:
                return  # it has been reported
            except QuorumLostError as error:
                # After a network partition, the writer may become reachable shortly before the copies.
                self._log_once(logging.WARNING, f"waiting for the volume: {error}")
            except (AuroraError, KeyError, TypeError, ValueError) as error:
                self._log_once(logging.ERROR, f"following the writer failed: {error}")
            wait_s = _FIRST_WAIT_S if time.monotonic() - begun_s > 5 else min(wait_s * 2, _MAX_WAIT_S)
            await asyncio.sleep(wait_s)

    def _log_once(self, level: int, text: str) -> None:
        """Log `text` unless it repeats the last message since the stream was connected."""
        if text != self._last_logged:
            self._last_logged = text
            log.log(level, "%s", text)

    def _disconnect(self) -> None:
        """End the connection, if there is one. The core installs no more of its records after this."""
        if self._link is not None:
            self._link.close()
            self._status |= self._link.native.take_status()
        self._link = None
        self.connected = False
        self.sync.disconnect()

    async def _stream(self, port: int, epoch: int) -> None:
        """Run one connection. Return after a catch-up from the volume; any other end raises an exception."""
        from_lsn = self._engine.visible_lsn + 1
        link = self._link = await self._connect(port, from_lsn)
        try:
            sent_s = time.monotonic()
            kind, body = await link.read()
            if kind not in (WELCOME, GONE):
                raise StorageError("the redo stream did not begin with a welcome")
            vdl, writer_epoch = body
            if writer_epoch < epoch:
                raise StorageError(f"the writer at port {port} is of epoch {writer_epoch}, not {epoch}")
            if kind == WELCOME:
                self._note_writer_vdl(vdl)
                self.connected = True
                self._last_logged = ""
                self.sync.connect(lambda: link.native.send(_SYNC_FRAME), time.monotonic() - sent_s)
                await self._handle_frames(link, from_lsn - 1)
        finally:
            if self._link is link:
                self._disconnect()
        await self.prove_history()
        if vdl < self._engine.visible_lsn:
            raise StorageError(f"the volume has LSN {self._engine.visible_lsn}, but the writer's VDL is {vdl}")
        self._note_writer_vdl(vdl)
        await self.catch_up(vdl)

    def _note_writer_vdl(self, vdl: Lsn) -> None:
        if self.first_writer_vdl is None:
            self.first_writer_vdl = vdl

    async def _connect(self, port: int, from_lsn: Lsn) -> StreamLink:
        """Connect to the writer and send HELLO."""
        engine, history = self._engine, self._proof.history
        assert history is not None
        with socket.socket() as connection:
            connection.setblocking(False)
            await asyncio.get_running_loop().sock_connect(connection, ("127.0.0.1", port))
            hello: Hello = {
                "token": self._token,
                "version": PROTOCOL_VERSION,
                "id": engine.instance_id,
                "session_id": self.session_id,
                "from_lsn": from_lsn,
                "last_term": history.find_term(from_lsn - 1),
                "base_epoch": history.base_epoch,
                "read_port": self.read_port,
            }
            native = RedoReceiver(engine.native.core, self.lag, connection, from_lsn, _IDLE_TIMEOUT_S)
        native.send(encode_frame(HELLO, hello))
        return StreamLink(native)

    async def _handle_frames(self, link: StreamLink, proved_lsn: Lsn) -> NoReturn:
        engine = self._engine
        assembler = CommitAssembler(engine.directory)
        self._report(link)
        while True:
            kind, body = await link.read()
            if kind == REDO:
                await self._ingest_records(assembler, *body)
            elif kind == HISTORY:
                self._try_adopt(decode_history(body), proved_lsn)
            elif kind == SYNCED:
                self.sync.handle_answer(has_locked_tables=bool(body))
            elif kind == TABLES_LOCKED:
                self.sync.handle_locked_tables()
                engine.native.recheck_reads()
            elif kind == HEARTBEAT:
                engine.collector.drain()  # brings the backlog up to date, and saves the timer's wake-up
                self._report(link)
                if engine.announced_indexes:  # their table may have been loaded since
                    apply_prepared_indexes(engine)
            elif kind == PREPARED_INDEXES:
                set_prepared_indexes(engine, body)
                self._report(link)

    def _report(self, link: StreamLink) -> None:
        """Send the writer this reader's backlog, and tell the core's thread what only Python knows."""
        # Only this report can slow down a writer whose large commits arrive faster than this reader applies them.
        pressure = max(self._engine.backpressure.get_pressure(), self._engine.apply_queue.backlog.total_pressure)
        wants_heartbeat = pressure > MIN_PRESSURE or bool(self._engine.announced_indexes)
        link.native.report(self._cpu_percent(), wants_heartbeat)
        link.native.send(encode_frame(PRESSURE, pressure))

    async def _ingest_records(self, assembler: CommitAssembler, vdl: Lsn, records: Sequence[RecordFields]) -> None:
        """Ingest the commits that `records` complete. The core has checked that no record is missing."""

        def assemble() -> list[Commit]:
            return [commit for fields in records if (commit := assembler.feed(Record(*fields))) is not None]

        is_large = assembler.partial or any([is_large_record(record[3]) for record in records])
        commits = await asyncio.to_thread(assemble) if is_large else assemble()
        if commits:
            await self._ingest(commits, vdl)
        now_us = time.time_ns() // 1000
        for commit in commits:
            self.lag.record_visible(commit.commit_time_us, now_us)
