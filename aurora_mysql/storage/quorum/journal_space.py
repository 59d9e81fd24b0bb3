"""Decide where a journal's next entry goes, and when its space may be reused. No I/O.

The journal has two halves, and each round fills one of them from its start. When a round ends, the copies that took
part in it sync their segments. The next round can end only after that, because its successor overwrites those entries.
"""

from __future__ import annotations

from collections.abc import Iterable

#: A copy's sync is overdue after the time of this many rounds.
_OVERDUE_ROUNDS = 25


class JournalSpace:
    """The space of one journal, whose rounds last `round_s` unless they fill their half sooner. Not thread-safe.

    Attributes:
        free_bytes: what is left of the current half.
        unsynced: the copies that still rely on the entries of the previous round.
    """

    def __init__(self, size_bytes: int, round_s: float, now_s: float) -> None:
        self._half_bytes, self._round_s, self._began_s = size_bytes // 2, round_s, now_s
        self._written: set[int] = set()
        self.round_number = 0
        self.free_bytes = self._half_bytes
        self.unsynced: set[int] = set()

    def reserve(self, size_bytes: int, copies: Iterable[int]) -> int:
        """Take space for entries on which `copies` will rely, and return its offset."""
        assert size_bytes <= self.free_bytes
        offset = (self.round_number % 2 + 1) * self._half_bytes - self.free_bytes
        self.free_bytes -= size_bytes
        self._written.update(copies)
        return offset

    def try_end_round(self, wanted_bytes: int, now_s: float) -> bool:
        """Switch halves if the round is old or lacks `wanted_bytes`, and that is safe. No write may be in flight."""
        is_due = self.free_bytes < wanted_bytes or now_s - self._began_s >= self._round_s
        if not is_due or not self._written or self.unsynced:
            return False
        self.unsynced, self._written = self._written, set()
        self.round_number += 1
        self.free_bytes, self._began_s = self._half_bytes, now_s
        return True

    def record_sync(self, copy: int) -> None:
        """Record a successful sync of the copy's segment that began while the copy was in `unsynced`."""
        self.unsynced.discard(copy)

    def is_sync_overdue(self, now_s: float) -> bool:
        """Return whether a copy has kept the others from reusing the journal for too long."""
        return bool(self.unsynced) and now_s - self._began_s > _OVERDUE_ROUNDS * self._round_s
