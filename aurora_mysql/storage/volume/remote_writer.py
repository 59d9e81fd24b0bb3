"""The writer of a copy on another machine. Its thread pipelines the batches and receives the responses."""

from __future__ import annotations

from collections import deque

from aurora_mysql.storage.copies.batch import Batch
from aurora_mysql.storage.remote.remote_copy import RemoteCopy
from aurora_mysql.storage.remote.wire import Pipeline
from aurora_mysql.storage.volume.copy_writer import CopyWriter

#: Requests in flight. With only one, copies drift apart and a commit waits half a round trip before it is sent.
_WINDOW = 3


class RemoteCopyWriter(CopyWriter[RemoteCopy]):
    """Merges the batches that queue up while the window is full, so that a distant machine keeps up.

    The remote machine verifies the fence after its sync (see remote/copy_appender.py).
    """

    #: Set while a segment is open. Changed under the volume's lock.
    _pipe: Pipeline | None = None

    def _is_full(self, batch: Batch) -> bool:
        return self.queued_bytes + batch.memory_bytes > self._options.copy_queue_bytes

    def delivered_bytes(self) -> int:
        return 0 if (pipe := self._pipe) is None else pipe.delivered_bytes()

    def start_writing(self) -> None:
        if self._thread_writes and self._pipe is not None:
            self._pipe.interrupt()
        super().start_writing()

    def _write_queued(self) -> None:
        """Send and acknowledge batches until none is in flight: the queue is empty, or the thread has other work."""
        pipe, in_flight = self._pipe, deque[tuple[list[Batch], float]]()
        assert pipe is not None, "a live copy has a segment"
        while True:
            if len(in_flight) < _WINDOW and (
                batches := self._unsent_batches(in_flight[-1][0][-1].last_lsn if in_flight else 0)
            ):
                in_flight.append((batches, self._now_s()))
                # Merge them: if separate batches shared one sync, a power loss could keep only a later one.
                self.copy.send(pipe, self._fence, Batch.merge(batches))
            if not in_flight:
                return
            if (free_bytes := self.copy.wait_appended(pipe)) is None:
                continue
            (batches, sent_s), self._unused_bytes, now_s = in_flight.popleft(), free_bytes, self._now_s()
            with self._volume_lock:
                for batch in batches:
                    self._complete_batch(batch, now_s)
                self.writing_since_s = now_s if self.queue else None
            self._owner.commits.on_acknowledged([(self.id, batches[-1].last_lsn, now_s - sent_s)], now_s)

    def _unsent_batches(self, sent_lsn: int) -> list[Batch]:
        batches, size = list[Batch](), 0
        with self._volume_lock:
            if self.live and not self._stop and self.history is self._owner.history:
                for batch in (batch for batch in self.queue if batch.first_lsn > sent_lsn):
                    size += batch.body_bytes
                    if batches and size > self._options.batch_bytes:
                        break
                    batches.append(batch)
            if batches and self.writing_since_s is None:
                self.writing_since_s = self._now_s()
        return batches

    def _write(self, batch: Batch) -> None:
        self._ensure_segment(batch.first_lsn)
        assert self._pipe is not None
        self.copy.send(self._pipe, self._fence, batch)
        while (free_bytes := self.copy.wait_appended(self._pipe)) is None:
            pass  # interrupted
        self._unused_bytes = free_bytes

    def _ensure_segment(self, start_lsn: int) -> None:
        if self._pipe is None:
            self.copy.begin(self._fence, self._owner.history, start_lsn, self._options.segment_bytes)
            pipe = self.copy.open_pipeline()
            with self._volume_lock:
                self._pipe = pipe

    def _close_segment(self) -> None:
        with self._volume_lock:
            pipe, self._pipe = self._pipe, None
        if pipe is not None:
            self.copy.abandon(pipe)

    def _verify_paths(self) -> None:
        if self._pipe is None:
            self.verify_fence()
        else:
            self.copy.check_appender(self._fence)
