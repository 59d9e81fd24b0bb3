"""Operations across the copies of an open volume: reading, refilling and choosing the truncation point."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Protocol

from aurora_mysql.errors import CorruptRecordError, FencedError, StorageError
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import CopyState, Record
from aurora_mysql.storage.quorum.membership import READ_QUORUM, Membership
from aurora_mysql.storage.remote.locator import Copy
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN, Lsn

log = logging.getLogger(__name__)


class LastCopyError(StorageError):
    """A damaged copy can't be refilled, because it may have records that the others lack."""


class Peer(Protocol):
    """The part of a copy's writer that `Peers` uses."""

    @property
    def id(self) -> int: ...
    @property
    def live(self) -> bool: ...
    @property
    def state(self) -> CopyState: ...
    @property
    def copy(self) -> Copy: ...
    @property
    def scl(self) -> Lsn: ...
    @property
    def may_rejoin(self) -> bool: ...
    def verify_fence(self) -> None: ...


class CopySet(Protocol):
    """The part of the volume that `Peers` uses."""

    @property
    def history(self) -> EpochHistory: ...
    @property
    def membership(self) -> Membership: ...
    @property
    def sources(self) -> frozenset[int]: ...
    @property
    def recovered_scls(self) -> Mapping[int, Lsn]: ...
    def writers(self) -> Sequence[Peer]: ...


