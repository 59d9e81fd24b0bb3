"""Track whether the write quorum is advancing, which decides when a commit times out. No I/O."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple

from aurora_mysql.util.lsn import ZERO_LSN, Lsn


class CopyPosition(NamedTuple):
    """The progress of one live copy: its SCL, and the bytes that its machine has received (0 for a local copy).

    A batch has megabytes and can take longer than the commit timeout on a slow link, so the SCL alone is too coarse.
    """

    scl: Lsn
    delivered_bytes: int


class QuorumProgress:
    """Compares the copies' positions with those at the last progress."""

    def __init__(self) -> None:
        self._complete_lsn = ZERO_LSN
        self._positions: Mapping[int, CopyPosition] = {}

    def has_advanced(
        self,
        positions: Mapping[int, CopyPosition],
        *,
        complete_lsn: Lsn,
        can_write: Callable[[Collection[int]], bool],
    ) -> bool:
        """Return whether a write quorum has advanced since this method last returned True.

        Args:
            positions: of the live copies, by id.
            complete_lsn: the LSN that a write quorum has reached. Copies beyond it wait for the others, and count too.
        """
        advancing = [
            copy
            for copy, position in positions.items()
            if position.scl > complete_lsn or position != self._positions.get(copy)
        ]
        if complete_lsn <= self._complete_lsn and not can_write(advancing):
            return False
        self._complete_lsn, self._positions = complete_lsn, positions
        return True
