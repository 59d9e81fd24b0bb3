"""Write a batch for all copies as a unit while they share one journal and none of them needs attention.

This is the usual state on a single machine. The writes and their order are those of shared_journal.py, but a batch
bypasses the copies' queues, and the conditions for writing are checked once for many batches.

Invariant: a lockstep ends before a copy is withdrawn, the history changes or the journal is retired. Ending it puts a
batch in flight into the copies' queues, as if they had started it, so failures are handled only by the general path.
"""

from __future__ import annotations

from collections.abc import Collection

from aurora_mysql.storage.copies.batch import Batch
from aurora_mysql.storage.copies.format import BATCH_HEADER_BYTES, add_header_crc
from aurora_mysql.storage.copies.journal_format import ENTRY_OVERHEAD_BYTES, TARGET_BYTES, encode_target
from aurora_mysql.storage.io.disk import JournalCallback
from aurora_mysql.storage.volume.copy_writer import MemberWriter
from aurora_mysql.storage.volume.local_writer import AppendWindow, LocalCopyWriter


class Lockstep:
    """Appends within the windows of all copies. Callers hold the volume's lock."""

    def __init__(self, windows: dict[LocalCopyWriter, AppendWindow]) -> None:
        first = next(iter(windows.values()))
        self.journal, self._fence = first.journal, first.fence
        self.ids = [writer.id for writer in windows]
        self._writers = list(windows)
        self._segments = [(writer, each.target, each.start_lsn, each.seed) for writer, each in windows.items()]
        self._free_bytes = min(each.free_bytes for each in windows.values())
        self._below_lsn = min(each.below_lsn for each in windows.values())
        self._until_s = min(each.until_s for each in windows.values())
        self._overhead_bytes = ENTRY_OVERHEAD_BYTES + TARGET_BYTES * len(windows)
        self._in_flight: Batch | None = None
        self._began_s = 0.0

    @classmethod
    def try_begin(cls, writers: Collection[MemberWriter]) -> Lockstep | None:
        """Return a lockstep if `writers` are all idle and are the members of one journal."""
        windows: dict[LocalCopyWriter, AppendWindow] = {}
        for writer in writers:
            if not isinstance(writer, LocalCopyWriter) or (window := writer.get_window(len(writers))) is None:
                return None
            windows[writer] = window
        return cls(windows) if len({window.journal for window in windows.values()}) == 1 else None

    def try_write(self, batch: Batch, now_s: float, done: JournalCallback) -> bool:
        """Start writing `batch`. If this returns False, nothing was written and the caller must end the lockstep."""
        self._free_bytes -= BATCH_HEADER_BYTES + batch.body_bytes
        if self._free_bytes <= 0 or batch.last_lsn >= self._below_lsn or now_s > self._until_s or not batch.is_encoded:
            return False
        if not self.journal.can_write_for_all(self._overhead_bytes + batch.body_bytes, now_s):
            return False
        self._in_flight, self._began_s = batch, now_s
        fields, body, targets, cached = batch.header_fields, batch.body, [], []
        for writer, target, start_lsn, seed in self._segments:
            targets.append(encode_target(writer.id, start_lsn, seed, writer.offset))
            cached.append((target, add_header_crc(fields, seed) + body, writer.offset))
        self.journal.write_for_all(batch, targets, cached, self.ids, done)
        return True

    def try_finish(self, fence: bytes | None, now_s: float) -> int | None:
        """Complete the durable write and return the copies' new SCL, or return None if they must verify it."""
        batch = self._in_flight
        if batch is None or fence != self._fence or now_s > self._until_s:
            return None
        self._in_flight, self.journal.writing = None, []
        size, scl = BATCH_HEADER_BYTES + batch.body_bytes, batch.last_lsn
        for writer in self._writers:
            writer.offset += size
            writer.scl = scl
        return scl

    def end(self) -> None:
        batch, self._in_flight = self._in_flight, None
        if batch is not None:
            for writer in self._writers:
                writer.adopt_write(batch, self._began_s)
