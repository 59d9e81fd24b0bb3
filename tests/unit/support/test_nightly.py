"""Test how `.ci/nightly` selects and reports its stages, in a checkout whose other scripts only succeed or fail."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

from tests.support.cluster import ROOT


def run_nightly(root: Path, *stages: str, failing: str = "") -> tuple[int, str]:
    shutil.copytree(ROOT / ".ci", root / ".ci")
    for name in (".venv/bin/pip", "scripts/test", "scripts/simulate", "scripts/environment"):
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).symlink_to(shutil.which("false" if name == failing else "true"))
    shutil.copy(ROOT / "scripts/prepare", root / "scripts")
    environment = {**os.environ, "SIMULATION_SEED": "1234"}
    done = subprocess.run([root / ".ci/nightly", *stages], env=environment, capture_output=True, text=True)
    return done.returncode, done.stderr


def read_summary(output: str) -> dict[str, str]:
    return dict(re.findall(r"(\w+) +(\w+) +\d+ s", output.partition("== summary")[2]))


def test_a_stage_runs_alone(tmp_path: Path) -> None:
    code, output = run_nightly(tmp_path, "lowest")
    assert (code, read_summary(output)) == (0, {"install": "passed", "lowest": "passed"})


def test_a_failure_stops_neither_its_stage_nor_the_next(tmp_path: Path) -> None:
    code, output = run_nightly(tmp_path, "simulation", "newest", failing="scripts/simulate")
    assert (code, read_summary(output)) == (1, {"install": "passed", "simulation": "FAILED", "newest": "passed"})
    assert "scripts/simulate --bucket --first 1234" in output


def test_no_stage_runs_after_a_failed_installation(tmp_path: Path) -> None:
    code, output = run_nightly(tmp_path, "newest", failing=".venv/bin/pip")
    assert code == 1 and "FAILED" in output and "newest" not in output


def test_an_unknown_stage_is_refused_before_the_installation(tmp_path: Path) -> None:
    code, output = run_nightly(tmp_path, "newst")
    assert code == 1 and output.startswith('There is no stage "newst".')
