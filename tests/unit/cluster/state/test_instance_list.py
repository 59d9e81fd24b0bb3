"""Test how the cluster plans its instances and assigns their ports."""

from __future__ import annotations

import socket
import subprocess
import sys
from pathlib import Path

import pytest

from aurora_mysql.cluster.state.config import ClusterConfig, InstanceSpec
from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.data_dir import ClusterState
from aurora_mysql.cluster.state.instance_list import check_free, choose_ports, free_port, plan_members
from aurora_mysql.errors import ConfigError


def metrics_ports(state: ClusterState, config: ClusterConfig, readers: int) -> list[int]:
    plan_members(config, state, readers=readers)
    return [spec.metrics_port for spec in state.members]


def test_metrics_ports_are_consecutive_and_stable() -> None:
    state = ClusterState("id", "aurora")
    fixed = ClusterConfig(metrics_port=9104)
    assert metrics_ports(state, fixed, 2) == [9104, 9105, 9106]
    state.members.pop(1)
    assert metrics_ports(state, fixed, 2) == [9104, 9106, 9105], "remaining instances keep their ports"
    assert metrics_ports(state, ClusterConfig(metrics_port=9200), 2) == [9200, 9201, 9202]
    assert metrics_ports(state, ClusterConfig(metrics=False), 2) == [0, 0, 0]


def test_free_metrics_ports_are_kept() -> None:
    state = ClusterState("id", "aurora")
    config = ClusterConfig(instances=(InstanceSpec("a", port=3306),))
    chosen = metrics_ports(state, config, 1)
    assert 0 not in chosen and len(set(chosen)) == 2
    assert metrics_ports(state, config, 1) == chosen


def test_free_port_is_outside_the_ephemeral_range() -> None:
    ports = {free_port("127.0.0.1") for _ in range(20)}
    assert len(ports) > 10
    assert all(10_240 <= port < 32_768 for port in ports)
    with pytest.raises(ConfigError, match="cannot listen on"):
        free_port("192.0.2.1")


def test_another_process_does_not_choose_a_port_that_is_not_bound_yet() -> None:
    ours = free_port("127.0.0.1")
    code = f"""
from aurora_mysql.cluster.state import instance_list
instance_list._FREE_PORTS = [{ours}] * 50
print(instance_list.free_port("127.0.0.1"))
"""
    assert int(subprocess.check_output([sys.executable, "-c", code])) != ours


def test_port_in_use_error_suggests_the_setting_and_the_flag() -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        hint = r"`\[endpoints\] reader_port` .* `aurora-mysql start --reader-port`"
        with pytest.raises(ConfigError, match=rf"127.0.0.1:{port} .*: Address already in use; .* {hint}"):
            check_free("127.0.0.1", port, "reader endpoint")


def test_chosen_port_is_kept_until_overridden() -> None:
    state = ClusterState("id", "aurora")
    choose_ports(load_config(None, {"port": 0}), state)
    chosen = state.port
    assert chosen not in (0, 3306) and state.reader_port == 3307
    choose_ports(load_config(None), state)
    assert state.port == chosen
    choose_ports(load_config(None, {"port": 3310}), state)
    assert state.port == 3310
    choose_ports(load_config(None), state)
    assert state.port == 3306, "an explicit port applies to one start only"


def test_instance_tables_set_the_instance_count(tmp_path: Path) -> None:
    path = tmp_path / "c.toml"
    path.write_text("[[instance]]\nid = 'a'\n[[instance]]\nid = 'b'\n")
    new, older = ClusterState("id", "aurora"), ClusterState("id", "aurora", readers_configured=2)
    plan_members(load_config(path), new)
    assert [spec.id for spec in new.members] == ["a", "b"]
    older.members = [InstanceSpec(name, port=5000 + at, metrics_port=6000 + at) for at, name in enumerate("abc")]
    plan_members(load_config(path), older)
    assert [spec.id for spec in older.members] == ["a", "b", "c"], "an existing cluster keeps its instances"
    path.write_text(path.read_text() + "[[instance]]\nid = 'd'\n")
    plan_members(load_config(path), new)
    assert [spec.id for spec in new.members] == ["a", "b", "d"]


def test_no_port_is_chosen_twice() -> None:
    """All ports are chosen before any of them is bound."""
    assert len({free_port("127.0.0.1") for _ in range(1000)}) == 1000


def test_requested_tier_persists_until_the_configured_one_changes() -> None:
    state = ClusterState("id", "aurora", members=[InstanceSpec("a", port=3306, tier=0)])
    config = ClusterConfig(readers=0, metrics=False, instances=(InstanceSpec("a", tier=5),))
    plan_members(config, state, last_tiers={"a": 5})
    assert state.members == [InstanceSpec("a", port=3306, tier=0)]
    plan_members(config, state, last_tiers={"a": 4})
    assert state.members == [InstanceSpec("a", port=3306, tier=5)]
