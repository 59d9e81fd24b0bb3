"""The quorum rules that decide when a record is durable. No I/O.

There are six copies (V); a write needs four (Vw) and recovery three (Vr). Vw + Vr > V, so every write quorum intersects
every recovery quorum. 2 * Vw > V, so two writers can't both have a write quorum.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from itertools import chain

COPIES = 6
WRITE_QUORUM = 4
READ_QUORUM = 3


def quorum_point(scls: Sequence[int], need: int = WRITE_QUORUM) -> int:
    """Return the protection group complete LSN (PGCL): the highest that `need` copies have reached, or 0."""
    if len(scls) < need:
        return 0
    return sorted(scls, reverse=True)[need - 1]


class QuorumTracker:
    """Tracks the copies' SCLs and computes the VDL, which needs a write quorum in each of `sets`.

    Invariant: `vdl` never decreases, even when a copy is lost. A lost copy may rejoin only after it has been refilled
    to the VDL.
    """

    def __init__(self, sets: Sequence[Sequence[int]], vdl: int) -> None:
        self.vdl = vdl
        #: The LSN that four copies of each set have reached, whether or not it ends a commit.
        self.complete_lsn = 0
        self._scls: dict[int, int] = {}
        self._cpls: deque[int] = deque()
        self.regroup(sets)

    def regroup(self, sets: Sequence[Sequence[int]]) -> bool:
        """Replace the write sets. Return whether the VDL advanced."""
        self._sets = tuple(tuple(ids) for ids in sets)
        self._scls = {copy: self._scls.get(copy, 0) for copy in dict.fromkeys(chain.from_iterable(self._sets))}
        self._update_complete_lsn()
        return self._advance()

    def expect(self, cpl: int) -> None:
        """Register a commit that ends at LSN `cpl` and was sent to the copies. Call it in LSN order."""
        self._cpls.append(cpl)

    def acknowledge(self, copy: int, scl: int) -> bool:
        """Record that `copy` is durable up to `scl`. Return whether the VDL advanced."""
        return self.acknowledge_all([(copy, scl)])

    def acknowledge_all(self, scls: Sequence[tuple[int, int]]) -> bool:
        """Do what :meth:`acknowledge` does for several (copy, SCL) pairs, and compute the quorum once."""
        may_advance = False
        for copy, scl in scls:
            if scl > self._scls.get(copy, scl):
                self._scls[copy] = scl
                may_advance = may_advance or scl > self.complete_lsn
        if not may_advance:
            return False  # the usual case for the fifth and sixth copy
        self._update_complete_lsn()
        return self._advance()

    def acknowledge_together(self, copies: Sequence[int], scl: int) -> bool:
        """Record that `copies` are durable up to `scl`, the highest LSN sent. Return whether the VDL advanced."""
        for copy in copies:
            if copy in self._scls:
                self._scls[copy] = scl
        self._update_complete_lsn()
        return self._advance()

    def _update_complete_lsn(self) -> None:
        scls = self._scls
        if len(self._sets) == 1:  # nearly always
            self.complete_lsn = quorum_point(list(scls.values()))
        else:
            self.complete_lsn = min([quorum_point([scls[copy] for copy in ids]) for ids in self._sets])

    def _advance(self) -> bool:
        moved = False
        while self._cpls and self._cpls[0] <= self.complete_lsn:
            self.vdl = self._cpls.popleft()
            moved = True
        return moved

    def withdraw(self, copy: int) -> None:
        """Stop counting a lost copy towards records that are not durable yet."""
        if copy in self._scls:
            self._scls[copy] = 0
            self._update_complete_lsn()

    def scl(self, copy: int) -> int:
        return self._scls[copy]
