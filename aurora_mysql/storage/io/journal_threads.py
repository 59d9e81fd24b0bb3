"""Write shared journals on native threads, and report the results on the event loop.

A journal's write is about a dozen system calls. A Python thread would need the GIL after each of them, and io_uring
interrupts the event loop for each write to the page cache. A native thread makes them all and wakes the loop once.
"""

from __future__ import annotations

import asyncio
import os

from aurora_mysql.core._native import JournalCompletions, JournalThread


class JournalThreads:
    """Starts journal threads. Until `close`, the callback of each of their writes runs once, on `loop`."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop, self._completions = loop, JournalCompletions()
        loop.add_reader(self._completions.fileno(), self._deliver)

    def start(self, fd: int) -> JournalThread:
        """Start a thread for an open journal. Raises OSError, for example if the file system has no direct I/O."""
        return JournalThread(fd, os.O_DIRECT | os.O_DSYNC, self._completions)

    def close(self) -> None:
        """Stop reporting results. Writes in flight may or may not become durable."""
        self._loop.remove_reader(self._completions.fileno())

    def _deliver(self) -> None:
        for done, error, fence in self._completions.take():
            done(error, fence)
