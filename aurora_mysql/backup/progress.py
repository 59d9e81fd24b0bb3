"""Progress reporting for long operations."""

from __future__ import annotations

import sys
import time
from typing import TextIO

_INTERVAL_S = {True: 0.1, False: 2.0}
_BAR_WIDTH = 30


class Progress:
    """Counts work towards `total` (0 if unknown). Shows a bar on a terminal, or else a line every two seconds."""

    def __init__(self, label: str, total: int, *, unit: str = "", stream: TextIO | None = None) -> None:
        self._label, self._total, self._unit = label, total, unit
        self._stream = stream if stream is not None else sys.stderr
        self._terminal = self._stream.isatty()
        self._done = 0
        self._last_output_s = time.monotonic()
        self._lines = 0

    def add(self, count: int = 1) -> None:
        self._done += count
        now_s = time.monotonic()
        if now_s - self._last_output_s >= _INTERVAL_S[self._terminal]:
            self._last_output_s = now_s
            self._show()

    def finish(self) -> None:
        """Show the final count, unless the work finished before any progress was shown."""
        if self._lines:
            self._total = self._total or self._done
            self._show()
            if self._terminal:
                self._stream.write("\n")
                self._stream.flush()

    def _show(self) -> None:
        self._lines += 1
        share = min(self._done / self._total, 1.0) if self._total else 0.0
        count = f"{self._done}{f' of {self._total}' if self._total else ''}{f' {self._unit}' if self._unit else ''}"
        if not self._total:
            self._stream.write(f"\r{self._label}: {count} " if self._terminal else f"{self._label}: {count}\n")
        elif self._terminal:
            filled = round(_BAR_WIDTH * share)
            self._stream.write(
                f"\r{self._label} [{'#' * filled}{' ' * (_BAR_WIDTH - filled)}] {100 * share:3.0f}%  {count} "
            )
        else:
            self._stream.write(f"{self._label}: {100 * share:.0f}% ({count})\n")
        self._stream.flush()
