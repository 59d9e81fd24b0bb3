"""Tune glibc's malloc so that freed memory is returned to the operating system.

By default glibc raises its mmap threshold as large blocks are freed, and uses one arena per thread. A few BLOBs a
second then fragment the heap until it is twice its live size. A fixed low threshold avoids that, but slows bulk work by
a tenth, so the threshold is raised while bulk work lasts. Transparent huge pages are also enabled only for bulk work;
otherwise the kernel keeps merging sparsely used pages into 2 MiB pages. An instance that has used up its `memory_bytes`
does without huge pages, and returns freed memory more often.
"""

from __future__ import annotations

import asyncio
import ctypes
import math
import resource
import time
from collections import deque
from pathlib import Path
from typing import BinaryIO

import pyarrow as pa

from aurora_mysql.cluster.instance.idleness import Idleness
from aurora_mysql.core._native import release_unused_memory

#: From malloc.h.
_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD, _M_ARENA_MAX = -1, -3, -8
#: From prctl.h.
_PR_SET_THP_DISABLE = 41
#: The mmap thresholds for normal and for bulk work. The second is glibc's maximum.
_LARGE_BYTES, _LARGE_IN_BULK_BYTES = 256 << 10, 32 << 20
_MAX_ARENAS = 4
#: This many page faults in a second indicate bulk work, which is then assumed to last this long.
_BULK_PAGES, _BULK_S = 25_000, 20.0
_POLL_S = 0.1
_IDLE_POLL_S = 4.0
#: The minimum interval of malloc_trim, and the maximum share of time spent in it, since it blocks allocations.
_TRIM_S, _TRIM_SHARE = 2.0, 0.001
#: The same while the instance exceeds its total.
_URGENT_TRIM_S, _URGENT_TRIM_SHARE = 1.0, 0.01

_LIBC = ctypes.CDLL(None)
_IS_GLIBC = hasattr(_LIBC, "mallopt") and hasattr(_LIBC, "malloc_trim")


def configure_malloc() -> None:
    """Configure malloc. Call this before starting threads. It does nothing with C libraries other than glibc."""
    if _IS_GLIBC:
        _LIBC.mallopt(_M_MMAP_THRESHOLD, _LARGE_BYTES)
        _LIBC.mallopt(_M_ARENA_MAX, _MAX_ARENAS)
        _allow_huge_pages(False)


def _allow_huge_pages(allowed: bool) -> None:
    """Allow or forbid transparent huge pages for this process. Kernels without them reject the call harmlessly."""
    _LIBC.prctl(_PR_SET_THP_DISABLE, *map(ctypes.c_ulong, (not allowed, 0, 0, 0)))


def set_bulk_mode(is_bulk: bool, is_over: bool = False) -> float:
    """Switch bulk mode on or off, and return the CPU seconds used. Call this on a worker thread.

    It also returns freed memory, except during bulk work within `memory_bytes`.
    """
    keeps_memory = is_bulk and not is_over
    began_s = time.thread_time()
    if _IS_GLIBC:
        large_bytes = _LARGE_IN_BULK_BYTES if is_bulk else _LARGE_BYTES
        _LIBC.mallopt(_M_MMAP_THRESHOLD, large_bytes)
        _LIBC.mallopt(_M_TRIM_THRESHOLD, 2 * large_bytes)
        _allow_huge_pages(keeps_memory)
        if not keeps_memory:
            _LIBC.malloc_trim(0)
    if not keeps_memory:
        pa.default_memory_pool().release_unused()
        release_unused_memory()
    return time.thread_time() - began_s


class BulkDetector:
    """Detects bulk work from the rate of page faults."""

    def __init__(self) -> None:
        self._samples: deque[tuple[float, int]] = deque()
        self._until_s = -math.inf
        self.is_bulk = False

    def update(self, now_s: float, pages: int) -> bool:
        """Record the page fault count, and return True if `is_bulk` changed. Call this several times a second."""
        samples = self._samples
        samples.append((now_s, pages))
        while samples[0][0] < now_s - 1.0:
            samples.popleft()
        if pages - samples[0][1] >= _BULK_PAGES:
            self._until_s = now_s + _BULK_S
        was_bulk, self.is_bulk = self.is_bulk, now_s < self._until_s
        return self.is_bulk != was_bulk


def _read_resident_bytes(statm: BinaryIO) -> int:
    statm.seek(0)
    return int(statm.read().split()[1]) * resource.getpagesize()


async def adapt_to_workload(total_bytes: int, idleness: Idleness) -> None:
    """Adapt the malloc settings to the workload until cancelled. `total_bytes` is `memory_bytes`, or 0."""
    detector, was_bulk, changed_s, took_s = BulkDetector(), False, time.monotonic(), 0.0
    with Path("/proc/self/statm").open("rb", buffering=0) as statm:
        while True:
            now_s = time.monotonic()
            detector.update(now_s, resource.getrusage(resource.RUSAGE_SELF).ru_minflt)
            is_over = bool(total_bytes) and _read_resident_bytes(statm) > total_bytes
            is_bulk = detector.is_bulk
            interval_s, share = (_URGENT_TRIM_S, _URGENT_TRIM_SHARE) if is_over else (_TRIM_S, _TRIM_SHARE)
            if is_bulk != was_bulk or now_s > changed_s + max(interval_s, took_s / share):
                was_bulk, changed_s, took_s = is_bulk, now_s, await asyncio.to_thread(set_bulk_mode, is_bulk, is_over)
            await idleness.sleep(_POLL_S, _IDLE_POLL_S)
