"""Test that a clone starts with its source's row store, and that one instance of a restored cluster builds it."""

from __future__ import annotations

import shutil
from contextlib import closing

import pytest

from tests.support.cluster import Cluster, ask_process, create_encryption_config, wait_for
from tests.support.grown.tables import numbers

pytestmark = pytest.mark.cluster

ROWS = 100_000
INHERITED, COPIED = "starting with the row store of the clone's source", "copied the row store of"


def wait_until_warm(cluster: Cluster) -> None:
    def is_warm() -> bool:
        return all(one["is_warm"] and one["row_store"] == "ready" for one in cluster.status()["instances"])

    wait_for(is_warm, 60, "the row stores", every_s=0.2)


def assert_marked(cluster: Cluster, ids: list[int]) -> None:
    """Assert that an index of the row store and a scan in DuckDB both find the rows that the test has changed."""
    wait_until_warm(cluster)
    for endpoint in ("cluster", "reader"):
        for condition in ("k = -1", "k * k * k = -1"):
            assert cluster.query(f"SELECT id FROM d.t WHERE {condition} ORDER BY id", endpoint) == [(n,) for n in ids]
    assert "is discarded" not in cluster.logs()
    cluster.assert_clean_logs()


def test_new_clusters_build_no_row_store_that_they_can_copy(tmp_path):
    with (
        closing(Cluster(tmp_path / "source", readers=0, config=create_encryption_config(tmp_path))) as source,
        closing(Cluster(tmp_path / "of_running", readers=1)) as of_running,
        closing(Cluster(tmp_path / "of_stopped", readers=0)) as of_stopped,
        closing(Cluster(tmp_path / "restored", readers=1)) as restored,
    ):
        source.start()
        source.query("CREATE DATABASE d")
        source.query("CREATE TABLE d.t (id INT PRIMARY KEY, k INT, s VARCHAR(20), KEY (k))")
        source.query(f"INSERT INTO d.t SELECT n, n % 1000, 'secret' FROM {numbers(ROWS)} q")
        source.query("UPDATE d.t SET k = -1 WHERE id = 1")
        wait_until_warm(source)
        source.cli("clone", str(of_running.data_dir)).check_returncode()
        early_file = shutil.copy(of_running.data_dir / "inherited" / "row-store", tmp_path)
        source.query("UPDATE d.t SET k = -1, s = 'secret 2' WHERE id = 2")
        ask_process(source.data_dir, source.writer(), "checkpoint", 60)
        source.query("UPDATE d.t SET k = -1 WHERE id = 3")
        source.cli("snapshot", "create", "s").check_returncode()
        source.stop()

        of_running.start()
        assert_marked(of_running, [1])
        assert (of_running.logs().count(INHERITED), of_running.logs().count(COPIED)) == (1, 1)
        wait_for(lambda: not list(of_running.data_dir.rglob("inherited")), 60, "the source's redo to be deleted")
        of_running.close()

        # After a crash, the saved state can be older than the checkpoint from which the clone starts.
        shutil.copy(early_file, source.data_dir / "instances" / "instance-1" / "row-store")
        source.cli("clone", str(of_stopped.data_dir)).check_returncode()
        files = [path for path in (of_stopped.data_dir / "inherited").rglob("*") if path.is_file()]
        assert len(files) > 2 and not any(b"secret" in path.read_bytes() for path in files)
        of_stopped.start()
        assert_marked(of_stopped, [1, 2, 3])
        assert INHERITED in of_stopped.logs() and "caught up" in of_stopped.logs()
        of_stopped.close()

        source.cli("snapshot", "restore", "s", str(restored.data_dir)).check_returncode()
        restored.start()
        assert_marked(restored, [1, 2, 3])
        assert (restored.logs().count(INHERITED), restored.logs().count(COPIED)) == (0, 1)
