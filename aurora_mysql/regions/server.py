"""The leading instance's service for the other regions: its redo, seeds and its clock record.

A thread reads what a secondary lacks from the volume and the archive. The connection then joins the readers' stream,
whose sender never waits for it.
"""

from __future__ import annotations

import asyncio
import hmac
import json
import logging
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import Protocol

from aurora_mysql.backup.history import BackupHistory
from aurora_mysql.errors import AuroraError, StorageError
from aurora_mysql.network.region_map import PrimaryTerm
from aurora_mysql.redo.frames import MAX_REQUEST_BYTES, REDO
from aurora_mysql.redo.header import find_commit_time, find_first_lsn
from aurora_mysql.redo.stream import RedoStreamServer
from aurora_mysql.regions.protocol import ANSWER, Answer, FrameSocket, RegionRequest, Verdict
from aurora_mysql.regions.redo_holds import RedoHolds
from aurora_mysql.regions.seed import send_seed
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.storage.volume.volume import Volume
from aurora_mysql.util.gil import yield_gil
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.threads import start_thread

log = logging.getLogger(__name__)

#: Ten secondaries with two requests each, and some that have been abandoned.
_MAX_CONNECTIONS = 32
_REQUEST_TIMEOUT_S, _SEND_TIMEOUT_S = 10.0, 300.0
#: A secondary that still reads after this long makes progress. One that only reconnects doesn't.
_PROGRESS_S = 60.0
_FRAME_BYTES, _RECORDS_PER_YIELD = 1 << 20, 64


class Leader(Protocol):
    """The instance that has the volume open."""

    def confirm_term(self) -> tuple[PrimaryTerm, bool]:
        """Return the log's term and whether this instance writes, or exit if it was replaced. It runs on the loop."""

    def open_history(self) -> BackupHistory:
        """Return the cluster's history up to the present VDL. Any thread may call it."""


