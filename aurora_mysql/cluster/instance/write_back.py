"""Writes an instance's growing files to the disk in small steps, before the kernel writes gigabytes at once.

The redo may be on the same disk, and its syncs would queue behind such a burst for seconds. Only growth counts, because
pages that are rewritten in place would reach the disk several times. This makes nothing durable.

Each file is opened and closed again, which would release a POSIX lock on it. The instance's files use `flock` instead.
"""

from __future__ import annotations

import asyncio
import ctypes
import logging
import os
import resource
import stat
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

from aurora_mysql.cluster.instance.idleness import Idleness

log = logging.getLogger(__name__)

#: A file is written when it has grown by this much. Smaller temporary files thus rarely reach the disk.
GROWTH_BYTES = 64 << 20
#: A step covers between these amounts of a file, so that it takes about this long.
_MIN_STEP_BYTES = 1 << 20
_MAX_STEP_BYTES = 8 << 20
_STEP_S = 0.004
_POLL_S = 0.5
_IDLE_POLL_S = 4.0
_BLOCK_BYTES = 512
#: SYNC_FILE_RANGE_WAIT_BEFORE, SYNC_FILE_RANGE_WRITE and SYNC_FILE_RANGE_WAIT_AFTER.
_WRITE_AND_WAIT = 7

_sync_file_range = ctypes.CDLL(None, use_errno=True).sync_file_range
_sync_file_range.argtypes = (ctypes.c_int, ctypes.c_int64, ctypes.c_int64, ctypes.c_uint)


def write_range(descriptor: int, offset: int, size_bytes: int) -> None:
    """Write a range's changed pages to the disk, and wait for that. Raises OSError."""
    if _sync_file_range(descriptor, offset, size_bytes, _WRITE_AND_WAIT):
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))


class GrowingFiles:
    """Follows the files below `directory` that this process has open, including those without names."""

    def __init__(self, directory: Path) -> None:
        self._prefix = f"{directory.resolve()}/"
        #: The least allocated size of each file since it was last written, by inode.
        self._sizes_bytes: dict[int, int] = {}
        self.stopped = threading.Event()

    def write_grown(self) -> None:
        """Write the files that have grown by `GROWTH_BYTES`. This blocks, and raises OSError."""
        earlier = self._sizes_bytes
        self._sizes_bytes = {}
        for link, status in self._list_open():
            size_bytes = status.st_blocks * _BLOCK_BYTES
            least_bytes = self._sizes_bytes.get(status.st_ino, earlier.get(status.st_ino, 0))
            has_grown = size_bytes - least_bytes >= GROWTH_BYTES
            self._sizes_bytes[status.st_ino] = size_bytes if has_grown else min(size_bytes, least_bytes)
            if has_grown:
                with suppress(FileNotFoundError):  # its owner has closed it
                    self._write(link, status)

    def _list_open(self) -> Iterator[tuple[Path, os.stat_result]]:
        for link in Path("/proc/self/fd").iterdir():
            with suppress(FileNotFoundError):
                if str(link.readlink()).startswith(self._prefix) and stat.S_ISREG((status := link.stat()).st_mode):
                    yield link, status

    def _write(self, link: Path, status: os.stat_result) -> None:
        # The kernel reports a failed write once to each open file, so the owner's next sync still learns of it.
        handle = os.open(link, os.O_PATH)
        try:
            if not os.path.samestat(os.fstat(handle), status):
                return  # the number has been reused, perhaps for a pipe or a socket
            with Path(f"/proc/self/fd/{handle}").open("rb", buffering=0) as file:
                self._write_steps(file.fileno(), link, status)
        finally:
            os.close(handle)

    def _write_steps(self, descriptor: int, link: Path, status: os.stat_result) -> None:
        offset = 0
        step_bytes = _MIN_STEP_BYTES
        while offset < status.st_size and not self.stopped.is_set() and os.path.samestat(link.stat(), status):
            began_s = time.monotonic()
            write_range(descriptor, offset, step_bytes)
            offset += step_bytes
            is_fast = time.monotonic() - began_s < _STEP_S
            step_bytes = min(2 * step_bytes, _MAX_STEP_BYTES) if is_fast else max(step_bytes // 2, _MIN_STEP_BYTES)


async def write_back_growth(directory: Path, idleness: Idleness) -> None:
    """Write the files below `directory` as they grow, until cancelled."""
    files = GrowingFiles(directory)
    checked_bytes = 0
    has_warned = False
    try:
        while True:
            await idleness.sleep(_POLL_S, _IDLE_POLL_S)
            written_bytes = resource.getrusage(resource.RUSAGE_SELF).ru_oublock * _BLOCK_BYTES
            if written_bytes - checked_bytes < GROWTH_BYTES:
                continue  # listing the descriptors takes long with many connections
            checked_bytes = written_bytes
            try:
                await asyncio.to_thread(files.write_grown)
            except OSError as error:
                log.log(logging.DEBUG if has_warned else logging.WARNING, "failed to write a file early: %s", error)
                has_warned = True
    finally:
        files.stopped.set()
