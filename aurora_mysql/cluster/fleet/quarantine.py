"""Copy the statements in quarantine between machines. `core/native/src/quarantine/files.rs` describes their files.

A machine lists them in the same report in which it gives up the writer's role, so the next writer's machine has them
before it promotes an instance.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterable
from pathlib import Path

_NAME = re.compile(r"[0-9a-f]{64}-([0-9]{1,12})")
_MAX_REPORTED = 64


def get_directory(run: Path) -> Path:
    """Return the quarantine directory within a data directory's `run`."""
    return run / "quarantine"


def list_names(directory: Path) -> tuple[str, ...]:
    """Return the names of the latest quarantines that are in force. Raises OSError."""
    try:
        return tuple(_select_current(os.listdir(directory)))
    except FileNotFoundError:
        return ()


def add_names(directory: Path, names: Iterable[str]) -> None:
    """Create the files for another machine's names. Raises OSError."""
    if current := _select_current(names):
        directory.mkdir(exist_ok=True)
        for name in set(current).difference(os.listdir(directory)):
            (directory / name).touch()


def _select_current(names: Iterable[str]) -> list[str]:
    now_s = time.time()
    ends_s = {name: int(match[1]) for name in names if (match := _NAME.fullmatch(name)) and int(match[1]) > now_s}
    return sorted(ends_s, key=ends_s.__getitem__, reverse=True)[:_MAX_REPORTED]
