"""A new writer's takeover of the volume: find the copies, fence them, scan them, decide (quorum/recovery.py)."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from aurora_mysql.errors import FencedError, QuorumLostError, StorageError, VolumeFormatError
from aurora_mysql.storage.copies.format import Fence
from aurora_mysql.storage.io.disk import LOCAL_DISK, Disk
from aurora_mysql.storage.io.runtime import THREADS, Runtime
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import CopyLayout, default_layout
from aurora_mysql.storage.quorum.membership import READ_QUORUM, Membership
from aurora_mysql.storage.quorum.recovery import CopyExtent, CopyReport, RecoveryDecision, authoritative_history, decide
from aurora_mysql.storage.remote.locator import Copy, Locator, get_locator
from aurora_mysql.storage.volume.divergence import has_colliding_records
from aurora_mysql.storage.volume.location_hints import LocationHintFiles
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)
#: How long recovery waits for slow copies at each of its steps, once enough have answered.
_GRACE_S = 0.5


@dataclass(frozen=True, slots=True)
class TakeoverResult:
    """The result of a takeover.

    `trusted` copies have all they ever acknowledged. `scls` covers the scanned copies that had the recovered history.
    """

    copies: tuple[Copy, ...]
    fence: Fence
    decision: RecoveryDecision
    membership: Membership
    trusted: frozenset[int]
    scls: Mapping[int, Lsn]
    disk: Disk
    locator: Locator


@dataclass(frozen=True, slots=True)
class _CopyProbe:
    """A copy's state before it is fenced. `history` is None if it can't be read."""

    fence_epoch: int
    history: EpochHistory | None


class _Answer(Protocol):
    @property
    def history(self) -> EpochHistory | None: ...


class Takeover:
    """One attempt to take over the volume in the data directory `root`, whose first membership was `initial`."""

    def __init__(
        self, root: Path, initial: Membership, cluster_id: str, disk: Disk, runtime: Runtime, locator: Locator
    ) -> None:
        self._root, self._initial, self._cluster_id = root, initial, cluster_id
        self._disk, self._runtime, self._locator = disk, runtime, locator
        self._refused: dict[CopyLayout, VolumeFormatError] = {}
        #: Errors from opening copies. They are logged only once the membership shows that the copy is a member.
        self._failures: dict[CopyLayout, Exception] = {}

    def run(self, hints: Iterable[CopyLayout], min_epoch: int) -> TakeoverResult:
        """Fence earlier writers and recover, with an epoch of at least `min_epoch`.

        Raises:
            QuorumLostError: too few complete copies. VolumeFormatError: another cluster's or a newer format.
            FencedError: another writer opened at the same time and won.
        """
        hinted = [location.resolve(self._root) for location in hints]
        start = list(dict.fromkeys([*self._initial.layouts(self._root), *hinted]))
        probes = self._visit_all(start, _probe_copy)
        locations = self._current_members(probes.values())
        members = {location.id for location in locations if location in probes}
        if not self._newest_membership(probes.values()).can_read(members):
            raise QuorumLostError(
                f"only {len(members)} copies of the volume can be read, recovery needs {READ_QUORUM} of 6"
            )
        fence_epoch = max(answer.fence_epoch for answer in probes.values())
        fence = Fence(max(min_epoch, fence_epoch + 1), self._disk.entropy(16))
        fenced = self._visit_all(
            list(dict.fromkeys([*start, *probes, *locations])), lambda copy: _fence_copy(copy, fence)
        )
        locations = self._current_members([report for report in fenced.values() if report.trusted])
        reports = [fenced[location] for location in locations if location in fenced]
        history = authoritative_history([*reports, *_former_members(fenced, locations)], self._initial)
        own = {report.id: report.history for report in reports if report.trusted}
        copies = tuple(self._locator.copy(location, self._cluster_id, self._disk) for location in locations)
        complete = [copy for copy in copies if copy.id in own]
        extents = self._run_all(lambda copy: _try_scan(copy, own[copy.id], history), complete, READ_QUORUM)
        decision = decide(extents, history, fence.epoch, self._initial)
        decision = replace(decision, history=decision.history.with_writer(fence.writer_id))
        scanned = {extent.id for extent in extents}
        trusted = frozenset(copy for copy in own if copy in scanned or own[copy].find_collision(history) is None)
        # Records above the VDL are void. A copy that joins late must not count them for new records with their LSNs.
        scls = {one.id: min(one.scl, decision.vdl) for one in extents if own[one.id].find_divergence(history) is None}
        membership = history.membership or self._initial
        return TakeoverResult(copies, fence, decision, membership, trusted, scls, self._disk, self._locator)

    def _newest_membership(self, answers: Iterable[_Answer]) -> Membership:
        histories = [answer.history for answer in answers if answer.history is not None]
        newest = max(histories, key=lambda history: history.version, default=EpochHistory())
        return newest.membership or self._initial

    def _current_members(self, answers: Iterable[_Answer]) -> list[CopyLayout]:
        """Return the copies of the newest membership in `answers`.

        Another cluster's id or a newer format is an error for a member. A former member's directory may hold anything.
        """
        locations = list(self._newest_membership(answers).layouts(self._root))
        for location in locations:
            if (failure := self._failures.pop(location, None)) is not None:
                log.warning("copy %d can't be opened: %s", location.id, failure)
            if location in self._refused:
                raise self._refused[location]
        return locations

    def _visit_all[A: _Answer](self, start: Sequence[CopyLayout], work: Callable[[Copy], A]) -> dict[CopyLayout, A]:
        """Run `work` on the copies at `start` and, transitively, on all copies that their histories name."""
        answers: dict[CopyLayout, A] = {}
        visited: set[CopyLayout] = set()
        locations, enough = list(start), READ_QUORUM
        while locations:
            visited.update(locations)
            copies = [self._locator.copy(location, self._cluster_id, self._disk) for location in locations]
            results = self._run_all(lambda copy: self._try_visit(copy, work), copies, enough)
            answers.update({copy.layout: answer for copy, answer in results})
            named = (
                location
                for _, answer in results
                if answer.history is not None and answer.history.membership is not None
                for location in answer.history.membership.layouts(self._root)
            )
            locations, enough = [location for location in dict.fromkeys(named) if location not in visited], 0
        return answers

    def _try_visit[A: _Answer](self, copy: Copy, work: Callable[[Copy], A]) -> tuple[Copy, A] | None:
        try:
            return copy, work(copy)
        except VolumeFormatError as error:
            self._refused[copy.layout] = error
        except FencedError:
            raise
        except (StorageError, OSError) as error:
            self._failures[copy.layout] = error
        return None

    def _run_all[T](self, work: Callable[[Copy], T | None], copies: Sequence[Copy], enough: int) -> list[T]:
        """Run `work` concurrently. Return all answers, or at least `enough` once the grace period is over."""
        return [answer for answer in self._runtime.run_all(work, copies, enough, _GRACE_S) if answer is not None]


def fence_writers(root: Path, cluster_id: str) -> TakeoverResult:
    """Keep every present writer of the volume from committing, and open no epoch. Raises like :meth:`Takeover.run`."""
    layout = default_layout(root)
    takeover = Takeover(root, Membership.initial(layout, root), cluster_id, LOCAL_DISK, THREADS, get_locator(root))
    return takeover.run(LocationHintFiles(layout).load(), 0)


def _former_members(reports: dict[CopyLayout, CopyReport], locations: Sequence[CopyLayout]) -> list[CopyReport]:
    """Return the reports of replaced copies. They are in no quorum, but their histories still count."""
    ids = {location.id for location in locations}
    return [report for report in reports.values() if report.id not in ids]


def _probe_copy(copy: Copy) -> _CopyProbe:
    copy.check_identity()
    fence_epoch = copy.read_fence().epoch
    try:
        return _CopyProbe(fence_epoch, copy.read_history())
    except VolumeFormatError:
        raise
    except (StorageError, OSError) as error:
        log.warning("copy %d has no history: %s", copy.id, error)
        return _CopyProbe(fence_epoch, None)


def _fence_copy(copy: Copy, fence: Fence) -> CopyReport:
    copy.check_identity()
    copy.raise_fence(fence)
    return CopyReport(copy.id, copy.is_complete(), copy.read_history())


def _try_scan(copy: Copy, own: EpochHistory, history: EpochHistory) -> CopyExtent | None:
    try:
        if has_colliding_records(copy, own, history):
            log.warning("copy %d has the records of another history", copy.id)
            return None
        scl, last_cpl, damaged = copy.scan_extent(history)
    except (StorageError, OSError) as error:
        log.warning("copy %d can't be read: %s", copy.id, error)
        return None
    return None if damaged else CopyExtent(copy.id, scl, last_cpl)
