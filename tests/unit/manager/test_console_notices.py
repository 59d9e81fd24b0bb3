"""The console says which zones fail together, and which lock blocks a session."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from aurora_mysql.manager.console.activity import ClusterReader
from aurora_mysql.manager.console.placement import Placement, describe_shared_disks
from tests.support.cluster import wait_for
from tests.support.local_server import query, run_local_server

ZONES = ("az-a", "az-b", "az-c")


def test_copies_in_one_directory_share_a_disk_and_copies_on_machines_do_not(tmp_path):
    copies, placement = [{"az": zone, "path": str(tmp_path), "machine": ""} for zone in ZONES], Placement(None)
    wait_for(lambda: "one machine and one disk" in asyncio.run(placement.describe(copies)), 10, "the disk to be known")
    assert asyncio.run(placement.describe([copy | {"machine": copy["az"]} for copy in copies])) is None


@pytest.mark.parametrize(
    ("devices", "disks"),
    [
        ((1, 2, 3), ""),
        ((1, 2, 1), " Zones az-a and az-c share a disk."),
        ((1, 1, None), " Zones az-a and az-b share a disk."),
    ],
)
def test_zones_on_several_disks_still_share_their_machine(devices, disks):
    copies = [{"az": zone, "path": zone} for zone in ZONES]
    notice = describe_shared_disks(copies, dict(zip(ZONES, devices, strict=True)))
    assert notice == f"All zones share one machine, and stop together if it fails.{disks}"


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with run_local_server(tmp_path_factory.mktemp("locks")) as server, server.connect() as connection:
        query(connection, "CREATE TABLE t (id INT PRIMARY KEY, n INT)")
        query(connection, "INSERT INTO t VALUES (1, 1), (2, 2)")
        yield server


def read_chains(connection):
    async def run(sql, **_):
        with connection.cursor() as cursor:
            cursor.execute(sql)
            return {"columns": [item[0] for item in cursor.description], "rows": cursor.fetchall(), "truncated": False}

    return asyncio.run(ClusterReader(SimpleNamespace(ref=SimpleNamespace(query=run)), ["a"]).read_sessions())[1]


@pytest.mark.parametrize(
    ("holding", "waiting", "lock"),
    [
        ("UPDATE t SET n = n + 1", "UPDATE t SET n = 0 WHERE id = 1", "an exclusive lock on the whole table"),
        ("SELECT * FROM t FOR SHARE", "UPDATE t SET n = 3 WHERE id = 1", "a shared lock on the whole table"),
        ("SELECT * FROM t WHERE id = 9 FOR UPDATE", "INSERT INTO t VALUES (9, 9)", "a lock on a gap between rows of"),
        ("DELETE FROM t WHERE id = 2", "UPDATE t SET n = 0 WHERE id = 2", "an exclusive lock on rows of"),
    ],
)
def test_a_blocking_session_shows_its_lock(server, holding, waiting, lock):
    with server.connect() as waiter, ThreadPoolExecutor(1) as pool, server.connect() as viewer:
        # Only the scan of a large table locks the whole table.
        query(waiter, f"INSERT IGNORE INTO t VALUES {','.join(f'({key}, 0)' for key in range(100, 4000))}")
        with server.connect(autocommit=False) as holder:
            query(holder, holding)
            blocked = pool.submit(query, waiter, waiting)
            [chain] = wait_for(lambda: read_chains(viewer), 10, "the statement to wait")
        blocked.result(10)
    assert chain.session["blocking_locks"] == [f"{lock} `d`.`t`"]
