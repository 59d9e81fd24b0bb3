"""Divide a table into ranges of its key, and compute a checksum for each range in one scan."""

from __future__ import annotations

import itertools
from collections.abc import Iterable
from dataclasses import dataclass
from typing import NamedTuple

from aurora_mysql.migration.client import Client, quote_name, quote_text
from aurora_mysql.migration.inventory import Column, Table
from aurora_mysql.migration.row_format import build_row_hash, build_value

_CHUNK_ROWS = 2000
#: Large tables get larger chunks, because every boundary is part of the query.
_MAX_CHUNKS = 256
_NUMBER_TYPES = ("tinyint", "smallint", "mediumint", "int", "bigint", "year", "bit")


class Checksum(NamedTuple):
    rows: int = 0
    total: int = 0


@dataclass(frozen=True, slots=True)
class Chunks:
    """The ranges of a table, numbered from 0. `bounds` has the lowest key of each range but the first."""

    table: Table
    bounds: list[int] | list[bytes]

    def _build_comparison(self, operator: str, index: int) -> str:
        assert self.table.key is not None
        bound = self.bounds[index]
        literal = f"x'{bound.hex()}'" if isinstance(bound, bytes) else bound
        return f"{_build_key(self.table.key)} {operator} {literal}"

    def build_number(self, first: int, last: int) -> str:
        """Return an expression that finds a row's chunk by binary search."""
        if first == last:
            return str(first)
        middle = (first + last) // 2
        lower, upper = self.build_number(first, middle), self.build_number(middle + 1, last)
        return f"CASE WHEN {self._build_comparison('<', middle)} THEN {lower} ELSE {upper} END"

    def _list_limits(self, numbers: range) -> list[tuple[str, int]]:
        limits = ((">=", numbers[0] - 1), ("<", numbers[-1]))
        return [(operator, index) for operator, index in limits if 0 <= index < len(self.bounds)]

    def build_condition(self, numbers: Iterable[int]) -> str:
        """Return the condition for the rows of the given chunks."""
        ranges = (itertools.starmap(self._build_comparison, self._list_limits(run)) for run in find_runs(numbers))
        return " OR ".join(" AND ".join(comparisons) or "TRUE" for comparisons in ranges) or "FALSE"

    def describe(self, numbers: range) -> str:
        key, limits = self.table.key, self._list_limits(numbers)
        if key is None or not limits:
            return "the whole table"
        return " AND ".join(f"{key.name} {operator} {_format_bound(self.bounds[index])}" for operator, index in limits)


def _format_bound(bound: int | bytes) -> str:
    if isinstance(bound, int):
        return str(bound)
    text = bound.decode(errors="surrogateescape")
    return quote_text(text) if text.isprintable() else f"0x{bound.hex()}"


def _build_key(key: Column) -> str:
    """Return an expression that both servers order in the same way, whatever their collations do."""
    if key.type in ("year", "bit"):
        return f"({quote_name(key.name)} + 0)"
    return quote_name(key.name) if key.type in _NUMBER_TYPES else f"CAST({build_value(key)} AS BINARY)"


def find_runs(numbers: Iterable[int]) -> list[range]:
    """Group ascending numbers into ranges of consecutive ones."""
    runs: list[range] = []
    for number in numbers:
        start = runs.pop().start if runs and runs[-1].stop == number else number
        runs.append(range(start, number + 1))
    return runs


def choose_chunks(client: Client, table: Table) -> Chunks:
    """Choose the boundaries from a sample of the keys, which suits any distribution."""
    if table.key is None or table.key.type in ("float", "double"):  # servers print these differently
        return Chunks(table, [])
    share = 1 / max(_CHUNK_ROWS, table.estimated_rows / _MAX_CHUNKS)
    sample = client.run(f"SELECT {_build_key(table.key)} FROM {table.sql_name} WHERE RAND() < {share:e}")
    step = len(sample) // _MAX_CHUNKS + 1
    if table.key.type in _NUMBER_TYPES:
        return Chunks(table, sorted({int(key) for (key,) in sample})[::step])
    return Chunks(table, sorted({key.encode(errors="surrogateescape") for (key,) in sample})[::step])


def compute_checksums(client: Client, chunks: Chunks) -> list[Checksum]:
    table = chunks.table
    number = chunks.build_number(0, len(chunks.bounds))
    row_hash = build_row_hash(table)
    checksums = [Checksum()] * (len(chunks.bounds) + 1)
    for chunk, rows, total in client.run(
        f"SELECT {number}, COUNT(*), SUM({row_hash}) FROM {table.sql_name} GROUP BY 1"
    ):
        checksums[int(chunk)] = Checksum(int(rows), int(total or 0))
    client.check_overflow()
    return checksums


def find_differing_chunks(left: list[Checksum], right: list[Checksum]) -> list[int]:
    return [number for number, (one, other) in enumerate(zip(left, right, strict=True)) if one != other]
