"""Make batches durable for all copies on one disk with one synced write.

A write puts each copy's next batch into its segment through the page cache, and then syncs one entry to the journal.
The file is filled with zeros beforehand, so that the sync changes no metadata. Until the power fails, every process
thus finds complete segments, including a process of a release that knows no journals.

Invariants:

- A batch that a copy acknowledged is durable in its segment, or in a journal that is linked into its directory.
- An entry is overwritten only after all of its copies have synced their segments. If one of them can't, the journal is
  retired: it is never written again, that copy keeps its link, and the others start a new journal.
- A journal belongs to one writer, so a paused writer that resumes can't overwrite its successor's entries.
- A copy has one batch in flight, so after a replay only the last batch of a segment can be torn.

A copy syncs its own segment for every batch that the journal can't take, so no commit depends on having a journal.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

from aurora_mysql.storage.copies.batch import Batch
from aurora_mysql.storage.copies.journal_format import ENTRY_OVERHEAD_BYTES, TARGET_BYTES, encode_entry
from aurora_mysql.storage.io.disk import (
    MAX_ASYNC_BYTES,
    CachedWrite,
    Disk,
    File,
    JournalCallback,
    write_all,
    write_durable,
)
from aurora_mysql.storage.io.runtime import Runtime
from aurora_mysql.storage.quorum.journal_space import JournalSpace
from aurora_mysql.storage.quorum.layout import VolumeOptions
from aurora_mysql.storage.volume.copy_writer import Acknowledgement, CopyOwner

log = logging.getLogger(__name__)
_IDLE_WAIT_S = 60.0


class JournalMember(Protocol):
    """The part of a copy's writer that a journal uses, always under the volume's lock."""

    id: int

    def next_batch(self) -> Batch | None: ...
    def has_simulated_fault(self) -> bool: ...
    def begin_journaled(self, batch: Batch, now_s: float) -> tuple[bytes, CachedWrite] | None: ...
    def finish_write(self, durable: bool, fence: bytes | None, now_s: float) -> Acknowledgement | None: ...
    def start_writing(self) -> None: ...
    def write_alone(self) -> None: ...
    def wake(self) -> None: ...


class SharedJournal:
    """An open journal and the copies that have linked it. Callers hold the volume's lock.

    Attributes:
        path: the link of the copy that created the journal.
        writing: the members whose batches are in flight.
    """

    def __init__(
        self, disk: Disk, file: File, path: Path, seed: int, owner: CopyOwner, options: VolumeOptions, runtime: Runtime
    ) -> None:
        """Take ownership of the zero-filled `file`. Raises NoThreadError."""
        self._file, self._seed, self._owner = file, seed, owner
        self._disk, self._writer = disk, disk.start_journal_writer(file)
        self._lock, self._now_s = owner.quorum.lock, runtime.now_s
        self._max_write_bytes = min(MAX_ASYNC_BYTES, options.journal_bytes // 8)
        self.path, self.inode = path, file.identity()
        self.space = JournalSpace(options.journal_bytes, options.journal_round_s, runtime.now_s())
        self.members: list[JournalMember] = []
        self.writing: list[JournalMember] = []
        self.is_retired = False
        self._files_to_close = [file]
        self._thread_write: tuple[Sequence[CachedWrite], bytes, int] | None = None
        self._wakeup = runtime.wakeup_event()
        runtime.spawn(self._run, "volume-journal")

    def start_writing(self) -> None:
        """Write the next batch of every idle member, now or when the write in flight has completed."""
        if self.writing:
            return
        now_s = self._now_s()
        self.end_round_if_due(now_s)
        free_bytes = 0 if self.is_retired else min(self.space.free_bytes, self._max_write_bytes)
        targets: dict[Batch, list[bytes]] = {}  # one batch, unless a member lags
        cached: list[CachedWrite] = []
        has_faults = self._disk.has_simulated_faults()
        for member in self.members:
            if (batch := member.next_batch()) is None:
                continue
            size = TARGET_BYTES if batch in targets else TARGET_BYTES + ENTRY_OVERHEAD_BYTES + batch.body_bytes
            is_refused = size > free_bytes or (has_faults and member.has_simulated_fault())
            if is_refused or (begun := member.begin_journaled(batch, now_s)) is None:
                member.write_alone()
                continue
            free_bytes -= size
            targets.setdefault(batch, []).append(begun[0])
            cached.append(begun[1])
            self.writing.append(member)
        if cached:
            self._submit(cached, targets)

    @property
    def is_asynchronous(self) -> bool:
        return self._writer is not None

    def can_write_for_all(self, entry_bytes: int, now_s: float) -> bool:
        """Return whether `write_for_all` may write an entry of this size now."""
        self.end_round_if_due(now_s)
        fits = entry_bytes <= self._max_write_bytes and entry_bytes <= self.space.free_bytes
        return fits and not (self.writing or self.is_retired or self._disk.has_simulated_faults())

    def write_for_all(
        self, batch: Batch, targets: list[bytes], cached: list[CachedWrite], ids: list[int], done: JournalCallback
    ) -> None:
        """Write a batch of a lockstep. `done` must either clear `writing` or call `on_written`."""
        assert self._writer is not None
        self.writing = self.members[:]
        entry = encode_entry(self._seed, self.space.round_number, targets, batch.header_fields, batch.body)
        self._writer.submit(cached, entry, self.space.reserve(len(entry), ids), done)

    def end_round_if_due(self, now_s: float) -> None:
        """Ask the members to sync their segments if the round is over."""
        if self.writing or self.is_retired:
            return
        if self.space.try_end_round(self._max_write_bytes, now_s):
            self._wake_members()
        elif self.space.is_sync_overdue(now_s):
            log.info("%s is replaced: copies %s are slow to sync", self.path, sorted(self.space.unsynced))
            self.retire()

    def retire(self) -> None:
        """Stop writing to the journal for good. A write in flight still completes."""
        if not self.is_retired:
            self._owner.quorum.end_lockstep()
            self.is_retired = True
            self._wake_members()
            self._wakeup.notify()

    def close_after_write(self, segment: File) -> None:
        """Close a departed member's `segment` once the write in flight no longer uses its descriptor."""
        assert self.is_retired and self.writing
        self._files_to_close.append(segment)

    def _wake_members(self) -> None:
        for member in self.members:
            member.wake()

    def _submit(self, cached: list[CachedWrite], targets: dict[Batch, list[bytes]]) -> None:
        entries = b""
        for batch, encoded in targets.items():
            entries += encode_entry(self._seed, self.space.round_number, encoded, batch.header_fields, batch.body)
        offset = self.space.reserve(len(entries), [member.id for member in self.writing])
        if self._writer is not None:
            self._writer.submit(cached, entries, offset, self.on_written)
        else:
            self._thread_write = cached, entries, offset
            self._wakeup.notify()

    def on_written(self, error: str | None, fence: bytes | None) -> None:
        """Acknowledge the write for its members, or have each retry alone."""
        with self._lock:
            now_s, durable = self._now_s(), error is None
            members, self.writing = self.writing, []
            acknowledged = [done for member in members if (done := member.finish_write(durable, fence, now_s))]
            if not durable:
                log.warning("%s is replaced after a failed write: %s", self.path, error)
                self.is_retired = True
            if self.is_retired:
                self._wake_members()
                self._wakeup.notify()
        self._owner.commits.on_acknowledged(acknowledged, now_s)
        with self._lock:
            for member in self.members:
                member.start_writing()

    def _run(self) -> None:
        """Perform the writes that can't be asynchronous, and close the files once the journal is retired."""
        while True:
            self._wakeup.wait(_IDLE_WAIT_S)
            with self._lock:
                write, self._thread_write = self._thread_write, None
                if self.is_retired and not self.writing:
                    break
            if write is not None:
                self.on_written(self._try_write(*write), None)
        self._writer = None
        for file in self._files_to_close:
            file.close()

    def _try_write(self, cached: Sequence[CachedWrite], entries: bytes, offset: int) -> str | None:
        """Write on the calling thread, and return the error if that fails."""
        try:
            for target, data, segment_offset in cached:
                write_all(target.segment, data, segment_offset)
            write_durable(self._file, b"", entries, offset)
        except OSError as error:
            return str(error)
        return None
