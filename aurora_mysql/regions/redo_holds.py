"""Decide for how long the primary keeps redo that only a secondary needs. No I/O."""

from __future__ import annotations

from aurora_mysql.util.lsn import Lsn

#: A secondary that makes no progress for this long no longer counts, and may have to seed itself again.
HOLD_S = 1800.0


class RedoHolds:
    """Each secondary's last commit, from which it continues. Any thread may use it."""

    def __init__(self) -> None:
        self._holds: dict[str, tuple[Lsn, float]] = {}

    def renew(self, region: str, lsn: Lsn, now_s: float) -> None:
        """Keep the redo from `lsn` on for a secondary that has made progress."""
        self._holds[region] = lsn, now_s + HOLD_S

    def report(self, region: str, lsn: Lsn, vdl: Lsn, now_s: float) -> None:
        """Note a secondary's position, which renews its hold only if it has moved or is current."""
        if lsn >= vdl or region not in self._holds or lsn != self._holds[region][0]:
            self.renew(region, lsn, now_s)

    def find_lowest_lsn(self, now_s: float) -> Lsn | None:
        return min((lsn for lsn, until_s in self._holds.copy().values() if now_s < until_s), default=None)
