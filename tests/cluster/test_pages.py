"""Run the commands and Python examples of the manual, and check the output that it shows."""

from __future__ import annotations

import shutil
import sys
import sysconfig
from collections.abc import Callable, Iterator
from contextlib import nullcontext
from pathlib import Path

import pytest

from tests.support.cluster import ROOT
from tests.support.installation import MATURIN, PYTHON_VERSION, build_cargo_environment, lock_build
from tests.support.simulated_user import SimulatedUser
from tests.support.skips import require_postgresql

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(shutil.which("mysql") is None, reason="the mysql command line client is not installed"),
]

INSTALLING_PAGES = ["README.md", "docs/start/install.md"]
TUTORIAL = "docs/start/tutorial.md"
#: Pages that start and stop their own clusters, in the order of a first use.
PAGES = [*INSTALLING_PAGES, TUTORIAL, "docs/develop/postgresql.md"]
#: The migration guide needs a MySQL server, so tests/migration runs it.
#: Pages that assume a running cluster. The first two need all instances up, so they precede those that fail over.
GUIDES = [
    "operate/upgrades",
    "operate/monitoring",
    "operate/slow-queries",
    "reference/load-history",
    "develop/routing",
    "develop/analytics",
    "operate/backups",
    "operate/restore",
    "operate/security",
    "develop/connecting",
    "operate/high-availability",
]


def _environment(home: Path) -> dict[str, str]:
    """Return the environment of an ordinary user.

    The dependencies are linked from the test environment instead of installed, so the manual's Python must be the
    tests' own.
    """
    programs, packages = home / "programs", home / "packages"
    for directory in (programs, packages):
        directory.mkdir()
    python = programs / f"python{PYTHON_VERSION}"
    python.write_text(f'#!/bin/sh\nexec {Path(sys.executable).resolve()} "$@"\n')
    python.chmod(0o755)
    for entry in Path(sysconfig.get_path("purelib")).iterdir():
        if not entry.name.startswith(("aurora_mysql", "__editable__", "pip")) and entry.suffix != ".pth":
            (packages / entry.name).symlink_to(entry)
    (programs / "maturin").symlink_to(MATURIN)
    cargo = build_cargo_environment()
    return {
        **cargo,
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "PATH": f"{programs}:{cargo['PATH']}",
        "PYTHONPATH": str(packages),
        "PIP_NO_DEPS": "1",
        "PIP_NO_INDEX": "1",
        "PIP_NO_BUILD_ISOLATION": "0",
        "PIP_DISABLE_PIP_VERSION_CHECK": "1",
    }


@pytest.fixture(scope="module")
def reader(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SimulatedUser]:
    home = tmp_path_factory.mktemp("home")
    found = SimulatedUser(home, _environment(home))
    try:
        yield found
    finally:
        found.close()


@pytest.fixture(scope="module")
def follow_up_to(reader: SimulatedUser) -> Callable[[str], None]:
    """Return a function that follows the unread pages up to a given one, because each continues from the last."""
    unread = list(PAGES)

    def follow(last: str) -> None:
        while last in unread:
            page = unread.pop(0)
            with lock_build() if page in INSTALLING_PAGES else nullcontext():
                reader.follow(ROOT / page)

    return follow


@pytest.mark.exhaustive  # test_newest_python.py follows README.md by default
@pytest.mark.parametrize("page", PAGES)
def test_documented_commands_work(follow_up_to: Callable[[str], None], page: str) -> None:
    if page == "docs/develop/postgresql.md":
        require_postgresql()
    follow_up_to(page)


@pytest.fixture(scope="module")
def user_with_cluster(reader: SimulatedUser, follow_up_to: Callable[[str], None]) -> Iterator[SimulatedUser]:
    follow_up_to(TUTORIAL)
    with reader.run_cluster():
        yield reader


@pytest.mark.exhaustive  # other files test the guides' features by default
@pytest.mark.parametrize("guide", GUIDES)
def test_guide_works_on_a_running_cluster(user_with_cluster: SimulatedUser, guide: str) -> None:
    """The guides use the installation that the pages above have made."""
    user_with_cluster.follow(ROOT / "docs" / f"{guide}.md")
