"""Check the replicas of a cluster's checkpoints, snapshots and archived redo, and restore those that are missing."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from typing import NamedTuple

from aurora_mysql.storage.checkpoints.directories import PREFIXES, References
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS, manifest_name
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.chunks.blob_store import ARCHIVE_PREFIX
from aurora_mysql.storage.chunks.chunk_set import ChunkSet, get_owner
from aurora_mysql.storage.chunks.manifest import Checkpoint, encode_manifest
from aurora_mysql.storage.chunks.store import ChunkScrubStats


class _Progress(NamedTuple):
    """The chunks that every zone has, and the pinned parts, which may have reached only some zones."""

    replicated: ChunkSet
    attempted: ChunkSet


class StoreRepair:
    """Scrubs and replicates one store. Methods block, and one thread calls them."""

    def __init__(self, store: CheckpointStore) -> None:
        self._store = store
        self._references = self._open_references()

    def _open_references(self) -> References:
        return References(lambda: [*self._store.all(), *self._store.snapshots()], self._store.chunks)

    def scrub_batch(self, after: str, count: int, stats: ChunkScrubStats) -> str:
        """Check and repair the next `count` referenced chunks whose names sort after `after`.

        The first call of a round (`after` is empty) also repairs manifests. The last calls check one object of
        archived redo each. The stores may change between calls, and new chunks may wait for the next round.

        Returns:
            The `after` for the next call; empty at the end of the round.

        Raises:
            StorageError: no store can be read.
        """
        store = self._store
        if after.startswith(ARCHIVE_PREFIX):
            with store.lock("alone"):
                return store.archive.scrub_next(after, stats)
        if not after:
            with store.lock("alone"):
                self._repair_manifests()
            self._references = self._open_references()
        directories = (self._references.select(prefix) for prefix in PREFIXES if prefix >= after[:2])
        names = list(itertools.islice((name for one in directories for name in one.iter_after(after)), count + 1))
        with store.lock("alone"):
            if store.chunks.scrub(names[:count], stats, self._is_needed):
                store.loss_marker.set()
            if len(names) > count:
                return names[count - 1]
            self._references = self._open_references()
            return ARCHIVE_PREFIX if any(store.archive.list_ranges()) else ""

    def _is_needed(self, name: str) -> bool:
        """Return False for a chunk that is still in the origin, or that has been collected during this round."""
        if self._store.origin.find_store() is not None:
            return False
        return get_owner(name) in self._references.select(name[:2], is_current=True).list_owners()

    def _repair_manifests(self) -> None:
        store = self._store
        if store.location.is_bucket:
            for kind in (CHECKPOINTS, SNAPSHOTS):
                for name in store.manifests.list_all(kind):
                    if store.manifests.read_surely(kind, name) is None and (copy := store.record.read(kind, name)):
                        store.manifests.write(kind, name, copy)
            return
        store.location.repair()
        store.shortening.repair()
        store.set_aside_foreign()
        for kind, cluster_id in ((CHECKPOINTS, store.cluster_id), (SNAPSHOTS, None)):
            for name, state in store.manifests.read_all(kind, cluster_id).items():
                store.manifests.write(kind, name, state)

    def replicate(self) -> None:
        """Copy everything to every store, after a zone has moved to another machine.

        Raises:
            StorageError, OSError: a store or a chunk is unavailable.
        """
        store, done = self._store, _Progress(ChunkSet(), ChunkSet())
        with store.lock("alone"):
            store.set_aside_foreign()
        with store.lock("beside_others") as check:
            self._replicate(done, check)
        with store.lock("alone") as check:  # picks up checkpoints that were published meanwhile
            self._replicate(done, check)
            # These are the blocks that an instance's cache has evicted.
            for pin in () if store.location.is_bucket else store.list_pins():
                self._replicate_chunks(pin, done)

    def _replicate(self, done: _Progress, check: Callable[[], None]) -> None:
        store = self._store
        store.location.repair()
        if store.location.is_bucket:  # the writer's next check of the bucket updates the zones' record
            return
        store.archive.replicate()
        for kind, cluster_id in ((CHECKPOINTS, store.cluster_id), (SNAPSHOTS, None)):
            # The zones that have just moved are empty, so they are no quorum for the one that has the data.
            listed = {manifest_name(key) for zone in store.location for key in zone.list_names(kind)}
            states = store.manifests.read_all(kind, cluster_id, require_quorum=True)
            for name in listed - set(states):
                if (state := store.manifests.read_surely(kind, name)) and cluster_id in (None, state.cluster_id):
                    states[name] = state
            for name, state in states.items():
                self._replicate_chunks(state, done)
                check()
                key, document = f"{kind}/{name}.json", encode_manifest(state)
                for zone in store.location:
                    if zone.read(key) != document:
                        zone.write(key, document)

    def _replicate_chunks(self, state: Checkpoint, done: _Progress) -> None:
        chunks = self._store.chunks
        for name in (name for name in state.iter_chunks() if name not in done.replicated):
            chunks.replicate(name)
            done.replicated.add(name)

        def iter_pinned() -> Iterator[str]:
            for name in state.iter_pinned_runs():
                if name not in done.replicated and name not in done.attempted:
                    done.attempted.add(name)
                    yield name

        chunks.copy_runs(chunks, iter_pinned())
