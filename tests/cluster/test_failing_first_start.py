"""Test that a first start ends with its reason when the instances keep failing."""

from __future__ import annotations

import os
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

from aurora_mysql.testing import ClusterError, TemporaryCluster
from tests.support.cluster import ROOT, Cluster, running_pids, wait_for
from tests.support.manager import MASTER_PASSWORD, MASTER_USER, ManagerProcess

pytestmark = pytest.mark.cluster

#: The code that breaks the fork server, and the reason that `start` then gives.
FAULTS = {
    "import": ("sys.modules['uvloop'] = None", "failed to start a process: ModuleNotFoundError: import of uvloop"),
    "promotion": (
        "from aurora_mysql.cluster.instance.writer_role import WriterTerm; del WriterTerm.begin",
        "the promotion failed: AttributeError: type object 'WriterTerm' has no attribute 'begin'",
    ),
}


@pytest.mark.new_interpreters
@pytest.mark.parametrize(("fault", "reason"), FAULTS.values(), ids=FAULTS)
def test_start_ends_with_the_reason(tmp_path: Path, fault: str, reason: str) -> None:
    (tmp_path / "sitecustomize.py").write_text(
        f"import sys\nif 'aurora_mysql.cluster.fork_server' in sys.orig_argv: {fault}"
    )
    command = [
        sys.executable,
        "-m",
        "aurora_mysql",
        "start",
        "--config=cluster.toml",
        "--port=0",
        "--reader-port=0",
        "--readers=1",
    ]
    environment = {**os.environ, "PYTHONPATH": f"{tmp_path}:{ROOT}"}
    with closing(Cluster(tmp_path, config="[manager]\nenabled = true\nport = 0\n")) as cluster:
        done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, timeout=180)
        assert done.returncode == 1 and f"can't start: {reason}" in done.stderr.splitlines()[-1], done.stderr
        assert "Traceback" not in done.stderr and "Traceback" in cluster.logs()
        assert not cluster.pids()


def test_a_temporary_cluster_raises_the_reason(tmp_path: Path) -> None:
    config = f"[tls]\ncert = '{__file__}'\nkey = '{__file__}'\n"
    with pytest.raises(ClusterError, match=r"^the cluster failed to start: instance-\d can't start: .*test_failing"):
        TemporaryCluster(config=config, parent_dir=tmp_path).start()


def test_a_cluster_of_the_api_fails_with_an_event(tmp_path: Path) -> None:
    with closing(ManagerProcess(tmp_path)) as manager:
        rds = manager.start().client("rds")
        shop = {"DBClusterIdentifier": "shop", "Engine": "aurora-mysql"}
        rds.create_db_cluster(**shop, MasterUsername=MASTER_USER, MasterUserPassword=MASTER_PASSWORD)
        root = manager.data_dir / "manager" / "clusters" / manager.wait_until_available("shop")["DbClusterResourceId"]
        (root / "instances").touch()
        rds.create_db_instance(**shop, DBInstanceIdentifier="shop-1", DBInstanceClass="db.t3.medium")

        wait_for(
            lambda: rds.describe_db_instances()["DBInstances"][0]["DBInstanceStatus"] == "failed",
            120,
            "the failure",
            every_s=0.2,
        )
        (event,) = rds.describe_events(SourceType="db-cluster", EventCategories=["failure"])["Events"]
        assert "shop-1 can't start" in event["Message"] and "Not a directory" in event["Message"]
        wait_for(lambda: not running_pids(root), 60, "the processes to end")
        rds.delete_db_instance(DBInstanceIdentifier="shop-1")
        rds.delete_db_cluster(DBClusterIdentifier="shop", SkipFinalSnapshot=True)
        wait_for(lambda: not root.exists(), 60, "the deletion")
