"""Copy the chunks of a restored cluster or a clone from its origin to its zones, while the cluster already serves."""

from __future__ import annotations

import itertools
import logging
import threading

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.directories import References
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.storage.chunks.chunk_set import get_owner
from aurora_mysql.storage.chunks.store import to_object_key
from aurora_mysql.util.threads import start_thread

log = logging.getLogger(__name__)

#: The chunks that are copied under one GC lock, which garbage collection waits for.
_BATCH_CHUNKS = 32
#: The pause after a failure doubles up to the second time, because each attempt reads a large database's index chunks.
_RETRY_S, _MAX_RETRY_S = 10.0, 3600.0


class OriginCopier:
    """The copy during one writer's term. It does nothing unless the store has an origin."""

    def __init__(self, store: CheckpointStore) -> None:
        self._store, self._stopped = store, threading.Event()

    def start(self) -> None:
        start_thread(self._run, "origin-copy")

    def stop(self) -> None:
        """Stop after the current batch, without waiting for it."""
        self._stopped.set()

    def _run(self) -> None:
        pause_s = _RETRY_S
        while not self._stopped.is_set():
            try:
                self.copy()
                return
            except (OSError, StorageError) as error:
                if pause_s == _RETRY_S:
                    log.warning("the source's data is not copied yet, and the writer keeps trying: %s", error)
                self._stopped.wait(pause_s)
                pause_s = min(2 * pause_s, _MAX_RETRY_S)

    def copy(self) -> None:
        """Copy every referenced chunk that the store lacks, then end the origin. Raises OSError or StorageError."""
        store = self._store
        if (origin := store.origin.find_store()) is None:
            return
        self._check_room()
        # Later manifests and pins refer only to these chunks and to new ones.
        required = References(self._read_states, store.chunks)
        for directory in References(self._read_states, store.chunks, is_complete=True):
            missing = directory.list_missing(store.chunks.list_stored(directory.path))
            for batch in itertools.batched(missing, _BATCH_CHUNKS, strict=False):
                if self._stopped.is_set():
                    return
                # A pin may name parts that its instance has yet to upload, and a state may have expired meanwhile.
                absent = [name for name in batch if not origin.has(to_object_key(name))]
                owners = required.select(directory.prefix, is_current=True).list_owners() if absent else set()
                with store.lock("beside_others"):
                    names = [name for name in batch if name not in absent or get_owner(name) in owners]
                    list(store.chunks.copy_all(store.chunks, names))
        store.origin.end()
        log.info("all chunks are copied from the source")

    def _read_states(self) -> list[Checkpoint]:
        with self._store.lock("alone"):
            return self._store.read_retained().states

    def _check_room(self) -> None:
        """Raise StorageError instead of filling the disk with a database that is larger. It can stay in its origin."""
        store = self._store
        states = [one for one in self._read_states() if one.has_only_runs]
        if not states or store.location.is_bucket:
            return
        chunk_bytes, missing = max(one.data_bytes / one.estimate_chunks() for one in states), 0
        for directory in References(self._read_states, store.chunks):
            if count := sum(1 for _ in directory.list_missing(store.chunks.list_stored(directory.path))):
                missing += count
                if shortage_bytes := LocalBlobStore.measure_shortage(store.location, round(missing * chunk_bytes)):
                    raise StorageError(f"the disk lacks over {shortage_bytes} bytes: free some space, or add a bucket")
