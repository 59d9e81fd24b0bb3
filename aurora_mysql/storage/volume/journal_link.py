"""Connect each local copy to the journal of its disk. `core/native/src/volume/local.rs` writes it.

A journal is one file with a hard link in the directory of each of its copies. A copy therefore stays self-contained:
it can be read, moved or lost without the others.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Callable
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from aurora_mysql.core._native import LogFile
from aurora_mysql.storage.copies.journal_file import create_journal, link_journal
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.io.disk import File
from aurora_mysql.storage.io.runtime import Runtime
from aurora_mysql.storage.quorum.layout import VolumeOptions
from aurora_mysql.storage.volume.copy_writer import CopyOwner

log = logging.getLogger(__name__)


class Journal(NamedTuple):
    """Identifies a journal of the log. `path` is the link of the copy that created it."""

    id: int
    path: Path
    inode: int


@dataclass(slots=True)
class DiskGroup:
    """The live copies on one disk, and their newest journal. The volume's lock guards it."""

    copies: list[JournalLink] = field(default_factory=list)
    journal: Journal | None = None
    is_creating: bool = False


class JournalLink:
    """One copy's use of a journal. The copy's own thread does all I/O, so a copy that hangs delays no other.

    Args:
        wake: wakes that thread.
        groups: the volume's groups by device number, shared by all of its links.
    """

    def __init__(
        self,
        copy: LocalCopy,
        wake: Callable[[], None],
        groups: dict[int, DiskGroup],
        owner: CopyOwner,
        options: VolumeOptions,
        runtime: Runtime,
    ) -> None:
        self._copy = copy
        self._wake = wake
        self._groups = groups
        self._log = owner.log
        self._lock = owner.quorum.lock
        self._options = options
        self._runtime = runtime
        self._group: DiskGroup | None = None
        self._retry_at_s = -math.inf
        self._has_warned = False
        #: This reference keeps the log from closing the file under its lock.
        self._log_file: LogFile | None = None
        #: Set while the copy has a durable link to the journal.
        self.journal: Journal | None = None

    @property
    def is_pending(self) -> bool:
        """True if the copy has no journal, but may get one by trying again."""
        options = self._options
        is_wanted = options.journal_bytes > 0 and self._log.batches >= options.journal_after_batches
        return is_wanted and self.journal is None and (self._group is None or len(self._group.copies) > 1)

    def maintain(self, segment: File) -> None:
        """Leave a retired journal, and join the disk's current one. `segment` is the live copy's.

        Raises:
            OSError: the copy has failed. The caller must :meth:`abandon` the journal.
        """
        if self.journal is not None and not self._log.has_journal(self.journal.id):
            self.release(segment)
        if self.is_pending and self._runtime.now_s() >= self._retry_at_s:
            try:
                self._join()
            except OSError as error:
                level = logging.DEBUG if self._has_warned else logging.WARNING
                log.log(level, "copy %d can't use a journal, and syncs each batch itself: %s", self._copy.id, error)
                self._has_warned = True
                self._retry_at_s = self._runtime.now_s() + self._options.watch_interval_s

    def sync_before_rotation(self, segment: File) -> None:
        """Sync a `segment` that is about to be closed, since later syncs cover only its successor. Raises OSError."""
        if self.journal is not None:
            segment.sync()

    def release(self, segment: File) -> None:
        """Retire the journal. Unless a write is in flight, sync `segment` and remove the link. Raises OSError."""
        if (journal := self.journal) is None:
            return
        self._log.retire_journal(journal.id)
        if self._log.is_journal_writing(journal.id):
            return
        self._log.raise_sync_error(self._copy.id)
        segment.sync()
        self._copy.disk.remove(self._copy.path / journal.path.name)
        self.journal = None
        self._log_file = None

    def abandon(self) -> None:
        """Retire the journal and keep the link, which the next bring-up replays."""
        if self._group is not None:
            with self._lock:
                self._group.copies.remove(self)  # the copy may come back on another disk
            self._group = None
        if self.journal is not None:
            self._log.retire_journal(self.journal.id)
            self.journal = None
        self._log_file = None

    def _join(self) -> None:
        """Link the disk's journal, or create it if the disk has several copies and none of them is creating one."""
        if self._group is None:
            device = self._copy.disk.device(self._copy.path)
            with self._lock:
                self._group = self._groups.setdefault(device, DiskGroup())
                self._group.copies.append(self)
        group = self._group
        with self._lock:
            if len(group.copies) < 2 or group.is_creating:
                return
            journal = group.journal if group.journal is not None and self._log.has_journal(group.journal.id) else None
            group.is_creating = journal is None
        if journal is None:
            try:
                group.journal = self._create()
            finally:
                group.is_creating = False
            for other in tuple(group.copies):
                other._wake()
            return
        try:
            link_journal(self._copy, journal.path, journal.inode)
        except FileNotFoundError:
            if self._log.has_journal(journal.id):
                raise
            return  # its creator has just removed it
        path = self._copy.path / journal.path.name
        with closing(self._copy.disk.watch(path, 0)) as link:
            self._use(journal, link.share(path))

    def _create(self) -> Journal:
        file, path, seed = create_journal(self._copy, self._log.epoch, self._options.journal_bytes)
        with closing(file), ExitStack() as undo:
            undo.callback(self._copy.disk.remove, path)
            shared = file.share(path)
            inode = file.identity()
            undo.pop_all()
        journal = Journal(self._log.add_journal(shared, seed), path, inode)
        self._use(journal, shared)
        return journal

    def _use(self, journal: Journal, link: LogFile) -> None:
        self._log.join_journal(self._copy.id, journal.id, link)
        self._log_file = link
        self.journal = journal
        self._has_warned = False
