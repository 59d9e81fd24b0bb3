"""A pytest plugin: ``--slowest-files N`` prints the test files that took longest, with their fixtures."""

from __future__ import annotations

from collections import Counter
from itertools import chain

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--slowest-files", type=int, default=0, metavar="N", help="print the N slowest test files")


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    if not (count := config.getoption("slowest_files")):
        return
    durations_s: Counter[str] = Counter()
    for report in chain.from_iterable(terminalreporter.stats.values()):
        if isinstance(report, pytest.TestReport):
            durations_s[report.nodeid.partition("::")[0]] += report.duration
    terminalreporter.section(f"slowest files, of {durations_s.total():.0f} s in all workers")
    for file, duration_s in durations_s.most_common(count):
        terminalreporter.line(f"{duration_s:7.1f} s  {file}")
