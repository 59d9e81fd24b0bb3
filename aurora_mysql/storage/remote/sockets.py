"""The transport between machines: length-prefixed messages over blocking TLS sockets.

The first message in each direction lists the supported protocol versions. An empty request is a heartbeat.
"""

from __future__ import annotations

import contextlib
import logging
import math
import os
import select
import socket
import struct
import threading
import time
from collections.abc import Callable
from typing import Protocol

from aurora_mysql.core._native import AppendPipeline, AppendService, DetachedSocket, VolumeLog
from aurora_mysql.network.addresses import listen_address
from aurora_mysql.network.certificates import fingerprint
from aurora_mysql.network.error_text import describe_error
from aurora_mysql.network.machine_socket import MachineSocket
from aurora_mysql.network.node_directory import PROTOCOL_VERSIONS, NodeDirectory, tune_socket
from aurora_mysql.storage.remote.disk_appender import DiskAppender
from aurora_mysql.storage.remote.methods import JournalSettings, StorageRpc
from aurora_mysql.storage.remote.wire import AppendStream, UnreachableError, call_remote
from aurora_mysql.util.threads import NoThreadError, start_thread
from aurora_mysql.util.timers import compute_aligned_delay_s

log = logging.getLogger(__name__)

#: A machine that takes longer to answer a heartbeat is unreachable, unless the configuration allows more.
HEARTBEAT_TIMEOUT_S = 1.0
#: The timeout for requests that wait for a disk. Heartbeats detect a dead machine sooner.
REQUEST_TIMEOUT_S = 60.0
#: The interval of an urgent link's heartbeats, and of attempts to connect.
_HEARTBEAT_INTERVAL_S = 0.1
_NORMAL_HEARTBEAT_INTERVAL_S = 0.5
#: Once a link is urgent, the machine has at least this share of the timeout to answer.
_URGENT_TIMEOUT_SHARE = 0.65
_HEAD = struct.Struct("<I")
#: `tcpi_bytes_acked` in Linux's `struct tcp_info`.
_TCP_BYTES_ACKED = struct.Struct("=120xQ")
#: A heartbeat response: the machine's clock in Unix seconds, and the seconds since it last granted a lease.
_HEARTBEAT = struct.Struct("<dd")
_MAX_BYTES = 256 << 20
_MAX_IDLE = 8
#: Limits on a service's connections: in total, and not yet authenticated.
_MAX_CONNECTIONS, _MAX_UNAUTHENTICATED = 512, 64


class SocketConnection:
    """One connection. Only :meth:`abort` and :meth:`delivered_bytes` may be called from another thread."""

    def __init__(
        self, connection: MachineSocket, peer: str, on_close: Callable[[SocketConnection], None] | None
    ) -> None:
        self.socket, self._peer, self._on_close = connection, peer, on_close
        self._buffer = bytearray()

    def exchange(self, request: bytes, timeout_s: float | None = REQUEST_TIMEOUT_S) -> bytes:
        try:
            if timeout_s != self.socket.raw.gettimeout():
                self.socket.raw.settimeout(timeout_s)
            self.send(request)
            return self.receive()
        except (OSError, ValueError) as error:
            self.close()
            raise UnreachableError(f"{self._peer} does not answer: {describe_error(error)}") from None

    def detach(self) -> DetachedSocket:
        """Let the core send and receive from now on."""
        return self.socket.detach(bytes(self._buffer))

    def delivered_bytes(self) -> int:
        try:
            info = self.socket.raw.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_BYTES_ACKED.size)
        except OSError:
            return 0  # the connection is closed
        return int(_TCP_BYTES_ACKED.unpack(info.ljust(_TCP_BYTES_ACKED.size, b"\0"))[0])

    def send(self, message: bytes) -> None:
        self.socket.sendall(_HEAD.pack(len(message)) + message)

    def receive(self) -> bytes:
        (size,) = _HEAD.unpack(self._read_exactly(_HEAD.size))
        if size > _MAX_BYTES:
            raise ConnectionError(f"a message of {size} bytes")
        return self._read_exactly(size)

    def _read_exactly(self, size: int) -> bytes:
        buffer = self._buffer
        while len(buffer) < size:
            if not (received := self.socket.recv()):
                raise ConnectionError("the connection has ended")
            buffer += received
        data = bytes(buffer[:size])
        del buffer[:size]
        return data

    def abort(self) -> None:
        """Shut the socket down, waking any thread that waits on it."""
        self.socket.abort()

    def close(self) -> None:
        if self._on_close is not None:
            self._on_close(self)
        self.socket.abort()  # the core may still have a descriptor
        self.socket.close()


