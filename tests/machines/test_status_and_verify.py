"""Test that `status`, `machine list`, the metrics and `verify` cover both kinds of clusters on three machines.

The tests with the fixture `fleet` share its machines, and must run in order.
"""

from __future__ import annotations

import json
import os
import signal
import urllib.request
from contextlib import closing, contextmanager

import duckdb
import pytest

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.encryption.local_key import create_key_file
from tests.support.cluster import wait_for
from tests.support.machines.api import Api
from tests.support.machines.fleet import Fleet
from tests.support.machines.production import HOME, MACHINES, SHOP, run_production
from tests.support.manager import MASTER_PASSWORD, MASTER_USER

pytestmark = [pytest.mark.cluster, pytest.mark.fault]

SAME = "shop.item: the same everywhere\ncluster shop: shop.item: the same everywhere\n"


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    with run_production(tmp_path_factory.mktemp("status")) as fleet:
        fleet.wait_for_health(1)
        yield fleet


def read_status(fleet, number, *arguments):
    return json.loads(fleet[number].run("status", "--json", *arguments))


def fetch(fleet, number, address, path):
    with fleet.network.inside(number):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return opener.open(f"http://{address}{path}", timeout=30).read().decode()


def find_reader(fleet, name):
    """Return the id of a reader, and the number of its machine."""
    reader = next(one for one in fleet.ask(name, 1, "status")["instances"] if one["role"] == "reader")
    numbers = {DataDir(fleet.get_directory(name, number)).load().machine: number for number in MACHINES}
    return reader["id"], numbers[reader["machine"]]


@contextmanager
def freeze(fleet, name, process, *numbers):
    pids = [DataDir(fleet.get_directory(name, number)).find_process(process)["pid"] for number in numbers]
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def test_a_different_row_and_a_lost_machine_are_found_from_another_machine(tmp_path):
    with closing(Fleet(tmp_path, "[failover]\nmachine_timeout_s = 3\n")) as plain:
        plain.start()
        plain.query(1, "CREATE DATABASE d")
        plain.query(1, "CREATE TABLE d.t (id INT PRIMARY KEY, marker TEXT) SELECT 7 AS id, 'right' AS marker")
        assert plain[1].run("verify") == "d.t: the same everywhere\n"
        plain[3].run("stop")
        wait_for(lambda: plain[1].status()["machines"]["list"][2]["state"] == "lost", 60, "the machine to be lost")
        done = plain[1].cli("verify")
        assert done.returncode == 1 and "d.t: machine-3: not checked" in done.stdout and "same" not in done.stdout
        [path] = plain[3].data_dir.glob("instances/*/materialisation.duckdb")
        with duckdb.connect(path) as connection:
            tables = "SELECT table_name FROM duckdb_columns() WHERE column_name = 'marker' AND table_name ^@ 't'"
            [(table,)] = connection.sql(tables).fetchall()
            assert connection.execute(f"UPDATE {table} SET marker = 'wrong'").fetchall() == [(1,)]
        plain[3].begin()
        plain.wait_healthy(timeout_s=120)
        for number in (1, 2):
            done = plain[number].cli("verify")
            assert done.returncode == 1
            assert f"d.t: {path.parent.name}: differs from the writer at key (7,)\n" in done.stdout


