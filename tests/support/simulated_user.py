"""Follow pages of the manual in a copy of the checkout."""

from __future__ import annotations

import os
import re
import signal
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from aurora_mysql.cluster.state.instance_list import free_port
from tests.support.cluster import running_pids, wait_for
from tests.support.doc_blocks import Block, Terminal, blocks
from tests.support.installation import copy_project

#: How long a block may take on a busy machine.
TIMEOUT_S = 120.0
#: The home directory that appears in the documented output.
_SHOWN_HOME = "/home/ann"


class SimulatedUser:
    """A simulated user who follows the pages in order in a checkout, with two terminals per page."""

    def __init__(self, home: Path, environment: dict[str, str]) -> None:
        self._home = home
        self.checkout = home / "aurora-mysql"
        copy_project(self.checkout)
        self._ports = {shown: str(free_port("127.0.0.1")) for shown in ("3306", "3307", "3308", "3309", "5433")}
        settings = "[endpoints]\nport = {}\nreader_port = {}\nrouting_port = {}\n[manager]\nport = {}\n".format(
            *self._ports.values()
        )
        (self.checkout / "conf" / "cluster.toml").write_text(settings)
        self._environment = environment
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
        self._environment["PATH"] = f"{self.checkout / '.venv' / 'bin'}:{self._environment['PATH']}"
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
        self._terminals.append(Terminal(self.checkout, self._environment))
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
