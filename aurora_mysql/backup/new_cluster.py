"""Creates a cluster from another one's state: its chunks, one checkpoint, and an empty volume that continues it.

The caller writes cluster.json last, so an interrupted run leaves a directory that is not mistaken for a cluster.
"""

from __future__ import annotations

import dataclasses
import logging
import shutil
import time
import uuid
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import AuroraError, ConfigError, StorageError
from aurora_mysql.storage.checkpoints.manifests import SNAPSHOTS, manifest_name
from aurora_mysql.storage.checkpoints.origin import SNAPSHOT_PREFIX
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.chunk_set import ChunkSet
from aurora_mysql.storage.chunks.reencoding import reencode
from aurora_mysql.storage.chunks.store import ChunkStore
from aurora_mysql.storage.quorum.layout import default_layout
from aurora_mysql.storage.volume.volume import create_volume
from aurora_mysql.util.lsn import Lsn
from aurora_mysql.util.private_files import list_content, make_private

log = logging.getLogger(__name__)

#: A state of up to this size is copied at once, unless all its replicas can be shared.
MAX_COPIED_BYTES = 64 << 20

_Progress = Callable[[int], None]


@dataclasses.dataclass(frozen=True, slots=True)
class CreatedCluster:
    """The created cluster. `shared` is True only if all chunks are shared with the source and none was copied.

    `origin_snapshot` names the source's snapshot from which it has yet to copy its chunks, if there is one.
    """

    cluster_id: str
    lsn: Lsn
    time_us: int
    chunks: int
    shared: bool
    origin_snapshot: str = ""


def prepare_directory(target: Path) -> None:
    """Create the private directory `target`. Raises ConfigError if it is not empty or not writable."""
    try:
        target.mkdir(parents=True, exist_ok=True)
        if list_content(target):
            raise ConfigError(f"{target} is not empty: give a new directory")
        make_private(target)
    except OSError as error:
        raise ConfigError(f"{target}: {error.strerror}") from None


@contextmanager
def filling_directory(target: Path) -> Iterator[None]:
    """Call :func:`prepare_directory`, and empty `target` again if the block fails, so that a retry can use it."""
    prepare_directory(target)
    try:
        yield
    except (AuroraError, OSError):
        shutil.rmtree(target / "volume", ignore_errors=True)  # the block's own error says more than this one would
        raise


def create_from_checkpoint(
    target: Path,
    source: ChunkStore,
    base: Checkpoint,
    redo_chunks: Iterable[bytes] | None,
    end: Callable[[], tuple[Lsn, int]],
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

    A large state with fewer than three replicas to share is copied later, by the new cluster's writer. It is read until
    then from links to one replica, or from `origin`, the store of `source`, if that is a bucket.

    `root` is the new cluster's root key, or None if it has none or the key need not be known. With `reencrypt`, all
    chunks are encrypted with it. Otherwise it is the source's key, and chunks are transferred unchanged.

    Raises:
        StorageError: if a chunk is lost or `target` can't be written.
    """
    cluster_id = str(uuid.uuid4())
    store = CheckpointStore(target / "volume", cluster_id, root=root)
    source_state, is_large = base, base.data_bytes > MAX_COPIED_BYTES
    if redo_chunks is not None:
        base = dataclasses.replace(base, redo=(), redo_bytes=0)
    copied, shared = base, share and not reencrypt
    bucket = origin if origin is not None and origin.location.is_bucket and shared and is_large else None
    if reencrypt:
        base = reencode(base, source, store.chunks, progress)
    elif bucket is None:
        missing = _share_chunks(store, source, base.iter_chunks(), progress, may_defer=is_large) if share else None
        _copy_chunks(store, source, base.iter_chunks() if missing is None else missing, progress)
        shared = share and not missing
    if redo_chunks is not None:
        stored: list[str] = []
        redo_bytes = 0
        for chunk in redo_chunks:
            stored.append(store.chunks.put(chunk))
            redo_bytes += len(chunk)
            progress(0)  # the caller's total has only the checkpoint's chunks
        root_id = store.chunks.codec.root_id
        base = dataclasses.replace(base, redo=tuple(stored), redo_bytes=redo_bytes, root=root_id)
    lsn, time_us = end()
    state = dataclasses.replace(base, lsn=lsn, time_us=time_us, created_us=time.time_ns() // 1000, name="")
    store.adopt(state)
    create_volume(target, default_layout(target), cluster_id, first_lsn=lsn + 1)
    snapshot_name = f"{SNAPSHOT_PREFIX}{cluster_id}"
    if bucket is None:
        snapshot_name = ""
    elif not _try_use_bucket(store, bucket, source_state, snapshot_name):
        _copy_chunks(store, source, copied.iter_chunks(), progress)
        snapshot_name, shared = "", False
    return CreatedCluster(cluster_id, lsn, time_us, copied.estimate_chunks(), shared, snapshot_name)


def _share_chunks(
    store: CheckpointStore, source: ChunkStore, names: Iterable[str], progress: _Progress, *, may_defer: bool
) -> ChunkSet:
    """Link the chunks into the zones or, with `may_defer`, into the origin. Return those that must be copied."""
    missing = ChunkSet()
    for name in names:
        if store.chunks.share_from(source, name) or (may_defer and source.share_with(store.origin.links, name)):
            progress(1)
        else:
            missing.add(name)
    store.chunks.sync_shared()
    ChunkStore([store.origin.links]).sync_shared()
    return missing


def _copy_chunks(store: CheckpointStore, source: ChunkStore, names: Iterable[str], progress: _Progress) -> None:
    for _ in store.chunks.copy_all(source, names):
        progress(1)


def _try_use_bucket(store: CheckpointStore, bucket: CheckpointStore, state: Checkpoint, snapshot_name: str) -> bool:
    """Make `bucket` the origin of `store`. Return False if it can't retain `state`, as with read-only credentials."""
    try:
        bucket.keep_as_snapshot(state, snapshot_name)
        store.origin.use_bucket(bucket.location.backend, snapshot_name)
    except (StorageError, OSError) as error:
        log.warning("the data is copied now, because the bucket can't keep a snapshot of it: %s", error)
        bucket.manifests.drop(SNAPSHOTS, lambda key: manifest_name(key) == snapshot_name)
        return False
    return True