@pytest.mark.exhaustive  # test_status_of_clusters.py has these states, without machines
def test_another_machine_sees_a_cluster_that_loses_its_key_and_is_stopped(tmp_path):
    config = "[manager]\nenabled = true\n[failover]\nmachine_timeout_s = 8\n"
    key, shop = tmp_path / "shop.key", {"DBClusterIdentifier": SHOP}
    create_key_file(key)

    def wait_for_health(state, problem=""):
        def find():
            status = read_status(machines, 2)
            return status["health"]["state"] == state and problem in str(status["health"]["problems"]) and status

        return wait_for(find, 150, f"the health {state}", every_s=1)

    with closing(Fleet(tmp_path, config)) as machines:
        machines.start()
        api = Api(machines)
        options = {"MasterUsername": MASTER_USER, "MasterUserPassword": MASTER_PASSWORD, "KmsKeyId": f"local:{key}"}
        api.retry(1, "rds", "create_db_cluster", **shop, Engine="aurora-mysql", StorageEncrypted=True, **options)
        instance = {"DBInstanceIdentifier": "shop-1", "DBInstanceClass": "db.t3.medium", "Engine": "aurora-mysql"}
        api.retry(1, "rds", "create_db_instance", **shop, **instance)
        api.wait_for_instances(1, ["available"])
        status = wait_for_health("ok")
        assert [status["clusters"][1][name] for name in ("name", "writer")] == [SHOP, "shop-1"]
        assert read_status(machines, 2, "--cluster", SHOP)["health"] == {"state": "ok", "problems": []}

        key.rename(tmp_path / "moved.key")
        wait_for_health("degraded", "cluster shop is unavailable (the encryption key is unavailable")
        assert "not in the quorum of shop" in machines[1].run("machine", "list")
        (tmp_path / "moved.key").rename(key)
        wait_for_health("ok")

        api.retry(1, "rds", "stop_db_cluster", **shop)
        wait_for(lambda: read_status(machines, 2)["clusters"][1]["state"] == "stopped", 150, "the stop", every_s=1)
        wait_for_health("ok")
        done = machines[1].cli("verify")
        assert done.returncode == 0 and "cluster shop: skipped" in done.stderr


def test_every_machine_lists_and_verifies_all_clusters(fleet):
    for number in MACHINES:
        assert fleet[number].run("verify") == SAME
    clusters = read_status(fleet, 2)["clusters"]
    assert [(one["name"], one["kind"], one["state"], one["health"]["state"]) for one in clusters] == [
        (HOME, "configuration", "available", "ok"),
        (SHOP, "api", "available", "ok"),
    ]
    assert clusters[1]["writer"] == "shop-1" and len(clusters[1]["quorum"]) == 3
    header, *rows = fleet[3].run("machine", "list").splitlines()[:4]
    assert header.endswith("API CLUSTERS") and all(row.endswith("  ok") for row in rows)


def test_a_name_needs_to_match_in_only_one_cluster(fleet):
    fleet.sql(SHOP, "CREATE TABLE shop.extra (id INT PRIMARY KEY)")
    done = fleet[2].cli("verify", "shop.extra", "none")
    assert (done.returncode, done.stdout) == (1, "cluster shop: shop.extra: the same everywhere\n")
    assert "none is neither a table" in done.stderr and "shop.extra" not in done.stderr
    assert fleet[3].run("verify", "--cluster", SHOP, "shop.extra") == "shop.extra: the same everywhere\n"
    fleet.sql(SHOP, "DROP TABLE shop.extra")


@pytest.mark.exhaustive  # test_status_of_clusters.py has supervisors that hang, without machines
def test_a_cluster_that_hangs_is_unknown_and_leaves_the_other_in_the_load_balancer(fleet):
    [metrics] = read_status(fleet, 1)["endpoints"]["metrics"].values()
    with freeze(fleet, SHOP, "supervisor", *MACHINES):
        status = read_status(fleet, 1)
        assert status["health"]["state"] == "degraded"
        assert any(problem.startswith("cluster shop is unknown") for problem in status["health"]["problems"])
        assert [fetch(fleet, 1, "127.0.0.1:3314", path) for path in ("/health", "/ready")] == ["yes\n"] * 2
        sample = 'aurora_mysql_api_cluster_health{cluster="shop",state="unknown"} 1'
        wait_for(lambda: sample in fetch(fleet, 1, metrics, "/metrics"), 90, "the metric", every_s=0.5)
    fleet.wait_for_health(1)


def test_a_reader_that_lags_on_another_machine_fails_the_check(fleet):
    reader, number = find_reader(fleet, SHOP)
    fleet.sql(SHOP, "ALTER SYSTEM SIMULATE 100 PERCENT READ REPLICA FAILURE TO ALL FOR INTERVAL 5 MINUTE")
    fleet.write()
    done = fleet[number % 3 + 1].cli("verify")
    lines = ["shop.item: the same everywhere", f"cluster shop: shop.item: {reader}: not checked, because it lags"]
    assert done.returncode == 1 and done.stdout.startswith("\n".join(lines)), done
