"""Three machines with a slow or no connection: no false commit timeout, and no state older than one served before."""

from __future__ import annotations

import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import Any

import pymysql
import pytest

from tests.support.cluster import wait_for
from tests.support.machines.fleet import Fleet, Host
from tests.support.machines.monotonic_reads import connect_to_instance

CONFIG = "[volume]\ncommit_timeout_s = 2.0\n[failover]\nwriter_wait_s = 1.0\n"
COUNT = "SELECT COUNT(*) FROM d.t"
#: The log lines of an instance that has decided whether to accept clients.
DECISIONS = ("available at LSN", "not accepting clients until")


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    with closing(Fleet(tmp_path_factory.mktemp("fleet"), CONFIG)) as fleet:
        fleet.start()
        fleet.query(1, "CREATE DATABASE d")
        fleet.query(1, "CREATE TABLE d.t (id INT AUTO_INCREMENT PRIMARY KEY)")
        yield fleet


def count_rows(connect: Callable[[], Any]) -> int | None:
    """Return the number of rows, or None if no server accepts the connection."""
    try:
        with connect() as connection, connection.cursor() as cursor:
            cursor.execute(COUNT)
            return int(cursor.fetchone()[0])
    except pymysql.OperationalError as error:
        if error.args[0] not in (2003, 2013):
            raise
        return None


def counts_at(fleet: Fleet, host: Host) -> set[int | None]:
    """Return what the machine's reader and instance endpoints answer."""
    return {
        count_rows(lambda: fleet.connect(host.number, "reader")),
        count_rows(lambda: connect_to_instance(fleet, host.number)),
    }


def count_decisions(host: Host) -> int:
    return sum(map(host.logs().count, DECISIONS))


@pytest.mark.parametrize(
    "fault",
    [
        "writer cut off",
        pytest.param("reader killed while cut off", marks=pytest.mark.exhaustive),
        pytest.param("one machine restarted alone", marks=pytest.mark.exhaustive),
    ],
)
def test_a_new_instance_accepts_no_clients_until_it_has_caught_up(fleet: Fleet, fault: str) -> None:
    writer, _ = fleet.writer()
    host = writer if fault == "writer cut off" else fleet[writer.number % 3 + 1]
    others = [number for number in (1, 2, 3) if number != host.number]
    fleet.query(writer.number, "INSERT INTO d.t () VALUES (), (), ()")
    ((served,),) = fleet.query(writer.number, COUNT)
    wait_for(lambda: counts_at(fleet, host) == {served}, 20, "the rows to be served")
    decisions = count_decisions(host)
    try:
        if fault == "one machine restarted alone":
            for number in (1, 2, 3):
                fleet[number].kill()
            host.begin()
        else:
            fleet.network.cut([host.number], others)
            if host is not writer:
                host.signal(signal.SIGKILL, *(one["id"] for one in own_instances(host)))
        wait_for(lambda: count_decisions(host) > decisions, 60, "the new instance to start", every_s=0.2)
        assert counts_at(fleet, host) == {None}
        assert [one["state"] for one in own_instances(host)] == ["starting"]
    finally:
        fleet.network.heal()
        for number in others:
            if not fleet[number].pids():
                fleet[number].begin()
    fleet.wait_healthy(host.number, timeout_s=90)
    wait_for(lambda: None not in counts_at(fleet, host), 20, "the endpoints to answer")
    assert counts_at(fleet, host) == {served}


def own_instances(host: Host) -> list[dict[str, Any]]:
    status = wait_for(host.status, 20, "the supervisor's status")
    return [one for one in status["instances"] if one["machine"] == host.name]


def test_a_slow_link_delays_commits_but_does_not_fail_them(fleet: Fleet) -> None:
    writer, _ = fleet.writer()
    fleet.query(writer.number, "CREATE TABLE d.blobs (v LONGBLOB)")
    limit = ("tc", "qdisc", "add", "dev", "wire", "root", "tbf", "rate", "5mbit", "burst", "32kb", "latency", "50ms")
    subprocess.run(fleet.network.command(writer.number, *limit), check=True)
    try:
        with ThreadPoolExecutor(1) as pool, fleet.connect(writer.number, read_timeout=90) as small_client:
            began_s, insert = time.monotonic(), f"INSERT INTO d.blobs VALUES (x'{os.urandom(1_500_000).hex()}')"
            large = pool.submit(fleet.query, writer.number, insert, read_timeout=90)
            while not large.done():
                small_client.query("INSERT INTO d.t () VALUES ()")
            large.result()
        assert time.monotonic() - began_s > 3, "the link was too fast to reach the commit timeout"
    finally:
        subprocess.run(fleet.network.command(writer.number, "tc", "qdisc", "del", "dev", "wire", "root"), check=True)
    assert fleet.query(writer.number, "SELECT LENGTH(v) FROM d.blobs") == [(1_500_000,)]
