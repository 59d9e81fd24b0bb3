"""Test TLS with generated, user-supplied and unusable certificates."""

from __future__ import annotations

import asyncio
import base64
import shutil
import ssl
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pymysql
import pytest

from aurora_mysql.errors import ConfigError, mysql_error
from aurora_mysql.network import certificates
from aurora_mysql.session.mysql.protocol.constants import CLIENT_SSL
from aurora_mysql.session.settings import ServerOptions
from aurora_mysql.session.tls import HandshakeLimiter, LoginKey, TlsChannel, ensure_secret_file, server_context
from tests.support.fake_sql import FakeServer
from tests.support.raw_client import CAPABILITIES, RawClient, login_packet


def test_instances_share_the_first_generated_certificate(tmp_path: Path) -> None:
    server_context(ServerOptions(tmp_path))
    first = (tmp_path / "server.pem").read_bytes()
    server_context(ServerOptions(tmp_path))
    assert (tmp_path / "server.pem").read_bytes() == first
    assert LoginKey(tmp_path).public_pem == LoginKey(tmp_path).public_pem
    assert sorted(p.name for p in tmp_path.iterdir()) == ["login-key.pem", "server-cert.pem", "server.pem"]


def test_a_damaged_login_key_is_refused_unless_it_still_works(tmp_path: Path) -> None:
    LoginKey(tmp_path)
    path = tmp_path / "login-key.pem"
    first, *lines, last = path.read_bytes().splitlines()
    whole, refused = base64.b64decode(b"".join(lines)), 0
    for offset in (*range(40), *range(40, len(whole), 8)):
        damaged = whole[:offset] + bytes([whole[offset] ^ 1]) + whole[offset + 1 :]
        path.write_bytes(b"\n".join([first, base64.encodebytes(damaged).strip(), last]))
        try:
            key = LoginKey(tmp_path)
        except ConfigError:
            refused += 1
        else:
            assert key.decrypt(key.encrypt(b"password")) == b"password"
    assert refused >= 256 // 8  # at least the bytes of the modulus


def test_a_login_key_of_another_algorithm_is_refused(tmp_path: Path) -> None:
    (tmp_path / "login-key.pem").write_text(certificates.new_key())
    with pytest.raises(ConfigError, match="login key is not an RSA key"):
        LoginKey(tmp_path)


def test_instances_that_start_together_generate_one_key(tmp_path: Path) -> None:
    made = []

    def make() -> bytes:
        made.append(True)
        return LoginKey(tmp_path / f"slow-{len(made)}").public_pem

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda _: ensure_secret_file(tmp_path / "key", make), range(4)))
    assert made == [True]


def test_the_slower_of_two_writers_keeps_the_first_file(tmp_path: Path) -> None:
    path = tmp_path / "key"

    def slow() -> bytes:
        path.write_bytes(b"first")
        return b"second"

    assert ensure_secret_file(path, slow).read_bytes() == b"first"
    assert [p.name for p in tmp_path.iterdir()] == ["key"]


def test_user_supplied_certificate_is_used(tmp_path: Path) -> None:
    own, data = tmp_path / "own", tmp_path / "data"
    server_context(ServerOptions(own))
    shutil.copy(own / "server.pem", tmp_path / "mine.pem")
    server = FakeServer(data, tls_cert=tmp_path / "mine.pem", tls_key=tmp_path / "mine.pem")
    try:
        context = ssl.create_default_context(cafile=str(tmp_path / "mine.pem"))
        pymysql.connect(host="127.0.0.1", port=server.port, user="empty", password="", ssl=context).close()
        assert not (data / "server.pem").exists()
    finally:
        server.close()


@pytest.mark.parametrize("content", [None, b"no certificate"])
def test_unusable_certificate_is_a_config_error(tmp_path: Path, content: bytes | None) -> None:
    if content is not None:
        (tmp_path / "bad.pem").write_bytes(content)
    with pytest.raises(ConfigError, match=r"bad\.pem"):
        server_context(ServerOptions(tmp_path, tls_cert=tmp_path / "bad.pem"))


def test_unwritable_directory_is_a_config_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_bytes(b"")
    with pytest.raises(ConfigError, match=r"server\.pem"):
        server_context(ServerOptions(tmp_path / "file"))


def test_without_tls_the_request_is_a_bad_handshake(tmp_path: Path) -> None:
    server = FakeServer(tmp_path, tls=False)
    try:
        client = RawClient(server.port)
        client.read()
        client.send(b"\x05\xae\x03\x00" + bytes(28))
        assert client.read()[1:3] == (1043).to_bytes(2, "little")
    finally:
        server.close()


def test_invalid_client_hello_closes_only_that_connection(server: FakeServer) -> None:
    client = RawClient(server.port)
    client.read()
    client.send((0x0800 | 0x0200).to_bytes(4, "little") + bytes(28))
    client.raw(b"this is not TLS at all" * 10)
    while client.read():
        pass  # an alert, then the end
    RawClient(server.port).log_in()


def test_one_handshake_runs_per_loop_iteration(tmp_path: Path) -> None:
    """Each concurrent client is served in its own event loop iteration, and its data stays in order."""
    served: list[tuple[int, str, bytes]] = []

    async def work() -> None:
        turns = HandshakeLimiter()
        context = server_context(ServerOptions(tmp_path))
        assert context is not None
        channels = {name: TlsChannel(context) for name in "abc"}
        now = 0

        def receive(name: str, data: bytes) -> None:
            if not turns.defer(channels[name], data, partial(receive, name)):
                served.append((now, name, data))

        for data in (b"1", b"2"):
            for name in channels:
                receive(name, data)
        for now in range(1, 9):  # noqa: B007
            await asyncio.sleep(0)

    asyncio.run(work())
    assert [(name, data) for _, name, data in served] == [(name, data) for data in (b"1", b"2") for name in "abc"]
    assert len({turn for turn, _, _ in served}) == len(served)


def test_many_clients_log_in_at_once(server: FakeServer) -> None:
    def log_in(_: int) -> int:
        connection = pymysql.connect(host="127.0.0.1", port=server.port, user="empty", password="", ssl={"ca": None})
        connection.close()
        return 1

    with ThreadPoolExecutor(16) as clients:
        assert sum(clients.map(log_in, range(48))) == 48


def test_closing_sessions_tolerates_an_unfinished_tls_handshake(server: FakeServer) -> None:
    client = RawClient(server.port)
    client.read()
    client.send(login_packet("", capabilities=CAPABILITIES | CLIENT_SSL)[:32])
    server.wait_until(lambda: any(connection.secure for connection in server.server.connections.half_open))
    assert server.run(lambda: server.server.close_sessions(error=mysql_error(1053))) == 1
    assert client.read() == b""
