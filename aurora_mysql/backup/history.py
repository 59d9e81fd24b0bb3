"""Reads a cluster's restorable history from its data directory, running or not, or from its bucket alone."""

from __future__ import annotations

import itertools
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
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
from aurora_mysql.backup.times import format_instant
from aurora_mysql.encryption.redo_cipher import redo_cipher
from aurora_mysql.encryption.root_key import RootKey
from aurora_mysql.errors import StorageError
from aurora_mysql.redo.archive import archive, unarchive
from aurora_mysql.redo.header import peek_commit_time
from aurora_mysql.storage.checkpoints.backend import ChunkBackend
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS, SNAPSHOTS
from aurora_mysql.storage.checkpoints.references import ChunkListing
from aurora_mysql.storage.checkpoints.store import Checkpoint, CheckpointStore
from aurora_mysql.storage.chunks.store import CHUNK_BYTES
from aurora_mysql.storage.quorum.layout import Record, default_layout
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN, Lsn


class TimeNotRetainedError(StorageError):
    """The time is before the earliest state."""


class RestorePoint:
    """A checkpoint plus the redo up to the last commit at or before `until_us` (None for the newest commit).

    Both stay pinned while in use. `lsn` and `time_us` describe the last included commit, and are final once
    :meth:`redo_chunks` or :meth:`records` is exhausted.
    """

    def __init__(
        self,
        store: CheckpointStore,
        read: ReadRedo,
        base: Checkpoint,
        vdl: Lsn,
        until_us: int | None,
        *,
        has_later_commits: bool = False,
    ) -> None:
        self.base, self._has_later_commits = base, has_later_commits
        self.lsn, self.time_us = base.lsn, base.time_us
        self._store, self._read, self._vdl, self._until_us = store, read, vdl, until_us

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
        self._store.write_file(self.base, target)

    def records(self) -> Iterator[Record]:
        """Yield the records of the complete commits after the file of `base`, in order.

        Raises:
            StorageError: if a required record can't be read.
        """
        if self.base.redo:
            yield from unarchive(self._store.read_redo(self.base))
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
                if self._until_us is not None and began_us > self._until_us:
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
            return HistorySummary(self._earliest(checkpoints), checkpoints, store.shortening.find_cause(window_s))
        checkpoints = sorted(store.record.read_nearest(CHECKPOINTS), key=lambda one: one.lsn, reverse=True)
        complete = [checkpoint for checkpoint in checkpoints if checkpoint.lsn not in summary.incomplete_lsns]
        earliest = self._find_log_start() or _choose_earliest(summary.first_commit_us, complete or checkpoints)
        last = summary.shortening
        is_shortened = last is not None and last.is_in_effect(time.time_ns() // 1000, window_s)
        return HistorySummary(earliest, checkpoints, last.cause if last and is_shortened else None)

    def list_snapshot_names(self) -> list[str]:
        """Return the snapshots' names in order. A bucket gets no request once it was checked. Raises StorageError."""
        if self.store.record.read_summary() is None:
            return [snapshot.name for snapshot in self.store.snapshots()]
        return sorted(self.store.record.list_names(SNAPSHOTS))

    def _earliest(self, checkpoints: Sequence[Checkpoint]) -> tuple[int, Lsn]:
        return self._find_log_start() or _find_earliest_archived(self.store, checkpoints)

    def _find_log_start(self) -> tuple[int, Lsn] | None:
        """Return the earliest state if the volume has the complete log, and otherwise None."""
        if self.reader.first_lsn() > 1:
            return None
        for record in self.reader.read(FIRST_LSN, FIRST_LSN):
            return peek_commit_time(record) or 1, ZERO_LSN
        return 1, ZERO_LSN

    @contextmanager
    def at(self, until_us: int | None) -> Iterator[RestorePoint]:
        """Pin and yield the state at `until_us` (Unix microseconds; None for now).

        Raises:
            StorageError: if that time is no longer retained, or the volume can't be read.
        """
        vdl = self.vdl()

        def choose(checkpoints: Sequence[Checkpoint]) -> Checkpoint:
            return _choose_base(self.store, checkpoints, vdl, until_us, self._earliest)

        with self.store.pin(choose) as base:
            read = partial(self.read_redo, self.reader.read, previous_us=base.commit_time_us)
            yield RestorePoint(self.store, read, base, vdl, until_us)


def find_in_bucket(store: CheckpointStore, until_us: int | None, *, has_archive: bool = True) -> RestorePoint:
    """Return the state at `until_us` (None for the last) from checkpoints and archived redo alone. Nothing is pinned.

    Without `has_archive`, the bucket may be that of a release that has archived no redo between its checkpoints.

    Raises:
        StorageError: if that time is no longer retained, or the bucket can't be read.
    """
    checkpoints = store.all()
    newest_lsn = checkpoints[0].lsn if checkpoints else ZERO_LSN
    base = _choose_base(store, checkpoints, newest_lsn, until_us, partial(_find_earliest_archived, store))
    read = partial(read_archive, store.archive, previous_us=base.commit_time_us)
    if until_us is not None and (end_lsn := find_end_before(store.archive, base.lsn + 1, until_us)) is not None:
        return RestorePoint(store, read, base, end_lsn, until_us, has_later_commits=True)
    last_lsn = max(newest_lsn, find_last_commit(store.archive, newest_lsn + 1))
    if not has_archive and not any(store.archive.list_ranges()):
        last_lsn = base.lsn
    return RestorePoint(store, read, base, last_lsn, until_us)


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


def _choose_base(
    store: CheckpointStore,
    checkpoints: Sequence[Checkpoint],
    vdl: Lsn,
    until_us: int | None,
    find_earliest: Callable[[Sequence[Checkpoint]], tuple[int, Lsn]],
) -> Checkpoint:
    """Return the newest of `checkpoints` that is not later than `until_us`, or else the empty database.

    A checkpoint for which a bucket lacks a chunk gives way to an older one.
    """
    suitable = [one for one in checkpoints if one.lsn <= vdl and (until_us is None or one.time_us <= until_us)]
    listing = ChunkListing(store.chunks) if suitable and store.location.is_bucket else None
    for checkpoint in suitable:
        if listing is None or not listing.find_missing(checkpoint):
            return checkpoint
    earliest_us, earliest_lsn = find_earliest(checkpoints)
    if suitable and earliest_lsn:
        raise StorageError("the bucket has lost chunks of every checkpoint from which that time could be restored")
    if until_us is not None and until_us < earliest_us:
        raise TimeNotRetainedError(
            f"{format_instant(until_us)} is before the earliest time that can be reached, {format_instant(earliest_us)}"
        )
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
    return {
        "earliest_restorable": format_instant(max(begin_us, now_us - round(retention_s * 1e6))),
        "retention_s": retention_s,
        "shortened_by": summary.shortened_by,
        "checkpoints": len(summary.checkpoints),
        "snapshots": history.list_snapshot_names(),
        "backtrack": {
            "window_s": backtrack_window_s,
            "window_actual_s": round(min(backtrack_window_s, (now_us - begin_us) / 1e6), 3) if begin_us > 1 else 0.0,
            "earliest": format_instant(max(begin_us, now_us - round(backtrack_window_s * 1e6))),
            "change_records": history.vdl() - begin_lsn,
        },
    }
