"""Load the project's pytest plugins, and distribute tests over xdist workers."""

from __future__ import annotations

import gc
import os
from typing import Any

import pytest

pytest_plugins = [
    "tests.support.exhaustive",
    "tests.support.installation",
    "tests.support.preloaded.plugin",
    "tests.support.skips",
    "tests.support.slowest_files",
    "tests.support.temporary_directories",
    "tests.support.tiers",
]

#: The paths in each group run on one worker, one test at a time. The groups start in this order, longest first, and all
#: other files follow on any worker.
GROUPS = (
    # These tests load the machine and measure failure detection, so two of them would make each other miss deadlines.
    ("tests/machines/", "tests/faults/"),
    # The files of each of these folders share their servers.
    ("tests/manager/",),
    ("tests/postgresql/",),
)
#: These files take minutes, so they start before the short ones. Otherwise one worker would finish long after the rest.
LONG_FILES = ("tests/golden/", "tests/simulation/", "tests/cluster/", "tests/replication/", "tests/migration/")


def find_group(nodeid: str) -> int | None:
    return next((number for number, paths in enumerate(GROUPS) if nodeid.startswith(paths)), None)


def pytest_configure() -> None:
    # A manager costs each cluster a second of CPU time. Tests that need one enable it in their configuration.
    os.environ["AURORA_MYSQL_MANAGER"] = "off"
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    def rank(item: pytest.Item) -> tuple[int, bool]:
        group = find_group(item.nodeid)
        return len(GROUPS) if group is None else group, not item.nodeid.startswith(LONG_FILES)

    items.sort(key=rank)


def pytest_collection_finish() -> None:
    """Keep the garbage collector from traversing the imported modules and the collected tests again and again."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    """With ``--dist loadfile``, give each group to one worker, and each other file to any worker."""
    if config.getvalue("dist") != "loadfile":
        return None
    from xdist.scheduler import LoadFileScheduling  # type: ignore[import-untyped]

    class Scheduling(LoadFileScheduling):  # type: ignore[misc]
        def _split_scope(self, nodeid: str) -> str:
            group = find_group(nodeid)
            return str(super()._split_scope(nodeid)) if group is None else f"group {group}"

    return Scheduling(config, log)
