"""Test the decisions of auto scaling, and the supervisor's loop over scripted measurements."""

from __future__ import annotations

import asyncio
from dataclasses import replace

import pytest

from aurora_mysql.cluster.members.scaling import Capacity, LoadHistory, Policy, Rules, decide
from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.supervisor.auto_scaler import AutoScaler, read_rules
from aurora_mysql.errors import ConfigError

CPU, CONNECTIONS = Policy("cpu", 50), Policy("connections", 10)
RULES = Rules(0, 4, [CPU])


def measure(now_s, readers, cpu=0, connections=0, writer_cpu=0):
    def build(role, percent):
        load = {"cpu_s": now_s * 2 * percent / 100, "vcpus": 2, "connections": connections}
        return {"pid": 1, "role": role, "state": "available", "clock_s": now_s, **load}

    return {"writer": build("writer", writer_cpu), **{name: build("reader", cpu) for name in readers}}


def find_change(rules, capacity, seconds=40, **load):
    history = LoadHistory()
    for now_s in range(seconds):
        history.record(now_s, measure(now_s, map(str, range(capacity.readers)), **load))
    decision = decide(rules, capacity, history.samples)
    return 0 if decision is None else decision.change


@pytest.mark.parametrize(
    ("rules", "capacity", "load", "change"),
    [
        (RULES, Capacity(2, 1), {"cpu": 45}, 0),
        (RULES, Capacity(2, 1), {"cpu": 60}, 1),
        (RULES, Capacity(2, 1), {"cpu": 99}, 2),
        (RULES, Capacity(3, 1), {"cpu": 99}, 1),
        (RULES, Capacity(4, 1), {"cpu": 99}, 0),
        (RULES, Capacity(2, 1, is_changing=True), {"cpu": 99}, 0),
        (RULES, Capacity(2, 1), {"cpu": 99, "seconds": 20}, 0),
        (Rules(0, 4, [replace(CPU, scale_out_cooldown_s=0)]), Capacity(2, 1), {"cpu": 99, "seconds": 4}, 2),
        (RULES, Capacity(2, 1, since_scale_out_s=299), {"cpu": 99}, 0),
        (RULES, Capacity(2, 1, since_scale_in_s=1), {"cpu": 99}, 2),
        (replace(RULES, is_scale_out_suspended=True), Capacity(2, 1), {"cpu": 99}, 0),
        # scaling in
        (RULES, Capacity(3, 2), {"cpu": 1}, -1),
        (RULES, Capacity(2, 1), {"cpu": 24}, 0),
        (RULES, Capacity(2, 0), {"cpu": 1}, 0),
        (RULES, Capacity(2, 1, since_scale_out_s=299), {"cpu": 1}, 0),
        (RULES, Capacity(2, 1, since_scale_in_s=299), {"cpu": 1}, 0),
        (Rules(2, 4, [CPU]), Capacity(2, 1), {"cpu": 1}, 0),
        (Rules(0, 4, [replace(CPU, disable_scale_in=True)]), Capacity(2, 1), {"cpu": 1}, 0),
        (replace(RULES, is_scale_in_suspended=True), Capacity(2, 1), {"cpu": 1}, 0),
        # two policies
        (Rules(0, 4, [CPU, CONNECTIONS]), Capacity(2, 1), {"cpu": 1, "connections": 11}, 1),
        (Rules(0, 4, [CPU, CONNECTIONS]), Capacity(2, 1), {"cpu": 1, "connections": 8}, 0),
        (Rules(0, 4, [CPU, replace(CONNECTIONS, disable_scale_in=True)]), Capacity(2, 1), {"connections": 1}, -1),
        # the writer stands in for missing readers
        (RULES, Capacity(0, 0), {"writer_cpu": 99}, 1),
        (RULES, Capacity(1, 1), {"writer_cpu": 99}, 0),
        (RULES, Capacity(1, 1), {"writer_cpu": 9}, -1),
        # limits alone
        (Rules(3, 4, []), Capacity(1, 0), {"seconds": 1}, 2),
        (Rules(0, 1, []), Capacity(4, 2), {"seconds": 1}, -2),
        (Rules(0, 4, []), Capacity(2, 2), {}, 0),
    ],
)
def test_decisions(rules, capacity, load, change):
    assert find_change(rules, capacity, **load) == change


def test_history_is_bounded_and_restarts_when_the_readers_change():
    history = LoadHistory()
    for now_s in range(100):
        history.record(now_s, measure(now_s, ["a"], connections=7))
    busy = measure(100, ["a"])
    del busy["a"]["connections"], busy["a"]["vcpus"]
    history.record(100, busy)
    assert (len(history.samples), history.samples[-1].readers["connections"]) == (31, 7)
    history.record(101, measure(101, ["a", "b"]))
    assert not history.samples


@pytest.mark.parametrize("settings", ["max_readers = 8", "target_connections = 1\nmin_readers = 5"])
def test_incomplete_settings_are_refused(tmp_path, settings):
    (path := tmp_path / "cluster.toml").write_text(f"[auto_scaling]\n{settings}")
    with pytest.raises(ConfigError, match="auto_scaling"):
        load_config(path)


def test_supervisor_keeps_the_configured_limits_with_its_own_readers(tmp_path):
    (path := tmp_path / "cluster.toml").write_text("[auto_scaling]\ntarget_cpu_percent = 50\nmin_readers = 3")
    rules, tiers = read_rules(load_config(path)), {"mine": 1}

    async def request(sent):
        op, args = sent.op, sent.args
        if op == "instance_add":
            tiers[args["id"]] = args["tier"]
        elif op == "instance_remove":
            del tiers[args["id"]]
        return measure(0, tiers)

    asyncio.run(AutoScaler(rules, request, lambda: list(tiers)).step())
    assert list(tiers.values()) == [1, 15, 15]
    asyncio.run(AutoScaler(replace(rules, min_readers=0, max_readers=0), request, lambda: list(tiers)).step())
    assert tiers == {"mine": 1}
