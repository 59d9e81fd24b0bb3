"""Wrong flushes and merges in a real cluster whose runs are the only form of the rows.

With AURORA_MYSQL_TEST_RUN_BUGS, a primary key such as "drop in a flush" causes that bug once in each instance.
"""

from __future__ import annotations

from contextlib import closing

import pytest

from tests.support.cluster import Cluster, ask_process, create_encryption_config, wait_for
from tests.support.grown.tables import numbers
from tests.support.local_server import in_duckdb, query

pytestmark = pytest.mark.cluster

BUGS = [f"{bug} in a {step}" for step in ("flush", "merge") for bug in ("drop", "repeat", "revive")]
CAUGHT = "which is a bug or a fault of the memory"
ALL_ROWS = "SELECT * FROM d.t ORDER BY id"


@pytest.mark.parametrize(
    "bugs",
    [["drop in a flush", "revive in a merge"], pytest.param(BUGS, marks=pytest.mark.exhaustive)],
    ids=["two", "all"],
)
def test_wrong_flushes_and_merges_are_caught_and_lose_no_row(tmp_path, monkeypatch, bugs):
    monkeypatch.setenv("AURORA_MYSQL_TEST_RUN_BUGS", "1")
    monkeypatch.setenv("AURORA_MYSQL_TEST_WITHOUT_COPIES", "1")
    config = create_encryption_config(tmp_path)
    with (
        closing(Cluster(tmp_path / "source", readers=1, config=config)) as cluster,
        closing(Cluster(tmp_path / "restored", readers=0, config=config)) as restored,
    ):
        cluster.start()
        cluster.query("CREATE DATABASE d")
        cluster.query("CREATE TABLE d.t (id VARBINARY(30) PRIMARY KEY, n INT)")
        cluster.query(f"INSERT INTO d.t SELECT n, n FROM {numbers(100)} q")
        model = {b"%d" % number: number for number in range(1, 101)}
        for endpoint in ("cluster", "reader"):
            cluster.wait_caught_up()
            assert "No columnar copy" in str(cluster.query(f"EXPLAIN {in_duckdb(ALL_ROWS)}", endpoint))

        def change(sql):
            """Commit, and have each instance flush for a checkpoint."""
            for name in ("instance-1", "instance-2"):
                with cluster.connect(autocommit=True) as session:
                    query(session, sql)
                    query(session, "UPDATE d.t SET n = n + 1 WHERE id = '1'")
                model[b"1"] += 1
                cluster.wait_caught_up()
                ask_process(cluster.data_dir, name, "checkpoint", 120)

        for count, bug in enumerate(bugs, 1):
            change(f"REPLACE INTO d.t VALUES ('{bug}', 0)")
            if bug.startswith("revive"):
                change(f"DELETE FROM d.t WHERE id = '{bug}'")
            else:
                model[bug.encode()] = 0
            wait_for(lambda count=count: cluster.logs().count(CAUGHT) == 2 * count, 60, f"both reports of: {bug}")
            for endpoint in ("cluster", "reader"):
                assert cluster.query(ALL_ROWS, endpoint) == sorted(model.items()), bug
        assert cluster.query("CHECK TABLE d.t EXTENDED") == [("d.t", "check", "status", "OK")]

        monkeypatch.delenv("AURORA_MYSQL_TEST_RUN_BUGS")
        done = cluster.cli("restore", "--to", "now", "--target-dir", str(restored.data_dir))
        assert done.returncode == 0, done.stderr
        restored.start()
        assert restored.query(ALL_ROWS) == sorted(model.items())
        cluster.assert_clean_logs()
