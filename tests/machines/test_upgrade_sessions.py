"""Sessions on every kind of endpoint survive `aurora-mysql upgrade` on the machines of a cluster."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.machines.fleet import Fleet
from tests.support.machines.network import CLIENT, address


@pytest.fixture
def fleet(tmp_path: Path) -> Iterator[Fleet]:
    with closing(Fleet(tmp_path, 'routing_host = "0.0.0.0"')) as fleet:
        fleet.start()
        fleet.query(1, "CREATE DATABASE routed")
        fleet.query(1, "CREATE TABLE routed.t (i INT PRIMARY KEY)")
        yield fleet


@pytest.mark.exhaustive  # test_upgrade_from_release.py upgrades three machines by default
def test_an_upgrade_keeps_sessions_on_all_machines(fleet: Fleet) -> None:
    host, _ = fleet.writer()
    other = fleet[host.number % 3 + 1]
    sessions = [
        fleet.connect(number, endpoint) for number in (host.number, other.number) for endpoint in ("cluster", "reader")
    ]
    for number, session in enumerate(sessions):
        session.query(f"SET @mine = {number}")
    routed = fleet.connect(other.number, "routing")
    routed.query("SET @mine = 200")
    for upgraded in (other, host):
        before = upgraded.pids()
        upgraded.run("upgrade")
        assert {name for name, pid in upgraded.pids().items() if before.get(name) == pid} == {
            "supervisor",
            "machine.etcd",
        }
    with routed:
        routed.query("INSERT INTO routed.t VALUES (@mine)")
    assert fleet.query(host.number, "SELECT MAX(i) FROM routed.t", "routing") == [(200,)]
    for number, session in enumerate(sessions):
        with session, session.cursor() as cursor:
            cursor.execute("SELECT @mine, USER(), @@innodb_read_only")
            assert cursor.fetchall()[0][: 3 - number % 2] == (number, f"admin@{address(CLIENT)}", 0)[: 3 - number % 2]
