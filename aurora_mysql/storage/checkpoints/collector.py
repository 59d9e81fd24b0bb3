"""Garbage collection of chunks.

A small store is listed at every collection. In a large one, the *candidates* are the chunks and files that a dropped
state has had in place of its successor's, and the files that this instance has evicted. They may occur anywhere in any
state, so removing candidates reads all index chunks. That waits until it frees far more than it reads, and is spread
over several checkpoints. Only this process knows its candidates; the sweep (sweep.py) finds those that it forgets.

An index chunk that can't be read may name any chunk, so nothing is removed until it is back or its states are gone.
"""

from __future__ import annotations

import itertools
import logging
import threading
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass, field
from functools import partial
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
from aurora_mysql.storage.chunks.chunk_set import count_parts, get_owner, list_parts
from aurora_mysql.storage.chunks.index import decode_part, get_index, iter_changed
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.chunks.store import ChunkStore, to_chunk_name, to_object_key
from aurora_mysql.util.gil import yield_gil

log = logging.getLogger(__name__)

#: A collection reads at most this many index chunks of 20 KiB for each candidate of 1 MiB.
_READS_PER_CANDIDATE = 4
_MAX_CANDIDATES = 250_000
#: The collection after a checkpoint reads this many index chunks, and as many more as are new.
_READS_PER_CHECKPOINT = 256
_FILES_PER_REMOVAL = 256


class Retained(NamedTuple):
    """All states that retain chunks, beginning with the `pins`. An instance may still use the `current` ones."""

    states: list[Checkpoint]
    current: list[Checkpoint]
    pins: list[Checkpoint]

    def list_manifests(self) -> list[Checkpoint]:
        return self.states[len(self.pins) :]


def _list_index_chunks(states: Iterable[Checkpoint]) -> set[str]:
    return {name for state in states for name in state.index_chunks}


@dataclass
class _Candidates:
    """Objects by their keys, and files of runs by their names. `chunks` counts the objects of both."""

    keys: set[str] = field(default_factory=set)
    files: set[str] = field(default_factory=set)
    chunks: int = 0

    def list_owners(self) -> set[str]:
        return set(map(get_owner, (*map(to_chunk_name, self.keys), *self.files)))

    def select(self, owners: set[str]) -> tuple[list[str], list[str]]:
        keys = sorted(key for key in self.keys if get_owner(to_chunk_name(key)) in owners)
        return keys, sorted(file for file in self.files if get_owner(file) in owners)