class RegionServer:
    """Listens on a loopback port, to which the gateway passes the other regions' tunnels."""

    def __init__(self, token: str, leader: Leader, volume: Volume, stream: RedoStreamServer) -> None:
        self._token, self._leader, self._volume, self._stream = token.encode(), leader, volume, stream
        self._loop = asyncio.get_running_loop()
        self._holds = RedoHolds()
        self._connections: set[socket.socket] = set()
        self._listener = socket.create_server(("127.0.0.1", 0))
        self._listener.setblocking(False)
        self.port: int = self._listener.getsockname()[1]
        self._loop.add_reader(self._listener, self._accept)

    def stop(self) -> None:
        self._loop.remove_reader(self._listener)
        self._listener.close()
        for connection in self._connections.copy():
            with suppress(OSError):  # its thread has closed it meanwhile
                connection.shutdown(socket.SHUT_RDWR)

    def find_needed_lsn(self) -> Lsn | None:
        """Return the oldest record that a secondary which makes progress still needs."""
        for region, lsn in self._stream.region_lsns.items():
            self._holds.report(region, lsn, self._volume.vdl, time.monotonic())
        return self._holds.find_lowest_lsn(time.monotonic())

    def _accept(self) -> None:
        try:
            connection, _ = self._listener.accept()
        except OSError as error:
            log.debug("a connection of another region was not accepted: %s", error)
            return
        if len(self._connections) >= _MAX_CONNECTIONS:
            connection.close()
            return
        self._connections.add(connection)
        start_thread(lambda: self._serve(connection), "region")

    def _serve(self, connection: socket.socket) -> None:
        try:
            with connection:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                request = self._read_request(connection)
                connection.settimeout(_SEND_TIMEOUT_S)
                self._answer(FrameSocket(connection), request)
        except OSError as error:
            log.debug("a connection of another region has ended: %s", error)
        except (AuroraError, KeyError, TypeError, ValueError, RecursionError) as error:
            log.warning("a request of another region has failed: %s", error)
        finally:
            self._connections.discard(connection)

    def _read_request(self, connection: socket.socket) -> RegionRequest:
        connection.settimeout(_REQUEST_TIMEOUT_S)
        with connection.makefile("rb") as file:  # the client sends nothing else before the answer
            header = json.loads(file.readline(MAX_REQUEST_BYTES))
        if not hmac.compare_digest(str(header["token"]).encode(), self._token):
            raise ValueError("wrong cluster token")
        request: RegionRequest = header["region_request"]
        return request

    def _call[T](self, function: Callable[[], T]) -> T:
        async def call() -> T:
            return function()

        return asyncio.run_coroutine_threadsafe(call(), self._loop).result(_SEND_TIMEOUT_S)

    def _answer(self, link: FrameSocket, request: RegionRequest) -> None:
        # The VDL is read after this, so it includes every commit that the region has ever sent.
        term, is_writer = self._call(self._leader.confirm_term)
        is_primary, history = is_writer and term >= PrimaryTerm.parse(request["term"]), self._leader.open_history()
        if request["wants"] == "clock":
            _greet(link, {**_build_answer("ok"), "clock": history.store.clock.export()})
        elif request["wants"] == "seed":
            self._send_seed(link, request, history, is_primary=is_primary)
        elif is_writer and not is_primary:
            _greet(link, _build_answer("wait", "it has been replaced as the primary"))
        else:
            self._send_redo(link, request, history, is_primary=is_primary)

    def _send_seed(
        self, link: FrameSocket, request: RegionRequest, history: BackupHistory, *, is_primary: bool
    ) -> None:
        region, run_secret = request["region"], bytes.fromhex(request["run_secret"])
        if not is_primary or (history.key is not None and not run_secret):
            reason = "an encrypted cluster needs an encrypted secondary" if is_primary else "it is not the primary"
            link.send(ANSWER, _build_answer("wait", reason))
            return
        held_lsn = _find_commit_start(history, history.vdl())
        self._holds.renew(region, held_lsn, time.monotonic())
        with history.at(None, keeps_redo=False) as point:
            log.info("sending region %s a seed of %d bytes", region, point.base.data_bytes)
            link.send(ANSWER, _build_answer("ok"))
            send_seed(link, point, run_secret, lambda: self._holds.renew(region, held_lsn, time.monotonic()))

    def _send_redo(
        self, link: FrameSocket, request: RegionRequest, history: BackupHistory, *, is_primary: bool
    ) -> None:
        region, lsn = request["region"], request["lsn"]

        def refuse(verdict: Verdict) -> Answer:
            # Only the primary may make a secondary replace its data. Another region may itself be behind.
            return _build_answer(verdict) if is_primary else _build_answer("wait", "it is not the primary yet")

        try:
            verdict = compare_commit(history, self._volume, lsn, request["time_us"])
        except StorageError as error:
            _greet(link, _build_answer("wait", f"its log can't be read: {error}"))
            return
        _greet(link, _build_answer("ok") if verdict == "ok" else refuse(verdict))
        if verdict != "ok":
            return
        self._holds.report(region, lsn, self._volume.vdl, time.monotonic())
        began_s = time.monotonic()
        while (vdl := self._call(partial(self._stream.attach_region, link.socket, region, lsn + 1))) is not None:
            held_lsn = lsn
            for records in _group_frames(history.read_redo(history.reader.read, lsn + 1, vdl)):
                link.send(REDO, (vdl, [(one.lsn, one.epoch, one.cpl, one.payload) for one in records]))
                lsn = records[-1].lsn
                if time.monotonic() - began_s > _PROGRESS_S:
                    self._holds.renew(region, held_lsn, time.monotonic())
            if lsn < vdl:
                link.send(ANSWER, refuse("behind"))
                return
            if lsn > vdl:  # the record is durable, but the stream doesn't have it yet
                time.sleep(0.001)


def compare_commit(history: BackupHistory, volume: Volume, lsn: Lsn, time_us: int) -> Verdict:
    """Return "ok" if the log has the commit that ends at `lsn`, and has `time_us`. Raises StorageError."""
    if lsn > history.vdl():
        return "diverged"
    if not lsn:
        return "behind"
    own_us = find_commit_time(lambda first, last: history.read_redo(history.reader.read, first, last), lsn)
    own_us = own_us or next((one.commit_time_us for one in history.store.summarize() if one.lsn == lsn), 0)
    if own_us and time_us:
        return "ok" if own_us == time_us else "diverged"
    # The log of a restored cluster begins after a state whose time may be unknown, and which every seed includes.
    return "ok" if lsn + 1 == volume.history.entries[0][1] and volume.history.base is None else "behind"


def _find_commit_start(history: BackupHistory, lsn: Lsn) -> Lsn:
    return next(map(find_first_lsn, history.reader.read(lsn, lsn)), lsn)


def _group_frames(records: Iterator[Record]) -> Iterator[list[Record]]:
    frame, size_bytes = list[Record](), 0
    for record in records:
        frame.append(record)
        size_bytes += len(record.payload)
        if not record.lsn % _RECORDS_PER_YIELD:
            yield_gil()
        if size_bytes >= _FRAME_BYTES:
            yield frame
            frame, size_bytes = [], 0
    if frame:
        yield frame


def _build_answer(verdict: Verdict, reason: str = "") -> Answer:
    return {"verdict": verdict, "reason": reason, "time_us": time.time_ns() // 1000}


def _greet(link: FrameSocket, answer: Answer) -> None:
    """Send the answer, and then this machine's time as soon as the client asks for it."""
    link.send(ANSWER, answer)
    link.receive()
    link.send(ANSWER, _build_answer(answer["verdict"]))
