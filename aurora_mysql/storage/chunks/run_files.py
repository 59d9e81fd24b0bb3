"""Connects the core's store with the files of runs that are in the chunk store."""

from __future__ import annotations

import base64
import sys
from collections.abc import Callable
from dataclasses import replace

from aurora_mysql.core._native import FetchError, Store, StoreError
from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.storage.chunks.codec import name_part
from aurora_mysql.storage.chunks.manifest import SharedRuns
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.util.memory_files import create_memory_file

_CACHE_BYTES = 8 << 20
_PARTS_PER_WRITE = 16


def attach_chunks(store: Store, chunks: ChunkStore) -> None:
    """Let `store` read the files that are not on its disk."""

    def read(name: str, part: int, offset: int, size_bytes: int, is_checked: bool) -> bytes:
        try:
            return chunks.read_part(name_part(name, part), offset, size_bytes, is_checked=is_checked)
        except ChunkUnavailableError:
            raise
        except StorageError as error:
            raise StoreError(str(error)) from None

    store.set_objects(read)


def reseal_runs(
    runs: SharedRuns, source: ChunkStore, target: ChunkStore, progress: Callable[[int], None]
) -> SharedRuns:
    """Copy the files of `runs` under new names and the key of `target`. One file at a time is in memory.

    Raises:
        StorageError: a part is lost or damaged, or too few stores accepted one.
    """
    names, unwritten = list[str](), list[tuple[str, bytes]]()

    def write(name: str, part: int, data: bytes) -> None:
        names.append(name_part(name, part))
        unwritten.append((names[-1], data))
        if len(unwritten) >= _PARTS_PER_WRITE:
            target.put_parts(unwritten)
            unwritten.clear()
        progress(1)

    try:
        with open(create_memory_file("resealed-runs"), "r+b") as file:
            store = Store(file, source.codec.run_secret, _CACHE_BYTES, sys.maxsize)
        attach_chunks(store, source)
        root = store.reseal_shared(base64.b64decode(runs.root), target.codec.run_secret, write)
    except (StoreError, FetchError) as error:
        raise StorageError(f"the runs can't be copied: {error}") from None
    target.put_parts(unwritten)
    return replace(runs, root=base64.b64encode(root).decode(), parts=tuple(names))
