"""Deliberate bugs that each break one rule of the volume protocol, to verify that the simulator detects them.

The core has no switch for a bug. A rule of its log is broken by falsifying an input or by dropping an output.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from aurora_mysql.storage.copies.format import Fence, SegmentHeader
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.copies.segment import SegmentFile
from aurora_mysql.storage.quorum import membership, recovery
from aurora_mysql.storage.quorum.copy_health import CopyHealth
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.membership import Membership, MembershipChange
from aurora_mysql.storage.quorum.recovery import CopyExtent, CopyReport, RecoveryDecision
from aurora_mysql.storage.volume import lease, takeover, truncation, volume, write_quorum
from aurora_mysql.storage.volume.copy_writer import CopyWriter
from aurora_mysql.storage.volume.lease import WriterLease
from aurora_mysql.storage.volume.local_writer import LocalCopyWriter
from aurora_mysql.storage.volume.peers import Peers
from aurora_mysql.storage.volume.scrubber import Scrubber
from aurora_mysql.storage.volume.truncation import LogTruncator
from aurora_mysql.storage.volume.write_quorum import WriteQuorum
from tests.simulation.drives import SharedFile, SimFile
from tests.simulation.log_driver import SimLog
from tests.simulation.service_disk import AppenderFile

#: Sets an attribute for the time of a test: pytest's monkeypatch.setattr.
Patch = Callable[[object, str, Any], None]


@dataclass(frozen=True)
class Mutation:
    """A bug that `apply` injects and `faults` expose. `seeds` detected it before; `says` is part of the violation's
    text.
    """

    name: str
    apply: Callable[[Patch], None]
    faults: tuple[str, ...]
    seeds: tuple[int, ...] = ()
    says: str = ""


def skip_fence_reads(patch: Patch, is_skipped: Callable[[list[str]], bool]) -> None:
    """Make the log see its own fence in the jobs whose kinds of steps satisfy `is_skipped`."""

    def read_fence(self: SimLog, shared: SharedFile, steps: list[tuple[str, int, bytes, int]]) -> bytes:
        return self.own_fence if is_skipped([kind for kind, *_ in steps]) else shared.file.read()

    patch(SimLog, "read_fence", read_fence)


def _write_quorum_of_three(patch: Patch) -> None:
    patch(write_quorum, "WRITE_QUORUM", 3)
    patch(membership, "WRITE_QUORUM", 3)


def _read_quorum_of_two(patch: Patch) -> None:
    patch(membership, "READ_QUORUM", 2)


def _no_fence_check_after_sync(patch: Patch) -> None:
    patch(LocalCopyWriter, "_verify", lambda self: None)
    skip_fence_reads(patch, lambda kinds: "write_synced" in kinds)
    patch(AppenderFile, "has_fence", lambda self, fence: True)


def _acknowledged_before_the_sync(patch: Patch) -> None:
    patch(SimFile, "write_synced", lambda self, pieces, at: self.write_at(b"".join(pieces), at))


def _undecided_tails_stay(patch: Patch) -> None:
    """Nothing is truncated: each copy keeps what it happens to have above the VDL."""
    patch(EpochHistory, "end_lsn", lambda self, epoch: None)
    patch(EpochHistory, "is_void_segment", lambda self, epoch, start: False)


def _recovered_tail_shown_at_once(patch: Patch) -> None:
    def start(self: volume.Volume) -> None:
        for writer in self.quorum.writers.values():
            writer.start()

    patch(volume.Volume, "_start", start)
    patch(volume.Volume, "vdl", volume.Volume.target_lsn)


def _refilling_copies_trusted(patch: Patch) -> None:
    patch(LocalCopy, "is_complete", lambda self: True)


def _recovered_tail_not_synced(patch: Patch) -> None:
    patch(SegmentFile, "sync_and_drop_cache", lambda self: None)


def _lost_copies_rejoin_empty(patch: Patch) -> None:
    def fill(self: CopyWriter, scl: int) -> int:
        self.scl = self._owner.target_lsn
        return self.scl

    patch(CopyWriter, "_fill", fill)


def _shortest_log_wins(patch: Patch) -> None:
    def decide(
        extents: Sequence[CopyExtent], history: EpochHistory, epoch: int, initial: Membership
    ) -> RecoveryDecision:
        vdl = max(history.start_lsn - 1, min(extent.last_cpl for extent in extents))
        return RecoveryDecision(vdl, history.with_epoch(epoch, vdl + 1), ())

    patch(takeover, "decide", decide)


def _commits_end_anywhere(patch: Patch) -> None:
    original = recovery.decide

    def decide(
        extents: Sequence[CopyExtent], history: EpochHistory, epoch: int, initial: Membership
    ) -> RecoveryDecision:
        return original([dataclasses.replace(e, last_cpl=e.scl) for e in extents], history, epoch, initial)

    patch(takeover, "decide", decide)


def _nonce_ignored(patch: Patch) -> None:
    patch(Fence, "__eq__", lambda self, other: isinstance(other, Fence) and self.epoch == other.epoch)
    patch(Fence, "__hash__", lambda self: hash(self.epoch))
    patch(AppenderFile, "has_fence", lambda self, fence: Fence.decode(self.shared.file.read()) == Fence.decode(fence))
    patch(LocalCopyWriter, "_verify", LocalCopyWriter._verify_paths)
    patch(LocalCopyWriter, "sees_own_fence", lambda self: Fence.decode(self._watch.read()) == self._fence)


def _scrubber_disabled(patch: Patch) -> None:
    patch(Scrubber, "start", lambda self: None)


def _copies_read_again(patch: Patch) -> None:
    """Make every copy startup reread its copy, which widens the race windows. This alone is not a bug."""
    original = volume.Volume._create_writer
    patch(volume.Volume, "_create_writer", lambda self, copy, read_scl=None: original(self, copy))


def _zombies_clean_up(patch: Patch) -> None:
    """A superseded writer keeps deleting segments."""
    _copies_read_again(patch)
    patch(LocalCopy, "remove_segment", lambda self, name, fence: self.disk.remove(self.path / name.file_name()))


def _batches_after_withdrawal_lost(patch: Patch) -> None:
    """A slow copy rejoins without the records that it missed."""
    patch(volume.Volume, "target_lsn", property(lambda self: self._recovered_lsn))
    join = volume.Volume.join
    patch(volume.Volume, "join", lambda self, writer, scl: join(self, writer, max(scl, self.vdl)))


def _only_the_new_copies_counted(patch: Patch) -> None:
    """A membership change needs no quorum of the old members."""

    def sets(self: Membership) -> tuple[tuple[int, ...], ...]:
        return self._sets()[-1:] if self.phase == "replacing" else self._sets()[:1]

    patch(Membership, "write_sets", property(sets))
    patch(MembershipChange, "write_sets", property(lambda self: self.newest.write_sets))


def _change_takes_effect_at_once(patch: Patch) -> None:
    def recorded(self: MembershipChange, copy: int, number: int) -> bool:
        if self.proposed is None or number != self.proposed.number:
            return False
        self.current, self.proposed = self.proposed, None
        return True

    patch(MembershipChange, "acknowledge", recorded)


def _replaced_copies_still_count(patch: Patch) -> None:
    """Recovery uses the initial membership and ignores the recorded one."""
    original = recovery.authoritative_history

    def stale(reports: Sequence[CopyReport], initial: Membership) -> EpochHistory:
        plain = [dataclasses.replace(r, history=dataclasses.replace(r.history, membership=None)) for r in reports]
        return original(plain, initial)

    patch(takeover, "authoritative_history", stale)
    patch(takeover.Takeover, "_newest_membership", lambda self, answers: self._initial)


def _departed_copy_counts(patch: Patch) -> None:
    """Recovery still counts the departing copy after a membership change is decided."""
    patch(
        Membership,
        "can_read",
        lambda self, ids: any(len(set(six) & set(ids)) >= membership.READ_QUORUM for six in self._sets()),
    )


def _preallocated_segment_trusted(patch: Patch) -> None:
    """An empty preallocated segment counts as proof that the copy has all earlier records."""
    original = SegmentHeader.decode
    patch(SegmentHeader, "decode", lambda data: dataclasses.replace(original(data), ahead=False))


def _history_before_the_fill(patch: Patch) -> None:
    """A copy records the new epoch before it has all earlier records."""
    fill = CopyWriter._fill

    def early(self: CopyWriter, scl: int) -> int:
        self._store_history()
        return fill(self, scl)

    patch(CopyWriter, "_fill", early)


def _collected_under_copies_behind(patch: Patch) -> None:
    patch(Peers, "advance_truncation", lambda self, below_lsn, hold_bytes: below_lsn)


def _fences_not_verified(patch: Patch) -> None:
    """A rebuilt copy counts as complete without checking the other copies' fences."""
    patch(Peers, "verify_no_later_writer", lambda self, without: None)


