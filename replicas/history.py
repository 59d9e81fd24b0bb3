"""Proves that an instance's commits are those of the volume, before it serves, follows a writer or is promoted.

A volume or a machine that returns from an older disk image reuses LSNs. The first proof of a process therefore reads
the instance's last commit from the volume, and compares the time. The instance then remembers the volume's epoch
history. A later history that gives all the instance's records to the same writers needs no read.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterator
from pathlib import Path
from typing import Protocol

from aurora_mysql.errors import StorageError
from aurora_mysql.redo.header import find_commit_time
from aurora_mysql.storage.copies.format import decode_history, encode_history
from aurora_mysql.storage.quorum.epochs import EpochHistory
from aurora_mysql.storage.quorum.layout import Record
from aurora_mysql.util.discarded import Discarded, describe_range
from aurora_mysql.util.durable_files import write_durably
from aurora_mysql.util.lsn import ZERO_LSN, Lsn

log = logging.getLogger(__name__)

#: The last proved history. It names the first discarded commit, and decides if the log no longer has the last one.
HISTORY_NAME = "epochs"


class ReadableLog(Protocol):
    """The log under one epoch history, as `VolumeReader.open_view` returns it."""

    @property
    def history(self) -> EpochHistory: ...

    def read(self, from_lsn: Lsn, to_lsn: Lsn) -> Iterator[Record]: ...


class ReadableVolume(Protocol):
    """The part of `VolumeReader` that an instance needs to follow the log."""

    def first_lsn(self) -> Lsn: ...

    def recoverable_vdl(self) -> Lsn: ...

    def open_view(self) -> ReadableLog: ...


class RedoUnavailableError(StorageError):
    """The log does not continue from this instance's state, so the instance must be rebuilt from a checkpoint."""


class DivergedError(RedoUnavailableError):
    """The instance has commits that the volume lacks. Its files may be their last copy."""

    def __init__(self, discarded: Discarded) -> None:
        super().__init__(f"the log lacks its commits {describe_range(discarded.first_lsn, discarded.last_lsn)}")
        self.discarded = discarded


class HistoryProof:
    """The proof for the instance in `directory`.

    Attributes:
        history: an epoch history that has all the instance's commits, or None before the first proof.
    """

    def __init__(self, directory: Path, volume: ReadableVolume) -> None:
        self._path, self._volume = directory / HISTORY_NAME, volume
        self._lock = threading.Lock()
        self._saved: EpochHistory | None = None
        self.history: EpochHistory | None = None

    def try_adopt(self, history: EpochHistory, lsn: Lsn) -> bool:
        """Continue with `history` if it agrees with the proved one up to `lsn`. This does no I/O."""
        if self.history is None or not self.history.agrees_until(history, lsn):
            return False
        self.history = history
        return True

    def prove(self, view: ReadableLog, lsn: Lsn, time_us: int) -> None:
        """Prove that the log has the commit that ends at `lsn` and has `time_us`. This blocks.

        Raises:
            DivergedError: it has another commit there, or ends earlier. RedoUnavailableError: it begins later, and the
            instance may have another history. StorageError: the log can't be read now.
        """
        if not self.try_adopt(view.history, lsn):
            self._check_base(view.history, lsn, time_us)
            if view.history.find_term(lsn) is not None:  # otherwise the cluster has begun with this state
                self._compare_commit(view, lsn, time_us)
            self.history = view.history
        self.save()

    def save(self) -> None:
        """Store the proved history if it has changed. This blocks, and any thread may call it."""
        with self._lock:
            if (history := self.history) is None or history == self._saved:
                return
            try:
                write_durably(self._path, encode_history(history), make_parents=False)
                self._saved = history
            except OSError as error:
                log.warning("%s can't be written: %s", self._path, error)

    def _check_base(self, history: EpochHistory, lsn: Lsn, time_us: int) -> None:
        """Refuse a state from before a restart of the log. A snapshot has its commits, so its files are not kept."""
        if (base := history.base) is None:
            return
        known = self.history or self._load()
        is_other_commit = lsn == base.lsn and base.time_us not in (0, time_us)
        if lsn < base.lsn or is_other_commit or (known is not None and known.base_epoch < base.epoch):
            raise RedoUnavailableError(f"the region was seeded again at LSN {base.lsn}")

    def _compare_commit(self, view: ReadableLog, lsn: Lsn, time_us: int) -> None:
        logged_us = find_commit_time(view.read, lsn)
        if logged_us and time_us in (0, logged_us):  # a file of the first release may lack the time
            return
        last_lsn = lsn if logged_us else self._volume.recoverable_vdl()
        known = self.history or self._load()
        fork_lsn = None if known is None else known.find_divergence(view.history)
        if logged_us or last_lsn < lsn:
            bounds = [one for one in (fork_lsn, last_lsn + 1) if one is not None and one <= lsn]
            raise DivergedError(Discarded(min(bounds, default=ZERO_LSN), lsn, time_us))
        if lsn >= self._volume.first_lsn() and not any(view.read(lsn, lsn)):
            raise StorageError(f"the volume has no readable record {lsn}")
        if fork_lsn is not None and fork_lsn <= lsn:
            raise RedoUnavailableError(f"its commit at LSN {lsn} has left the log, and may be of another history")

    def _load(self) -> EpochHistory | None:
        try:
            return decode_history(self._path.read_bytes())
        except FileNotFoundError:
            return None
        except (OSError, StorageError) as error:
            log.warning("%s can't be read: %s", self._path, error)
            return None
