"""Read the weight tables in `weights.bin`, which scripts/measure-collations writes (docs/internals/formats.md).

Stored keys are derived from these tables, so the content of an existing table must never change.
"""

from __future__ import annotations

import zlib
from bisect import bisect_right
from dataclasses import dataclass
from functools import cache, cached_property
from itertools import accumulate
from pathlib import Path
from typing import TypedDict

import msgpack

from aurora_mysql.core import _native

PATH = Path(__file__).with_name("weights.bin")

#: The 16-bit weights of a character or contraction, with one sequence for each level.
Weights = tuple[tuple[int, ...], ...]
#: The levels that all characters have weights on. A fourth level tells hiragana from katakana.
COMMON_LEVELS = 3


@dataclass(frozen=True, slots=True)
class Entry:
    """A table's entry in the file's directory. `content` is still compressed."""

    base: str | None
    levels: int
    #: ASCII strings are equal if they are equal after `lower()` or, with three levels or more, as they are.
    has_plain_ascii: bool
    content: bytes


class _Content(TypedDict):
    """The unpacked content of a table. `starts`, `spelled_weights` and `spellings` have differences of neighbours."""

    starts: list[int]
    counts: list[int]
    steps: list[int]
    lengths: list[int]
    weights: list[int]
    spelled_weights: list[int]
    spellings: list[int]
    contractions: dict[str, list[int]]


def split_levels(numbers: list[int], levels: int) -> Weights:
    """Split weights at the zeros between their levels. With a single level, zero is an ordinary weight."""
    parts = []
    for _ in range(levels - 1):
        end = numbers.index(0)
        parts.append(tuple(numbers[:end]))
        numbers = numbers[end + 1 :]
    return (*parts, tuple(numbers))


class WeightTable:
    """The weights of one collation. Code points that the table has no run for have the weights of its `base`."""

    def __init__(self, entry: Entry, base: WeightTable | None) -> None:
        content: _Content = msgpack.unpackb(zlib.decompress(entry.content))
        self.levels, self.base = entry.levels, base
        self._packed_contractions = content["contractions"]
        self._starts = list(accumulate(content["starts"]))
        self._counts, self._steps = content["counts"], content["steps"]
        self._offsets = [0, *accumulate(content["lengths"])]
        self._weights = content["weights"]
        self._spelled_weights = list(accumulate(content["spelled_weights"]))
        self._spellings = list(accumulate(content["spellings"]))
        self.contractions = {text: split_levels(found, self.levels) for text, found in content["contractions"].items()}

    @cached_property
    def native(self) -> _native.WeightTable:
        """The core's copy of the table."""
        return _native.WeightTable(
            None if self.base is None else self.base.native,
            self.levels,
            (self._starts, self._counts, self._steps, self._offsets),
            self._weights,
            (self._spelled_weights, self._spellings),
            self._packed_contractions,
        )

    def get_weights(self, code: int) -> Weights:
        """Return the weights of a code point."""
        run = bisect_right(self._starts, code) - 1
        if run < 0 or code - self._starts[run] >= self._counts[run]:
            assert self.base is not None, "a table without a base covers all code points"
            return self.base.get_weights(code)
        weights = split_levels(self._weights[self._offsets[run] : self._offsets[run + 1]], self.levels)
        if not self._steps[run]:
            return weights
        primary, *others = weights
        return ((*primary[:-1], primary[-1] + code - self._starts[run]), *others)

    def get_spelling(self, weight: int) -> int | None:
        """Return the code point that stands for a primary weight in keys, or None if there is none."""
        at = bisect_right(self._spelled_weights, weight) - 1
        if at < 0 or self._spelled_weights[at] != weight:
            return None if self.base is None else self.base.get_spelling(weight)
        code: int = self._spellings[at]
        return None if code < 0 else code


@cache
def read_directory() -> dict[str, Entry]:
    """Return the entries by table name, which is a collation's name without its character set."""
    return {name: Entry(*fields) for name, fields in msgpack.unpackb(PATH.read_bytes()).items()}


@cache
def load_table(name: str) -> WeightTable:
    entry = read_directory()[name]
    return WeightTable(entry, None if entry.base is None else load_table(entry.base))
