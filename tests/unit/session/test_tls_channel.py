"""Test that a TLS channel serves every kind of key and client, with rustls where possible."""

from __future__ import annotations

import contextlib
import random
import socket
import ssl
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from aurora_mysql.session.client_hello import requests_small_records
from aurora_mysql.session.settings import ServerOptions
from aurora_mysql.session.tls import TlsChannel, TlsContext, server_context
from aurora_mysql.sql.context.variables.tls_policy import TlsPolicy
from tests.support.skips import needs_programs

VERSIONS = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]


class Link:
    """Connects an OpenSSL client to a channel in memory."""

    def __init__(self, server: TlsContext, client: ssl.SSLContext, session: ssl.SSLSession | None = None) -> None:
        self.channel = TlsChannel(server)
        self.to_client, self.to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.client = client.wrap_bio(self.to_client, self.to_server, session=session)

    def advance_client(self) -> bytes:
        with contextlib.suppress(ssl.SSLWantReadError):
            self.client.do_handshake()
        return self.to_server.read()

    def connect(self) -> Link:
        for _ in range(3):
            for byte in self.advance_client():
                self.channel.feed(bytes([byte]))
            self.to_client.write(self.channel.pending())
        assert self.channel.established
        assert (self.channel.cipher, self.channel.version) == (self.client.cipher(), self.client.version())
        self.echo(b"ping")
        return self

    def echo(self, data: bytes) -> None:
        self.client.write(data)
        self.to_client.write(self.channel.encrypt(self.channel.feed(self.to_server.read())))
        received = bytearray()
        while len(received) < len(data):
            received += self.client.read(1 << 16)
        assert received == data


