"""Check that a cluster's bucket can restore it, upload what the bucket has lost, and report what can't be replaced.

Requests cost money, so a check lists names and downloads nothing that the zones' record of the bucket has. A check of
an idle cluster makes four requests. The chunks are listed only for an hour after a change, and all redo once a day.
The chunks of a large database are listed less often the more there are, and at least once a day. Beyond 50 GB,
that listing runs between the checks (paced_listing.py).
"""

from __future__ import annotations

import dataclasses
import logging
import math
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass

from aurora_mysql.backup.archiver import Archiver
from aurora_mysql.backup.coverage import (
    Base,
    Gap,
    Loss,
    describe_damage,
    describe_missing_chunks,
    find_gaps,
    find_losses,
)
from aurora_mysql.backup.paced_listing import PacedListing
from aurora_mysql.errors import AuroraError
from aurora_mysql.redo.header import find_commit_time
from aurora_mysql.storage.checkpoints.bucket_record import BucketSummary
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS
from aurora_mysql.storage.checkpoints.missing_chunks import can_list_at_once, find_missing
from aurora_mysql.storage.checkpoints.origin import SNAPSHOT_PREFIX
from aurora_mysql.storage.checkpoints.redo_archive import RedoRange
from aurora_mysql.storage.checkpoints.retention import (
    RestorePoint,
    compute_listing_interval_s,
    correct_times,
    needs_empty_database,
)
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.checkpoints.sweep import NAMES_PER_S
from aurora_mysql.storage.chunks.blob_store import write_quorum
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.util.gil import yield_gil
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN, Lsn
from aurora_mysql.util.threads import start_thread

log = logging.getLogger(__name__)

FULL_INTERVAL_S = 86_400.0
#: Every check covers the objects of this period.
RECENT_S = 3600.0
#: The pause after a check that has failed or found a conflict.
_RETRY_S = 15.0
#: Checks must fail for this long before the health says so.
_MAX_FAILING_S = 45.0
#: A checkpoint that could replace lost chunks is requested for this long after a check.
_CHECKPOINT_REQUEST_S = 60.0
_TICK_S = 1.0

_Manifests = dict[str, Checkpoint | None]


@dataclass(frozen=True, slots=True)
class _ChunkFindings:
    """The chunks that the bucket lacks, and the checkpoints and snapshots that need them."""

    missing: frozenset[str] = frozenset()
    checkpoint_lsns: frozenset[Lsn] = frozenset()
    snapshots: Mapping[str, int] = dataclasses.field(default_factory=dict)


