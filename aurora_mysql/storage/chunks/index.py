"""The names of a large file's chunks, which are themselves stored in chunks.

An *index chunk* has the digests of one *part* of the file. Two states of a file share the index chunks of equal parts,
so storing and comparing them costs what has changed. A small file's names are a plain tuple, and the functions here
accept both forms. Like manifests, index chunks are never encrypted, so that they can be read without a key.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import overload

from aurora_mysql.errors import ChunkUnavailableError, StorageError
from aurora_mysql.storage.chunks.codec import NAME_BYTES, PLAIN_CHUNKS

log = logging.getLogger(__name__)

#: The chunks of a part. This is part of the stored format.
PART_CHUNKS = 1024

#: Returns the named index chunk, and raises like `ChunkStore.get`.
ReadIndex = Callable[[str], bytes]


def refuse_read(name: str) -> bytes:
    """Take the place of the chunk store for a manifest that is only passed on."""
    raise ChunkUnavailableError(f"the index chunk {name} is in no known store")


class IndexedNames(Sequence[str]):
    """An immutable list of `length` names, whose parts are in the chunks that `index` names.

    A part is read when it is first needed, so access to a name may block and raise StorageError.
    """

    def __init__(self, index: Sequence[str], length: int, read: ReadIndex) -> None:
        self.index_chunks, self._length, self._read = tuple(index), length, read
        self._parts: dict[int, bytes] = {}

    def __len__(self) -> int:
        return self._length

    def __eq__(self, other: object) -> bool:
        return isinstance(other, IndexedNames) and other.index_chunks == self.index_chunks

    def __hash__(self) -> int:
        return hash(self.index_chunks)

    def __iter__(self) -> Iterator[str]:
        for number, name in enumerate(self.index_chunks):
            yield from decode_part(self._parts.get(number) or self._read(name))

    @overload
    def __getitem__(self, at: int) -> str: ...
    @overload
    def __getitem__(self, at: slice) -> tuple[str, ...]: ...
    def __getitem__(self, at: int | slice) -> str | tuple[str, ...]:
        if isinstance(at, slice):
            return tuple(self[position] for position in range(self._length)[at])
        number, offset = divmod(range(self._length)[at], PART_CHUNKS)
        return self.load_part(number)[offset * NAME_BYTES : (offset + 1) * NAME_BYTES].hex()

    def load_part(self, number: int) -> bytes:
        """Return the content of an index chunk, and keep it in memory."""
        if number not in self._parts:
            self._parts[number] = self._read(self.index_chunks[number])
        return self._parts[number]

    def list_unloaded(self) -> list[int]:
        return [number for number in range(len(self.index_chunks)) if number not in self._parts]

    @classmethod
    def build(cls, old: Sequence[str], changes: Mapping[int, str], length: int, read: ReadIndex) -> IndexedNames:
        """Return the first `length` of the `old` names, with `changes` by position. Nothing is stored yet."""
        old_index, old_parts = (old.index_chunks, old._parts) if isinstance(old, IndexedNames) else ((), {})
        touched, index, parts = {position // PART_CHUNKS for position in changes}, [], {}
        for number in range(count_parts(length)):
            positions = list_positions(number, length)
            if old_index and number not in touched and positions == list_positions(number, len(old)):
                index.append(old_index[number])
                if number in old_parts:
                    parts[number] = old_parts[number]
            else:
                parts[number] = bytes.fromhex("".join(changes.get(at) or old[at] for at in positions))
                index.append(PLAIN_CHUNKS.name(parts[number]))
        names = cls(index, length, read)
        names._parts = parts
        return names


def count_parts(length: int) -> int:
    return -(-length // PART_CHUNKS)


def list_positions(number: int, length: int) -> range:
    """Return the positions of a part in a list of `length` names."""
    return range(number * PART_CHUNKS, min((number + 1) * PART_CHUNKS, length))


def decode_part(data: bytes) -> list[str]:
    return data.hex(" ", -NAME_BYTES).split()


def get_index(names: Sequence[str]) -> tuple[str, ...]:
    """Return the index chunks of `names`. A plain list has none."""
    return names.index_chunks if isinstance(names, IndexedNames) else ()


def count_shared(names: Sequence[str], base: Sequence[str]) -> int:
    """Return how many names are in parts that equal those of `base`. This reads nothing."""
    pairs = enumerate(zip(get_index(names), get_index(base), strict=False))
    return sum(len(list_positions(number, len(names))) for number, (own, other) in pairs if own == other)


def iter_changed(names: Sequence[str], base: Sequence[str]) -> Iterator[tuple[int, str]]:
    """Yield each position at which `names` may differ from `base`, and its name, which is empty if it can't be read."""
    index, base_index = get_index(names), get_index(base)
    for number in range(count_parts(len(names))):
        if not index or base_index[number : number + 1] != (index[number],):
            own, others = try_read_part(names, number), try_read_part(base, number)
            for position in list_positions(number, len(names)):
                if (name := own.get(position, "")) != others.get(position):
                    yield position, name


def list_unknown(names: Sequence[str], near: set[int]) -> list[int]:
    """Return the positions of the parts that have one of the positions `near`, and can't be read."""
    lost = (number for number in {at // PART_CHUNKS for at in near} if not try_read_part(names, number))
    return [position for number in lost for position in list_positions(number, len(names))]


def try_read_part(names: Sequence[str], number: int) -> dict[int, str]:
    """Return a part's names by position, or none if they can't be read."""
    positions = list_positions(number, len(names))
    if not positions or not isinstance(names, IndexedNames):
        return {position: names[position] for position in positions}
    try:
        return dict(zip(positions, decode_part(names.load_part(number)), strict=True))
    except StorageError as error:
        log.info("the chunks %d to %d of a file count as changed: %s", positions[0], positions[-1], error)
        return {}
