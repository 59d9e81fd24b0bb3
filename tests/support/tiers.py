"""A pytest plugin: select a tier of tests, and end the run with the features that it didn't test.

default_tier.py lists the default tier, and the system tier has all other tests. ``--all``, or a run that names paths,
runs both.
"""

from __future__ import annotations

from collections import defaultdict
from pathlib import Path

import pytest

from tests.support.default_tier import QUICK, SMOKE, UNIT

#: What the system tier tests beyond the default tier, by path.
SYSTEM = {
    "tests/clients": "more drivers, ORMs and client tools",
    "tests/cluster": "more of real clusters under load, of buckets, and of the data of earlier releases",
    "tests/cluster/test_external_etcd.py": "several machines, regions and etcd",
    "tests/cluster/test_pages.py": "the manual's commands",
    "tests/cluster/test_service.py": "the systemd service",
    "tests/cluster/test_upgrade_from_release.py": "rolling upgrades from the last release",
    "tests/faults": "more faults, such as power loss, full disks and paused readers",
    "tests/golden": "all recorded cases, on every execution path",
    "tests/machines": "several machines, regions and etcd",
    "tests/manager": "more of the API, and the web console in a browser",
    "tests/migration": "more of migration and replication, with MySQL and MariaDB servers",
    "tests/postgresql": "more of the PostgreSQL endpoint",
    "tests/replication": "more of migration and replication, with MySQL and MariaDB servers",
    "tests/simulation": "the long simulations of storage and bucket faults",
    "tests/unit": "the other unit tests",
    "tests/unit/test_packaging.py": "building the wheel",
}
#: Outside `SMOKE`, a test with a `skipif` mark belongs to the system tier, because it depends on the machine.
MACHINE_DEPENDENT = "single tests that need root or a program, such as the alert rules and comparisons with live MySQL"
_DEFAULT_PATHS = tuple(Path(prefix.partition("::")[0]) for prefix in (*UNIT, *SMOKE))
_UNIT_PREFIXES = tuple(f"{path}/" for path in UNIT)
_OPTIONS = {
    "quick": "run a part of the default tier",
    "system": "run the system tier instead of the default tier",
    "all": "run both tiers",
}


def pytest_addoption(parser: pytest.Parser) -> None:
    for name, text in _OPTIONS.items():
        parser.addoption(f"--{name}", action="store_true", help=text)


def pytest_configure(config: pytest.Config) -> None:
    if sum(map(config.getoption, _OPTIONS)) > 1:
        raise pytest.UsageError("--quick, --system and --all exclude each other")
    if config.getoption("store_durations") and not _runs_whole_files(config):
        raise pytest.UsageError("--store-durations needs whole files: pass --all or paths, and select no single tests")
    if missing := [str(path) for path in (*SYSTEM, *_DEFAULT_PATHS, *QUICK) if not (config.rootpath / path).exists()]:
        raise pytest.UsageError(f"tiers.py or default_tier.py lists paths that don't exist: {', '.join(missing)}")


def _get_tier(config: pytest.Config) -> str:
    """Return "quick", "default", "system" or "all"."""
    named = next((tier for tier in _OPTIONS if config.getoption(tier)), None)
    return named or ("all" if config.args_source == pytest.Config.ArgsSource.ARGS else "default")


def _runs_whole_files(config: pytest.Config) -> bool:
    """Return whether each file runs the same tests as in CI."""
    changes = (config.getoption(name, None) for name in ("keyword", "markexpr", "deselect", "lf", "exhaustive"))
    return _get_tier(config) == "all" and not any(changes) and not any("::" in path for path in config.args)


def _leads_to(path: Path, wanted: Path) -> bool:
    return all(part == other for part, other in zip(path.parts, wanted.parts, strict=False))


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Don't import the files of a larger tier. That takes time, and their dependencies may be missing."""
    tier = _get_tier(config)
    if tier not in ("quick", "default") or not collection_path.is_relative_to(config.rootpath):
        return None
    path = collection_path.relative_to(config.rootpath)
    if tier == "quick" and not any(_leads_to(path, Path(quick)) for quick in QUICK):
        return True
    if not any(_leads_to(path, default) for default in _DEFAULT_PATHS):
        return True
    return None


def _is_system_test(item: pytest.Item) -> bool:
    if item.nodeid.startswith(SMOKE):
        return False
    is_listed = item.nodeid.replace("::", "/").startswith(_UNIT_PREFIXES)
    return not is_listed or item.get_closest_marker("skipif") is not None


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if (tier := _get_tier(config)) != "all":
        by_tier = defaultdict(list)
        for item in items:
            by_tier[_is_system_test(item)].append(item)
        items[:] = by_tier[tier == "system"]
        config.hook.pytest_deselected(items=by_tier[tier != "system"])


@pytest.hookimpl(tryfirst=True, wrapper=True)
def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config):
    result = yield
    tier, lines = _get_tier(config), []
    if tier in ("quick", "default"):
        lines.append("`scripts/test --system` adds:")
        lines += [f"  {feature}" for feature in (*dict.fromkeys(SYSTEM.values()), MACHINE_DEPENDENT)]
    if tier in ("quick", "system"):
        lines.append("`scripts/test` runs the most important unit tests, and the main features with real processes.")
    skipped_files = defaultdict(set)
    for report in terminalreporter.stats.get("skipped", ()):
        skipped_files[report.longrepr[2].removeprefix("Skipped: ")].add(report.nodeid.partition("::")[0])
    for reason, files in sorted(skipped_files.items()):
        lines += [f"Skipped ({reason}) in:", *(f"  {file}" for file in sorted(files))]
    if lines:
        terminalreporter.section("not tested")
        terminalreporter.line("\n".join(lines))
    return result
