"""Read and write the plaintext of a DuckDB file, whether or not it is encrypted on disk."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Protocol

from aurora_mysql.encryption.encrypted_file import DATABASE, EncryptedFile
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.util.sparse_files import punch_hole


class DatabaseFile(Protocol):
    """An open, thread-safe file. Offsets and sizes refer to the plaintext."""

    @property
    def fd(self) -> int: ...
    def size(self) -> int: ...
    def read(self, size: int, offset: int) -> bytes: ...
    def write(self, data: bytes | memoryview, at: int) -> int: ...
    def reserve(self, size_bytes: int) -> None:
        """Extend the file to at least `size_bytes` without writing. Unwritten ranges read as zeros."""
        ...

    def truncate(self, size_bytes: int) -> None:
        """Shorten the file to `size_bytes`, which is the end of a block."""
        ...

    def discard(self, begin: int, end: int) -> None:
        """Free the disk space of the whole blocks between the offsets. Their content is then undefined."""
        ...

    def sync(self) -> None: ...
    def close(self) -> None: ...


class PlainFile:
    """An unencrypted file. The constructor raises OSError if the file can't be opened."""

    def __init__(self, path: Path, *, writable: bool = False, create: bool = False, truncate: bool = False) -> None:
        flags = (os.O_RDWR if writable else os.O_RDONLY) | os.O_CLOEXEC
        flags |= (os.O_CREAT if create else 0) | (os.O_TRUNC if truncate else 0)
        self.path = path
        self.fd = os.open(path, flags, 0o600)

    def size(self) -> int:
        return os.fstat(self.fd).st_size

    def read(self, size: int, offset: int) -> bytes:
        return os.pread(self.fd, size, offset)

    def write(self, data: bytes | memoryview, at: int) -> int:
        view = memoryview(data)
        while view:
            done = os.pwrite(self.fd, view, at)
            view, at = view[done:], at + done
        return len(data)

    def reserve(self, size_bytes: int) -> None:
        if size_bytes > self.size():
            os.ftruncate(self.fd, size_bytes)

    def truncate(self, size_bytes: int) -> None:
        os.ftruncate(self.fd, size_bytes)

    def discard(self, begin: int, end: int) -> None:
        punch_hole(self.fd, begin, end)

    def sync(self) -> None:
        os.fdatasync(self.fd)

    def close(self) -> None:
        if self.fd >= 0:
            os.close(self.fd)
            self.fd = -1


def open_database(
    path: Path, root: RootKey | None, *, writable: bool = False, create: bool = False, truncate: bool = False
) -> DatabaseFile:
    """Open a DuckDB file, which is encrypted on disk if `root` is given."""
    if root is None:
        return PlainFile(path, writable=writable, create=create, truncate=truncate)
    return EncryptedFile(path, root, DATABASE, writable=writable, create=create, truncate=truncate)


class ByteCounter:
    """Iterates over chunks and counts their bytes."""

    def __init__(self, chunks: Iterable[bytes]) -> None:
        self._chunks = chunks
        self.bytes = 0

    def __iter__(self) -> Iterator[bytes]:
        for chunk in self._chunks:
            self.bytes += len(chunk)
            yield chunk


def write_chunks(path: Path, root: RootKey | None, chunks: Iterable[bytes]) -> int:
    """Create the file from `chunks` and return its plaintext size."""
    offset = 0
    if root is None:
        with path.open("wb") as file:
            for chunk in chunks:
                file.write(chunk)
                offset += len(chunk)
        return offset
    with EncryptedFile(path, root, DATABASE, writable=True, create=True, truncate=True) as encrypted:
        for chunk in _split_into_pages(chunks):
            encrypted.write(chunk, offset)
            offset += len(chunk)
    return offset


def _split_into_pages(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Split the data at page boundaries, so that each page is encrypted and written once."""
    buffer = b""
    offset = 0
    for chunk in chunks:
        buffer += chunk
        while buffer:
            _, begin, length = DATABASE.page_of(offset)
            size = begin + length - offset
            if len(buffer) < size:
                break
            yield buffer[:size]
            buffer, offset = buffer[size:], offset + size
    if buffer:
        yield buffer