@dataclass
class _Search:
    """A search for references to `candidates`. None of the `checked` index chunks names an `unreferenced` owner.

    Chunks are immutable, so this stays true between collections, whatever other processes publish.
    """

    candidates: _Candidates = field(default_factory=_Candidates)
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
        self._lock, self._candidates, self._index_chunks = threading.Lock(), _Candidates(), set[str]()
        self._search = _Search()
        #: Nothing reports the end of a pin, so what only a pin retains joins each search. It makes none due.
        self._pinned: tuple[list[str], list[str]] = [], []
        #: The last collection has met a large state.
        self.is_large = False

    def is_due(self, minimum: int = 1) -> bool:
        worthwhile = min(len(self._index_chunks) / _READS_PER_CANDIDATE, _MAX_CANDIDATES)
        return self._candidates.chunks >= max(worthwhile, minimum)

    def add_candidates(self, keys: Iterable[str] = (), files: Iterable[str] = ()) -> None:
        """Note objects and files of runs that may have become garbage."""
        for name, is_file in itertools.chain(((key, False) for key in keys), ((file, True) for file in files)):
            with self._lock:
                known = self._candidates.files if is_file else self._candidates.keys
                if len(known) < _MAX_CANDIDATES and name not in known:
                    known.add(name)
                    self._candidates.chunks += count_parts(name) if is_file else 1

    def _note_dropped(self, state: Checkpoint, successor: Checkpoint | None) -> None:
        self.note_replaced(state.chunks, () if successor is None else successor.chunks)
        self.add_candidates(map(to_object_key, state.redo))
        if (runs := state.runs) is not None:
            kept = None if successor is None else successor.runs
            replaced = {*runs.redo, *runs.index}.difference(kept.listed_names if kept else ())
            self.add_candidates(map(to_object_key, replaced))
            try:
                self.add_candidates(files=runs.select_new_files(kept))
            except StorageError as error:
                log.info("the next sweep finds the files that only %s has had: %s", _describe(state), error)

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
            self._note_dropped(state, min(later, key=lambda one: one.lsn, default=None))
        try:
            retained = self.read_retained(checkpoints)
            earlier, self._index_chunks = self._index_chunks, _list_index_chunks(retained.states)
            self.is_large = any(state.is_large for state in retained.states)
            if dropped is None or not self.is_large:
                referenced = {name for state in retained.states for name in state.listed_names}
                for names in self._read_parts(self._index_chunks, retained):
                    referenced.update(names)
                self._take_candidates()
                self._search, self._pinned = _Search(), ([], [])
                return self._chunks.keep_only(referenced, check)
            # Much garbage doesn't wait for further checkpoints, which an idle cluster doesn't take.
            is_urgent = not may_defer or self.is_due(min(len(self._index_chunks), _MAX_CANDIDATES))
            if is_urgent or (not self._search.candidates.chunks and self.is_due()):
                self.add_candidates(self._search.candidates.keys, self._search.candidates.files)
                self.add_candidates(*self._pinned)
                candidates = self._take_candidates()
                self._search = _Search(candidates, candidates.list_owners())
            max_reads = _READS_PER_CHECKPOINT + len(self._index_chunks - earlier)
            return self._continue_search(retained, check, None if is_urgent else max_reads)
        except UnreadableManifestError as error:
            log.warning("chunks are not collected: %s", error)
            return 0

    def read_retained(self, checkpoints: Sequence[Checkpoint]) -> Retained:
        pins, snapshots = self._list_pins(), read_every_snapshot(self._manifests, self._record)
        states = [*pins, *snapshots, *checkpoints, *read_other_checkpoints(self._manifests, self._record, checkpoints)]
        return Retained(states, pins + sorted(checkpoints, key=lambda one: one.lsn)[-1:], pins)

    def _read_parts(self, names: Iterable[str], retained: Retained) -> Iterable[list[str]]:
        return self._chunks.map_reads(partial(self._read_part, retained=retained), names)

    def _read_part(self, name: str, retained: Retained) -> list[str]:
        """Return the chunks or files that an index chunk names. Raises UnreadableManifestError."""
        yield_gil()
        try:
            return decode_part(self._chunks.read_index(name))
        except StorageError as error:
            owners = [state for state in retained.states if name in state.index_chunks]
            if not isinstance(error, ChunkUnavailableError) and any(state in retained.current for state in owners):
                self._loss_marker.set()
            names = ", ".join(sorted(set(map(_describe, owners))))
            raise UnreadableManifestError(f"an index chunk of {names} can't be read: {error}") from error

    def _continue_search(self, retained: Retained, check: Callable[[], None], max_reads: int | None) -> int:
        """Read further index chunks. Once all retained ones are checked, remove the garbage and return its count."""
        if not (search := self._search).candidates.chunks:
            return 0
        manifests = retained.list_manifests()
        of_manifests = _list_index_chunks(manifests)
        search.checked &= of_manifests
        unchecked = sorted(of_manifests - search.checked)[:max_reads]
        for name, names in zip(unchecked, self._read_parts(unchecked, retained), strict=True):
            search.unreferenced.difference_update(map(get_owner, names))
            search.checked.add(name)
        if search.checked != of_manifests:
            return 0
        listed = {name for one in manifests for name in one.listed_names}
        unlisted = search.unreferenced.difference(map(get_owner, listed))
        garbage = unlisted.difference(get_owner(name) for pin in retained.pins for name in pin.listed_names)
        for names in self._read_parts(self._index_chunks - of_manifests, retained):
            garbage.difference_update(map(get_owner, names))
        self._search, self._pinned = _Search(), search.candidates.select(unlisted - garbage)
        keys, files = search.candidates.select(garbage)
        removed = self._chunks.remove_objects(keys, check)
        for some in itertools.batched(files, _FILES_PER_REMOVAL, strict=False):
            removed += self._chunks.remove_objects(list(map(to_object_key, list_parts(some))), check)
        return removed

    def _take_candidates(self) -> _Candidates:
        with self._lock:
            candidates, self._candidates = self._candidates, _Candidates()
        return candidates


def _describe(state: Checkpoint) -> str:
    if state.name:
        return f"the snapshot {state.name}"
    return f"the checkpoint at LSN {state.lsn}" if state.size_bytes else "a pin or a damaged manifest"
