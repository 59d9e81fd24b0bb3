"""Restore a state into a temporary directory, and read all its tables."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

import duckdb

from aurora_mysql.backup.history import RestorePoint
from aurora_mysql.backup.materialise import RestoredFile, materialise
from aurora_mysql.backup.redo_diff import SCRATCH_DATABASE
from aurora_mysql.backup.restored_runs import RestoredRuns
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
    """Restore `point` into the empty `directory`, and read every table.

    DuckDB gets the memory and the threads that it has in an instance with `config`. Raises StorageError.
    """
    try:
        with _restore_and_prove(point, directory, root, config) as restored:
            rows = {key: restored.count_rows(table) for key, table in restored.catalog().tables.items()}
    except duckdb.Error as error:
        raise StorageError(f"the restored file can't be read: {error if root is None else redact(error)}") from error
    counts = [count for (database, _), count in rows.items() if database not in (INTERNAL_DATABASE, SCRATCH_DATABASE)]
    return VerifiedState(point.lsn, point.time_us, len(counts), sum(counts))


@contextmanager
def _restore_and_prove(
    point: RestorePoint, directory: Path, root: RootKey | None, config: ClusterConfig
) -> Iterator[RestoredFile | RestoredRuns]:
    threads, memory_bytes, path = config.duckdb_threads, config.memory_limit_bytes, directory / "restored.duckdb"
    if point.base.has_only_runs:
        verify_runs(point.store, point.base)  # the proof skips the blocks that only searches need
        with closing(RestoredRuns(point, directory, threads=threads, memory_bytes=memory_bytes)) as runs:
            runs.prove()
            yield runs
    else:
        materialise(point, path, threads=threads, memory_bytes=memory_bytes, root=root)
        if not point.lsn:  # it advances with the replay
            raise StorageError("the bucket has no commit")
        prove_file(path, root, point.lsn, 0)
        with closing(RestoredFile(path, root, memory_bytes=memory_bytes)) as file:
            yield file