class Peers:
    """A thread-safe view of all copies of the volume."""

    def __init__(self, volume: CopySet) -> None:
        self._volume = volume
        self._collected = ZERO_LSN

    def advance_truncation(self, below_lsn: Lsn, hold_bytes: int) -> Lsn:
        """Choose and record the truncation point: `below_lsn`, or lower if lagging copies need the log."""
        below_lsn = self.limit_for_lagging(below_lsn, hold_bytes)
        self._collected = max(self._collected, below_lsn)
        return below_lsn

    def limit_for_lagging(self, below_lsn: Lsn, hold_bytes: int) -> Lsn:
        """Return `below_lsn`, lowered so that lagging copies can catch up, unless they lag by over `hold_bytes`.

        Otherwise such a copy must be rebuilt, and if a zone and one more copy fail meanwhile, too few peers are left.
        """
        lagging_lsns = [w.scl + 1 for w in self._volume.writers() if w.may_rejoin and w.scl + 1 < below_lsn]
        if lagging_lsns:
            sizes = self._segment_sizes()
            within_limit = (lsn for lsn in lagging_lsns if _bytes_between(sizes, lsn, below_lsn) <= hold_bytes)
            below_lsn = min([below_lsn, *within_limit])
        return below_lsn

    def _segment_sizes(self) -> list[tuple[Lsn, int]]:
        """Return ascending (start LSN, bytes) for the segments of a live copy, preferably a full one."""
        for writer in sorted(self._volume.writers(), key=_tail_start_lsn):
            if writer.live:
                with contextlib.suppress(OSError):
                    return writer.copy.segment_sizes(self._volume.history)
        return []

    @property
    def collected_lsn(self) -> Lsn:
        """The highest truncation point that this writer has chosen. No copy needs records below it."""
        return self._collected

    def start_lsns(self) -> dict[int, Lsn]:
        """Return the first LSN of each live copy."""
        start_lsns: dict[int, Lsn] = {}
        for writer in self._volume.writers():
            if writer.live:
                with contextlib.suppress(OSError):
                    names = writer.copy.segments(self._volume.history)
                    if names:
                        start_lsns[writer.id] = names[0].start_lsn
        return start_lsns

    def has_tail_copies(self) -> bool:
        """Return whether any copy keeps only the tail of the log."""
        return any(map(_tail_start_lsn, self._volume.writers()))

    def log_start(self, without: int) -> Lsn:
        """Return the LSN from which copy `without` is refilled after it is formatted.

        Raises:
            StorageError: fewer than three other copies are live. The copy's remaining data may then still be needed,
                and a copy that is empty for lack of a source must never count as complete.
        """
        live = [writer for writer in self._volume.writers() if writer.live and writer.id != without]
        starts = {
            writer.id: names[0].start_lsn for writer in live if (names := writer.copy.segments(self._volume.history))
        }
        if not self._volume.membership.can_read(starts):
            raise StorageError(f"copy {without} waits for {READ_QUORUM} others to be refilled from")
        return min(starts.values())

    def verify_replaceable(self, copy: Copy, last_lsn: Lsn) -> None:
        """Verify that formatting `copy` loses no record, by reading the retained log up to `last_lsn` from the others.

        Other copies may have unnoticed damage too, or keep only the tail of the log.

        Raises:
            LastCopyError: it might. StorageError: too few others are live. OSError: a copy can't be read.
        """
        history = self._volume.history
        starts = [name.start_lsn for name in copy.segments(history)]
        if not starts:
            return
        needed_lsn, next_lsn = self._read_truncation()[0], self.log_start(copy.id)
        # Without tail copies, only a truncation can have removed the records before `next_lsn` from the others.
        for lsn in sorted({max(start_lsn, needed_lsn) for start_lsn in starts}) if self.has_tail_copies() else ():
            if lsn < next_lsn and any(copy.read(history, lsn, lsn)):
                raise LastCopyError(f"copy {copy.id} is kept, because no live copy reaches back to its LSN {lsn}")
        next_lsn = max(next_lsn, needed_lsn)
        next_lsn += sum(1 for _ in self.read(next_lsn, last_lsn, copy.id))
        if next_lsn <= last_lsn:
            raise LastCopyError(f"copy {copy.id} is kept, because its peers have no readable LSN {next_lsn}")

    def verify_no_later_writer(self, without: int) -> None:
        """Verify that no later writer has acknowledged through copy `without`, before it is marked complete.

        Such a writer would have fenced three of the other five copies, so three with this writer's fence rule it out.

        Raises:
            StorageError: too few copies confirm the fence. FencedError: there is a later writer.
        """
        confirmed = set()
        for writer in self._volume.writers():
            if writer.id == without:
                continue
            try:
                writer.verify_fence()
                confirmed.add(writer.id)
            except FencedError:
                raise
            except (StorageError, OSError) as error:
                log.warning("copy %d can't be asked: %s", writer.id, error)
        if not self._volume.membership.intersects_later_quorums(confirmed):
            raise StorageError(f"copy {without} waits for {READ_QUORUM} others with this writer's fence")

    def _peers(self, without: int) -> list[Peer]:
        live = [w for w in self._volume.writers() if w.live and w.id != without]
        rest = [
            w
            for w in self._volume.writers()
            if not w.live
            and w.id in self._volume.sources
            and w.id != without
            and w.state in ("repairing", "behind", "full", "slow")
        ]
        return sorted(live, key=lambda writer: writer.copy.is_remote) + rest

    def read(
        self, from_lsn: Lsn, to_lsn: Lsn, without: int, decode: Callable[[Record], Record] | None = None
    ) -> Iterator[Record]:
        """Yield records in order from any copy but `without`, passed through `decode`. Stop at the first gap."""
        next_lsn = from_lsn
        progress = True
        while next_lsn <= to_lsn and progress:
            progress = False
            for writer in self._peers(without):
                try:
                    for record in writer.copy.read(self._volume.history, next_lsn, to_lsn):
                        yield record if decode is None else decode(record)
                        next_lsn = record.lsn + 1
                        progress = True
                except (OSError, CorruptRecordError) as error:
                    log.warning("copy %d can't be read: %s", writer.id, error)
                if next_lsn > to_lsn:
                    return

    def find_recorded_vdl(self, lsn: Lsn, without: int) -> Lsn:
        """Return the VDL in the last batch of another copy on which recovery has found `lsn`, or else 0."""
        scls = self._volume.recovered_scls
        for writer in (writer for writer in self._peers(without) if scls.get(writer.id, ZERO_LSN) >= lsn):
            try:
                return writer.copy.recorded_vdl(self._volume.history)
            except (OSError, CorruptRecordError) as error:
                log.warning("copy %d can't be read: %s", writer.id, error)
        return ZERO_LSN

    def truncation_lsn(self) -> Lsn:
        """Return the LSN from which every copy must have the log: the truncation point, or else the first LSN."""
        recorded_lsn, first_lsn = self._read_truncation()
        # The log of a restored cluster begins after its checkpoint, and a truncation point may be below that.
        return max(recorded_lsn or first_lsn, self._volume.history.entries[0][1])

    def _read_truncation(self) -> tuple[Lsn, Lsn]:
        """Return the truncation point, or 0 if none is recorded, and the first LSN of the live copies."""
        recorded, starts = [self._collected], []
        for writer in self._volume.writers():
            if not writer.live:
                continue
            try:
                recorded.append(writer.copy.truncation_lsn())
                starts += [name.start_lsn for name in writer.copy.segments(self._volume.history)[:1]]
            except OSError as error:
                log.warning("copy %d can't be read: %s", writer.id, error)
        return max(recorded), min(starts, default=FIRST_LSN)


def _tail_start_lsn(peer: Peer) -> Lsn:
    try:
        return peer.copy.tail_start_lsn()
    except OSError:
        return ZERO_LSN  # unreadable at the moment


def _bytes_between(sizes: Sequence[tuple[Lsn, int]], from_lsn: Lsn, to_lsn: Lsn) -> int:
    """Return the total size of the segments that hold any of the records from_lsn..to_lsn-1."""
    ends = [*(start for start, _ in sizes[1:]), to_lsn]
    return sum(size for (start, size), end in zip(sizes, ends, strict=False) if end > from_lsn and start < to_lsn)
