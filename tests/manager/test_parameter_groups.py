"""Parameter groups through the API, and their effect on running instances."""

from __future__ import annotations

import ssl

import pymysql
import pytest
from botocore.exceptions import ClientError

from tests.support.cluster import wait_for
from tests.support.manager import connect, query

FAMILY, DEFAULT = "aurora-mysql8.0", "default.aurora-mysql8.0"
CIPHER = "ECDHE-ECDSA-CHACHA20-POLY1305"


@pytest.fixture(scope="module")
def rds(manager):
    return manager.client("rds")


def refuse(action, **params):
    with pytest.raises(ClientError) as raised:
        action(**params)
    return raised.value.response["Error"]["Code"]


def build_parameters(method="immediate", **values):
    return [{"ParameterName": name, "ParameterValue": value, "ApplyMethod": method} for name, value in values.items()]


def create_client(minimum_version):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode, context.minimum_version = False, ssl.CERT_NONE, minimum_version
    return context


def test_a_group_returns_its_values_as_given_and_refuses_bad_ones(rds):
    group = {"DBParameterGroupName": "Tuned"}
    created = rds.create_db_parameter_group(**group, DBParameterGroupFamily=FAMILY, Description="d")["DBParameterGroup"]
    given = build_parameters("pending-reboot", long_query_time="0.50", slow_query_log="ON")
    rds.modify_db_parameter_group(**group, Parameters=given)
    for wrong in (
        {"no_such_thing": "1"},
        {"version": "9"},
        {"wait_timeout": "0"},
        {"wait_timeout": "{DBInstanceClassMemory/0}"},
        {"long_query_time": "nan"},
        {"time_zone": "Mars/Olympus"},
        {"server_audit_events": "CONNECT,SNEEZE"},
    ):
        parameters = build_parameters(general_log="1", **wrong)
        assert refuse(rds.modify_db_parameter_group, **group, Parameters=parameters) == "InvalidParameterValue", wrong

    def list_changed(name):
        found = rds.describe_db_parameters(DBParameterGroupName=name, Source="user")["Parameters"]
        return [{key: parameter[key] for key in given[0]} for parameter in found]

    rds.copy_db_parameter_group(
        SourceDBParameterGroupIdentifier=created["DBParameterGroupArn"],
        TargetDBParameterGroupIdentifier="copied",
        TargetDBParameterGroupDescription="c",
    )
    rds.reset_db_parameter_group(**group, Parameters=[{"ParameterName": "slow_query_log", "ApplyMethod": "immediate"}])
    assert (list_changed("tuned"), list_changed("copied")) == (given[:1], given)
    code = refuse(rds.modify_db_parameter_group, DBParameterGroupName=DEFAULT, Parameters=given)
    assert code == "InvalidDBParameterGroupState"
    for name in ("tuned", "copied"):
        rds.delete_db_parameter_group(DBParameterGroupName=name)
    assert refuse(rds.describe_db_parameter_groups, **group) == "DBParameterGroupNotFound"
    defaults = rds.describe_engine_default_cluster_parameters(DBParameterGroupFamily=FAMILY)["EngineDefaults"]
    assert {one["ParameterName"]: one["ParameterValue"] for one in defaults["Parameters"]}["wait_timeout"] == "28800"