class BucketMonitor:
    """The checks of one writer's term. It does nothing while the cluster has no bucket.

    Args:
        check_settings: arranges another upload of the settings if the bucket lacks them. It raises OSError.
        clock: returns monotonic seconds.

    Attributes:
        losses: the periods that the last check has found unrestorable.
    """

    def __init__(
        self,
        store: CheckpointStore,
        reader: VolumeReader,
        archiver: Archiver,
        *,
        interval_s: float,
        check_settings: Callable[[], None] = lambda: None,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._store, self._reader, self._archiver = store, reader, archiver
        self._interval_s, self._check_settings, self._clock = interval_s, check_settings, clock
        self.losses: list[Loss] = []
        self._summary: BucketSummary | None = None
        self._due_s = self._full_due_s = self._active_until_s = self._wants_checkpoint_until_s = -math.inf
        self._failure: tuple[float, str] | None = None
        self._is_full_requested = self._awaits_checkpoint = self._has_expired_redo = False
        #: The recent redo begins at this LSN. The gaps before it are those of the last full listing.
        self._recent_lsn = FIRST_LSN
        self._gaps: list[Gap] = []
        self._chunks, self._reuploaded = _ChunkFindings(), frozenset[str]()
        self._contents: object = None
        self._chunks_due_s = -math.inf
        self._listing: PacedListing | None = None
        self._stopped = threading.Event()

    def start(self) -> None:
        start_thread(self._run, "bucket-monitor")

    def stop(self) -> None:
        """Stop after the current check, without waiting for it."""
        self._stopped.set()

    @property
    def problems(self) -> list[str]:
        """The reasons why the bucket may not restore the cluster."""
        problems, failure = list(self._summary.problems if self._summary else ()), self._failure
        if failure is not None and self._clock() - failure[0] >= _MAX_FAILING_S:
            problems.append(f"the bucket can't be checked: {failure[1]}")
        return problems

    @property
    def restorable_until_us(self) -> int | None:
        """The time after which the bucket can restore nothing, or None if it can restore the last upload."""
        return next((loss.from_us for loss in self.losses if loss.to_us is None), None)

    @property
    def wants_checkpoint(self) -> bool:
        """True if an instance should take a checkpoint soon, which uploads the chunks that it has."""
        return self._clock() < self._wants_checkpoint_until_s

    @property
    def is_settled(self) -> bool:
        """True if the bucket has been checked in full, the last check has succeeded, and no repair is pending."""
        is_pending = self._is_full_requested or self.wants_checkpoint or self._full_due_s == -math.inf
        return self._failure is None and not is_pending

    def request_full_check(self) -> None:
        self._is_full_requested = True

    def note_checkpoint(self, needed_lsn: Lsn) -> None:
        """Note that a checkpoint has succeeded, and that the redo below `needed_lsn` is about to expire."""
        self._has_expired_redo |= needed_lsn > 1
        if self._awaits_checkpoint:
            self._awaits_checkpoint, self._wants_checkpoint_until_s = False, -math.inf
            self._reuploaded = self._chunks.missing
            self.request_full_check()

    def _run(self) -> None:
        while not self._stopped.is_set():
            self.check_if_due()
            self.continue_listing()
            self._stopped.wait(_TICK_S)

    def continue_listing(self) -> None:
        """List a very large database's chunks for one tick."""
        if self._listing is not None:
            self._listing.advance(round(NAMES_PER_S * _TICK_S))
            if self._listing.needs_check:
                self._due_s = min(self._due_s, self._clock() + _RETRY_S)

    def check_if_due(self) -> None:
        """Run a check if it is time. A failure appears in :attr:`problems` once it lasts."""
        began_s = self._clock()
        if not self._store.location.is_bucket or (began_s < self._due_s and not self._is_full_requested):
            return
        if self._is_full_requested:
            self._is_full_requested, self._full_due_s = False, -math.inf
        try:
            self._summary = self._summary or self._store.record.read_summary()
            is_done = self._check(began_s)
            self._failure = None
        except Exception as error:  # the thread must survive
            if self._failure is None and not self._stopped.is_set():
                is_expected = isinstance(error, AuroraError | OSError)
                log.warning("the bucket can't be checked: %s", error, exc_info=not is_expected)
            is_done, self._failure = False, (self._failure[0] if self._failure else began_s, str(error))
        if is_done:
            self._due_s = min(began_s + self._interval_s, self._full_due_s)
        else:
            self._due_s = self._clock() + min(_RETRY_S, self._interval_s)

    def _check(self, began_s: float) -> bool:
        """Check and repair the bucket. Return False if it has foreign objects."""
        store, bucket = self._store, self._store.location.bucket
        owner = bucket.read_owner()
        is_full = began_s >= self._full_due_s or owner is None
        gaps, recent = self._list_redo(is_full)
        if not is_full and gaps != self._gaps:  # more than the recent objects may be lost
            is_full, (gaps, recent) = True, self._list_redo(True)
        if is_full:  # if this check fails, the next must be a full one too
            self._full_due_s = -math.inf
        with store.lock("beside_others"):  # manifests change, and chunks are deleted, only under the exclusive lock
            listed = {kind: store.manifests.list_all(kind) for kind in (CHECKPOINTS, SNAPSHOTS)}
            known = {kind: self._read_manifests(kind, names) for kind, names in listed.items()}
            foreign = store.select_foreign(filter(None, known[CHECKPOINTS].values()))
            if conflict := self._archiver.history.check(owner, foreign, recent):
                summary = self._summary or BucketSummary()
                self._save(dataclasses.replace(summary, conflict=conflict, problems=(conflict,)))
                return False
            if self._summary is None:  # from now on, every process records the manifests that it writes
                self._save(BucketSummary())
            if owner is None:
                log.warning("the bucket has lost its objects, so the writer uploads those that the cluster still has")
                bucket.claim(store.cluster_id)
            for kind, names in listed.items():
                self._reconcile(kind, names, known[kind])
            contents = self._archiver.archived_lsn, {kind: set(manifests) for kind, manifests in known.items()}
            if contents != self._contents:
                self._contents, self._active_until_s = contents, began_s + RECENT_S + self._interval_s
            is_active = is_full or began_s < self._active_until_s
            if is_active:
                self._check_settings()
            is_due = is_full or (is_active and began_s >= self._chunks_due_s)
            if is_due or (is_active and self._chunks.missing) or (self._listing and self._listing.needs_check):
                self._chunks = self._find_missing_chunks(known, is_due=is_due)
                states = (state for manifests in known.values() for state in filter(None, manifests.values()))
                if is_due:
                    self._chunks_due_s = began_s + compute_listing_interval_s(states)
        summary = self._build_summary(known[CHECKPOINTS], is_full)
        bases = self._list_bases(known[CHECKPOINTS], summary)
        if is_full and self._refill(gaps, min(bases).lsn + 1 if bases else FIRST_LSN):
            gaps, recent = self._list_redo(True)
        after_gaps_lsn = max((gap.last_lsn + 1 for gap in gaps), default=FIRST_LSN)
        self._gaps, self._recent_lsn = gaps, min((span.first_lsn for span in recent), default=after_gaps_lsn)
        self._report(summary, bases, known[SNAPSHOTS])
        if is_full:
            self._full_due_s = began_s + FULL_INTERVAL_S
        return True

    # -- redo ---------------------------------------------------------------------------------------------------

    def _list_redo(self, is_full: bool) -> tuple[list[Gap], list[RedoRange]]:
        """Return all gaps in the uploaded redo, and the recent objects, which include the newest."""
        from_lsn = FIRST_LSN if is_full else self._recent_lsn
        recent: list[RedoRange] = []
        # The archiver has yet to look for the records that the volume has, if it has not uploaded anything.
        to_lsn = max(self._archiver.archived_lsn, self._reader.first_lsn() - 1)
        since_us = time.time_ns() // 1000 - round((RECENT_S + self._interval_s) * 1e6)

        def list_spans() -> Iterator[RedoRange]:
            for span in self._store.archive.list_ranges(from_lsn, intact=True):
                if 0 < span.time_us < since_us:
                    recent.clear()
                recent.append(span)
                yield span

        gaps = find_gaps(list_spans(), from_lsn, to_lsn)
        return [gap for gap in self._gaps if gap.last_lsn < from_lsn] + gaps, recent

    def _refill(self, gaps: list[Gap], needed_lsn: Lsn) -> bool:
        """Upload the missing records that the volume has. Return whether there were any."""
        from_lsn = max(needed_lsn, self._reader.first_lsn())
        ranges = [(max(gap.first_lsn, from_lsn), gap.last_lsn) for gap in gaps if gap.last_lsn >= from_lsn]
        for first_lsn, last_lsn in ranges:
            log.warning("the bucket has lost the redo %d..%d, which is uploaded again", first_lsn, last_lsn)
            self._archiver.upload_again(first_lsn, last_lsn)
        return bool(ranges)

    # -- manifests and chunks -----------------------------------------------------------------------------------

    def _read_manifests(self, kind: str, listed: set[str]) -> _Manifests:
        """Return the manifests that the bucket or the record has. One that is damaged in both is None."""
        store, manifests = self._store, _Manifests()
        for name in listed | store.record.list_names(kind):
            state = store.record.read(kind, name)
            manifests[name] = state or (store.manifests.read_surely(kind, name) if name in listed else None)
            yield_gil()
        return manifests

    def _reconcile(self, kind: str, listed: set[str], manifests: _Manifests) -> None:
        """Make the bucket and the record agree, and remove from `manifests` those that were deleted on purpose."""
        store, zones = self._store, self._store.location.zones
        copies, answered = store.record.count_copies(kind)
        for name, state in list(manifests.items()):
            # The cluster that is restored from such a snapshot deletes it, and has no access to the record.
            is_released = kind == SNAPSHOTS and name.startswith(SNAPSHOT_PREFIX)
            if name in listed:
                if state is not None and copies[name] < answered:
                    store.record.add(kind, name, state)
            elif state is not None and copies[name] >= write_quorum(zones) and not is_released:
                log.warning("the bucket has lost the manifest %s/%s, which is uploaded again", kind, name)
                store.manifests.write(kind, name, state)
            else:  # a zone was away when the manifest was deleted, unless one that is away now has it too
                del manifests[name]
                if is_released or answered == len(zones):
                    store.record.remove(kind, name)

    def _find_missing_chunks(self, known: Mapping[str, _Manifests], *, is_due: bool) -> _ChunkFindings:
        by_name = {(kind, name, one.lsn): one for kind in known for name, one in known[kind].items() if one is not None}
        if can_list_at_once(states := list(by_name.values())):
            missing, self._listing = find_missing(states, self._store.chunks), None
        else:
            self._listing = self._listing or PacedListing(self._store)
            missing = self._listing.check(states, self._chunks.missing, is_due=is_due)
        lacking = {key: names for key, names in zip(by_name, missing, strict=True) if names}
        return _ChunkFindings(
            frozenset(name for names in lacking.values() for name in names),
            frozenset(lsn for kind, _, lsn in lacking if kind == CHECKPOINTS),
            {name: len(names) for (kind, name, _), names in lacking.items() if kind == SNAPSHOTS},
        )

    # -- results ------------------------------------------------------------------------------------------------

    def _build_summary(self, checkpoints: _Manifests, is_full: bool) -> BucketSummary:
        store, last = self._store, self._summary or BucketSummary()
        first_commit_us, shortening = last.first_commit_us, last.shortening
        if is_full:
            shortening = store.shortening.read() or shortening
        if not first_commit_us and self._reader.first_lsn() <= 1:
            first_commit_us = find_commit_time(self._reader.read, FIRST_LSN)
        elif not first_commit_us and is_full:
            first = next(store.archive.list_ranges(), None)
            first_commit_us = first.time_us if first is not None and first.first_lsn == 1 else 0
        incomplete = self._chunks.checkpoint_lsns
        states = (state for state in checkpoints.values() if state is not None)
        points = [RestorePoint(state.lsn, state.time_us) for state in states if state.lsn not in incomplete]
        now_us, window_us = time.time_ns() // 1000, round(store.retention.window_s * 1e6)
        points = correct_times(points, store.clock.read_history(), now_us)
        is_needed = needs_empty_database(points, now_us, window_us) and shortening is None
        if points and (self._has_expired_redo or not is_needed):
            first_commit_us = 0
        return BucketSummary(first_commit_us, shortening, tuple(sorted(incomplete)))

    def _list_bases(self, checkpoints: _Manifests, summary: BucketSummary) -> list[Base]:
        bases = [Base(ZERO_LSN, summary.first_commit_us)] if summary.first_commit_us else []
        for name, state in checkpoints.items():
            if state is not None:
                bases.append(Base(state.lsn, state.time_us, state.lsn not in summary.incomplete_lsns))
            elif name.isdigit():
                bases.append(Base(Lsn(name), 0, is_complete=False))
        return bases

    def _report(self, summary: BucketSummary, bases: list[Base], snapshots: _Manifests) -> None:
        window_start_us = time.time_ns() // 1000 - round(self._store.retention.window_s * 1e6)
        has_commits = bool(bases) or self._reader.first_lsn() > 1
        self.losses = find_losses(bases, self._gaps, window_start_us) if has_commits else []
        damaged = {name: describe_missing_chunks(count) for name, count in self._chunks.snapshots.items()}
        damaged |= {name: "its manifest is damaged" for name, state in snapshots.items() if state is None}
        problems = tuple(describe_damage(self.losses, damaged))
        for problem in set(problems) - set(self._summary.problems if self._summary else ()):
            log.error("%s", problem)
        self._save(dataclasses.replace(summary, problems=problems))
        is_newest_complete = max(bases).is_complete if bases else not has_commits
        if self._chunks.missing - self._reuploaded or not is_newest_complete:
            self._awaits_checkpoint, self._wants_checkpoint_until_s = True, self._clock() + _CHECKPOINT_REQUEST_S
        self._reuploaded &= self._chunks.missing

    def _save(self, summary: BucketSummary) -> None:
        self._summary = summary
        if not self._stopped.is_set():
            self._store.record.write_summary(summary)