def _join_without_recheck(patch: Patch) -> None:
    """A copy joins where its refill ended, even if the VDL or the membership has changed since."""
    _copies_read_again(patch)
    original = volume.Volume.join

    def join(self: volume.Volume, writer: CopyWriter, scl: int) -> bool:
        writer.history = self.history
        return original(self, writer, self.target_lsn)

    patch(volume.Volume, "join", join)


def _slow_copies_stay_out(patch: Patch) -> None:
    """A copy that was excluded as slow is never readmitted."""
    patch(CopyHealth, "record_probe", lambda self, copy, seconds, now_s: False)


def _slow_copies_never_needed(patch: Patch) -> None:
    """A slow copy stays excluded even when the quorum needs it."""
    patch(WriteQuorum, "can_exclude", lambda self, writer: True)


def _every_copy_a_tail(patch: Patch) -> None:
    """No copy keeps the older redo."""
    patch(truncation, "trimmable_copies", lambda membership, begins, needed_from: frozenset(begins))


def _shortened_without_a_checkpoint(patch: Patch) -> None:
    """Tail copies drop redo that no checkpoint covers."""
    original = LogTruncator._trim_tail_copies
    patch(
        LogTruncator,
        "_trim_tail_copies",
        lambda self, needed_from, below_lsn: original(self, needed_from, self._volume.vdl + 1),
    )


