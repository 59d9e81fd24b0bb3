"""Keeps one copy of the values that many cache entries have in common, such as a text that runs in each database."""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from typing import Any
from weakref import WeakValueDictionary

from aurora_mysql.sql.caches.object_sizes import measure

#: The memory of a `Shared`, with its slots here and in the budget.
_OVERHEAD_BYTES = 500


@dataclass(slots=True, weakref_slot=True, eq=False)
class Shared[V]:
    """A value that nobody changes. It is a `Part` of each entry that uses it."""

    value: V
    size_bytes: int


class SharedValues:
    """Has each value for as long as an entry holds it."""

    def __init__(self) -> None:
        self._by_hash: WeakValueDictionary[int, Shared[Any]] = WeakValueDictionary()

    def share[V](
        self, value: V, key: Hashable = None, *, parts: Sequence[Shared[Any]] = (), native_bytes: int = 0
    ) -> Shared[V]:
        """Return the common copy of `value`. An unhashable value needs a `key`, which is equal for equal values.

        The size excludes the `parts` that `value` contains, and includes the `native_bytes` for which it stands.
        """
        number = hash((type(value), value if key is None else key))
        found = self._by_hash.get(number)
        if found is None or found.value != value:
            own_bytes = measure(value, excluded=[part.value for part in parts])
            found = self._by_hash[number] = Shared(value, _OVERHEAD_BYTES + own_bytes + native_bytes)
        return found
