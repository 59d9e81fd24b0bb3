"""Connects the core's store with the files of runs that are in the chunk store."""

from __future__ import annotations

import base64
import math
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import replace

from aurora_mysql.core._native import FetchError, Store, StoreError
from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.storage.chunks.codec import name_part
from aurora_mysql.storage.chunks.shared_runs import SharedRuns
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.util.memory_files import create_memory_file

_CACHE_BYTES = 8 << 20
_PARTS_PER_WRITE = 16
#: A fetch hangs after the first time. A failure is reported for the second, unless a later fetch succeeds.
_HANG_S, _REPORTED_S = 5.0, 10.0


class FetchMonitor:
    """Notices that fetches fail or hang. Any thread may use it."""

    def __init__(self) -> None:
        self._began_s: dict[object, float] = {}
        self._failed_s = -math.inf

    @contextmanager
    def watch(self) -> Iterator[None]:
        self._began_s[fetch := object()] = time.monotonic()
        try:
            yield
            self._failed_s = -math.inf
        except ChunkUnavailableError:
            self._failed_s = time.monotonic()
            raise
        finally:
            del self._began_s[fetch]

    @property
    def is_failing(self) -> bool:
        now_s = time.monotonic()
        is_hanging = now_s - min(self._began_s.copy().values(), default=now_s) >= _HANG_S
        return is_hanging or now_s - self._failed_s < _REPORTED_S


def attach_chunks(store: Store, chunks: ChunkStore, monitor: FetchMonitor | None = None) -> None:
    """Let `store` read the files that are not on its disk."""
    watch = nullcontext if monitor is None else monitor.watch

    def read(name: str, part: int, offset: int, size_bytes: int, is_checked: bool) -> bytes:
        try:
            with watch():
                return chunks.read_part(name_part(name, part), offset, size_bytes, is_checked=is_checked)
        except ChunkUnavailableError:
            raise
        except StorageError as error:
            raise StoreError(str(error)) from None

    store.set_objects(read)


def reseal_runs(
    runs: SharedRuns, source: ChunkStore, run_secret: bytes, put_parts: Callable[[Sequence[tuple[str, bytes]]], None]
) -> SharedRuns:
    """Pass the files of `runs` to `put_parts`, with new names and `run_secret`, and without pages.

    One file at a time is in memory.

    Raises:
        StorageError: a part is lost or damaged, or too few stores accepted one.
    """
    files, unwritten = dict[str, str](), list[tuple[str, bytes]]()

    def write(name: str, part: int, data: bytes) -> None:
        files[name] = name_part(name, part + 1)
        unwritten.append((name_part(name, part), data))
        if len(unwritten) >= _PARTS_PER_WRITE:
            put_parts(unwritten)
            unwritten.clear()

    try:
        with open(create_memory_file("resealed-runs"), "r+b") as file:
            store = Store(file, source.codec.run_secret, _CACHE_BYTES, sys.maxsize)
        attach_chunks(store, source)
        root = store.reseal_shared(base64.b64decode(runs.root), run_secret, write)
    except (StoreError, FetchError) as error:
        raise StorageError(f"the runs can't be copied: {error}") from None
    put_parts(unwritten)
    text = base64.b64encode(root).decode()
    return replace(runs, root=text, files=tuple(files.values()), index=())
