"""The names of the runs' files and of their parts, and a set of chunks that needs little memory for those.

A manifest names a *file* by its salt and its number of parts. That is as long as the name of a chunk.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Set

from aurora_mysql.storage.chunks.codec import NAME_BYTES, name_part

_SALT_DIGITS = 32
#: A name in which these digits follow the salt is kept as one bit.
_PART_PREFIX = "00000"


def get_owner(name: str) -> str:
    """Return what a file's name and those of its parts have in common. It identifies any other chunk too."""
    return name[:_SALT_DIGITS] if len(name) == 2 * NAME_BYTES else name


def count_parts(file: str) -> int:
    return int(file[_SALT_DIGITS:], 16)


def list_parts(files: Iterable[str]) -> Iterator[str]:
    return (name_part(get_owner(file), number) for file in files for number in range(count_parts(file)))


def group_parts(parts: Iterable[str]) -> tuple[str, ...]:
    """Return the files that consist of `parts`."""
    last_parts = {get_owner(name): count_parts(name) for name in sorted(parts)}
    return tuple(name_part(salt, number + 1) for salt, number in last_parts.items())


class ChunkSet(Set[str]):
    """A set of chunk names, which has one number for all parts of a file."""

    def __init__(self, names: Iterable[str] = ()) -> None:
        self._masks, self._others = dict[str, int](), set[str]()
        for name in names:
            self.add(name)

    @classmethod
    def _from_iterable[T](cls, names: Iterable[T]) -> set[T]:
        return set(names)

    def add(self, name: str) -> None:
        if bit := _find_bit(name):
            salt = name[:_SALT_DIGITS]
            self._masks[salt] = self._masks.get(salt, 0) | bit
        else:
            self._others.add(name)

    def discard(self, name: str) -> None:
        self._others.discard(name)
        if get_owner(name) in self._masks:
            self._masks[get_owner(name)] &= ~_find_bit(name)

    def keep_common(self, other: ChunkSet) -> None:
        self._others &= other._others
        self._masks = {salt: mask & other._masks.get(salt, 0) for salt, mask in self._masks.items()}

    def issuperset(self, names: Iterable[str]) -> bool:
        return all(name in self for name in names)

    def list_missing(self, files: Iterable[str]) -> Iterator[str]:
        """Yield the parts of `files` that the set lacks."""
        partial = (file for file in files if self._masks.get(get_owner(file)) != (1 << count_parts(file)) - 1)
        return (name for name in list_parts(partial) if name not in self)

    def __contains__(self, name: object) -> bool:
        if not isinstance(name, str):
            return False
        return name in self._others or bool(self._masks.get(name[:_SALT_DIGITS], 0) & _find_bit(name))

    def __iter__(self) -> Iterator[str]:
        yield from self._others
        for salt, mask in self._masks.items():
            yield from (name_part(salt, number) for number in range(mask.bit_length()) if mask >> number & 1)

    def __len__(self) -> int:
        return len(self._others) + sum(mask.bit_count() for mask in self._masks.values())


def _find_bit(name: str) -> int:
    """Return the bit of a part, or 0 for any other name."""
    is_part = len(name) == 2 * NAME_BYTES and name.startswith(_PART_PREFIX, _SALT_DIGITS)
    return 1 << count_parts(name) if is_part and not name[_SALT_DIGITS:].strip("0123456789abcdef") else 0
