"""A pytest plugin: measure each test file, and compare it with the duration that is stored in the repository.

``--check-durations`` prints the files that have become much slower, and ``--store-durations`` records the files that
have run. A duration is the elapsed time in a run of all tests, so it includes the waiting for a busy CPU.
"""

from __future__ import annotations

import functools
import tomllib
from collections import Counter
from collections.abc import Iterable, Mapping
from itertools import chain
from pathlib import Path
from typing import NamedTuple

import pytest

FILE = "tests/durations.toml"
_HEADER = "# The seconds of each test file: [fixtures, tests]. `scripts/test --all --store-durations` writes them.\n"
#: A file is reported if it exceeds its stored duration by half, and by more than the noise of a busy machine.
_SLOWER_FACTOR, _NOISE_S = 1.5, 3.0


class Duration(NamedTuple):
    setup_s: float
    test_s: float

    @property
    def total_s(self) -> float:
        return self.setup_s + self.test_s


@functools.cache
def load_durations(root: Path) -> dict[str, Duration]:
    """Return the stored durations by the files' relative paths."""
    stored = tomllib.loads((root / FILE).read_text()) if (root / FILE).exists() else {}
    return {file: Duration(*seconds) for file, seconds in stored.items()}


def get_total_s(root: Path, file: str) -> float:
    """Return the stored duration of a file, or 0 for a new one."""
    return load_durations(root).get(file, Duration(0, 0)).total_s


def sum_reports(reports: Iterable[pytest.TestReport]) -> dict[str, Duration]:
    """Return the duration of each file. The teardown counts as set-up."""
    setup_s, test_s = Counter[str](), Counter[str]()
    for report in reports:
        (test_s if report.when == "call" else setup_s)[report.nodeid.partition("::")[0]] += report.duration
    return {file: Duration(setup_s[file], test_s[file]) for file in setup_s}


def describe_slower_files(measured: Mapping[str, Duration], stored: Mapping[str, Duration]) -> list[str]:
    """Return a line for each file that exceeds its stored duration by half, beginning with the largest excess."""
    pairs = {file: (one.total_s, stored.get(file, Duration(0, 0)).total_s) for file, one in measured.items()}
    return [
        f"{now_s:7.1f} s  {file} (stored: {f'{stored_s:.1f} s' if file in stored else 'none'})"
        for file, (now_s, stored_s) in sorted(pairs.items(), key=lambda item: item[1][1] - item[1][0])
        if now_s > max(stored_s * _SLOWER_FACTOR, stored_s + _NOISE_S)
    ]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--slowest-files", type=int, default=0, metavar="N", help="print the N slowest test files")
    parser.addoption("--check-durations", action="store_true", help="print the files that have become much slower")
    parser.addoption("--store-durations", action="store_true", help=f"write the files' durations to {FILE}")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    reports = chain.from_iterable(terminalreporter.stats.values())
    measured = sum_reports(report for report in reports if isinstance(report, pytest.TestReport))
    stored = load_durations(config.rootpath)
    if count := config.getoption("slowest_files"):
        terminalreporter.section(f"slowest files, of {sum(map(sum, measured.values())):.0f} s in all workers")
        for file in sorted(measured, key=lambda file: -measured[file].total_s)[:count]:
            terminalreporter.line(f"{measured[file].total_s:7.1f} s  {file}")
    if config.getoption("check_durations"):
        terminalreporter.section("files that exceed their stored duration by half")
        terminalreporter.line("\n".join(describe_slower_files(measured, stored)) or "None.")
    if config.getoption("store_durations"):
        kept = {file: one for file, one in sorted({**stored, **measured}.items()) if (config.rootpath / file).exists()}
        lines = [f'"{file}" = [{one.setup_s:.1f}, {one.test_s:.1f}]\n' for file, one in kept.items()]
        (config.rootpath / FILE).write_text(_HEADER + "".join(lines))
