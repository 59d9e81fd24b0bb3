"""The writer of a copy on another machine."""

from __future__ import annotations

from aurora_mysql.storage.copies.batch import Batch
from aurora_mysql.storage.remote.remote_copy import RemoteCopy
from aurora_mysql.storage.remote.wire import Pipeline
from aurora_mysql.storage.volume.copy_writer import CopyWriter


class RemoteCopyWriter(CopyWriter[RemoteCopy]):
    """Merges the batches that queue up while the window is full, so that a distant machine keeps up.

    The remote machine verifies the fence after its sync (see remote/copy_appender.py).
    """

    #: Set while a segment is open. Changed under the volume's lock.
    _pipe: Pipeline | None = None

    def delivered_bytes(self) -> int:
        return 0 if (pipe := self._pipe) is None else pipe.delivered_bytes()

    def _write(self, batch: Batch) -> None:
        self._ensure_segment(batch.first_lsn)
        assert self._pipe is not None
        self.copy.send(self._pipe, self._fence, batch)
        while (free_bytes := self.copy.wait_appended(self._pipe)) is None:
            pass  # interrupted
        self._log.set_free_bytes(self.id, free_bytes)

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
