"""Create files in memory through the C library. conda-forge's builds of Python lack `os.memfd_create`."""

from __future__ import annotations

import ctypes
import os

_MFD_CLOEXEC = 1
_LIBC = ctypes.CDLL(None, use_errno=True)


def create_memory_file(name: str, *, inheritable: bool = False) -> int:
    """Return the descriptor of a new, empty file in memory. Raises OSError if memfd_create(2) fails."""
    descriptor: int = _LIBC.memfd_create(name.encode(), 0 if inheritable else _MFD_CLOEXEC)
    if descriptor < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return descriptor
