"""Finds the chunks that states need and that a store lacks, from listings. The functions raise StorageError."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Sequence

from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.storage.checkpoints.directories import Directory, References
from aurora_mysql.storage.chunks.chunk_set import count_parts, get_owner, list_parts
from aurora_mysql.storage.chunks.index import decode_part, get_index
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.chunks.store import ChunkStore

#: A state of up to this many chunks, or about 50 GB, is compared with one listing while a caller waits.
MAX_LISTED_CHUNKS = 50_000
#: Of a larger state, a listing reports a missing chunk of this many files in each directory. A quick check asks for the
#: second number of chunks.
_MAX_REPORTED, _MAX_ASKED = 64, 1000


def can_list_at_once(states: Iterable[Checkpoint]) -> bool:
    return all(state.estimate_chunks() <= MAX_LISTED_CHUNKS for state in states)


def find_missing(states: Sequence[Checkpoint], chunks: ChunkStore) -> list[set[str]]:
    """Return the missing chunks of each state, without those that only a missing index chunk names."""
    if can_list_at_once(states):
        stored = chunks.list_stored()
        names = {name for directory in References(lambda: states, chunks) for name in directory.list_missing(stored)}
    else:
        directories = References(lambda: states, chunks)
        names = {name for directory in directories for name in iter_missing(directory, chunks) if name}
    return select_needed(names, states, chunks)


def iter_missing(directory: Directory, chunks: ChunkStore) -> Iterator[str]:
    """List a directory, and yield missing chunks. An empty name after each listed one lets the caller pause."""
    listing = chunks.begin_listing(directory.path)
    yield from ("" for _ in listing.iter_keys())
    by_file = itertools.groupby(directory.list_missing(listing.select_common()), get_owner)
    yield from itertools.islice((next(parts) for _, parts in by_file), _MAX_REPORTED)


def select_needed(names: set[str], states: Sequence[Checkpoint], chunks: ChunkStore) -> list[set[str]]:
    """Return the `names` that each state needs, and its index chunks that turn out to be damaged."""
    by_owner: dict[str, set[str]] = {}
    for name in names:
        by_owner.setdefault(get_owner(name), set()).add(name)

    def select(listed: Iterable[str]) -> set[str]:
        return set[str]().union(*filter(None, map(by_owner.get, map(get_owner, listed))))

    def select_in(index_chunk: str) -> set[str]:
        try:
            return select(decode_part(chunks.read_index(index_chunk)))
        except ChunkUnavailableError:
            raise
        except StorageError:
            return {index_chunk}

    # Reading the index chunks of a very large state again is worth it only if something is missing.
    index = list({name for one in states for name in one.index_chunks}) if names or can_list_at_once(states) else []
    found = dict(zip(index, chunks.map_reads(select_in, index), strict=True))
    return [select(one.listed_names).union(*(found.get(name, ()) for name in one.index_chunks)) for one in states]


def is_complete(state: Checkpoint, earlier: Checkpoint | None, chunks: ChunkStore) -> bool:
    """Return False if `state` lacks a chunk. Of a very large one, this asks only for some that `earlier` lacks."""
    if can_list_at_once([state]):
        return not find_missing([state], chunks)[0]
    names = [*(get_index(state.chunks) or state.chunks), *state.redo]
    if state.runs is not None:
        known = set(() if earlier is None else earlier.listed_names)
        files = sorted((file for file in state.runs.files if file not in known), key=count_parts)
        names += [*state.runs.redo, *itertools.islice(list_parts(files), _MAX_ASKED)]
        names += [name for name in state.runs.index if earlier is not None and name not in known]
    return not chunks.find_missing(set(names[:_MAX_ASKED]), state.estimate_chunks())
