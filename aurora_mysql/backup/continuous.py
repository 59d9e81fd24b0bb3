"""Assemble the parts that keep a writer's backups complete: the archiver, the bucket's monitor and the scrubber."""

from __future__ import annotations

import dataclasses
import time
from collections.abc import Callable
from dataclasses import dataclass

from aurora_mysql.backup.archiver import Archiver, ArchiveStatus, read_time_us
from aurora_mysql.backup.bucket_monitor import BucketMonitor
from aurora_mysql.backup.scrub_schedule import ScrubSchedule
from aurora_mysql.storage.checkpoints.store import CheckpointStore
from aurora_mysql.storage.volume.reader import VolumeReader
from aurora_mysql.util.lsn import Lsn


@dataclass(frozen=True, slots=True)
class BackupOptions:
    """The settings `redo_limit_bytes` and `shorten_windows_when_full`, and the intervals of `[chunk_store]`."""

    limit_bytes: int
    may_shorten: bool
    upload_interval_s: float
    check_interval_s: float
    scrub_interval_s: float


class ContinuousBackup:
    """The backup work of one writer's term. :class:`Archiver` and :class:`BucketMonitor` describe the arguments."""

    def __init__(
        self,
        store: CheckpointStore,
        reader: VolumeReader,
        get_vdl: Callable[[], Lsn],
        options: BackupOptions,
        *,
        upload_settings: Callable[[], None] = lambda: None,
        check_settings: Callable[[], None] = lambda: None,
        find_complete_us: Callable[[], int] = read_time_us,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        self._upload_interval_s = options.upload_interval_s
        self.archiver = Archiver(
            store,
            reader,
            get_vdl,
            limit_bytes=options.limit_bytes,
            may_shorten=options.may_shorten,
            upload_settings=upload_settings,
            find_complete_us=find_complete_us,
        )
        self.monitor = BucketMonitor(
            store,
            reader,
            self.archiver,
            interval_s=options.check_interval_s,
            check_settings=check_settings,
            clock=clock,
        )
        self.scrub_schedule = ScrubSchedule(store, options.scrub_interval_s, self.monitor.request_full_check)

    def start(self) -> None:
        self.archiver.start(self._upload_interval_s)
        self.monitor.start()

    def stop(self) -> None:
        """Stop after the current requests, without waiting for them."""
        self.archiver.stop()
        self.monitor.stop()

    def status(self) -> ArchiveStatus:
        """Return the archiver's progress. The bucket is not complete beyond the last time that it can restore."""
        status, until_us = self.archiver.status(), self.monitor.restorable_until_us
        return dataclasses.replace(
            status,
            complete_us=status.complete_us if until_us is None else min(status.complete_us, until_us),
            problems=(*self.monitor.problems, *self.scrub_schedule.problems),
        )

    def release(self, needed_lsn: Lsn, *, is_disk_full: bool = False) -> Lsn:
        """Call :meth:`Archiver.release` after a checkpoint. This blocks."""
        self.monitor.note_checkpoint(needed_lsn)
        return self.archiver.release(needed_lsn, is_disk_full=is_disk_full)
