"""Restore the source of an export into a temporary DuckDB file, which is encrypted if the source is."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from aurora_mysql.backup.export import open_export
from aurora_mysql.backup.history import BackupHistory, RestorePoint
from aurora_mysql.backup.materialise import materialise
from aurora_mysql.backup.parquet.job import Source
from aurora_mysql.backup.times import Position
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.codec import codec_for

#: Running clusters may share the disk, so the restored file must leave this much of it free.
_SPARE_DISK_BYTES = 256 << 20


def restore_source(source: Source, path: Path, root: RootKey | None, memory_bytes: int) -> int:
    """Write the file `path`, and return the time of its last commit.

    Raises:
        StorageError: the source can't be read.
        ConfigError: the disk is too full.
    """
    with _open_point(source, path.parent, root) as point:
        needed_bytes = point.base.data_bytes + point.base.redo_bytes + _SPARE_DISK_BYTES
        if shutil.disk_usage(path.parent).free < needed_bytes:
            raise ConfigError(f"{path.parent.parent} needs {needed_bytes >> 20} MiB free for a temporary copy")
        materialise(point, path, threads=1, memory_bytes=memory_bytes, root=root)
        return point.time_us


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
