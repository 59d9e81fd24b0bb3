"""One local copy of the redo log: its identity, fence, epoch history and segment files."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

from aurora_mysql.errors import CorruptRecordError, FencedError, StorageError, VolumeFormatError
from aurora_mysql.storage.copies.copy_directory import MissingCopyError
from aurora_mysql.storage.copies.format import (
    BATCH_HEADER_BYTES,
    FENCE_BYTES,
    FORMAT_VERSION,
    SEGMENT_HEADER_BYTES,
    Fence,
    decode_body,
    decode_history,
    decode_identity,
    decode_start,
    encode_history,
    encode_identity,
    encode_start,
    find_last_cpl,
)
from aurora_mysql.storage.copies.journal_format import JournalName
from aurora_mysql.storage.copies.journal_replay import replay_journals
from aurora_mysql.storage.copies.segment import SegmentFile, SegmentName
from aurora_mysql.storage.copies.segment_allocator import MIN_SEGMENT_BYTES, SegmentAllocator
from aurora_mysql.storage.io.disk import LOCAL_DISK, NO_SPACE, Disk, File, read_file, write_all, write_atomically
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import CopyLayout, Record, cached_path
from aurora_mysql.util.lsn import FIRST_LSN, ZERO_LSN, Lsn

_LOCK_WAIT_S = 1.0
_PROBE = bytes(4096)


class LocalCopy:
    """All operations on a copy except appending (volume/copy_writer.py). Methods raise OSError if the disk fails.

    After a power loss, the last batches may be only in a journal. The methods that read the log replay it themselves.
    """

    is_remote = False

    def __init__(self, layout: CopyLayout, cluster_id: str | None, disk: Disk = LOCAL_DISK) -> None:
        self.disk = disk
        self.layout = layout
        self.id = layout.id
        self.path = layout.path
        self.cluster_id = cluster_id
        self.allocator = SegmentAllocator(disk, layout.path)

    def prepare(self) -> None:
        """Create the copy's directory. Raises StorageError if it is not empty."""
        self.disk.make_directory(self.path)
        if self.disk.names(self.path):
            raise StorageError(f"{self.path} is not empty")

    def check_identity(self) -> None:
        """Raise MissingCopyError, CorruptRecordError, or VolumeFormatError (newer format or another copy)."""
        try:
            raw = read_file(self.disk, cached_path(self.path, "copy.json"))
        except (FileNotFoundError, NotADirectoryError) as error:
            raise MissingCopyError(f"copy {self.id} is missing: {self.path}") from error
        try:
            version, cluster, number = decode_identity(raw)
        except (ValueError, KeyError, TypeError) as error:
            raise CorruptRecordError(f"{self.path / 'copy.json'} can't be read: {error}") from error
        if version > FORMAT_VERSION:
            raise VolumeFormatError(
                f"{self.path} has volume format {version}; this release reads up to format {FORMAT_VERSION}: "
                "use a newer release"
            )
        if self.cluster_id is not None and cluster != self.cluster_id:
            raise VolumeFormatError(f"{self.path} belongs to cluster {cluster}, not to {self.cluster_id}")
        if number != self.id:
            raise VolumeFormatError(f"{self.path} is copy {number}, but the layout says copy {self.id}")

    def describe(self) -> tuple[EpochHistory, bool]:
        """Return the history and whether the copy is complete. Raises like `check_identity` and `read_history`."""
        self.check_identity()
        return self.read_history(), self.is_complete()

    def probe(self) -> None:
        """Perform a small synced write, so that the caller can measure its latency."""
        file = self.disk.open(cached_path(self.path, "probe"), "create")
        try:
            file.write_synced((_PROBE,), 0)
        finally:
            file.close()

    def mark_refilling(self, epoch: int) -> None:
        """Record that the copy may lack records that it once acknowledged, until `mark_complete`."""
        write_atomically(self.disk, cached_path(self.path, f"refilling-{epoch:010d}"), b"")

    def mark_complete(self, epoch: int) -> None:
        """Record that the writer of `epoch` has refilled the copy. Markers of later writers stay."""
        for name in self.disk.names(self.path):
            number = name.removeprefix("refilling-")
            if number != name and number.isdigit() and int(number) <= epoch:
                self.disk.remove(cached_path(self.path, name))
        self.disk.sync_directory(self.path)

    def is_complete(self) -> bool:
        return not any(name.startswith("refilling-") and name[10:].isdigit() for name in self.disk.names(self.path))

    # -- fence and history --------------------------------------------------------------------------------------

    def read_fence(self) -> Fence:
        return Fence.decode(read_file(self.disk, cached_path(self.path, "fence"))[:FENCE_BYTES])

    def raise_fence(self, fence: Fence, *, create: bool = False) -> None:
        """Durably set the copy's fence to `fence`.

        The file is overwritten in place, so processes that have it open see the change, and under a lock, so one of two
        racing writers is refused. With `create`, a missing or unreadable fence is replaced.

        Raises:
            FencedError: another writer has fenced the copy with an equal or higher epoch; nothing changed.
        """
        file = self.disk.open(cached_path(self.path, "fence"), "create" if create else "write")
        try:
            if not file.lock(_LOCK_WAIT_S):
                raise StorageError(f"the fence of copy {self.id} is locked by another process")
            current = _decode_fence(file, unreadable_is_none=create)
            if current == fence:
                return
            if current is not None and current.epoch >= fence.epoch:
                raise FencedError(f"copy {self.id} is fenced at epoch {current.epoch}")
            write_all(file, fence.encode(), 0)
            file.sync()
        finally:
            file.close()
        if create:
            self.disk.sync_directory(self.path)

    def read_history(self) -> EpochHistory:
        """Return the history of the highest epoch in this copy.

        Raises:
            CorruptRecordError: it is missing or unreadable. Using an older one would revive void records.
        """
        for name in sorted((name for name in self.disk.names(self.path) if _is_history(name)), reverse=True):
            with contextlib.suppress(FileNotFoundError):  # a newer history has replaced it
                return decode_history(read_file(self.disk, cached_path(self.path, name)))
        raise CorruptRecordError(f"copy {self.id} has no readable epoch history")

    def write_history(self, history: EpochHistory) -> None:
        """Store `history`. Each epoch has its own file, so a stalled writer can't overwrite a later writer's."""
        name = f"epochs-{history.epoch:010d}"
        if history.base is not None:
            self._forget_earlier_truncation(history)
        write_atomically(self.disk, cached_path(self.path, name), encode_history(history))
        names = self.disk.names(self.path)
        if name not in names:
            raise CorruptRecordError(f"{name} of copy {self.id} disappeared after it was written")
        for other in names:
            if _is_history(other) and other < name:
                self.disk.remove(cached_path(self.path, other))

    def _forget_earlier_truncation(self, history: EpochHistory) -> None:
        """Remove the truncation points of the log from before a restart, which may be above the new records."""
        with contextlib.suppress(CorruptRecordError):  # an empty copy has no history
            if self.read_history().base_epoch >= history.base_epoch:
                return
        # The refill of a copy has recorded its tail in the new log.
        for name in ("start", "tail") if self.is_complete() else ("start",):
            if self.disk.exists(path := cached_path(self.path, name)):
                self.disk.remove(path)

    # -- segments ---------------------------------------------------------------------------------------------------

    def format(self, cluster_id: str, history: EpochHistory, fence: Fence, *, refilling_for: int | None) -> None:
        """Initialize the directory as an empty copy. With `refilling_for` (an epoch), mark it as incomplete.

        The fence is raised first, so a copy that belongs to a later writer is not touched. The identity file is written
        last, because a directory without it is not a copy.

        Raises:
            FencedError: another writer has fenced the copy with an equal or higher epoch; nothing changed.
        """
        self.disk.make_directory(self.path)
        self.raise_fence(fence, create=True)
        if refilling_for is not None:
            self.mark_refilling(refilling_for)
        for name in self.segments():
            self.remove_segment(name, fence)
        if self.disk.exists(cached_path(self.path, "tail")):
            self.disk.remove(cached_path(self.path, "tail"))
        self.write_history(history)
        write_atomically(
            self.disk, cached_path(self.path, "copy.json"), encode_identity(cluster_id, self.id, self.layout.az)
        )
        self.disk.sync_directory(self.path.parent)
        self.cluster_id = cluster_id

    def segments(self, history: EpochHistory | None = None) -> list[SegmentName]:
        """List the segments in LSN order. With `history`, omit the void ones, which a later recovery discarded."""
        return self._list_files(history)[0]

    def _list_files(self, history: EpochHistory | None) -> tuple[list[SegmentName], list[JournalName]]:
        """Return the result of :meth:`segments`, and the journals."""
        try:
            file_names = self.disk.names(self.path)
        except (FileNotFoundError, NotADirectoryError):
            return [], []
        names = [name for name in map(SegmentName.parse, file_names) if name is not None]
        if history is not None:
            names = [name for name in names if not history.is_void_segment(name.writer_epoch, name.start_lsn)]
        return sorted(names), [name for name in map(JournalName.parse, file_names) if name is not None]

    def disk_usage(self) -> tuple[int, int | None]:
        """Return the bytes that the segments use and the disk's free bytes, or (0, None) if the disk fails."""
        try:
            return sum(size for _, size in self.segment_sizes()), self.disk.free_bytes(self.path)
        except OSError:
            return 0, None  # the copy's state reports the failure

    def segment_sizes(self, history: EpochHistory | None = None) -> list[tuple[Lsn, int]]:
        """Return (start LSN, bytes) for each segment that :meth:`segments` lists."""
        sizes = []
        for name in self.segments(history):
            with contextlib.suppress(FileNotFoundError):
                sizes.append((name.start_lsn, self.disk.size(cached_path(self.path, name.file_name()))))
        return sizes

    def scan_extent(self, history: EpochHistory) -> tuple[Lsn, Lsn, bool]:
        """Return how far this copy's log reaches under `history`, as (SCL, last CPL, is damaged).

        Segments overlap after a change of writers: a segment with a higher start LSN may be short or empty, while the
        records continue in an earlier segment. The newest segment that has a valid record determines the SCL.

        The scan reads segments from the newest back to the last CPL, and syncs them so that their records count as
        durable. For earlier segments it only follows the link in each header to the previous segment. That is enough,
        because a writer starts a segment only when the copy has every record below it. (A segment that was created in
        advance gives this guarantee only once it has a batch.)
        """
        names, journals = self._list_files(history)
        replay_journals(self, journals, sync=True)
        if not names:
            # A log need not start at 1. A writer creates a segment before it opens an epoch, so a copy that has
            # an epoch but no segment is damaged.
            return history.entries[0][1] - 1, ZERO_LSN, self.read_history().epoch > 0 and not self.segments()
        damaged = self._is_chain_broken(names)
        scl: Lsn | None = None
        last_cpl = implied_lsn = ZERO_LSN
        for name in reversed(names):
            try:
                end, cpl, tail_damaged, ahead = self._scan(name, history)
            except (CorruptRecordError, FileNotFoundError):
                damaged = True
                continue
            damaged = damaged or tail_damaged
            if end >= name.start_lsn:
                scl = end if scl is None else scl
                last_cpl = cpl
            elif not ahead:
                implied_lsn = max(implied_lsn, name.start_lsn - 1)
            if last_cpl:
                break
        if scl is None:
            scl = names[0].start_lsn - 1
        return scl, last_cpl, damaged or scl < implied_lsn

    def recorded_vdl(self, history: EpochHistory) -> Lsn:
        """Return the VDL recorded in the last batch, or 0 if there is no batch."""
        names, journals = self._list_files(history)
        replay_journals(self, journals, sync=False)
        for name in reversed(names):
            with contextlib.suppress(CorruptRecordError), self._open_segment(name) as segment:
                if (header := segment.last_header()) is not None:
                    return header.vdl
        return ZERO_LSN

    def _scan(self, name: SegmentName, history: EpochHistory) -> tuple[Lsn, Lsn, bool, bool]:
        """Return a segment's (last valid LSN, last CPL, is damaged after its batches, was created in advance)."""
        with self._open_segment(name) as segment:
            segment.sync_and_drop_cache()
            ahead = segment.header.ahead
            scl = name.start_lsn - 1
            last_cpl = ZERO_LSN
            used = SEGMENT_HEADER_BYTES
            for header, body, offset in segment.batches():
                used = offset + BATCH_HEADER_BYTES + header.body_bytes
                if header.first_lsn != scl + 1:
                    break
                end, last_lsn = history.end_lsn(header.epoch), header.last_lsn
                scl = last_lsn if end is None else max(min(last_lsn, end - 1), scl)
                last_cpl = find_last_cpl(header, body, scl) or last_cpl
                if scl < last_lsn:
                    break
            else:
                return scl, last_cpl, segment.is_damaged_after(used), ahead
            return scl, last_cpl, False, ahead

    def _open_segment(self, name: SegmentName) -> SegmentFile:
        return SegmentFile(cached_path(self.path, name.file_name()), self.disk)

    def _is_chain_broken(self, names: list[SegmentName]) -> bool:
        """Return whether a segment in the chain is missing. Those below the first one were deleted on purpose."""
        by_start = {name.start_lsn: name for name in names}
        name = names[-1] if names else None
        while name is not None and name != names[0]:
            try:
                with self._open_segment(name) as segment:
                    before = segment.header.previous_start
            except (CorruptRecordError, FileNotFoundError):
                return True
            if before >= names[0].start_lsn and (before >= name.start_lsn or before not in by_start):
                return True
            name = by_start.get(before)
        return False

    def scrub(self, history: EpochHistory, first_lsn: Lsn, last_lsn: Lsn) -> Iterator[int]:
        """Verify the records first_lsn..last_lsn on disk, and yield the size of each batch checked.

        The copy must have acknowledged `last_lsn`. The caller limits the rate.

        Raises:
            CorruptRecordError: a record is damaged or missing.
        """
        names = self.segments(history)
        next_lsn = max(first_lsn, self.tail_start_lsn())
        for name, after in zip(names, [*names[1:], None], strict=False):
            if name.start_lsn > last_lsn:
                break
            if name.start_lsn > next_lsn:
                raise CorruptRecordError(f"copy {self.id} has no record {next_lsn}")
            try:
                segment = self._open_segment(name)
            except FileNotFoundError:
                needed_from = max(self.truncation_lsn(), self.tail_start_lsn())
                if after is not None and after.start_lsn <= needed_from:
                    next_lsn = max(next_lsn, needed_from)  # it was truncated after the listing
                    continue
                raise CorruptRecordError(f"{name.file_name()} of copy {self.id} is missing") from None
            with segment:
                segment.sync_and_drop_cache()
                following = name.start_lsn
                for header, body, _ in segment.batches():
                    end = history.end_lsn(header.epoch)
                    if header.first_lsn != following or (end is not None and end <= following):
                        break
                    following = header.last_lsn + 1 if end is None else min(header.last_lsn + 1, end)
                    yield BATCH_HEADER_BYTES + len(body)
                next_lsn = max(next_lsn, following)
        if next_lsn <= last_lsn:
            raise CorruptRecordError(f"copy {self.id} has lost record {next_lsn}")

    def read(self, history: EpochHistory, from_lsn: Lsn, to_lsn: Lsn) -> Iterator[Record]:
        """Yield the records from_lsn..to_lsn in order, up to the first gap."""
        names, journals = self._list_files(history)
        for record in self._read_segments(names, history, from_lsn, to_lsn):
            from_lsn += 1
            yield record
        if journals and from_lsn <= to_lsn:
            replay_journals(self, journals, sync=False)
            yield from self._read_segments(names, history, from_lsn, to_lsn)

    def _read_segments(
        self, names: list[SegmentName], history: EpochHistory, from_lsn: Lsn, to_lsn: Lsn
    ) -> Iterator[Record]:
        next_lsn, progress = from_lsn, True
        while next_lsn <= to_lsn and progress:
            progress = False
            for name in reversed(names):
                if name.start_lsn > next_lsn:
                    continue
                try:
                    segment = self._open_segment(name)
                except (CorruptRecordError, FileNotFoundError):
                    return
                with segment:
                    if not segment.has_valid_records(history):
                        continue  # empty or void: the records continue in an earlier segment
                    for record in _read_valid_records(segment, history, next_lsn, to_lsn):
                        yield record
                        next_lsn, progress = next_lsn + 1, True
                break

    def truncation_lsn(self) -> Lsn:
        """Return the volume's truncation point, below which no copy needs records, or 0 if it is unknown."""
        try:
            return decode_start(read_file(self.disk, cached_path(self.path, "start")))
        except (FileNotFoundError, CorruptRecordError):
            return ZERO_LSN

    def remove_below(self, lsn: Lsn, history: EpochHistory) -> None:
        """Delete the segments that lie entirely below `lsn`, except the last one that has a batch."""
        if lsn > self.truncation_lsn():
            try:
                write_atomically(self.disk, cached_path(self.path, "start"), encode_start(lsn))
            except OSError as error:
                if error.errno not in NO_SPACE:
                    raise  # on a full disk it is enough that other copies record the LSN
        self._drop_below(lsn, history)

    def tail_start_lsn(self) -> Lsn:
        """Return the LSN below which this tail copy has dropped records that others keep, or 0 for a full copy."""
        if not self.disk.exists(cached_path(self.path, "tail")):
            return ZERO_LSN
        try:
            return decode_start(read_file(self.disk, cached_path(self.path, "tail")))
        except (FileNotFoundError, CorruptRecordError):
            return ZERO_LSN

    def trim_to_tail(self, lsn: Lsn, history: EpochHistory) -> None:
        """Delete segments like :meth:`remove_below`, but record that other copies still keep them."""
        try:
            if lsn > self.tail_start_lsn():
                self.record_tail_start(lsn)
            self._drop_below(lsn, history)
        except OSError as error:
            if error.errno not in NO_SPACE:
                raise
            self._drop_below(lsn, history)  # frees space for the marker, without which the copy would be refilled
            self.record_tail_start(lsn)

    def record_tail_start(self, lsn: Lsn) -> None:
        write_atomically(self.disk, cached_path(self.path, "tail"), encode_start(lsn))

    def _drop_below(self, lsn: Lsn, history: EpochHistory) -> None:
        names = self.segments(history)
        while names and names[0].start_lsn <= lsn and self._is_empty(names[-1]):
            del names[-1]
        for name in names[:-1]:
            if name.start_lsn > lsn:
                return
            with self._open_segment(name) as segment:
                last = segment.last_header()
            if last is not None and last.last_lsn >= lsn:
                return
            self.disk.remove(cached_path(self.path, name.file_name()))

    def _is_empty(self, name: SegmentName) -> bool:
        with self._open_segment(name) as segment:
            return segment.is_empty()

    def remove_void(self, history: EpochHistory, above_lsn: Lsn, fence: Fence) -> None:
        """Delete void segments, earlier writers' segments that start above `above_lsn`, journals and temporary files.

        One segment always stays, because a copy without any counts as damaged. The caller must hold `fence`.
        """
        names, journals = self._list_files(history)
        replay_journals(self, journals, sync=True)
        for journal in journals:
            self.remove_segment(journal, fence)
        valid = {name for name in names if name.start_lsn <= above_lsn}
        for name in self.segments()[0 if valid else 1 :]:
            if name not in valid:
                self.remove_segment(name, fence)
        for file_name in self.disk.names(self.path):
            unfinished = (
                SegmentName.parse(file_name[: file_name.find(".redo") + 5]) if file_name.endswith(".tmp") else None
            )
            if unfinished is not None and unfinished.writer_epoch <= fence.epoch:
                self.disk.remove(cached_path(self.path, file_name))

    def remove_segment(self, name: SegmentName | JournalName, fence: Fence) -> None:
        """Remove a segment or a journal unless a later writer may rely on it.

        The caller may have stalled since it raised `fence`. So never remove a later epoch's file, and raise
        FencedError if the fence has changed.
        """
        current = self.read_fence()
        if current != fence:
            raise FencedError(f"copy {self.id} is fenced at epoch {current.epoch}")
        if name.writer_epoch <= fence.epoch:
            self.disk.remove(cached_path(self.path, name.file_name()))

    def start_next_segment(
        self, epoch: int, history: EpochHistory, start_lsn: Lsn, min_bytes: int, default_bytes: int
    ) -> tuple[File, int, int]:
        """Create the next segment, and return the open file, its seed and its size.

        The size is `default_bytes`, or less on a full disk, and at least `min_bytes`.
        """
        earlier_starts = (name.start_lsn for name in self.segments(history) if name.start_lsn < start_lsn)
        previous = max(earlier_starts, default=ZERO_LSN)
        size = max(self.allocator.choose_segment_size(default_bytes), min_bytes)
        fallback_size = max(MIN_SEGMENT_BYTES, min_bytes)
        try:
            return *self.allocator.new_segment(epoch, start_lsn, previous, size), size
        except OSError as error:
            if error.errno not in NO_SPACE or fallback_size >= size:
                raise
            return *self.allocator.new_segment(epoch, start_lsn, previous, fallback_size), fallback_size


