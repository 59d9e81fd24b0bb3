"""Test the server certificate: its public file, expiry, renewal and ALTER INSTANCE RELOAD TLS."""

from __future__ import annotations

import asyncio
import datetime as dt
import os
import ssl
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pymysql
import pytest
from cryptography import x509

from aurora_mysql.session import server_certificate, tls
from aurora_mysql.session.mysql.packet_channel import PacketChannel
from aurora_mysql.session.server_certificate import ServerCertificate
from aurora_mysql.session.settings import ServerOptions
from aurora_mysql.sql.context.variables.tls_policy import TlsPolicy
from tests.support.accounts import Accounts
from tests.support.cluster import wait_for
from tests.support.fake_sql import FakeServer


def write_certificate(path: Path, *, days_left: float, password: bytes | None = None) -> Path:
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(tls, "_VALIDITY", dt.timedelta(days=days_left))
        path.write_bytes(tls._generate_self_signed(password))
    path.chmod(0o600)
    return path


def expiry_of(path: Path) -> dt.datetime:
    return x509.load_pem_x509_certificate(path.read_bytes()).not_valid_after_utc


def connect_verified(server: FakeServer, trusted: Path) -> pymysql.connections.Connection:
    context = ssl.create_default_context(cafile=str(trusted))
    return pymysql.connect(host="127.0.0.1", port=server.port, user="empty", password="", ssl=context)


@pytest.mark.parametrize("password", [None, b"secret"])
@pytest.mark.parametrize("days_left", [None, 5, -0.5], ids=["new", "existing", "expired"])
def test_clients_get_a_valid_certificate_without_the_key(
    tmp_path: Path, password: bytes | None, days_left: float | None
) -> None:
    private, public = tmp_path / "server.pem", tmp_path / "server-cert.pem"
    before = days_left and write_certificate(private, days_left=days_left, password=password).read_bytes()
    server = FakeServer(tmp_path, secrets_key=password)
    try:
        connect_verified(server, public).close()
    finally:
        server.close()
    assert b"PRIVATE KEY" not in public.read_bytes()
    assert (private.read_bytes() == before) == (days_left == 5)
    assert (b"ENCRYPTED PRIVATE KEY" in private.read_bytes()) == (password is not None)
    assert private.stat().st_mode & 0o777 == 0o600


def test_instances_that_start_together_renew_once(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    write_certificate(tmp_path / "server.pem", days_left=-0.5)
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(tls.server_context, [ServerOptions(tmp_path)] * 4))
    assert caplog.text.count("renewed") == 1


@pytest.mark.parametrize(("days_left", "warning"), [(-0.5, "expired on"), (10, "expires on"), (100, None)])
def test_expiry_is_logged_daily(
    tmp_path: Path,
    caplog: pytest.LogCaptureFixture,
    monkeypatch: pytest.MonkeyPatch,
    days_left: float,
    warning: str | None,
) -> None:
    own = write_certificate(tmp_path / "own.pem", days_left=days_left)
    before = own.read_bytes()
    with ThreadPoolExecutor(1) as pool:
        certificate = ServerCertificate(ServerOptions(tmp_path, tls_cert=own, tls_key=own), pool)
        certificate.check_expiry()
        monkeypatch.setattr(server_certificate, "_now", lambda: dt.datetime.now(dt.UTC) + dt.timedelta(hours=25))
        certificate.check_expiry()
    assert [str(warning) in message for message in caplog.messages] == ([True, True] if warning else [])
    assert own.read_bytes() == before


def test_a_running_server_renews_its_generated_certificate(tmp_path: Path) -> None:
    first_expiry = expiry_of(write_certificate(tmp_path / "server.pem", days_left=2 / 86400))
    server = FakeServer(tmp_path, timeout_check_interval_s=0.05)
    try:
        wait_for(lambda: server.services.certificate.validity[1] > first_expiry, 30, "the renewal")
        connect_verified(server, tmp_path / "server-cert.pem").close()
    finally:
        server.close()


