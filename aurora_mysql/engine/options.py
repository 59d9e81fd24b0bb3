"""Settings of an engine, with their defaults."""

from __future__ import annotations

import os
from dataclasses import dataclass

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.util.formats import READABLE_FORMATS, FixedFormats, Formats
from aurora_mysql.util.system_memory import memory_bytes

#: By default, uncommitted rows may take this part of the memory. The others go to disk.
_DEFAULT_UNCOMMITTED_BYTES = memory_bytes() // 64
_ALL_FORMATS = FixedFormats(READABLE_FORMATS)
#: This lets all recorded cases run without columnar copies (CONTRIBUTING.md).
_KEEPS_COPIES = not os.environ.get("AURORA_MYSQL_TEST_WITHOUT_COPIES")
#: The DuckDB file keeps at least 1/N of the disk cache, and this many bytes.
_BLOCK_CACHE_DIVISOR, _MIN_BLOCK_CACHE_BYTES = 16, 32 << 20
#: Blocks are evicted in the background, so 1/N of the disk cache stays free for the row store's next writes.
_GROWTH_DIVISOR = 64


@dataclass(frozen=True, slots=True)
class EngineOptions:
    """Engine settings.

    Attributes:
        duckdb_threads: number of DuckDB's own worker threads.
        memory_limit_bytes: DuckDB's memory limit. Beyond it queries spill, then fail with 1041.
        core_threads: number of threads for native statements; 0 derives it from the number of CPUs.
        query_threads: maximum number of concurrent short DuckDB calls.
        long_queries: a statement known to be slow waits while this many long calls run.
        row_store_bytes: memory for the row store's page cache and memtables (`innodb_buffer_pool_size`).
        plan_cache_bytes: size of the caches of plans and statement texts.
        uncommitted_rows_bytes: memory for the rows of all open transactions; 0 derives it from the machine's memory.
        cache_file_bytes: size limit of the row store's file; 0 keeps the file in memory.
        disk_cache_bytes: size limit of the DuckDB file's blocks and the row store's file together; 0 for none.
        dirty_rows_limit: unapplied rows above which commits wait. They are throttled from half of this.
        apply_interval_s: how long a commit waits for the applier if no query needs it. A few times longer under
            heavy writes without DuckDB reads, and up to 60 times as long under a light load.
        apply_soon_rows: unapplied rows that start a batch early. Large batches are cheaper, but reads must overlay
            every unapplied row.
        apply_unasked_rows: replaces `apply_soon_rows` while no query reads DuckDB.
        apply_batch_rows: maximum rows per DuckDB transaction. A larger commit is not split.
        checkpoint_rows: applied rows that force a checkpoint; as few as a tenth of this while the tables are small.
        checkpoint_after_s: time after a change at which a checkpoint is due.
        lock_wait_timeout_s: default of innodb_lock_wait_timeout.
        metadata_wait_timeout_s: default of lock_wait_timeout.
        commit_timeout_s: how long a commit waits for the write quorum before the client gets an error.
        keeps_columnar_copies: without it, a table gets a columnar copy only on request.
        root_key: the key for DuckDB's files in an encrypted cluster.
        formats: tells which new formats may be written.
    """

    duckdb_threads: int = 2
    memory_limit_bytes: int = 1 << 30
    core_threads: int = 0
    query_threads: int = 4
    long_queries: int = 2
    row_store_bytes: int = 128 << 20
    cache_file_bytes: int = 1 << 40
    disk_cache_bytes: int = 0
    plan_cache_bytes: int = 64 << 20
    uncommitted_rows_bytes: int = 0
    dirty_rows_limit: int = 400_000
    apply_interval_s: float = 1.0
    apply_soon_rows: int = 2_000
    apply_unasked_rows: int = 50_000
    apply_batch_rows: int = 50_000
    checkpoint_rows: int = 500_000
    checkpoint_after_s: float = 300.0
    lock_wait_timeout_s: float = 50.0
    metadata_wait_timeout_s: float = 31_536_000.0
    commit_timeout_s: float = 10.0
    keeps_columnar_copies: bool = _KEEPS_COPIES
    root_key: RootKey | None = None
    formats: Formats = _ALL_FORMATS

    @property
    def uncommitted_limit_bytes(self) -> int:
        return self.uncommitted_rows_bytes or _DEFAULT_UNCOMMITTED_BYTES

    def list_memory_shares(self) -> dict[str, int]:
        """Return the memory limits by the names of their settings."""
        return {
            "row_store_bytes": self.row_store_bytes,
            "memory_limit_bytes": self.memory_limit_bytes,
            "uncommitted_rows_bytes": self.uncommitted_limit_bytes,
            "plan_cache_bytes": self.plan_cache_bytes,
        }

    @property
    def row_file_bytes(self) -> int:
        """The size limit of the row store's file. It comes first in the disk cache, since lookups depend on it."""
        if not self.disk_cache_bytes:
            return self.cache_file_bytes
        return min(self.cache_file_bytes, self.disk_cache_bytes - self._min_block_cache_bytes)

    @property
    def _min_block_cache_bytes(self) -> int:
        least_bytes = min(_MIN_BLOCK_CACHE_BYTES, self.disk_cache_bytes // 2)
        return max(self.disk_cache_bytes // _BLOCK_CACHE_DIVISOR, least_bytes)

    def size_block_cache(self, row_file_bytes: int) -> int:
        """Return the disk space for the DuckDB file's blocks beside a row store of this size, or 0 for no limit."""
        growth_bytes = min(row_file_bytes, self.disk_cache_bytes // _GROWTH_DIVISOR)
        return max(self.disk_cache_bytes - row_file_bytes - growth_bytes, self._min_block_cache_bytes)
