"""Garbage collection of chunks.

A small store is listed at every collection. In a store with index chunks, the *candidates* are the chunks that a
dropped state has had in place of its successor's. A chunk may occur anywhere in any file, so removing candidates reads
all index chunks, and waits until that frees far more than it reads. Only this process knows its candidates; the sweep
(sweep.py) finds those that it forgets.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import NamedTuple

from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.storage.checkpoints.bucket_record import BucketRecord
from aurora_mysql.storage.checkpoints.loss_marker import LossMarker
from aurora_mysql.storage.checkpoints.manifests import Manifests
from aurora_mysql.storage.checkpoints.references import (
    UnreadableManifestError,
    iter_references,
    read_every_snapshot,
    read_other_checkpoints,
)
from aurora_mysql.storage.chunks.index import get_index, iter_changed
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.chunks.store import ChunkStore, to_chunk_name, to_object_key

log = logging.getLogger(__name__)

#: A collection reads at most this many index chunks of 20 KiB for each candidate of 1 MiB.
_READS_PER_CANDIDATE = 4
_MAX_CANDIDATES = 250_000


class Retained(NamedTuple):
    """All states that retain chunks. No chunk is removed while an index chunk of an `essential` one is lost."""

    states: list[Checkpoint]
    essential: list[Checkpoint]


class Collector:
    """Removes the chunks that nothing references. Methods block, and raise StorageError.

    Callers that pass the retained `checkpoints` hold the exclusive GC lock, and `check` raises if it was lost.
    """

    def __init__(
        self,
        chunks: ChunkStore,
        manifests: Manifests,
        record: BucketRecord,
        loss_marker: LossMarker,
        list_pins: Callable[[], list[Checkpoint]],
    ) -> None:
        self._chunks, self._manifests, self._record = chunks, manifests, record
        self._loss_marker, self._list_pins = loss_marker, list_pins
        self._lock, self._candidate_keys, self._index_count = threading.Lock(), set[str](), 0

    @property
    def has_index(self) -> bool:
        """True if the last collection has met an index chunk."""
        return self._index_count > 0

    def is_due(self, minimum: int = 1) -> bool:
        worthwhile = min(self._index_count / _READS_PER_CANDIDATE, _MAX_CANDIDATES)
        return len(self._candidate_keys) >= max(worthwhile, minimum)

    def add_candidates(self, keys: Iterable[str]) -> None:
        """Note objects that may have become garbage."""
        for key in keys:
            with self._lock:
                if len(self._candidate_keys) >= _MAX_CANDIDATES:
                    return
                self._candidate_keys.add(key)

    def note_replaced(self, old: Sequence[str], new: Sequence[str]) -> None:
        """Note that a list of chunks is no longer retained, and that a similar one is."""
        self.add_candidates(to_object_key(name) for _, name in iter_changed(old, new) if name)
        self.add_candidates(map(to_object_key, set(get_index(old)).difference(get_index(new))))

    def collect(
        self,
        check: Callable[[], None],
        checkpoints: Sequence[Checkpoint],
        dropped: Collection[Checkpoint] | None = None,
        *,
        may_defer: bool = False,
    ) -> int:
        """Remove the garbage that the `dropped` states leave, or all for None. Return the number of removed files.

        Nothing is removed while an unreadable manifest or another cluster's writer may need it.
        """
        if (summary := self._record.read_summary()) is not None and summary.conflict:
            return 0
        try:
            retained = self.read_retained(checkpoints)
            self._index_count = len({name for state in retained.states for name in get_index(state.chunks)})
            if dropped is None or not self._index_count:
                self._take_candidates()
                return self._chunks.keep_only(self.list_referenced(retained), check)
            for state in dropped:
                later = (one for one in checkpoints if one.lsn >= state.base_lsn)
                successor = min(later, key=lambda one: one.lsn, default=None)
                self.note_replaced(state.chunks, () if successor is None else successor.chunks)
                self.add_candidates(map(to_object_key, state.redo))
            if not (self.is_due() if may_defer else self._candidate_keys):
                return 0
            return self._remove_candidates(retained, check)
        except UnreadableManifestError as error:
            log.warning("chunks are not collected: %s", error)
            return 0

    def read_retained(self, checkpoints: Sequence[Checkpoint]) -> Retained:
        essential = [*self._list_pins(), *read_every_snapshot(self._manifests, self._record)]
        states = [*essential, *checkpoints, *read_other_checkpoints(self._manifests, self._record, checkpoints)]
        return Retained(states, essential + sorted(checkpoints, key=lambda one: one.lsn)[-1:])

    def list_referenced(self, retained: Retained) -> set[str]:
        return {name for names in self._iter_references(retained) for name in names}

    def _iter_references(self, retained: Retained) -> Iterator[set[str]]:
        def may_skip(name: str, error: StorageError) -> bool:
            if isinstance(error, ChunkUnavailableError):
                return False
            if is_essential := any(name in get_index(state.chunks) for state in retained.essential):
                self._loss_marker.set()
            return not is_essential

        return iter_references(retained.states, self._chunks.read_index, may_skip)

    def _remove_candidates(self, retained: Retained, check: Callable[[], None]) -> int:
        keys = self._take_candidates()
        garbage = set(map(to_chunk_name, keys))
        for names in self._iter_references(retained):
            garbage -= names
        return self._chunks.remove_objects(sorted(key for key in keys if to_chunk_name(key) in garbage), check)

    def _take_candidates(self) -> set[str]:
        with self._lock:
            keys, self._candidate_keys = self._candidate_keys, set()
        return keys
