"""Checkpoints of arbitrary bytes, for tests of the store."""

from __future__ import annotations

import time
from contextlib import ExitStack
from pathlib import Path

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.repair import StoreRepair
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.database_file import open_database
from aurora_mysql.storage.chunks.store import CHUNK_BYTES, ChunkScrubStats


def publish_file(store: CheckpointStore, path: Path, lsn: int, *, time_us: int = 0, proved: bool = True) -> Checkpoint:
    """Publish the content of `path` without verifying it. Unless it is `proved`, it counts as checked."""
    with ExitStack() as stack:
        with store.lock("beside_others"):
            data = read_file(path, store.root)
            names = tuple(store.chunks.put_all(data[at : at + CHUNK_BYTES] for at in range(0, len(data), CHUNK_BYTES)))
            stack.enter_context(store.pin_chunks(names))
        flags = {"root": store.chunks.codec.root_id, "proved": proved, "checked": not proved}
        checkpoint = Checkpoint(lsn, len(data), time.time_ns() // 1000, store.cluster_id, names, time_us, **flags)
        store.publish(checkpoint)
    return checkpoint


def read_file(path: Path, root) -> bytes:
    if root is None:
        return path.read_bytes()
    file = open_database(path, root)
    try:
        return file.read(file.size(), 0)
    finally:
        file.close()


def restore_newest(store: CheckpointStore, target: Path) -> Checkpoint | None:
    """Write the file of the newest intact checkpoint to `target`, and return that checkpoint."""
    for checkpoint in store.all():
        try:
            store.write_file(checkpoint, target)
        except StorageError as error:
            if isinstance(error.__cause__, OSError):
                raise
        else:
            return checkpoint
    return None


def scrub(store: CheckpointStore) -> list[str]:
    """Run a round of the scrubber, and return the lost chunks."""
    repair, stats = StoreRepair(store), ChunkScrubStats()
    after = repair.scrub_batch("", 64, stats)
    while after:
        after = repair.scrub_batch(after, 64, stats)
    return stats.lost
