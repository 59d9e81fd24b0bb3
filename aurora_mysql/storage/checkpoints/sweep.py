"""The paced background listing of a store with index chunks, whose checkpoints list nothing.

A sweep removes orphans, copies chunks to the zones that lack them, and reports lost chunks. It holds no lock while it
lists: what it takes for an orphan is only a candidate, which the collector checks again.
"""

from __future__ import annotations

import logging
import math
import threading
import time
from collections import Counter
from contextlib import suppress

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS
from aurora_mysql.storage.checkpoints.references import SortedNames, iter_known_references
from aurora_mysql.storage.checkpoints.retention import compute_listing_interval_s
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.blob_store import log_level_for
from aurora_mysql.storage.chunks.store import CHUNKS_DIRECTORY, to_chunk_name, to_object_key
from aurora_mysql.util.threads import NoThreadError, start_thread

log = logging.getLogger(__name__)

#: A sweep makes at least one request for each of the 256 directories.
_MIN_INTERVAL_S = 3600.0
_NAMES_PER_S = 10_000
_ORPHANS_PER_COLLECTION = 50_000


class Sweeper:
    """Sweeps one store: first when asked, since an earlier process may have left orphans, and then at intervals."""

    def __init__(self, store: CheckpointStore) -> None:
        self._store, self._stopped = store, threading.Event()
        self._thread: threading.Thread | None = None
        self._due_s, self._has_missed_store = -math.inf, False

    def start_if_due(self) -> None:
        """Call :meth:`sweep_if_due` on a new thread, unless a sweep is running or the store is small."""
        if self._store.collector.has_index and not (self._thread and self._thread.is_alive()):
            with suppress(NoThreadError):  # it is logged, and the next checkpoint tries again
                self._thread = start_thread(self._run, "chunk-sweep")

    def stop(self) -> None:
        """Stop after the current directory, without waiting for it."""
        self._stopped.set()

    def _run(self) -> None:
        try:
            self.sweep_if_due()
        except (OSError, StorageError) as error:
            log.warning("the sweep of the chunks is repeated after the next checkpoint: %s", error)

    def sweep_if_due(self) -> None:
        """Sweep if it is time, or if a store is back after it has missed a chunk. Raises OSError or StorageError."""
        store = self._store
        is_behind = store.chunks.has_missed_store or self._has_missed_store
        if time.monotonic() < self._due_s and not (is_behind and len(self._list(CHECKPOINTS)) == len(store.location)):
            return
        self._due_s, store.chunks.has_missed_store, self._has_missed_store = -math.inf, False, False
        referenced, interval_s = self._read_references()
        for prefix in map("{:02x}".format, range(256)):
            listed_count, missing = self._sweep_directory(prefix, referenced)
            if missing:
                if not store.loss_marker.is_set():  # their checkpoint may have expired during the sweep
                    referenced, interval_s = self._read_references()
                if not missing.isdisjoint(referenced.select(prefix)):
                    store.loss_marker.set()
            if self._stopped.wait(listed_count / _NAMES_PER_S):
                return
            if store.collector.is_due(_ORPHANS_PER_COLLECTION):
                store.collect_candidates()
        store.collect_candidates()
        self._due_s = time.monotonic() + max(interval_s, _MIN_INTERVAL_S)

    def _read_references(self) -> tuple[SortedNames, float]:
        """Return the chunks of all manifests and pins, and the interval in seconds at which to list so many."""
        with self._store.lock("alone"):
            states = self._store.read_retained().states
        names = SortedNames(iter_known_references(states, self._store.chunks.read_index))
        return names, compute_listing_interval_s(states)

    def _sweep_directory(self, prefix: str, referenced: SortedNames) -> tuple[int, set[str]]:
        """Return the number of listed objects, and the referenced chunks that no store has."""
        store, needed, missing = self._store, referenced.select(prefix), set[str]()
        listings = self._list(f"{CHUNKS_DIRECTORY}/{prefix}")
        replicas = Counter(key for keys in listings for key in keys)
        store.collector.add_candidates(key for key in replicas if to_chunk_name(key) not in needed)
        if store.origin.find_store() is None:  # otherwise, the writer is still copying the chunks here
            lacking = [name for name in needed if replicas[to_object_key(name)] < len(listings)]
            missing = {name for name in lacking if not replicas[to_object_key(name)]}
            for name in lacking:
                if replicas[to_object_key(name)] and not self._stopped.is_set():
                    with store.lock("beside_others"):
                        store.chunks.scrub([name], is_needed=lambda _: False)  # it may have been collected meanwhile
        return replicas.total(), missing

    def _list(self, directory: str) -> list[list[str]]:
        """Return the listing of each store that answers."""
        listings = []
        for blob_store in self._store.location:
            try:
                listings.append(list(blob_store.list_names(directory)))
            except OSError as error:
                if not self._has_missed_store:
                    log.log(log_level_for(error), "%s not listed in %s: %s", directory, blob_store, error)
                self._has_missed_store = True
        return listings
