"""The file system interface of the storage layer, and its local implementation. The tests have a simulated one.

The interface is minimal, so that an implementation can define exactly what survives a power loss: file contents after
`sync`, and directory entries after `sync_directory`.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import logging
import mmap
import os
import secrets
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Literal, Protocol

from aurora_mysql.core._native import CopyFiles
from aurora_mysql.storage.io.async_stat import InodeCallback, create_stat_operations
from aurora_mysql.storage.io.io_uring import WriteCallback, WriteRing
from aurora_mysql.storage.io.journal_threads import JournalThreads
from aurora_mysql.util import durable_files, path_checks

log = logging.getLogger(__name__)

OpenMode = Literal["read", "write", "create", "replace"]
#: The errors of a full disk.
NO_SPACE = (errno.ENOSPC, errno.EDQUOT)

_FLAGS: dict[OpenMode, int] = {
    "read": os.O_RDONLY,
    "write": os.O_RDWR,
    "create": os.O_RDWR | os.O_CREAT,
    "replace": os.O_RDWR | os.O_CREAT | os.O_TRUNC,
}

#: The alignment of direct writes, large enough for any device.
_BLOCK_BYTES = 4096
#: Larger writes go through the page cache.
_DIRECT_BYTES = 256 << 10
#: A write of up to this size can be asynchronous at any offset.
MAX_ASYNC_BYTES = _DIRECT_BYTES - _BLOCK_BYTES
#: Larger writes use a loop and a separate sync, because one call may write only a part.
_ONE_CALL_BYTES = 1 << 20
#: Linux's values; some builds of Python lack the names in `os`.
_SEEK_DATA, _SEEK_HOLE = 3, 4


class Watch(Protocol):
    """Reads a file's current contents with one system call. It follows the inode, not the path."""

    def read(self) -> bytes: ...
    def identity(self) -> int: ...
    def close(self) -> None: ...


class File(Protocol):
    """An open file. Every method raises OSError when the disk fails."""

    def read_at(self, size: int, offset: int) -> bytes: ...
    def write_at(self, data: bytes | memoryview, offset: int) -> int:
        """Write at `offset` and return the number of bytes written."""
        ...

    def write_synced(self, buffers: Sequence[bytes], offset: int) -> int:
        """Write `buffers` and sync in one call. Return the number of bytes written."""
        ...

    def try_write_async(self, buffers: Sequence[bytes], offset: int, done: WriteCallback) -> bool:
        """Start an asynchronous synced append. `done` is called later, on any thread, with whether it is durable.

        Only one may be in flight per file. Return False, having done nothing, if it can't be started. In that case, or
        if `done` receives False, retry with `write_synced`, which succeeds or raises the error.
        """
        ...

    def for_shared_write(self) -> File | None:
        """Return this file for a write that other copies wait for, or None while it has a simulated fault."""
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


@dataclass(frozen=True, slots=True)
class JournalTarget:
    """A copy's segment, free of simulated faults, and what a `JournalWriter` needs to reach it and the fence."""

    segment: File
    handle: object


#: A write to the page cache, without a sync: the target, the data and the offset.
CachedWrite = tuple[JournalTarget, bytes, int]
#: Receives the error of a failed write, and the fences' contents if they were read after the sync and are all equal.
JournalCallback = Callable[[str | None, bytes | None], object]


class JournalWriter(Protocol):
    """Performs all writes of one journal, asynchronously and one at a time."""

    def submit(self, writes: list[CachedWrite], entries: bytes, offset: int, done: JournalCallback) -> None:
        """Perform `writes`, append and sync `entries`, read the targets' fences, and call `done` on any thread.

        `offset` is the end of the previous entries, or the start of one of the journal's halves.
        """
        ...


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

    def try_stat_async(self, paths: Sequence[Path], callback: InodeCallback) -> bool:
        """Look up inode numbers asynchronously for `callback`. Return False if that can't be started."""
        ...

    def start_journal_writer(self, journal: File) -> JournalWriter | None:
        """Return a writer for a result of `for_shared_write`, or None if the caller must do the writing."""
        ...

    def open_journal_target(self, segment: File, fence: Watch) -> JournalTarget:
        """Prepare a copy's open files for writes through a journal."""
        ...

    def has_simulated_faults(self) -> bool:
        """Return whether `for_shared_write` may currently refuse any file."""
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
    __slots__ = ("_direct", "_fd", "_ring")

    def __init__(self, fd: int, ring: WriteRing | None = None) -> None:
        self._fd, self._ring = fd, ring
        self._direct: _DirectAppender | None = None

    def read_at(self, size: int, offset: int) -> bytes:
        return os.pread(self._fd, size, offset)

    def write_at(self, data: bytes | memoryview, offset: int) -> int:
        return os.pwrite(self._fd, data, offset)

    def write_synced(self, buffers: Sequence[bytes], offset: int) -> int:
        if not hasattr(os, "RWF_DSYNC"):
            return 0  # this build of Python lacks pwritev2, so the caller writes and then syncs
        try:
            return os.pwritev(self._fd, buffers, offset, os.RWF_DSYNC)
        except OSError as error:
            if error.errno != errno.EOPNOTSUPP:
                raise
            return 0  # this file system needs two calls

    def try_write_async(self, buffers: Sequence[bytes], offset: int, done: WriteCallback) -> bool:
        if self._ring is None:
            return False
        if self._direct is None:
            try:
                self._direct = _DirectAppender(self._fd, self._ring)
            except OSError:
                self._ring = None  # this file system has no direct I/O
                return False
        return self._direct.begin(buffers, offset, done)

    def for_shared_write(self) -> File | None:
        return self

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
        if self._direct is not None:
            self._direct.close()