def test_a_reload_keeps_the_policy(tmp_path: Path) -> None:
    with ThreadPoolExecutor(1) as pool:
        certificate = ServerCertificate(ServerOptions(tmp_path), pool)
        certificate.restrict(TlsPolicy(versions=("TLSv1.3",)))
        asyncio.run(certificate.reload())
    assert certificate.context.openssl.minimum_version == ssl.TLSVersion.TLSv1_3


def test_a_login_is_refused_if_a_router_has_not_followed_the_policy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    server = FakeServer(tmp_path)
    try:
        server.services.certificate.restrict(TlsPolicy(versions=("TLSv1.3",)))
        connect_verified(server, tmp_path / "server-cert.pem").close()
        monkeypatch.setattr(PacketChannel, "tls_details", ("TLSv1.2", "ECDHE-ECDSA-AES128-GCM-SHA256"))
        with pytest.raises(pymysql.MySQLError, match="1043"):
            connect_verified(server, tmp_path / "server-cert.pem")
    finally:
        server.close()


def test_a_reload_changes_only_new_connections(tmp_path: Path) -> None:
    own = write_certificate(tmp_path / "own.pem", days_left=50)
    server = FakeServer(tmp_path, tls_cert=own, tls_key=own, timeout_check_interval_s=1000)
    try:
        with connect_verified(server, own) as earlier:
            write_certificate(own, days_left=90)
            with pytest.raises(pymysql.OperationalError, match="CERTIFICATE_VERIFY_FAILED"):
                connect_verified(server, own)
            server.call(server.services.certificate.reload)
            connect_verified(server, own).close()
            earlier.ping(reconnect=False)
    finally:
        server.close()


def test_alter_instance_reload_tls(tmp_path: Path) -> None:
    own = write_certificate(tmp_path / "own.pem", days_left=50)

    async def work(pool: ThreadPoolExecutor) -> None:
        async with Accounts(tmp_path / "engine") as accounts:

            async def shown_expiry() -> dt.datetime:
                [(_, text)] = await accounts.answer("admin", "SHOW STATUS LIKE 'Ssl_server_not_after'")
                return dt.datetime.fromtimestamp(ssl.cert_time_to_seconds(text), dt.UTC)

            settings = ServerOptions(tmp_path, tls_cert=own, tls_key=own)
            accounts.services.certificate = ServerCertificate(settings, pool)
            first = expiry_of(own)
            second = expiry_of(write_certificate(own, days_left=90))
            assert await accounts.answer("admin", "CREATE USER ann") is None
            assert await accounts.answer("ann", "ALTER INSTANCE RELOAD TLS") == 1227
            assert await shown_expiry() == first
            assert await accounts.answer("admin", "ALTER INSTANCE RELOAD TLS") is None
            assert await shown_expiry() == second
            own.write_text("no certificate")
            assert await accounts.answer("admin", "ALTER INSTANCE RELOAD TLS FOR CHANNEL mysql_main") == 3888
            assert await shown_expiry() == second
            assert await accounts.answer("admin", "ALTER INSTANCE ROTATE INNODB MASTER KEY") == 1235

    with ThreadPoolExecutor(1) as pool:
        asyncio.run(work(pool))


@pytest.mark.parametrize("changed", ["server.pem", "ca.pem"])
def test_a_changed_file_is_loaded_once_even_if_it_keeps_its_time(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, changed: str
) -> None:
    caplog.set_level("INFO")
    authority = write_certificate(tmp_path / "ca.pem", days_left=50)

    async def check(certificate: ServerCertificate) -> object:
        for _ in range(3):
            certificate.check_files()
            await certificate._file_check
        return certificate.context

    with ThreadPoolExecutor(1) as pool:
        certificate = ServerCertificate(ServerOptions(tmp_path, tls_ca=authority), pool)
        first, path = certificate.context, tmp_path / changed
        assert asyncio.run(check(certificate)) is first
        status = path.stat()
        path.unlink()
        assert asyncio.run(check(certificate)) is first and not path.exists()
        os.utime(write_certificate(path, days_left=90), ns=(status.st_atime_ns, status.st_mtime_ns))
        assert asyncio.run(check(certificate)) is not first
    assert caplog.text.count("stays in use") == caplog.text.count("reloaded the TLS certificate") == 1
