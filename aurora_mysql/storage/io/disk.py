"""The file system interface of the storage layer, and its local implementation. The tests have a simulated one.

The interface is minimal, so that an implementation can define exactly what survives a power loss: file contents after
`sync`, and directory entries after `sync_directory`.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import secrets
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Literal, Protocol

from aurora_mysql.core._native import LogFile, VolumeLog
from aurora_mysql.util import durable_files, path_checks
from aurora_mysql.util.lsn import Lsn

OpenMode = Literal["read", "write", "create", "replace"]
#: The errors of a full disk.
NO_SPACE = (errno.ENOSPC, errno.EDQUOT)

_FLAGS: dict[OpenMode, int] = {
    "read": os.O_RDONLY,
    "write": os.O_RDWR,
    "create": os.O_RDWR | os.O_CREAT,
    "replace": os.O_RDWR | os.O_CREAT | os.O_TRUNC,
}

#: Larger writes use a loop and a separate sync, because one call may write only a part.
_ONE_CALL_BYTES = 1 << 20
#: Linux's values; some builds of Python lack the names in `os`.
_SEEK_DATA, _SEEK_HOLE = 3, 4


class Watch(Protocol):
    """Reads a file's current contents with one system call. It follows the inode, not the path."""

    def read(self) -> bytes: ...
    def share(self, path: Path) -> LogFile: ...
    def identity(self) -> int: ...
    def close(self) -> None: ...


class File(Protocol):
    """An open file. Every method raises OSError when the disk fails."""

    def read_at(self, size: int, offset: int) -> bytes: ...
    def write_at(self, data: bytes | memoryview, offset: int) -> int:
        """Write at `offset` and return the number of bytes written."""
        ...

    def write_synced(self, buffers: Sequence[bytes], offset: int) -> int:
        """Write `buffers` and sync, in one system call if possible. Return the number of bytes written."""
        ...

    def share(self, path: Path) -> LogFile:
        """Open the file, which is at `path`, again for the native log. Simulated faults don't apply to the result."""
        ...

    def sync(self) -> None:
        """Make all earlier writes durable."""
        ...

    def drop_cache(self) -> None:
        """Hint that the next reads should come from the disk. The cache may hold data that a failed sync lost."""
        ...

    def allocate(self, size: int) -> None:
        """Reserve `size` bytes. Unwritten ranges read as zeros."""
        ...

    def lock(self, timeout_s: float) -> bool:
        """Lock the file exclusively until it is closed. Return False on timeout."""
        ...

    def next_data_range(self, start: int) -> tuple[int, int] | None:
        """Return the first (begin, end) range at or after `start` that is not a hole, or None."""
        ...

    def size(self) -> int: ...
    def identity(self) -> int: ...
    def close(self) -> None: ...


class Disk(Protocol):
    """A file system. Methods raise the same OSError subclasses as the corresponding system calls."""

    def open(self, path: Path, mode: OpenMode) -> File: ...
    def watch(self, path: Path, size: int) -> Watch: ...
    def names(self, directory: Path) -> list[str]: ...
    def exists(self, path: Path) -> bool: ...
    def size(self, path: Path) -> int: ...
    def identity(self, path: Path) -> int:
        """Return the inode number, which changes if the file at `path` is replaced."""
        ...

    def create_log(self, epoch: int, recovered_lsn: Lsn, fence: bytes, options: object, key: object) -> VolumeLog:
        """Return a log that writes the files which this disk shares."""
        ...

    def has_simulated_fault(self, directory: Path) -> bool: ...
    def watch_faults(self, method: Callable[[], None]) -> None:
        """Call a bound method whenever a simulated fault has begun, for as long as its object exists."""
        ...

    def device(self, directory: Path) -> int:
        """Return a number that is equal for directories in the same file system."""
        ...

    def link(self, existing: Path, new: Path) -> None:
        """Create a hard link."""
        ...

    def make_directory(self, path: Path) -> None: ...
    def rename(self, old: Path, new: Path) -> None: ...
    def remove(self, path: Path) -> None:
        """Remove a file if it exists."""
        ...

    def sync_directory(self, path: Path) -> None:
        """Make the directory's entries durable."""
        ...

    def free_bytes(self, directory: Path) -> int:
        """Return the space available in the directory's file system."""
        ...

    def entropy(self, size: int) -> bytes:
        """Return random bytes for names and nonces."""
        ...


