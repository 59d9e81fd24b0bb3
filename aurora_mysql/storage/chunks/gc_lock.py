"""File locks that stop garbage collection from removing chunks that are being published or are pinned."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Literal

from aurora_mysql.storage.chunks.index import ReadIndex, refuse_read
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.chunks.pins import Pins

#: ``publishing`` excludes other publishers. ``beside_others`` is the shared lock: it excludes garbage collection until
#: new chunks have a manifest, or a chosen checkpoint is pinned. ``alone`` is the exclusive lock. These strings are sent
#: between machines.
LockKind = Literal["publishing", "beside_others", "alone"]


class LocalGcLock:
    """The lock and the pins for the processes of one machine. The kernel releases both when a process dies."""

    def __init__(self, volume_dir: Path) -> None:
        self._directory = volume_dir
        self._pins = Pins(volume_dir / "pins")

    @contextmanager
    def lock(self, kind: LockKind) -> Iterator[Callable[[], None]]:
        """Take the lock and yield a function that raises StorageError if it is lost. A local lock never is."""
        self._directory.mkdir(parents=True, exist_ok=True)
        path = self._directory / ("publishing.lock" if kind == "publishing" else "checkpoints.lock")
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_SH if kind == "beside_others" else fcntl.LOCK_EX)
            yield lambda: None
        finally:
            os.close(descriptor)

    @contextmanager
    def pin(self, state: Checkpoint) -> Iterator[None]:
        """Retain the chunks of `state` and the redo after it. The caller holds the shared lock while entering."""
        descriptor, path = self._pins.add(state)
        try:
            yield
        finally:
            path.unlink(missing_ok=True)
            os.close(descriptor)

    def pins(self, read_index: ReadIndex = refuse_read) -> list[Checkpoint]:
        """Return the pinned checkpoints. The caller holds the exclusive lock."""
        return self._pins.active(read_index)
