"""Run the quick start and Django on conda-forge's build of the newest Python. This downloads packages."""

from __future__ import annotations

import os
import shutil
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from tests.support.cluster import ROOT
from tests.support.prepare import run_prepare
from tests.support.simulated_user import SimulatedUser
from tests.support.skips import needs_mysqlclient, needs_programs

pytestmark = [pytest.mark.cluster, needs_programs("micromamba")]

VERSION = "3.15"
#: The other variables stay, because they may configure the package index.
ENVIRONMENT = {
    name: value for name, value in os.environ.items() if not name.startswith(("PYTHON", "PYTEST_", "AURORA_MYSQL_"))
}


def run(*command: str | Path, **variables: str) -> str:
    done = subprocess.run(command, cwd=ROOT, env=ENVIRONMENT | variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def reuse_compiled_core(checkout: Path) -> None:
    """Give a copy of the project this checkout's core, because compiling it for another Python takes minutes."""
    (checkout / ".venv").mkdir()
    for name in ("aurora_mysql/core/_native.abi3.so", ".venv/core-checksum"):
        shutil.copy(ROOT / name, checkout / name)
    with (checkout / "scripts/prepare").open("a") as script:
        script.write('install_toolchain() { :; }\ninstall_project() { link_project "$1" "$1/.venv"; }\n')


def link_uv(checkout: Path) -> None:
    """Give a copy of the project uv, which is faster than pip and shares its downloads with the test of Django."""
    run_prepare('pip_install "$1" uv')
    (checkout / ".venv/bin").mkdir()
    (checkout / ".venv/bin/uv").symlink_to(ROOT / ".venv/bin/uv")


@needs_programs("mysql")
@pytest.mark.parametrize("installer", ["uv", pytest.param("pip", marks=pytest.mark.exhaustive)])
def test_the_quick_start_works_with_the_locked_dependencies(tmp_path: Path, installer: str) -> None:
    python = run_prepare(f'install_conda_python "$1" {VERSION}')
    with closing(SimulatedUser(tmp_path, ENVIRONMENT)) as user:
        reuse_compiled_core(user.checkout)
        if installer == "uv":
            link_uv(user.checkout)
        # Install first, so that the downloads don't count towards the time limit of the start.
        run(
            user.checkout / "scripts/start",
            "--help",
            PYTHON=python,
            PIP_COMPILE="0",
            USE_UV="1" if installer == "uv" else "",
        )
        user.follow(ROOT / "README.md")
    installed = run(user.checkout / ".venv/bin/pip", "freeze").lower().replace("_", "-").split()
    assert set(installed) <= set((ROOT / "conf/constraints.txt").read_text().split())
    assert (user.checkout / f".venv/lib/python{VERSION}/site-packages/duckdb").is_dir()


@needs_mysqlclient
@pytest.mark.exhaustive  # tests/clients runs the application by default, on the checkout's Python
def test_the_django_application_works_on_the_newest_python(tmp_path: Path) -> None:
    tests = ("tests/clients/test_django_application.py", "--fail-on-skip", f"--basetemp={tmp_path}")
    assert f"Python {VERSION}." in run("scripts/environment", VERSION, "locked", "python", "-m", "pytest", *tests)
    python = ROOT / f".venv/environments/{VERSION}-locked/bin/python"
    assert run(python, "-c", "import django; print(django.VERSION >= (6, 1))") == "True\n"
