"""The volume's real log without disks, for tests that decide when a commit becomes durable."""

from __future__ import annotations

import threading

from aurora_mysql.core._native import VolumeLog
from aurora_mysql.storage.quorum.layout import Record, VolumeOptions

_COPY = 1


class MemoryLog:
    """Holds the only copy of `log`. While `is_automatic` is set, a thread acknowledges every commit."""

    def __init__(
        self, epoch: int = 1, vdl: int = 0, *, max_queued_bytes: int = 1 << 40, is_automatic: bool = False
    ) -> None:
        # Each record is a batch, so that any LSN can be acknowledged.
        self.log = VolumeLog(epoch, vdl, b"", VolumeOptions(batch_bytes=0, max_queued_bytes=max_queued_bytes), None)
        self.log.regroup([[_COPY]], 1)
        self.log.join(_COPY, vdl)
        self.log.set_writable(True, False)
        #: Receives each record before it becomes durable.
        self.records: list[Record] | None = None
        self._lock = threading.RLock()
        self._thread: threading.Thread | None = None
        self.is_automatic = is_automatic

    @property
    def is_automatic(self) -> bool:
        return self._thread is not None

    @is_automatic.setter
    def is_automatic(self, value: bool) -> None:
        with self._lock:
            if not value:
                self._thread = None
            elif self._thread is None:
                self._thread = threading.Thread(target=self._run, name="memory-log", daemon=True)
                self._thread.start()

    def acknowledge(self, lsn: int | None = None) -> None:
        """Make the records up to `lsn` durable, by default all, and call the log's listener."""
        with self._lock:
            last_lsn = self.log.last_lsn if lsn is None else min(lsn, self.log.last_lsn)
            self._save_pending(last_lsn)
            while (batch := self.log.start_held_batch(_COPY)) is not None and batch.last_lsn <= last_lsn:
                self.log.complete_held_batch(_COPY, batch.last_lsn)
            self.log.announce()

    def close(self) -> None:
        self.is_automatic = False
        self.log.close()

    def _save_pending(self, last_lsn: int) -> None:
        if self.records is not None:
            for lsn, ends_commit, payload in self.log.list_pending():
                if self.log.complete_lsn < lsn <= last_lsn:
                    self.records.append(Record(lsn, self.log.epoch, ends_commit, payload))

    def _run(self) -> None:
        while True:
            with self._lock:
                if self.is_automatic:  # a thread that was replaced may have taken its successor's notice
                    self.acknowledge()
                if self._thread is not threading.current_thread():
                    return
            self.log.take_notices(60.0)
