"""Test that readers, clones and restored clusters open the row store of a checkpoint."""

from __future__ import annotations

from contextlib import closing

import pytest

from tests.support.cluster import Cluster, ask_process, create_encryption_config, wait_for
from tests.support.grown.tables import numbers

pytestmark = pytest.mark.cluster

ROWS = 100_000
OPENED = "opened the row store of the checkpoint"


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


def test_new_clusters_build_no_row_store(tmp_path):
    with (
        closing(Cluster(tmp_path / "source", readers=0, config=create_encryption_config(tmp_path))) as source,
        closing(Cluster(tmp_path / "clone", readers=1)) as clone,
        closing(Cluster(tmp_path / "restored", readers=0)) as restored,
    ):
        source.start()
        source.query("CREATE DATABASE d")
        source.query("CREATE TABLE d.t (id INT PRIMARY KEY, k INT, s VARCHAR(20), KEY (k))")
        source.query(f"INSERT INTO d.t SELECT n, n % 1000, 'secret' FROM {numbers(ROWS)} q")
        source.query("UPDATE d.t SET k = -1 WHERE id = 1")
        wait_until_warm(source)
        ask_process(source.data_dir, source.writer(), "checkpoint", 60)
        source.query("UPDATE d.t SET k = -1, s = 'secret 2' WHERE id = 2")
        source.cli("clone", str(clone.data_dir)).check_returncode()
        source.query("UPDATE d.t SET k = -1 WHERE id = 3")
        source.cli("snapshot", "create", "s").check_returncode()
        source.stop()
        assert not any(b"secret" in path.read_bytes() for path in source.data_dir.glob("volume/*/chunks/*/*"))

        clone.start()
        assert_marked(clone, [1, 2])
        wait_for(lambda: clone.logs().count(OPENED) == 2, 30, "both instances to report their source")
        clone.close()

        source.cli("snapshot", "restore", "s", str(restored.data_dir)).check_returncode()
        restored.start()
        assert_marked(restored, [1, 2, 3])
        wait_for(lambda: OPENED in restored.logs(), 30, "the instance to report its source")
