"""Two regions with their own keys and buckets, of which one is destroyed and rebuilt. The tests run in order."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing

import psycopg
import pymysql
import pytest

from aurora_mysql.encryption.local_key import create_key_file
from tests.support.cluster import PASSWORD, ask_process, wait_for
from tests.support.machines.bucket import STORE, delete_objects, serve_bucket
from tests.support.machines.network import address
from tests.support.machines.regions import RegionFleet, check_writer, wait_following
from tests.support.object_store import BUCKET
from tests.support.skips import needs_programs, require_postgresql

pytestmark = [pytest.mark.cluster, pytest.mark.fault, needs_programs("curl")]

EAST, WEST = 1, 2
CONFIG = f"""
postgresql_port = 5432
postgresql_reader_port = 5433
[chunk_store]
url = "s3://{BUCKET}/{{region}}"
endpoint = "{STORE}"
allow_http = true
upload_interval_s = 0.2
"""
ROWS = "SELECT v FROM d.t ORDER BY id"
NOW = "SELECT DATE_FORMAT(UTC_TIMESTAMP(6), '%Y-%m-%dT%H:%i:%s.%fZ')"
POSITION = NOW.replace("SELECT", "SELECT @@gtid_executed,")


@pytest.fixture(scope="module")
def fleet(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RegionFleet]:
    with ExitStack() as stack:
        require_postgresql()
        fleet = stack.enter_context(closing(RegionFleet(tmp_path_factory.mktemp("region-loss"), 1, CONFIG)))
        stack.enter_context(serve_bucket(fleet.network))
        fleet.start_region("east")
        fleet.query(EAST, "CREATE DATABASE d")
        fleet.query(EAST, "CREATE TABLE d.t (id INT AUTO_INCREMENT PRIMARY KEY, v TEXT)")
        insert(fleet, EAST, "in the checkpoint")
        with fleet.network.inside(EAST):
            ask_process(fleet[EAST].data_dir, "machine-1-1", "checkpoint", 60)
        insert(fleet, EAST, "in the seed's redo")
        fleet.start_region("west")
        yield fleet


def insert(fleet: RegionFleet, number: int, text: str) -> None:
    fleet.eventually(number, f'INSERT INTO d.t (v) VALUES ("{text}")')


def read_rows(fleet: RegionFleet, number: int) -> list[str]:
    return [text for (text,) in fleet.eventually(number, ROWS, "reader")]


def query_postgresql(fleet: RegionFleet, number: int, port: int, sql: str) -> list[tuple]:
    options = {"user": "admin", "password": PASSWORD, "dbname": "d", "autocommit": True, "connect_timeout": 20}
    with fleet.network.inside(), psycopg.connect(host=address(number), port=port, **options) as connection:
        cursor = connection.execute(sql)
        return cursor.fetchall() if cursor.description else []


def wait_for_rows(fleet: RegionFleet, primary: int, secondary: int) -> list[str]:
    wait_following(fleet[primary], fleet[secondary])
    rows = read_rows(fleet, primary)
    wait_for(lambda: read_rows(fleet, secondary) == rows, 20, "the same rows")
    return rows


def test_postgresql_and_a_backtrack_reach_the_secondary(fleet: RegionFleet) -> None:
    assert wait_for_rows(fleet, EAST, WEST) == ["in the checkpoint", "in the seed's redo"]
    query_postgresql(fleet, WEST, 5432, "CREATE TABLE p (i serial PRIMARY KEY)")
    assert query_postgresql(fleet, WEST, 5432, "INSERT INTO p DEFAULT VALUES RETURNING i") == [(1,)]
    ((before,),) = fleet.query(EAST, NOW)
    insert(fleet, EAST, "a mistake")
    assert "a mistake" in wait_for_rows(fleet, EAST, WEST)
    refused = fleet[WEST].cli("backtrack", "--to", before)
    assert refused.returncode == 1 and "secondary" in refused.stderr
    fleet[EAST].run("backtrack", "--to", before)
    assert "a mistake" not in wait_for_rows(fleet, EAST, WEST)
    assert query_postgresql(fleet, WEST, 5433, "SELECT i, pg_is_in_recovery() FROM p") == [(1, True)]


def read_binary_log(fleet: RegionFleet, number: int) -> list[tuple]:
    def read() -> list[tuple]:
        files = fleet.eventually(number, "SHOW BINARY LOGS")
        return [row[:3] for name, *_ in files for row in fleet.query(number, f"SHOW BINLOG EVENTS IN '{name}'")]

    return wait_for(read, 20, "the binary log")


def test_the_binary_log_continues_after_a_switchover_in_each_direction(fleet: RegionFleet) -> None:
    fleet.query(EAST, "SET PERSIST log_bin = ON")
    for primary, secondary, name in ((EAST, WEST, "west"), (WEST, EAST, "east")):
        read_binary_log(fleet, primary)
        insert(fleet, primary, f"before the switch to {name}")
        events, gtids = read_binary_log(fleet, primary), fleet.query(primary, "SELECT @@gtid_executed")
        fleet[secondary].run("region", "switch", name)
        assert fleet.eventually(secondary, "SELECT @@gtid_executed") == gtids
        assert read_binary_log(fleet, secondary)[: len(events)] == events
        wait_following(fleet[secondary], fleet[primary])
    assert query_postgresql(fleet, WEST, 5432, "INSERT INTO p DEFAULT VALUES RETURNING i")[0][0] > 1


def test_the_secondary_serves_backs_up_and_restores_without_the_first_region(fleet: RegionFleet) -> None:
    insert(fleet, EAST, "before the chosen time")
    ((chosen,),), earlier = fleet.query(EAST, NOW), read_rows(fleet, EAST)
    insert(fleet, EAST, "after the chosen time")
    rows, events = wait_for_rows(fleet, EAST, WEST), read_binary_log(fleet, EAST)
    fleet.cut()
    for _ in range(3):
        fleet.query(EAST, "FLUSH BINARY LOGS")
        insert(fleet, EAST, "lost")
    lost_file, ((lost_gtids, lost_time),) = read_binary_log(fleet, EAST)[-1][0], fleet.query(EAST, POSITION)
    refused = fleet[WEST].cli("restore", "--to", lost_time, "--target-dir", str(fleet.directory / "refused"))
    assert "has the primary's commits only up to" in refused.stderr
    assert fleet[WEST].ask("volume")["archive"]["complete_until"] < lost_time
    fleet.empty(EAST)
    (fleet.directory / "east.key").unlink()
    assert delete_objects(fleet.network, "east/") > 0
    fleet[WEST].run("region", "promote")
    fleet.network.heal()
    insert(fleet, WEST, "in the west")
    assert read_rows(fleet, WEST) == [*rows, "in the west"]
    wait_for(lambda: read_binary_log(fleet, WEST)[0] != events[0], 20, "a new binary log")
    # A consumer of the lost commits lacks purged GTIDs, and its file doesn't exist.
    assert fleet.query(WEST, f"SELECT GTID_SUBSET(@@gtid_purged, '{lost_gtids}')") == [(0,)]
    assert read_binary_log(fleet, WEST)[0][0] > lost_file
    ((now,),) = fleet.query(WEST, NOW)
    wait_for(lambda: (fleet[WEST].ask("volume")["archive"]["complete_until"] or "") >= now, 30, "the upload")
    fleet[WEST].run("backup", "verify")
    source = ("--from", f"s3://{BUCKET}/west", "--endpoint", STORE, "--allow-http")
    assert fleet.query_copy(fleet[WEST], ROWS, "restore", *source, "--to", chosen) == earlier


def test_the_first_region_is_built_again_and_takes_over(fleet: RegionFleet) -> None:
    create_key_file(fleet.directory / "east.key")
    fleet.write_config("east", primary="west")
    (config := fleet.directory / "east.toml").write_text(config.read_text() + "headless = true\n")
    fleet.start_region("east")
    wait_following(fleet[WEST], fleet[EAST])
    assert all(not one["listens_on"] for one in fleet[EAST].status()["instances"])
    with pytest.raises(pymysql.OperationalError, match="refused"):
        fleet.connect(EAST)
    rows = read_rows(fleet, WEST)
    fleet[WEST].run("region", "switch", "east")
    assert wait_for_rows(fleet, EAST, WEST) == rows
    assert (check_writer(fleet, EAST), check_writer(fleet, WEST)) == (True, False)
    assert [fleet[number].ask("volume")["archive"]["problems"] for number in (EAST, WEST)] == [[], []]
    fleet.assert_clean_logs()
