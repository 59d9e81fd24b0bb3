"""The blob store interface for chunks and manifests, and its implementation on a local directory.

Objects are written atomically and are only ever replaced, never modified. The chunk store relies on nothing else, so an
object store can take the place of a disk (object_store.py).
"""

from __future__ import annotations

import errno
import logging
import os
import shutil
from collections.abc import Iterable, Iterator, Sized
from pathlib import Path
from typing import Protocol

from aurora_mysql.network.roster import ZONE_QUORUM
from aurora_mysql.storage.chunks.codec import is_optional_part
from aurora_mysql.util import path_checks
from aurora_mysql.util.durable_files import sync_directory, write_durably

#: Errors that mean a hard link is impossible here (other file system, unsupported, too many), so copy instead.
_NO_LINK = (errno.EXDEV, errno.EPERM, errno.EMLINK, errno.ENOTSUP, errno.ENOSYS)

ARCHIVE_PREFIX = "redo"
#: The directories of a blob store that hold backups.
BACKUP_PREFIXES = ("checkpoints", "snapshots", ARCHIVE_PREFIX, "chunks")
#: An empty object with this suffix says that the object without it was read, and was damaged.
DAMAGED_SUFFIX = ".damaged"
#: Archived redo and runs that no checkpoint needs leave this share of a disk free for commits, up to the maximum.
_RESERVED_SHARE, _MAX_RESERVED_BYTES = 0.1, 8 << 30


def compute_archive_reserve(disk_bytes: int) -> float:
    """Return the space that archived redo leaves free on a disk of `disk_bytes`."""
    return min(disk_bytes * _RESERVED_SHARE, _MAX_RESERVED_BYTES)


def write_quorum(stores: Sized) -> int:
    """Return the number of `stores` that must accept a write: two zones, or the only store."""
    return min(ZONE_QUORUM, len(stores))


def log_level_for(error: OSError) -> int:
    """Return the log level for a store's failure. The supervisor already reports an unreachable machine once."""
    return logging.DEBUG if error.errno == errno.EHOSTUNREACH else logging.WARNING


class BlobStore(Protocol):
    """A store of named objects (``chunks/ab/abcd...``). Every method raises OSError if the backend fails."""

    @property
    def concurrency(self) -> int:
        """The useful number of concurrent requests: 1 for a local disk, more across a network."""
        ...

    def read(self, name: str) -> bytes | None:
        """Return the object, or None if it does not exist."""
        ...

    def read_range(self, name: str, offset: int, size_bytes: int) -> bytes | None:
        """Return a range of the object, or None if it does not exist. The result is shorter if the object is."""
        ...

    def has(self, name: str) -> bool: ...

    def write(self, name: str, data: bytes) -> None:
        """Create or replace the object durably. After a failure it is the old one, the new one, or absent."""
        ...

    def remove(self, name: str) -> None:
        """Remove the object if it exists."""
        ...

    def list_names(self, prefix: str, after: str = "") -> Iterator[str]:
        """List the names under ``prefix/`` that follow `after`, in order, including leftovers of interrupted writes."""
        ...

    def share(self, other: BlobStore, name: str) -> bool:
        """Add `other`'s object here without transferring its bytes. Return False if it is missing or that fails."""
        ...

    def sync_shared(self, prefix: str) -> None:
        """Make the objects that were shared under ``prefix/`` durable."""
        ...


def mark_object(store: BlobStore, name: str, *, is_damaged: bool) -> None:
    """Add or remove the marker of a damaged object. Raises OSError."""
    if is_damaged:
        store.write(name + DAMAGED_SUFFIX, b"")
    elif store.has(name + DAMAGED_SUFFIX):
        store.remove(name + DAMAGED_SUFFIX)


class LocalBlobStore:
    """A blob store in a local directory. Objects are immutable, so they are shared as hard links."""

    concurrency = 1

    def __init__(self, root: Path) -> None:
        self._root = root

    def __str__(self) -> str:
        return str(self._root)

    @staticmethod
    def measure_shortage(stores: Iterable[BlobStore], size_bytes: int) -> int:
        """Return how much a disk lacks for runs of this size, and its reserve, in each local store. Raises OSError."""
        roots = [one._root for one in stores if isinstance(one, LocalBlobStore) and path_checks.exists(one._root)]
        devices, shortages = [root.stat().st_dev for root in roots], [0]
        for root, device in zip(roots, devices, strict=True):
            usage = shutil.disk_usage(root)
            room_bytes = usage.free - 2 * round(compute_archive_reserve(usage.total))
            shortages.append(devices.count(device) * size_bytes - room_bytes)
        return max(shortages)

    def read(self, name: str) -> bytes | None:
        try:
            return (self._root / name).read_bytes()
        except FileNotFoundError:
            return None

    def read_range(self, name: str, offset: int, size_bytes: int) -> bytes | None:
        try:
            with open(f"{self._root}/{name}", "rb", buffering=0) as file:
                return os.pread(file.fileno(), size_bytes, offset)
        except FileNotFoundError:
            return None

    def has(self, name: str) -> bool:
        return path_checks.exists(self._root / name)

    def write(self, name: str, data: bytes) -> None:
        if name.startswith(f"{ARCHIVE_PREFIX}/") or is_optional_part(data):
            self._root.mkdir(parents=True, exist_ok=True)
            usage = shutil.disk_usage(self._root)
            # Runs that can be built again also leave room for the archive.
            if usage.free - len(data) < (1 + is_optional_part(data)) * compute_archive_reserve(usage.total):
                raise OSError(errno.ENOSPC, "the disk's reserve is reached", str(self._root))
        write_durably(self._root / name, data)

    def remove(self, name: str) -> None:
        (self._root / name).unlink(missing_ok=True)

    def list_names(self, prefix: str, after: str = "") -> Iterator[str]:
        names: list[str] = []
        for directory, _, files in os.walk(self._root / prefix, onerror=_raise_unless_missing):
            below = Path(directory).relative_to(self._root)
            names += (f"{below}/{file}" for file in files)
        return iter(sorted(name for name in names if name > after))

    def share(self, other: BlobStore, name: str) -> bool:
        if not isinstance(other, LocalBlobStore):
            return False
        source, path = f"{other._root}/{name}", f"{self._root}/{name}"
        try:
            try:
                os.link(source, path)
            except FileNotFoundError:
                Path(path).parent.mkdir(parents=True, exist_ok=True)
                os.link(source, path)
        except FileExistsError:
            return True
        except OSError as error:
            if error.errno not in (*_NO_LINK, errno.ENOENT):
                raise
            return False
        return True

    def sync_shared(self, prefix: str) -> None:
        for directory, _, _ in os.walk(self._root / prefix, onerror=_raise_unless_missing):
            sync_directory(Path(directory))
        if path_checks.exists(self._root):
            sync_directory(self._root)


def _raise_unless_missing(error: OSError) -> None:
    """Make a walk fail, since it would otherwise report a directory that can't be read as empty."""
    if not isinstance(error, FileNotFoundError):
        raise error
