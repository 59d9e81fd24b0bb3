"""Garbage collection of chunks.

A small store is listed at every collection. In a store with index chunks, the *candidates* are the chunks that a
dropped state has had in place of its successor's. A chunk may occur anywhere in any file, so removing candidates reads
all index chunks. That waits until it frees far more than it reads, and is spread over several checkpoints. Only this
process knows its candidates; the sweep (sweep.py) finds those that it forgets.

An index chunk that can't be read may name any chunk, so nothing is removed until it is back or its states are gone.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.storage.checkpoints.bucket_record import BucketRecord
from aurora_mysql.storage.checkpoints.loss_marker import LossMarker
from aurora_mysql.storage.checkpoints.manifests import Manifests
from aurora_mysql.storage.checkpoints.references import (
    UnreadableManifestError,
    read_every_snapshot,
    read_other_checkpoints,
)
from aurora_mysql.storage.chunks.index import decode_part, get_index, iter_changed
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.chunks.store import ChunkStore, to_chunk_name, to_object_key
from aurora_mysql.util.gil import yield_gil

log = logging.getLogger(__name__)

#: A collection reads at most this many index chunks of 20 KiB for each candidate of 1 MiB.
_READS_PER_CANDIDATE = 4
_MAX_CANDIDATES = 250_000
#: The collection after a checkpoint reads this many index chunks, and as many more as are new.
_READS_PER_CHECKPOINT = 512


class Retained(NamedTuple):
    """All states that retain chunks. An instance's file may still have the chunks of the `current` ones."""

    states: list[Checkpoint]
    current: list[Checkpoint]

    def list_index_chunks(self) -> set[str]:
        return {name for state in self.states for name in get_index(state.chunks)}


@dataclass
class _Search:
    """A search for references to the objects `keys`. None of the `checked` index chunks names an `unreferenced` chunk.

    Chunks are immutable, so this stays true between collections, whatever other processes publish.
    """

    keys: set[str] = field(default_factory=set)
    unreferenced: set[str] = field(default_factory=set)
    checked: set[str] = field(default_factory=set)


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
        self._lock, self._candidate_keys, self._index_chunks = threading.Lock(), set[str](), set[str]()
        self._search = _Search()

    @property
    def has_index(self) -> bool:
        """True if the last collection has met an index chunk."""
        return bool(self._index_chunks)

    def is_due(self, minimum: int = 1) -> bool:
        worthwhile = min(len(self._index_chunks) / _READS_PER_CANDIDATE, _MAX_CANDIDATES)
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
        if (summary := self._record.read_summary(require_quorum=True)) is not None and summary.conflict:
            return 0
        for state in dropped or ():
            later = (one for one in checkpoints if one.lsn >= state.base_lsn)
            successor = min(later, key=lambda one: one.lsn, default=None)
            self.note_replaced(state.chunks, () if successor is None else successor.chunks)
            self.add_candidates(map(to_object_key, state.redo))
            kept = () if successor is None else successor.run_chunks
            self.add_candidates(map(to_object_key, set(state.run_chunks).difference(kept)))
        try:
            retained = self.read_retained(checkpoints)
            earlier, self._index_chunks = self._index_chunks, retained.list_index_chunks()
            if dropped is None or not self.has_index:
                referenced = self.list_referenced(retained)
                self._take_candidates()
                self._search = _Search()
                return self._chunks.keep_only(referenced, check)
            # Much garbage doesn't wait for further checkpoints, which an idle cluster doesn't take.
            is_urgent = not may_defer or self.is_due(min(len(self._index_chunks), _MAX_CANDIDATES))
            if is_urgent or (not self._search.keys and self.is_due()):
                self.add_candidates(self._search.keys)
                keys = self._take_candidates()
                self._search = _Search(keys, set(map(to_chunk_name, keys)))
            max_reads = _READS_PER_CHECKPOINT + len(self._index_chunks - earlier)
            return self._continue_search(retained, check, None if is_urgent else max_reads)
        except UnreadableManifestError as error:
            log.warning("chunks are not collected: %s", error)
            return 0

    def read_retained(self, checkpoints: Sequence[Checkpoint]) -> Retained:
        pins, snapshots = self._list_pins(), read_every_snapshot(self._manifests, self._record)
        states = [*pins, *snapshots, *checkpoints, *read_other_checkpoints(self._manifests, self._record, checkpoints)]
        return Retained(states, pins + sorted(checkpoints, key=lambda one: one.lsn)[-1:])

    def list_referenced(self, retained: Retained) -> set[str]:
        names = {name for state in retained.states for name in state.listed_chunks}
        for name in retained.list_index_chunks():
            names.update(self._read_part(name, retained))
        return names

    def _read_part(self, name: str, retained: Retained) -> list[str]:
        """Return the chunks that an index chunk names. Raises UnreadableManifestError."""
        yield_gil()
        try:
            return decode_part(self._chunks.read_index(name))
        except StorageError as error:
            owners = [state for state in retained.states if name in get_index(state.chunks)]
            if not isinstance(error, ChunkUnavailableError) and any(state in retained.current for state in owners):
                self._loss_marker.set()
            names = ", ".join(sorted(set(map(_describe, owners))))
            raise UnreadableManifestError(f"an index chunk of {names} can't be read: {error}") from error

    def _continue_search(self, retained: Retained, check: Callable[[], None], max_reads: int | None) -> int:
        """Read further index chunks. Once all retained ones are checked, remove the garbage and return its count."""
        if not (search := self._search).keys:
            return 0
        search.checked &= self._index_chunks
        for name in sorted(self._index_chunks - search.checked)[:max_reads]:
            search.unreferenced.difference_update(self._read_part(name, retained))
            search.checked.add(name)
        if search.checked != self._index_chunks:
            return 0
        self._search = _Search()
        garbage = search.unreferenced.difference(*(state.listed_chunks for state in retained.states))
        return self._chunks.remove_objects(sorted(key for key in search.keys if to_chunk_name(key) in garbage), check)

    def _take_candidates(self) -> set[str]:
        with self._lock:
            keys, self._candidate_keys = self._candidate_keys, set()
        return keys


def _describe(state: Checkpoint) -> str:
    if state.name:
        return f"the snapshot {state.name}"
    return f"the checkpoint at LSN {state.lsn}" if state.size_bytes else "a pin or a damaged manifest"
