"""Restore a state into a temporary DuckDB file, and prove that file."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

import duckdb

from aurora_mysql.backup.history import RestorePoint
from aurora_mysql.backup.materialise import RestoredFile, materialise
from aurora_mysql.backup.redo_diff import SCRATCH_DATABASE
from aurora_mysql.catalog.model import INTERNAL_DATABASE
from aurora_mysql.cluster.state.config import ClusterConfig
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import StorageError
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.redaction import redact
from replicas.proof import prove_file
from replicas.rebuild import verify_runs


@dataclass(frozen=True, slots=True)
class VerifiedState:
    """A state that was restored and read in full. The counts omit the server's own tables."""

    lsn: Lsn
    time_us: int
    tables: int
    rows: int


def verify_state(point: RestorePoint, directory: Path, root: RootKey | None, config: ClusterConfig) -> VerifiedState:
    """Restore `point` into a file in the empty `directory`, and read every table.

    DuckDB gets the memory and the threads that it has in an instance with `config`. Raises StorageError.
    """
    path = directory / "restored.duckdb"
    try:
        verify_runs(point.store, point.base)  # the file needs none of their indexes
        materialise(point, path, threads=config.duckdb_threads, memory_bytes=config.memory_limit_bytes, root=root)
        if not point.lsn:
            raise StorageError("the bucket has no commit")
        prove_file(path, root, point.lsn, 0)
        restored = RestoredFile(path, root, memory_bytes=config.memory_limit_bytes)
        try:
            rows = {key: restored.count_rows(table) for key, table in restored.catalog().tables.items()}
        finally:
            restored.close()
    except duckdb.Error as error:
        raise StorageError(f"the restored file can't be read: {error if root is None else redact(error)}") from error
    counts = [count for (database, _), count in rows.items() if database not in (INTERNAL_DATABASE, SCRATCH_DATABASE)]
    return VerifiedState(point.lsn, point.time_us, len(counts), sum(counts))
