"""Test that the throttle slows commits gradually, and holds a backlog below its limit."""

from itertools import pairwise

import pytest

from aurora_mysql.core._native import Throttle
from aurora_mysql.engine.throttle import MAX_READER_PRESSURE, MIN_PRESSURE, compute_row_s


def test_the_rate_falls_without_a_step():
    times_s = [compute_row_s(MIN_PRESSURE + step / 100) for step in range(1, 51)]
    assert compute_row_s(MIN_PRESSURE) == 0 and times_s[0] < 5e-6
    assert all(1 < later / earlier < 1.2 for earlier, later in pairwise(times_s))
    assert compute_row_s(5) == times_s[-1]


def test_a_reader_cannot_stop_the_writer():
    assert 1 / compute_row_s(MAX_READER_PRESSURE) > 5000


def test_a_large_commit_delays_others_only_briefly():
    throttle = Throttle()
    throttle.set_row_s(compute_row_s(1.0))
    throttle.add(1, 10_000_000, 100.0)
    assert 0 < throttle.get_delay_s(100.0) < 0.1


@pytest.mark.parametrize("applied_per_s", [2000, 10_000, 30_000])
def test_writers_settle_at_the_rate_of_the_applier(applied_per_s):
    throttle, limit, backlog, now_s, longest_s = Throttle(), 400_000, 0.0, 1.0, 0.0
    while now_s < 120:
        delay_s = throttle.get_delay_s(now_s)
        step_s = delay_s + 20 / 60_000  # a group of 20 rows at full speed
        now_s, longest_s = now_s + step_s, max(longest_s, delay_s)
        backlog = max(backlog - applied_per_s * step_s, 0) + 20
        throttle.set_row_s(compute_row_s(backlog / limit))
        throttle.add(1, 20, now_s)
        assert backlog < limit
    assert 1 / compute_row_s(backlog / limit) == pytest.approx(applied_per_s, rel=0.1)
    assert longest_s < 0.015
