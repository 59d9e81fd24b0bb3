"""Run the commands and Python examples of the manual, and check the output that it shows."""

from __future__ import annotations

import os
import re
import shutil
import signal
import sys
import sysconfig
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from pathlib import Path

import pytest

from aurora_mysql.cluster.state.instance_list import free_port
from tests.support.cluster import ROOT, running_pids, wait_for
from tests.support.doc_blocks import Block, Terminal, blocks
from tests.support.installation import MATURIN, build_cargo_environment, copy_project, lock_build
from tests.support.skips import require_postgresql

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(shutil.which("mysql") is None, reason="the mysql command line client is not installed"),
]

INSTALLING_PAGES = ["README.md", "docs/start/install.md"]
#: Pages that start and stop their own clusters, in the order of a first use.
PAGES = [*INSTALLING_PAGES, "docs/start/tutorial.md", "docs/develop/postgresql.md"]
#: The migration guide needs a MySQL server, so tests/migration runs it.
#: Pages that assume a running cluster. The first two need all instances up, so they precede those that fail over.
GUIDES = [
    "upgrades",
    "monitoring",
    "load",
    "routing",
    "analytics",
    "backups",
    "security",
    "connecting",
    "high-availability",
]
#: How long a block may take on a busy machine.
TIMEOUT_S = 120.0
#: The home directory that appears in the documented output.
_SHOWN_HOME = "/home/ann"


class SimulatedUser:
    """A simulated user who follows the pages in order in a checkout, with two terminals per page."""

    def __init__(self, home: Path) -> None:
        self._home = home
        self._checkout = home / "aurora-mysql"
        copy_project(self._checkout)
        self._ports = {shown: str(free_port("127.0.0.1")) for shown in ("3306", "3307", "3308", "3309", "5433")}
        settings = "[endpoints]\nport = {}\nreader_port = {}\nrouting_port = {}\n[manager]\nport = {}\n".format(
            *self._ports.values()
        )
        (self._checkout / "conf" / "cluster.toml").write_text(settings)
        self._environment = _environment(home)
        self._terminals: list[Terminal] = []

    def follow(self, page: Path) -> None:
        """Run the examples of `page`. Raise AssertionError if a result is not as documented."""
        first = second = self._terminal()
        for block in blocks(page):
            if block.mark == "foreground":
                if first is second:
                    second = self._terminal()
                else:
                    self._assert_exited_cleanly(first, block)
                self._begin(first, block)
                self._wait_until(block, lambda block=block: self._output_matches(block, first.output()))
            elif block.mark == "repeat":
                self._wait_until(block, lambda block=block, second=second: self._run(second, block)[0])
            elif block.mark not in ("root", "not run"):
                fine, output = self._run(second, block)
                assert fine, f"{block}:\n{block.commands}prints:\n{output}"
        if first is not second:
            self._assert_exited_cleanly(first, page)

    @contextmanager
    def run_cluster(self) -> Iterator[None]:
        """Keep a cluster running in a terminal, and stop it at the end. New terminals have `.venv` on their path."""
        self._environment["PATH"] = f"{self._checkout / '.venv' / 'bin'}:{self._environment['PATH']}"
        terminal = self._terminal()
        terminal.begin("aurora-mysql start", self._home / "start")
        wait_for(lambda: terminal.output().endswith("ready\n"), TIMEOUT_S, "the cluster to start")
        yield
        self._terminal().begin("aurora-mysql stop", self._home / "stop")
        self._assert_exited_cleanly(terminal, "the guides")

    @staticmethod
    def _wait_until(block: Block, condition: Callable[[], bool]) -> None:
        wait_for(condition, TIMEOUT_S, f"what {block} shows:\n{block.shown}")

    @staticmethod
    def _assert_exited_cleanly(first: Terminal, where: object) -> None:
        """Assert that the foreground command has exited successfully. A page must stop what it starts."""
        code, output = first.wait(TIMEOUT_S)
        assert code == 0, f"{where}: what ran in the first terminal before has failed: {output}"

    def _terminal(self) -> Terminal:
        self._terminals.append(Terminal(self._checkout, self._environment))
        return self._terminals[-1]

    def _begin(self, terminal: Terminal, block: Block) -> None:
        commands = re.sub("|".join(self._ports), lambda shown: self._ports[shown[0]], block.commands)
        terminal.begin(commands, self._home / "block")

    def _run(self, terminal: Terminal, block: Block) -> tuple[bool, str]:
        """Run `block`. Return True if it behaved as documented, together with its output."""
        self._begin(terminal, block)
        code, output = terminal.wait(TIMEOUT_S)
        return (code != 0) == (block.mark == "fails") and self._output_matches(block, output), output

    def _output_matches(self, block: Block, output: str) -> bool:
        return not block.shown or block.prints(output.replace(str(self._home), _SHOWN_HOME))

    def close(self) -> None:
        for terminal in self._terminals:
            terminal.close()
        for data_dir in {path.parents[1] for path in self._home.rglob("run/*.json")}:
            for pid in running_pids(data_dir).values():
                os.kill(pid, signal.SIGKILL)


def _environment(home: Path) -> dict[str, str]:
    """Return the environment of an ordinary user.

    The dependencies are linked from the test environment instead of installed, so `python3` must be the tests' Python.
    """
    programs, packages = home / "programs", home / "packages"
    for directory in (programs, packages):
        directory.mkdir()
    python = programs / "python3"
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
    found = SimulatedUser(tmp_path_factory.mktemp("home"))
    try:
        yield found
    finally:
        found.close()


@pytest.mark.parametrize("page", PAGES)
def test_documented_commands_work(reader: SimulatedUser, page: str) -> None:
    """The order matters: the tutorial continues from the README."""
    if page == "docs/develop/postgresql.md":
        require_postgresql()
    with lock_build() if page in INSTALLING_PAGES else nullcontext():
        reader.follow(ROOT / page)


@pytest.fixture(scope="module")
def user_with_cluster(reader: SimulatedUser) -> Iterator[SimulatedUser]:
    with reader.run_cluster():
        yield reader


@pytest.mark.parametrize("guide", GUIDES)
def test_guide_works_on_a_running_cluster(user_with_cluster: SimulatedUser, guide: str) -> None:
    """The guides use the installation that the pages above have made."""
    [page] = (ROOT / "docs").glob(f"*/{guide}.md")
    user_with_cluster.follow(page)
