"""The documentation's shell blocks, and terminals in which they run as a reader would run them.

A block is fenced with ``sh``; a fence with ``text`` right after it shows what it prints. There, numbers and the widths
of columns may differ, ``...`` within a line stands for anything, and alone on a line for any lines. A comment above a
block, which readers don't see, says how it is to be run (:data:`MARKS`).
"""

from __future__ import annotations

import re
import subprocess
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

MARKS = {
    "": "it ends, and well",
    "root": "it changes the machine, so it runs in a container",
    "foreground": "in the first terminal, where it stays: it is there once it has printed what is shown",
    "fails": "its last command fails; what is shown is the end of what it prints",
    "repeat": "until it prints what is shown: readers and new writers need a moment",
}
_BLOCK = re.compile(
    r"(?:^<!-- test: (?P<mark>.*?) -->\n)?^```sh\n(?P<commands>.*?)^```\n(?:\n```text\n(?P<shown>.*?)^```\n)?",
    re.M | re.S,
)
_END = "-- end of block:"


@dataclass(frozen=True, slots=True)
class Block:
    """Commands of a page. `shown`: what they print, empty where the page doesn't say. `line`: where they stand."""

    page: Path
    line: int
    commands: str
    shown: str
    mark: str

    def __str__(self) -> str:
        return f"{self.page.name}, line {self.line}"

    def prints(self, output: str) -> bool:
        """Whether `output` is what the page shows."""
        pattern = "".join(_line_pattern(line) for line in self.shown.splitlines())
        found = "".join(f"{line.rstrip()}\n" for line in output.splitlines())
        return re.fullmatch(f"(?s:.*){pattern}" if self.mark == "fails" else pattern, found) is not None


def _line_pattern(shown: str) -> str:
    """An expression for a line and its end."""
    if shown == "...":
        return r"(?:.*\n)*?"
    pieces = re.split(r"(\.\.\.|\d+|\s+|-{3,})", shown.rstrip())
    anything = {"...": ".*", "-": "-+"}
    return "".join(_piece_pattern(piece, anything) for piece in pieces) + r"\n"


def _piece_pattern(piece: str, anything: Mapping[str, str]) -> str:
    if piece.isdigit():
        return r"\d+"
    if piece.isspace():
        return r"[ \t]+"
    return anything.get(piece[:1] if piece.startswith("---") else piece, re.escape(piece))


def blocks(page: Path) -> list[Block]:
    """All shell blocks of `page`, in order.

    Raises:
        ValueError: a mark is not known.
    """
    text = page.read_text()
    found = []
    for match in _BLOCK.finditer(text):
        mark = match["mark"] or ""
        line = text.count("\n", 0, match.start("commands")) + 1
        if mark not in MARKS:
            raise ValueError(f"{page}:{line}: unknown mark {mark!r}")
        found.append(Block(page, line, match["commands"], match["shown"] or "", mark))
    return found


class Terminal:
    """A shell that keeps its directory and variables from block to block, as a reader's does."""

    def __init__(self, directory: Path, environment: Mapping[str, str]) -> None:
        self._shell = subprocess.Popen(
            ["bash", "--noprofile", "--norc"],
            cwd=directory,
            env=dict(environment),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self._lines: list[str] = []
        self._changed = threading.Condition()
        self._ended = False
        threading.Thread(target=self._read, daemon=True).start()
        self._send("set -E; trap 'code=$?' ERR")

    def _read(self) -> None:
        assert self._shell.stdout is not None
        for line in self._shell.stdout:
            with self._changed:
                self._lines.append(line)
                self._changed.notify_all()
        with self._changed:
            self._ended = True
            self._changed.notify_all()

    def _send(self, text: str) -> None:
        assert self._shell.stdin is not None
        self._shell.stdin.write(f"{text}\n")
        self._shell.stdin.flush()

    def begin(self, commands: str, file: Path) -> None:
        """Run `commands`, by way of `file`: so they can't read what is typed after them."""
        file.write_text(commands)
        self._lines.clear()
        self._send(f"code=0; . {file} < /dev/null; echo; echo '{_END}' $code")

    def output(self) -> str:
        """What was printed since the block began."""
        with self._changed:
            return "".join(self._lines)

    def wait(self, timeout_s: float) -> tuple[int, str]:
        """The code of the block's last command that failed, 0 if none did, and what it printed.

        Raises:
            AssertionError: it takes longer.
        """
        with self._changed:
            done = self._changed.wait_for(lambda: self._ended or any(map(self._is_end, self._lines)), timeout_s)
            assert done and not self._ended, f"no end after {timeout_s} s: {''.join(self._lines)}"
            *printed, end = self._lines
            return int(end.removeprefix(_END)), "".join(printed).removesuffix("\n")

    def _is_end(self, line: str) -> bool:
        return line.startswith(_END)

    def close(self) -> None:
        self._shell.kill()
        self._shell.wait()
