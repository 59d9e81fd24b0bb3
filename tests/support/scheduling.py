"""A pytest plugin: distribute the test files over xdist's workers, beginning with the longest."""

from __future__ import annotations

import os
from collections import Counter
from typing import Any

import pytest

from tests.support.durations import get_total_s

#: The files of each of these folders run on one worker, one test at a time.
GROUPS = (
    # These tests load the machine and measure failure detection, so several would make each other miss deadlines.
    "tests/machines/",
    "tests/faults/",
    # These share their servers.
    "tests/manager/",
    "tests/postgresql/",
)


def find_scope(nodeid: str) -> str:
    """Return the group or the file of a test. All tests of a scope run on one worker."""
    return next((group for group in GROUPS if nodeid.startswith(group)), nodeid.partition("::")[0])


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    """Sort last, because pytest reorders tests by their fixtures' parameters, and other plugins remove tests."""
    result = yield
    durations_s = Counter[str]()
    for file in sorted({item.nodeid.partition("::")[0] for item in items}):
        durations_s[find_scope(file)] += get_total_s(config.rootpath, file)
    items.sort(key=lambda item: (-durations_s[scope := find_scope(item.nodeid)], scope))
    return result


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers() -> int:
    """Add one worker, which uses the CPU time that the others leave while they wait for processes and timers."""
    return len(os.sched_getaffinity(0)) + 1


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    if config.getvalue("dist") != "loadfile":
        return None
    from xdist.scheduler import LoadFileScheduling

    class Scheduling(LoadFileScheduling):
        def _split_scope(self, nodeid: str) -> str:
            return find_scope(nodeid)

    return Scheduling(config, log)
