"""An encrypted cluster whose checkpoints are runs in a real S3 server, and whose written table leaves DuckDB."""

from __future__ import annotations

import shutil
from contextlib import closing

import pyarrow.parquet as pq
import pytest

from tests.support.cluster import Cluster, create_encryption_config, wait_for
from tests.support.grown.tables import numbers
from tests.support.marked_load import MarkedLoad
from tests.support.seaweedfs import WEED, run_seaweedfs

pytestmark = [pytest.mark.cluster, pytest.mark.skipif(WEED is None, reason="not installed: seaweedfs")]

ROWS = 20_000
STATE = "SELECT COUNT(*), SUM(n), MAX(s) FROM d.t"
DROPPED = "'d.t' has no columnar copy any more"


def run_cli(cluster, *arguments):
    done = cluster.cli(*arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_a_table_without_a_copy_survives_a_failover_a_backtrack_and_a_restore(tmp_path):
    config = create_encryption_config(tmp_path)
    exported = tmp_path / "exported"
    with (
        run_seaweedfs(tmp_path / "bucket") as seaweed,
        closing(Cluster(tmp_path / "source", readers=1, config=config + seaweed.format_config("one"))) as cluster,
        closing(Cluster(tmp_path / "restored", readers=0, config=config)) as restored,
    ):
        cluster.start()
        cluster.query("CREATE DATABASE d")
        cluster.query("CREATE TABLE d.t (id INT PRIMARY KEY, n INT, s VARCHAR(40), KEY (n))")
        cluster.query(f"INSERT INTO d.t SELECT n, 0, CONCAT('secret', n) FROM {numbers(ROWS)} q")
        updates = 0

        def has_left_both_instances():
            nonlocal updates
            cluster.query("UPDATE d.t SET n = n + 1 WHERE id <= 500")
            updates += 1
            return cluster.logs().count(DROPPED) == 2

        wait_for(has_left_both_instances, 90, "the drop of the copies", every_s=0.1)
        expected = [(ROWS, 500 * updates, "secret9999")]
        cluster.wait_caught_up()
        assert cluster.query("SELECT COUNT(*) FROM d.t WHERE id < 9 GROUP BY n WITH ROLLUP", "reader") == [(8,), (8,)]

        writer = cluster.writer()
        cluster.kill(writer)
        wait_for(lambda: cluster.writer() != writer, 60, "a failover")
        assert cluster.query(STATE) == expected
        wait_for(lambda: "built the columnar copy of 'd.t'" in cluster.logs(), 30, "a new copy")
        run_cli(cluster, "snapshot", "create", "one")
        mark = MarkedLoad(cluster.connect).mark(("d.t",))
        cluster.query("DROP TABLE d.t")
        assert "1 table" in run_cli(cluster, "backtrack", "--to", mark.text)
        assert cluster.query(STATE) == expected
        run_cli(cluster, "backup", "verify")
        run_cli(cluster, "export-parquet", "--snapshot", "one", str(exported))
        rows = pq.read_table(list(exported.rglob("*.parquet")))
        assert [(len(rows), sum(rows["n"].to_pylist()), max(rows["s"].to_pylist()))] == expected
        shutil.rmtree(exported)

        cluster.stop()
        shutil.rmtree(cluster.data_dir / "instances")
        cluster.start()
        assert cluster.query(STATE) == expected
        run_cli(cluster, "snapshot", "restore", "one", "--target-dir", str(restored.data_dir))
        restored.start()
        assert restored.query(STATE) == expected
        assert restored.query("CHECK TABLE d.t EXTENDED") == [("d.t", "check", "status", "OK")]
        for one in (cluster, restored):
            one.assert_clean_logs()
            one.stop()
    assert not [path for path in tmp_path.rglob("*") if path.is_file() and b"secret9" in path.read_bytes()]
