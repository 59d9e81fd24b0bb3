"""Select the tests for ``--quick``, and distribute tests over xdist workers."""

from __future__ import annotations

import gc
import os
from pathlib import Path
from typing import Any

import pytest

pytest_plugins = ["tests.support.exhaustive", "tests.support.installation", "tests.support.skips"]

#: Directories whose tests start clusters and wait with deadlines. One worker runs them all, one at a time, because two
#: clusters at once would make each other miss those deadlines.
TIMING_SENSITIVE = ("tests/clients/", "tests/cluster/", "tests/faults/", "tests/machines/", "tests/manager/")
#: Files in those directories that only compare results. They have no tight deadlines, so any worker may run them.
UNTIMED = (
    "tests/clients/test_alembic.py",
    "tests/clients/test_async_drivers.py",
    "tests/clients/test_catalogue_browsing.py",
    "tests/clients/test_django_application.py",
    "tests/clients/test_dumps.py",
    "tests/clients/test_irregular_values.py",
    "tests/clients/test_load_data.py",
    "tests/clients/test_orm_application.py",
    "tests/clients/test_prepared_statements.py",
    "tests/clients/test_roles.py",
    "tests/clients/test_sqlalchemy_suite.py",
    "tests/clients/test_tpch.py",
    "tests/cluster/test_pages.py",
    "tests/cluster/test_released_data.py",
    "tests/cluster/test_restore.py",
    "tests/cluster/test_stateful.py",
    "tests/cluster/test_verify.py",
    "tests/cluster/test_zero_dates_and_wide_decimals.py",
)
#: The files and directories that ``--quick`` runs. Together they must take about two minutes on two cores, and need
#: neither root, nor a system package, nor a Python package outside the `test-quick` extra.
QUICK = (
    "tests/cluster/test_basic_usage.py",
    "tests/golden/test_cases.py",
    "tests/unit/catalog/values",
    "tests/unit/cluster/state/test_config.py",
    "tests/unit/engine/locks",
    "tests/unit/engine/transaction",
    "tests/unit/replicas",
    "tests/unit/session/mysql/protocol",
    "tests/unit/sql/access",
    "tests/unit/sql/syntax/test_lexer.py",
    "tests/unit/storage/copies",
    "tests/unit/storage/quorum",
)
#: ``--quick`` runs every third file of the recorded cases, because all of them take about three minutes.
QUICK_CASE_FILE_STEP = 3


def is_timing_sensitive(nodeid: str) -> bool:
    return nodeid.startswith(TIMING_SENSITIVE) and not nodeid.startswith(UNTIMED)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--quick", action="store_true", help="run a representative subset in about two minutes")


def pytest_configure(config: pytest.Config) -> None:
    # A manager costs each cluster a second of CPU time. Tests that need one enable it in their configuration.
    os.environ["AURORA_MYSQL_MANAGER"] = "off"
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    if missing := [path for path in QUICK if not (config.rootpath / path).exists()]:
        raise pytest.UsageError(f"QUICK in tests/conftest.py lists paths that don't exist: {', '.join(missing)}")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """With ``--quick``, don't even import the other test files, because their dependencies may be missing."""
    if not config.getoption("quick"):
        return None
    selected = (config.rootpath / path for path in QUICK)
    if any(collection_path.is_relative_to(path) or path.is_relative_to(collection_path) for path in selected):
        return None
    return True


def find_case_file(item: pytest.Item) -> Path | None:
    """Return the file of recorded cases that `item` comes from, or None if it is another kind of test."""
    return item.callspec.params["path"] if item.nodeid.startswith("tests/golden/test_cases.py") else None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.getoption("quick"):
        case_files = sorted(set(filter(None, map(find_case_file, items))))
        selected = {None, *case_files[::QUICK_CASE_FILE_STEP]}
        items[:] = [item for item in items if find_case_file(item) in selected]
    # The worker with the timing-sensitive tests takes the longest, so they start first.
    items.sort(key=lambda item: not is_timing_sensitive(item.nodeid))


def pytest_collection_finish() -> None:
    """Keep the garbage collector from traversing the imported modules and the collected tests again and again."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: Any) -> Any:
    """With ``--dist loadfile``, give all timing-sensitive tests to one worker, and each other file to any worker."""
    if config.getvalue("dist") != "loadfile":
        return None
    from xdist.scheduler import LoadFileScheduling  # type: ignore[import-untyped]

    class Scheduling(LoadFileScheduling):  # type: ignore[misc]
        def _split_scope(self, nodeid: str) -> str:
            if nodeid.startswith("tests/postgresql/"):
                return "postgresql"  # these files share their servers
            return "timing-sensitive" if is_timing_sensitive(nodeid) else str(super()._split_scope(nodeid))

    return Scheduling(config, log)
