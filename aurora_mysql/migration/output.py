"""The findings of the report, and the progress display."""

from __future__ import annotations

import shutil
import sys
import threading
import time
from collections.abc import Iterable
from dataclasses import dataclass

_BAR_WIDTH = 24
#: The time between progress lines if there is no terminal.
_LINE_INTERVAL_S = 10


@dataclass(frozen=True, slots=True)
class Finding:
    """Something that won't move as it is. A problem prevents the migration, and a warning doesn't."""

    text: str
    advice: str
    is_problem: bool = True


def print_line(text: str) -> None:
    """Print `text`, escaping the control characters that names from the source may have."""
    print("".join(char if char.isprintable() else ascii(char)[1:-1] for char in text), flush=True)


def print_findings(findings: Iterable[Finding]) -> None:
    for finding in sorted(findings, key=lambda finding: finding.is_problem):
        print_line(f"{'problem' if finding.is_problem else 'warning'}: {finding.text}")
        print_line(f"         {finding.advice}")


def format_count(count: int, noun: str) -> str:
    return f"{count:,} {noun}{'' if count == 1 else 's'}"


class Progress:
    """Counts the rows that threads have processed, and shows them on standard error."""

    def __init__(self, action: str, estimated_rows: int, *, is_steady: bool = True) -> None:
        """The remaining time is shown only if `is_steady`, and not if rows are added a table at a time."""
        self._is_steady = is_steady
        self._action, self._estimated_rows = action, max(estimated_rows, 1)
        self._began_s = self._shown_s = time.monotonic()
        self._lock = threading.Lock()
        self.rows = 0

    @property
    def elapsed_s(self) -> float:
        return time.monotonic() - self._began_s

    def add(self, rows: int) -> None:
        with self._lock:
            self.rows += rows

    def show(self) -> None:
        share = min(self.rows / self._estimated_rows, 0.99)
        text = f"{share:.0%}, {format_count(self.rows, 'row')}"
        if self._is_steady and share >= 0.01 and self.rows < self._estimated_rows:
            minutes, seconds = divmod(round(self.elapsed_s * (1 - share) / share), 60)
            text += f", about {minutes}:{seconds:02} left"
        if sys.stderr.isatty():
            line = f"{self._action} [{'#' * round(share * _BAR_WIDTH):<{_BAR_WIDTH}}] {text}"
            print(f"\r{line[: shutil.get_terminal_size().columns - 1]}\033[K", end="", file=sys.stderr, flush=True)
        elif time.monotonic() - self._shown_s >= _LINE_INTERVAL_S:
            self._shown_s = time.monotonic()
            print(f"{self._action}: {text}", file=sys.stderr, flush=True)

    def clear(self) -> None:
        if sys.stderr.isatty():
            print("\r\033[K", end="", file=sys.stderr, flush=True)
