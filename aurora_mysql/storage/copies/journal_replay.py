"""Restore batches from a journal to a copy's segments, which lack them after a power loss or a failed sync.

A replay needs no fence or lock (see journal_format.py), and writes nothing if the segments are complete.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from typing import Protocol

from aurora_mysql.errors import CorruptRecordError
from aurora_mysql.storage.copies.format import SEGMENT_HEADER_BYTES, SegmentHeader
from aurora_mysql.storage.copies.journal_format import Extents, JournalName, decode_extents
from aurora_mysql.storage.copies.segment import SegmentName
from aurora_mysql.storage.io.disk import Disk, read_file, write_all

log = logging.getLogger(__name__)


class JournaledCopy(Protocol):
    """The part of `LocalCopy` that a replay uses."""

    id: int
    path: Path
    disk: Disk


def replay_journals(copy: JournaledCopy, journals: Iterable[JournalName], *, sync: bool) -> None:
    """Make the batches in `journals` readable in the copy's segments, and with `sync` also durable there.

    Raises:
        OSError: the disk fails. VolumeFormatError: a newer release wrote a journal.
    """
    for name in journals:
        try:
            journal = read_file(copy.disk, copy.path / name.file_name())
        except FileNotFoundError:
            continue  # a writer has synced the segments and removed it since the listing
        for (start_lsn, seed), extents in decode_extents(journal, name.seed, copy.id).items():
            path = copy.path / SegmentName(start_lsn, name.writer_epoch).file_name()
            try:
                _restore_segment(copy.disk, path, seed, extents, sync=sync)
            except (FileNotFoundError, CorruptRecordError) as error:
                # Truncation removes segments. If this one is lost instead, a scan of the copy reports the damage.
                log.debug("%s is not restored from the journal: %s", path, error)


def _restore_segment(disk: Disk, path: Path, seed: int, extents: Extents, *, sync: bool) -> None:
    with closing(disk.open(path, "read")) as segment:
        if SegmentHeader.decode(segment.read_at(SEGMENT_HEADER_BYTES, 0)).seed != seed:
            return  # a refill has replaced the segment with one of the same name
        if sync:
            segment.sync()
            segment.drop_cache()  # after a failed sync, the cache may have bytes that the disk lacks
        missing = [(offset, data) for offset, data in extents if segment.read_at(len(data), offset) != data]
        if missing:
            with closing(disk.open(path, "write")) as writable:
                if writable.identity() != segment.identity():
                    return
                for offset, data in missing:
                    write_all(writable, bytes(data), offset)
            log.info("restored the end of %s from the journal", path)
        if sync:
            segment.sync()  # even if nothing was missing, since another process may just have restored it
