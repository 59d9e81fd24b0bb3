"""Test the contents of the distributions, and the decisions of scripts/prepare."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tarfile
import tomllib
import zipfile
from pathlib import Path

import pytest
from packaging.requirements import Requirement

from aurora_mysql.cluster.commands.help import SAMPLES
from tests.support.cluster import ROOT
from tests.support.installation import build_cargo_environment, copy_project, lock_build
from tests.support.kubernetes.image import PYTHON_IMAGE, RUST_IMAGE
from tests.support.prepare import CRATE, run_prepare

PACKAGES = ("aurora_mysql/", "replicas/")
LIBRARY = "aurora_mysql/core/_native.abi3.so"


def write_file(path: Path, text: str = "") -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


@pytest.mark.parametrize("is_clone", [True, False])
def test_distributions_have_every_source_file_and_nothing_else(tmp_path: Path, is_clone: bool) -> None:
    copy_project(tmp_path)
    if is_clone:  # only then does maturin apply .gitignore
        shutil.copy(ROOT / ".gitignore", tmp_path)
        subprocess.run(["git", "init", "-q", tmp_path], check=True)
    files = (path for package in PACKAGES for path in (tmp_path / package).rglob("*") if path.is_file())
    sources = {str(path.relative_to(tmp_path)) for path in files}
    sources |= {f"aurora_mysql/cluster/commands/samples/{name}" for name in SAMPLES}
    for name in ("conf/root.key", "replicas/__pycache__/lag.pyc", f"{CRATE}/target/debug/output", LIBRARY):
        write_file(tmp_path / name)

    build = [sys.executable, "-c", "import maturin; maturin.build_wheel('dist'); maturin.build_sdist('dist')"]
    with lock_build():
        subprocess.run(build, cwd=tmp_path, env=os.environ | build_cargo_environment(), check=True)

    with zipfile.ZipFile(next(tmp_path.glob("dist/*-cp314-abi3-*.whl"))) as wheel:
        packaged = {name for name in wheel.namelist() if ".dist-info/" not in name}
        assert packaged == {LIBRARY, *(name for name in sources if not Path(name).is_relative_to(CRATE))}
        assert wheel.read(LIBRARY).startswith(b"\x7fELF")
    with tarfile.open(next(tmp_path.glob("dist/*.tar.gz"))) as sdist:
        packaged = {name.partition("/")[2] for name in sdist.getnames()}
        assert packaged == {"PKG-INFO", "README.md", "pyproject.toml", *sources}


def test_docker_build_gets_the_samples_and_no_other_file_of_conf() -> None:
    rules = (ROOT / "conf/docker/Dockerfile.dockerignore").read_text().splitlines()
    assert "*" in rules
    admitted = {rule.removeprefix("!conf/") for rule in rules if rule.startswith("!conf")}
    assert admitted == {*SAMPLES, "constraints.txt", "docker/cluster.toml"}


def test_docker_build_uses_the_required_versions_and_has_a_stand_in_for_each_image() -> None:
    images = set(re.findall(r"(?m)^FROM (\S+:\S+)", (ROOT / "conf/docker/Dockerfile").read_text()))
    assert images == {name.rpartition("/")[2] for name in (PYTHON_IMAGE, RUST_IMAGE)}
    rust_version = tomllib.loads((ROOT / CRATE / "Cargo.toml").read_text())["package"]["rust-version"]
    assert f"rust:{rust_version}-slim-bookworm" in images


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """Return a checkout with a minimal crate, at a path with a space."""
    root = tmp_path / "a checkout"
    write_file(root / "scripts/prepare", (ROOT / "scripts/prepare").read_text())
    write_file(root / CRATE / "Cargo.toml", 'rust-version = "1.100"\n')
    (root / ".venv").mkdir()
    return root


def test_core_is_compiled_after_each_change_of_its_sources(checkout: Path) -> None:
    def update(compiler: str = f'touch "$1/{LIBRARY}"; echo compiled') -> str:
        return run_prepare(f'compile_core() {{ {compiler}; }}; compile_changed_core "$1"', checkout=checkout)

    source = checkout / CRATE / "src/a.rs"
    for change in (lambda: write_file(source), lambda: write_file(source, "//"), (checkout / LIBRARY).unlink):
        change()
        assert [update(), update()] == ["compiled", ""]
    write_file(checkout / CRATE / "target/debug/output")
    assert update() == ""
    source.unlink()
    with pytest.raises(subprocess.CalledProcessError):
        update("false")
    assert update() == "compiled"


@pytest.mark.parametrize(("version", "is_old"), [("1.99.1", True), ("", True), ("1.100.0", False), ("1.101.0", False)])
def test_rust_is_installed_if_it_is_too_old(checkout: Path, version: str, is_old: bool) -> None:
    for name in ("rustc", "cargo"):
        program = checkout / ".venv/rust/bin" / name
        write_file(program, f"#!/bin/sh\necho '{name} {version}'\n")
        program.chmod(0o755)
    assert ("Rust 1.100 or newer will be installed" in run_prepare('print_core_plan "$1"', checkout=checkout)) == is_old


@pytest.mark.parametrize(("micromamba", "uses_rustup"), [("true", False), ("false", True)])
def test_rustup_is_used_if_conda_forge_lacks_the_version(checkout: Path, micromamba: str, uses_rustup: bool) -> None:
    mocks = f'micromamba() {{ {micromamba}; }}; has_rust() {{ :; }}; pip_install() {{ echo "installs $2"; exit; }}'
    output = run_prepare(f'{mocks}; find_toolchain "$1"; install_rust "$1"', checkout=checkout)
    assert (output == "installs puccinialin") == uses_rustup


@pytest.mark.parametrize("commands", ["'false; true' true", "true 'false; true'", "'run_together false true' true"])
def test_parallel_steps_fail_if_one_of_them_fails(commands: str) -> None:
    """CI's result depends on this."""
    assert run_prepare(f"run_together {commands.replace('false', 'true')}; echo passed") == "passed"
    with pytest.raises(subprocess.CalledProcessError):
        run_prepare(f"run_together {commands}; echo passed")


@pytest.mark.parametrize(("name", "version"), [("botocore", "1.42.6"), ("pyarrow", "21.0.0")])
def test_versions_with_known_faults_are_excluded(name, version):
    listed = map(Requirement, tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["dependencies"])
    assert version not in next(one for one in listed if one.name == name).specifier
