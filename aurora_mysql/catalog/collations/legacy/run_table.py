"""The pinned tables of the legacy character sets, which `scripts/measure-charsets` generates.

Each character set has one NumPy archive in `tables/`. An array in it maps integers to integers, as runs in which key
and value both grow by one. Its three rows are the distance of a run's first key from the previous run's, the run's
length, and its first value minus its first key. A *code* is the bytes of a character as a big-endian integer.

| Array | Key | Value |
|---|---|---|
| `decode` | code | code point |
| `encode` | code point | code |
| `<collation>.weights` | code point | the weight's bytes as a big-endian integer |
| `<collation>.folds` | code point | the one or two characters that stand for all equal ones, 21 bits each |
"""

from __future__ import annotations

from array import array
from bisect import bisect_right
from functools import cache
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from aurora_mysql.core.types import Runs

TABLES_DIRECTORY = Path(__file__).with_name("tables")
CODE_POINT_BITS = 21


class RunTable:
    """A read-only map between integers."""

    def __init__(self, runs: NDArray[np.int64]) -> None:
        self._starts = array("q", np.cumsum(runs[0]).tolist())
        self._lengths, self._offsets = array("q", runs[1].tolist()), array("q", runs[2].tolist())

    def describe(self) -> Runs:
        return self._starts.tolist(), self._lengths.tolist(), self._offsets.tolist()

    def get(self, key: int) -> int | None:
        run = bisect_right(self._starts, key) - 1
        return key + self._offsets[run] if run >= 0 and key - self._starts[run] < self._lengths[run] else None


@cache
def load_table(charset: str, name: str) -> RunTable:
    with np.load(TABLES_DIRECTORY / f"{charset}.npz") as archive:
        return RunTable(archive[name])


def to_bytes(number: int) -> bytes:
    """Return the bytes of a code or a weight."""
    return number.to_bytes(max(1, (number.bit_length() + 7) // 8), "big")
