"""Gives releases 0.1 to 0.4 the system calls that some builds of Python lack. It is installed as `sitecustomize`."""

# ruff: noqa: TID251

import ctypes
import os
import signal

_LIBC = ctypes.CDLL(None, use_errno=True)
#: These numbers are the same on all architectures.
_SYS_PIDFD_SEND_SIGNAL, _SYS_PIDFD_OPEN = 424, 434


def _check(result: int) -> int:
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


if not hasattr(os, "memfd_create"):
    os.MFD_CLOEXEC = 1
    os.memfd_create = lambda name, flags=1: _check(_LIBC.memfd_create(name.encode(), flags))
if not hasattr(os, "pidfd_open"):
    os.pidfd_open = lambda pid, flags=0: _check(_LIBC.syscall(_SYS_PIDFD_OPEN, pid, flags))
if not hasattr(signal, "pidfd_send_signal"):
    signal.pidfd_send_signal = lambda file, number: _check(_LIBC.syscall(_SYS_PIDFD_SEND_SIGNAL, file, number, None, 0))
