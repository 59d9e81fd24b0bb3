"""A pytest plugin: distribute the test files over xdist's workers, beginning with the longest."""

from __future__ import annotations

import os
import zlib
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
#: With ``--exhaustive``, these files are too long for one worker. Each is divided into this many parts.
EXHAUSTIVE_PARTS = {"tests/golden/test_execution_paths.py": 12}


def find_scope(config: pytest.Config, nodeid: str) -> str:
    """Return the group, the file or the part of a file that a test is in. All tests of a scope run on one worker."""
    file = nodeid.partition("::")[0]
    if file in EXHAUSTIVE_PARTS and config.getoption("exhaustive"):
        return f"{file}::{zlib.crc32(nodeid.encode()) % EXHAUSTIVE_PARTS[file]}"
    return next((group for group in GROUPS if nodeid.startswith(group)), file)


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    """Sort last, because pytest reorders tests by their fixtures' parameters, and other plugins remove tests."""
    result = yield
    durations_s = Counter[str]()
    for scope, file in sorted({(find_scope(config, item.nodeid), item.nodeid.partition("::")[0]) for item in items}):
        durations_s[scope] += get_total_s(config.rootpath, file)
    items.sort(key=lambda item: (-durations_s[scope := find_scope(config, item.nodeid)], scope))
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
            return find_scope(config, nodeid)

    return Scheduling(config, log)
