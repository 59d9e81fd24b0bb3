"""A pytest plugin: install a release, or the working tree, into a directory that a test puts on PYTHONPATH."""

from __future__ import annotations

import fcntl
import functools
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.cluster import ROOT
from tests.support.prepare import CRATE, run_prepare

LAST_RELEASE = "7834b0641b1278dd45379463155fd0be8580f5cc"
#: A rolling upgrade refuses this release, 0.5. It costs another build of a core, so only ``--exhaustive`` runs it.
REFUSED_RELEASE = "40827a3674e625a3fa8708de959aab2ff4ebbde6"
_PROJECT_FILES = ("pyproject.toml", "README.md", "aurora_mysql", "replicas")
#: The version that the manual's commands and the image name.
PYTHON_VERSION = (ROOT / ".python-version").read_text().strip()
MATURIN = Path(sys.executable).with_name("maturin")
CARGO_HOME = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo")
CARGO_TARGET_DIR = ROOT / (os.environ.get("CARGO_TARGET_DIR") or CRATE / "target")


def copy_project(checkout: Path) -> None:
    """Copy the sources, with their modification times, by which Cargo recognises them as already compiled."""
    generated = shutil.ignore_patterns("__pycache__", "target", "*.so")
    checkout.mkdir(parents=True, exist_ok=True)
    for name in (*_PROJECT_FILES, ".python-version", "conf", "scripts"):
        if (ROOT / name).is_dir():
            shutil.copytree(ROOT / name, checkout / name, symlinks=True, ignore=generated)
        else:
            shutil.copy2(ROOT / name, checkout)


@functools.cache
def find_rust() -> Path:
    """Return the prefix of the Rust installation. Unlike rustup's proxies, its programs work with any $HOME."""
    return Path(run_prepare('find_toolchain "$1"; rustc --print sysroot'))


def build_cargo_environment() -> dict[str, str]:
    """Return the variables with which a copy of the project reuses the checkout's build of the native core."""
    return {
        "PATH": run_prepare('find_toolchain "$1"; echo "$2/bin:$PATH"', find_rust()),
        "CARGO_HOME": str(CARGO_HOME),
        "CARGO_TARGET_DIR": str(CARGO_TARGET_DIR),
        "CARGO_NET_OFFLINE": "true",
    }


@contextmanager
def lock_build() -> Iterator[None]:
    """Keep other test workers from building, because maturin moves the compiled library while it packages it."""
    CARGO_TARGET_DIR.mkdir(parents=True, exist_ok=True)
    with (CARGO_TARGET_DIR / "tests.lock").open("w") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield


@pytest.fixture(scope="session")
def installed_release() -> Path:
    return prepare_release(LAST_RELEASE)


@pytest.fixture(scope="session")
def refused_release() -> Path:
    return prepare_release(REFUSED_RELEASE)


def prepare_release(release_commit: str) -> Path:
    """Return an installation of a release, which is built once from the repository's history and then kept."""
    installation = CARGO_TARGET_DIR / "releases" / f"{release_commit}-{sys.implementation.cache_tag}"
    return _build_once(installation, functools.partial(_build_release, release_commit))


def _build_once(installation: Path, build: Callable[[Path], Path]) -> Path:
    """Create `installation` if it is missing. `build` gets a scratch directory, and returns its result in there."""
    # Some tests hold the lock for minutes. The rename is atomic, so an existing installation needs no lock.
    if installation.exists():
        return installation
    with lock_build():
        if not installation.exists():
            installation.parent.mkdir(exist_ok=True)
            with tempfile.TemporaryDirectory(dir=installation.parent) as scratch:
                build(Path(scratch)).rename(installation)
    return installation


def _build_release(commit: str, scratch: Path) -> Path:
    archive = subprocess.run(["git", "-C", ROOT, "archive", commit, *_PROJECT_FILES, "conf"], capture_output=True)
    if archive.returncode != 0:
        pytest.skip("needs the repository's history: run git fetch --unshallow")
    source, target = scratch / "source", scratch / "target"
    source.mkdir()
    subprocess.run(["tar", "-x", "--touch", "-C", source], input=archive.stdout, check=True)
    if not (source / CRATE).exists():  # releases 0.1 and 0.2 have only Python
        return source
    # Cargo compares modification times, so it would mistake one version's build for the other's. The release therefore
    # gets a copy of the compiled dependencies, and sources that are newer than that copy.
    shutil.copytree(CARGO_TARGET_DIR / "release", target / "release")
    for path in source.rglob("*"):
        path.touch()
    # Optimizing the crate would take minutes, and no test measures the release's speed.
    (source / ".cargo").mkdir()
    # The release's own way to handle panics would make Cargo compile all dependencies again.
    profile = '[profile.release]\npanic = "unwind"\n[profile.release.package.aurora-core]\nopt-level = 0\n'
    (source / ".cargo/config.toml").write_text(profile)
    return _build(source, scratch / "site", CARGO_TARGET_DIR=str(target), CARGO_NET_OFFLINE="false")


@pytest.fixture(scope="session")
def working_tree(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Path:
    """Return an installation of the working tree, which all workers of this run share."""
    own = tmp_path_factory.getbasetemp()
    shared = own.parent if hasattr(pytestconfig, "workerinput") else own
    return _build_once(shared / "working-tree", lambda scratch: _build(ROOT, scratch / "site"))


def install(installation: Path, site: Path) -> None:
    """Replace whatever is installed in `site`. The dependencies are those of the running interpreter."""
    # The old files can't be deleted while a running cluster writes bytecode among them, so swap the directories.
    staged = shutil.copytree(installation, site.with_name(f"{site.name}-staged"))
    if site.exists():
        site.rename(site.with_name(f"{site.name}-replaced"))
    staged.rename(site)
    command = [sys.executable, "-P", "-c", "import aurora_mysql; print(aurora_mysql.__file__)"]
    imported = subprocess.run(command, env={"PYTHONPATH": str(site)}, capture_output=True, text=True, check=True)
    assert Path(imported.stdout.strip()).is_relative_to(site), imported.stdout


def _build(source: Path, directory: Path, **variables: str) -> Path:
    """Build a wheel and install it with its bytecode, so that the copies of the installation need not compile it."""
    options = ("--no-deps", "--no-index", "--no-build-isolation", "--disable-pip-version-check")
    pip = [sys.executable, "-m", "pip", "install", *options, "--target", str(directory), str(source)]
    done = subprocess.run(pip, env=os.environ | build_cargo_environment() | variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return directory
