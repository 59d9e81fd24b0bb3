"""Test init_connect and connect_timeout. The expected answers are those of MySQL 8.0."""

from __future__ import annotations

import select
import ssl
import struct

import pymysql
import pytest

from aurora_mysql.session.mysql.protocol.constants import CLIENT_SSL
from tests.support.fake_sql import FakeServer
from tests.support.local_server import query, run_local_server
from tests.support.raw_client import CAPABILITIES, RawClient, login_packet

COM_RESET_CONNECTION = 0x1F


@pytest.fixture(scope="module")
def local(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("logins")) as running:
        with running.connect() as connection:
            query(connection, "CREATE TABLE logins (who VARCHAR(99))")
            query(connection, "CREATE USER app, operator")
            query(connection, "GRANT ALL ON d.* TO app, operator")
            query(connection, "GRANT CONNECTION_ADMIN ON *.* TO operator")
        yield running


@pytest.fixture
def admin(local):
    with local.connect() as connection:
        yield connection
        query(connection, "SET GLOBAL init_connect = DEFAULT, connect_timeout = DEFAULT")


def set_init_connect(admin, sql):
    query(admin, f"SET GLOBAL init_connect = {admin.escape(sql)}")
    assert query(admin, "SHOW WARNINGS") == []


@pytest.mark.parametrize(
    ("sql", "question", "answer"),
    [
        ("SET time_zone = '+02:00'", "SELECT @@time_zone", "+02:00"),
        ("SET @a = 1; SELECT * FROM logins; SET @a = @a + 1", "SELECT @a", 2),
        ("INSERT INTO logins VALUES (CURRENT_USER())", "SELECT GROUP_CONCAT(who) FROM logins", "app@%"),
    ],
)
def test_init_connect_runs_for_ordinary_accounts(local, admin, sql, question, answer):
    set_init_connect(admin, sql)
    with local.connect(user="operator") as connection:
        assert query(connection, question) != [(answer,)]
    with local.connect(user="app") as connection:
        assert query(connection, question) == [(answer,)]
        with pytest.raises(pymysql.ProgrammingError):
            query(connection, "DO 1; DO 2")


def test_init_connect_does_not_run_again_after_a_reset(local, admin):
    set_init_connect(admin, "SET @a = 1")
    with local.connect(user="app") as connection:
        connection._execute_command(COM_RESET_CONNECTION, b"")
        connection._read_ok_packet()
        assert query(connection, "SELECT @a") == [(None,)]


@pytest.mark.parametrize("sql", ["SET @a = 1; invalid", "SELECT * FROM mysql.user", "DO (SELECT 1 UNION SELECT 2)"])
def test_a_failed_init_connect_ends_the_connection(local, admin, sql):
    set_init_connect(admin, sql)
    with pytest.raises(pymysql.MySQLError, match=r"1184.*db: 'd' user: 'app'.*\(init_connect command failed\)"):
        local.connect(user="app")
    local.connect(user="operator").close()


def test_set_global_changes_the_connect_timeout(local, admin):
    query(admin, "SET GLOBAL connect_timeout = 2")
    client = RawClient(local.port, timeout_s=8)
    client.read()
    assert client.read() == b""
    client.close()


@pytest.fixture
def impatient(tmp_path):
    fake = FakeServer(tmp_path, connect_timeout_s=1.0, timeout_check_interval_s=0.02)
    yield fake
    fake.close()


def pause(client, duration_s=0.4):
    """Keep the server waiting, and return True if it sent something or closed the connection."""
    return bool(select.select([client.socket], [], [], duration_s)[0])


def test_each_step_of_a_tls_login_has_the_whole_timeout(impatient):
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.maximum_version = ssl.TLSVersion.TLSv1_2  # which sends nothing after its handshake
    client = RawClient(impatient.port)
    client.read()
    pause(client)
    client.send(struct.pack("<IIB23x", CAPABILITIES | CLIENT_SSL, 1 << 24, 255))
    pause(client)
    client.socket = context.wrap_socket(client.socket)
    pause(client)
    client.send(login_packet("empty_native", b"", CAPABILITIES | CLIENT_SSL), 2)
    assert client.read()[:1] == b"\0"
    client.close()


def test_a_login_packet_may_arrive_in_slow_parts(impatient):
    client, login = RawClient(impatient.port), login_packet("empty_native")
    client.read()
    for part in (len(login).to_bytes(3, "little") + b"\1", login[:9], login[9:]):
        pause(client)
        client.raw(part)
    assert client.read()[:1] == b"\0"
    client.close()


def test_a_login_that_never_pauses_still_ends(tmp_path):
    server = FakeServer(tmp_path, connect_timeout_s=0.2, timeout_check_interval_s=0.02)
    try:
        client = RawClient(server.port)
        client.read()
        client.raw((1000).to_bytes(3, "little") + b"\1")
        assert any(client.raw(b"\0") or pause(client, 0.02) for _ in range(900))
        assert client.read() == b""
        client.close()
    finally:
        server.close()
