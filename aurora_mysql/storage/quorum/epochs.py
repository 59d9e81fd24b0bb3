"""The epoch history, which defines whose records are valid at each LSN.

Each writer opens an epoch at a start LSN. Records of older epochs at or above that LSN are permanently void, so a tail
that recovery truncated can't reappear when an absent copy returns.

Copies that return from an older disk image use an epoch's number a second time. Each epoch therefore also has the
random id of its writer, which tells two histories apart.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from functools import cached_property
from itertools import zip_longest
from typing import NamedTuple

from aurora_mysql.storage.quorum.membership import Membership
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN, Lsn


class Term(NamedTuple):
    """One writer's part of the log. `writer_id` is 0 if a release before 0.7 has written or passed on the history."""

    epoch: int
    start_lsn: Lsn
    writer_id: int


class LogBase(NamedTuple):
    """The writer of `epoch` has restarted the log after the commit at `lsn`, which has `time_us` unless that is 0."""

    epoch: int
    lsn: Lsn
    time_us: int


def is_same_term(one: Term | None, other: Term | None) -> bool:
    if one is None or other is None:
        return one is other
    return one == other or (one[:2] == other[:2] and 0 in (one.writer_id, other.writer_id))


@dataclass(frozen=True)
class EpochHistory:
    """Ascending (epoch, start_lsn) pairs, the membership (None: the volume's initial copies), and the writers' ids.

    A start LSN repeats if an epoch wrote nothing. Histories are never merged: a copy keeps the one with the highest
    version, because a writer that failed during takeover may have left its entry on only some copies.
    """

    entries: tuple[tuple[int, Lsn], ...] = ((0, FIRST_LSN),)
    membership: Membership | None = None
    #: One for each entry. Unknown ones at the end may be missing.
    writer_ids: tuple[int, ...] = ()
    #: The last restart (volume/restart.py), which has made the records of all earlier epochs void.
    base: LogBase | None = None

    @property
    def base_epoch(self) -> int:
        return 0 if self.base is None else self.base.epoch

    @cached_property
    def terms(self) -> tuple[Term, ...]:
        ids = (*self.writer_ids, *[0] * (len(self.entries) - len(self.writer_ids)))
        return tuple(Term(*entry, writer_id) for entry, writer_id in zip(self.entries, ids, strict=True))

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
        is_truncated = any(epoch > writer_epoch and start <= start_lsn for epoch, start in self.entries)
        return is_truncated or writer_epoch < self.base_epoch

    def with_epoch(self, epoch: int, start_lsn: Lsn) -> EpochHistory:
        """Return this history with a new last epoch, without the entries that then cover no LSN."""
        kept = tuple(entry for entry in self.entries if entry[1] < start_lsn)
        return replace(self, entries=(*kept, (epoch, start_lsn)), writer_ids=self.writer_ids[: len(kept)])

    def with_writer(self, writer_id: int) -> EpochHistory:
        """Return this history with `writer_id` as the writer of its last epoch."""
        return replace(self, writer_ids=(*(term.writer_id for term in self.terms[:-1]), writer_id))

    def with_membership(self, membership: Membership) -> EpochHistory:
        return replace(self, membership=membership)

    # -- comparing two histories ----------------------------------------------------------------------------------

    def find_term(self, lsn: Lsn) -> Term | None:
        """Return the term whose record is valid at `lsn`, or None if the log begins later."""
        return next((term for term in reversed(self.terms) if term.start_lsn <= lsn), None)

    def has_term(self, term: Term) -> bool:
        return any(is_same_term(own, term) for own in reversed(self.terms))

    def find_divergence(self, other: EpochHistory) -> Lsn | None:
        """Return the first LSN that the two histories give to different writers, or None if there is none."""
        if self.terms == other.terms:
            return None
        different = (pair for pair in zip_longest(self.terms, other.terms) if not is_same_term(*pair))
        starts = sorted({term.start_lsn for pair in different for term in pair if term is not None})
        return next((lsn for lsn in starts if not is_same_term(self.find_term(lsn), other.find_term(lsn))), None)

    def agrees_until(self, other: EpochHistory, lsn: Lsn) -> bool:
        """Return whether the two histories give every record up to `lsn` to the same writer."""
        first_lsn = self.find_divergence(other)
        return self.base == other.base and (first_lsn is None or first_lsn > lsn)

    def find_collision(self, other: EpochHistory) -> Lsn | None:
        """Return the start of the first epoch whose number `other` has for another writer, or None."""
        if self.terms == other.terms:
            return None
        others = {term.epoch: term for term in other.terms if term.epoch}
        colliding = (term for term in self.terms if not is_same_term(term, others.get(term.epoch, term)))
        return next((term.start_lsn for term in colliding), None)
