"""Goes through the chunks that some states need, one of the 256 directories at a time and in bounded memory.

The results are for checks and copies. They never permit a deletion, because they may be outdated.
"""

from __future__ import annotations

import itertools
import math
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import NamedTuple

from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.storage.chunks.chunk_set import ChunkSet, get_owner, list_parts
from aurora_mysql.storage.chunks.index import PART_CHUNKS, decode_part, get_index
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.storage.chunks.store import CHUNKS_DIRECTORY, ChunkStore

PREFIXES = tuple(f"{number:02x}" for number in range(256))
#: About this many names are in memory, with 20 bytes for each. With more, the index chunks are read several times.
_MAX_NAMES = 1 << 18


class Directory(NamedTuple):
    """The needed chunks and files whose names begin with `prefix`."""

    prefix: str
    chunks: set[str]
    files: set[str]

    @property
    def path(self) -> str:
        return f"{CHUNKS_DIRECTORY}/{self.prefix}"

    def list_owners(self) -> set[str]:
        return set(map(get_owner, self.chunks | self.files))

    def list_missing(self, stored: ChunkSet) -> Iterator[str]:
        return itertools.chain((name for name in self.chunks if name not in stored), stored.list_missing(self.files))

    def iter_after(self, after: str) -> Iterator[str]:
        """Yield the chunks that follow `after`, in order."""
        for name in sorted(name for name in self.chunks | self.files if name > after):
            yield from (part for part in (list_parts([name]) if name in self.files else [name]) if part > after)


class References:
    """Reads the states, and their index chunks, whenever a directory is not in memory. Raises StorageError.

    Args:
        is_complete: include the parts that pins name, which may not be stored, and fail on a lost index chunk.
            Otherwise the result has such a chunk, but not those that it names.
    """

    def __init__(
        self, read_states: Callable[[], Sequence[Checkpoint]], chunks: ChunkStore, *, is_complete: bool = False
    ) -> None:
        self._read_states, self._chunks, self._is_complete = read_states, chunks, is_complete
        self.states: Sequence[Checkpoint] = ()
        self._prefixes: Sequence[str] = ()
        self._names: defaultdict[tuple[str, bool], bytearray] = defaultdict(bytearray)

    def __iter__(self) -> Iterator[Directory]:
        return map(self.select, PREFIXES)

    def select(self, prefix: str, *, is_current: bool = False) -> Directory:
        """Return a directory. With `is_current`, it is that of the states which exist now."""
        if prefix not in self._prefixes:
            self._load(self._read_states(), prefix)
        elif is_current and (states := self._read_states()) != self.states:
            self._load(states, prefix)
        chunks, files = (set(decode_part(bytes(self._names.get((prefix, kind), b"")))) for kind in (False, True))
        return Directory(prefix, chunks, files)

    def _load(self, states: Sequence[Checkpoint], prefix: str) -> None:
        runs = [one.runs for one in states if one.runs is not None and (one.runs.root or self._is_complete)]
        lists_files = {name: False for one in states for name in get_index(one.chunks)}
        lists_files |= {name: True for one in runs for name in one.index}
        count = math.ceil(len(PREFIXES) * _MAX_NAMES / (PART_CHUNKS * len(lists_files) + 1))
        # A failure leaves no directory in memory.
        self._prefixes, self._names, prefixes = (), defaultdict(bytearray), PREFIXES[int(prefix, 16) :][:count]

        def add(names: Iterable[str], are_files: bool) -> None:
            for name in [name for name in names if prefixes[0] <= name[:2] <= prefixes[-1]]:
                self._names[name[:2], are_files] += bytes.fromhex(name)

        add({name for one in states for name in (*(get_index(one.chunks) or one.chunks), *one.redo)}, False)
        add({name for one in runs for name in (*one.index, *one.redo)}, False)
        add({name for one in runs for name in one.files}, True)
        for names, are_files in zip(self._chunks.map_reads(self._read, lists_files), lists_files.values(), strict=True):
            add(names, are_files)
        self.states, self._prefixes = states, prefixes

    def _read(self, name: str) -> list[str]:
        return decode_part(self._chunks.read_index(name)) if self._is_complete else try_read_index(self._chunks, name)


def try_read_index(chunks: ChunkStore, name: str) -> list[str]:
    """Return the names in an index chunk, or none if it is lost. Raises ChunkUnavailableError."""
    try:
        return decode_part(chunks.read_index(name))
    except ChunkUnavailableError:
        raise
    except StorageError:
        return []  # the caller reports the index chunk when it checks that name
