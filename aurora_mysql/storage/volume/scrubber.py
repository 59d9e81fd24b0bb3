"""A rate-limited background thread that reads and verifies every record of every copy.

Data that is not read for months can decay unnoticed, on several copies by the time a recovery or refill needs it. A
damaged copy is withdrawn and refilled from its peers, provided that four others are live and have all its records.
"""

from __future__ import annotations

import errno
import logging
from collections.abc import Sequence
from typing import Protocol

from aurora_mysql.errors import CorruptRecordError, StorageError
from aurora_mysql.storage.io.runtime import Runtime, Worker
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import ScrubStatus, VolumeOptions
from aurora_mysql.storage.remote.locator import Copy
from aurora_mysql.storage.volume.peers import Peers
from aurora_mysql.storage.volume.write_quorum import WriteQuorum
from aurora_mysql.util.lsn import Lsn

log = logging.getLogger(__name__)

#: The rate limit charges at least this much per batch, since small batches have a fixed cost.
_MIN_BATCH_BYTES = 4096
_PAUSE_S = 0.01
#: How disks and file systems report a bad block. Other errors, such as an unreachable machine, say nothing about it.
_BAD_BLOCK_ERRORS = (errno.EIO, errno.EBADMSG, errno.EUCLEAN, errno.EILSEQ, errno.ENODATA)


class ScrubbedCopy(Protocol):
    """The part of a copy's writer that the scrubber uses."""

    @property
    def id(self) -> int: ...
    @property
    def live(self) -> bool: ...
    @property
    def scl(self) -> Lsn: ...
    @property
    def copy(self) -> Copy: ...


class ScrubbedVolume(Protocol):
    """The part of the volume that the scrubber uses."""

    @property
    def history(self) -> EpochHistory: ...
    def writers(self) -> Sequence[ScrubbedCopy]: ...
    @property
    def peers(self) -> Peers: ...
    @property
    def quorum(self) -> WriteQuorum: ...


class Scrubber:
    """Runs on a thread of its own from `start` to `stop`."""

    def __init__(self, volume: ScrubbedVolume, options: VolumeOptions, runtime: Runtime) -> None:
        self._volume, self._options, self._runtime = volume, options, runtime
        self._wakeup = runtime.wakeup_event()
        self._worker: Worker | None = None
        self._stop = False
        self._unreadable: dict[int, int] = {}
        self._rounds = self._damaged = self._copy = self._checked_bytes = 0

    def start(self) -> None:
        if self._options.scrub_bytes_per_s > 0:
            self._worker = self._runtime.spawn(self._run, "volume-scrubber")

    def stop(self) -> None:
        self._stop = True
        self._wakeup.notify()
        if self._worker is not None:
            self._worker.join(5.0)

    def status(self) -> ScrubStatus:
        return ScrubStatus(self._rounds, self._damaged, self._copy, self._checked_bytes)

    def _run(self) -> None:
        while not self._stop:
            if self._wakeup.wait(self._options.scrub_interval_s):
                continue
            self._checked_bytes = 0
            for copy in self._volume.writers():
                if copy.live and not self._stop:
                    self._copy = copy.id
                    self._check(copy)
            self._copy = 0
            self._rounds += 1

    def _check(self, copy: ScrubbedCopy) -> None:
        truncation_lsn = self._volume.peers.truncation_lsn()
        try:
            debt_bytes = 0
            for size in copy.copy.scrub(self._volume.history, truncation_lsn, copy.scl):
                self._checked_bytes += size
                debt_bytes += max(size, _MIN_BATCH_BYTES)
                pause_s = debt_bytes / self._options.scrub_bytes_per_s
                if pause_s >= _PAUSE_S:
                    debt_bytes = 0
                    if self._stop or self._wakeup.wait(pause_s) or not copy.live:
                        return
            self._unreadable.pop(copy.id, None)
        except CorruptRecordError as error:
            # otherwise the log was truncated meanwhile
            if copy.live and truncation_lsn == self._volume.peers.truncation_lsn():
                self._report_damage(copy, str(error))
        except (StorageError, OSError) as error:
            log.warning("copy %d can't be scrubbed: %s", copy.id, error)
            if isinstance(error, OSError) and error.errno in _BAD_BLOCK_ERRORS:
                # One failure may be transient, and the copy's own thread handles that. Two suggest a bad block.
                self._unreadable[copy.id] = self._unreadable.get(copy.id, 0) + 1
                if self._unreadable[copy.id] > 1:
                    self._report_damage(copy, str(error))

    def _report_damage(self, copy: ScrubbedCopy, reason: str) -> None:
        try:
            self._volume.peers.verify_replaceable(copy.copy, copy.scl)
        except (StorageError, OSError) as error:
            log.error("copy %d is damaged (%s) and can't be repaired yet: %s", copy.id, reason, error)
            return
        if self._volume.quorum.try_withdraw(copy.id, reason):
            self._damaged += 1
            self._unreadable.pop(copy.id, None)
        else:
            log.error("copy %d is damaged (%s) and is repaired when four others are live", copy.id, reason)
