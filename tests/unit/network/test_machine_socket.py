"""The core's TLS between machines, with itself and with OpenSSL, which earlier releases use."""

from __future__ import annotations

import socket
import ssl
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest

from aurora_mysql.network.certificates import fingerprint
from aurora_mysql.network.error_text import describe_error
from aurora_mysql.network.machine_socket import MachineSocket
from aurora_mysql.network.node_directory import NodeDirectory
from tests.support.machine_identities import create_identities

_MESSAGE = bytes(range(256)) * 300
_PAIRS = pytest.mark.parametrize("libraries", [("core", "core"), ("core", "openssl"), ("openssl", "core")], ids=str)


def _exchange(raw: socket.socket, node: NodeDirectory, library: str, is_server: bool) -> str:
    """Send and receive a message, the server first, and return the peer's fingerprint."""
    raw.settimeout(30)
    connection: MachineSocket | ssl.SSLSocket
    if library == "core":
        connection = MachineSocket(raw, node.tls.accept() if is_server else node.tls.connect())
    else:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_OPTIONAL
        context.load_verify_locations(node.directory / "authority.pem")
        if library != "anonymous":
            context.load_cert_chain(node.directory / "own.pem", node.directory / "own.key")
        connection = context.wrap_socket(raw, is_server, do_handshake_on_connect=False)
    try:
        connection.do_handshake()
        is_core = isinstance(connection, MachineSocket)
        certificate = connection.peer_certificate if is_core else connection.getpeercert(True)
        if is_server:
            connection.sendall(_MESSAGE)
        received = b""
        while len(received) < len(_MESSAGE) and (data := connection.recv()):
            received += data
        assert received == _MESSAGE
        if not is_server:
            connection.sendall(_MESSAGE)
        return fingerprint(certificate)
    finally:
        connection.close()


def _connect(client: NodeDirectory, server: NodeDirectory, libraries: tuple[str, str]) -> list[Future[str]]:
    ends = zip(socket.socketpair(), (client, server), libraries, (False, True), strict=True)
    with ThreadPoolExecutor(2) as pool:
        return [pool.submit(_exchange, *end) for end in ends]


@_PAIRS
def test_machines_learn_each_others_certificates(tmp_path: Path, libraries: tuple[str, str]) -> None:
    client, server = create_identities(tmp_path, "a", "b")
    seen = [end.result() for end in _connect(client, server, libraries)]
    assert seen == [fingerprint(node.read_file("own.pem")) for node in (server, client)]


def test_a_joining_machine_needs_no_certificate(tmp_path: Path) -> None:
    client, server = create_identities(tmp_path, "a", "b")
    assert _connect(client, server, ("anonymous", "core"))[1].result() == ""


@_PAIRS
@pytest.mark.parametrize("foreign", [0, 1], ids=["client", "server"])
def test_a_certificate_of_another_cluster_is_refused(tmp_path: Path, libraries: tuple[str, str], foreign: int) -> None:
    nodes = create_identities(tmp_path, "a", "b")
    (other,) = create_identities(tmp_path / "other", "c")
    nodes[foreign].write_files({name: other.read_file(name) for name in ("own.pem", "own.key")})
    ends = _connect(nodes[0], nodes[1], libraries)
    for end, message in ((ends[foreign], "it does not accept"), (ends[1 - foreign], "its certificate is not trusted")):
        error = end.exception()
        assert isinstance(error, OSError)
        assert describe_error(error).startswith(message)


@pytest.mark.parametrize(
    ("answer", "message"), [(b"", "closed the TLS connection"), (b"HTTP/1.1 400\r\n", "does not answer with TLS")]
)
def test_a_server_without_tls_is_described(tmp_path: Path, answer: bytes, message: str) -> None:
    (node,) = create_identities(tmp_path, "a")
    raw, server = socket.socketpair()
    with raw, server:
        server.sendall(answer)
        server.shutdown(socket.SHUT_WR)
        with pytest.raises(ConnectionError, match=message):
            MachineSocket(raw, node.tls.connect()).do_handshake()
