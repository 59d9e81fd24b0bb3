"""Append commits that this instance's engine has not made to the volume, and pass them on to the region's readers."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Sequence
from pathlib import Path

from aurora_mysql.core._native import RedoSender
from aurora_mysql.encryption.spill_file import ReadBlock, SpillFile
from aurora_mysql.errors import QuorumLostError, StorageError
from aurora_mysql.redo.header import peek_commit_time
from aurora_mysql.redo.large_body import MEMORY_BYTES
from aurora_mysql.storage.copies.spilled_records import SpilledRecords
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.storage.remote.methods import RecordFields
from aurora_mysql.storage.volume.volume import Volume
from aurora_mysql.util.lsn import Lsn

#: While commits are in flight, the VDL is read this often. Notices of each VDL would slow the volume's later writer.
_POLL_S = 0.003
#: Beyond this many groups that are not durable, the receiver stops reading.
_MAX_GROUPS = 4096

#: The payloads of one commit.
Parts = Sequence[bytes]


class CommitCollector:
    """Groups consecutive records into commits. The parts of a large commit go to a temporary file in `directory`."""

    def __init__(self, directory: Path, next_lsn: Lsn) -> None:
        self._directory, self._next_lsn = directory, next_lsn
        self._file: SpillFile | None = None
        self._blocks: list[ReadBlock] = []
        self._sizes: list[int] = []

    @property
    def has_partial_commit(self) -> bool:
        return self._file is not None

    def feed(self, records: Sequence[RecordFields]) -> list[Parts]:
        """Return the commits that `records` complete. Raises StorageError after a gap, or OSError."""
        commits: list[Parts] = []
        for lsn, _, ends_commit, payload in records:
            if lsn < self._next_lsn:  # the stream begins with a whole frame
                continue
            if lsn != self._next_lsn:
                raise StorageError(f"the primary has sent record {lsn} instead of {self._next_lsn}")
            self._next_lsn += 1
            if ends_commit and self._file is None:
                commits.append((payload,))
                continue
            self._file = self._file or SpillFile(self._directory, MEMORY_BYTES)
            self._blocks.append(self._file.append(payload))
            self._sizes.append(len(payload))
            if ends_commit:
                commits.append(self._take_parts())
        return commits

    def _take_parts(self) -> Parts:
        blocks, sizes = self._blocks, self._sizes
        self._file, self._blocks, self._sizes = None, [], []
        parts = SpilledRecords(sizes, lambda number: blocks[number]())
        return parts if sum(sizes) > MEMORY_BYTES else list(parts)


class LogAppender:
    """The only source of records for `volume` while the engine is a reader. It belongs to the event loop.

    Attributes:
        last_lsn, last_time_us: the last appended commit, which may not be durable yet.
        complete_us: the volume has every commit that the primary has made up to this time of its clock.
        on_durable: called after `complete_us` or the VDL has advanced.
    """

    def __init__(self, volume: Volume, sender: RedoSender, last_time_us: int) -> None:
        self._volume, self._sender = volume, sender
        self.last_lsn, self.last_time_us, self.complete_us = volume.log.last_lsn, last_time_us, last_time_us
        self.on_durable: Callable[[], None] = lambda: None
        #: The last LSN of each commit, its payloads, and the time up to which the group completes the log.
        self._groups: deque[tuple[Sequence[Lsn], Sequence[Parts], int]] = deque()
        self._timer: asyncio.TimerHandle | None = None

    async def append(self, commits: Sequence[Parts]) -> None:
        """Queue the commits, and wait only while the log's queue is full. Raises StorageError."""
        while commits:
            try:
                lsns = self._volume.append_group(commits) if len(self._groups) < _MAX_GROUPS else []
            except QuorumLostError:  # the queue is full
                lsns = []
            if not lsns:
                await asyncio.sleep(_POLL_S)
                continue
            queued, commits = commits[: len(lsns)], commits[len(lsns) :]
            self.last_lsn = lsns[-1]
            self.last_time_us = peek_commit_time(Record(self.last_lsn, 0, True, queued[-1][0])) or 0
            self._groups.append((lsns, queued, self.last_time_us))
            self._schedule()

    def note_complete(self, time_us: int) -> None:
        """Record that the primary has made no other commit than the appended ones up to `time_us`."""
        if self._groups:
            self._groups[-1] = (*self._groups[-1][:2], time_us)
        else:
            self.complete_us = time_us
            self.on_durable()

    async def settle(self) -> None:
        """Wait until all appended commits are durable, and the readers' stream has them."""
        while self._groups:
            await asyncio.sleep(_POLL_S)

    def close(self) -> None:
        if self._timer is not None:
            self._timer.cancel()

    def _schedule(self) -> None:
        if self._timer is None and self._groups:
            self._timer = asyncio.get_running_loop().call_later(_POLL_S, self._publish_durable)

    def _publish_durable(self) -> None:
        self._timer, vdl, count = None, self._volume.vdl, len(self._groups)
        while self._groups and self._groups[0][0][-1] <= vdl:
            lsns, commits, self.complete_us = self._groups.popleft()
            for lsn, parts in zip(lsns, commits, strict=True):
                if type(parts) is SpilledRecords:
                    self._sender.skip_to(lsn)
                else:
                    self._sender.publish(lsn, parts)
        self._schedule()
        if len(self._groups) < count:
            self.on_durable()
