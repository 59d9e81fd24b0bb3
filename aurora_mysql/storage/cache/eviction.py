"""The order in which the cache evicts pages. No I/O."""

from __future__ import annotations

import itertools
from collections.abc import Iterator

#: The share of the cache for pages that were used more than once.
_PROTECTED_SHARE = 0.75


class SegmentedLru:
    """Evicts pages that were used once before those that were used again, so that a scan can't empty the cache."""

    def __init__(self, capacity: int) -> None:
        self.capacity = capacity
        # Dictionaries keep their order: the least recently used page comes first.
        self._probation: dict[int, None] = {}
        self._protected: dict[int, None] = {}

    def __iter__(self) -> Iterator[int]:
        """Yield the pages in the order of eviction."""
        return itertools.chain(self._probation, self._protected)

    def add(self, page: int) -> None:
        """Record that `page` has new content."""
        self.remove(page)
        self._probation[page] = None

    def record_hit(self, page: int) -> None:
        self.remove(page)
        self._protected[page] = None
        while len(self._protected) > int(self.capacity * _PROTECTED_SHARE):
            self.add(next(iter(self._protected)))

    def remove(self, page: int) -> None:
        self._probation.pop(page, None)
        self._protected.pop(page, None)
