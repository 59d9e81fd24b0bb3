"""A sustained lone commit needs no Python. scripts/bench/python_calls has the exact count, also for three machines."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.python_calls.commits import Shape, open_counted_session

pytestmark = [pytest.mark.cluster, pytest.mark.new_interpreters]

COMMITS = 1000
MAX_CALLS_PER_COMMIT = 5
#: Python collects commits on a timer, so a slow machine makes more calls for the same commits.
MAX_TIMER_CALLS_PER_S = 10_000


def test_python_works_per_batch_and_not_per_commit(tmp_path: Path) -> None:
    with open_counted_session(tmp_path, Shape(readers=1, is_encrypted=True)) as session:
        calls = session.count("insert", COMMITS, idle_s=1)
    assert calls.idle_per_s > 0, "nothing was counted"
    limit = MAX_CALLS_PER_COMMIT * COMMITS + MAX_TIMER_CALLS_PER_S * calls.took_s
    assert calls.total <= limit, calls.format_top(20, COMMITS)
