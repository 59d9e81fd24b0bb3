"""Reaps child processes that no code of the supervisor waits for.

The supervisor gets such children in two ways. As PID 1 of a container it inherits every orphan, such as the instances
of a fork server that has ended. And after `upgrade` has re-executed it, its earlier children are still its own.
"""

from __future__ import annotations

import asyncio
import contextlib
import os

from aurora_mysql.util.timers import sleep_aligned

#: Code that started a child collects its exit status sooner than this, and must not lose it to the reaper.
_GRACE_S = 1.0


async def reap_orphans() -> None:
    """Reap every child that stays a zombie for the grace period, until cancelled."""
    while True:
        pid = _find_zombie()
        await (sleep_aligned if pid is None else asyncio.sleep)(_GRACE_S)
        if pid is not None and pid == _find_zombie():
            with contextlib.suppress(ChildProcessError):  # another thread has just collected it
                os.waitpid(pid, os.WNOHANG)


def _find_zombie() -> int | None:
    """Return the pid of a child that has ended, and leave its exit status to be collected."""
    try:
        info = os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return None
    return None if info is None else info.si_pid
