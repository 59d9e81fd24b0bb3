"""Disk fault injection: a `Disk` that fails or is slow for a while, for failure drills and tests."""

from __future__ import annotations

import errno
import os
import random
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from weakref import WeakMethod

from aurora_mysql.core._native import LogFile, VolumeLog
from aurora_mysql.storage.io.disk import Disk, File, OpenMode, Watch
from aurora_mysql.util.lsn import Lsn


@dataclass(frozen=True, slots=True)
class DiskFault:
    """Until `until_s` (monotonic), `percent` of the calls under `directories` fail with `error`.

    If `delay_ms` (minimum, maximum) is set, the calls are delayed instead.
    """

    directories: tuple[str, ...]
    percent: float
    until_s: float
    error: int = errno.EIO
    delay_ms: tuple[float, float] | None = None


class FaultInjector:
    """The active faults of one process. It is thread-safe, and nearly free while there are none."""

    def __init__(self) -> None:
        self._faults: tuple[DiskFault, ...] = ()
        self._watchers: list[WeakMethod[Callable[[], None]]] = []

    def watch(self, method: Callable[[], None]) -> None:
        self._watchers = [*(watcher for watcher in self._watchers if watcher() is not None), WeakMethod(method)]

    def _notify_watchers(self) -> None:
        for watcher in self._watchers:
            if (method := watcher()) is not None:
                method()

    def add(
        self,
        directories: Sequence[Path],
        percent: float,
        seconds: float,
        *,
        error: int = errno.EIO,
        delay_ms: tuple[float, float] | None = None,
    ) -> None:
        """Activate a fault for the next `seconds`."""
        prefixes = tuple(f"{directory}/" for directory in directories)
        fault = DiskFault(prefixes, percent, time.monotonic() + seconds, error, delay_ms)
        self._faults = (*self.active(), fault)
        self._notify_watchers()

    def active(self) -> tuple[DiskFault, ...]:
        now_s = time.monotonic()
        return tuple(fault for fault in self._faults if fault.until_s > now_s)

    def clear(self) -> None:
        self._faults = ()

    def affects(self, path: str) -> bool:
        """Return whether an active fault covers `path`."""
        return bool(self._faults) and any(path.startswith(fault.directories) for fault in self.active())

    def inject(self, path: str, *, takes_space: bool = False, is_cached: bool = False) -> None:
        """Fail or delay a call on `path`. A simulated full disk affects only calls with `takes_space`.

        A call with `is_cached` is not delayed, because the kernel answers it from memory. Otherwise, the checks that
        follow a slow write would multiply its delay.

        Raises:
            OSError: the injected failure.
        """
        if not self._faults:
            return
        for fault in self._faults:
            if fault.until_s <= time.monotonic():
                self._faults = self.active()
            elif fault.error == errno.ENOSPC and not takes_space:
                continue
            elif path.startswith(fault.directories) and random.random() * 100 < fault.percent:
                if fault.delay_ms is None:
                    raise OSError(fault.error, f"{os.strerror(fault.error)} (simulated)", path)
                if not is_cached:
                    time.sleep(random.uniform(*fault.delay_ms) / 1000)


class FaultyFile:
    __slots__ = ("_file", "_injector", "_path")

    def __init__(self, file: File, path: str, injector: FaultInjector) -> None:
        self._file, self._path, self._injector = file, path, injector

    def read_at(self, size: int, offset: int) -> bytes:
        self._injector.inject(self._path, is_cached=self._path.endswith("/fence"))
        return self._file.read_at(size, offset)

    def write_at(self, data: bytes | memoryview, offset: int) -> int:
        self._injector.inject(self._path, takes_space=True)
        return self._file.write_at(data, offset)

    def write_synced(self, buffers: Sequence[bytes], offset: int) -> int:
        self._injector.inject(self._path, takes_space=True)
        return self._file.write_synced(buffers, offset)

    def share(self, path: Path) -> LogFile:
        return self._file.share(path)

    def sync(self) -> None:
        self._injector.inject(self._path)
        self._file.sync()

    def drop_cache(self) -> None:
        self._file.drop_cache()

    def allocate(self, size: int) -> None:
        self._injector.inject(self._path, takes_space=True)
        self._file.allocate(size)

    def lock(self, timeout_s: float) -> bool:
        return self._file.lock(timeout_s)

    def next_data_range(self, start: int) -> tuple[int, int] | None:
        self._injector.inject(self._path)
        return self._file.next_data_range(start)

    def size(self) -> int:
        return self._file.size()

    def identity(self) -> int:
        return self._file.identity()

    def close(self) -> None:
        self._file.close()


class FaultyDisk:
    """Wraps `disk` and applies the faults of `injector`."""

    def __init__(self, disk: Disk, injector: FaultInjector) -> None:
        self._disk, self._injector = disk, injector

    def inject(self, directory: Path) -> None:
        """Apply the faults for `directory` to a request for a remote copy."""
        self._injector.inject(f"{directory}/")

    def open(self, path: Path, mode: OpenMode) -> File:
        self._injector.inject(str(path), takes_space=mode in ("create", "replace"), is_cached=mode == "read")
        return FaultyFile(self._disk.open(path, mode), str(path), self._injector)

    def watch(self, path: Path, size: int) -> Watch:
        self._injector.inject(str(path))
        return self._disk.watch(path, size)

    def names(self, directory: Path) -> list[str]:
        self._injector.inject(f"{directory}/")
        return self._disk.names(directory)

    def exists(self, path: Path) -> bool:
        return self._disk.exists(path)

    def size(self, path: Path) -> int:
        self._injector.inject(str(path))
        return self._disk.size(path)

    def identity(self, path: Path) -> int:
        self._injector.inject(str(path), is_cached=True)
        return self._disk.identity(path)

    def create_log(self, epoch: int, recovered_lsn: Lsn, fence: bytes, options: object, key: object) -> VolumeLog:
        return self._disk.create_log(epoch, recovered_lsn, fence, options, key)

    def has_simulated_fault(self, directory: Path) -> bool:
        return self._injector.affects(f"{directory}/")

    def watch_faults(self, method: Callable[[], None]) -> None:
        self._injector.watch(method)

    def device(self, directory: Path) -> int:
        self._injector.inject(f"{directory}/")
        return self._disk.device(directory)

    def link(self, existing: Path, new: Path) -> None:
        self._injector.inject(str(new), takes_space=True)
        self._disk.link(existing, new)

    def make_directory(self, path: Path) -> None:
        self._injector.inject(f"{path}/", takes_space=True)
        self._disk.make_directory(path)

    def rename(self, old: Path, new: Path) -> None:
        self._injector.inject(str(new))
        self._disk.rename(old, new)

    def remove(self, path: Path) -> None:
        self._injector.inject(str(path))
        self._disk.remove(path)

    def sync_directory(self, path: Path) -> None:
        self._injector.inject(f"{path}/")
        self._disk.sync_directory(path)

    def free_bytes(self, directory: Path) -> int:
        self._injector.inject(f"{directory}/")
        return self._disk.free_bytes(directory)

    def entropy(self, size: int) -> bytes:
        return self._disk.entropy(size)
