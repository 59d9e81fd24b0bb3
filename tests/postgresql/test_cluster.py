"""Test the endpoint on readers, and through a failover and a crash of the mirror."""

import os
import re
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
import pytest

from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.data_dir import ClusterState
from aurora_mysql.cluster.state.postgresql_ports import check_postgresql_change
from aurora_mysql.errors import ConfigError
from aurora_mysql.util.postgresql_programs import DIRECTORY_VARIABLE
from tests.support.cluster import wait_for
from tests.support.postgresql import Endpoint, run_endpoint, stop_mirror

pytestmark = pytest.mark.cluster

CLI = (sys.executable, "-m", "aurora_mysql.cluster.cli")


def read_eventually(endpoint, database):
    def read():
        try:
            with endpoint.connect(database, target_session_attrs="read-write") as connection:
                return connection.execute("SELECT id FROM t ORDER BY id").fetchall()
        except psycopg.OperationalError:
            return None

    return wait_for(read, 30, "the endpoint", every_s=0.1)


def list_mirrors(log):
    return [Path(name) for name in re.findall(r"the mirror, .* runs in (\S+)", log)]


def check_reader(reader, database):
    with reader.connect(database, target_session_attrs="standby") as connection, ThreadPoolExecutor(1) as pool:
        assert connection.execute("SELECT id, pg_is_in_recovery() FROM t").fetchall() == [(1, True)]
        with pytest.raises(psycopg.errors.ReadOnlySqlTransaction):
            connection.execute("DELETE FROM t")
        sleeping = "SELECT 1 FROM information_schema.processlist WHERE info LIKE 'SELECT pg_sleep%'"
        for _ in range(5):  # each cancel request reaches either reader
            running = pool.submit(connection.execute, "SELECT pg_sleep(20)")
            wait_for(lambda: reader.cluster.query(sleeping, "reader"), 10, "the statement")
            connection.cancel_safe()
            assert isinstance(running.exception(), psycopg.errors.QueryCanceled)


def test_readers_failover_and_a_lost_mirror(programs, tmp_path):
    subprocess.run([*CLI, "key", "create", tmp_path / "key"], check=True)
    config = f'[encryption]\nkey = "local:{tmp_path}/key"\n[failover]\nhang_timeout_s = 5\n'
    with run_endpoint(tmp_path, readers=2, config=config) as endpoint:
        cluster, database = endpoint.cluster, endpoint.create_database()
        assert cluster.status()["endpoints"]["postgresql"] == f"127.0.0.1:{endpoint.port}"
        with endpoint.connect(database) as connection:
            connection.execute("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
        cluster.wait_caught_up()
        check_reader(Endpoint(cluster, "postgresql reader"), database)

        cluster.kill(cluster.writer())
        assert read_eventually(endpoint, database) == [(1,)]

        mirror = list_mirrors((cluster.data_dir / "log" / f"{cluster.writer()}.log").read_text())[-1]
        assert mirror.parent == Path("/dev/shm")
        with endpoint.connect_mysql(database) as mysql:
            os.kill(int((mirror / "data" / "postmaster.pid").read_text().split()[0]), signal.SIGKILL)
            mysql.query("INSERT INTO t VALUES (2)")
        assert read_eventually(endpoint, database) == [(1,), (2,)]

        with endpoint.connect(database) as connection:
            assert cluster.stop() == 0
            with pytest.raises(psycopg.errors.AdminShutdown):
                connection.execute("SELECT 1")
        assert not [path for path in list_mirrors(cluster.logs()) if path.exists()]
        assert "Traceback" not in cluster.logs()


def test_start_says_what_to_install(tmp_path):
    command = [*CLI, "start", "--postgresql-port=0", "--port=0"]
    environment = {**os.environ, DIRECTORY_VARIABLE: str(tmp_path)}
    done = subprocess.run([*command, f"--data-dir={tmp_path}/data"], env=environment, capture_output=True, text=True)
    assert done.returncode and "apt-get install postgresql" in done.stderr
    assert not (tmp_path / "data").exists()


def test_an_instance_does_not_load_pandas(endpoint, pg):
    pg.execute("CREATE TABLE t (id int); INSERT INTO t SELECT generate_series(1, 5000); SELECT md5(id::text) FROM t")
    assert "/pandas/" not in Path(f"/proc/{endpoint.cluster.pids()['instance-1']}/maps").read_text()


def test_restart_checks_the_port_before_it_stops(programs):
    with socket.create_server(("127.0.0.1", 0)) as other, pytest.raises(ConfigError, match="cannot listen"):
        check_postgresql_change(ClusterConfig(postgresql_port=other.getsockname()[1]), ClusterState("id", "name"))
    with pytest.raises(ConfigError, match="port and postgresql_port are both 3306"):
        load_config(None, {"postgresql_port": 3306})


def test_plans_are_ready_after_a_failover_and_a_restart(programs, tmp_path):
    statements = ("SELECT n FROM t WHERE id = {}", "UPDATE t SET n = n + 1 WHERE id = {}")

    def count_pending():
        return int(cluster.query("SHOW GLOBAL STATUS LIKE 'Aurora_plans_pending'")[0][1])

    def check_plans():
        wait_for(lambda: not count_pending(), 60, "the background plans", every_s=0.1)
        with Endpoint(cluster).connect(database) as pg, ThreadPoolExecutor(1) as pool, stop_mirror(pg):
            for sql in statements:
                assert pool.submit(pg.execute, sql.format(1)).result(10).rowcount == 1

    with run_endpoint(tmp_path, readers=1) as endpoint:
        cluster = endpoint.cluster
        database = endpoint.create_database()
        with endpoint.connect(database) as connection:
            connection.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0)")
            for number in range(2, 5):
                for sql in statements:
                    connection.execute(sql.format(number))
        wait_for(lambda: len(list(cluster.data_dir.glob("instances/*/statement-shapes"))) == 2, 30, "both lists")
        cluster.cli("failover").check_returncode()
        check_plans()
        assert cluster.stop() == 0
        cluster.start()
        check_plans()
        cluster.assert_clean_logs()
