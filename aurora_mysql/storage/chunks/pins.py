"""Pins protect the checkpoints that running commands need from garbage collection.

A pin is a file that its owner keeps locked. When the owner dies the kernel releases the lock, and the next garbage
collection removes the file.
"""

from __future__ import annotations

import fcntl
import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from aurora_mysql.storage.chunks.index import ReadIndex, refuse_read
from aurora_mysql.storage.chunks.manifest import Checkpoint, decode_manifest, encode_manifest


class Pins:
    """The pins in one directory.

    Call :meth:`add` under the shared GC lock and :meth:`active` under the exclusive one, so that a pin is never seen
    after it is created but before it is locked.
    """

    def __init__(self, directory: Path) -> None:
        self._directory = directory

    def add(self, checkpoint: Checkpoint) -> tuple[int, Path]:
        """Pin the chunks of `checkpoint` and the redo after it. Return a descriptor to close and a path to unlink."""
        self._directory.mkdir(parents=True, exist_ok=True)
        path = self._directory / f"{secrets.token_hex(8)}.json"
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
            os.write(descriptor, encode_manifest(checkpoint))
        except BaseException:
            os.close(descriptor)
            path.unlink(missing_ok=True)
            raise
        return descriptor, path

    def active(self, read_index: ReadIndex = refuse_read) -> list[Checkpoint]:
        """Return the checkpoints that live processes have pinned, and remove the pins of dead ones.

        Raises:
            CorruptRecordError: a live pin is unreadable, so the chunks that it protects are unknown.
            OSError: the pins can't be listed.
        """
        pinned: list[Checkpoint] = []
        try:  # `glob` would take a directory that it can't read for an empty one
            paths = [path for path in self._directory.iterdir() if path.suffix == ".json"]
        except FileNotFoundError:
            return pinned
        for path in paths:
            with _open_if_exists(path) as descriptor:
                if descriptor is None:
                    continue
                try:
                    fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                except OSError:
                    pinned.append(decode_manifest(path.read_bytes(), str(path), read_index))
                else:
                    path.unlink(missing_ok=True)
        return pinned


@contextmanager
def _open_if_exists(path: Path) -> Iterator[int | None]:
    try:
        descriptor = os.open(path, os.O_RDWR | os.O_CLOEXEC)
    except FileNotFoundError:
        yield None
        return
    try:
        yield descriptor
    finally:
        os.close(descriptor)
