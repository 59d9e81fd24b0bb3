"""The writer's end of the redo stream, which sends durable records, the VDL and the topology to every reader.

This module admits readers and describes the cluster to them. The core's sender then serves their sockets without Python
(`core/native/src/stream/sender.rs`). The writer never waits for a reader, although it slows down for one that
reports a backlog. One that is too slow even then is disconnected, and one that requests records no longer in the ring
gets GONE. Both catch up from the volume, as all readers do for a commit that is too large for memory. A reader whose
last record may be of another history gets GONE too, and then compares that record with the volume.
"""

from __future__ import annotations

import asyncio
import hmac
import logging
import socket
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from aurora_mysql.core._native import Core, RedoSender
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.frames import (
    GONE,
    HELLO,
    HISTORY,
    MAX_REQUEST_BYTES,
    PREPARED_INDEXES,
    PROGRESS,
    PROTOCOL_VERSION,
    READ_VIEWS,
    STORED_TABLES,
    Hello,
    PreparedIndexes,
    encode_frame,
    encode_frame_body,
    read_frame,
)
from aurora_mysql.storage.copies.format import encode_history
from aurora_mysql.storage.quorum.epochs import EpochHistory, Term, is_same_term
from aurora_mysql.util.lsn import ZERO_LSN, Lsn
from aurora_mysql.util.timers import compute_aligned_delay_s

log = logging.getLogger(__name__)

_STATUS_INTERVAL_S = 0.5
_HANDSHAKE_S = 5.0
#: The volume keeps redo this long for a reader that was disconnected for a large commit and reports no progress.
_CATCH_UP_S = 1800.0
#: 15 readers and their reconnections.
_MAX_CONNECTIONS = 64
#: The sender knows another region's leader by this prefix and the region's name. No instance id has a dot.
_REGION_PREFIX = "region."


@dataclass(slots=True)
class Follower:
    """A connected reader and its last acknowledgement.

    `lag_ms` is None until the reader has measured it. `read_port` accepts offloaded reads (0: none).
    `oldest_view_lsn` is the LSN of its oldest snapshot, or 0 until it has reported one.
    """

    id: str
    visible_lsn: Lsn = ZERO_LSN
    lag_ms: float | None = None
    cpu_percent: float = 0.0
    session_id: str = ""
    last_seen_us: int = 0
    read_port: int = 0
    oldest_view_lsn: Lsn = ZERO_LSN


