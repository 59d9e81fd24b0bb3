"""An instance that starts without a writer and without a read quorum never serves an older state than before."""

from __future__ import annotations

import signal
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

import pymysql
import pytest

from tests.support.cluster import wait_for
from tests.support.machines.fleet import Fleet, Host
from tests.support.machines.monotonic_reads import connect_to_instance

COUNT = "SELECT COUNT(*) FROM d.t"
#: The log lines of an instance that has decided whether to accept clients.
DECISIONS = ("available at LSN", "not accepting clients until")


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    with closing(Fleet(tmp_path_factory.mktemp("fleet"))) as fleet:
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


@pytest.mark.parametrize("fault", ["writer cut off", "reader killed while cut off", "one machine restarted alone"])
def test_it_accepts_no_clients_until_it_has_caught_up(fleet: Fleet, fault: str) -> None:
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
    fleet.wait_whole(host.number, timeout_s=90)
    wait_for(lambda: None not in counts_at(fleet, host), 20, "the endpoints to answer")
    assert counts_at(fleet, host) == {served}


def own_instances(host: Host) -> list[dict[str, Any]]:
    status = wait_for(host.status, 20, "the supervisor's status")
    return [one for one in status["instances"] if one["machine"] == host.name]
