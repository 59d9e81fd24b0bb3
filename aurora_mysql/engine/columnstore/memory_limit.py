"""DuckDB's memory limit, which is enforced for queries but raised for the applier, since commits can't be refused.

Queries and the applier share one limit, and DuckDB holds about 2,000 values at a time regardless of their size. With a
fixed limit, one greedy query or one transaction of large rows could crash every instance, the latter at each start.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

import duckdb

from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.util.system_memory import memory_bytes

log = logging.getLogger(__name__)

#: Memory reserved for queries that start during a COMMIT.
_QUERY_RESERVE_BYTES = 512 << 20
_RAISE_TIMEOUT_S, _RETRY_INTERVAL_S = 10.0, 0.01

_T = TypeVar("_T")


class MemoryLimit:
    """The memory limit of one database. Use only on the thread that owns `connection`."""

    def __init__(self, connection: duckdb.DuckDBPyConnection, normal_bytes: int) -> None:
        self._connection, self.normal_bytes = connection, normal_bytes
        self._system_bytes = memory_bytes()
        self._set(normal_bytes)

    def is_ample(self, needed_bytes: int) -> bool:
        """Return True if the normal limit is in effect and is several times `needed_bytes`."""
        return 8 * needed_bytes < self.normal_bytes == self._limit_bytes

    def has_headroom(self, used_bytes: int, file_bytes: int) -> bool:
        """Return True if a COMMIT is safe within the normal limit.

        `used_bytes` is the data outside the file, in memory or spilled. A COMMIT may copy that data, load the file's
        indexes, and compete with a new query.
        """
        return 2 * used_bytes + file_bytes + _QUERY_RESERVE_BYTES < self.normal_bytes == self._limit_bytes

    def try_raise_for(self, error: Exception) -> bool:
        """Double the limit and return True if `error` is a lack of memory. The end of :meth:`relaxed` resets it."""
        if not isinstance(error, duckdb.OutOfMemoryException) or self._limit_bytes >= self._system_bytes:
            return False
        self._raise(min(self._limit_bytes * 2, self._system_bytes))
        log.warning("committed rows need more than memory_limit_bytes: %d MiB for now", self._limit_bytes >> 20)
        return True

    @contextmanager
    def relaxed(self) -> Iterator[None]:
        """Raise the limit for a COMMIT or CHECKPOINT, where running out of memory would leave DuckDB unusable."""
        self._raise(max(self._limit_bytes, self._system_bytes // 2))
        try:
            yield
        finally:
            self._restore()

    def run_repeatable(self, work: Callable[[], _T]) -> _T:
        """Run `work`, and repeat it with a raised limit if queries have left no memory even for its small result."""
        try:
            return work()
        except duckdb.OutOfMemoryException:
            with self.relaxed():
                return work()

    def _raise(self, limit_bytes: int) -> None:
        """Set a higher limit. SET itself can fail while an oversized query has reserved more than there is."""
        deadline_s = time.monotonic() + _RAISE_TIMEOUT_S
        while True:
            try:
                return self._set(limit_bytes)
            except duckdb.OutOfMemoryException:
                if time.monotonic() > deadline_s:
                    raise
                time.sleep(_RETRY_INTERVAL_S)

    def _restore(self) -> None:
        """Restore the normal limit, or else set one just above current use so that an oversized query fails."""
        target_bytes = self.normal_bytes
        while target_bytes < self._limit_bytes:
            try:
                self._set(target_bytes)
            except duckdb.OutOfMemoryException:
                target_bytes += target_bytes // 8

    def _set(self, limit_bytes: int) -> None:
        self._connection.execute(parse_cached(self._connection, f"SET memory_limit = '{limit_bytes >> 20}MB'"))
        self._limit_bytes = limit_bytes
