"""The epoch history, which defines whose records are valid at each LSN.

Each writer opens an epoch at a start LSN. Records of older epochs at or above that LSN are permanently void, so a tail
that recovery truncated can't reappear when an absent copy returns.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from aurora_mysql.storage.quorum.membership import Membership
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN, Lsn


@dataclass(frozen=True, slots=True)
class EpochHistory:
    """Ascending (epoch, start_lsn) pairs, and the membership (None: the volume's initial copies).

    A start LSN repeats if an epoch wrote nothing. Histories are never merged: a copy keeps the one with the highest
    version, because a writer that failed during takeover may have left its entry on only some copies.
    """

    entries: tuple[tuple[int, Lsn], ...] = ((0, FIRST_LSN),)
    membership: Membership | None = None

    @property
    def version(self) -> tuple[int, int]:
        """The version, which increases with each writer and each membership change."""
        return self.epoch, 0 if self.membership is None else self.membership.number

    @property
    def epoch(self) -> int:
        """The epoch opened last."""
        return self.entries[-1][0]

    @property
    def start_lsn(self) -> Lsn:
        """The start of the last epoch. All earlier records were durable when it was opened."""
        return self.entries[-1][1]

    def epoch_at(self, lsn: Lsn) -> int:
        """Return the epoch whose record is valid at `lsn`."""
        for epoch, start in reversed(self.entries):
            if start <= lsn:
                return epoch
        return self.entries[0][0]

    def end_lsn(self, epoch: int) -> Lsn | None:
        """Return the first LSN at which records of `epoch` are void: None for the last epoch, 0 if it is unknown."""
        for number, (known, _) in enumerate(self.entries):
            if known == epoch:
                return self.entries[number + 1][1] if number + 1 < len(self.entries) else None
        return ZERO_LSN

    def is_valid_record(self, lsn: Lsn, epoch: int) -> bool:
        """Return whether a record of `epoch` at `lsn` is part of the log."""
        return self.epoch_at(lsn) == epoch

    def is_void_segment(self, writer_epoch: int, start_lsn: Lsn) -> bool:
        """Return whether a segment that `writer_epoch` started at `start_lsn` lies above a later truncation."""
        return any(epoch > writer_epoch and start <= start_lsn for epoch, start in self.entries)

    def with_epoch(self, epoch: int, start_lsn: Lsn) -> EpochHistory:
        """Return this history with a new last epoch, without the entries that then cover no LSN."""
        kept = tuple(entry for entry in self.entries if entry[1] < start_lsn)
        return EpochHistory((*kept, (epoch, start_lsn)), self.membership)

    def with_membership(self, membership: Membership) -> EpochHistory:
        return replace(self, membership=membership)
