"""Find the checkpoints of another history, which a bucket or a zone keeps after disks have returned to older images."""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterable
from functools import cache

from aurora_mysql.errors import KeyUnavailableError, StorageError
from aurora_mysql.storage.chunks.manifest import Checkpoint
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

_MAX_REMEMBERED = 4096


class ForeignCheckpoints:
    """Compares checkpoints with the volume. Each comparison scans a segment, so most checkpoints are left out.

    The other history's checkpoints are the newest until the cluster publishes its own, and then some zone lacks them.

    Args:
        is_foreign: makes one comparison, or raises StorageError or KeyUnavailableError.
        list_confirmed: returns the LSNs of the checkpoints that every zone has.
    """

    def __init__(self, is_foreign: Callable[[Checkpoint], bool], list_confirmed: Callable[[], Collection[Lsn]]) -> None:
        self._is_foreign, self._list_confirmed = is_foreign, list_confirmed
        self._own: set[tuple[Lsn, int]] = set()

    def check_own(self, checkpoint: Checkpoint) -> None:
        """Raise StorageError if the checkpoint is foreign, or if the volume can't tell that now."""
        if (checkpoint.lsn, checkpoint.time_us) not in self._own and self._is_foreign(checkpoint):
            raise StorageError(f"the checkpoint at LSN {checkpoint.lsn} is of another history")

    def select(self, checkpoints: Iterable[Checkpoint]) -> list[Checkpoint]:
        """Return those that are known to be foreign. This blocks, and any thread may call it."""
        if len(self._own) > _MAX_REMEMBERED:
            self._own = set()
        foreign, has_newer_own, list_confirmed = [], False, cache(self._list_confirmed)
        for one in sorted(checkpoints, key=lambda one: one.lsn, reverse=True):
            key = one.lsn, one.time_us
            try:
                is_known = key in self._own or (has_newer_own and one.lsn in list_confirmed())
                is_own = is_known or not self._is_foreign(one)
            except (StorageError, KeyUnavailableError) as error:
                # An instance may start before enough copies can be read, and commands for snapshots have no key.
                log.debug("the checkpoints from LSN %d down are not compared with the volume: %s", one.lsn, error)
                break
            if is_own:
                self._own.add(key)
                has_newer_own = True
            else:
                foreign.append(one)
        return foreign
