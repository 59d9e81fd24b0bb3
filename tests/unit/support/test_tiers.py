"""Test that the tiers divide the tests, and that a run names what it left out."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support import durations, tiers
from tests.support.cluster import ROOT
from tests.support.durations import Duration

FILES = {
    "tests/unit/iam/test_a.py": "def test_unit(): ...\n@pytest.mark.skipif(True, reason='x')\ndef test_tool(): ...",
    "tests/cluster/test_basic_usage.py": "def test_smoke(): ...",
    "tests/faults/test_disk.py": "def test_fault(): ...\ndef test_mount(): pytest.skip('needs root')",
    "tests/unit/test_unlisted.py": "def test_unlisted(): ...",
    "tests/faults/test_ledger.py": "def test_the_writer_dies_or_hangs(): ...\ndef test_other(): ...",
}


@pytest.fixture(scope="module")
def project(tmp_path_factory: pytest.TempPathFactory) -> Path:
    root = tmp_path_factory.mktemp("project")
    for name in (
        *tiers.SYSTEM,
        *(prefix.partition("::")[0] for prefix in tiers.SMOKE),
        *tiers.UNIT,
        *tiers.QUICK,
        *FILES,
    ):
        path = root / name
        (path.parent if path.suffix else path).mkdir(parents=True, exist_ok=True)
        if path.suffix:
            path.write_text(f"import pytest\n{FILES.get(name, '')}\n")
    (root / "pytest.ini").write_text("[pytest]\ntestpaths = tests\naddopts = --import-mode=importlib\n")
    # Neither a long duration nor a missing one changes the tier of a file.
    (root / durations.FILE).write_text('"tests/unit/iam/test_a.py" = [1, 600]\n"gone.py" = [0, 1]\n')
    return root


def run_pytest(project: Path, *arguments: str) -> tuple[set[str], str]:
    """Return the names of the tests that ran or were skipped, and the output."""
    plugins = ("-p", "tests.support.tiers", "-p", "tests.support.durations")
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-v", *plugins, *arguments]
    output = subprocess.check_output(command, cwd=project, env=environment, text=True)
    return {line.split()[0].partition("::")[2] for line in output.splitlines() if "::" in line}, output


def test_the_default_tier_lists_the_features_of_the_system_tier(project: Path) -> None:
    names, output = run_pytest(project)
    assert names == {"test_unit", "test_smoke", "test_the_writer_dies_or_hangs"}
    assert "3 passed, 2 deselected" in output
    assert all(feature in output.partition("not tested")[2] for feature in tiers.SYSTEM.values())


def test_the_system_tier_has_the_other_tests_and_lists_what_it_skipped(project: Path) -> None:
    names, output = run_pytest(project, "--system", "--slowest-files", "5")
    assert names == {"test_tool", "test_fault", "test_mount", "test_unlisted", "test_other"}
    assert "Skipped (needs root) in:\n  tests/faults/test_disk.py" in output
    assert " s  tests/faults/test_disk.py" in output


def test_a_path_selects_its_tests_of_both_tiers(project: Path) -> None:
    assert run_pytest(project, "tests/unit")[0] == {"test_unit", "test_tool", "test_unlisted"}


def test_one_run_has_both_tiers_and_stores_their_durations(project: Path, tmp_path: Path) -> None:
    copy = shutil.copytree(project, tmp_path / "project")
    assert len(run_pytest(copy, "--all", "--store-durations")[0]) == 8
    stored = durations.load_durations(copy)
    assert stored.keys() == FILES.keys() and stored["tests/unit/iam/test_a.py"].total_s < 600


@pytest.mark.parametrize("selection", [(), ("--all", "-k", "unit"), ("tests/unit/iam/test_a.py::test_unit",)])
def test_the_duration_of_a_part_of_a_file_is_not_stored(project: Path, selection: tuple[str, ...]) -> None:
    before = (project / durations.FILE).read_text()
    with pytest.raises(subprocess.CalledProcessError) as caught:
        run_pytest(project, "--store-durations", *selection)
    assert caught.value.returncode == pytest.ExitCode.USAGE_ERROR
    assert (project / durations.FILE).read_text() == before


def test_two_tiers_are_refused_before_anything_is_installed() -> None:
    done = subprocess.run([ROOT / "scripts/test", "--quick", "--all", "--dry-run"], capture_output=True, text=True)
    assert (done.returncode, done.stderr) == (1, "--quick, --system and --all exclude each other.\n")


def test_files_that_exceed_their_duration_by_half_are_named() -> None:
    stored = {"a": Duration(2, 8), "b": Duration(2, 8), "short": Duration(0, 0.1)}
    measured = {"a": Duration(2, 13), "b": Duration(8, 8), "short": Duration(0, 1), "new": Duration(0, 9)}
    lines = durations.describe_slower_files(measured, stored)
    assert lines == ["    9.0 s  new (stored: none)", "   16.0 s  b (stored: 10.0 s)"]


def test_every_smoke_test_exists() -> None:
    for file, _, name in (prefix.partition("::") for prefix in tiers.SMOKE):
        assert not name or f"def {name.partition('[')[0]}(" in (ROOT / file).read_text(), name
