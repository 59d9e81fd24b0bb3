"""Free a range of a file. Python's `os` module has no call for that."""

from __future__ import annotations

import ctypes
import os
import tempfile
from pathlib import Path

#: FALLOC_FL_KEEP_SIZE and FALLOC_FL_PUNCH_HOLE.
_PUNCH_HOLE = 0x01 | 0x02

_fallocate = ctypes.CDLL(None, use_errno=True).fallocate
_fallocate.argtypes = (ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64)


def punch_hole(descriptor: int, begin: int, end: int) -> None:
    """Free the disk blocks between the offsets, which then read as zeros. Raises OSError."""
    if _fallocate(descriptor, _PUNCH_HOLE, begin, end - begin):
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


def check_holes(directory: Path) -> None:
    """Raise OSError unless the file system of `directory` can free a range of a file."""
    with tempfile.TemporaryFile(dir=directory) as file:
        punch_hole(file.fileno(), 0, 4096)
