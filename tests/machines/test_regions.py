"""Test an encrypted cluster with a second region: remote reads, a long partition, switchover and promotion.

The tests share the cluster and must run in order. Both regions have one machine, and share one configuration file.
"""

from __future__ import annotations

import hashlib
import secrets
import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pymysql
import pytest

from aurora_mysql.encryption.local_key import create_key_file
from tests.support.cluster import wait_for
from tests.support.machines.fleet import Fleet
from tests.support.machines.regions import check_writer, describe_region, wait_following

pytestmark = [pytest.mark.cluster, pytest.mark.fault]

CONFIG = """
routing_host = "0.0.0.0"
[volume]
checkpoint_interval_s = 2
segment_bytes = "1M"
[backup]
backup_retention_s = 0
backtrack_window_s = 0
redo_limit_bytes = "2M"
[manager]
enabled = false
"""
COUNT = "SELECT COUNT(*) FROM d.t"
EAST, WEST = 1, 2


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Fleet]:
    directory = tmp_path_factory.mktemp("regions")
    key = directory / "cluster.key"
    create_key_file(key)
    with closing(Fleet(directory, CONFIG)) as fleet:
        fleet.bootstrap("--key", f"local:{key}", "--region", "east")
        fleet.query(EAST, "CREATE DATABASE d")
        fleet.query(EAST, "CREATE TABLE d.t (id INT AUTO_INCREMENT PRIMARY KEY, v LONGTEXT)")
        fleet.query(EAST, "INSERT INTO d.t (v) VALUES ('first')")
        fleet.network.delay(fleet[WEST].number, 5)
        fleet.join(WEST, arguments=("--region", "west"))
        wait_following(fleet[EAST], fleet[WEST])
        yield fleet


def wait_replicated(fleet: Fleet, writer: int, reader: int) -> None:
    wanted = fleet.eventually(writer, COUNT)
    wait_for(lambda: fleet.eventually(reader, COUNT, "reader") == wanted, 60, "the other region", every_s=0.1)


def test_secondary_region_has_its_own_volume_and_reports_lag(fleet: Fleet) -> None:
    east, west = (fleet.wait_healthy(number) for number in (EAST, WEST))
    assert [{copy["machine"] for copy in one["volume"]["copies"]} for one in (east, west)] == [
        {"machine-1"},
        {"machine-2"},
    ]
    assert [(one["role"], one.get("is_leader")) for one in west["instances"]] == [("reader", True)]
    assert fleet[WEST].run("status").startswith("health            ok\n")
    fleet.eventually(WEST, "INSERT INTO d.t (v) VALUES ('by way of the west')")
    wait_replicated(fleet, EAST, WEST)
    assert fleet.query(WEST, "SELECT @@server_uuid", "reader") == fleet.query(EAST, "SELECT @@server_uuid")
    columns = "aws_region, highest_lsn_written, rpo_lag_in_milliseconds"
    regions = f"SELECT {columns} FROM information_schema.aurora_global_db_status"
    for number, endpoint in ((EAST, "cluster"), (WEST, "reader")):

        def level(number: int = number, endpoint: str = endpoint) -> list | None:
            rows = fleet.query(number, f"{regions} ORDER BY 1", endpoint)
            return rows if len(rows) == 2 and rows[0][1] == rows[1][1] and rows[1][2] > 0 else None

        east, west = wait_for(level, 10, "both regions at one LSN")
        assert (east[0], east[2], west[0]) == ("east", -1, "west")
    instances = "SELECT server_id, aws_region FROM information_schema.aurora_global_db_instance_status ORDER BY 1"
    wait_for(lambda: fleet.query(EAST, instances) == [("instance-1", "east"), ("machine-2-1", "west")], 10, "both")
    assert "is reachable" in fleet[WEST].cli("region", "promote").stderr
    assert "this region is a secondary" in fleet[WEST].cli("password", "reset").stderr


