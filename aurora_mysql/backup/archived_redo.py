"""Read redo records from the archive, alone or together with the volume."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Iterator

from aurora_mysql.redo.archive import unarchive
from aurora_mysql.redo.header import find_first_lsn
from aurora_mysql.storage.checkpoints.redo_archive import RedoArchive, RedoRange
from aurora_mysql.storage.chunks.store import map_ordered
from aurora_mysql.storage.quorum.layout import Record

#: Returns the durable records in a range of LSNs, up to the first that is missing.
ReadRedo = Callable[[int, int], Iterable[Record]]

#: Objects are read ahead on this many threads, each with up to two objects in memory.
_READ_THREADS = 4


def read_archive(archive: RedoArchive, from_lsn: int, to_lsn: int) -> Iterator[Record]:
    """Yield the archived records in the range, up to the first that is missing. Raises StorageError."""

    def list_needed() -> Iterator[RedoRange]:
        for span in archive.find_chain(from_lsn) if from_lsn <= to_lsn else ():
            yield span
            if span.last_lsn >= to_lsn:
                return

    next_lsn = from_lsn
    for data in map_ordered(archive.get, list_needed(), _READ_THREADS):
        for record in unarchive([data]):
            if record.lsn == next_lsn <= to_lsn:
                yield record
                next_lsn += 1


def read_with_archive(
    read_volume: ReadRedo, find_volume_start: Callable[[], int], archive: RedoArchive, from_lsn: int, to_lsn: int
) -> Iterator[Record]:
    """Yield the records in the range from the volume, and those that it no longer has from the archive."""
    next_lsn, round_began_at = from_lsn, None
    while next_lsn <= to_lsn and next_lsn != round_began_at:
        round_began_at = next_lsn
        for record in read_volume(next_lsn, to_lsn):
            if record.lsn != next_lsn:
                break
            yield record
            next_lsn += 1
        if next_lsn <= to_lsn:
            start_lsn = find_volume_start()
            for record in read_archive(
                archive, next_lsn, min(to_lsn, start_lsn - 1) if next_lsn < start_lsn else to_lsn
            ):
                yield record
                next_lsn += 1


def find_last_commit(archive: RedoArchive, from_lsn: int) -> int:
    """Return the LSN at which the archive's last complete commit ends, or 0 if it has nothing from `from_lsn` on."""
    span = max(archive.list_ranges(from_lsn), default=None)
    if span is None:
        return 0
    (record,) = itertools.islice(unarchive([archive.get(span)]), span.last_lsn - span.first_lsn, None)
    return record.lsn if record.cpl else find_first_lsn(record) - 1
