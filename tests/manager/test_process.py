"""Test how the manager starts and stops, and what it refuses before any action runs."""

from __future__ import annotations

import socket
import urllib.error
import urllib.request
from contextlib import closing

import pytest
from botocore.exceptions import ClientError

from aurora_mysql.cluster.state.manager_dir import MANAGER
from aurora_mysql.manager.api.endpoint import MAX_FORM_BYTES
from aurora_mysql.manager.services.rds.addresses import is_port_free
from tests.support.cluster import Cluster, ask_supervisor, wait_for
from tests.support.manager import ManagerProcess

pytestmark = pytest.mark.cluster


def post(url, body):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with pytest.raises(urllib.error.HTTPError) as caught:
        opener.open(url, body, timeout=10)
    return caught.value.code, caught.value.read().decode()


def test_only_signed_requests_of_limited_size_are_served(manager):
    assert manager.client("sts").get_caller_identity()["Arn"].endswith(":user/admin")
    with pytest.raises(ClientError, match="SignatureDoesNotMatch"):
        manager.client("sts", secret="wrong").get_caller_identity()
    with pytest.raises(ClientError, match="InvalidClientTokenId"):
        manager.client("sts", key_id="AKIAUNKNOWN").get_caller_identity()
    with pytest.raises(ClientError, match="does not offer the service sqs"):
        manager.client("sqs").list_queues()
    with pytest.raises(ClientError, match="does not support sts action 'GetFederationToken'"):
        manager.client("sts").get_federation_token(Name="ab")
    status, body = post(manager.url, b"Action=GetCallerIdentity")
    assert status == 403 and "MissingAuthenticationToken" in body
    assert post(manager.url, b"x" * (MAX_FORM_BYTES + 1))[0] == 413


def test_env_warns_of_an_aws_cli_that_would_call_aws(manager, tmp_path, monkeypatch):
    (tmp_path / "aws").write_text("#!/bin/sh\necho aws-cli/1.45.0\n")
    (tmp_path / "aws").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    done = manager.cli("env")
    assert "--endpoint-url" in done.stderr and len(done.stdout.splitlines()) == 6


def test_a_second_manager_is_refused(manager):
    done = manager.cli("api", "--port", "0")
    assert done.returncode == 1 and "already running" in done.stderr


def test_the_supervisor_restarts_its_manager_on_a_free_port_and_stops_it(tmp_path):
    with closing(Cluster(tmp_path, readers=0, config="[manager]\nenabled = true\n")) as cluster:
        cluster.start()
        manager = ManagerProcess(tmp_path).attach()
        account, url = manager.client("sts").get_caller_identity()["Account"], manager.url
        cluster.kill("supervisor")
        manager.kill()
        assert cluster.query("SELECT 1") == [(1,)]
        port = int(url.rpartition(":")[2])
        wait_for(lambda: is_port_free(port, "127.0.0.1"), 10, "the killed manager's last thread to end")
        with socket.create_server(("127.0.0.1", port)):
            cluster.start()
        assert manager.url != url
        url, pid = manager.url, cluster.pids()[MANAGER]
        manager.kill()
        wait_for(lambda: cluster.pids().get(MANAGER, pid) != pid, 10, "a new manager")
        assert manager.attach().client("sts").get_caller_identity()["Account"] == account
        assert manager.url == url
        check_that_the_api_and_the_command_line_agree(manager, cluster)
        assert cluster.stop() == 0
        assert not cluster.pids()


def check_that_the_api_and_the_command_line_agree(manager, cluster):
    rds, name = manager.client("rds"), {"DBClusterIdentifier": "aurora"}
    rds.create_db_instance(DBInstanceIdentifier="extra", Engine="aurora-mysql", DBInstanceClass="db.local", **name)
    manager.wait_until_available("aurora")
    assert cluster.query("SELECT @@aurora_server_id", "reader") == [("extra",)]
    ask_supervisor(manager.data_dir, "reader_remove", id="extra")
    [member] = rds.describe_db_clusters(**name)["DBClusters"][0]["DBClusterMembers"]
    assert (member["DBInstanceIdentifier"], member["IsClusterWriter"]) == ("instance-1", True)
    rds.modify_db_cluster(MasterUserPassword="another-password", **name)
    manager.wait_until_available("aurora")
    assert ":another-password@" in cluster.cli("url").stdout
    for refused in (
        lambda: rds.stop_db_cluster(**name),
        lambda: rds.delete_db_cluster(SkipFinalSnapshot=True, **name),
        lambda: rds.delete_db_instance(DBInstanceIdentifier="instance-1"),
    ):
        with pytest.raises(ClientError, match="InvalidDBClusterStateFault"):
            refused()
