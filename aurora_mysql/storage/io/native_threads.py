"""Write journals and segments, and look up inodes, on native threads. The results arrive on the event loop.

A journal's write is about a dozen system calls, after each of which a Python thread would need the GIL. A native thread
makes them all and wakes the loop once. Each file and each copy has its own thread, so a slow disk delays no other.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable, Sequence
from pathlib import Path

from aurora_mysql.core._native import InodeThread, JournalCompletions, JournalThread

log = logging.getLogger(__name__)

#: Receives whether all bytes are durable.
WriteCallback = Callable[[bool], object]
#: Receives the inode numbers in the order of the paths, with None for each failed lookup.
InodeCallback = Callable[[Sequence[int | None]], None]


class NativeThreads:
    """Starts the threads. Until `close`, the callback of each of their requests runs once, on `loop`."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop, self._completions = loop, JournalCompletions()
        self._inode_threads: dict[Path, InodeThread] = {}
        self.is_closed = False
        loop.add_reader(self._completions.fileno(), self._deliver)

    def start_appender(self, fd: int) -> JournalThread:
        """Start a thread for an open file. Raises OSError, for example if the file system has no direct I/O."""
        return JournalThread(fd, os.O_DIRECT | os.O_DSYNC, self._completions)

    def try_look_up(self, paths: Sequence[Path], callback: InodeCallback) -> bool:
        """Look up inode numbers on the thread for the first path. Return False if that can't be started."""
        if self.is_closed:
            return False
        try:
            if (thread := self._inode_threads.get(paths[0])) is None:
                thread = self._inode_threads[paths[0]] = InodeThread(self._completions)
            thread.submit(paths, lambda _, found: callback([n or None for n in memoryview(found).cast("Q")]))
        except OSError as error:
            log.debug("a copy's own thread checks its paths: %s", error)
            return False
        return True

    def close(self) -> None:
        """Stop reporting results. Writes in flight may or may not become durable."""
        self.is_closed = True
        self._inode_threads.clear()
        self._loop.remove_reader(self._completions.fileno())

    def _deliver(self) -> None:
        for done, error, found in self._completions.take():
            done(error, found)
