"""Connect each local copy to the journal of its disk, and sync the copy's segment in the background.

A journal is one file with a hard link in the directory of each of its copies. A copy therefore stays self-contained:
it can be read, moved or lost without the others.
"""

from __future__ import annotations

import errno
import logging
import math
from contextlib import ExitStack
from dataclasses import dataclass, field

from aurora_mysql.storage.copies.journal_format import JournalName
from aurora_mysql.storage.copies.local_copy import LocalCopy
from aurora_mysql.storage.io.disk import File, write_all
from aurora_mysql.storage.io.runtime import Runtime
from aurora_mysql.storage.quorum.layout import VolumeOptions, cached_path
from aurora_mysql.storage.volume.copy_writer import CopyOwner
from aurora_mysql.storage.volume.shared_journal import JournalMember, SharedJournal
from aurora_mysql.util.threads import NoThreadError

log = logging.getLogger(__name__)

#: A journal is created only if the disk has this many times its size free, because segments need the space more.
_FREE_SPACE_FACTOR = 4


@dataclass(slots=True)
class DiskGroup:
    """The live copies on one disk, and their newest journal. The volume's lock guards it."""

    copies: list[JournalMember] = field(default_factory=list)
    journal: SharedJournal | None = None
    is_creating: bool = False


class JournalLink:
    """One copy's use of a journal. The copy's own thread does all I/O, so a copy that hangs delays no other.

    Args:
        groups: the volume's groups by device number, shared by all of its links.
    """

    def __init__(
        self,
        copy: LocalCopy,
        member: JournalMember,
        groups: dict[int, DiskGroup],
        owner: CopyOwner,
        options: VolumeOptions,
        runtime: Runtime,
    ) -> None:
        self._copy, self._member, self._groups = copy, member, groups
        self._owner, self._options, self._runtime = owner, options, runtime
        self._group: DiskGroup | None = None
        self._retry_at_s = -math.inf
        self._has_warned = False
        #: Set while the copy has a durable link to the journal. Changed under the volume's lock.
        self.journal: SharedJournal | None = None

    def has_volume_journal(self) -> bool:
        """Return whether any of the volume's disks has had a journal. Any thread with the volume's lock may ask."""
        return any(group.journal is not None for group in self._groups.values())

    def maintain(self, segment: File) -> None:
        """Sync the live copy's `segment` if that is due, leave a retired journal, and join the disk's current one.

        Raises:
            OSError: the copy has failed. The caller must :meth:`abandon` the journal.
        """
        if self.journal is not None:
            self._sync_if_due(self.journal, segment)
            if self.journal.is_retired:
                self.release(segment)
        options = self._options
        is_wanted = options.journal_bytes > 0 and self._owner.commits.batches >= options.journal_after_batches
        if self.journal is None and is_wanted and self._runtime.now_s() >= self._retry_at_s:
            try:
                self._join()
            except (OSError, NoThreadError) as error:
                level = logging.DEBUG if self._has_warned else logging.WARNING
                log.log(level, "copy %d can't use a journal, and syncs each batch itself: %s", self._copy.id, error)
                self._has_warned, self._retry_at_s = True, self._runtime.now_s() + options.watch_interval_s

    def sync_before_rotation(self, segment: File) -> None:
        """Sync a `segment` that is about to be closed, since later syncs cover only its successor. Raises OSError."""
        if self.journal is not None:
            segment.sync()

    def release(self, segment: File) -> None:
        """Retire the journal. Unless a write is in flight, sync `segment` and remove the link. Raises OSError."""
        if (journal := self.journal) is None:
            return
        with self._owner.quorum.lock:
            journal.retire()
            if self._member in journal.writing:
                return
        segment.sync()
        self._copy.disk.remove(cached_path(self._copy.path, journal.path.name))
        with self._owner.quorum.lock:
            self.journal = None

    def abandon(self, segment: File | None) -> bool:
        """Retire the journal and keep the link, which the next bring-up replays. The caller holds the volume's lock.

        Return True if a write in flight uses `segment`. The journal then closes it, and the caller must not.
        """
        journal, self.journal = self.journal, None
        group, self._group = self._group, None
        if group is not None:
            group.copies.remove(self._member)  # the copy may come back on another disk
        if journal is None:
            return False
        journal.retire()
        if segment is None or self._member not in journal.writing:
            return False
        journal.close_after_write(segment)
        return True

    def _sync_if_due(self, journal: SharedJournal, segment: File) -> None:
        with self._owner.quorum.lock:
            journal.end_round_if_due(self._runtime.now_s())
            if journal.is_retired or self._copy.id not in journal.space.unsynced:
                return
        segment.sync()
        is_linked = self._is_linked(journal)
        with self._owner.quorum.lock:
            journal.space.record_sync(self._copy.id)
            if not is_linked:
                log.info("copy %d has lost its link to the journal, which is replaced", self._copy.id)
                journal.retire()

    def _is_linked(self, journal: SharedJournal) -> bool:
        try:
            return self._copy.disk.identity(cached_path(self._copy.path, journal.path.name)) == journal.inode
        except FileNotFoundError:
            return False

    def _join(self) -> None:
        """Link the disk's journal, or create it if the disk has several copies and none of them is creating one."""
        if self._group is None:
            device = self._copy.disk.device(self._copy.path)
            with self._owner.quorum.lock:
                self._group = self._groups.setdefault(device, DiskGroup())
                self._group.copies.append(self._member)
        group = self._group
        with self._owner.quorum.lock:
            if len(group.copies) < 2 or group.is_creating:
                return
            journal = None if group.journal is None or group.journal.is_retired else group.journal
            group.is_creating = journal is None
        if journal is not None:
            try:
                self._link(journal)
            except FileNotFoundError:
                if not journal.is_retired:
                    raise
                return  # its creator has just removed it
        else:
            try:
                journal = group.journal = self._create()
            finally:
                group.is_creating = False
        with self._owner.quorum.lock:
            self.journal, self._has_warned = journal, False
            journal.members.append(self._member)
            if journal.path.parent == self._copy.path:
                for other in group.copies:
                    other.wake()  # to link the new journal

    def _link(self, journal: SharedJournal) -> None:
        if not self._is_linked(journal):
            self._copy.disk.link(journal.path, cached_path(self._copy.path, journal.path.name))
        self._copy.disk.sync_directory(self._copy.path)

    def _create(self) -> SharedJournal:
        disk, size_bytes = self._copy.disk, self._options.journal_bytes
        if disk.free_bytes(self._copy.path) < _FREE_SPACE_FACTOR * size_bytes:
            raise OSError(errno.ENOSPC, "the disk is nearly full")
        name = JournalName(self._owner.epoch, self._copy.allocator.new_seed())
        path = self._copy.path / name.file_name()
        with ExitStack() as undo:
            file = disk.open(path, "create")
            undo.callback(disk.remove, path)
            undo.callback(file.close)
            write_all(file, bytes(size_bytes), 0)
            file.sync()
            file.drop_cache()  # a direct write would have to evict the pages first
            disk.sync_directory(self._copy.path)
            if (shared := file.for_shared_write()) is None:
                raise OSError(errno.EIO, "the copy has a simulated fault")
            journal = SharedJournal(disk, shared, path, name.seed, self._owner, self._options, self._runtime)
            undo.pop_all()
        return journal
