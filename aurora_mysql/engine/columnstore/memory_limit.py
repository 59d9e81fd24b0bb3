"""DuckDB's memory limit, which is enforced for queries but raised for the applier, since commits can't be refused.

Queries and the applier share one limit, and DuckDB holds about 2,000 values at a time regardless of their size. With a
fixed limit, one greedy query or one transaction of large rows could crash every instance, the latter at each start.

DuckDB never evicts an index block that a lookup or a COMMIT has loaded, and a CHECKPOINT frees only the changed ones.
Indexes therefore count for at most half of the limit, which grows by the rest, so that queries always have room.

The marks of deleted rows can't be evicted either, and count as indexes do. The limit grows before a DELETE, because one
that runs out of memory leaves marks that no ROLLBACK removes, so it can't be repeated.

With wide rows, the limit also has room for the values that scans hold. Cached blocks must not fill that room, nor that
of a raised limit, so they have a separate *budget*, which block_evictor.py enforces.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import duckdb

from aurora_mysql.engine.columnstore.file_errors import is_out_of_memory, suppress_out_of_memory
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.util.system_memory import memory_bytes

log = logging.getLogger(__name__)

#: Memory reserved for queries that start during a COMMIT.
_QUERY_RESERVE_BYTES = 512 << 20
_RAISE_TIMEOUT_S, _RETRY_INTERVAL_S = 10.0, 0.01
#: An index takes up to this much more in memory than in the file, since each of its nine node types has its own blocks.
_INDEX_OVERHEAD_BYTES = 9 << 18
#: Deleting one row takes a mark for each row of its vector. A mark has 8 bytes, and the rest is DuckDB's overhead.
_VECTOR_ROWS, _MARK_BYTES = 2048, 10
#: Vectors need extra room if one takes more than 1/N of the normal limit.
_WIDE_VECTOR_DIVISOR = 32
#: A thread holds this many copies of a vector. DuckDB rounds their buffers up to a power of two.
_VECTOR_COPIES = 4
_MEASURE_INDEXES = "SELECT memory_usage_bytes FROM duckdb_memory() WHERE tag = 'ART_INDEX'"


class MemoryLimit:
    """The memory limit of one database. Use only on the thread that owns `connection`."""

    def __init__(
        self, connection: duckdb.DuckDBPyConnection, normal_bytes: int, get_file_bytes: Callable[[], int] = lambda: 0
    ) -> None:
        self._connection, self.normal_bytes, self._get_file_bytes = connection, normal_bytes, get_file_bytes
        self._system_bytes = memory_bytes()
        #: The memory of the indexes when the limit was last restored.
        self.index_bytes = 0
        #: What running schema changes need on top of the limit. The event loop sets it, for the next restoration.
        self.reserved_bytes = 0
        self._values_bytes = 0
        #: The id of the thread that is inside :meth:`relaxed`. Any thread may read it.
        self.relaxed_thread: int | None = None
        #: Called after the limit has been raised above the budget.
        self.on_raised: Callable[[], None] = lambda: None
        #: The deleted rows and the most memory that their marks can take, by table, and the sum of that memory.
        self._marks: dict[str, tuple[int, int]] = {}
        self._mark_bytes = 0
        self._set(normal_bytes)

    def reserve_for_deletes(self, name: str, deleted: int, stored_rows: int) -> None:
        """Make room for the marks of `deleted` more rows, anywhere among a table's `stored_rows`."""
        earlier, earlier_bytes = self._marks.get(name, (0, 0))
        deleted += earlier
        size_bytes = _MARK_BYTES * min(deleted * _VECTOR_ROWS, stored_rows)
        self._marks[name] = deleted, size_bytes
        self._mark_bytes += size_bytes - earlier_bytes
        if (target_bytes := self._compute_target_bytes()) > self._limit_bytes:
            self._raise(target_bytes)

    def reserve_for_values(self, vector_bytes: int, threads: int) -> None:
        """Make room for `threads` that work on vectors of this size. The end of :meth:`relaxed` lowers the limit."""
        is_wide = vector_bytes * _WIDE_VECTOR_DIVISOR > self.normal_bytes
        self._values_bytes = _VECTOR_COPIES * threads * vector_bytes if is_wide else 0
        if (target_bytes := self._compute_target_bytes()) > self._limit_bytes:
            self._raise(target_bytes + self._values_bytes // 4)  # the vectors of a growing table grow with each batch

    def get_budget_bytes(self) -> int | None:
        """Return the memory that blocks may take, or None if DuckDB's limit enforces that. Any thread may call this."""
        # Most copies of a vector are outside DuckDB's accounting, so the blocks make room for them.
        budget_bytes = self._compute_budget_bytes(self.normal_bytes - self._values_bytes // _VECTOR_COPIES)
        return budget_bytes if budget_bytes < self._limit_bytes else None

    @property
    def has_wide_vectors(self) -> bool:
        return self._values_bytes > 0

    @property
    def is_at_maximum(self) -> bool:
        """True if a higher limit would risk the memory of the machine's other processes. Any thread may read it."""
        return self._limit_bytes >= self._system_bytes // 2

    def release_deletes(self) -> None:
        """Record that a checkpoint has freed the marks. The end of :meth:`relaxed` lowers the limit."""
        self._marks, self._mark_bytes = {}, 0

    def _compute_budget_bytes(self, usual_bytes: int) -> int:
        needed_bytes = self.index_bytes + self._mark_bytes + self.normal_bytes // 2
        return max(usual_bytes, min(needed_bytes, self._system_bytes // 2))

    def _compute_target_bytes(self) -> int:
        wanted_bytes = self._compute_budget_bytes(self.normal_bytes) + self._values_bytes + self.reserved_bytes
        return max(self.normal_bytes, min(wanted_bytes, self._system_bytes // 2))

    def is_ample(self, needed_bytes: int, indexes: int) -> bool:
        """Return True if the normal limit is in effect, and has room for several times `needed_bytes`.

        It must also have room for the `indexes` that a COMMIT changes. A few scattered keys can load all their blocks.
        """
        return 8 * needed_bytes + 2 * self._estimate_indexes(indexes) < self.normal_bytes == self._limit_bytes

    def has_headroom(self, used_bytes: int, indexes: int) -> bool:
        """Return True if a COMMIT that changes that many `indexes` is safe within the normal limit.

        `used_bytes` is the data outside the file, in memory or spilled. A COMMIT may copy that data, load the file's
        indexes, and compete with a new query.
        """
        needed_bytes = 2 * used_bytes + self._estimate_indexes(indexes) + _QUERY_RESERVE_BYTES
        return needed_bytes < self.normal_bytes == self._limit_bytes

    def _estimate_indexes(self, count: int) -> int:
        """Return the most memory that `count` indexes can take. DuckDB doesn't report their share of the file."""
        return self._get_file_bytes() + count * _INDEX_OVERHEAD_BYTES if count else 0

    def try_raise_for(self, error: Exception) -> bool:
        """Double the limit and return True if `error` is a lack of memory. The end of :meth:`relaxed` resets it."""
        if not is_out_of_memory(error) or self._limit_bytes >= self._system_bytes:
            return False
        self._raise(min(self._limit_bytes * 2, self._system_bytes))
        log.warning("committed rows need more than memory_limit_bytes: %d MiB for now", self._limit_bytes >> 20)
        return True

    @contextmanager
    def relaxed(self) -> Iterator[None]:
        """Raise the limit for a COMMIT or CHECKPOINT, where running out of memory would leave DuckDB unusable."""
        relaxed_bytes = min(self._system_bytes // 2 + self._get_file_bytes(), self._system_bytes)
        self._raise(max(self._limit_bytes, relaxed_bytes))
        before, self.relaxed_thread = self.relaxed_thread, threading.get_ident()
        try:
            yield
        finally:
            self.relaxed_thread = before
            self._restore()

    def fit_to_indexes(self) -> None:
        """Adjust the limit to the index blocks that lookups have loaded since the last :meth:`relaxed`."""
        with self.relaxed():
            pass

    def run_repeatable[T](self, work: Callable[[], T]) -> T:
        """Run `work`, and repeat it with a raised limit if queries have left no memory even for its small result."""
        with suppress_out_of_memory():
            return work()
        with self.relaxed():
            return work()

    def _raise(self, limit_bytes: int) -> None:
        """Set a higher limit. SET itself can fail while an oversized query has reserved more than there is."""
        deadline_s = time.monotonic() + _RAISE_TIMEOUT_S
        while True:
            try:
                self._set(limit_bytes)
                return self.on_raised()
            except duckdb.Error as error:
                if not is_out_of_memory(error) or time.monotonic() > deadline_s:
                    raise
                time.sleep(_RETRY_INTERVAL_S)

    def _restore(self) -> None:
        """Restore the limit for queries, or else set one just above current use so that an oversized query fails."""
        with suppress_out_of_memory():  # such a query has left no room, so the last measurement stands
            ((self.index_bytes,),) = self._connection.execute(
                parse_cached(self._connection, _MEASURE_INDEXES)
            ).fetchall()
        target_bytes = self._compute_target_bytes()
        while target_bytes < self._limit_bytes:
            with suppress_out_of_memory():
                return self._set(target_bytes)
            target_bytes += target_bytes // 8

    def _set(self, limit_bytes: int) -> None:
        self._connection.execute(parse_cached(self._connection, f"SET memory_limit = '{limit_bytes >> 20}MiB'"))
        self._limit_bytes = limit_bytes
