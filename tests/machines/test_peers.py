"""Test a cluster that four machines form from one configuration file, and that emptied machines join again.

The tests share the cluster and must run in order.
"""

from __future__ import annotations

import json
import signal
import socket
import threading
from collections.abc import Iterator
from contextlib import closing

import pymysql
import pytest

from aurora_mysql.cluster.fleet.join import create_unverified_context
from aurora_mysql.cluster.fleet.signed_messages import WRONG_SECRET, Exchange
from aurora_mysql.cluster.fleet.tunnels import encode_line
from aurora_mysql.network.certificates import fingerprint
from tests.support.cluster import wait_for
from tests.support.machines.network import address
from tests.support.machines.peers import SECRET, PeerFleet

pytestmark = [pytest.mark.cluster, pytest.mark.fault]

ROWS = "SELECT i FROM d.t ORDER BY i"


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[PeerFleet]:
    peers = [address(number) for number in (1, 2, 3, 4)]
    with closing(PeerFleet(tmp_path_factory.mktemp("peers"), "remove_lost_after_s = 2\n", peers)) as fleet:
        yield fleet


def ask(fleet: PeerFleet, number: int, secret: str, request: dict, certificate: str = "") -> dict:
    """Send a signed request as a peer does, and return the raw answer."""
    with fleet.network.inside():
        connection = create_unverified_context().wrap_socket(socket.create_connection((address(number), 3310), 10))
    with connection, connection.makefile("rb") as lines:
        exchange = Exchange(secret.encode(), certificate or fingerprint(connection.getpeercert(True)))
        connection.sendall(encode_line({"to": "peer", "signed": exchange.sign("request", request)}))
        return json.loads(lines.readline())


def list_machines(fleet: PeerFleet, asked: int) -> dict[str, list[str]]:
    return {row["name"]: row["keeps"] for row in fleet[asked].ask("machines")["list"]}


def test_a_partition_delays_the_creation(fleet: PeerFleet) -> None:
    fleet.begin(4, 3)
    fleet.wait_for_output(3, f"only when all peers answer; {address(1)}: ")
    assert (fleet.probe(3, "/live"), fleet.probe(3, "/ready"), fleet.probe(3, "/health")) == (200, 503, 503)
    assert "this machine is waiting for its cluster" in fleet[3].cli("status").stderr
    assert "has not joined its peers' cluster yet" in fleet[3].cli("url").stderr
    fleet[1], fleet[2]
    fleet.network.cut([1], [3])
    fleet.begin(1, 2)
    fleet.wait_for_output(1, f"only when all peers answer; {address(3)}: no answer in time")
    fleet.wait_for_output(2, f"{address(1)} creates the cluster")
    assert fleet.read_cluster_ids() == {}


def test_a_waiting_machine_stops_cleanly(fleet: PeerFleet) -> None:
    assert fleet[4].run("stop") == "stopped\n"
    assert fleet[4].process.wait(10) == 0
    fleet.begin(4)


def test_the_peers_create_one_cluster_with_a_zone_on_each_of_the_first_three(fleet: PeerFleet) -> None:
    fleet.network.heal()
    fleet.wait_ready(1)
    keeps = list_machines(fleet, 1)
    assert [keeps[f"machine-{number}"] for number in (1, 2, 3)] == [["az-a"], ["az-b"], ["az-c"]]
    fleet.wait_ready(2, 3, 4)
    assert len(set(fleet.read_cluster_ids().values())) == 1
    assert "--join" not in fleet[1].output(), "a token must not reach the logs"
    for sql in ("CREATE DATABASE d", "CREATE TABLE d.t (i INT PRIMARY KEY)", "INSERT INTO d.t VALUES (1)"):
        fleet.query(4, sql)


def test_a_wrong_secret_is_refused_and_learns_nothing(fleet: PeerFleet) -> None:
    request = {"target": address(2)}
    assert json.loads(ask(fleet, 2, SECRET, request)["body"])["phase"] == "member"
    assert ask(fleet, 2, "x" * 32, request) == {"refused": WRONG_SECRET}
    assert ask(fleet, 2, "x" * 32, {**request, "join": {}}) == {"refused": WRONG_SECRET}
    # This is what a server in the middle could pass on.
    assert ask(fleet, 2, SECRET, request, certificate="0" * 64) == {"refused": WRONG_SECRET}


