"""Derive the default memory settings of a cluster from the machine's memory."""

from __future__ import annotations

_MIN_ROW_STORE_BYTES, _MAX_ROW_STORE_BYTES = 64 << 20, 4 << 30
_MIN_DUCKDB_BYTES, _MAX_DUCKDB_BYTES = 128 << 20, 1 << 30
_MIN_PLAN_CACHE_BYTES, _MAX_PLAN_CACHE_BYTES = 64 << 20, 1 << 30


def row_store_share_bytes(memory_bytes: int, instances: int) -> int:
    """Return the default `innodb_buffer_pool_size` per instance. Together, a machine's instances get a quarter of its
    memory, because DuckDB and the page cache need the rest.
    """
    return min(max(memory_bytes // 4 // instances, _MIN_ROW_STORE_BYTES), _MAX_ROW_STORE_BYTES)


def plan_cache_share_bytes(memory_bytes: int, instances: int) -> int:
    """Return the default `plan_cache_bytes`. Together, a machine's instances get an eighth of its memory."""
    return min(max(memory_bytes // 8 // instances, _MIN_PLAN_CACHE_BYTES), _MAX_PLAN_CACHE_BYTES)


def duckdb_share_bytes(memory_bytes: int, instances: int) -> int:
    """Return DuckDB's default limit per instance: 1 GiB, or less so that all instances use at most half the memory."""
    return min(max(memory_bytes // 2 // instances, _MIN_DUCKDB_BYTES), _MAX_DUCKDB_BYTES)
