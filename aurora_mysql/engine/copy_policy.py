"""Decides when a table's columnar copy is worth its disk space and the work of applying each commit to it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from fnmatch import fnmatchcase

#: A table is written often once small commits have changed this many rows since its last scan.
MANY_CHANGED_ROWS = 10_000
#: A copy stays at least this long after a scan, and for this long per row, which is about 30 times its build.
MIN_STAY_S, _STAY_S_PER_ROW = 10.0, 1e-4
#: A copy that was dropped in vain stays this many times as long as the pause between the scans, up to a day.
_STAY_FACTOR, _MAX_STAY_S = 4, 86_400.0
#: A copy gives its space to another only after this long without a scan, so that the two don't alternate.
_MIN_REPLACED_IDLE_S = 3600.0
#: A copy is built only if all copies then take at most this share of their limit, so that it can grow.
_BUILD_SHARE = 0.8


class Absence(StrEnum):
    """The reasons for which a table has no copy. They appear in EXPLAIN and in `status`."""

    NOT_SCANNED = "scanned too little"
    WRITTEN = "written often and not scanned"
    NO_ROOM = "no room on the disk"
    BUILDING = "being built"
    FAILED = "its build has failed"


@dataclass(slots=True)
class CopyUse:
    """Tracks the use of one table. Times are monotonic.

    Attributes:
        scanned_s: when a query last scanned the table, or else when tracking began.
        changed_rows: the rows that small commits have changed since then.
        scanned_rows: the rows that scans have read from the runs since the table lost its copy.
    """

    scanned_s: float
    is_scanned: bool = False
    changed_rows: int = 0
    scanned_rows: int = 0
    absence: Absence = Absence.NOT_SCANNED
    retry_at_s: float = 0.0
    _stay_s: float = MIN_STAY_S
    _longest_pause_s: float = 0.0

    def record_scan(self, now_s: float) -> None:
        if self.absence is Absence.WRITTEN:
            self._longest_pause_s = max(self._longest_pause_s, now_s - self.scanned_s)
        self.scanned_s, self.is_scanned, self.changed_rows = now_s, True, 0

    def record_drop(self, reason: Absence) -> None:
        self.absence, self.is_scanned, self.scanned_rows = reason, False, 0

    def record_build(self) -> None:
        self._stay_s = max(self._stay_s, _STAY_FACTOR * self._longest_pause_s)
        self.absence, self.changed_rows = Absence.NOT_SCANNED, 0

    def is_unused(self, rows: int, now_s: float) -> bool:
        """Return True if the table is written often, and has not been scanned for long."""
        stay_s = min(max(self._stay_s, rows * _STAY_S_PER_ROW), _MAX_STAY_S)
        return self.changed_rows >= MANY_CHANGED_ROWS and now_s - self.scanned_s >= stay_s

    def is_wanted(self, rows: int) -> bool:
        """Return True once scans have read most of the table. Those of a few key ranges need no copy."""
        return self.is_scanned and 2 * self.scanned_rows >= rows


def is_pinned(name: str, patterns: str) -> bool:
    """Return whether a list with commas has `database.table`. `*` stands for any text, and `?` for a character."""
    return any(fnmatchcase(name, one.strip().replace("[", "[[]")) for one in patterns.split(",") if one)


def choose_dropped(
    copies: Mapping[str, tuple[CopyUse, int]], limit_bytes: int, wanted_bytes: int, now_s: float
) -> list[str] | None:
    """Return the copies that must go so that the others fit, or None if a new one of `wanted_bytes` can't be added.

    `copies` has the use and the size of each copy that may be dropped. Those that were scanned longest ago go first.
    """
    excess_bytes = sum([size for _, size in copies.values()]) + wanted_bytes
    excess_bytes -= int(limit_bytes * _BUILD_SHARE) if wanted_bytes else limit_bytes
    dropped = []
    for name, (use, size_bytes) in sorted(copies.items(), key=lambda one: (one[1][0].is_scanned, one[1][0].scanned_s)):
        if excess_bytes <= 0 or (wanted_bytes and use.is_scanned and now_s - use.scanned_s < _MIN_REPLACED_IDLE_S):
            break
        # Dropping many small copies would gain little.
        if 100 * size_bytes >= excess_bytes:
            dropped.append(name)
            excess_bytes -= size_bytes
    return None if wanted_bytes and excess_bytes > 0 else dropped
