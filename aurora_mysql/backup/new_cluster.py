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
from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore, reencode
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.storage.volume.volume import create_volume
from aurora_mysql.util.private_files import make_private

#: A state of up to this size is copied from a bucket at once, so that the new cluster never depends on it.
MAX_COPIED_BYTES = 64 << 20


@dataclasses.dataclass(frozen=True, slots=True)
class CreatedCluster:
    """The created cluster. `shared` is True only if all chunks are shared with the source and none was copied.

    `origin_snapshot` names the source's snapshot from which it has yet to copy its chunks, if there is one.
    """

    cluster_id: str
    lsn: int
    time_us: int
    chunks: int
    shared: bool
    origin_snapshot: str = ""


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
    origin: CheckpointStore | None = None,
) -> CreatedCluster:
    """Create `target`/volume from the checkpoint `base` and the archived `redo_chunks` (None for those of `base`).

    `end` returns the final LSN and time once `redo_chunks` is exhausted. With `share`, chunks are shared where the blob
    stores allow it, which takes no space; otherwise they are copied and verified. `progress` is called per chunk.

    If `origin`, the store of `source`, is a bucket, the new cluster reads a large state there until it has a copy.

    `root` is the new cluster's root key, or None if it has none or the key need not be known. With `reencrypt`, all
    chunks are encrypted with it. Otherwise it is the source's key, and chunks are transferred unchanged.

    Raises:
        StorageError: if a chunk is lost or `target` can't be written.
    """
    cluster_id = str(uuid.uuid4())
    store = CheckpointStore(target / "volume", cluster_id, root=root)
    shared, pinned = share and not reencrypt, base
    if origin is not None and not (shared and origin.location.is_bucket and base.size_bytes > MAX_COPIED_BYTES):
        origin = None
    if redo_chunks is not None:
        base = dataclasses.replace(base, redo=(), redo_bytes=0)
    names = list(dict.fromkeys(base.all_chunks))
    if reencrypt:
        base = reencode(base, source, store.chunks, progress)
    elif origin is None:
        remaining = iter(names)
        for name in remaining if share else ():
            shared = store.chunks.share_from(source, name)
            progress(1)
            if not shared:
                break
        for _ in store.chunks.copy_all(source, remaining):
            progress(1)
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
    snapshot_name = "" if origin is None else f"origin-of-{cluster_id}"
    if origin is not None:
        try:
            store.origin.begin(origin.location.backend, snapshot_name)
        except OSError as error:
            raise StorageError(f"{target} can't be written: {error}") from error
        origin.keep_as_snapshot(pinned, snapshot_name)
    return CreatedCluster(cluster_id, lsn, time_us, len(names), shared, snapshot_name)