def test_secondary_region_forwards_and_routes_writes(fleet: Fleet) -> None:
    insert, ((count,),) = "INSERT INTO d.t (v) VALUES ('from the west')", fleet.query(EAST, COUNT)
    with fleet.connect(WEST, "reader") as session, session.cursor() as cursor:
        for sql in ("SET aurora_replica_read_consistency = 'SESSION'", insert, COUNT):
            cursor.execute(sql)
        assert cursor.fetchall() == ((count + 1,),)
        cursor.execute("SET aurora_replica_read_consistency = 'GLOBAL'")
        for added in range(2, 12):
            fleet.query(EAST, insert)
            cursor.execute(COUNT)
            assert cursor.fetchall() == ((count + added,),)
    fleet.query(WEST, insert, "routing")
    assert fleet.query(WEST, COUNT, "routing") == [(count + 12,)]
    assert fleet.query(EAST, "SELECT @@aurora_server_id FROM d.t LIMIT 1", "routing") == [("instance-1",)]


def test_definitions_accounts_and_large_commits_arrive(fleet: Fleet) -> None:
    fleet.query(EAST, "CREATE TABLE d.large (id INT PRIMARY KEY, v LONGBLOB)")
    values = [secrets.token_bytes(3 << 20) for _ in range(7)]  # more than a commit keeps in memory
    with fleet.connect(EAST, autocommit=False) as session, session.cursor() as cursor:
        cursor.executemany("INSERT INTO d.large VALUES (%s, %s)", list(enumerate(values)))
        session.commit()
    for sql in ("ALTER TABLE d.t ADD w INT", "CREATE USER ann IDENTIFIED BY 'pw'", "GRANT SELECT ON d.* TO ann"):
        fleet.query(EAST, sql)
    fleet.query(EAST, "INSERT INTO d.t (v) VALUES ('after them')")
    wait_replicated(fleet, EAST, WEST)
    digests = fleet.query(WEST, "SELECT MD5(v) FROM d.large ORDER BY id", "reader", user="ann", password="pw")
    assert digests == [(hashlib.md5(value).hexdigest(),) for value in values]
    assert fleet.query(WEST, "SELECT MAX(w) FROM d.t", "reader") == [(None,)]
    assert fleet[WEST].logs().count("seeding this region") == 1
    fleet.query(EAST, "DROP TABLE d.large")


def test_region_is_seeded_again_after_a_long_partition(fleet: Fleet) -> None:
    wait_following(fleet[EAST], fleet[WEST])
    copy = fleet[EAST].data_dir / "volume/az-a/copy-1"
    fleet.network.cut([EAST], [WEST])
    first = set(copy.glob("*.redo"))

    def collected() -> bool:
        fleet.query(EAST, f"INSERT INTO d.t (v) VALUES ('{secrets.token_hex(300_000)}')")
        return not any(path.exists() for path in first)

    wait_for(collected, 40, "the redo to go", every_s=0.3)
    for number, other in ((EAST, "secondary region west"), (WEST, "primary region east")):
        wait_for(lambda n=number, o=other: f"the {o} is unreachable" in fleet[n].run("status"), 20, "the health")
    assert describe_region(fleet[EAST], "west")["lag_ms"] > 4000
    fleet.network.heal()
    wait_following(fleet[EAST], fleet[WEST])
    wait_replicated(fleet, EAST, WEST)
    assert fleet[WEST].logs().count("seeding this region") == 2
    assert fleet[WEST].status()["backup"]["snapshots"] == []


def test_a_planned_switch_loses_nothing_and_moves_no_data(fleet: Fleet) -> None:
    fleet[EAST].run("snapshot", "create", "kept")
    fleet.query(EAST, "CREATE TABLE d.ticks (id INT AUTO_INCREMENT PRIMARY KEY, server TEXT)")
    event = "ON SCHEDULE EVERY 1 SECOND DO INSERT INTO d.ticks (server) VALUES (@@aurora_server_id)"
    fleet.query(EAST, "SET PERSIST event_scheduler = ON")
    fleet.query(EAST, f"CREATE EVENT d.tick {event}")
    ticks = "SELECT server FROM d.ticks ORDER BY id"
    before = fleet.query(EAST, COUNT)
    wait_for(lambda: fleet.query(EAST, ticks), 10, "the event")
    assert "no machine in region south" in fleet[EAST].cli("region", "switch", "south").stderr
    with fleet.connect(EAST, "routing") as routed, routed.cursor() as cursor:
        cursor.execute("SET @kept = 7")
        assert "region west has the writer" in fleet[EAST].run("region", "switch", "west")
        cursor.execute("SELECT @kept, @@aurora_server_id FROM d.t LIMIT 1 FOR UPDATE")
        assert cursor.fetchall() == ((7, "machine-2-1"),)
    assert fleet.eventually(EAST, "SELECT @@aurora_server_id") == [("machine-2-1",)]
    assert fleet.query(EAST, COUNT) == before
    wait_for(lambda: ("machine-2-1",) in fleet.query(WEST, ticks), 10, "the event in the west")
    fleet.query(WEST, "DROP EVENT d.tick")
    servers = [server for (server,) in fleet.query(WEST, ticks)]
    assert servers == sorted(servers)
    wait_following(fleet[WEST], fleet[EAST])
    assert "seeding" not in fleet[EAST].logs() and "kept" in fleet[EAST].run("snapshot", "list")
    assert (check_writer(fleet, EAST), check_writer(fleet, WEST)) == (False, True)