def create_client(version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.maximum_version = version
    return context


def load(options: ServerOptions) -> TlsContext:
    context = server_context(options)
    assert context is not None
    return context


def run_openssl(directory: Path, arguments: str) -> None:
    subprocess.run(["openssl", *arguments.split()], cwd=directory, check=True, capture_output=True)


@pytest.fixture
def context(tmp_path: Path) -> TlsContext:
    return load(ServerOptions(tmp_path, secrets_key=b"encrypts the generated key"))


def test_a_policy_limits_the_versions_until_it_is_lifted(context: TlsContext) -> None:
    context = context.restrict(TlsPolicy(versions=("TLSv1.2",)))
    assert Link(context, create_client()).connect().channel.version == "TLSv1.2"
    context = context.restrict(TlsPolicy(versions=("TLSv1.3",)))
    assert Link(context, create_client()).connect().channel.native is not None
    with pytest.raises(ssl.SSLError):
        Link(context, create_client(ssl.TLSVersion.TLSv1_2)).connect()
    context = context.restrict(TlsPolicy())
    assert [Link(context, create_client(one)).connect().channel.version for one in VERSIONS] == ["TLSv1.2", "TLSv1.3"]


def test_a_policy_limits_the_ciphers_of_both_libraries(context: TlsContext) -> None:
    cipher, suite = "ECDHE-ECDSA-CHACHA20-POLY1305", "TLS_AES_128_GCM_SHA256"
    context = context.restrict(TlsPolicy(ciphers=(cipher,), suites=(suite,)))
    assert [Link(context, create_client(one)).connect().client.cipher()[0] for one in VERSIONS] == [cipher, suite]
    other = create_client(ssl.TLSVersion.TLSv1_2)
    other.set_ciphers("ECDHE-ECDSA-AES128-GCM-SHA256")
    with pytest.raises(ssl.SSLError):
        Link(context, other).connect()
    with pytest.raises(ssl.SSLError, match=r"doesn't allow TLSv1\.3 with TLS_AES_256"):
        Link(replace(context, native=None), create_client()).connect()


@pytest.mark.parametrize("version", VERSIONS)
def test_session_transfers_resumes_and_closes(context: TlsContext, version: ssl.TLSVersion) -> None:
    client = create_client(version)
    link = Link(context, client).connect()
    link.echo(random.Random(0).randbytes(3 << 20))
    resumed = Link(context, client, link.client.session).connect()
    assert resumed.client.session_reused
    assert bool(link.channel.native) == bool(resumed.channel.native) == (version == ssl.TLSVersion.TLSv1_3)
    assert link.channel.cipher == Link(TlsContext(context.openssl, None, {}), client).connect().channel.cipher
    link.to_client.write(link.channel.close_notify())
    assert link.client.read() == b""


@pytest.mark.parametrize(
    ("key", "is_native"),
    [
        ("rsa:2048", True),
        ("ed25519", True),
        ("ec -pkeyopt ec_paramgen_curve:P-384", True),
        ("ec -pkeyopt ec_paramgen_curve:P-521", False),
        ("rsa-pss", False),
    ],
)
@needs_programs("openssl")
def test_key_types(tmp_path: Path, key: str, is_native: bool) -> None:
    run_openssl(tmp_path, f"req -x509 -newkey {key} -nodes -subj /CN=server -keyout key -out cert")
    context = load(ServerOptions(tmp_path, tls_cert=tmp_path / "cert", tls_key=tmp_path / "key"))
    assert (Link(context, create_client()).connect().channel.native is not None) == is_native


@needs_programs("openssl")
def test_version_1_certificates(tmp_path: Path) -> None:
    run_openssl(tmp_path, "req -newkey ed25519 -nodes -subj /CN=old -keyout key -out request")
    run_openssl(tmp_path, "x509 -req -in request -signkey key -out cert")
    client = create_client()
    client.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    Link(load(ServerOptions(tmp_path, tls_cert=tmp_path / "cert", tls_key=tmp_path / "key")), client).connect()
    Link(load(ServerOptions(tmp_path, tls_ca=tmp_path / "cert")), client).connect()
    with pytest.raises(ssl.SSLError, match="CERTIFICATE_VERIFY_FAILED"):
        Link(load(ServerOptions(tmp_path, tls_ca=tmp_path / "server-cert.pem")), client).connect()


def test_openssl_serves_a_client_with_only_cbc(context: TlsContext) -> None:
    client = create_client(ssl.TLSVersion.TLSv1_2)
    client.set_ciphers("ECDHE-ECDSA-AES128-SHA256")
    assert Link(context, client).connect().channel.native is None


def test_openssl_serves_a_client_with_another_curve(context: TlsContext) -> None:
    client = create_client()
    client.set_ecdh_curve("secp521r1")
    assert Link(context, client).connect().channel.native is None


@pytest.mark.parametrize("groups", ["X25519:P-256:P-384", "P-256:P-384:X25519", "P-384:X25519:P-256"])
@needs_programs("openssl")
def test_native_session_uses_the_key_share_that_the_client_sent(context: TlsContext, groups: str) -> None:
    channel = TlsChannel(context)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(30)
        command = ["openssl", "s_client", "-groups", groups, "-connect", f"127.0.0.1:{listener.getsockname()[1]}"]
        with subprocess.Popen(command, stdin=subprocess.PIPE), listener.accept()[0] as client:
            while not channel.established and (data := client.recv(4096)):
                channel.feed(data)
                client.sendall(channel.pending())
    assert channel.established and channel.native is not None


def test_client_hello_in_two_records(context: TlsContext) -> None:
    link = Link(context, create_client())
    hello = link.advance_client()
    for part in (hello[5:60], hello[60:]):
        link.channel.feed(hello[:3] + len(part).to_bytes(2, "big") + part)
    link.connect()


def test_request_for_small_records_is_detected(context: TlsContext) -> None:
    hello = Link(context, create_client()).advance_client()
    assert not requests_small_records(hello)
    assert requests_small_records(hello + b"\x00\x01\x00\x01\x02")


def test_data_before_close_notify_is_delivered(context: TlsContext) -> None:
    link = Link(context, create_client()).connect()
    link.client.write(b"quit")
    with pytest.raises(ssl.SSLWantReadError):
        link.client.unwrap()
    assert link.channel.feed(link.to_server.read()) == b"quit"
    with pytest.raises(ssl.SSLError, match="after close_notify"):
        link.channel.feed(b"more")


def test_an_error_is_repeated_and_alerts_the_client(context: TlsContext) -> None:
    link = Link(context, create_client()).connect()
    link.client.write(b"query")
    for data in (link.to_server.read()[:-8] + bytes(8), b""):
        with pytest.raises(ssl.SSLError) as raised:
            link.channel.feed(data)
        assert "decrypt" in raised.value.reason
    link.to_client.write(link.channel.pending() + link.channel.encrypt(b"late") + link.channel.close_notify())
    with pytest.raises(ssl.SSLError, match="BAD_RECORD_MAC"):
        link.client.read()


def test_damaged_client_hello_raises_only_tls_errors(context: TlsContext) -> None:
    rng = random.Random(0)
    hello = Link(context, create_client()).advance_client()
    for position in range(len(hello)):
        channel = TlsChannel(context)
        with contextlib.suppress(ssl.SSLError):
            assert channel.feed(hello[:position] + rng.randbytes(1) + hello[position + 1 :]) == b""
        assert not channel.established
