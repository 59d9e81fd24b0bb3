"""Connect obstore to a server whose own certificate is marked as an authority, as `openssl req -x509` marks it.

obstore's TLS library refuses such a certificate even if it is trusted, and OpenSSL accepts it. So obstore sends plain
requests to a proxy on a loopback port, which copies them to that one server over a connection that OpenSSL has
verified. The proxy has no credentials: the requests are already signed.
"""

from __future__ import annotations

import asyncio
import fnmatch
import logging
import os
import socket
import ssl
import threading
from contextlib import closing

from cryptography import x509

log = logging.getLogger(__name__)

_MAX_CONNECTIONS = 128
_BUFFER_BYTES = 256 << 10
_CONNECT_TIMEOUT_S, _DISCARD_TIMEOUT_S = 5.0, 30.0


def needs_relay(pem: bytes, host: str) -> bool:
    """Return True if one of the trusted certificates is both an authority and a certificate for `host`."""
    for block in pem.split(b"-----BEGIN CERTIFICATE-----")[1:]:
        try:
            extensions = x509.load_pem_x509_certificate(b"-----BEGIN CERTIFICATE-----" + block).extensions
            is_authority = extensions.get_extension_for_class(x509.BasicConstraints).value.ca
            names = extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        except (x509.ExtensionNotFound, x509.DuplicateExtension, x509.InvalidVersion, ValueError):
            continue  # it names no host
        patterns = [*names.get_values_for_type(x509.DNSName), *map(str, names.get_values_for_type(x509.IPAddress))]
        if is_authority and any(fnmatch.fnmatchcase(host, pattern.lower()) for pattern in patterns):
            return True
    return False


class _Relay:
    """The proxy for one server. Its thread runs until the process ends."""

    def __init__(self, host: str, port: int, context: ssl.SSLContext) -> None:
        self._host, self._port, self.context = host, port, context
        self._connections: set[asyncio.StreamWriter] = set()
        listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{listener.getsockname()[1]}"
        threading.Thread(target=lambda: asyncio.run(self._serve(listener)), name="tls-relay", daemon=True).start()

    async def _serve(self, listener: socket.socket) -> None:
        server = await asyncio.start_server(self._accept, sock=listener, limit=_BUFFER_BYTES)
        await server.serve_forever()

    async def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._connections.add(writer)
        try:
            if len(self._connections) <= _MAX_CONNECTIONS:
                await self._forward(reader, writer)
        except OSError as error:
            log.debug("a connection to %s has ended: %s", self._host, error)  # obstore reports it to its caller
        finally:
            self._connections.remove(writer)
            writer.close()

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            async with asyncio.timeout(_CONNECT_TIMEOUT_S):
                responses, requests = await asyncio.open_connection(
                    self._host, self._port, ssl=self.context, limit=_BUFFER_BYTES
                )
        except OSError as error:
            await _refuse(reader, writer, error)
            return
        with closing(requests):
            copies = [asyncio.create_task(_copy(*pair)) for pair in ((reader, requests), (responses, writer))]
            await asyncio.wait(copies, return_when=asyncio.FIRST_COMPLETED)
            for copy in copies:
                copy.cancel()


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        while data := await reader.read(_BUFFER_BYTES):
            writer.write(data)
            await writer.drain()
    except OSError as error:
        log.debug("a connection to a bucket has ended: %s", error)  # obstore reports it to its caller


async def _refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, error: OSError) -> None:
    """Answer the request with the reason why the server can't be reached, in the form of an S3 error."""
    if isinstance(error, ssl.SSLCertVerificationError):
        cause = f"invalid TLS certificate: {error.verify_message}"
    elif isinstance(error, ssl.SSLError | socket.gaierror):
        cause = str(error.strerror)
    else:
        cause = os.strerror(error.errno) if error.errno else "connection failed"
    body = f"<Error><Code>{cause}</Code></Error>".encode()
    async with asyncio.timeout(_DISCARD_TIMEOUT_S):
        await reader.read(_BUFFER_BYTES)
        writer.write(
            b"HTTP/1.1 502 Bad Gateway\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
        )
        while await reader.read(_BUFFER_BYTES):  # closing with unread data would reset the connection
            pass


_lock = threading.Lock()
#: By process id, since a forked process lacks the thread, and by server and file of certificates.
_relays: dict[tuple[int, str, int, str], _Relay] = {}


def open_relay(host: str, port: int, ca_path: str, pem: bytes) -> str:
    """Return the URL of a server's proxy. From now on it trusts `pem`, the content of `ca_path`. Raises OSError."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_default_certs()
    context.load_verify_locations(cadata=pem.decode("ascii", "ignore"))
    key = os.getpid(), host, port, ca_path
    with _lock:
        if key not in _relays:
            _relays[key] = _Relay(host, port, context)
        _relays[key].context = context
        return _relays[key].url
