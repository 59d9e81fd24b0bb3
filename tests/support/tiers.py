"""A pytest plugin: select a tier of tests, and end the run with the features that it didn't test.

Every test belongs to either the default tier or the system tier. A run that names paths runs their tests of both tiers.
"""

from __future__ import annotations

from collections import defaultdict
from pathlib import Path

import pytest

#: The paths of the system tier, each with the feature that it tests. The longest matching path applies.
SYSTEM = {
    "tests/clients": "drivers, ORMs and MySQL's client tools",
    "tests/cluster": "restores, routing, encryption, object stores, logs, metrics and security groups on real clusters",
    "tests/cluster/test_external_etcd.py": "several machines, regions and etcd",
    "tests/cluster/test_pages.py": "the manual's commands",
    "tests/cluster/test_service.py": "the systemd service",
    "tests/cluster/test_upgrade.py": "rolling upgrades",
    "tests/cluster/test_upgrade_from_release.py": "rolling upgrades",
    "tests/faults": "killed and paused processes, damaged copies, power loss and full disks",
    "tests/golden/test_execution_paths.py": "the recorded cases on readers, the routing endpoint and other paths",
    "tests/machines": "several machines, regions and etcd",
    "tests/manager": "the API and the web console with real clusters and a browser",
    "tests/migration": "migration and replication with real MySQL and MariaDB servers",
    "tests/postgresql": "the PostgreSQL endpoint",
    "tests/replication": "migration and replication with real MySQL and MariaDB servers",
    **dict.fromkeys(
        (
            "tests/golden/mutations",
            "tests/unit/sql/executor/test_plan_cycles.py",
            "tests/unit/sql/native/test_random_statements.py",
            "tests/unit/sql/lower_rows/test_key_access.py",
            "tests/unit/sql/lower_rows/test_key_range.py",
            "tests/unit/sql/lower_rows/test_ordered_scans.py",
            "tests/unit/sql/parse/test_mixed_lists.py",
            "tests/unit/sql/parse/test_nested_calls.py",
        ),
        "the slowest tests of generated and very large statements",
    ),
}
#: Files below those paths that belong to the default tier, so that it also tests real clusters.
SMOKE = (
    "tests/cluster/test_basic_usage.py",
    "tests/cluster/test_released_data.py",
    "tests/cluster/test_stateful.py",
    "tests/cluster/test_temporary_cluster.py",
)
#: A test with a `skipif` mark depends on the machine, so it belongs to the system tier wherever it is.
MACHINE_DEPENDENT = "single tests that need root or a program, such as the alert rules and comparisons with live MySQL"
#: The part of the default tier that ``--quick`` runs. It must take about three minutes on two cores, and need no Python
#: package outside the `test-quick` extra.
QUICK = (
    "tests/cluster/test_basic_usage.py",
    "tests/golden/test_cases.py",
    "tests/unit/catalog/values",
    "tests/unit/cluster/state/test_config.py",
    "tests/unit/core",
    "tests/unit/engine/locks",
    "tests/unit/engine/transaction",
    "tests/unit/replicas",
    "tests/unit/session/mysql/protocol",
    "tests/unit/sql/access",
    "tests/unit/sql/parse/test_lexer.py",
    "tests/unit/storage/copies",
    "tests/unit/storage/quorum",
)
#: ``--quick`` runs every third file of the recorded cases.
QUICK_CASE_FILE_STEP = 3


def find_system_feature(path: Path) -> str | None:
    """Return the feature that the file at the relative `path` tests, or None if it is not in the system tier."""
    if str(path) in SMOKE:
        return None
    return next((SYSTEM[str(part)] for part in (path, *path.parents) if str(part) in SYSTEM), None)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--quick", action="store_true", help="run a part of the default tier in about three minutes")
    parser.addoption("--system", action="store_true", help="run the system tier instead of the default tier")


def pytest_configure(config: pytest.Config) -> None:
    if config.getoption("quick") and config.getoption("system"):
        raise pytest.UsageError("--quick and --system exclude each other")
    if missing := [path for path in (*SYSTEM, *SMOKE, *QUICK) if not (config.rootpath / path).exists()]:
        raise pytest.UsageError(f"tests/support/tiers.py lists paths that don't exist: {', '.join(missing)}")


def _get_tier(config: pytest.Config) -> str | None:
    """Return "quick", "system" or "default", or None if the command line names the tests to run."""
    named = next((tier for tier in ("quick", "system") if config.getoption(tier)), None)
    return named or (None if config.args_source == pytest.Config.ArgsSource.ARGS else "default")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Don't import the files of a larger tier, because their dependencies may be missing."""
    tier = _get_tier(config)
    if tier not in ("quick", "default") or not collection_path.is_relative_to(config.rootpath):
        return None
    path = collection_path.relative_to(config.rootpath)
    if tier == "quick":
        is_wanted = any(path.is_relative_to(quick) or Path(quick).is_relative_to(path) for quick in QUICK)
    else:
        is_wanted = find_system_feature(path) is None or any(Path(smoke).is_relative_to(path) for smoke in SMOKE)
    return None if is_wanted else True


def _is_system_test(item: pytest.Item) -> bool:
    feature = find_system_feature(item.path.relative_to(item.config.rootpath))
    return feature is not None or item.get_closest_marker("skipif") is not None


def _find_case_file(item: pytest.Item) -> Path | None:
    """Return the file of recorded cases that `item` comes from, or None if it is another kind of test."""
    if not item.nodeid.startswith("tests/golden/test_cases.py") or not hasattr(item, "callspec"):
        return None
    return item.callspec.params.get("path")


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    tier = _get_tier(config)
    if tier is not None:
        items[:] = [item for item in items if _is_system_test(item) == (tier == "system")]
    if tier == "quick":
        case_files = sorted(set(filter(None, map(_find_case_file, items))))
        selected = {None, *case_files[::QUICK_CASE_FILE_STEP]}
        items[:] = [item for item in items if _find_case_file(item) in selected]


@pytest.hookimpl(tryfirst=True, wrapper=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config):
    result = yield
    tier, lines = _get_tier(config), []
    if tier in ("quick", "default"):
        lines.append("`scripts/test --system` tests these features:")
        lines += [f"  {feature}" for feature in (*dict.fromkeys(SYSTEM.values()), MACHINE_DEPENDENT)]
    if tier in ("quick", "system"):
        lines.append("`scripts/test` runs the unit tests, recorded cases and storage simulations.")
    skipped_files = defaultdict(set)
    for report in terminalreporter.stats.get("skipped", ()):
        skipped_files[report.longrepr[2].removeprefix("Skipped: ")].add(report.nodeid.partition("::")[0])
    for reason, files in sorted(skipped_files.items()):
        features = {find_system_feature(Path(file)) or file for file in files}
        lines += [f"Skipped ({reason}) in:", *(f"  {feature}" for feature in sorted(features))]
    if lines:
        terminalreporter.section("not tested")
        terminalreporter.line("\n".join(lines))
    return result
