"""The paced background listing of a large store, whose checkpoints list nothing.

A sweep removes orphans, copies chunks to the zones that lack them, and reports lost chunks. It holds no lock while it
lists: what it takes for an orphan is only a candidate, which the collector checks again.
"""

from __future__ import annotations

import logging
import math
import threading
import time
from contextlib import suppress

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.directories import Directory, References
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS
from aurora_mysql.storage.checkpoints.retention import compute_listing_interval_s
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.chunk_set import ChunkSet, get_owner
from aurora_mysql.storage.chunks.store import to_chunk_name
from aurora_mysql.util.threads import NoThreadError, start_thread

log = logging.getLogger(__name__)

#: A sweep makes at least one request for each of the 256 directories.
_MIN_INTERVAL_S = 3600.0
NAMES_PER_S, _NAMES_PER_PAUSE = 10_000, 1000
_ORPHANS_PER_COLLECTION = 50_000


class Sweeper:
    """Sweeps one store: first when asked, since an earlier process may have left orphans, and then at intervals."""

    def __init__(self, store: CheckpointStore) -> None:
        self._store, self._stopped = store, threading.Event()
        self._thread: threading.Thread | None = None
        self._due_s, self._has_missed_store = -math.inf, False

    def start_if_due(self) -> None:
        """Call :meth:`sweep_if_due` on a new thread, unless a sweep is running or the store is small."""
        if self._store.collector.is_large and not (self._thread and self._thread.is_alive()):
            with suppress(NoThreadError):  # it is logged, and the next checkpoint tries again
                self._thread = start_thread(self._run, "chunk-sweep")

    def stop(self) -> None:
        """Stop soon, without waiting for it."""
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
        if time.monotonic() < self._due_s and not (is_behind and self._do_all_stores_answer()):
            return
        self._due_s, store.chunks.has_missed_store, self._has_missed_store = -math.inf, False, False
        references = References(self._read_states, store.chunks)
        for directory in references:
            listings = self._list(directory)
            if self._stopped.is_set():
                return
            # While there is an origin, the writer is still copying the chunks here.
            if store.origin.find_store() is None and self._replicate(directory, listings):
                # Their checkpoint may have expired during the sweep.
                current = references.select(directory.prefix, is_current=not store.loss_marker.is_set())
                needed = Directory(directory.prefix, directory.chunks & current.chunks, directory.files & current.files)
                if any(not any(name in one for one in listings) for name in needed.list_missing(listings[0])):
                    store.loss_marker.set()
            if store.collector.is_due(_ORPHANS_PER_COLLECTION):
                store.collect_candidates()
        store.collect_candidates()
        self._due_s = time.monotonic() + max(compute_listing_interval_s(references.states), _MIN_INTERVAL_S)

    def _read_states(self) -> list[Checkpoint]:
        with self._store.lock("alone"):
            return self._store.read_retained().states

    def _do_all_stores_answer(self) -> bool:
        listing = self._store.chunks.begin_listing(CHECKPOINTS)
        list(listing.iter_keys(is_quiet=True))
        return listing.has_all_stores

    def _list(self, directory: Directory) -> list[ChunkSet]:
        """Note the directory's orphans, and return the chunks of each store that answers."""
        listing, owners = self._store.chunks.begin_listing(directory.path), directory.list_owners()
        for count, key in enumerate(listing.iter_keys(is_quiet=self._has_missed_store), 1):
            if get_owner(to_chunk_name(key)) not in owners:
                self._store.collector.add_candidates([key])
            if count % _NAMES_PER_PAUSE == 0 and self._stopped.wait(_NAMES_PER_PAUSE / NAMES_PER_S):
                break
        self._has_missed_store |= not listing.has_all_stores
        return listing.results

    def _replicate(self, directory: Directory, listings: list[ChunkSet]) -> bool:
        """Copy the needed chunks to the stores that lack them. Return True if no store has one of them."""
        store, has_loss = self._store, False
        for name in ChunkSet(name for listing in listings for name in directory.list_missing(listing)):
            if not any(name in listing for listing in listings):
                has_loss = True
            elif not self._stopped.is_set():
                with store.lock("beside_others"):
                    store.chunks.scrub([name], is_needed=lambda _: False)  # it may have been collected meanwhile
        return has_loss