def _decode_fence(file: File, *, unreadable_is_none: bool) -> Fence | None:
    try:
        return Fence.decode(file.read_at(FENCE_BYTES, 0))
    except CorruptRecordError:
        if unreadable_is_none:
            return None
        raise


def _is_history(name: str) -> bool:
    return name.startswith("epochs-") and name[7:].isdigit()


def _read_valid_records(segment: SegmentFile, history: EpochHistory, next_lsn: Lsn, to_lsn: Lsn) -> Iterator[Record]:
    for header, body, _ in segment.batches(next_lsn):
        if header.first_lsn > next_lsn:
            return
        for record in decode_body(header, body):
            if record.lsn != next_lsn:
                continue
            if next_lsn > to_lsn or not history.is_valid_record(next_lsn, record.epoch):
                return
            yield record
            next_lsn += 1


def create_volume(
    data_dir: Path | str,
    layout: list[CopyLayout],
    cluster_id: str,
    *,
    first_lsn: Lsn = FIRST_LSN,
    disk: Disk = LOCAL_DISK,
) -> None:
    """Format six empty copies of a log that starts at `first_lsn`. Earlier changes are in a checkpoint.

    Raises:
        StorageError: one of the directories already holds a copy (nothing is touched).
    """
    copies = [LocalCopy(copy_layout, None, disk) for copy_layout in layout]
    for copy in copies:
        if disk.exists(copy.path / "copy.json"):
            raise StorageError(f"{copy.path} already holds a copy of a volume")
    for copy in copies:
        copy.format(cluster_id, EpochHistory(((0, first_lsn),)), Fence(0, bytes(16)), refilling_for=None)
