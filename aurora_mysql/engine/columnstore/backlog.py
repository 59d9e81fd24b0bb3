"""Measures the commits that DuckDB lacks, and decides whether another one may follow.

Small commits have limits of their own, so that they don't wait while DuckDB applies a large one. A large commit waits
until all pending commits together are within those limits. Some commits turn out to be large only after they were
admitted, so a long queue of large ones holds all others back too.
"""

from __future__ import annotations

from collections import deque
from typing import NamedTuple

from aurora_mysql.engine.commit_log import is_large
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.redo.batch import CommitBatch
from aurora_mysql.redo.record import Commit
from aurora_mysql.redo.spilled_changes import is_spilled, measure_change

#: Larger rows count as several, so that row limits also bound bytes.
_ROW_BYTES = 512
#: Commits wait while the pending ones take more than 1/N of DuckDB's memory limit, on top of it.
_PENDING_MEMORY_DIVISOR = 3
#: Small commits wait at this total pressure, which the admission of large ones normally prevents.
_MAX_TOTAL_PRESSURE = 3


class BatchSize(NamedTuple):
    """The size of commits in row images, which is the unit of the queue's limits, and their approximate memory."""

    rows: int
    memory_bytes: int
    is_large: bool


def measure_commit(commit: Commit) -> int:
    """Return the approximate size of a commit's rows. The redo of a large one is compressed, so it is not used."""
    return sum(map(measure_change, commit.changes)) if is_large(commit) else commit.size_bytes


def measure_batch(batch: CommitBatch) -> BatchSize:
    source = batch.source
    if isinstance(source, Commit) and is_large(source):
        memory_bytes = sum([measure_change(change) for change in source.changes if not is_spilled(change)])
        return BatchSize(max(batch.rows, measure_commit(source) // _ROW_BYTES), memory_bytes, is_large=True)
    copies = 1 if isinstance(source, Commit) else 3  # as records, as rows, and joined
    rows = max(batch.rows, batch.size_bytes // _ROW_BYTES) if batch.rows else 0
    return BatchSize(rows, copies * batch.size_bytes, is_large=False)


class Backlog:
    """Holds the sizes of the pending commits in their order. It belongs to the event loop."""

    def __init__(self, options: EngineOptions) -> None:
        self._max_rows = options.dirty_rows_limit
        self._max_bytes = options.memory_limit_bytes // _PENDING_MEMORY_DIVISOR
        self._sizes: deque[BatchSize] = deque()
        self.rows = 0
        self.memory_bytes = 0
        self._large_rows = 0
        self._large_bytes = 0
        #: The rows of each large commit, in order.
        self._large_sizes: deque[int] = deque()

    def add(self, size: BatchSize) -> None:
        self._sizes.append(size)
        self._count(size, 1)
        if size.is_large:
            self._large_sizes.append(size.rows)

    def remove_oldest(self) -> BatchSize:
        size = self._sizes.popleft()
        self._count(size, -1)
        if size.is_large:
            self._large_sizes.popleft()
        return size

    def _count(self, size: BatchSize, sign: int) -> None:
        self.rows += sign * size.rows
        self.memory_bytes += sign * size.memory_bytes
        if size.is_large:
            self._large_rows += sign * size.rows
            self._large_bytes += sign * size.memory_bytes

    def has_room(self, *, for_large: bool) -> bool:
        """Return True if another large or small commit may follow."""
        if for_large:
            return self.rows <= self._max_rows and self.memory_bytes <= self._max_bytes
        small_bytes = self.memory_bytes - self._large_bytes
        return self.pressure <= 1 and small_bytes <= self._max_bytes and self.total_pressure <= _MAX_TOTAL_PRESSURE

    @property
    def pressure(self) -> float:
        """The rows of the small commits, as a share of their limit."""
        return (self.rows - self._large_rows) / self._max_rows

    @property
    def total_pressure(self) -> float:
        """The rows of all commits except the largest, which may have any size, as a share of their limit."""
        return (self.rows - max(self._large_sizes, default=0)) / self._max_rows

    @property
    def has_large_commit(self) -> bool:
        return self._large_rows > 0

    @property
    def is_half_full(self) -> bool:
        return 2 * self.memory_bytes > self._max_bytes
