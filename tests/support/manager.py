"""A real manager process for tests, with boto3 clients that can reach nothing but that process."""

from __future__ import annotations

import os
import shlex
import signal
import subprocess
import sys
from pathlib import Path

import boto3
import pymysql
from botocore.config import Config

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.manager_dir import MANAGER, ManagerDir
from tests.support.cluster import ROOT, running_pids, wait_for

MASTER_USER, MASTER_PASSWORD = "admin", "master-password"


class ManagerProcess:
    """Runs `aurora-mysql api`, or attaches to the manager of a running cluster. :meth:`close` ends all processes."""

    def __init__(self, directory: Path, *, config: str = "") -> None:
        directory.mkdir(parents=True, exist_ok=True)
        self.data_dir, self._config = directory / "data", directory / "manager.toml"
        self._config.write_text(config)
        self._directory = ManagerDir(DataDir(self.data_dir))
        self._process = None
        self._session = boto3.Session()
        self.variables = {}

    def _build_command(self, *arguments):
        options = ["--config", str(self._config), "--data-dir", str(self.data_dir)]
        return [sys.executable, "-P", "-m", "aurora_mysql.cluster.cli", *arguments, *options]

    def cli(self, *arguments):
        environment = {**os.environ, "PYTHONPATH": str(ROOT)}
        return subprocess.run(
            self._build_command(*arguments), capture_output=True, text=True, env=environment, timeout=120
        )

    def start(self):
        environment = {**os.environ, "PYTHONPATH": str(ROOT)}
        command = self._build_command("api", "--port", "0")
        self._process = subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL)
        wait_for(lambda: self._directory.find_url() or self._process.poll() is not None, 60, "the manager to listen")
        assert self._process.poll() is None, self.logs()[-4000:]
        return self.attach()

    def attach(self):
        """Read the address and the administrator's key."""
        wait_for(self._directory.find_url, 60, "the manager to listen")
        if not self.variables:
            done = self.cli("env")
            assert done.returncode == 0, done.stderr
            self.variables = dict(shlex.split(line)[1].split("=", 1) for line in done.stdout.splitlines())
        return self

    @property
    def url(self):
        return self._directory.read_address()["url"]

    def kill(self):
        """Kill the manager, and leave its clusters running."""
        pid = running_pids(self.data_dir)[MANAGER]
        os.kill(pid, signal.SIGKILL)
        if self._process is not None:
            self._process.wait(10)
        wait_for(lambda: running_pids(self.data_dir).get(MANAGER) != pid, 10, "the manager to exit")

    def client(self, service, key_id=None, secret=None, token=None, **config):
        """Return a boto3 client that doesn't retry. It has the administrator's key unless another one is given."""
        return self._session.client(
            service,
            endpoint_url=self.url,
            region_name=self.variables["AWS_DEFAULT_REGION"],
            aws_access_key_id=key_id or self.variables["AWS_ACCESS_KEY_ID"],
            aws_secret_access_key=secret or self.variables["AWS_SECRET_ACCESS_KEY"],
            aws_session_token=token,
            config=Config(**{"retries": {"total_max_attempts": 1}, "proxies": {}, **config}),
        )

    def create_cluster(self, name, instances=1, **parameters):
        """Create a cluster with the instances NAME-1, NAME-2 and so on. Return its description once it is available."""
        rds = self.client("rds")
        if not parameters.get("ManageMasterUserPassword"):
            parameters["MasterUserPassword"] = MASTER_PASSWORD
        engine = parameters.setdefault("Engine", "aurora-mysql")
        rds.create_db_cluster(DBClusterIdentifier=name, MasterUsername=MASTER_USER, **parameters)
        for number in range(1, instances + 1):
            rds.create_db_instance(
                DBInstanceIdentifier=f"{name}-{number}",
                DBClusterIdentifier=name,
                Engine=engine,
                DBInstanceClass="db.t3.medium",
            )
        return self.wait_until_available(name)

    def wait_until_available(self, name, timeout_s=60):
        """Wait for a cluster and all its instances. Return the cluster's description."""
        rds = self.client("rds")

        def describe():
            found = rds.describe_db_instances(Filters=[{"Name": "db-cluster-id", "Values": [name]}])["DBInstances"]
            cluster = rds.describe_db_clusters(DBClusterIdentifier=name)["DBClusters"][0]
            return {cluster["Status"], *(instance["DBInstanceStatus"] for instance in found)} == {
                "available"
            } and cluster

        return wait_for(describe, timeout_s, f"cluster {name} to be available", every_s=0.2)

    def logs(self):
        path = self._directory.home.log(MANAGER)
        return path.read_text() if path.exists() else ""

    def assert_clean_log(self):
        assert not [line for line in self.logs().splitlines() if " ERROR " in line or "Traceback" in line]

    def close(self):
        if self._process is not None:
            self._process.kill()
            self._process.wait(10)
        wait_for(lambda: not self._kill_remaining(), 20, "all processes to end")

    def _kill_remaining(self):
        found = [item for run in self.data_dir.glob("**/run") for item in running_pids(run.parent).items()]
        for _, pid in sorted(found, key=lambda item: item[0] not in ("supervisor", MANAGER)):
            try:
                os.kill(pid, signal.SIGKILL)
            except ProcessLookupError:
                continue
        return found


def connect(cluster, endpoint="Endpoint", **options):
    """Connect to an endpoint in a description of a cluster, by default as its master user."""
    defaults = {"user": MASTER_USER, "password": MASTER_PASSWORD, "autocommit": True, "connect_timeout": 5}
    return pymysql.connect(host=cluster[endpoint], port=cluster["Port"], **{**defaults, "read_timeout": 30, **options})


def query(cluster, sql, endpoint="Endpoint", **options):
    with connect(cluster, endpoint, **options) as connection, connection.cursor() as cursor:
        cursor.execute(sql)
        return list(cursor.fetchall())
