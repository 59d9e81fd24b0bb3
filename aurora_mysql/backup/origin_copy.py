"""Copy the chunks of a restored cluster or a clone from its origin to its zones, while the cluster already serves."""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterable, Sequence

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.blob_store import LocalBlobStore
from aurora_mysql.util.threads import start_thread

log = logging.getLogger(__name__)

#: The chunks that are copied under one GC lock, which garbage collection waits for.
_BATCH_CHUNKS = 32
_RETRY_S = 10.0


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
        last_error = ""
        while not self._stopped.is_set():
            try:
                self.copy()
                return
            except (OSError, StorageError) as error:
                if not last_error:
                    log.warning("the source's data is not copied yet, and the writer keeps trying: %s", error)
                last_error = str(error)
                self._stopped.wait(_RETRY_S)

    def copy(self) -> None:
        """Copy every referenced chunk that the store lacks, then end the origin. Raises OSError or StorageError."""
        store = self._store
        if store.origin.find_store() is None:
            return
        # Later manifests and pins refer only to these chunks and to new ones.
        with store.lock("alone"):
            retained = store.read_retained()
            names = sorted(store.collector.list_referenced(retained) - store.chunks.list_stored())
            pinned = {name for state in retained.states for name in state.pinned_run_chunks}
            pinned.difference_update(*(state.stored_chunks for state in retained.states))
        self._check_room(retained.states, names)
        for start in range(0, len(names), _BATCH_CHUNKS):
            if self._stopped.is_set():
                return
            with store.lock("beside_others"):
                batch = set(names[start : start + _BATCH_CHUNKS])
                store.chunks.copy_runs(store.chunks, batch & pinned)
                for _ in store.chunks.copy_all(store.chunks, sorted(batch - pinned)):
                    pass
        store.origin.end()
        log.info("all chunks are copied from the source")

    def _check_room(self, states: Iterable[Checkpoint], names: Sequence[str]) -> None:
        """Raise StorageError instead of filling the disk with a database that is larger. It can stay in its origin."""
        missing, size_bytes = set(names), 0
        for state in (one for one in states if one.has_only_runs):
            parts = missing.intersection(state.run_chunks)
            size_bytes += state.data_bytes * len(parts) // max(len(state.run_chunks), 1)
            missing -= parts
        if size_bytes and (shortage_bytes := LocalBlobStore.measure_shortage(self._store.location, size_bytes)):
            raise StorageError(f"the disk lacks {shortage_bytes} bytes for it: free some space, or add a bucket")
