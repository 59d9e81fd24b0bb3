"""Chooses the index, and the ranges of it, through which a scan of the runs finds the rows within some bounds."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from aurora_mysql.engine.columnstore.scan_source import Bounds
from aurora_mysql.engine.keys import Key

#: A further column is left out if it would multiply the number of ranges beyond this.
_MAX_RANGES = 10_000


@dataclass(frozen=True, slots=True)
class Search:
    """Both bounds of a range are inclusive, and may be prefixes of a key."""

    index: int
    ranges: Sequence[tuple[Key, Key]]


FULL_SCAN = Search(0, [((), ())])


def plan_search(indexes: Mapping[int, Sequence[str]], bounds: Bounds, unordered: Collection[str] = ()) -> Search:
    """Return a search that finds at least the rows within `bounds`. Index 0 is the primary key.

    `indexes` has the names of each index's leading columns. DuckDB orders the values of the `unordered` columns
    differently, so only their single values count.
    """
    best, best_rank = FULL_SCAN, (False, 0, False, False)
    for number, columns in indexes.items():
        ranges, equal_count, has_range = FULL_SCAN.ranges, 0, False
        for name in columns:
            if (intervals := bounds.get(name)) is None or (equal_count and len(ranges) * len(intervals) > _MAX_RANGES):
                break
            are_values = all(low is not None and low == high for low, high in intervals)
            if not are_values and name in unordered:
                break
            ranges = [(_extend(key, low), _extend(key, high)) for key, _ in ranges for low, high in intervals]
            if has_range := not are_values:
                break
            equal_count += 1
        is_primary = number == 0 and (equal_count > 0 or has_range)
        rank = (is_primary and equal_count == len(columns), equal_count, has_range, is_primary)
        if rank > best_rank:
            best, best_rank = Search(number, ranges), rank
    return best


def _extend(prefix: Key, value: object) -> Key:
    return prefix if value is None else (*prefix, value)
