"""The names, values and formulas that parameter groups accept, and the settings that instances get from them."""

from __future__ import annotations

import pytest

from aurora_mysql.cluster.state.data_dir import DataDir
from aurora_mysql.cluster.state.guards import load_guards, read_guards, save_guards, write_guards
from aurora_mysql.cluster.state.managed_settings import ManagedSettings
from aurora_mysql.manager.core.errors import InvalidParameter
from aurora_mysql.manager.services.parameter_groups.definitions import PARAMETERS, describe_default, parse_value
from aurora_mysql.manager.services.parameter_groups.delivery import derive_settings
from aurora_mysql.manager.services.parameter_groups.formulas import Inputs, evaluate
from aurora_mysql.manager.services.rds import classes, hooks
from tests.support.aurora_parameters import CLUSTER_LEVEL, INSTANCE_LEVEL
from tests.support.local_api import NEW_CLUSTER, NEW_INSTANCE, open_api

MAX_CONNECTIONS = "GREATEST({log(DBInstanceClassMemory/805306368)*45},{log(DBInstanceClassMemory/8187281408)*1000})"
INPUTS = Inputs(16 << 30, 2, 1 << 30, 3306)


@pytest.fixture
def api(tmp_path):
    with open_api(tmp_path / "data") as api:
        for noun in ("DBCluster", "DB"):
            api.create_parameter_group("own", noun)
        yield api


def modify(api, noun, values, method="immediate"):
    given = [{"ParameterName": name, "ParameterValue": text, "ApplyMethod": method} for name, text in values.items()]
    api.call(f"rds:Modify{noun}ParameterGroup", **{f"{noun}ParameterGroupName": "own"}, Parameters=given)


def list_changed(api, noun):
    found = api.call(f"rds:Describe{noun}Parameters", **{f"{noun}ParameterGroupName": "own"}, Source="user")
    return {one["ParameterName"]: (one["ParameterValue"], one["ApplyMethod"]) for one in found["Parameters"]}


@pytest.mark.parametrize(("noun", "names"), [("DBCluster", CLUSTER_LEVEL + INSTANCE_LEVEL), ("DB", INSTANCE_LEVEL)])
def test_every_modifiable_parameter_of_aurora_is_accepted(api, noun, names):
    for name in sorted(set(names.split())):
        text = describe_default(name)["ParameterValue"]
        assert parse_value(name, text) == PARAMETERS[name].default, name
    # Of two names for one variable, a group keeps the later one.
    values = {name: describe_default(name)["ParameterValue"] for name in ("tx_isolation", *names.split())}
    modify(api, noun, values, "pending-reboot")
    del values["tx_isolation"]
    assert list_changed(api, noun) == {name: (text, "pending-reboot") for name, text in values.items()}


@pytest.mark.parametrize(
    ("name", "text", "expected"),
    [
        ("gtid-mode", "OFF_PERMISSIVE", "OFF"),
        ("gtid-mode", "ON_PERMISSIVE", "ON"),
        ("binlog_checksum", "NONE", "CRC32"),
        ("read_only", "{TrueIfReplica}", False),
        ("sql_mode", "0", ""),
        ("tls_version", "TLSv1,TLSv1.1,tlsv1.2", "TLSv1.2"),
        ("ssl_cipher", "AES256-SHA,ECDHE-RSA-AES128-GCM-SHA256", "ECDHE-RSA-AES128-GCM-SHA256"),
        ("aws_default_s3_role", "arn:aws:iam::123456789012:role/a", "arn:aws:iam::123456789012:role/a"),
        ("init_connect", "IF(1)", "IF(1)"),
        ("innodb_buffer_pool_size", "{DBInstanceClassMemory*3/4}", 12 << 30),
        ("max_connections", "{DBInstanceClassMemory/12582880}", 1365),
        ("max_connections", "{DBInstanceClassMemory}", 100_000),
        ("max_connections", "SUM({DBInstanceVCPU*2}, -9)", 1),
        ("max_connections", "least( {AllocatedStorage/1024}, {EndPointPort} )", 3306),
        ("slow_query_log", "IF({DBInstanceVCPU >= 2}, 5, 0)", True),
        ("long_query_time", "{(DBInstanceVCPU+5)/2}", 3.0),
    ],
)
def test_values_and_formulas(name, text, expected):
    value = parse_value(name, text, INPUTS)
    assert (value, type(value)) == (expected, type(expected))


