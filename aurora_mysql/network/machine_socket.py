"""A blocking TLS connection to another machine. Unlike an `ssl.SSLSocket`, it can be handed to the core."""

from __future__ import annotations

import contextlib
import socket

from aurora_mysql.core._native import DetachedSocket, TlsError, TlsSession
from aurora_mysql.network.error_text import TLS_CLOSED, describe_error

_CHUNK_BYTES = 64 << 10


class MachineSocket:
    """Owns the socket `raw`, and uses its timeout. Every failure is an OSError.

    Only :meth:`abort` may be called from another thread.
    """

    def __init__(self, raw: socket.socket, session: TlsSession) -> None:
        self.raw = raw
        self._session = session
        self._unread = b""

    @property
    def peer_certificate(self) -> bytes | None:
        return self._session.peer_certificate

    def do_handshake(self) -> None:
        try:
            self._send_protocol_records()
            while not self._session.is_established:
                if not self._read_records():
                    raise ConnectionError(TLS_CLOSED)
                self._send_protocol_records()
        except TimeoutError:
            raise TimeoutError("the TLS handshake timed out") from None

    def sendall(self, data: bytes) -> None:
        for start in range(0, len(data), _CHUNK_BYTES):
            self.raw.sendall(self._session.encrypt(data[start : start + _CHUNK_BYTES]))

    def recv(self) -> bytes:
        """Wait for data and return all that is decrypted, or nothing at the end of the connection."""
        while not self._unread and self._read_records():
            pass
        data = self._unread
        self._unread = b""
        return data

    def detach(self, unread: bytes = b"") -> DetachedSocket:
        """Return the connection for the core, with the data that the caller has received but not consumed.

        The core gets a duplicate descriptor, so :meth:`abort` still works and :meth:`close` is still needed.
        """
        return DetachedSocket(self.raw, self._session, unread + self._unread)

    def abort(self) -> None:
        """Shut the socket down, waking any thread that waits on it."""
        with contextlib.suppress(OSError):  # already closed
            self.raw.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.raw.close()

    def _send_protocol_records(self) -> None:
        if records := self._session.encrypt(b""):
            self.raw.sendall(records)

    def _read_records(self) -> bool:
        if self._session.has_peer_closed or not (records := self.raw.recv(_CHUNK_BYTES)):
            return False
        try:
            self._unread += self._session.decrypt(records)
        except TlsError as error:
            with contextlib.suppress(OSError):  # the alert only helps the peer to name the cause
                self._send_protocol_records()
            raise ConnectionError(describe_error(error)) from None
        return True
