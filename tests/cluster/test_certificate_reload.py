"""Test that every endpoint presents a certificate that was renewed in a Kubernetes Secret."""

from __future__ import annotations

import socket
import ssl
import struct
from contextlib import closing
from functools import partial
from pathlib import Path

import pymysql

from tests.support.certificate_files import write_certificate
from tests.support.cluster import Cluster, wait_for
from tests.support.kubernetes_volumes import write_secret
from tests.support.skips import HAS_POSTGRESQL

POSTGRESQL_TLS_REQUEST = struct.pack("!II", 8, 80877103)


def is_trusted(cluster: Cluster, endpoint: str, certificate: Path) -> bool:
    context = ssl.create_default_context(cafile=certificate)
    try:
        if endpoint == "postgresql":
            with socket.create_connection(cluster.endpoints[endpoint], 30) as connection:
                connection.sendall(POSTGRESQL_TLS_REQUEST)
                assert connection.recv(1) == b"S"
                context.wrap_socket(connection, server_hostname="127.0.0.1").close()
        else:
            cluster.connect(endpoint, ssl=context).close()
    except (ssl.SSLError, pymysql.OperationalError) as error:
        assert "CERTIFICATE_VERIFY_FAILED" in str(error)
        return False
    return True


def test_all_endpoints_follow_a_secret(tmp_path: Path) -> None:
    old, old_key = write_certificate(tmp_path / "old", "127.0.0.1", days=100)
    new, new_key = write_certificate(tmp_path / "new", "127.0.0.1", days=100)
    secret = tmp_path / "secret"

    def publish(certificate: Path, key: Path) -> None:
        write_secret(secret, {"tls.crt": certificate.read_bytes(), "tls.key": key.read_bytes()})

    publish(old, old_key)
    config = f'[tls]\ncert = "{secret}/tls.crt"\nkey = "{secret}/tls.key"\n'
    endpoints = ["cluster", "reader", "routing"]
    if HAS_POSTGRESQL:
        config += "[endpoints]\npostgresql_port = 0\n"
        endpoints.append("postgresql")
    with closing(Cluster(tmp_path, readers=1, config=config)) as cluster:
        cluster.start()
        with cluster.connect("routing", ssl=ssl.create_default_context(cafile=old)) as earlier:
            publish(new, old_key)
            wait_for(lambda: cluster.logs().count("key values mismatch") == 3, 30, "a warning of each process")
            assert all(is_trusted(cluster, endpoint, old) for endpoint in endpoints)
            publish(new, new_key)
            for endpoint in endpoints:
                wait_for(partial(is_trusted, cluster, endpoint, new), 30, f"the new certificate at {endpoint}")
            assert earlier.cursor().execute("SELECT 1") == 1
        assert cluster.logs().count("key values mismatch") == 3
        publish(old, old_key)
        cluster.query("ALTER INSTANCE RELOAD TLS")
        assert is_trusted(cluster, "cluster", old)
        cluster.assert_clean_logs()
