"""Share one append stream between a writer's copies on the same disk of another machine.

Copies on different disks have separate streams, so a disk that hangs delays no other.
"""

from __future__ import annotations

from aurora_mysql.core._native import VolumeLog
from aurora_mysql.storage.io.runtime import Runtime
from aurora_mysql.storage.quorum.layout import VolumeOptions
from aurora_mysql.storage.remote.wire import AppendStream, Link


class RemoteDisk:
    """The stream to one disk, which is open while a copy uses it. Thread-safe."""

    def __init__(self, link: Link, runtime: Runtime) -> None:
        self._link = link
        self._lock = runtime.lock()
        #: The number of copies that use each stream. All but the newest have failed.
        self._users: dict[AppendStream, int] = {}

    def acquire_stream(self, log: VolumeLog, options: VolumeOptions) -> AppendStream:
        """Return the stream, and open it if necessary. Raises OSError or StorageError."""
        with self._lock:
            stream = next((stream for stream in self._users if stream.pipeline.failure is None), None)
            if stream is None:
                journal = options.journal_bytes, options.journal_round_s, options.journal_after_batches
                stream = self._link.open_stream(log, (*journal, options.retry_interval_s))
            self._users[stream] = self._users.get(stream, 0) + 1
            return stream

    def release_stream(self, stream: AppendStream) -> None:
        with self._lock:
            self._users[stream] -= 1
            if not self._users[stream]:
                del self._users[stream]
                stream.pipeline.close()
                stream.connection.close()


#: A volume's remote disks, by their machine and device number.
RemoteDisks = dict[tuple[Link, int], RemoteDisk]
