"""Test that with --fail-on-skip every unexpected skip fails the run, also in xdist workers."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cluster import ROOT

TESTS = """
import pytest

@pytest.mark.skipif(True, reason="by a mark")
def test_marked(): ...

def test_in_the_body(): pytest.skip("in the body")

@pytest.fixture
def tool(): pytest.skip("in a fixture")

def test_with_a_fixture(tool): ...

def test_expected(): pytest.skip("this file system has no direct writes")

def test_expected_failure(): pytest.xfail("known")
"""


def run_pytest(directory: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    (directory / "test_some.py").write_text(TESTS)
    (directory / "test_whole_file.py").write_text("import pytest\npytest.importorskip('no_such_module')\n")
    command = [sys.executable, "-m", "pytest", "-q", "-p", "tests.support.skips", "--continue-on-collection-errors"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run([*command, *arguments], cwd=directory, env=environment, capture_output=True, text=True)


@pytest.mark.parametrize("workers", [(), ("-p", "xdist.plugin", "-n", "1")], ids=["one process", "xdist"])
def test_unexpected_skips_fail(tmp_path: Path, workers: tuple[str, ...]) -> None:
    done = run_pytest(tmp_path, "--fail-on-skip", *workers)
    assert done.returncode == 1
    for reason in ("by a mark", "in the body", "in a fixture", "could not import 'no_such_module'"):
        assert f"unexpected skip: {reason}" in done.stdout
    assert "1 failed, 1 skipped, 1 xfailed, 3 errors" in done.stdout


def test_skips_are_allowed_without_the_option(tmp_path: Path) -> None:
    done = run_pytest(tmp_path)
    assert done.returncode == 0
    assert "5 skipped, 1 xfailed" in done.stdout
