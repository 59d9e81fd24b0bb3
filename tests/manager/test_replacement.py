"""Replace a cluster with its restore as the manual says. Its guards and its manager's state must survive."""

from __future__ import annotations

from contextlib import closing

import pymysql
import pytest

from tests.support.cluster import Cluster
from tests.support.manager import ManagerProcess

VARIABLES = "SELECT @@require_secure_transport, @@server_audit_logging"


def assert_guarded(cluster):
    assert cluster.query(VARIABLES) == [(1, 1)]
    with pytest.raises(pymysql.OperationalError, match="3159"):
        cluster.connect(ssl_disabled=True)
    with pytest.raises(pymysql.OperationalError, match=r"2013|2006"):
        cluster.connect(bind_address="127.0.0.2")


def test_a_restored_cluster_keeps_its_guards_and_takes_over_the_manager(tmp_path):
    config = "[manager]\nenabled = true\n"
    api = ManagerProcess(tmp_path)
    copy = Cluster(tmp_path / "copy", readers=0, config=config)
    with closing(api), closing(Cluster(tmp_path, readers=0, config=config)) as cluster, closing(copy):
        cluster.start()
        rds, ec2 = api.attach().client("rds"), api.client("ec2")
        group = ec2.create_security_group(GroupName="local", Description="d")["GroupId"]
        ec2.authorize_security_group_ingress(GroupId=group, IpProtocol="-1", CidrIp="127.0.0.1/32")
        strict = {"DBClusterParameterGroupName": "strict"}
        rds.create_db_cluster_parameter_group(**strict, DBParameterGroupFamily="aurora-mysql8.0", Description="d")
        parameters = [
            {"ParameterName": name, "ParameterValue": "1", "ApplyMethod": "immediate"}
            for name in ("require_secure_transport", "server_audit_logging")
        ]
        rds.modify_db_cluster_parameter_group(**strict, Parameters=parameters)
        rds.modify_db_cluster(DBClusterIdentifier="aurora", **strict, VpcSecurityGroupIds=[group])
        api.client("iam").create_user(UserName="ann")
        assert_guarded(cluster)

        assert cluster.cli("restore", "--to", "now", str(copy.data_dir)).returncode == 0
        assert cluster.stop() == 0
        copy.start()
        assert_guarded(copy)
        assert copy.stop() == 0

        old = cluster.data_dir.rename(tmp_path / "data.old")
        copy.data_dir.rename(cluster.data_dir)
        moved = cluster.cli("manager", "move", "--from", str(old))
        assert moved.returncode == 0, moved.stderr
        cluster.start()
        assert_guarded(cluster)
        assert api.attach().client("iam").get_user(UserName="ann")["User"]["UserName"] == "ann"
        assert api.wait_until_available("aurora")["DBClusterParameterGroup"] == "strict"
        cluster.assert_clean_logs()
