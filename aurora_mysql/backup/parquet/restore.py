"""Restore the source of an export into temporary files, which are encrypted if the source is."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from aurora_mysql.backup.export import open_export
from aurora_mysql.backup.history import BackupHistory, RestorePoint
from aurora_mysql.backup.materialise import RestoredFile, materialise
from aurora_mysql.backup.parquet.job import Source
from aurora_mysql.backup.restored_runs import RestoredRuns
from aurora_mysql.backup.times import Position
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.codec import codec_for

#: Running clusters may share the disk, so the restored file must leave this much of it free.
_SPARE_DISK_BYTES = 256 << 20
#: An export runs beside the instances, and takes no more than this even if they may.
_REPLAY_MEMORY_BYTES = 256 << 20
_READ_MEMORY_BYTES = 128 << 20


@contextmanager
def restore_source(
    source: Source, directory: Path, root: RootKey | None, memory_bytes: int
) -> Iterator[tuple[RestoredFile | RestoredRuns, int]]:
    """Yield the tables, whose files are in the empty `directory`, and the time of their last commit.

    Raises:
        StorageError: the source can't be read.
        ConfigError: the disk is too full.
    """
    path, replay_bytes = directory / "restored.duckdb", min(memory_bytes, _REPLAY_MEMORY_BYTES)
    with _open_point(source, directory, root) as point:
        needed_bytes = point.base.size_bytes + point.base.redo_bytes + _SPARE_DISK_BYTES
        if shutil.disk_usage(directory).free < needed_bytes:
            raise ConfigError(f"{directory.parent} needs {needed_bytes >> 20} MiB free for a temporary copy")
        if point.base.has_only_runs:  # they are read in place, so they stay pinned
            with closing(RestoredRuns(point, directory, threads=1, memory_bytes=replay_bytes)) as runs:
                yield runs, point.time_us
            return
        materialise(point, path, threads=1, memory_bytes=replay_bytes, root=root)
    with closing(RestoredFile(path, root, memory_bytes=min(memory_bytes, _READ_MEMORY_BYTES))) as file:
        yield file, point.time_us


@contextmanager
def _open_point(source: Source, work_dir: Path, root: RootKey | None) -> Iterator[RestorePoint]:
    directory = Path(source.directory)
    if not source.cluster_id:
        snapshot, chunks = open_export(directory)
        store = CheckpointStore(work_dir / "volume", snapshot.cluster_id, root=root)
        store.chunks = chunks.with_codec(codec_for(root))
        yield _to_point(store, snapshot)
    elif source.snapshot:
        store = CheckpointStore(directory / "volume", source.cluster_id, backend=source.medium, root=root)
        with store.pin(lambda _: store.snapshot(source.snapshot)) as snapshot:
            yield _to_point(store, snapshot)
    else:
        history = BackupHistory(directory, source.cluster_id, source.vdl, source.medium, root)
        position = None if source.until_lsn is None else Position(source.until_lsn)
        with history.at(history.keep_retained(position)) as point:
            yield point


def _to_point(store: CheckpointStore, snapshot: Checkpoint) -> RestorePoint:
    return RestorePoint(store, lambda *_: (), snapshot, snapshot.lsn, None)