def test_the_default_formula_gives_the_connection_limits_of_aurora():
    limits = {2: 45, 4: 90, 8: 135, 16: 1000, 32: 2000, 64: 3000, 256: 5000, 384: 6000, 512: 6000, 768: 7000}
    assert {gib: evaluate(MAX_CONNECTIONS, INPUTS._replace(memory_bytes=gib << 30)) for gib in limits} == limits


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        ("lower_case_table_names", "2", "Allowed values are 0-1"),
        ("lower_case_table_names", "{DBInstanceVCPU/2}", "Allowed values are 0-1"),
        ("replicate-do-db", "shop", "CHANGE REPLICATION FILTER"),
        ("default_table_encryption", "1", "whole cluster"),
        ("password_require_current", "1", "Only 0"),
        ("tls_version", "TLSv1,TLSv1.1", "at least one"),
        ("tls_version", "", "at least one"),
        ("tls_ciphersuites", "", "at least one"),
        ("ssl_cipher", "AES256-SHA", "at least one"),
        ("ssl_cipher", "ECDHE-RSA-AES128-SHA256:!ECDHE-RSA-AES128-SHA256", "at least one"),
        ("aws_default_s3_role", "admin", "ARN"),
        ("max_connections", "{dbinstanceclassmemory/2}", "found 'dbinstanceclassmemory'"),
        ("max_connections", "{DBInstanceClassMemory/2", "found the end"),
        ("max_connections", "{DBInstanceClassMemory*0.75}", "found '.'"),
        ("max_connections", "{100/(DBInstanceVCPU-1)}", "divisor"),
        ("max_connections", "{100/0}", "divisor"),
        ("max_connections", "GREATEST(1,,2)", "found ','"),
        ("max_connections", "IF(1,2)", "must be 3"),
        ("max_connections", "{" * 1000, "levels"),
        ("max_connections", "{" + "9" * 21 + "}", "found '999"),
        ("max_connections", "{1}{2}", "in place of the end"),
        ("max_connections", "{", "found the end"),
    ],
)
def test_a_refusal_says_why(name, text, message):
    with pytest.raises(InvalidParameter, match=message):
        parse_value(name, text, INPUTS)


def test_only_a_cluster_group_limits_tls(api):
    with pytest.raises(InvalidParameter, match="Only a DB cluster parameter group"):
        modify(api, "DB", {"tls_version": "TLSv1.3"})


def test_each_instance_gets_the_results_for_its_class(api, monkeypatch, tmp_path):
    monkeypatch.setattr(classes, "memory_bytes", lambda: 1 << 40)
    given = {"max_connections": MAX_CONNECTIONS, "gtid-mode": "OFF_PERMISSIVE"}
    modify(api, "DBCluster", given, "pending-reboot")
    assert list_changed(api, "DBCluster") == {name: (text, "pending-reboot") for name, text in given.items()}
    cluster = {"DBClusterIdentifier": "shop"}
    api.call("rds:CreateDBCluster", **cluster, **NEW_CLUSTER, DBClusterParameterGroupName="own")
    api.call("rds:CreateDBInstance", **cluster, **NEW_INSTANCE, DBInstanceIdentifier="a")
    api.call("rds:CreateDBInstance", **cluster, **NEW_INSTANCE, DBInstanceIdentifier="b", DBParameterGroupName="own")
    api.call("rds:ModifyDBInstance", DBInstanceIdentifier="b", DBInstanceClass="db.r5.xlarge")
    settings = derive_settings(api.manager, api.manager.clusters["shop"])
    assert {name: entry["values"] for name, entry in settings["instances"].items()} == {
        "a": {"max_connections": 90, "gtid_mode": "OFF"},
        "b": {"max_connections": 2000, "gtid_mode": "OFF"},
    }
    assert settings["instances"]["a"]["deferred"] == ["gtid_mode", "max_connections"]

    source, copy = DataDir(tmp_path), DataDir(tmp_path / "copy")
    copy.root.mkdir()
    ManagedSettings(source, None).write("parameters", settings)
    save_guards(tmp_path / "guards.json", read_guards(source, None))
    guards = load_guards(tmp_path / "guards.json")
    assert guards.omitted == ["the parameter group of the instance b"]
    write_guards(copy, None, guards)
    guards = read_guards(copy, None)
    add_group = hooks.GROUP_BUILDERS["cluster-pg"]
    api.edit_state(lambda document: add_group(document, "own", "d", guards.parameters | guards.formulas))
    assert list_changed(api, "DBCluster")["max_connections"] == (MAX_CONNECTIONS, "immediate")
