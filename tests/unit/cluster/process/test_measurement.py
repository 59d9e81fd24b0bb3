"""Test the CPU utilization that follows from two measurements of an instance."""

from __future__ import annotations

import pytest

from aurora_mysql.cluster.process.measurement import compute_cpu_percent


@pytest.mark.parametrize(
    ("changes", "percent"),
    [({}, 25), ({"cpu_s": 100}, 100), ({"pid": 2}, None), ({"clock_s": 10}, None), ({"vcpus": None}, None)],
)
def test_utilization_needs_two_times_of_one_process_and_its_cores(changes, percent):
    later = {"pid": 1, "clock_s": 20, "cpu_s": 8, "vcpus": 2, **changes}
    assert compute_cpu_percent({"pid": 1, "clock_s": 10, "cpu_s": 3}, later) == percent
