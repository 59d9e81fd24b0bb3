"""Move a running cluster's checkpoints, snapshots and archived redo from its zones to a bucket.

The chunks are copied while checkpoints continue. The rest is copied under the exclusive GC lock, and a marker in the
zones (location.py) then commits the move. An interrupted move changes nothing, and continues when it is repeated.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import suppress

from aurora_mysql.errors import ConfigError, StorageError
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS, Manifests
from aurora_mysql.storage.checkpoints.references import read_every_snapshot
from aurora_mysql.storage.checkpoints.shortening import ShorteningRecord
from aurora_mysql.storage.checkpoints.store import CHUNKS_ONLY_LSN, Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.blob_store import ARCHIVE_PREFIX, BACKUP_PREFIXES
from aurora_mysql.storage.chunks.chunk_set import ChunkSet
from aurora_mysql.storage.chunks.store import ChunkStore

#: Exists in the bucket while a move to it is unfinished.
_UNFINISHED_KEY = "move-in-progress"
_PIN_POLL_S = 1.0


class Relocation:
    """One move of `store` to `backend`, whose path the cluster has claimed. `progress` is called for each object."""

    def __init__(self, store: CheckpointStore, backend: ChunkBackend, progress: Callable[[int], None]) -> None:
        self._store, self._backend, self._progress = store, backend, progress
        self._bucket = backend.open_bucket()
        self._chunks, self._copied = ChunkStore([self._bucket]), ChunkSet()

    def check_destination(self) -> None:
        """Raise ConfigError if the cluster already uses another bucket."""
        location = self._store.location
        location.refresh()
        if location.is_bucket and location.backend != self._backend:
            raise ConfigError(f"the backups are already in {location.backend.url}, and can't move to another bucket")

    def run(self) -> None:
        """Move everything, and delete it in the zones. This waits for running restores, clones and backtracks.

        Raises:
            ConfigError: the path has other backups, or the cluster uses another bucket.
            StorageError: a chunk is lost, or the bucket or a zone fails.
        """
        self.check_destination()
        location = self._store.location
        try:
            if not location.is_bucket:
                self._begin()
                while not self._try_move():
                    time.sleep(_PIN_POLL_S)
            self._bucket.remove(_UNFINISHED_KEY)
            for zone in location.zones:
                for key in [key for prefix in BACKUP_PREFIXES for key in zone.list_names(prefix)]:
                    zone.remove(key)
        except OSError as error:
            raise StorageError(f"the move was interrupted, so repeat the command: {error}") from error

    def _begin(self) -> None:
        # A promoted region keeps the cluster's id but reuses LSNs, so its history must not join the old one.
        is_used = any(any(self._bucket.list_names(prefix)) for prefix in BACKUP_PREFIXES)
        if is_used and not self._bucket.has(_UNFINISHED_KEY):
            raise ConfigError(f"{self._backend.url} has earlier backups of this cluster: choose an empty path")
        self._bucket.write(_UNFINISHED_KEY, b"")

    def _try_move(self) -> bool:
        """Copy everything and switch. Return False if another process still reads a pinned checkpoint."""
        store = self._store
        for state in (*store.all(), *store.snapshots()):
            self._copy_if_retained(state)
        with store.lock("alone"):
            pins = store.list_pins()
        for pin in pins:
            with suppress(StorageError):  # the pin may have ended; if not, the copy under the lock reports the error
                self._copy_chunks(pin)
        self._copy_redo(allow_missing=True)
        with store.lock("publishing"), store.lock("alone") as check:
            if store.location.is_bucket:  # a concurrent command has finished first
                raise ConfigError(f"the backups have meanwhile moved to {store.location.backend.url}")
            pins = store.list_pins()
            if any(pin.lsn != CHUNKS_ONLY_LSN for pin in pins):
                return False
            self._copied.keep_common(self._chunks.list_stored())
            for pin in pins:  # an instance whose cache lacks these chunks looks for them in the new location
                self._copy_chunks(pin)
            source, target = Manifests(store.location), Manifests([self._bucket])
            read_every_snapshot(source, store.record)  # the zones' copy of an unreadable one would be deleted
            self._copy_redo(allow_missing=False)
            for kind, cluster_id in ((CHECKPOINTS, store.cluster_id), (SNAPSHOTS, None)):
                target.drop(kind, lambda _: True)  # those of an interrupted move may be outdated
                for name, state in source.read_all(kind, cluster_id, require_quorum=True).items():
                    self._copy_chunks(state)
                    target.write(kind, name, state)
            if (last := store.shortening.read()) is not None:
                ShorteningRecord([self._bucket]).record(last.cause, last.begin_us, last.window_s)
            check()
            store.location.switch_to(self._backend)
        return True

    def _copy_if_retained(self, state: Checkpoint) -> None:
        def choose(checkpoints: Sequence[Checkpoint]) -> Checkpoint:
            is_retained = state in checkpoints or state in self._store.snapshots()
            return state if is_retained else Checkpoint(state.lsn, 0, 1, state.cluster_id, ())

        with self._store.pin(choose) as pinned:
            self._copy_chunks(pinned)

    def _copy_chunks(self, state: Checkpoint) -> None:
        names = (name for name in state.iter_chunks() if name not in self._copied)
        for name in self._chunks.copy_all(self._store.chunks, names):
            self._copied.add(name)
            self._progress(1)
        pinned = ChunkSet(name for name in state.iter_pinned_runs() if name not in self._copied)
        for name in pinned if self._chunks.copy_runs(self._store.chunks, pinned) else ():
            self._copied.add(name)

    def _copy_redo(self, *, allow_missing: bool) -> None:
        archive, present = self._store.archive, set(self._bucket.list_names(ARCHIVE_PREFIX))
        for span in [span for span in archive.list_ranges(require_all=True) if span.key not in present]:
            try:
                self._bucket.write(span.key, archive.get_packed(span))
            except StorageError:
                if not allow_missing:  # without the lock, the object may have expired
                    raise
            self._progress(1)
