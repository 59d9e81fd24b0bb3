"""Store the last early removal of restore points, so that every process can report a shortened window."""

from __future__ import annotations

import json
import logging
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.manifests import CHECKPOINTS
from aurora_mysql.storage.chunks.blob_store import BlobStore, log_level_for

log = logging.getLogger(__name__)

#: The cause, which is stored and appears in the status. Earlier releases also stored "redo_limit".
FULL_DISK = "full_disk"
#: Without the suffix .json, no release takes the object for a manifest.
SHORTENING_KEY = f"{CHECKPOINTS}/window-shortened"


@dataclass(frozen=True, slots=True)
class Shortening:
    """The history was cut to start at `begin_us` (Unix microseconds) while the window was `window_s` long."""

    cause: str
    begin_us: int
    window_s: float

    def is_in_effect(self, now_us: int, window_s: float) -> bool:
        """Return True until the window, or the shorter `window_s` that is wanted now, has moved past the gap."""
        return now_us - min(self.window_s, window_s) * 1e6 < self.begin_us


def describe_cause(cause: str) -> str:
    """Return the text of the health problem and of the event."""
    reason = "a full disk" if cause == FULL_DISK else "the redo limit (redo_limit_bytes)"
    return f"{reason} has shortened the restore window"


class ShorteningRecord:
    """The last shortening, as an object in each blob store. Methods block."""

    def __init__(self, stores: Sequence[BlobStore]) -> None:
        self._stores = stores

    def read(self) -> Shortening | None:
        """Return the latest shortening that any store has, or None."""
        found = []
        for store in self._stores:
            try:
                if (data := store.read(SHORTENING_KEY)) is not None:
                    values = json.loads(data)
                    found.append(Shortening(str(values["cause"]), int(values["begin_us"]), float(values["window_s"])))
            except OSError as error:
                log.log(log_level_for(error), "%s not read in %s: %s", SHORTENING_KEY, store, error)
            except (ValueError, KeyError, TypeError) as error:
                log.warning("%s is damaged in %s: %r", SHORTENING_KEY, store, error)
        return max(found, key=lambda shortening: shortening.begin_us, default=None)

    def find_cause(self, window_s: float) -> str | None:
        """Return what keeps a window of `window_s` from being complete now, or None if nothing does."""
        last = self.read()
        return last.cause if last is not None and last.is_in_effect(time.time_ns() // 1000, window_s) else None

    def record(self, cause: str, begin_us: int, window_s: float) -> bool:
        """Note that the history starts at `begin_us`. Return True if that is new and inside the window.

        Raises:
            StorageError: no store accepted it.
        """
        last, new = self.read(), Shortening(cause, begin_us, window_s)
        if not new.is_in_effect(time.time_ns() // 1000, window_s) or (last is not None and last.begin_us >= begin_us):
            return False
        self._write(new)
        return True

    def repair(self) -> None:
        """Copy the record to the stores that lack it. Raises StorageError."""
        if (last := self.read()) is not None:
            self._write(last)

    def _write(self, shortening: Shortening) -> None:
        data, stored = json.dumps(asdict(shortening)).encode(), 0
        for store in self._stores:
            try:
                if store.read(SHORTENING_KEY) != data:
                    store.write(SHORTENING_KEY, data)
                stored += 1
            except OSError as error:
                log.log(log_level_for(error), "%s not stored in %s: %s", SHORTENING_KEY, store, error)
        if not stored:
            raise StorageError("no blob store could record the shortened restore window")
