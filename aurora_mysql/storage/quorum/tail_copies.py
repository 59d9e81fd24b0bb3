"""Choose the tail copies, which keep only the end of the log. No I/O.

Point-in-time restore needs days of redo, but three copies of it are enough. With tail copies enabled, one copy in each
zone keeps only the redo that no durable checkpoint contains. It takes part in commits and recovery like any other,
since these use only the end of the log.

No data is lost. An acknowledged change is either in the newest checkpoint, which two of three zones have, or above it,
where all six copies are identical. Older redo is on the three full copies, one per zone, so one of them survives the
loss of a zone plus one more copy. Tail copies therefore drop nothing unless every full copy is live and reaches back
far enough. A former tail copy, or one refilled from tail copies, does not. It becomes a full copy as the retention
window moves on; backfilling it would needlessly take it out of the quorum.
"""

from __future__ import annotations

from collections.abc import Mapping

from aurora_mysql.storage.quorum.membership import Membership
from aurora_mysql.util.lsn import Lsn


def tail_copies(membership: Membership) -> frozenset[int]:
    """Return the last copy of each zone that has more than one."""
    zones: dict[str, list[int]] = {}
    for layout in membership.copies:
        zones.setdefault(layout.az, []).append(layout.id)
    return frozenset(copies[-1] for copies in zones.values() if len(copies) > 1)


def trimmable_copies(membership: Membership, start_lsns: Mapping[int, Lsn], truncation_lsn: Lsn) -> frozenset[int]:
    """Return the copies that may drop checkpointed redo above `truncation_lsn`.

    Args:
        start_lsns: the first LSN of each live copy.
        truncation_lsn: the LSN from which the volume retains redo.
    """
    tails = tail_copies(membership)
    full = membership.ids() - tails
    if membership.phase != "stable" or not all(
        start_lsns.get(copy, truncation_lsn + 1) <= truncation_lsn for copy in full
    ):
        return frozenset()
    return tails & start_lsns.keys()
