"""Global databases with several secondaries, with one list of peers for all regions, and with rare faults."""

from __future__ import annotations

import signal
from contextlib import closing
from pathlib import Path

import pymysql
import pytest

from aurora_mysql.encryption.local_key import create_key_file
from tests.support.cluster import wait_for
from tests.support.machines.fleet import Fleet
from tests.support.machines.network import address
from tests.support.machines.peers import PeerFleet
from tests.support.machines.regions import check_writer, describe_region, wait_following
from tests.support.upgrade_load import UpgradeLoad

pytestmark = [pytest.mark.cluster, pytest.mark.fault, pytest.mark.exhaustive]

EAST, WEST, SOUTH = 1, 2, 3
ROWS = "SELECT i FROM d.t ORDER BY i"


def create_table(fleet: Fleet) -> None:
    for sql in ("CREATE DATABASE d", "CREATE TABLE d.t (i INT PRIMARY KEY)", "INSERT INTO d.t VALUES (1)"):
        fleet.eventually(1, sql)


def wait_for_rows(fleet: Fleet, *rows: int) -> None:
    for number in fleet.hosts:
        wait_for(lambda n=number: [i for (i,) in fleet.eventually(n, ROWS, "reader")] == [*rows], 30, "the rows")


def test_a_secondary_that_is_ahead_of_the_promoted_one_keeps_its_commits_and_follows(tmp_path: Path) -> None:
    with closing(Fleet(tmp_path, PeerFleet.COMMON_CONFIG)) as fleet:
        fleet.bootstrap("--region", "east")
        create_table(fleet)
        for number, name in ((WEST, "west"), (SOUTH, "south")):
            fleet.join(number, arguments=("--region", name))
            wait_following(fleet[EAST], fleet[number])
        wait_for(lambda: describe_region(fleet[WEST], "south").get("state") == "following", 30, "both secondaries")
        fleet.network.cut([WEST], [EAST, SOUTH])
        fleet.query(EAST, "INSERT INTO d.t VALUES (2)")
        wait_following(fleet[EAST], fleet[SOUTH])
        fleet[EAST].kill()
        fleet[WEST].run("region", "promote")
        fleet.eventually(WEST, "INSERT INTO d.t VALUES (3)")
        fleet.network.heal()
        wait_following(fleet[WEST], fleet[SOUTH])
        # The old primary misses a second change of the primary.
        fleet[WEST].run("region", "switch", "south")
        fleet.eventually(WEST, "INSERT INTO d.t VALUES (4)")
        fleet[EAST].begin()
        for number in (EAST, WEST):
            wait_following(fleet[SOUTH], fleet[number])
        wait_for_rows(fleet, 1, 3, 4)
        assert [len(host.status()["backup"]["snapshots"]) for host in fleet.hosts.values()] == [1, 0, 1]
        fleet[WEST].run("region", "switch", "east")
        fleet.eventually(SOUTH, "INSERT INTO d.t VALUES (5)")
        wait_for_rows(fleet, 1, 3, 4, 5)
        assert [check_writer(fleet, number) for number in fleet.hosts] == [True, False, False]
        assert fleet[WEST].logs().count("seeding this region") == 1
        fleet.assert_clean_logs()


def test_regions_with_one_list_of_peers_restart_and_upgrade_in_turn(tmp_path: Path) -> None:
    east, west = (1, 2, 3), (4, 5, 6)
    with closing(PeerFleet(tmp_path, peers=[*map(address, east + west)])) as fleet:
        fleet.begin(*east)
        for number in west:
            fleet[number].begin("--region", "west")
        fleet.wait_ready(*east, *west)
        assert len(fleet.wait_healthy(4, 90)["machines"]["list"]) == 3
        with UpgradeLoad(lambda endpoint: fleet.connect(3, endpoint, read_timeout=90)) as load:
            for number in (*west, *east):
                load.wait_for_commits()
                fleet[number].run("upgrade")
            load.wait_for_commits()
            load.stop_and_check_sessions()
        wait_following(fleet[1], fleet[4])
        # An emptied machine returns to its region without the flag.
        fleet.empty(5)
        fleet.begin(5)
        fleet.wait_ready(5)
        assert describe_region(fleet[5])["name"] == "west"
        fleet[5].run("region", "switch", "west")
        with fleet.connect(4) as session:
            load.check_rows(session)
        assert sum(fleet[number].logs().count("seeding this region") for number in east) == 0
        fleet.assert_clean_logs()


def test_a_deposed_writer_without_a_supervisor_is_fenced(tmp_path: Path) -> None:
    with closing(Fleet(tmp_path, PeerFleet.COMMON_CONFIG)) as fleet:
        fleet.start()
        create_table(fleet)
        fleet.join(4, arguments=("--region", "west"))
        wait_following(fleet[1], fleet[4])
        fleet.network.cut([1, 2, 3], [4])
        fleet[4].run("region", "promote")
        with fleet.connect(1) as session:
            fleet[1].signal(signal.SIGSTOP, "supervisor")
            fleet.network.heal()
            with pytest.raises(pymysql.OperationalError):
                wait_for(lambda: session.query("UPDATE d.t SET i = i + 1") < 0, 60, "the writer to stop", every_s=0.1)
        fleet[1].signal(signal.SIGCONT, "supervisor")
        wait_following(fleet[4], fleet[2])
        wait_for_rows(fleet, 1)


def test_a_recovered_primary_leaves_its_global_database(tmp_path: Path) -> None:
    create_key_file(key := tmp_path / "west.key")
    with closing(Fleet(tmp_path, PeerFleet.COMMON_CONFIG)) as fleet:
        fleet.start()
        create_table(fleet)
        refused = fleet[4].cli("start", "--join", fleet.token, "--region", "west", "--key", f"local:{key}")
        assert "can't have an encrypted secondary" in refused.stderr
        fleet.join(4, arguments=("--region", "west"))
        wait_following(fleet[1], fleet[4])
        ((old_id,),) = fleet.query(1, "SELECT @@server_uuid")
        for number in (1, 2, 3):
            fleet[number].kill()
        assert "to be rebuilt: region west" in fleet[1].run("machine", "recover", "--accept-data-loss")
        fleet[1].begin()
        fleet.eventually(1, "INSERT INTO d.t VALUES (2)")
        assert fleet.query(1, "SELECT @@server_uuid") != [(old_id,)]
        assert (check_writer(fleet, 1), check_writer(fleet, 1, f"?cluster_id={old_id}")) == (True, False)
        assert fleet.query(4, ROWS, "reader") == [(1,)]
        wait_for(lambda: "the primary region main is unreachable" in fleet[4].run("status"), 20, "the health")