def _earlier_leases_ignored(patch: Patch) -> None:
    patch(WriterLease, "wait_for_earlier_leases", WriterLease.is_valid)


def _one_lease_is_enough(patch: Patch) -> None:
    patch(lease, "quorum_until_s", lambda membership, leases: max(leases.values(), default=0.0))


MUTATIONS = (
    Mutation("write quorum of three", _write_quorum_of_three, ("race_apart", "cut", "failover", "az_plus_one"), (4,)),
    Mutation("read quorum of two", _read_quorum_of_two, ("relay", "slow"), (75,)),
    Mutation("no fence check after the sync", _no_fence_check_after_sync, ("zombie", "failover", "race"), (2,)),
    Mutation("acknowledged before the sync", _acknowledged_before_the_sync, ("power",), (1,)),
    Mutation("undecided tails stay", _undecided_tails_stay, ("power", "zombie", "failover", "offline"), (1,)),
    Mutation("recovered tail shown at once", _recovered_tail_shown_at_once, ("relay",), (2,)),
    Mutation("refilling copies trusted", _refilling_copies_trusted, ("relay", "az_plus_one"), (19,)),
    Mutation("recovered tail not synced", _recovered_tail_not_synced, ("kill", "power"), (17,)),
    Mutation("lost copies rejoin empty", _lost_copies_rejoin_empty, ("lose",), (0,)),
    Mutation("shortest log wins", _shortest_log_wins, ("kill", "power", "slow"), (0,)),
    Mutation("commits end anywhere", _commits_end_anywhere, ("kill", "power"), (12,)),
    Mutation("nonce ignored", _nonce_ignored, ("race_apart", "race"), (0,)),
    Mutation("zombies clean up", _zombies_clean_up, ("sleeper",), (5,)),
    Mutation("nobody scrubs", _scrubber_disabled, ("rot",), (1,)),
    Mutation("slow copies don't catch up", _batches_after_withdrawal_lost, ("slow", "full", "errors"), (4,)),
    Mutation("only the new copies counted", _only_the_new_copies_counted, ("handover",), (0,)),
    Mutation("change takes effect at once", _change_takes_effect_at_once, ("handover",), (14,)),
    Mutation("replaced copies still count", _replaced_copies_still_count, ("replace", "kill"), (0,)),
    Mutation("either six for ever", _departed_copy_counts, ("handover",), (196,)),
    Mutation("made ahead means begun", _preallocated_segment_trusted, ("kill", "power"), (6,), "a last writer to open"),
    Mutation(
        "collected under copies behind",
        _collected_under_copies_behind,
        ("collect", "cut", "az_plus_one"),
        (158,),
    ),
    Mutation("obedience not proved", _fences_not_verified, ("revenant",), (26,)),
    Mutation("joined whatever came meanwhile", _join_without_recheck, ("fail_under_load", "errors"), (0,)),
    Mutation("slow copies stay out", _slow_copies_stay_out, ("drag",), (0,), "to come back"),
    Mutation("slow copies never needed", _slow_copies_never_needed, ("drag",), (0,), "to be called back"),
    Mutation("every copy a tail", _every_copy_a_tail, ("shorten", "kill"), (0,), "writer to open"),
    Mutation(
        "shortened without a checkpoint", _shortened_without_a_checkpoint, ("shorten", "kill"), (1,), "to be whole"
    ),
    Mutation("history before the fill", _history_before_the_fill, ("relay", "lose"), (15,)),
)

#: Mutations that apply only to multi-machine volumes.
LEASE_MUTATIONS = (
    Mutation("earlier leases ignored", _earlier_leases_ignored, ("partition",), (), "answers a read"),
    Mutation("one lease is enough", _one_lease_is_enough, ("partition",), (), "answers a read"),
)
#: Mutations that are repeated across machines, each with a seed that detects it there.
_NETWORK_SEEDS = {
    "write quorum of three": 227, "read quorum of two": 56, "either six for ever": 1018,
    "no fence check after the sync": 0, "acknowledged before the sync": 0, "undecided tails stay": 10,
    "recovered tail shown at once": 6, "recovered tail not synced": 3, "lost copies rejoin empty": 0,
    "shortest log wins": 1, "commits end anywhere": 54, "nonce ignored": 0,
    "nobody scrubs": 2, "slow copies don't catch up": 7, "only the new copies counted": 44,
    "change takes effect at once": 11, "replaced copies still count": 2, "slow copies stay out": 0,
    "slow copies never needed": 1, "every copy a tail": 9, "shortened without a checkpoint": 16,
    "history before the fill": 80,
}  # fmt: skip
NETWORK_MUTATIONS = tuple(
    dataclasses.replace(one, name=f"{one.name}, apart", faults=(*one.faults, "far"), seeds=(_NETWORK_SEEDS[one.name],))
    for one in MUTATIONS
    if one.name in _NETWORK_SEEDS
)