class LocalFile:
    __slots__ = ("_fd",)

    def __init__(self, fd: int) -> None:
        self._fd = fd

    def read_at(self, size: int, offset: int) -> bytes:
        return os.pread(self._fd, size, offset)

    def write_at(self, data: bytes | memoryview, offset: int) -> int:
        return os.pwrite(self._fd, data, offset)

    def write_synced(self, buffers: Sequence[bytes], offset: int) -> int:
        if hasattr(os, "RWF_DSYNC"):
            try:
                return os.pwritev(self._fd, buffers, offset, os.RWF_DSYNC)
            except OSError as error:
                if error.errno != errno.EOPNOTSUPP:
                    raise
        # conda-forge's Python and some file systems need two calls.
        written_bytes = self.write_at(b"".join(buffers), offset)
        self.sync()
        return written_bytes

    def share(self, path: Path) -> LogFile:
        return LogFile(self._fd, path, is_writable=True)

    def sync(self) -> None:
        os.fdatasync(self._fd)

    def drop_cache(self) -> None:
        os.posix_fadvise(self._fd, 0, 0, os.POSIX_FADV_DONTNEED)

    def allocate(self, size: int) -> None:
        os.posix_fallocate(self._fd, 0, size)

    def lock(self, timeout_s: float) -> bool:
        deadline_s = time.monotonic() + timeout_s
        while True:
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return True
            if time.monotonic() > deadline_s:
                return False
            time.sleep(0.002)

    def next_data_range(self, start: int) -> tuple[int, int] | None:
        try:
            begin = os.lseek(self._fd, start, _SEEK_DATA)
            return begin, os.lseek(self._fd, begin, _SEEK_HOLE)
        except OSError as error:
            if error.errno == errno.EINVAL:  # this file system does not report holes
                return (start, self.size()) if start < self.size() else None
            if error.errno != errno.ENXIO:
                raise
            return None

    def size(self) -> int:
        return os.fstat(self._fd).st_size

    def identity(self) -> int:
        return os.fstat(self._fd).st_ino

    def close(self) -> None:
        os.close(self._fd)


class _LocalWatch:
    """Uses pread, not mmap: if another process truncated the file, a mapped read would raise SIGBUS."""

    def __init__(self, fd: int, size: int) -> None:
        self._fd, self._size = fd, size

    def read(self) -> bytes:
        return os.pread(self._fd, self._size, 0)

    def share(self, path: Path) -> LogFile:
        return LogFile(self._fd, path, is_writable=False)

    def identity(self) -> int:
        return os.fstat(self._fd).st_ino

    def close(self) -> None:
        os.close(self._fd)


class LocalDisk:
    """The local file system."""

    def open(self, path: Path, mode: OpenMode) -> File:
        return LocalFile(os.open(path, _FLAGS[mode] | os.O_CLOEXEC, 0o600))

    def watch(self, path: Path, size: int) -> Watch:
        return _LocalWatch(os.open(path, os.O_RDONLY | os.O_CLOEXEC), size)

    def names(self, directory: Path) -> list[str]:
        return os.listdir(directory)

    def exists(self, path: Path) -> bool:
        return path_checks.exists(path)

    def size(self, path: Path) -> int:
        return path.stat().st_size

    def identity(self, path: Path) -> int:
        return path.stat().st_ino

    def create_log(self, epoch: int, recovered_lsn: Lsn, fence: bytes, options: object, key: object) -> VolumeLog:
        return VolumeLog(epoch, recovered_lsn, fence, options, key)

    def has_simulated_fault(self, directory: Path) -> bool:
        return False

    def watch_faults(self, method: Callable[[], None]) -> None:
        """Do nothing, because this disk simulates no faults."""

    def device(self, directory: Path) -> int:
        return directory.stat().st_dev

    def link(self, existing: Path, new: Path) -> None:
        os.link(existing, new)

    def make_directory(self, path: Path) -> None:
        path.mkdir(parents=True, exist_ok=True)

    def rename(self, old: Path, new: Path) -> None:
        old.rename(new)

    def remove(self, path: Path) -> None:
        path.unlink(missing_ok=True)

    def sync_directory(self, path: Path) -> None:
        durable_files.sync_directory(path)

    def free_bytes(self, directory: Path) -> int:
        stats = os.statvfs(directory)
        return stats.f_bavail * stats.f_frsize

    def entropy(self, size: int) -> bytes:
        return secrets.token_bytes(size)


LOCAL_DISK = LocalDisk()


def read_file(disk: Disk, path: Path) -> bytes:
    """Return the contents of a small file."""
    file = disk.open(path, "read")
    try:
        return file.read_at(max(1, file.size()), 0)
    finally:
        file.close()


def write_all(file: File, data: bytes, offset: int) -> None:
    """Write all of `data`, retrying after short writes."""
    view = memoryview(data)
    while view:
        done = file.write_at(view, offset)
        view, offset = view[done:], offset + done


def write_durable(file: File, header: bytes, body: bytes, offset: int) -> None:
    """Write and sync, in one system call if possible."""
    size = len(header) + len(body)
    if size > _ONE_CALL_BYTES or file.write_synced((header, body), offset) != size:
        write_all(file, header + body, offset)
        file.sync()


def write_atomically(disk: Disk, path: Path, data: bytes) -> None:
    """Durably replace the contents of `path`. A crash leaves the old file or the new one."""
    temporary = path.with_name(f"{path.name}.{disk.entropy(4).hex()}.tmp")
    try:
        file = disk.open(temporary, "replace")
        try:
            write_all(file, data, 0)
            file.sync()
        finally:
            file.close()
        disk.rename(temporary, path)
    except OSError:
        with contextlib.suppress(OSError):
            disk.remove(temporary)
        raise
    disk.sync_directory(path.parent)