class SocketLink:
    """A connection pool for the storage service of machine `name`, with a heartbeat thread.

    While the machine is unreachable, new and pending requests fail immediately.

    Attributes:
        clock_offset_s: how far its clock is ahead of ours, plus or minus `clock_error_s`.
        silence_s: the heartbeat timeout.
    """

    def __init__(self, node_dir: NodeDirectory, name: str, silence_s: float = HEARTBEAT_TIMEOUT_S) -> None:
        self._node_dir, self._name, self.silence_s = node_dir, name, silence_s
        self._lock = threading.Lock()
        self._open: set[SocketConnection] = set()
        self._idle: list[SocketConnection] = []
        self._unreachable_reason = ""
        self._answered_s = self._last_grant_s = -math.inf
        self.clock_offset_s, self.clock_error_s = 0.0, math.inf
        self._urgent_since_s = math.inf
        self._wakeup_fd = os.eventfd(0, os.EFD_CLOEXEC | os.EFD_NONBLOCK)
        start_thread(self._watch, f"link-{name}")

    @property
    def is_reachable(self) -> bool:
        normal_end_s = self._answered_s + _NORMAL_HEARTBEAT_INTERVAL_S + self.silence_s
        urgent_end_s = max(
            self._answered_s + self.silence_s, self._urgent_since_s + _URGENT_TIMEOUT_SHARE * self.silence_s
        )
        return not self._unreachable_reason and time.monotonic() < min(normal_end_s, urgent_end_s)

    def set_urgent(self, is_urgent: bool) -> None:
        """Say whether a failover may depend on this machine's state. An urgent link sends heartbeats more often."""
        if not is_urgent:
            self._urgent_since_s = math.inf
        elif self._urgent_since_s == math.inf:
            self._urgent_since_s = time.monotonic()
            os.eventfd_write(self._wakeup_fd, 1)

    @property
    def writer_idle_s(self) -> float:
        """How long the machine had gone without granting a lease, as of its last heartbeat."""
        return self._answered_s - self._last_grant_s

    def exchange(self, request: bytes, timeout_s: float | None = REQUEST_TIMEOUT_S) -> bytes:
        with self._lock:
            conn = self._idle.pop() if self._idle else None
        conn = conn or self.connect()
        answer = conn.exchange(request, timeout_s)
        with self._lock:
            if conn in self._open and len(self._idle) < _MAX_IDLE:
                self._idle.append(conn)
                return answer
        conn.close()
        return answer

    def connect(self) -> SocketConnection:
        if self._unreachable_reason:
            raise UnreachableError(self._unreachable_reason)
        return self._open_connection()

    def open_stream(self, log: VolumeLog, settings: JournalSettings) -> AppendStream:
        pipeline = AppendPipeline(log)
        with contextlib.ExitStack() as undo:
            conn = undo.enter_context(contextlib.closing(self.connect()))
            call_remote(conn, StorageRpc.stream(settings))
            pipeline.start(conn.detach(), REQUEST_TIMEOUT_S)
            undo.pop_all()
        return AppendStream(pipeline, conn)

    def _open_connection(self) -> SocketConnection:
        machine = self._node_dir.roster.find(self._name)
        if machine is None:
            raise UnreachableError(f"{self._name} is no longer in the cluster")
        try:
            address = self._node_dir.resolve(machine.address, self.silence_s)
            with contextlib.ExitStack() as undo:
                raw = undo.enter_context(socket.create_connection((address, machine.storage_port), self.silence_s))
                tune_socket(raw)
                connection = MachineSocket(raw, self._node_dir.tls.connect())
                connection.do_handshake()
                undo.pop_all()
        except OSError as error:
            raise UnreachableError(f"{self._name} does not answer: {describe_error(error)}") from None
        conn = SocketConnection(connection, self._name, self._on_closed)
        if fingerprint(connection.peer_certificate) != machine.certificate:
            conn.close()
            raise UnreachableError(f"the machine at {machine.address} is not {self._name}")
        if not set(conn.exchange(bytes(PROTOCOL_VERSIONS), self.silence_s)) & set(PROTOCOL_VERSIONS):
            conn.close()
            raise UnreachableError(f"{self._name} runs a release that is too far from this one")
        with self._lock:
            self._open.add(conn)
        return conn

    def _on_closed(self, conn: SocketConnection) -> None:
        with self._lock:
            self._open.discard(conn)

    def _watch(self) -> None:
        while True:
            try:
                conn = self._open_connection()
                while True:
                    self._exchange_heartbeat(conn)
                    self._wait_for_next_heartbeat(conn)
            except UnreachableError as error:
                self._mark_unreachable(str(error.strerror))
            time.sleep(_HEARTBEAT_INTERVAL_S)

    def _wait_for_next_heartbeat(self, conn: SocketConnection) -> None:
        """Return early if the link becomes urgent, or if the service closes the connection, as at a restart."""
        interval_s = _NORMAL_HEARTBEAT_INTERVAL_S if self._urgent_since_s == math.inf else _HEARTBEAT_INTERVAL_S
        poll = select.poll()
        for descriptor in (conn.socket.raw.fileno(), self._wakeup_fd):
            poll.register(descriptor, select.POLLIN)
        if self._wakeup_fd in dict(poll.poll(compute_aligned_delay_s(interval_s) * 1000)):
            os.eventfd_read(self._wakeup_fd)

    def _exchange_heartbeat(self, conn: SocketConnection) -> None:
        began_s = time.monotonic()
        clock_s, writer_idle_s = _HEARTBEAT.unpack(conn.exchange(b"", self.silence_s))
        now_s = time.monotonic()
        error_s = (now_s - began_s) / 2
        offset_s = clock_s + error_s - time.time()
        # The fastest round trip gives the best estimate, until the clocks drift outside its error bound.
        if error_s <= self.clock_error_s or abs(offset_s - self.clock_offset_s) > error_s + self.clock_error_s:
            self.clock_offset_s, self.clock_error_s = offset_s, error_s
        self._last_grant_s, self._answered_s, self._unreachable_reason = now_s - writer_idle_s, now_s, ""

    def _mark_unreachable(self, reason: str) -> None:
        with self._lock:
            self._unreachable_reason = reason
            idle, self._idle = self._idle, []
            for conn in self._open:
                conn.abort()
            self._open.clear()
        for conn in idle:
            conn.close()


