"""Test that the number of CPUs follows the affinity mask and the quotas of control groups."""

from __future__ import annotations

import dataclasses
import os
from pathlib import Path

import pytest

from aurora_mysql.cluster.state.config_file import load_config
from aurora_mysql.cluster.state.managed_overrides import apply_resources
from aurora_mysql.util import system_cpus


def limit_v1(group: str, quota_us: int) -> dict[str, str]:
    return {f"{group}/cpu.cfs_quota_us": f"{quota_us}\n", f"{group}/cpu.cfs_period_us": "100000\n"}


@pytest.mark.parametrize(
    ("own_groups", "files", "expected"),
    [
        ("", {}, 16),
        ("0::/\n", {"cpu.max": "max 100000\n"}, 16),
        ("0::/\n", {"cpu.max": "50000 100000\n"}, 0.5),
        ("0::/\n", {"cpu.max": "6400000 100000\n"}, 16),
        ("0::/\n", {"cpu.max": "1 0\n"}, 16),
        ("0::/pod/a\n", {"pod/cpu.max": "125000 50000\n", "pod/a/cpu.max": "400000 100000\n"}, 2.5),
        ("0::/pod/a\n", {"pod/a/cpu.max": "max 100000\n", "pod/b/cpu.max": "100000 100000\n"}, 16),
        ("3:cpu,cpuacct:/docker/a\n", limit_v1("cpu", 200000), 2),
        ("3:cpu,cpuacct:/pod/a\n0::/\n", limit_v1("cpu/pod", 300000) | limit_v1("cpu/pod/a", -1), 3),
        ("4:cpuset:/other\n3:cpu:/\n", limit_v1("cpu", -1) | limit_v1("cpu/other", 100000), 16),
    ],
)
def test_the_lowest_limit_applies(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, own_groups: str, files: dict[str, str], expected: float
) -> None:
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(16)))
    for name, text in {"own": own_groups, **files}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert system_cpus.read_cpu_limit(tmp_path, tmp_path / "own") == expected


@pytest.mark.parametrize(("limit", "cpus", "duckdb_threads"), [(0.25, 1, 1), (1.5, 2, 2), (8, 8, 2)])
def test_only_the_default_of_duckdb_follows_the_quota(
    monkeypatch: pytest.MonkeyPatch, limit: float, cpus: int, duckdb_threads: int
) -> None:
    monkeypatch.setattr(system_cpus, "read_cpu_limit", lambda: limit)
    config = load_config(None)
    chosen = dataclasses.replace(config, duckdb_threads=4, said=frozenset({"duckdb_threads"}))
    assert system_cpus.count_cpus() == cpus
    assert [apply_resources(one, None, "instance-1")[0].duckdb_threads for one in (config, chosen)] == [
        duckdb_threads,
        4,
    ]
