"""Test the lock file, the ranges in pyproject.toml, and how scripts/prepare uses them. No test needs a network."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tomllib
from itertools import chain
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.support.cluster import ROOT
from tests.support.prepare import run_prepare

LOCK_FILE = "conf/constraints.txt"
SETTINGS = tomllib.loads((ROOT / "pyproject.toml").read_text())
EXTRAS = SETTINGS["project"]["optional-dependencies"]


@pytest.mark.parametrize("python", ["3.14", "3.15"])
def test_the_lock_file_has_one_allowed_version_of_each_requirement(python: str) -> None:
    markers = {"python_version": python, "python_full_version": f"{python}.2"}
    versions = {}
    for pin in map(Requirement, re.findall(r"(?m)^\w.*", (ROOT / LOCK_FILE).read_text())):
        if pin.marker is None or pin.marker.evaluate(markers):
            assert pin.name not in versions
            versions[pin.name] = str(pin.specifier).removeprefix("==")
    texts = chain(
        SETTINGS["build-system"]["requires"],
        SETTINGS["project"]["dependencies"],
        SETTINGS["dependency-groups"]["tools"],
        *(texts for name, texts in EXTRAS.items() if name != "fast"),
    )
    for requirement in map(Requirement, texts):
        version = versions.get(canonicalize_name(requirement.name))
        assert version and version in requirement.specifier, f"{requirement} is not locked: run scripts/lock"


def test_the_lock_file_has_only_exact_versions_and_no_host() -> None:
    for line in (ROOT / LOCK_FILE).read_text().splitlines():
        assert re.fullmatch(r"[a-z0-9-]+==[\w.]+( ; .+)?| *#.*", line)
        assert "://" not in line


def test_runtime_dependencies_have_both_bounds() -> None:
    optional = (texts for name, texts in EXTRAS.items() if not name.startswith(("test", "bench")))
    for text in chain(SETTINGS["project"]["dependencies"], *optional):
        assert {">=", "<"} <= {clause.operator for clause in Requirement(text).specifier}, text


def write_program(path: Path, command: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{command}\n")
    path.chmod(0o755)


@pytest.mark.parametrize("installer", ["pip", "uv"])
@pytest.mark.parametrize("changed", ["pyproject.toml", LOCK_FILE])
def test_locked_versions_are_installed_again_after_a_change(tmp_path: Path, installer: str, changed: str) -> None:
    for name in ("scripts/prepare", "pyproject.toml", LOCK_FILE):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        os.utime(shutil.copy(ROOT / name, tmp_path / name), (0, 0))
    for name in {"pip", installer}:
        write_program(tmp_path / ".venv/bin" / name, f'echo {name} "$@"')
    (tmp_path / ".venv/bin/python").symlink_to(sys.executable)

    def count_installations() -> int:
        no_compilers = "install_toolchain() { :; }; is_core_current() { :; }"
        output = run_prepare(f'{no_compilers}; USE_UV=1 AURORA_MYSQL_VENV=; prepare "$1" "" 2>&1', checkout=tmp_path)
        return len(re.findall(rf"(?m)^{installer} .* --constraint {LOCK_FILE} -r ", output))

    assert [count_installations(), count_installations()] == [1, 0]
    os.utime(tmp_path / ".venv/installed", (1, 1))
    (tmp_path / changed).touch()
    assert [count_installations(), count_installations()] == [1, 0]


def test_start_refuses_other_systems_before_it_installs_anything(tmp_path: Path) -> None:
    write_program(tmp_path / "uname", "echo Darwin")
    (tmp_path / "dirname").symlink_to(shutil.which("dirname"))
    done = subprocess.run([ROOT / "scripts/start", "--help"], env={"PATH": tmp_path}, capture_output=True, text=True)
    assert done.returncode == 1
    assert done.stderr.startswith("aurora-mysql runs only on Linux, and this system is Darwin.")


@pytest.mark.parametrize("script", ["start", "test"])
@pytest.mark.parametrize("found", ["Python 3.11.2", "a Python that no longer runs"])
def test_an_outdated_venv_is_reported_and_kept(tmp_path: Path, script: str, found: str) -> None:
    shutil.copytree(ROOT / "scripts", tmp_path / "scripts")
    write_program(tmp_path / ".venv/bin/pip", "echo pip has run >&2")
    if found.startswith("Python"):
        write_program(tmp_path / ".venv/bin/python", f'[ "$1" = --version ] && echo {found}')
    else:
        (tmp_path / ".venv/bin/python").symlink_to("removed")
    command = [tmp_path / "scripts" / script]
    done = subprocess.run(command, env={"PATH": os.environ["PATH"]}, capture_output=True, text=True)
    assert done.returncode == 1
    problem, advice = done.stderr.splitlines()
    assert problem == f"aurora-mysql needs Python 3.14 or newer, but {tmp_path}/.venv has {found}."
    assert "remove that directory" in advice
    assert (tmp_path / ".venv/bin/pip").exists()


@pytest.mark.parametrize(
    ("working", "expected"),
    [(("python3.14", "python3.15"), "python3.14"), (("python3.15",), "python3.15"), ((), "python3")],
)
def test_the_oldest_tested_python_that_runs_is_chosen(tmp_path: Path, working: tuple[str, ...], expected: str) -> None:
    for name in ("python3.14", "python3.15"):
        write_program(tmp_path / name, "true" if name in working else "exit 127")  # as pyenv's shims do
    assert run_prepare("PYTHON= PATH=$2; find_python", tmp_path) == expected


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("sys.version_info = (3, 13, 9)", "needs Python 3.14 or newer, but .* is Python 3.13.*refused$"),
        ("sys.version_info = (3, 14, 9)", "^accepted$"),
        ("sys.version_info = (3, 15, 9)", "^accepted$"),
        ("sys.version_info = (3, 16, 0)", "tested with Python 3.14 and 3.15, but .* is Python 3.16.*accepted$"),
        ("sysconfig.get_config_var = dict(Py_GIL_DISABLED=1).get", "free-threaded.*refused$"),
    ],
)
def test_unsuitable_pythons_are_reported(tmp_path: Path, change: str, expected: str) -> None:
    python = tmp_path / "python"
    write_program(python, f"exec '{sys.executable}' -c 'import sys, sysconfig; {change}; exec(sys.stdin.read())'")
    output = run_prepare('check_python "$2" 2>&1 && echo accepted || echo refused', python)
    assert re.search(expected, output, re.DOTALL)
