"""Test that Percona Toolkit walks through a freshly loaded table with a composite key."""

from __future__ import annotations

import subprocess
from contextlib import closing

import pytest

from tests.support.cluster import PASSWORD, Cluster
from tests.support.skips import needs_programs

pytestmark = [pytest.mark.client, needs_programs("pt-online-schema-change", "pt-table-checksum")]

ROWS = 20_000


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with closing(Cluster(tmp_path_factory.mktemp("percona"), readers=0)) as running:
        running.start()
        yield running


def fill(cursor, database):
    cursor.execute(f"CREATE DATABASE {database}")
    cursor.execute(f"CREATE TABLE {database}.t (a INT, b VARCHAR(20), n INT, PRIMARY KEY (a, b))")
    cursor.executemany(f"INSERT INTO {database}.t VALUES (%s, %s, %s)", [(n % 90, f"b{n}", n) for n in range(ROWS)])


def run_tool(cluster, program, *options, target=""):
    host, port = cluster.address().split(":")
    common = ["--no-version-check", "--recursion-method=none", "--chunk-size=1000"]
    command = [program, *common, *options, f"h={host},P={port},u=admin,p={PASSWORD}{target}"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=150)
    assert done.returncode == 0, done.stdout + done.stderr


def test_online_schema_change(cluster):
    with cluster.connect(autocommit=True) as connection, connection.cursor() as cursor:
        fill(cursor, "altered")
        run_tool(
            cluster, "pt-online-schema-change", "--alter=ADD z INT DEFAULT 1", "--execute", target=",D=altered,t=t"
        )
        cursor.execute("SELECT SUM(z), SUM(n) FROM altered.t")
        assert cursor.fetchone() == (ROWS, sum(range(ROWS)))


def test_table_checksum(cluster):
    with cluster.connect(autocommit=True) as connection, connection.cursor() as cursor:
        fill(cursor, "summed")
        run_tool(cluster, "pt-table-checksum", "--databases=summed")
        cursor.execute("SELECT SUM(this_cnt), COUNT(*) >= 20 FROM percona.checksums")
        assert cursor.fetchone() == (ROWS, 1)