class RequestHandler(Protocol):
    """The server's request handler for one connection."""

    appender: DiskAppender | None

    def handle(self, request: bytes) -> bytes: ...
    def close(self) -> None: ...


class StorageServer:
    """Serves the machines of the roster with one thread per connection.

    A connection's requests run one at a time, which applies backpressure to a sender that outpaces the disk.

    Raises:
        OSError: the machine's address can't be bound.
    """

    def __init__(
        self,
        node_dir: NodeDirectory,
        create_handler: Callable[[], RequestHandler],
        writer_idle_s: Callable[[], float],
        silence_s: float = HEARTBEAT_TIMEOUT_S,
    ) -> None:
        self._node_dir, self._create_handler, self._writer_idle_s, self._silence_s = (
            node_dir,
            create_handler,
            writer_idle_s,
            silence_s,
        )
        own = node_dir.own_machine
        address = listen_address(own.address)
        family = socket.AF_INET6 if ":" in address else socket.AF_INET
        self._listener = socket.create_server((address, own.storage_port), family=family)
        self._slots = threading.BoundedSemaphore(_MAX_CONNECTIONS)
        self._lock = threading.Lock()
        self._unauthenticated: dict[MachineSocket, None] = {}

    def serve(self) -> None:
        """Accept connections forever."""
        while True:
            try:
                with contextlib.ExitStack() as undo:
                    raw = undo.enter_context(self._listener.accept()[0])
                    tune_socket(raw)
                    connection = MachineSocket(raw, self._node_dir.tls.accept())
                    undo.pop_all()
            except OSError as error:
                log.warning("a connection was not accepted: %s", error)
                time.sleep(_HEARTBEAT_INTERVAL_S)
            else:
                self._begin(connection)

    def _begin(self, connection: MachineSocket) -> None:
        if not self._slots.acquire(blocking=False):
            connection.close()
            return
        with self._lock:
            self._unauthenticated[connection] = None
            # evict the oldest, so that slow handshakes can't lock members out
            if len(self._unauthenticated) > _MAX_UNAUTHENTICATED:
                oldest = next(iter(self._unauthenticated))
                del self._unauthenticated[oldest]
                oldest.abort()
        try:
            start_thread(lambda: self._run(connection), "storage-line")
        except NoThreadError:
            self._end(connection)

    def _run(self, connection: MachineSocket) -> None:
        conn, handler = SocketConnection(connection, "", None), self._create_handler()
        try:
            connection.raw.settimeout(5 * self._silence_s)
            connection.do_handshake()
            certificate = fingerprint(connection.peer_certificate)
            if self._node_dir.roster.find_by_certificate(certificate) is None:
                return
            with self._lock:
                self._unauthenticated.pop(connection, None)
            conn.receive()
            conn.send(bytes(PROTOCOL_VERSIONS))
            connection.raw.settimeout(None)
            while handler.appender is None:
                request = conn.receive()
                if self._node_dir.roster.find_by_certificate(certificate) is None:
                    return
                conn.send(handler.handle(request) if request else _HEARTBEAT.pack(time.time(), self._writer_idle_s()))
            self._serve_stream(conn, handler.appender, certificate)
        except OSError as error:
            log.debug("a storage connection has ended: %s", error)
        finally:
            handler.close()
            self._end(connection)
            conn.close()

    def _serve_stream(self, conn: SocketConnection, appender: DiskAppender, certificate: str) -> None:
        """Let the core serve an append stream. It returns when it needs new files, or when the roster has changed."""
        service = AppendService(conn.detach(), self._node_dir.roster_path)
        while True:
            needs = service.serve(appender.native)
            if self._node_dir.roster.find_by_certificate(certificate) is None:
                return
            appender.prepare(*needs)

    def _end(self, connection: MachineSocket) -> None:
        with self._lock:
            self._unauthenticated.pop(connection, None)
        connection.close()
        self._slots.release()
