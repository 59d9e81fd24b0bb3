"""The engine version and lower_case_table_names of real clusters, and of the copies of their data."""

from __future__ import annotations

import datetime as dt
from contextlib import closing

import pymysql
import pytest

from aurora_mysql.testing import TemporaryCluster
from tests.support.cluster import Cluster, wait_for
from tests.support.local_server import query

pytestmark = pytest.mark.cluster

PROPERTIES = "SELECT VERSION(), AURORA_VERSION(), @@lower_case_table_names"
OLD = [("8.0.39", "3.08.0", 1)]
NEW = [("8.4.7", "8.4.7", 1)]


def run(cluster, *arguments):
    done = cluster.cli(*arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_an_upgrade_reaches_every_endpoint_and_survives_everything(tmp_path):
    config = '[cluster]\nengine_version = "8.0"\n'
    with closing(Cluster(tmp_path / "source", readers=1, config=config + "lower_case_table_names = 1")) as cluster:
        cluster.start()
        assert "engine version: 8.0 (MySQL 8.0.39), lower_case_table_names=1" in cluster.output
        cluster.query("CREATE DATABASE kept")
        before = dt.datetime.now(dt.UTC).isoformat()
        with closing(cluster.connect("routing", autocommit=True)) as session:
            assert query(session, PROPERTIES) == OLD
            assert run(cluster, "engine-version", "8.4") == "the engine version is now 8.4\n"
            wait_for(lambda: cluster.query(PROPERTIES, "reader") == NEW, 10, "the reader to get the version")
            assert query(session, PROPERTIES) == NEW
        for endpoint in ("cluster", "reader", "routing"):
            with closing(cluster.connect(endpoint)) as session:
                assert session.server_version == "8.4.7", endpoint
        assert "can't go back to 8.0" in cluster.cli("engine-version", "8.0").stderr

        cluster.query("CREATE DATABASE undone")
        run(cluster, "backtrack", "--to", before)
        run(cluster, "failover")
        assert not cluster.query("SHOW DATABASES LIKE 'undone'")
        assert cluster.query(PROPERTIES) == NEW
        assert "engine version    8.4 (MySQL 8.4.7), lower_case_table_names=1" in run(cluster, "status")

        run(cluster, "snapshot", "create", "upgraded")
        run(cluster, "snapshot", "export", "upgraded", str(tmp_path / "export"))
        run(cluster, "snapshot", "restore", "--from", str(tmp_path / "export"), str(tmp_path / "later" / "data"))
        run(cluster, "restore", "--to", before, str(tmp_path / "earlier" / "data"))
        cluster.assert_clean_logs()

    with closing(Cluster(tmp_path / "later", readers=0, config=config + "lower_case_table_names = 0")) as later:
        later.start()
        assert later.query(PROPERTIES) == NEW
        assert later.output.count("applies only to a new cluster") == 2
    with closing(Cluster(tmp_path / "earlier", readers=0, config=config.replace("8.0", "8.4"))) as earlier:
        earlier.start()
        assert earlier.query(PROPERTIES) == OLD
        assert "run `aurora-mysql engine-version 8.4`" in earlier.output


def test_the_options_of_init_apply_at_the_first_start(tmp_path, monkeypatch):
    monkeypatch.setenv("AURORA_MYSQL_ADMIN_PASSWORD", "pw")
    config = tmp_path / "init.toml"
    config.write_text("[endpoints]\nport = 0\nreader_port = 0")
    with closing(Cluster(tmp_path, readers=0)) as cluster:
        cluster.data_dir.mkdir()
        run(cluster, "init", f"--config={config}", "--readers=0", "--engine-version=8.4", "--lower-case-table-names=1")
        cluster.start()
        assert cluster.query(PROPERTIES) == NEW
        assert "warning" not in cluster.output


def test_a_temporary_cluster_keeps_its_options_through_a_reset(tmp_path):
    with TemporaryCluster(readers=0, engine_version="8.4", lower_case_table_names=1, parent_dir=tmp_path) as cluster:
        cluster.reset()
        to = cluster.writer
        with pymysql.connect(host=to.host, port=to.port, user=to.user, password=to.password) as session:
            assert query(session, PROPERTIES) == NEW
