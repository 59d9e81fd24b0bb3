"""One cluster with raised `[failover]` limits: short stalls leave the writer in place, and `stop` hands it over."""

from __future__ import annotations

import signal
import time
from collections.abc import Iterator
from contextlib import closing

import psycopg
import pytest

from tests.support.cluster import PASSWORD, wait_for
from tests.support.machines.fleet import Fleet
from tests.support.machines.network import address
from tests.support.skips import require_postgresql

pytestmark = [pytest.mark.cluster, pytest.mark.fault]

#: Longer than the 1.6 s after which the default limits replace the writer.
STALL_S = 2.5


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    require_postgresql()
    config = "postgresql_port = 5432\npostgresql_reader_port = 5433\n[failover]\nhang_timeout_s = 4.0"
    with closing(Fleet(tmp_path_factory.mktemp("handover"), config)) as fleet:
        fleet.start()
        fleet.query(1, "CREATE DATABASE d")
        fleet.query(1, "CREATE TABLE d.t (i INT PRIMARY KEY AUTO_INCREMENT)")
        yield fleet


def query_postgresql(fleet: Fleet, number: int, port: int, sql: str) -> list:
    options = {"user": "admin", "password": PASSWORD, "dbname": "d", "sslmode": "require"}
    with fleet.network.inside(), psycopg.connect(host=address(number), port=port, **options) as connection:
        return connection.execute(sql).fetchall()


def test_every_machine_has_both_postgresql_endpoints(fleet: Fleet) -> None:
    for number in fleet.hosts:
        assert query_postgresql(fleet, number, 5432, "INSERT INTO t DEFAULT VALUES RETURNING i") == [(number,)]
        assert query_postgresql(fleet, number, 5433, "SELECT pg_is_in_recovery()") == [(True,)]


@pytest.mark.parametrize(
    "stalled",
    ["the writer's machine", pytest.param("the other machines", marks=pytest.mark.exhaustive), "all storage services"],
)
def test_a_stall_within_the_limits_keeps_the_writer(fleet: Fleet, stalled: str) -> None:
    writer, instance = fleet.writer()
    others = [host for host in fleet.hosts.values() if host is not writer]
    hosts = {"the writer's machine": [writer], "the other machines": others}.get(stalled, [writer, *others])
    names = ["machine.storage"] if stalled == "all storage services" else []
    before = writer.pids()[instance], writer.status()["volume"]["epoch"]
    with fleet.connect(writer.number) as session:
        for host in hosts:
            host.signal(signal.SIGSTOP, *names)
        time.sleep(STALL_S)  # the length of the fault
        for host in hosts:
            host.signal(signal.SIGCONT)
        session.query("INSERT INTO d.t VALUES ()")
    assert (writer.pids()[instance], fleet.wait_healthy()["volume"]["epoch"]) == before


@pytest.mark.parametrize("how", ["the stop command", "SIGTERM"])
def test_a_stop_hands_the_writer_over_first(fleet: Fleet, how: str) -> None:
    writer, _ = fleet.writer()
    other = next(host for host in fleet.hosts.values() if host is not writer)
    rows = fleet.query(other.number, "SELECT * FROM d.t")
    if how == "SIGTERM":
        writer.process.terminate()
    else:
        writer.run("stop")
    assert writer.process.wait(60) == 0
    # Without the handover the others would wait for 8 s of silence.
    assert "the writer has moved to" in writer.logs()
    assert other.status()["volume"] is not None
    assert fleet.eventually(other.number, "SELECT * FROM d.t") == rows
    fleet.query(other.number, "INSERT INTO d.t VALUES ()")
    assert query_postgresql(fleet, other.number, 5432, "SELECT count(*) FROM t") == [(len(rows) + 1,)]
    if how != "SIGTERM":
        writer.begin()
        writer.wait_ready()


def test_the_writer_stays_when_the_others_have_no_quorum_without_it(fleet: Fleet) -> None:
    """The previous test has left one machine stopped."""
    running = [host for host in fleet.hosts.values() if host.process.poll() is None]
    instances = wait_for(running[0].status, 10, "a status")["instances"]
    name = next(one["machine"] for one in instances if one["role"] == "writer")
    (writer,), (other,) = ([host for host in running if (host.name == name) == wanted] for wanted in (True, False))
    promotions = other.logs().count("is the writer of epoch")
    writer.process.terminate()
    assert writer.process.wait(60) == 0
    assert other.logs().count("is the writer of epoch") == promotions
    fleet.assert_clean_logs()
