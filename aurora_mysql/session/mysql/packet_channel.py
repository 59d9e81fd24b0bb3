"""A client socket: packet framing, sequence numbers, TLS, compression, back-pressure and connection phases.

Each response is sent immediately. With many clients that takes a quarter of the event loop's time, but batching
responses per iteration, or sending them through another thread, lowers the throughput.

The phase only advances: GREETED -> LOGIN -> COMMAND -> CLOSED. Nothing is read or written once it is CLOSED, so a
rejected login cannot run a command and a demoted instance cannot acknowledge a commit.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import ssl
from abc import ABC, abstractmethod

from aurora_mysql.core._native import TlsSession
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.network.node_directory import is_local_peer
from aurora_mysql.redo.direct_write import write_through
from aurora_mysql.session.mysql.channel_types import Phase, ProxiedClient
from aurora_mysql.session.mysql.protocol import server_packets
from aurora_mysql.session.mysql.protocol.compression import STEP_BYTES, CompressedStream, choose_algorithm
from aurora_mysql.session.mysql.protocol.constants import MAX_FRAME
from aurora_mysql.session.mysql.protocol.wire import frames
from aurora_mysql.session.settings import ServerOptions
from aurora_mysql.session.tls import HandshakeLimiter, TlsChannel, TlsContext
from aurora_mysql.util.addresses import unmapped_host

log = logging.getLogger(__name__)

#: Time that a closing socket gets to flush, and a killed command to end, before the socket is aborted.
LINGER_S = 1.0


class PacketChannel(asyncio.Protocol, ABC):
    """The packet layer of a client connection, on an instance or a router. All methods run on the event loop."""

    # Python creates an object with more than 30 other attributes slowly.
    __slots__ = (
        "_buffer", "_compression", "_descriptor", "_drain_waiter", "_expanded_bytes", "_expected", "_handshakes",
        "_parts", "_parts_bytes", "_proxied", "_reading_paused", "_status", "_tls", "_transport", "_unsent", "_waiter",
        "busy", "client_capabilities", "connection_id", "dialled_port", "idle_since_s", "is_unix_socket", "loop",
        "max_packet_bytes", "opened_s", "peer_host", "phase", "scramble", "sequence", "settings",
        "write_paused_since_s",
    )  # fmt: skip

    def __init__(
        self,
        settings: ServerOptions,
        status: dict[str, int],
        handshakes: HandshakeLimiter,
        proxied: ProxiedClient | None = None,
    ) -> None:
        self.settings, self._handshakes = settings, handshakes
        self.loop = asyncio.get_running_loop()
        self.connection_id = 0
        self.phase = Phase.GREETED
        self.scramble = b""
        self.peer_host, self._proxied = "", proxied
        self.dialled_port = 0
        self.opened_s = self.idle_since_s = self.loop.time()
        self.write_paused_since_s: float | None = None
        self.max_packet_bytes = settings.max_login_packet_bytes
        self.sequence = 0  # of the next packet we send
        self.busy = False
        self._status = status
        self._expected = 1  # of the next packet we read
        self._buffer = bytearray()
        self._unsent = b""
        self._parts: list[bytes] = []
        self._parts_bytes = 0
        self._reading_paused = False
        self._waiter: asyncio.Future[bytes] | None = None
        self._drain_waiter: asyncio.Future[None] | None = None
        self._tls: TlsChannel | None = None
        self._compression: CompressedStream | None = None
        self._expanded_bytes = 0
        #: The capability flags of the client's handshake response.
        self.client_capabilities = 0
        self.is_unix_socket = False
        self._transport: asyncio.Transport | None = None
        self._descriptor = -1

    # --- implemented by subclasses ---

    @property
    @abstractmethod
    def tls_context(self) -> TlsContext | None: ...
    @abstractmethod
    def _handle_first_packet(self, payload: bytes) -> None: ...
    @abstractmethod
    def _handle_command(self, payload: bytes) -> None: ...
    @abstractmethod
    def _handle_closed(self, *, aborted: bool) -> None: ...
    @abstractmethod
    def _results_codec(self) -> str: ...

    # --- transport events ---

    def _attach(self, transport: asyncio.Transport, *, has_keepalive: bool = False) -> None:
        self._transport = transport
        transport.set_write_buffer_limits(high=self.settings.write_buffer_bytes)
        peer = transport.get_extra_info("peername")
        self.peer_host = peer[0] if isinstance(peer, tuple) and peer else ""
        if self._proxied is not None:
            self.peer_host = self._proxied.peer_host
        self.peer_host = unmapped_host(self.peer_host)  # Accounts name an IPv4 client by its IPv4 address.
        sock = transport.get_extra_info("socket")
        if sock is not None:
            self._descriptor = sock.fileno()
            if not isinstance(peer, tuple) and sock.family == socket.AF_UNIX:
                self.is_unix_socket, self.peer_host = True, "localhost"
            # Keepalive detects clients whose machine has vanished, so that their locks are released.
            if not has_keepalive:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)

    def _note_login_progress(self) -> None:
        """Restart connect_timeout, because the client has sent something."""
        self.idle_since_s = self.loop.time()

    def data_received(self, data: bytes) -> None:
        if self.phase != Phase.COMMAND:
            if self.phase == Phase.CLOSED:
                return
            self._note_login_progress()
        if (tls := self._tls) is not None:
            if (tls.waiting or not tls.established) and self._handshakes.defer(tls, data, self.data_received):
                return
            plaintext = self._decrypt(data)
            if not plaintext:
                return
            data = plaintext
        size = len(data)
        self._status["Bytes_received"] += size
        if self._compression is not None:
            self._compression.received += data
            self.process()
            return
        if (
            0 < (length := size - 4) < MAX_FRAME
            and not self.busy
            and self.write_paused_since_s is None
            and not self._buffer
            and not self._parts
            and self._waiter is None
            and int.from_bytes(data[:4], "little") == length | self._expected << 24
            and length <= self.max_packet_bytes
        ):
            # Fast path: the data is exactly one complete packet, as it nearly always is.
            self.sequence = self._expected + 1
            if self.phase == Phase.COMMAND:
                self._handle_command(data[4:])
            else:
                self._expected = self.sequence
                self._handle_first_packet(data[4:])
            return
        self._buffer += data
        self.process()

    def eof_received(self) -> bool:
        return False

    def pause_writing(self) -> None:
        self.write_paused_since_s = self.loop.time()

    def resume_writing(self) -> None:
        self.write_paused_since_s = None
        self._wake_if_drained()
        if self.has_pending_input:
            self.loop.call_soon(self.process)

    def _wake_if_drained(self) -> None:
        waiter = self._drain_waiter
        if waiter is not None and not waiter.done() and not self.write_paused:
            waiter.set_result(None)

    # --- reading ---

    def process(self) -> None:
        """Process buffered packets until the buffer is empty or a command is running."""
        while self.phase != Phase.CLOSED:
            # A client that doesn't read its responses gets no further ones.
            if (self.busy or self.write_paused_since_s is not None) and self._waiter is None:
                if self._unread_bytes > self._read_ahead_bytes():
                    self._pause_reading()
                return
            payload = self._next_payload()
            if payload is None and self._compression is not None:
                if self._expanded_bytes > STEP_BYTES:
                    # A few bytes can expand to megabytes, so other clients get a turn before the next frame.
                    self._expanded_bytes = 0
                    self._pause_reading()
                    self.loop.call_soon(self.process)
                    return
                if self._try_decompress(self._compression):
                    continue
            if payload is None:
                if self._reading_paused and self._transport is not None:
                    self._reading_paused = False
                    self._transport.resume_reading()
                return
            if self._waiter is not None:
                waiter, self._waiter = self._waiter, None
                if not waiter.done():
                    waiter.set_result(payload)
            elif self.phase == Phase.COMMAND:
                self._handle_command(payload)
            else:
                self._handle_first_packet(payload)

    def _pause_reading(self) -> None:
        if not self._reading_paused and self._transport is not None:
            self._reading_paused = True
            self._transport.pause_reading()

    @property
    def _unread_bytes(self) -> int:
        return len(self._buffer) + (0 if self._compression is None else len(self._compression.received))

    @property
    def has_pending_input(self) -> bool:
        """True if :meth:`process` has bytes to read, or must resume reading."""
        compression = self._compression
        return bool(self._buffer or self._reading_paused or (compression is not None and compression.received))

    def _try_decompress(self, compression: CompressedStream) -> bool:
        """Add the next frame to the buffer. Return False if it is incomplete, or if the connection is closed."""
        try:
            packets = None if self.phase == Phase.CLOSED else compression.try_read_frame()
        except MySQLError as error:
            self.close(error)
            return False
        if packets is None:
            return False
        self._buffer += packets
        self._expanded_bytes += len(packets)
        return True

    def start_compression(self) -> None:
        """Switch to the compressed protocol if the client asked for it. Call this right after the login's OK."""
        if algorithm := choose_algorithm(self.client_capabilities):
            self._compression = CompressedStream(algorithm)
            self._compression.received, self._buffer = self._buffer, bytearray()

    def _read_ahead_bytes(self) -> int:
        settings = self.settings
        return settings.pipeline_bytes if self.phase == Phase.COMMAND else settings.max_login_packet_bytes

    def _next_payload(self) -> bytes | None:
        """Return the next complete payload, or None if it is incomplete or a bad packet closed the connection."""
        buffer = self._buffer
        while len(buffer) >= 4:
            length = buffer[0] | buffer[1] << 8 | buffer[2] << 16
            if length + self._parts_bytes > self.max_packet_bytes:
                self._reject_oversized_packet()
                return None
            # With compression, clients derive the numbers of packets from those of frames, each in its own way.
            if buffer[3] != self._expected and self._compression is None:
                self.sequence = buffer[3] + 1 & 0xFF
                self.close(mysql_error(ER.NET_PACKETS_OUT_OF_ORDER))
                return None
            end = 4 + length
            if len(buffer) < end:
                return None
            with memoryview(buffer) as view:
                payload = bytes(view[4:end])
            del buffer[:end]
            self._expected = self._expected + 1 & 0xFF
            if length == MAX_FRAME:
                self._parts.append(payload)
                self._parts_bytes += length
                continue
            if self._parts:
                self._parts.append(payload)
                payload = b"".join(self._parts)
                self._parts.clear()
                self._parts_bytes = 0
            self.sequence = self._expected
            return payload
        return None

    def _reject_oversized_packet(self) -> None:
        if self.phase != Phase.COMMAND:
            log.info("connection %d from %s: oversized packet before login", self.connection_id, self.peer_host)
            self.close()
            return
        self.sequence = self._expected + 1 & 0xFF
        self.close(mysql_error(ER.NET_PACKET_TOO_LARGE))

    async def receive(self) -> bytes:
        """Return the client's next packet during a login or command.

        Raises:
            ConnectionError: either side closed the connection.
        """
        if self.phase == Phase.CLOSED:
            raise ConnectionResetError("connection closed")
        self._expected = self.sequence
        waiter: asyncio.Future[bytes] = self.loop.create_future()
        self._waiter = waiter
        self.process()
        return await waiter

    def try_start_tls(self) -> bool:
        """Switch to TLS after the client's request. Return False if TLS is off or has started already."""
        context = self.tls_context
        if self._tls is not None or context is None:
            return False
        self._tls = TlsChannel(context)
        rest = bytes(self._buffer)
        self._buffer.clear()
        if rest:
            self.data_received(rest)
        return True

    def _decrypt(self, data: bytes) -> bytes:
        assert self._tls is not None
        try:
            plaintext: bytes = self._tls.feed(data)
        except ssl.SSLError as exc:
            if self.phase != Phase.COMMAND:
                log.info("connection %d from %s: TLS failed: %s", self.connection_id, self.peer_host, exc.reason)
            pending = self._tls.pending()
            if pending and self._transport is not None:
                self._transport.write(pending)
            self._tls = None
            self.close()
            return b""
        pending = self._tls.pending()
        if pending and self._transport is not None:
            self._transport.write(pending)
        return plaintext

    # --- writing ---

    @property
    def secure(self) -> bool:
        return self._tls is not None

    @property
    def tls(self) -> TlsChannel | None:
        return self._tls

    @property
    def tls_details(self) -> tuple[str, str]:
        """The TLS version and cipher of the client's connection. Both are empty without TLS."""
        tls = self._tls
        if tls is None or (cipher := tls.cipher) is None:
            return "", ""
        return tls.version or "", cipher[0]

    def send(self, payload: bytes) -> None:
        data, self.sequence = frames(payload, self.sequence)
        self.write(data)

    def hold(self, payload: bytes) -> None:
        """Buffer a packet and send it with the next one, so that the client wakes up only once."""
        data, self.sequence = frames(payload, self.sequence)
        self.hold_framed(data)

    def hold_framed(self, data: bytes) -> None:
        """Buffer already framed packets, and send them with the next write."""
        self._unsent += data

    def send_error(self, exc: MySQLError) -> None:
        self.send(server_packets.error(exc, self._results_codec()))

    def write(self, data: bytes | bytearray) -> None:
        """Write already framed packets. The caller must not modify a bytearray afterwards."""
        if self._unsent:
            data, self._unsent = self._unsent + data, b""
        if (compression := self._compression) is None:
            self._transmit(data)
            return
        is_sending = compression.has_output
        compression.enqueue(data)
        if not is_sending:
            self._compress_output(compression)

    def _compress_output(self, compression: CompressedStream) -> None:
        """Compress and send some output, and leave the rest for later event loop iterations."""
        if compression.has_output and (frame := compression.take_output()):
            self._transmit(frame)
        if compression.has_output:
            self.loop.call_soon(self._compress_output, compression)
        else:
            self._wake_if_drained()

    def _flush_compression(self) -> None:
        if self._compression is not None and self._compression.has_output:
            self._transmit(self._compression.take_all_uncompressed())

    def _transmit(self, data: bytes | bytearray) -> None:
        transport = self._transport
        if transport is None or self.phase == Phase.CLOSED:
            return
        self._status["Bytes_sent"] += len(data)
        if self._tls is not None:
            if not self._tls.established:
                return  # an error for a client that is in the middle of its TLS handshake can't be delivered
            data = self._tls.encrypt(data)
        write_through(transport, self._descriptor, data)

    async def drain(self) -> None:
        """Wait until the write buffer has drained enough.

        Raises:
            ConnectionError: the client disconnected.
        """
        if self.phase == Phase.CLOSED:
            raise ConnectionResetError("connection closed")
        if not self.write_paused:
            return
        self._drain_waiter = self.loop.create_future()
        try:
            await self._drain_waiter
        finally:
            self._drain_waiter = None

    @property
    def write_paused(self) -> bool:
        return self.write_paused_since_s is not None or (self._compression is not None and self._compression.has_output)

    # --- lending the socket to a native thread ---

    def find_lendable_socket(self) -> tuple[socket.socket, TlsSession | None] | None:
        """Return the socket and its TLS state, unless the connection has buffered data or needs Python."""
        transport, tls = self._transport, self._tls
        needs_python = self._compression is not None or (tls is not None and tls.native is None)
        if transport is None or self._descriptor < 0 or needs_python:
            return None
        if self.is_receiving or self._reading_paused or transport.is_closing() or transport.get_write_buffer_size():
            return None
        return transport.get_extra_info("socket"), None if tls is None else tls.native

    def pause_for_lending(self) -> None:
        assert self._transport is not None
        self._transport.pause_reading()

    def resume_after_lending(self, unread: bytes, unsent: bytes, *, is_broken: bool, was_paused: bool = True) -> None:
        """Take over a native thread's buffers. Commands run in a later event loop iteration."""
        if (transport := self._transport) is None or transport.is_closing():
            return
        if is_broken:
            transport.abort()
            return
        self._buffer[:0], self._expected = unread, 0
        if was_paused:
            transport.resume_reading()
            transport.write(unsent)
        if self._unread_bytes:
            self.loop.call_soon(self.process)

    # --- closing ---

    @property
    def is_closed(self) -> bool:
        return self.phase == Phase.CLOSED

    @property
    def is_from_cluster(self) -> bool:
        """True if the client runs on one of the cluster's machines."""
        if self._proxied is not None:
            return self._proxied.is_from_cluster
        return self._transport is not None and (self.is_unix_socket or is_local_peer(self._transport))

    @property
    def is_receiving(self) -> bool:
        """True if part of the next command has arrived."""
        return bool(self._unread_bytes or self._parts)

    def close(self, error: MySQLError | None = None) -> None:
        """Send `error`, if any, and close. Nothing is read or written afterwards."""
        if self.phase == Phase.CLOSED:
            return
        if error is not None:
            self.send_error(error)
        self._flush_compression()
        aborted = self.phase != Phase.COMMAND
        self.phase = Phase.CLOSED
        self._buffer.clear()
        self._parts.clear()
        transport = self._transport
        if transport is not None:
            if self._tls is not None and self._tls.established:
                alert = self._tls.close_notify()
                if alert:
                    transport.write(alert)
            has_unsent = transport.get_write_buffer_size() > 0
            transport.close()
            if has_unsent:
                self.loop.call_later(LINGER_S, transport.abort)
        if self._waiter or self._drain_waiter:
            self._wake(ConnectionAbortedError("connection closed"))
        self._handle_closed(aborted=aborted)

    def _wake(self, exc: ConnectionError) -> None:
        for waiter in (self._waiter, self._drain_waiter):
            if waiter is not None and not waiter.done():
                waiter.set_exception(exc)
        self._waiter = None
