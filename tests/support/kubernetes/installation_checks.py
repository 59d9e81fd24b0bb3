"""Checks of a new release: its endpoints, certificates, metrics, logs and the placement of its pods."""

from __future__ import annotations

import json
import urllib.request
from contextlib import closing

import psycopg
import pymysql
import pytest
from cryptography import x509

from tests.support.certificate_files import write_certificate
from tests.support.cluster import wait_for
from tests.support.kubernetes.release import CHART, STEP_S, Client, Release, run_program
from tests.support.mysql_server import find_programs

_MARKER = "a value that must not be readable on a volume"


def check_install(release: Release) -> None:
    """Install without values, and verify the encryption, the Services' names, the metrics and the logs."""
    release.install()
    status = release.wait_for_health()
    assert status["encryption"]["enabled"]
    zones = {machine["name"]: machine["keeps"] for machine in status["machines"]["list"]}
    assert zones == {"db-0": ["az-a"], "db-1": ["az-b"], "db-2": ["az-c"]}, zones

    writer = release.open_client()
    writer.query("CREATE DATABASE shop")
    writer.query("CREATE TABLE shop.note (id INT PRIMARY KEY, body TEXT)")
    writer.query(f"INSERT INTO shop.note VALUES (1, '{_MARKER}')")
    assert _MARKER in release.execute(1, "aurora-mysql", "client", "-e", "SELECT body FROM shop.note")
    assert release.execute(0, "sh", "-c", f"grep -rlsF -D skip '{_MARKER}' data/cluster /tmp; true") == ""
    _check_identity(release)
    with pytest.raises(pymysql.OperationalError, match="3159"):
        password = release.read_secret("admin", "password")
        pymysql.connect(host=release.format_host(), user="admin", password=password, ssl_disabled=True)

    writers = 0
    for name, pod in release.list_pods().items():
        with urllib.request.urlopen(f"http://{pod['status']['podIP']}:9104/metrics", timeout=30) as response:
            writers += "aurora_mysql_writer 1.0" in response.read().decode().splitlines()
        assert pod["status"]["containerStatuses"][0]["restartCount"] == 0, f"{name} has restarted"
    assert writers == 1
    last_lines = release.execute(1, "sh", "-c", "tail -qn 1 data/cluster/log/*-1.log").splitlines()
    assert last_lines and last_lines[0][-30:] in release.kubectl("logs", "db-1"), last_lines


def _check_identity(release: Release) -> None:
    authority = release.directory / "ca.crt"
    authority.write_text(release.read_authority())
    login = ["--user=admin", f"--password={release.read_secret('admin', 'password')}"]
    mysql = [find_programs() / "mysql", "--no-defaults", *login, "--ssl-mode=VERIFY_IDENTITY", f"--ssl-ca={authority}"]
    for suffix, is_read_only in (("", 0), ("-reader", 1)):
        for domain in ("", ".svc", ".svc.cluster.local"):
            host = f"db{suffix}.{release.namespace}{domain}"
            assert run_program(*mysql, "-h", host, "-Ne", "SELECT @@innodb_read_only") == f"{is_read_only}\n"
    assert run_program(*mysql, "-h", release.format_host("-routing"), "-Ne", "SELECT COUNT(*) FROM shop.note") == "1\n"
    with pytest.raises(AssertionError, match="certificate verify failed"):
        run_program(*mysql, "-h", release.get("service", "db")["spec"]["clusterIP"], "-e", "SELECT 1")


def check_certificates(release: Release) -> None:
    """Renew the generated certificate and a user's own one. No pod restarts for that, and no session ends."""
    release.install()
    pods = release.list_pod_ids()
    client = release.open_client()
    with closing(client.connect()) as session:
        release.kubectl("delete", "secret", "db-tls")
        release.upgrade("tls.extraNames={db.example.com}")
        _wait_for_certificate(client, release.read_secret("tls", "tls.crt"))
        session.ping(reconnect=False)
    assert release.list_pod_ids() == pods

    authority = write_certificate(release.directory / "authority", is_authority=True)
    client = Client(release.format_host(), release.read_secret("admin", "password"), authority[0].read_text())
    for name in ("first", "renewed"):
        certificate, key = write_certificate(release.directory / name, release.format_host(), issuer=authority)
        release.create_secret("own", {"tls.crt": certificate.read_text(), "tls.key": key.read_text()})
        release.upgrade("tls.existingSecret=own")
        _wait_for_certificate(client, certificate.read_text())


def _wait_for_certificate(client: Client, text: str) -> None:
    wanted = x509.load_pem_x509_certificate(text.encode())

    def is_served() -> bool:
        with closing(client.connect()) as connection:
            return x509.load_der_x509_certificate(connection._sock.getpeercert(binary_form=True)) == wanted

    wait_for(is_served, STEP_S, "the new certificate", every_s=2)


def check_postgresql(release: Release) -> None:
    """Reach the writer and a reader through the PostgreSQL Services."""
    release.install("postgresql.enabled=true")
    release.wait_for_health()
    release.open_client().query("CREATE DATABASE shop")
    authority = release.directory / "ca.crt"
    authority.write_text(release.read_authority())
    login = {"user": "admin", "password": release.read_secret("admin", "password"), "dbname": "shop"}
    login |= {"sslmode": "verify-full", "sslrootcert": str(authority)}
    for suffix, is_reader in (("-postgresql", False), ("-postgresql-reader", True)):
        for _ in range(6):  # the Service picks a pod for each connection
            with psycopg.connect(host=release.format_host(suffix), **login) as connection:
                assert connection.execute("SELECT pg_is_in_recovery()").fetchone() == (is_reader,)


def check_spreading(release: Release) -> None:
    """Let the scheduler place six pods on six nodes in three zones. These nodes have no kubelet, so nothing runs."""
    zones = {f"{release.namespace}-{number}": zone for number, zone in enumerate("aaaabc")}
    nodes = [_describe_node(name, zone) for name, zone in zones.items()]
    release.kubectl("create", "--filename=-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": nodes}))
    try:
        values = "readers=5,spread.zones=required,nodeSelector.simulated=yes,tolerations[0].operator=Exists"
        release.helm("install", release.name, CHART, f"--set={values}")

        def list_nodes() -> list[str]:
            placed = [pod["spec"].get("nodeName") for _, pod in sorted(release.list_pods().items())]
            return placed if len(placed) == 6 and all(placed) else []

        placed = wait_for(list_nodes, STEP_S, "the scheduler", every_s=1)
        assert sorted(zones[node] for node in placed[:3]) == ["a", "b", "c"], placed
        print(f"   zones of the pods: {' '.join(zones[node] for node in placed)}")
    finally:
        release.kubectl("delete", "nodes", *zones)


def _describe_node(name: str, zone: str) -> dict[str, object]:
    labels = {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone, "simulated": "yes"}
    status = {"capacity": {"cpu": "8", "memory": "32Gi", "pods": "100"}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}, "status": status}