def test_promotion_after_a_crash_keeps_durable_commits_and_the_old_primary_follows(fleet: Fleet) -> None:
    fleet.query(WEST, "INSERT INTO d.t (v) VALUES ('durable in both')")
    lsn, before = wait_following(fleet[WEST], fleet[EAST]), fleet.query(WEST, COUNT)
    fleet.network.cut([EAST], [WEST])
    fleet.query(WEST, "INSERT INTO d.t (v) VALUES ('never arrives')")
    fleet[EAST].kill()
    fleet[EAST].begin()
    fleet[EAST].wait_ready()
    said = fleet[EAST].run("region", "promote")
    assert f"resumes at LSN {lsn}," in said and "lost: whatever was committed after" in said
    assert fleet.eventually(EAST, COUNT) == before
    check = said.rpartition("check /writer")[2].strip()
    assert check.endswith("generation=3")
    assert (check_writer(fleet, EAST, check), check_writer(fleet, WEST, check)) == (True, False)
    fleet.query(EAST, "INSERT INTO d.t (v) VALUES ('goes on')")
    fleet.network.heal()
    wait_following(fleet[EAST], fleet[WEST])
    last = "SELECT v FROM d.t ORDER BY id DESC LIMIT 2"
    assert fleet.eventually(WEST, last, "reader") == [("goes on",), ("durable in both",)]
    assert fleet[WEST].run("status").startswith("health            ok\n")
    (snapshot,) = fleet[WEST].status()["backup"]["snapshots"]
    assert snapshot.startswith("unplanned-global-failover-3-")


def test_a_rotation_names_the_region_that_shares_the_old_key(fleet: Fleet, tmp_path: Path) -> None:
    create_key_file(key := tmp_path / "new.key")
    assert "not changed: region west" in fleet[EAST].run("key", "rotate", "--key", f"local:{key}")
    assert [str(key) in fleet[number].run("key", "show") for number in (EAST, WEST)] == [True, False]
    fleet.query(EAST, "INSERT INTO d.t (v) VALUES ('after the rotation')")
    wait_replicated(fleet, EAST, WEST)


def test_a_removed_region_stays_read_only_until_it_is_promoted(fleet: Fleet) -> None:
    assert "is the primary" in fleet[WEST].cli("region", "remove", "east").stderr
    fleet[EAST].run("region", "remove", "west")
    wait_for(lambda: "region west was removed" in fleet[WEST].run("status"), 20, "the west to learn of it")
    assert fleet[EAST].run("status").startswith("health            ok\n")
    with pytest.raises(pymysql.OperationalError):
        fleet.query(WEST, "INSERT INTO d.t (v) VALUES ('refused')", "reader")
    before = fleet.query(EAST, COUNT)
    assert "as an independent cluster" in fleet[WEST].run("region", "promote")
    uuid = "SELECT @@server_uuid"
    wait_for(lambda: fleet.eventually(WEST, uuid) != fleet.query(EAST, uuid), 20, "the new id")
    fleet.eventually(WEST, "INSERT INTO d.t (v) VALUES ('only here')")
    assert fleet.query(EAST, COUNT) == before != fleet.query(WEST, COUNT)
    fleet[WEST].signal(signal.SIGKILL, "machine-2-1")
    assert fleet.eventually(WEST, COUNT) == [(before[0][0] + 1,)]
    fleet.assert_clean_logs()
