"""The writer of a copy on another machine: its thread sends what waits, and waits for the answer."""

from __future__ import annotations

from aurora_mysql.storage.batch import Batch
from aurora_mysql.storage.copy_writer import CopyWriter
from aurora_mysql.storage.remote.copy import RemoteCopy


class RemoteCopyWriter(CopyWriter[RemoteCopy]):
    """One request is under way at a time, with all that has come since the last: a machine that is farther away than
    the quorum keeps up. The machine looks at the fence after its sync (see copy_end.py)."""

    _is_begun = False

    def _is_full(self, batch: Batch) -> bool:
        return self.queued_bytes + batch.body_bytes > self._options.copy_queue_bytes

    def _write_waiting(self) -> None:
        with self._guard:
            batches, size = list[Batch](), 0
            for batch in self.queue:
                if batches and size + batch.body_bytes > self._options.batch_bytes:
                    break
                batches.append(batch)
                size += batch.body_bytes
        if not batches:
            return  # the copy was taken out meanwhile
        # As one batch: of several that are written at once, a loss of power may leave a later one, which is damage.
        self._write(Batch.joined(batches))
        now_s = self._now_s()
        with self._guard:
            took_s = max([self._taken(batch, now_s) for batch in batches])
        self._owner.acknowledged(self.id, batches[-1].last_lsn, took_s, now_s)

    def _write(self, batch: Batch) -> None:
        self._begin_at(batch.first_lsn)
        self._unused_bytes = self.copy.append(self._fence, batch)

    def _begin_at(self, start_lsn: int) -> None:
        if not self._is_begun:
            self.copy.begin(self._fence, self._owner.history, start_lsn, self._options.segment_bytes)
            self._is_begun = True

    def _close_segment(self) -> None:
        self._is_begun = False

    def _prove_by_path(self) -> None:
        if self._is_begun:
            self.copy.check_end(self._fence)
        else:
            self.prove()
