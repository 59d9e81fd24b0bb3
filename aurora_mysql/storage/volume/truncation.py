"""Truncate the log: remove redo that is no longer needed from the copies."""

from __future__ import annotations

import logging
from typing import Protocol

from aurora_mysql.errors import CorruptRecordError, StorageError
from aurora_mysql.storage.quorum.layout import VolumeOptions
from aurora_mysql.storage.quorum.tail_copies import trimmable_copies
from aurora_mysql.storage.volume.peers import CopySet, Peers
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)


class TruncatedVolume(CopySet, Protocol):
    """The part of the volume that truncation uses."""

    @property
    def vdl(self) -> Lsn: ...
    @property
    def peers(self) -> Peers: ...


class LogTruncator:
    """Truncates the live copies. Calls must not overlap."""

    def __init__(self, volume: TruncatedVolume, options: VolumeOptions) -> None:
        self._volume, self._options = volume, options

    def collect(self, below_lsn: Lsn, tail_below_lsn: Lsn) -> None:
        """See :meth:`Volume.collect`."""
        volume = self._volume
        # The record at the VDL stays. If only parts of an incomplete commit remained, recovery would find no VDL.
        limit = volume.peers.advance_truncation(min(below_lsn, volume.vdl), self._options.hold_bytes)
        for writer in volume.writers():
            if writer.live:
                try:
                    writer.copy.remove_below(limit, volume.history)
                except (OSError, CorruptRecordError) as error:
                    log.warning("copy %d: old segments can't be removed: %s", writer.id, error)
        if self._options.tail_copies and tail_below_lsn > limit:
            self._trim_tail_copies(limit, min(tail_below_lsn, volume.vdl))

    def _trim_tail_copies(self, truncation_lsn: Lsn, below_lsn: Lsn) -> None:
        volume = self._volume
        truncation_lsn = max(truncation_lsn, volume.peers.truncation_lsn())
        limit = volume.peers.limit_for_lagging(below_lsn, self._options.hold_bytes)
        chosen = trimmable_copies(volume.membership, volume.peers.start_lsns(), truncation_lsn)
        for writer in volume.writers():
            if writer.id in chosen and writer.live:
                try:
                    writer.verify_fence()  # a later writer may need these records to refill other copies
                    writer.copy.trim_to_tail(limit, volume.history)
                except (StorageError, OSError) as error:
                    log.warning("copy %d can't be trimmed to its tail: %s", writer.id, error)