class RedoStreamServer:
    """The redo stream's server. It runs on the event loop.

    Args:
        history: the volume's epoch history, whose last epoch is this writer's.
        topology: returns the topology rows that heartbeats carry.
        ring_bytes: recent redo kept for followers that reconnect.
        backlog_bytes: a follower with more unsent redo is disconnected.
        frame_bytes: the redo per frame; a larger record gets a frame of its own.
    """

    def __init__(
        self,
        core: Core,
        token: str,
        *,
        history: EpochHistory,
        vdl: Lsn,
        topology: Callable[[], Sequence[Sequence[object]]],
        ring_bytes: int = 64 << 20,
        backlog_bytes: int = 32 << 20,
        frame_bytes: int = 1 << 20,
    ) -> None:
        self._token = token.encode()
        self._history = history
        self._topology = topology
        self._server: asyncio.Server | None = None
        self._status_timer: asyncio.TimerHandle | None = None
        self._handshakes: set[asyncio.Task[None]] = set()
        #: For each reader that was disconnected for a large commit, the next LSN that it needs, and until when.
        self._catching_up: dict[str, tuple[Lsn, float]] = {}
        self.sender = RedoSender(core, history.epoch, vdl, ring_bytes, backlog_bytes, frame_bytes)
        #: If True, followers are sent each other's progress.
        self.sends_progress = False
        #: Extends the core's deadline, or ends the process if another writer has taken over.
        self.confirm_role: Callable[[], None] = lambda: None
        #: Returns the LSN of the writer's oldest snapshot, by the writer's id.
        self.get_own_view: Callable[[], Mapping[str, Lsn]] = dict
        #: Returns the body of STORED_TABLES.
        self.list_stored_tables: Callable[[], Sequence[tuple[int, int]]] = list
        self._stored_ids: list[int] = []
        self.list_prepared_indexes: Callable[[], PreparedIndexes] = list
        self._prepared_indexes: PreparedIndexes = []

    async def start(self, host: str = "127.0.0.1", port: int = 0) -> int:
        """Listen and return the port; 0 picks a free one."""
        self.sender.start()
        asyncio.get_running_loop().add_reader(self.sender.fileno(), self._handle_notice)
        self._server = await asyncio.start_server(self._accept, host, port)
        bound: int = self._server.sockets[0].getsockname()[1]
        return bound

    async def stop(self) -> None:
        """Abort every connection."""
        if self._server is not None:
            self._server.close()
        if self._status_timer is not None:
            self._status_timer.cancel()
        asyncio.get_running_loop().remove_reader(self.sender.fileno())
        self.sender.stop()
        for task in self._handshakes:
            task.cancel()
        await asyncio.gather(*self._handshakes, return_exceptions=True)

    @property
    def followers(self) -> dict[str, Follower]:
        """A copy of the state of each connected reader, by its id."""
        listed = self.sender.list_followers()
        return {fields["id"]: Follower(**fields) for fields in listed if not fields["id"].startswith(_REGION_PREFIX)}

    @property
    def region_lsns(self) -> dict[str, Lsn]:
        """The durable LSN of each connected region, by its name."""
        listed = (fields for fields in self.sender.list_followers() if fields["id"].startswith(_REGION_PREFIX))
        return {fields["id"].removeprefix(_REGION_PREFIX): fields["visible_lsn"] for fields in listed}

    def attach_region(self, connection: socket.socket, region: str, from_lsn: Lsn) -> Lsn | None:
        """Send another region the records from `from_lsn` on, or return the VDL if the ring lacks them."""
        return self.sender.attach(connection, _REGION_PREFIX + region, "", 0, from_lsn, b"")

    def list_needed_lsns(self, *, is_disk_full: bool) -> list[Lsn]:
        """Return the LSN from which each reader may have to read the volume.

        A disconnected reader may never return, so it doesn't count on a full disk.
        """
        # In this order, a reader that the sender disconnects meanwhile is not missed.
        connected = [follower.visible_lsn + 1 for follower in self.followers.values()]
        self._update_catching_up()
        return connected if is_disk_full else connected + [lsn for lsn, _ in self._catching_up.values()]

    def _update_catching_up(self) -> None:
        now_s = time.monotonic()
        self._catching_up = {name: entry for name, entry in self._catching_up.items() if now_s < entry[1]}
        for name, visible_lsn in self.sender.take_skipped().items():
            if not name.startswith(_REGION_PREFIX):  # a region must not fill this one's disk
                self._catching_up[name] = visible_lsn + 1, now_s + _CATCH_UP_S

    def list_oldest_views(self) -> dict[str, Lsn]:
        """Return the LSN of each instance's oldest snapshot."""
        return {**{name: one.oldest_view_lsn for name, one in self.followers.items()}, **self.get_own_view()}

    def _handle_notice(self) -> None:
        for warning in self.sender.take_warnings():
            log.warning("%s", warning)
        self.confirm_role()
        self.sender.wake()

    def _send_status(self) -> None:
        """Describe the cluster to the readers, and do so again at an interval for as long as there are any."""
        if self._status_timer is not None:
            self._status_timer.cancel()
        followers = self.followers
        self._update_catching_up()
        if not followers:
            return
        delay_s = compute_aligned_delay_s(_STATUS_INTERVAL_S)
        self._status_timer = asyncio.get_running_loop().call_later(delay_s, self._send_status)
        frames = encode_frame(READ_VIEWS, self.list_oldest_views())
        if self.sends_progress:
            frames += encode_frame(PROGRESS, {name: one.visible_lsn for name, one in followers.items()})
        tables = self.list_stored_tables()
        if (ids := [table_id for table_id, _ in tables]) != self._stored_ids:
            self._stored_ids = ids
            frames += encode_frame(STORED_TABLES, tables)
        if (prepared := self.list_prepared_indexes()) != self._prepared_indexes:
            self._prepared_indexes = prepared
            frames += encode_frame(PREPARED_INDEXES, prepared)
        self.sender.send_status(frames, encode_frame_body(self._topology()))

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.current_task()
        assert task is not None
        if len(self._handshakes) + len(self.followers) >= _MAX_CONNECTIONS:
            log.warning("too many connections to the redo stream")
            writer.transport.abort()
            return
        self._handshakes.add(task)
        try:
            async with asyncio.timeout(_HANDSHAKE_S):
                kind, hello = await read_frame(reader, limit_bytes=MAX_REQUEST_BYTES)
            self._answer_hello(kind, hello, writer)
        except (StorageError, KeyError, TypeError, ValueError, OverflowError) as error:
            log.warning("a peer of the redo stream violated the protocol: %s", error)
        except (OSError, asyncio.IncompleteReadError, TimeoutError, asyncio.CancelledError):
            # Only stop() cancels; a task that ends as cancelled would be reported as an error by the stream library.
            log.debug("a stream connection ended")
        finally:
            self._handshakes.discard(task)
            writer.close()  # the sender has its own descriptor

    def _answer_hello(self, kind: int, hello: Hello, writer: asyncio.StreamWriter) -> None:
        """Give the connection to the sender, unless the reader is refused or must first read the volume.

        Raises:
            StorageError, KeyError, TypeError, ValueError, OverflowError: not a HELLO with the cluster's token.
        """
        if kind != HELLO or not hmac.compare_digest(str(hello["token"]).encode(), self._token):
            raise StorageError("the first frame is not a HELLO with this cluster's token")
        name = str(hello["id"])
        if hello["version"] != PROTOCOL_VERSION:
            log.error("reader %s speaks stream version %s, not %d", name, hello["version"], PROTOCOL_VERSION)
            return
        if writer.is_closing() or self.sender.should_fail(name):
            return
        from_lsn = Lsn(hello["from_lsn"]) if self._has_same_history(hello) else ZERO_LSN  # which no ring has
        read_port = int(hello.get("read_port", 0))
        connected = writer.get_extra_info("socket")
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        greeting = encode_frame(HISTORY, encode_history(self._history))
        greeting += encode_frame(STORED_TABLES, self.list_stored_tables())
        greeting += encode_frame(PREPARED_INDEXES, self.list_prepared_indexes())
        vdl = self.sender.attach(connected, name, str(hello["session_id"]), read_port, from_lsn, greeting)
        if vdl is None:
            self._catching_up.pop(name, None)
            self._send_status()
            log.info("reader %s follows from LSN %d", name, from_lsn)
            return
        self._update_catching_up()
        if name in self._catching_up and from_lsn > self._catching_up[name][0]:
            self._catching_up[name] = from_lsn, time.monotonic() + _CATCH_UP_S
        writer.write(encode_frame(GONE, [vdl, self._history.epoch]))

    def _has_same_history(self, hello: Hello) -> bool:
        if hello.get("base_epoch", 0) != self._history.base_epoch:
            return False
        if "last_term" not in hello:
            return True
        fields = hello["last_term"]
        term = None if fields is None else Term(fields[0], Lsn(fields[1]), fields[2])
        return is_same_term(term, self._history.find_term(hello["from_lsn"] - 1))