def test_groups_take_effect_on_running_instances(manager, rds, shared_cluster):
    cluster, shared = {"DBClusterIdentifier": "shared"}, {"DBClusterParameterGroupName": "logged"}
    assert refuse(rds.modify_db_cluster, **cluster, **shared) == "DBClusterParameterGroupNotFound"
    members = manager.wait_until_available("shared")["DBClusterMembers"]
    writer, reader = (
        member["DBInstanceIdentifier"] for member in sorted(members, key=lambda m: not m["IsClusterWriter"])
    )
    rds.create_db_cluster_parameter_group(**shared, DBParameterGroupFamily=FAMILY, Description="d")
    rds.create_db_parameter_group(DBParameterGroupName="own", DBParameterGroupFamily=FAMILY, Description="d")
    rds.modify_db_parameter_group(DBParameterGroupName="own", Parameters=build_parameters(wait_timeout="222"))
    logs = {"server_audit_logging": "1", "server_audit_events": "query", "general_log": "1", "slow_query_log": "1"}
    try:
        rds.modify_db_cluster(**cluster, **shared, EnableLocalWriteForwarding=True)
        rds.modify_db_instance(DBInstanceIdentifier=reader, DBParameterGroupName="own")
        parameters = build_parameters(wait_timeout="111", long_query_time="0", **logs)
        parameters += build_parameters("pending-reboot", net_read_timeout="7")
        rds.modify_db_cluster_parameter_group(**shared, Parameters=parameters)
        select = "SELECT @@wait_timeout, @@net_read_timeout, @@aurora_replica_read_consistency, 'logged statement'"
        assert query(shared_cluster, select)[0][:3] == (111, 30, "SESSION")
        assert query(shared_cluster, select, "ReaderEndpoint")[0][:3] == (222, 30, "SESSION")
        described = rds.describe_db_clusters(**cluster)["DBClusters"][0]
        assert {member["DBClusterParameterGroupStatus"] for member in described["DBClusterMembers"]} == {
            "pending-reboot"
        }
        assert refuse(rds.delete_db_cluster_parameter_group, **shared) == "InvalidDBParameterGroupState"

        directory = manager.data_dir / "manager/clusters" / shared_cluster["DbClusterResourceId"] / "log" / writer

        def count_logs():
            return sum("logged statement" in path.read_text() for path in directory.rglob("*") if path.is_file())

        wait_for(lambda: count_logs() == 3, 10, "the statement in the audit, slow and general logs")

        query(shared_cluster, "CREATE DATABASE forwarded", "ReaderEndpoint")
        query(shared_cluster, "DROP DATABASE forwarded")
        routing = {**shared_cluster, "Endpoint": shared_cluster["Endpoint"].removesuffix("1") + "3"}
        with connect(routing) as connection, connection.cursor() as cursor:
            for _ in range(2):  # write forwarding's default must not weaken the routing endpoint's
                cursor.execute("SELECT @@aurora_replica_read_consistency")
                assert cursor.fetchone() == ("GLOBAL",)
                connection._execute_command(0x1F, b"")  # COM_RESET_CONNECTION
                connection._read_ok_packet()

        limits = build_parameters("pending-reboot", tls_version="TLSv1.1,TLSv1.2", ssl_cipher=CIPHER)
        limits += build_parameters(max_connections="{DBInstanceVCPU*100+1}")
        rds.modify_db_cluster_parameter_group(**shared, Parameters=limits)
        assert query(shared_cluster, "SELECT @@tls_version, @@max_connections % 100")[0] == ("TLSv1.2", 1)
        for endpoint in (shared_cluster, routing):
            with connect(endpoint, ssl=create_client(ssl.TLSVersion.TLSv1_2)) as connection:
                assert connection._sock.cipher()[:2] == (CIPHER, "TLSv1.2")
            with pytest.raises(pymysql.OperationalError, match="PROTOCOL"):
                connect(endpoint, ssl=create_client(ssl.TLSVersion.TLSv1_3))

        rds.modify_db_cluster_parameter_group(**shared, Parameters=build_parameters(require_secure_transport="ON"))
        with pytest.raises(pymysql.OperationalError, match="3159"):
            connect(shared_cluster, ssl_disabled=True)
    finally:
        rds.reset_db_cluster_parameter_group(**shared, ResetAllParameters=True)
        rds.modify_db_cluster(**cluster, DBClusterParameterGroupName=DEFAULT, EnableLocalWriteForwarding=False)
        rds.modify_db_instance(DBInstanceIdentifier=reader, DBParameterGroupName=DEFAULT)
    assert query(shared_cluster, select, "ReaderEndpoint", ssl_disabled=True)[0][:3] == (28800, 30, "")