class _DirectAppender:
    """Appends to a file with O_DIRECT.

    Direct I/O writes whole blocks, so the last block is zero-padded and rewritten until it is full. Its earlier bytes
    are rewritten unchanged, so a write torn between sectors damages nothing durable. Only one write is in flight, so
    this object is also the ring's `Operation`.
    """

    __slots__ = ("_buffer", "_closed", "_done", "_end", "_filled", "_plain_fd", "_ring", "address", "at", "fd", "size")

    def __init__(self, fd: int, ring: WriteRing) -> None:
        """Raises OSError if the file system does not support direct I/O."""
        self._plain_fd, self._ring = fd, ring
        self._done: WriteCallback | None = None  # the callback of the write in flight
        self._closed, self.fd = False, -1
        self.fd = os.open(f"/proc/self/fd/{fd}", os.O_WRONLY | os.O_DIRECT | os.O_CLOEXEC)
        self._buffer = mmap.mmap(-1, _DIRECT_BYTES)
        self.address = ctypes.addressof(ctypes.c_char.from_buffer(self._buffer))
        self.at = self.size = 0
        self._end = -1  # the buffer starts with the file's last partial block, which ends at this offset
        self._filled = 0  # the buffer is zero from this index on

    def begin(self, buffers: Sequence[bytes], offset: int, done: WriteCallback) -> bool:
        buffer = self._buffer
        buffered_end, self._end = self._end, -1  # if this write is declined, the file changes without the buffer
        used = offset % _BLOCK_BYTES
        data = b"".join(buffers)
        end = used + len(data)
        size = -(-end // _BLOCK_BYTES) * _BLOCK_BYTES
        if self._closed or self._done is not None or size > _DIRECT_BYTES:
            return False
        if used and buffered_end != offset:
            try:
                buffer[:used] = os.pread(self._plain_fd, used, offset - used)
            except (OSError, IndexError):  # IndexError means a short read
                return False
        buffer[used:end] = data
        if end < self._filled:
            buffer[end : self._filled] = bytes(self._filled - end)
        self._filled = end
        self.at, self.size, self._done = offset - used, size, done
        if not self._ring.queue_write(self):
            self._done = None
            return False
        return True

    def on_complete(self, result: int) -> object:
        """Handle the completion of the write; see `Operation`."""
        durable = result == self.size
        done, self._done = self._done, None
        assert done is not None
        if durable:
            end = self._filled
            rest = end % _BLOCK_BYTES
            if rest != end:
                self._buffer[:rest] = self._buffer[end - rest : end]
            self._end = self.at + end
        if self._closed or not durable:
            self.close()
        return done(durable)

    def close(self) -> None:
        """Refuse further writes. A write in flight continues, and closes the descriptor when it completes."""
        self._closed = True
        if self._done is not None:
            return
        # Swap before closing: the copy's thread and the event loop (in `on_complete`) may both get here.
        fd, self.fd = self.fd, -1
        if fd >= 0:
            os.close(fd)

    def __del__(self) -> None:
        """Close the descriptor if the ring was closed during a write, which then never completes."""
        self._done = None
        self.close()


class _LocalWatch:
    """Uses pread, not mmap: if another process truncated the file, a mapped read would raise SIGBUS."""

    def __init__(self, fd: int, size: int) -> None:
        self._fd, self._size = fd, size

    def read(self) -> bytes:
        return os.pread(self._fd, self._size, 0)

    def identity(self) -> int:
        return os.fstat(self._fd).st_ino

    def close(self) -> None:
        os.close(self._fd)


class LocalDisk:
    """The local file system. With `ring` and `journal_threads`, it supports asynchronous writes."""

    def __init__(self, ring: WriteRing | None = None, journal_threads: JournalThreads | None = None) -> None:
        self._ring, self._journal_threads = ring, journal_threads

    def open(self, path: Path, mode: OpenMode) -> File:
        return LocalFile(os.open(path, _FLAGS[mode] | os.O_CLOEXEC, 0o600), self._ring)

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

    def try_stat_async(self, paths: Sequence[Path], callback: InodeCallback) -> bool:
        return self._ring is not None and self._ring.queue_stats(partial(create_stat_operations, paths, callback))

    def start_journal_writer(self, journal: File) -> JournalWriter | None:
        if self._journal_threads is None:
            return None
        assert isinstance(journal, LocalFile)
        try:
            return self._journal_threads.start(journal._fd)
        except OSError as error:
            log.info("the journal is written by a Python thread: %s", error)
            return None

    def open_journal_target(self, segment: File, fence: Watch) -> JournalTarget:
        if self._journal_threads is None:
            return JournalTarget(segment, None)
        assert isinstance(segment, LocalFile) and isinstance(fence, _LocalWatch)
        return JournalTarget(segment, CopyFiles(segment._fd, fence._fd))

    def has_simulated_faults(self) -> bool:
        return False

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
