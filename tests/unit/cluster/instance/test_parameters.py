"""Parameter groups as a layer between the configuration and SET PERSIST."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from aurora_mysql.cluster.instance.parameters import GroupParameters
from aurora_mysql.query_logs.service import LogOptions, QueryLogs
from aurora_mysql.session.settings import ServerOptions
from tests.support.local_server import query, run_local_server


@pytest.fixture
def server(tmp_path):
    with run_local_server(tmp_path) as local:
        logs = local.call(lambda: QueryLogs(local.services, LogOptions(tmp_path / "log", "shop")))
        yield SimpleNamespace(**vars(local), connect=local.connect, settings=ServerOptions(tmp_path), logs=logs)


def run(server, sql):
    with server.connect() as connection:
        return query(connection, sql)


def test_a_persisted_value_overrides_the_group_and_other_changes_leave_set_global_alone(server):
    parameters = GroupParameters(server, server.logs, "one")
    run(server, "SET PERSIST wait_timeout = 100")
    values = {"wait_timeout": 200, "net_read_timeout": 7, "net_write_timeout": 8}
    parameters.apply({"cluster": {"values": values}, "instances": {"two": {"values": {"net_read_timeout": 9}}}})
    select = "SELECT @@wait_timeout, @@net_read_timeout, @@net_write_timeout"
    assert run(server, select) == [(100, 7, 8)]
    run(server, "SET GLOBAL net_write_timeout = 5")
    parameters.apply({"cluster": {"values": {"net_write_timeout": 8}}})
    assert run(server, select) == [(100, 30, 5)]


def test_deferred_changes_and_resets_wait_for_a_restart(server):
    parameters = GroupParameters(server, server.logs, "one")
    parameters.apply({"cluster": {"values": {"wait_timeout": 200}, "deferred": ["wait_timeout"]}})
    assert parameters.pending == []
    parameters.apply({"cluster": {"values": {"net_read_timeout": 7}, "deferred": ["wait_timeout", "net_read_timeout"]}})
    assert run(server, "SELECT @@wait_timeout, @@net_read_timeout") == [(200, 30)]
    assert parameters.pending == ["wait_timeout", "net_read_timeout"]


def test_write_forwarding_implies_session_consistency_unless_a_group_sets_it(server):
    parameters, variables, name = (
        GroupParameters(server, server.logs, "one"),
        server.services.variables,
        "aurora_replica_read_consistency",
    )
    for values, expected in (({}, "SESSION"), ({name: "EVENTUAL"}, "EVENTUAL"), ({name: ""}, "")):
        parameters.apply({"cluster": {"values": values}, "forwards_writes": True})
        assert run(server, f"SELECT @@{name}") == [(expected,)]
        assert variables.is_read_consistency_implied == (not values)


def test_binlog_format_switches_the_binary_log_without_a_restart(server):
    parameters = GroupParameters(server, server.logs, "one")
    for value, is_on in (("OFF", False), ("ROW", True), ("OFF", False)):
        parameters.apply({"cluster": {"values": {"binlog_format": value}, "deferred": ["binlog_format"]}})
        assert (server.services.variables.global_value("log_bin"), parameters.pending) == (is_on, [])
