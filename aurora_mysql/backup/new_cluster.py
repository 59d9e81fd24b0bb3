"""Creates a cluster from another one's state: its chunks, one checkpoint, and an empty volume that continues it.

The caller writes cluster.json last, so an interrupted run leaves a directory that is not mistaken for a cluster.
"""

from __future__ import annotations

import dataclasses
import time
import uuid
from collections.abc import Callable, Iterable
from pathlib import Path

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import ConfigError
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore, reencode
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.storage.volume.volume import create_volume
from aurora_mysql.util.private_files import make_private


@dataclasses.dataclass(frozen=True, slots=True)
class CreatedCluster:
    """The created cluster. `shared` is True only if all chunks are shared with the source and none was copied."""

    cluster_id: str
    lsn: int
    time_us: int
    chunks: int
    shared: bool


def prepare_directory(target: Path) -> None:
    """Create the private directory `target`. Raises ConfigError if it is not empty or not writable."""
    try:
        target.mkdir(parents=True, exist_ok=True)
        if any(target.iterdir()):
            raise ConfigError(f"{target} is not empty: give a new directory")
        make_private(target)
    except OSError as error:
        raise ConfigError(f"{target}: {error.strerror}") from None


def create_from_checkpoint(
    target: Path,
    source: ChunkStore,
    base: Checkpoint,
    redo_chunks: Iterable[bytes] | None,
    end: Callable[[], tuple[int, int]],
    *,
    share: bool,
    progress: Callable[[int], None],
    root: RootKey | None = None,
    reencrypt: bool = False,
) -> CreatedCluster:
    """Create `target`/volume from the checkpoint `base` and the archived `redo_chunks` (None for those of `base`).

    `end` returns the final LSN and time once `redo_chunks` is exhausted. With `share`, chunks are shared where the blob
    stores allow it, which takes no space; otherwise they are copied and verified. `progress` is called per chunk.

    `root` is the new cluster's root key, or None if it has none or the key need not be known. With `reencrypt`, all
    chunks are encrypted with it. Otherwise it is the source's key, and chunks are transferred unchanged.

    Raises:
        StorageError: if a chunk is lost or `target` can't be written.
    """
    cluster_id = str(uuid.uuid4())
    store = CheckpointStore(target / "volume", cluster_id, root=root)
    shared = share and not reencrypt
    if redo_chunks is not None:
        base = dataclasses.replace(base, redo=(), redo_bytes=0)
    names = list(dict.fromkeys(base.all_chunks))
    if reencrypt:
        base = reencode(base, source, store.chunks, progress)
    elif share:
        for name in names:
            shared = store.chunks.share_from(source, name) and shared
            progress(1)
    else:
        for _ in store.chunks.copy_all(source, names):
            progress(1)
    if share:
        store.chunks.sync_shared()
    if redo_chunks is not None:
        stored: list[str] = []
        redo_bytes = 0
        for chunk in redo_chunks:
            stored.append(store.chunks.put(chunk))
            redo_bytes += len(chunk)
            progress(1)
        root_id = store.chunks.codec.root_id
        base = dataclasses.replace(base, redo=tuple(stored), redo_bytes=redo_bytes, root=root_id)
    lsn, time_us = end()
    state = dataclasses.replace(base, lsn=lsn, time_us=time_us, created_us=time.time_ns() // 1000, name="")
    store.adopt(state)
    create_volume(target, default_layout(target), cluster_id, first_lsn=lsn + 1)
    return CreatedCluster(cluster_id, lsn, time_us, len(names), shared)
