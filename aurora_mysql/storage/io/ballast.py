"""A ballast file that reserves space on the data disk for when the disk fills up.

By default redo, checkpoints and instances share one disk, and freeing space (DELETE, DROP, a checkpoint) first needs
some. When little space is left the file is deleted, and new rows are refused until it can be created again.
"""

from __future__ import annotations

import logging
import os
import shutil
from pathlib import Path

from aurora_mysql.storage.io.disk import NO_SPACE
from aurora_mysql.util import path_checks

log = logging.getLogger(__name__)

#: The ballast is limited to this size, and to the disk's size divided by `_DISK_DIVISOR`.
_MAX_BYTES = 256 << 20
_DISK_DIVISOR = 10
_MIN_BYTES = 32 << 20


def has_free_space(directory: Path) -> bool:
    """Return whether the disk has enough free space for any writer to accept rows. May raise OSError."""
    disk = shutil.disk_usage(directory)
    return disk.free >= 2 * min(_MAX_BYTES, disk.total // _DISK_DIVISOR)


class Ballast:
    """The ballast file at `path`. New rows are accepted while it exists. Not thread-safe."""

    def __init__(self, path: Path) -> None:
        self._path = path
        disk = shutil.disk_usage(path.parent)
        # Use a smaller ballast on a disk that is already nearly full, so that it still accepts rows.
        self._bytes = min(_MAX_BYTES, disk.total // _DISK_DIVISOR, max(disk.free // 4, _MIN_BYTES))
        self._reported_full = False

    def check(self, reserved_bytes: int = 0) -> bool:
        """Release or recreate the file. Return False while the disk is too full for rows. May raise OSError.

        `reserved_bytes` of the free space count as used.
        """
        free_bytes = shutil.disk_usage(self._path.parent).free - reserved_bytes
        allocated = path_checks.exists(self._path)
        if allocated and free_bytes < self._bytes // 2:
            self._path.unlink()
            allocated = False
        elif not allocated and free_bytes >= 2 * self._bytes:
            allocated = self._try_allocate()
        if self._reported_full is allocated:
            self._reported_full = not allocated
            directory = self._path.parent
            if allocated:
                log.info("the disk of %s has free space again", directory)
            else:
                log.warning("the disk of %s is full: new rows are refused until space is freed", directory)
        return allocated

    def _try_allocate(self) -> bool:
        try:
            descriptor = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_CLOEXEC, 0o600)
            try:
                os.posix_fallocate(descriptor, 0, self._bytes)
            finally:
                os.close(descriptor)
        except OSError as error:
            if error.errno not in NO_SPACE:
                raise
            self._path.unlink(missing_ok=True)  # another process used the space first
            return False
        return True
