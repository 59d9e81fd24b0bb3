"""Test that the tiers divide the tests, and that a run names what it left out."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import tiers
from tests.support.cluster import ROOT

FILES = {
    "tests/unit/test_plain.py": "def test_unit(): ...\n@pytest.mark.skipif(True, reason='x')\ndef test_tool(): ...",
    "tests/cluster/test_basic_usage.py": "def test_smoke(): ...",
    "tests/faults/test_disk.py": "def test_fault(): ...\ndef test_mount(): pytest.skip('needs root')",
}


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    root = tmp_path_factory.mktemp("project")
    for name in (*tiers.SYSTEM, *tiers.SMOKE, *tiers.QUICK, *FILES):
        path = root / name
        (path.parent if path.suffix else path).mkdir(parents=True, exist_ok=True)
        if path.suffix:
            path.write_text(f"import pytest\n{FILES.get(name, '')}\n")
    (root / "pytest.ini").write_text("[pytest]\ntestpaths = tests\naddopts = --import-mode=importlib\n")
    return root


def run_pytest(project: Path, *arguments: str) -> tuple[set[str], str]:
    """Return the names of the tests that ran or were skipped, and the output."""
    plugins = ("-p", "tests.support.tiers", "-p", "tests.support.slowest_files")
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-v", *plugins, *arguments]
    output = subprocess.check_output(command, cwd=project, env=environment, text=True)
    return {line.split()[0].partition("::")[2] for line in output.splitlines() if "::" in line}, output


def test_the_default_tier_lists_the_features_of_the_system_tier(project: Path) -> None:
    names, output = run_pytest(project)
    assert names == {"test_unit", "test_smoke"}
    assert all(feature in output.partition("not tested")[2] for feature in tiers.SYSTEM.values())


def test_the_system_tier_has_the_other_tests_and_lists_what_it_skipped(project: Path) -> None:
    names, output = run_pytest(project, "--system", "--slowest-files", "5")
    assert names == {"test_tool", "test_fault", "test_mount"}
    assert f"Skipped (needs root) in:\n  {tiers.SYSTEM['tests/faults']}" in output
    assert " s  tests/faults/test_disk.py" in output


def test_a_path_selects_its_tests_of_both_tiers(project: Path) -> None:
    assert run_pytest(project, "tests/unit")[0] == {"test_unit", "test_tool"}
