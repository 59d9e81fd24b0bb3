"""Derive an engine's options from the cluster's settings."""

from __future__ import annotations

from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.engine.options import EngineOptions
from aurora_mysql.util.formats import Formats

#: The usual memory of a row that DuckDB has yet to apply, and the part of `memory_bytes` that such rows may take.
_UNAPPLIED_ROW_BYTES, _UNAPPLIED_DIVISOR = 512, 4


def build_engine_options(config: ClusterConfig, root: RootKey | None, formats: Formats) -> EngineOptions:
    unapplied_rows = EngineOptions().dirty_rows_limit
    if config.memory_bytes:
        unapplied_rows = min(unapplied_rows, config.memory_bytes // _UNAPPLIED_DIVISOR // _UNAPPLIED_ROW_BYTES)
    return EngineOptions(
        **config.select_for(EngineOptions), dirty_rows_limit=unapplied_rows, root_key=root, formats=formats
    )
