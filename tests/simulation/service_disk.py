"""The disk of a simulated storage service. The core's appender calls its files directly."""

from __future__ import annotations

import weakref

from aurora_mysql.storage.io.disk import write_all, write_durable
from tests.simulation.drives import SharedFile, SimDisk


class ServiceDisk(SimDisk):
    def __init__(self, *arguments) -> None:
        super().__init__(*arguments)
        self._appender_files: list[AppenderFile] = []

    def share(self, file: SharedFile) -> AppenderFile:
        # Python can't collect a cycle through the core, so a strong reference would keep each schedule in memory.
        self._appender_files.append(AppenderFile(self, file))
        return weakref.proxy(self._appender_files[-1])


class AppenderFile:
    """Implements the trait `File` of remote/open_copy.rs."""

    def __init__(self, disk: SimDisk, shared: SharedFile) -> None:
        self._disk = disk
        self.shared = shared

    def write_cached(self, data: bytes, offset: int) -> None:
        write_all(self.shared.file, data, offset)

    def write_synced(self, data: bytes, offset: int) -> None:
        write_durable(self.shared.synced, b"", data, offset)

    def sync(self) -> None:
        self.shared.file.sync()

    def has_fence(self, fence: bytes) -> bool:
        return self.shared.file.read() == fence

    def is_at_path(self) -> bool:
        return self._disk.identity(self.shared.path) == self.shared.file.identity()
