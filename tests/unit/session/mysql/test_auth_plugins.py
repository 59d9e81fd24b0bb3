"""Test the registry of authentication plugins, with a cleartext plugin that exists only here."""

from __future__ import annotations

import asyncio
import ssl
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pymysql
import pytest
from mysql_mimic.auth import AbstractClearPasswordAuthPlugin

from aurora_mysql.catalog.accounts import User
from aurora_mysql.errors import MySQLError
from aurora_mysql.session.mysql.auth import new_scramble
from aurora_mysql.session.mysql.auth_plugins import PluginRegistry
from aurora_mysql.session.mysql.protocol import server_packets
from aurora_mysql.session.mysql.protocol.client_packets import LoginRequest
from aurora_mysql.session.mysql.protocol.constants import SERVER_CAPABILITIES
from aurora_mysql.session.tls import LoginKey
from tests.support.accounts import Accounts
from tests.support.fake_sql import ACCOUNTS, FakeServer
from tests.support.raw_client import RawClient


class TokenPlugin(AbstractClearPasswordAuthPlugin):
    name = "TestTokenPlugin"

    async def check(self, username: str, password: str) -> str | None:
        return username if password == f"token of {username}" else None


@pytest.fixture
def token_server(server: FakeServer, monkeypatch: pytest.MonkeyPatch) -> FakeServer:
    server.server.authenticator.plugins.register(TokenPlugin())
    monkeypatch.setitem(ACCOUNTS, "robot", User("robot", "%", TokenPlugin.name))
    monkeypatch.setitem(ACCOUNTS, "owner", User("owner", "%", "mysql_no_login"))
    return server


def test_one_class_and_one_registration_add_a_plugin(token_server: FakeServer) -> None:
    assert TokenPlugin.name in token_server.services.auth_plugins
    options: dict[str, Any] = {"host": "127.0.0.1", "port": token_server.port, "ssl": {"verify_mode": "none"}}
    pymysql.connect(user="robot", password="token of robot", **options).close()
    for user, password in (("robot", "token of app"), ("robot", ""), ("owner", "")):
        with pytest.raises(pymysql.OperationalError, match="1045"):
            pymysql.connect(user=user, password=password, **options)


@pytest.mark.parametrize("user", ["robot", "owner"])
def test_no_login_and_cleartext_without_tls_look_like_an_unknown_user(token_server: FakeServer, user: str) -> None:
    client = RawClient(token_server.port)
    assert client.log_in(user, b"x" * 20).startswith(b"\xfecaching_sha2_password\0")
    client.send(b"y" * 32)
    assert client.read() == b"\1\4"
    client.send(b"z" * 256)
    assert client.read().startswith(b"\xff" + (1045).to_bytes(2, "little"))
    client.close()


@pytest.mark.parametrize(
    "response", [b"", b"token of robot", b"\xff\0", b"token of robot\0" + bytes(20_000)], ids=lambda data: len(data)
)
def test_malformed_cleartext_is_refused(token_server: FakeServer, response: bytes) -> None:
    class SecureIO:
        secure = True

    request = LoginRequest("robot", response, "", "mysql_clear_password", 255, SERVER_CAPABILITIES)
    login = token_server.server.authenticator.login
    with pytest.raises(MySQLError) as caught:
        token_server.call(lambda: login(SecureIO(), request, new_scramble(), "127.0.0.1", "localhost"))
    assert caught.value.errno == 1045


def test_statements_know_the_registered_plugins(tmp_path: Path) -> None:
    async def work(registry: PluginRegistry) -> None:
        async with Accounts(tmp_path / "engine") as accounts:
            accounts.services.auth_plugins = registry.names
            create = "CREATE USER robot IDENTIFIED WITH testtokenplugin"
            assert await accounts.answer("admin", create) == 1524
            registry.register(TokenPlugin())
            assert await accounts.answer("admin", create) is None
            assert TokenPlugin.name in [row[0] for row in await accounts.answer("admin", "SHOW PLUGINS")]
            assert await accounts.answer("admin", "CREATE USER owner IDENTIFIED BY 'pw'") is None
            assert await accounts.answer("admin", "ALTER USER owner IDENTIFIED WITH mysql_no_login") is None
            # Setting a password must not turn the account into one that can log in.
            assert await accounts.answer("admin", "ALTER USER owner IDENTIFIED BY 'pw'") == 1235
            assert await accounts.answer("admin", "SET PASSWORD FOR owner = ''") is None
            users = accounts.services.engine.catalog.users
            assert (users["owner", "%"].plugin, users["owner", "%"].auth_string) == ("mysql_no_login", "")
            assert users["robot", "%"].plugin == TokenPlugin.name

    with ThreadPoolExecutor(1) as pool:
        asyncio.run(work(PluginRegistry(LoginKey(tmp_path), pool)))


def test_packets_from_mysql_mimic() -> None:
    scramble = b"abcdefghijklmnopqrst"
    assert server_packets.greeting("8.0", 2**32 + 7, scramble, 0x01088200, "p") == (
        b"\x0a8.0\0\7\0\0\0abcdefgh\0\0\x82\xff\2\0\x08\1\x15" + bytes(10) + b"ijklmnopqrst\0p\0"
    )
    assert server_packets.auth_switch("p", scramble) == b"\xfep\0" + scramble + b"\0"
    assert server_packets.eof(0x4003, 70_000) == b"\xfe\xff\xff\3\x40"


def test_session_status_has_the_negotiated_tls_parameters(server: FakeServer, tmp_path: Path) -> None:
    context = ssl.create_default_context(cafile=tmp_path / "server-cert.pem")
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    context.set_ciphers("ECDHE-ECDSA-AES128-GCM-SHA256")
    with pymysql.connect(host="127.0.0.1", port=server.port, user="app", password="s3cret", ssl=context):
        status = next(iter(server.services.processes)).status
        assert (status["Ssl_version"], status["Ssl_cipher"]) == ("TLSv1.2", "ECDHE-ECDSA-AES128-GCM-SHA256")
