"""Test commands in a shell that has run `eval "$(aurora-mysql env)"`."""

from __future__ import annotations

import os
from contextlib import closing

from tests.support.cluster import Cluster, running_pids
from tests.support.manager import ManagerProcess
from tests.support.object_store import BUCKET, object_store


def test_commands_reach_the_bucket_and_a_restart_without_its_keys_stops_nothing(tmp_path, monkeypatch):
    with object_store() as objects, monkeypatch.context() as patch:
        patch.setenv("AWS_ENDPOINT_URL", objects.endpoint)
        # Without keys, obstore asks this address instead of the machine's real service.
        patch.setenv("AWS_METADATA_ENDPOINT", objects.endpoint + "/none")
        config = f'[manager]\nenabled = true\n[chunk_store]\nurl = "s3://{BUCKET}/shell"\nallow_http = true\n'
        with closing(Cluster(tmp_path, readers=0, config=config)) as cluster:
            cluster.start()
            for name, value in ManagerProcess(tmp_path).attach().variables.items():
                patch.setenv(name, value)
            assert os.environ["AWS_ENDPOINT_URL"] != objects.endpoint
            pids = running_pids(cluster.data_dir)
            done = cluster.cli("restart")
            assert done.returncode == 1 and "`aurora-mysql env` is only for the manager" in done.stderr
            assert running_pids(cluster.data_dir) == pids
            patch.setenv("AWS_ACCESS_KEY_ID", "test")
            done = cluster.cli("snapshot", "create", "later")
            assert done.returncode == 0, done.stderr
            assert "snapshots/later.json" in objects.names("shell")