def test_a_rolling_restart_that_follows_ready_keeps_the_quorum(fleet: PeerFleet) -> None:
    acknowledged, errors, done = [], set(), threading.Event()

    def write() -> None:
        for number in range(100, 10**9):
            if done.wait(0.02):
                return
            try:
                fleet.query(4, f"INSERT INTO d.t VALUES ({number})")
                acknowledged.append(number)
            except pymysql.MySQLError as error:
                errors.add(error.args[0])

    client = threading.Thread(target=write)
    client.start()
    try:
        for number in (3, 2, 1):
            fleet.stop(number)
            before = len(acknowledged)
            wait_for(lambda before=before: len(acknowledged) > before + 1, 20, f"commits without machine {number}")
            fleet.begin(number)
            fleet.wait_ready(number)
    finally:
        done.set()
        client.join()
    assert "the writer has moved" in fleet[1].logs()
    assert 1180 not in errors
    assert set(acknowledged) <= {row[0] for row in fleet.query(1, ROWS)}
    fleet.query(1, "DELETE FROM d.t WHERE i >= 100")


def test_a_lost_reader_machine_is_removed_and_returns_with_its_directory(fleet: PeerFleet) -> None:
    fleet[4].kill()
    wait_for(lambda: "machine-4" not in list_machines(fleet, 1), 60, "the removal")
    fleet.eventually(1, "INSERT INTO d.t VALUES (2)")
    fleet.begin(4)
    fleet.wait_for_output(4, "joined as machine-4")
    fleet.wait_ready(4)
    assert fleet.query(4, ROWS, "reader") == [(1,), (2,)]


def test_a_machine_that_the_operator_has_removed_stays_out(fleet: PeerFleet) -> None:
    fleet[1].run("machine", "remove", "machine-4")
    assert fleet[4].process.wait(60) == 1
    assert "was removed from the cluster" in fleet[4].cli("start").stderr
    fleet.empty(4)


def test_the_emptied_first_machine_joins_again(fleet: PeerFleet) -> None:
    before = fleet.read_cluster_ids()
    fleet.empty(1)
    fleet.begin(1)
    fleet.wait_ready(1)
    assert fleet.read_cluster_ids() == before
    # The rebuilt copies are now needed for the quorum.
    fleet.stop(2)
    fleet.eventually(1, "INSERT INTO d.t VALUES (3)")
    fleet.begin(2)
    fleet.wait_ready(2)


def test_two_emptied_machines_wait_and_leave_the_survivor_alone(fleet: PeerFleet) -> None:
    if fleet.writer(3)[0].number == 3:
        fleet[3].run("failover")
        fleet.wait_healthy(3)
    wait_for(lambda: fleet.eventually(3, ROWS, "reader") == [(1,), (2,), (3,)], 20, "the reader to catch up")
    roster = (fleet[3].data_dir / "machine/roster.json").read_text()
    survivor = {3: fleet.read_cluster_ids()[3]}
    fleet.empty(1, 2)
    fleet.begin(1, 2, 4)
    for number in (1, 2):
        fleet.wait_for_output(number, f"run `aurora-mysql machine recover` on {address(3)}")
    assert fleet.probe(3, "/ready") == 200, "its reader still serves"
    assert fleet.query(3, ROWS, "reader") == [(1,), (2,), (3,)]
    fleet.stop(3)
    fleet.wait_for_output(1, f"only when all peers answer; {address(3)}: Connection refused\n")
    assert fleet.read_cluster_ids() == survivor
    assert (fleet[3].data_dir / "machine/roster.json").read_text() == roster


def test_the_waiting_machines_join_the_recovered_survivor(fleet: PeerFleet) -> None:
    fleet[3].run("machine", "recover", "--accept-data-loss")
    fleet.begin(3)
    fleet.wait_ready(1, 2, 3, 4)
    assert len(set(fleet.read_cluster_ids().values())) == 1
    assert list_machines(fleet, 1) == {
        "machine-1": ["az-a"],
        "machine-2": ["az-b"],
        "machine-3": ["az-c"],
        "machine-4": [],
    }
    assert fleet.query(1, ROWS) == [(1,), (2,), (3,)]


def test_a_join_token_still_admits_a_machine_that_is_not_listed(fleet: PeerFleet) -> None:
    assert "none of [machines] peers is an address of this machine" in fleet[5].cli("start").stderr
    fleet.token = fleet[2].ask("invite", valid_s=600)["token"]
    fleet.join(5)
    assert fleet.eventually(5, ROWS) == [(1,), (2,), (3,)]


def test_live_fails_without_the_supervisor(fleet: PeerFleet) -> None:
    fleet[5].signal(signal.SIGKILL, "supervisor")
    fleet[5].process.wait(10)
    assert (fleet.probe(5, "/live"), fleet.probe(5, "/ready"), fleet.probe(5, "/health")) == (503, 503, 200)


def test_a_surviving_reader_machine_prevents_a_new_cluster(fleet: PeerFleet) -> None:
    fleet.empty(1, 2, 3, 5)
    fleet.begin(1, 2, 3)
    fleet.wait_for_output(1, "Those machines store no zone")
    assert list(fleet.read_cluster_ids()) == [4]
