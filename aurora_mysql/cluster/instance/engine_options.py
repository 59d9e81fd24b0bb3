"""Derive an engine's options from the cluster's settings."""

from __future__ import annotations

from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.options import EngineOptions

#: The usual memory of a row that DuckDB has yet to apply, and the part of `memory_bytes` that such rows may take.
_UNAPPLIED_ROW_BYTES, _UNAPPLIED_DIVISOR = 512, 4


def build_engine_options(config: ClusterConfig, root: RootKey | None) -> EngineOptions:
    unapplied_rows = EngineOptions().dirty_rows_limit
    if config.memory_bytes:
        unapplied_rows = min(unapplied_rows, config.memory_bytes // _UNAPPLIED_DIVISOR // _UNAPPLIED_ROW_BYTES)
    return EngineOptions(
        duckdb_threads=config.duckdb_threads,
        memory_limit_bytes=config.memory_limit_bytes,
        row_store_bytes=config.row_store_bytes,
        cache_file_bytes=config.cache_file_bytes,
        disk_cache_bytes=config.disk_cache_bytes,
        plan_cache_bytes=config.plan_cache_bytes,
        uncommitted_rows_bytes=config.uncommitted_rows_bytes,
        dirty_rows_limit=unapplied_rows,
        core_threads=config.core_threads,
        query_threads=config.query_threads,
        long_queries=config.long_queries,
        commit_timeout_s=config.commit_timeout_s,
        root_key=root,
    )
