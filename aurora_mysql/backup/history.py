"""Reads a cluster's restorable history from its data directory, running or not, or from its bucket alone."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from functools import partial
from pathlib import Path
from typing import NamedTuple, NotRequired, TypedDict

from aurora_mysql.backup.archived_redo import (
    ReadRedo,
    find_end_before,
    find_last_commit,
    read_archive,
    read_with_archive,
)
from aurora_mysql.backup.lineage import is_foreign_checkpoint
from aurora_mysql.backup.placement import END_LSN, Bounds, NotRetainedError, find_nearest, find_shown_positions, place
from aurora_mysql.backup.times import Position, Target, format_instant
from aurora_mysql.encryption.redo_cipher import redo_cipher
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.archive import archive, unarchive
from aurora_mysql.redo.header import find_commit_time, peek_commit_time
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS
from aurora_mysql.storage.checkpoints.missing_chunks import can_list_at_once, is_complete
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.store import CHUNK_BYTES
from aurora_mysql.storage.quorum.layout import Record, default_layout
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.util.clock_periods import ClockHistory, read_clock
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN, Lsn

_FindEarliest = Callable[[Sequence[Checkpoint]], tuple[int, Lsn]]


class RestorePoint:
    """A checkpoint plus the redo up to the last commit at or before `until_us` (None for the newest commit).

    The commits up to `min_lsn` are included whatever their times. Both parts stay pinned while in use. `lsn` and
    `time_us` describe the last included commit, and are final once :meth:`redo_chunks` or :meth:`records` is exhausted.
    """

    def __init__(
        self,
        store: CheckpointStore,
        read: ReadRedo,
        base: Checkpoint,
        vdl: Lsn,
        until_us: int | None,
        *,
        min_lsn: Lsn = ZERO_LSN,
        has_later_commits: bool = False,
    ) -> None:
        self.base, self._min_lsn, self._has_later_commits = base, min_lsn, has_later_commits
        self.lsn, self.time_us = base.lsn, base.time_us
        self.store, self._read, self._vdl, self._until_us = store, read, vdl, until_us

    @property
    def max_lsn(self) -> Lsn:
        """`lsn` will not exceed this."""
        return self._vdl

    @property
    def is_latest(self) -> bool:
        """True if no known commit follows `lsn`."""
        return self.lsn >= self._vdl and not self._has_later_commits

    def locate(self) -> None:
        """Scan the redo only to determine `lsn` and `time_us`."""
        for _ in self._read_redo():
            pass

    def write_file(self, target: Path) -> None:
        """Write the DuckDB file of `base` to `target`. Nothing is written for the empty database."""
        self.store.write_file(self.base, target)

    def records(self) -> Iterator[Record]:
        """Yield the records of the complete commits after the file of `base`, in order.

        Raises:
            StorageError: if a required record can't be read.
        """
        if self.base.redo:
            yield from unarchive(self.store.read_redo(self.base))
        yield from self._read_redo()

    def _read_redo(self) -> Iterator[Record]:
        base = self.base
        next_lsn = base.lsn + 1
        time_us = base.time_us
        for record in self._read(next_lsn, self._vdl):
            if record.lsn != next_lsn:
                break
            began_us = peek_commit_time(record)
            if began_us is not None:
                if self._until_us is not None and began_us > self._until_us and record.lsn > self._min_lsn:
                    return
                time_us = began_us
            yield record
            next_lsn += 1
            if record.cpl:
                self.lsn, self.time_us = record.lsn, time_us
        if next_lsn <= self._vdl:
            raise StorageError(
                f"the redo has no readable record {next_lsn}, which follows {format_instant(self.time_us)}"
            )

    def redo_chunks(self) -> Iterator[bytes]:
        """Yield :meth:`records` as chunks of archived redo."""
        records = self.records()
        first = next(records, None)
        if first is not None:
            yield from archive(itertools.chain((first,), records), self.base.base_lsn + 1, CHUNK_BYTES)


class HistorySummary(NamedTuple):
    """The time and LSN of the earliest state, the checkpoints (newest first), and what has shortened the window."""

    earliest: tuple[int, Lsn]
    checkpoints: Sequence[Checkpoint]
    shortened_by: str | None


class BackupHistory:
    """The checkpoints and redo from which a cluster's earlier states can be restored.

    Args:
        root: the data directory.
        vdl: the running cluster's VDL, or None if it is stopped.
        medium: the storage backend of its chunks.
        key: the root key of an encrypted cluster. Snapshots can be listed, exported and deleted without it.
    """

    def __init__(
        self,
        root: Path,
        cluster_id: str,
        vdl: Lsn | None,
        medium: ChunkBackend = ChunkBackend(),
        key: RootKey | None = None,
    ) -> None:
        layout = default_layout(root)
        self.medium, self.key = medium, key
        self.reader = VolumeReader(root, layout, cluster_id, cipher=redo_cipher(key, cluster_id))
        is_foreign = partial(is_foreign_checkpoint, self.reader)
        self.store = CheckpointStore(root / "volume", cluster_id, backend=medium, root=key, is_foreign=is_foreign)
        self._vdl = vdl

    def vdl(self) -> Lsn:
        """Return the VDL. Raises StorageError if the volume can't be read."""
        return self.reader.recoverable_vdl() if self._vdl is None else self._vdl

    def read_redo(self, read_volume: ReadRedo, from_lsn: Lsn, to_lsn: Lsn, previous_us: int = 0) -> Iterator[Record]:
        """Yield the records in the range from `read_volume` or the archive, up to the first that both lack."""
        return read_with_archive(read_volume, self.reader.first_lsn, self.store.archive, from_lsn, to_lsn, previous_us)

    def earliest(self) -> tuple[int, Lsn]:
        """Return the commit time (Unix microseconds) and LSN of the earliest restorable state.

        If the log is complete, that is the time of the first commit, which creates the administrator.

        Raises:
            StorageError: if there is neither a complete log nor a checkpoint.
        """
        return self.summarize().earliest

    def summarize(self, window_s: float = 0.0) -> HistorySummary:
        """Return what a status reports. A bucket gets no request once it was checked. Raises like :meth:`earliest`."""
        store = self.store
        store.location.refresh()
        if (summary := store.record.read_summary()) is None:
            checkpoints = store.summarize()
            earliest = self._correct_earliest(self.find_earliest(checkpoints))
            return HistorySummary(earliest, checkpoints, store.shortening.find_cause(window_s))
        checkpoints = sorted(store.record.read_nearest(CHECKPOINTS), key=lambda one: one.lsn, reverse=True)
        complete = [checkpoint for checkpoint in checkpoints if checkpoint.lsn not in summary.incomplete_lsns]
        earliest = self._find_log_start() or _choose_earliest(summary.first_commit_us, complete or checkpoints)
        last = summary.shortening
        is_shortened = last is not None and last.is_in_effect(time.time_ns() // 1000, window_s)
        cause = last.cause if last and is_shortened else None
        return HistorySummary(self._correct_earliest(earliest), checkpoints, cause)

    def list_snapshot_names(self) -> list[str]:
        """Return the snapshots' names in order. A bucket gets no request once it was checked. Raises StorageError."""
        if self.store.record.read_summary() is None:
            return [snapshot.name for snapshot in self.store.snapshots()]
        return sorted(self.store.record.list_names(SNAPSHOTS))

    def find_earliest(self, checkpoints: Sequence[Checkpoint]) -> tuple[int, Lsn]:
        """Return the commit time and the LSN of the earliest state, given the cluster's `checkpoints`."""
        return self._find_log_start() or _find_earliest_archived(self.store, checkpoints)

    def _correct_earliest(self, earliest: tuple[int, Lsn]) -> tuple[int, Lsn]:
        """Replace the time of a fast clock with the first time at which a later clock was right."""
        time_us, lsn = earliest
        if time_us <= time.time_ns() // 1000 or (clock := self.store.clock.read_history()) is None:
            return earliest
        later = [one for at, one in enumerate(clock.periods) if one.start_lsn >= lsn and clock.is_trusted(at)]
        return min((time_us, *(one.start_us for one in later if one.start_us))), lsn

    def _find_log_start(self) -> tuple[int, Lsn] | None:
        """Return the earliest state if the volume has the complete log, and otherwise None."""
        if self.reader.first_lsn() > 1:
            return None
        for record in self.reader.read(FIRST_LSN, FIRST_LSN):
            return peek_commit_time(record) or 1, ZERO_LSN
        return 1, ZERO_LSN

    def keep_retained(self, position: Position | None) -> Position | None:
        """Return `position`, or that of the earliest state if it has expired."""
        return position and Position(max(position.lsn, self.earliest()[1]))

    def is_in_window(self, target: Target, window_s: float) -> bool:
        """Return whether the cluster had the state `target` within the last `window_s`, even if a clock has jumped."""
        if target is None or (clock := self.store.clock.read_history()) is None:
            return target is None or window_s > 0
        if isinstance(target, int):
            return target >= self.store.clock.find_cutoff_us(window_s)
        source = _VolumeLog(self)
        next_lsn = place(target, source, 0).max_lsn + 1
        # Without that record, the state is either the last one or no longer retained, which the restore reports.
        ended_us = find_commit_time(source.read, next_lsn)
        return not ended_us or clock.find_age_us(next_lsn, ended_us) < window_s * 1e6

    def place(self, target: Target) -> Bounds:
        """Return the part of the log that leads to `target`.

        Raises:
            TargetError: that state is not retained, or the log can't place that time.
            StorageError: the volume can't be read.
        """
        source = _VolumeLog(self)
        bounds = place(target, source, time.time_ns() // 1000)
        if target is not None:
            source.check_retained(bounds)
        return bounds

    def find_nearest(self, time_us: int, from_us: int) -> list[int]:
        """Return the nearest times since `from_us` that :meth:`place` accepts. Raises StorageError."""
        return find_nearest(time_us, _VolumeLog(self), from_us, time.time_ns() // 1000)

    def find_shown_positions(self, time_us: int) -> list[Lsn]:
        """Return the retained positions at which a writer's clock has shown `time_us`. Raises StorageError."""
        return find_shown_positions(time_us, _VolumeLog(self))

    def open(self, bounds: Bounds) -> AbstractContextManager[RestorePoint]:
        """Pin and yield the state that :meth:`place` has found. Raises StorageError."""
        return _VolumeLog(self).open(bounds)

    def at(self, target: Target, *, keeps_redo: bool = True) -> AbstractContextManager[RestorePoint]:
        """Pin and yield the state at `target`. Without `keeps_redo`, only its chunks. Raises like :meth:`place`."""
        source = _VolumeLog(self)
        return source.open(place(target, source, time.time_ns() // 1000), keeps_redo=keeps_redo)


class _VolumeLog:
    """The history of a data directory, up to its VDL at this moment."""

    def __init__(self, history: BackupHistory) -> None:
        self._history, self._store, self._vdl = history, history.store, history.vdl()

    def find_last_lsn(self) -> Lsn:
        return self._vdl

    def list_checkpoints(self) -> Iterable[Checkpoint]:
        return self._store.summarize()

    def read(self, from_lsn: Lsn, to_lsn: Lsn) -> Iterable[Record]:
        return self._history.read_redo(self._history.reader.read, from_lsn, min(to_lsn, self._vdl))

    def read_clock(self) -> ClockHistory | None:
        """Return the record, and add a jump of this machine's clock that no writer has recorded yet."""
        if (recorded := self._store.clock.read()) is None:
            return None
        history, reading = recorded.history, read_clock()
        jump_us = history.measure_jump_us(reading)
        return history if jump_us is None else history.resume(reading, jump_us, self._vdl)

    def find_complete_us(self) -> int | None:
        if (recorded := self._store.clock.read()) is None or not recorded.complete_us:
            return None
        return max(recorded.complete_us, find_commit_time(self.read, self._vdl))

    def check_retained(self, bounds: Bounds) -> None:
        _check_retained(self._store.summarize(), self._limit(bounds), self._history.find_earliest)

    def locate(self, bounds: Bounds) -> tuple[Lsn, int]:
        with self.open(bounds) as point:
            point.locate()
        return point.lsn, point.time_us

    @contextmanager
    def open(self, bounds: Bounds, *, keeps_redo: bool = True) -> Iterator[RestorePoint]:
        history, store, bounds = self._history, self._store, self._limit(bounds)
        choose = partial(_choose_base, store, bounds=bounds, find_earliest=history.find_earliest)
        with store.pin(choose, keeps_redo=keeps_redo) as base:
            read = partial(history.read_redo, history.reader.read, previous_us=base.commit_time_us)
            min_lsn, end_lsn, until_us = bounds
            has_later = end_lsn < self._vdl
            yield RestorePoint(store, read, base, end_lsn, until_us, min_lsn=min_lsn, has_later_commits=has_later)

    def _limit(self, bounds: Bounds) -> Bounds:
        return bounds._replace(max_lsn=min(bounds.max_lsn, self._vdl))


class _BucketLog:
    """The checkpoints and the archived redo of a bucket. Nothing is pinned."""

    def __init__(self, store: CheckpointStore, has_archive: bool) -> None:
        self._store, self._has_archive, self._checkpoints = store, has_archive, store.all()
        self._find_earliest = partial(_find_earliest_archived, store)

    def find_last_lsn(self) -> Lsn:
        newest_lsn = self._checkpoints[0].lsn if self._checkpoints else ZERO_LSN
        return max(newest_lsn, find_last_commit(self._store.archive, newest_lsn + 1))

    def list_checkpoints(self) -> Iterable[Checkpoint]:
        return self._checkpoints

    def read(self, from_lsn: Lsn, to_lsn: Lsn) -> Iterable[Record]:
        return read_archive(self._store.archive, from_lsn, to_lsn)

    def read_clock(self) -> ClockHistory | None:
        recorded = self._store.clock.read_from_bucket()
        return None if recorded is None else recorded.history

    def find_complete_us(self) -> None:
        return None  # a bucket may always lack the last commits, which a restore from it says

    def check_retained(self, bounds: Bounds) -> None:
        _check_retained(self._checkpoints, bounds, self._find_earliest)

    def locate(self, bounds: Bounds) -> tuple[Lsn, int]:
        point = self.open(bounds)
        point.locate()
        return point.lsn, point.time_us

    def open(self, bounds: Bounds) -> RestorePoint:
        store, (min_lsn, max_lsn, until_us) = self._store, bounds
        base = _choose_base(store, self._checkpoints, bounds, self._find_earliest)
        read = partial(read_archive, store.archive, previous_us=base.commit_time_us)
        is_latest = until_us is None and max_lsn == END_LSN
        end_lsn = None if is_latest else find_end_before(store.archive, max(base.lsn, min_lsn), max_lsn, until_us)
        if end_lsn is not None:
            return RestorePoint(store, read, base, end_lsn, until_us, min_lsn=min_lsn, has_later_commits=True)
        last_lsn = self.find_last_lsn() if self._has_archive or any(store.archive.list_ranges()) else base.lsn
        end_lsn, has_later = min(last_lsn, max_lsn), max_lsn < last_lsn
        return RestorePoint(store, read, base, end_lsn, until_us, min_lsn=min_lsn, has_later_commits=has_later)


def find_in_bucket(store: CheckpointStore, target: Target, *, has_archive: bool = True) -> RestorePoint:
    """Return the state at `target` from checkpoints and archived redo alone. Nothing is pinned.

    Without `has_archive`, the bucket may be that of a release that has archived no redo between its checkpoints.

    Raises:
        TargetError: that state is not retained, or the log can't place that time.
        StorageError: the bucket can't be read.
    """
    source = _BucketLog(store, has_archive)
    return source.open(place(target, source, time.time_ns() // 1000))


def _find_earliest_archived(store: CheckpointStore, checkpoints: Sequence[Checkpoint]) -> tuple[int, Lsn]:
    first = next(store.archive.list_ranges(), None)
    return _choose_earliest(first.time_us if first is not None and first.first_lsn == 1 else 0, checkpoints)


def _choose_earliest(first_commit_us: int, checkpoints: Sequence[Checkpoint]) -> tuple[int, Lsn]:
    if first_commit_us:
        return first_commit_us, ZERO_LSN
    if not checkpoints:
        raise StorageError("there is no checkpoint, and the start of the log has been removed; restore a snapshot")
    oldest = min(checkpoints, key=lambda checkpoint: checkpoint.lsn)
    return oldest.time_us, oldest.lsn


def _select_bases(checkpoints: Sequence[Checkpoint], bounds: Bounds) -> list[Checkpoint]:
    min_lsn, max_lsn, until_us = bounds
    within = (one for one in checkpoints if one.lsn <= max_lsn)
    return [one for one in within if until_us is None or one.lsn <= min_lsn or one.time_us <= until_us]


def _check_retained(checkpoints: Sequence[Checkpoint], bounds: Bounds, find_earliest: _FindEarliest) -> None:
    """Raise NotRetainedError unless a checkpoint, or the empty database with all redo, precedes the state."""
    if _select_bases(checkpoints, bounds):
        return
    (earliest_us, earliest_lsn), (min_lsn, max_lsn, until_us) = find_earliest(checkpoints), bounds
    if until_us is None:
        if earliest_lsn > max_lsn:
            raise NotRetainedError(f"LSN {max_lsn} is before the earliest one that can be reached, LSN {earliest_lsn}")
    elif earliest_lsn or (until_us < earliest_us and not min_lsn):
        raise NotRetainedError(
            f"{format_instant(until_us)} is before the earliest time that can be reached, {format_instant(earliest_us)}"
        )


def _choose_base(
    store: CheckpointStore, checkpoints: Sequence[Checkpoint], bounds: Bounds, find_earliest: _FindEarliest
) -> Checkpoint:
    """Return the newest of `checkpoints` within `bounds`, or else the empty database.

    A checkpoint for which a bucket lacks a chunk gives way to an older one.
    """
    _check_retained(checkpoints, bounds, find_earliest)
    suitable = _select_bases(checkpoints, bounds)
    # The writer's checks know of losses in a state that is too large to be listed now.
    preferred = suitable if can_list_at_once(suitable) else store.select_complete(suitable) or suitable
    for checkpoint, earlier in itertools.pairwise([*preferred, None]):
        assert checkpoint is not None
        if not store.location.is_bucket or is_complete(checkpoint, earlier, store.chunks):
            return checkpoint
    if suitable and find_earliest(checkpoints)[1]:
        raise StorageError("the bucket has lost chunks of every checkpoint from which that time could be restored")
    return Checkpoint(ZERO_LSN, 0, 1, store.cluster_id, ())


class BacktrackWindow(TypedDict):
    """This says how far back a backtrack can go. `change_records` counts the records that it can use."""

    window_s: float
    window_actual_s: float
    earliest: str
    change_records: int


class BackupDocument(TypedDict):
    """This is the `backup` object of `aurora-mysql status`."""

    earliest_restorable: str
    retention_s: float
    shortened_by: NotRequired[str | None]
    checkpoints: int
    snapshots: list[str]
    backtrack: BacktrackWindow


def backup_status(history: BackupHistory, retention_s: float, backtrack_window_s: float) -> BackupDocument:
    """Return the `backup` object of `aurora-mysql status`.

    Raises:
        StorageError: if the volume can't be read.
    """
    now_us = time.time_ns() // 1000
    summary = history.summarize(max(retention_s, backtrack_window_s))
    begin_us, begin_lsn = summary.earliest

    def format_begin(window_s: float) -> str:
        """Count the window as expiry does, so that a jump of the clock doesn't seem to have shortened it."""
        return format_instant(max(begin_us, history.store.clock.find_cutoff_us(window_s) if window_s else now_us))

    return {
        "earliest_restorable": format_begin(retention_s),
        "retention_s": retention_s,
        "shortened_by": summary.shortened_by,
        "checkpoints": len(summary.checkpoints),
        "snapshots": history.list_snapshot_names(),
        "backtrack": {
            "window_s": backtrack_window_s,
            "window_actual_s": round(min(backtrack_window_s, (now_us - begin_us) / 1e6), 3) if begin_us > 1 else 0.0,
            "earliest": format_begin(backtrack_window_s),
            "change_records": history.vdl() - begin_lsn,
        },
    }
