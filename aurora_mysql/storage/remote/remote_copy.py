"""The client for a copy on another machine. Each operation is one request to that machine's storage service.

An unanswered request may still execute, even after later requests on other connections. So each request carries a
generation number, which increases after every such failure, and the service refuses older generations.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from pathlib import Path

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.copies.batch import Batch
from aurora_mysql.storage.copies.format import Fence
from aurora_mysql.storage.copies.segment import SegmentName
from aurora_mysql.storage.io.disk import Disk
from aurora_mysql.storage.io.faults import FaultyDisk
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import CopyLayout, Record
from aurora_mysql.storage.remote.methods import Call, CopyRpc, StreamAddress, address_copy
from aurora_mysql.storage.remote.wire import Connection, Link, UnreachableError, call_remote
from aurora_mysql.util.discarded import Discarded
from aurora_mysql.util.lsn import Lsn


class RemoteCopy:
    """A proxy with the methods of `LocalCopy`. They also raise OSError if the machine is unreachable.

    Args:
        remote_path: the copy's path on its own machine.
        disk: the local disk, whose injected faults also apply to this copy.
    """

    is_remote = True

    def __init__(self, layout: CopyLayout, remote_path: Path, cluster_id: str | None, link: Link, disk: Disk) -> None:
        self._faults = disk if isinstance(disk, FaultyDisk) else None
        self.layout, self.id, self.path = layout, layout.id, layout.path
        self._address = (layout.id, layout.az, str(remote_path), cluster_id, disk.entropy(8))
        self.link = link
        self._generation = 0

    def _call[R](self, call: Call[R], on: Connection | None = None) -> R:
        if self._faults is not None:
            self._faults.inject(self.path)
        generation = self._generation
        try:
            return call_remote(on or self.link, address_copy(self._address, generation, call))
        except UnreachableError:
            self._generation += 1
            raise
        except StorageError as error:
            # Another thread's request has failed meanwhile. The refusal is a result of the network, not of the copy.
            if type(error) is StorageError and generation != self._generation:
                raise UnreachableError(str(error)) from error
            raise

    def prepare(self) -> None:
        self._call(CopyRpc.prepare())

    def format(self, cluster_id: str, history: EpochHistory, fence: Fence, *, refilling_for: int | None) -> None:
        self._call(CopyRpc.format(cluster_id, history, fence, refilling_for))

    def check_identity(self) -> None:
        self._call(CopyRpc.check_identity())

    def mark_complete(self, epoch: int) -> None:
        self._call(CopyRpc.mark_complete(epoch))

    def is_complete(self) -> bool:
        return self._call(CopyRpc.is_complete())

    def read_fence(self) -> Fence:
        return self._call(CopyRpc.read_fence())

    def raise_fence(self, fence: Fence) -> None:
        self._call(CopyRpc.raise_fence(fence))

    def read_history(self) -> EpochHistory:
        return self._call(CopyRpc.read_history())

    def write_history(self, history: EpochHistory) -> None:
        self._call(CopyRpc.write_history(history))

    def describe(self) -> tuple[EpochHistory, bool]:
        return self._call(CopyRpc.describe())

    def segments(self, history: EpochHistory | None = None) -> list[SegmentName]:
        return list(self._call(CopyRpc.segments(history)))

    def disk_usage(self) -> tuple[int, int | None]:
        try:
            used_bytes, free_bytes = self._call(CopyRpc.room())
        except (OSError, StorageError):
            return 0, None  # the copy's state reports the failure
        return used_bytes, free_bytes

    def segment_sizes(self, history: EpochHistory | None = None) -> list[tuple[Lsn, int]]:
        return list(self._call(CopyRpc.segment_sizes(history)))

    def scan_extent(self, history: EpochHistory) -> tuple[Lsn, Lsn, bool]:
        return self._call(CopyRpc.extent(history))

    def recorded_vdl(self, history: EpochHistory) -> Lsn:
        return self._call(CopyRpc.named_vdl(history))

    def scrub(self, history: EpochHistory, first_lsn: Lsn, last_lsn: Lsn) -> Iterator[int]:
        """Verify the records on the copy's own machine, and yield the sizes checked."""
        with contextlib.closing(self.link.connect()) as line:
            while steps := self._call(CopyRpc.scrub(history, first_lsn, last_lsn), on=line):
                yield from steps

    def read(self, history: EpochHistory, from_lsn: Lsn, to_lsn: Lsn) -> Iterator[Record]:
        while from_lsn <= to_lsn and (page := self._call(CopyRpc.read(history, from_lsn, to_lsn))):
            yield from (Record(*fields) for fields in page)
            from_lsn = page[-1][0] + 1

    def truncation_lsn(self) -> Lsn:
        return self._call(CopyRpc.needed_from())

    def remove_below(self, lsn: Lsn, history: EpochHistory) -> None:
        self._call(CopyRpc.remove_below(lsn, history))

    def tail_start_lsn(self) -> Lsn:
        return self._call(CopyRpc.shortened_to())

    def trim_to_tail(self, lsn: Lsn, history: EpochHistory) -> None:
        self._call(CopyRpc.shorten(lsn, history))

    def record_tail_start(self, lsn: Lsn) -> None:
        self._call(CopyRpc.note_shortened(lsn))

    def remove_void(self, history: EpochHistory, above_lsn: Lsn, fence: Fence) -> None:
        self._call(CopyRpc.remove_void(history, above_lsn, fence))

    def set_aside(self, discarded: Discarded) -> None:
        self._call(CopyRpc.set_aside(*discarded))

    def list_discarded(self) -> Sequence[tuple[Lsn, Lsn, int]]:
        return self._call(CopyRpc.list_discarded())

    def probe(self) -> None:
        self._call(CopyRpc.probe())

    def begin(self, fence: Fence, history: EpochHistory, start_lsn: Lsn, segment_bytes: int) -> StreamAddress:
        """Start a new segment for appends from `start_lsn` on."""
        return self._call(CopyRpc.begin(fence, history, start_lsn, segment_bytes))

    def append(self, fence: Fence, batch: Batch, on: Connection | None = None) -> int:
        """Have a batch written and synced, and the fence checked. Return the free bytes in the segment.

        Raises:
            FencedError: a later writer has fenced the copy. StorageError: the batch would leave a gap.
        """
        return self._call(CopyRpc.append(fence, batch.first_lsn, batch.last_lsn, batch.header_fields, batch.body), on)

    def abandon(self) -> None:
        """Give up the segment. Unanswered appends, also those of a stream, have no effect after the next request."""
        self._generation += 1

    def check_appender(self, fence: Fence) -> None:
        """Check the fence and the current segment. If the copy has refused a batch, raise the reason."""
        self._call(CopyRpc.check_end(fence))
