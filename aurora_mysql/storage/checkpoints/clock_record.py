"""Store the history of the writers' clocks (docs/internals/formats.md, "The clock record")."""

from __future__ import annotations

import json
import logging
import math
import time
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from typing import Any
from zlib import crc32

from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.location import ChunkLocation
from aurora_mysql.storage.chunks.blob_store import BlobStore, log_level_for, write_quorum
from aurora_mysql.util.clock_periods import ClockHistory, Period, Span, read_clock
from aurora_mysql.util.formats import Format, Formats

log = logging.getLogger(__name__)

CLOCK_KEY = "location/clock.json"
#: The writer looks this often whether the bucket has lost the record.
_BUCKET_CHECK_S = 3600.0


@dataclass(frozen=True, slots=True)
class RecordedClock:
    """The content of the record. Of several replicas, the one with the highest `version` is valid.

    `complete_us` is set only in a secondary region, whose volume has every commit up to that time.
    """

    version: int
    machine: str
    history: ClockHistory
    complete_us: int = 0


class ClockRecord:
    """The record is in the zones, and a bucket has a copy. Only the writer changes it. Methods block."""

    def __init__(self, location: ChunkLocation, cluster_id: str, formats: Formats) -> None:
        self._location, self._cluster_id, self._formats = location, cluster_id, formats
        self._written: RecordedClock | None = None
        self._uploaded: object = None
        self._upload_due_s = -math.inf

    def read(self) -> RecordedClock | None:
        """Return the zones' record, or None if they have none. Raises StorageError if too few of them answer."""
        return self._read_newest(self._location.zones)

    def read_from_bucket(self) -> RecordedClock | None:
        """Return the bucket's copy, or None if it has none. Raises StorageError."""
        return self._read_newest(self._location)

    def read_version(self) -> int:
        """Return the zones' highest version, or 0 if none is readable, so that a write can still repair them."""
        try:
            recorded = self.read()
        except StorageError as error:
            log.debug("the version of the clock record is unknown: %s", error)
            return 0
        return 0 if recorded is None else recorded.version

    def recover(self) -> RecordedClock | None:
        """Return the zones' record, or the bucket's copy if they have lost it. Raises StorageError."""
        if (recorded := self.read()) is not None:
            return recorded
        self._location.refresh()
        return self.read_from_bucket() if self._location.is_bucket else None

    def read_history(self) -> ClockHistory | None:
        """Return the history up to now for a decision on expiry, or None if no ages are known and nothing may expire.

        Until the format is active there is no record, and the wall clock is trusted.
        """
        reading = read_clock()
        try:
            if (recorded := self.read()) is not None:
                return recorded.history.extend_to(reading)
            return None if self._formats.is_active(Format.CLOCK_PERIODS) else ClockHistory.begin(reading)
        except StorageError as error:
            log.debug("nothing expires now: %s", error)
            return None

    def find_cutoff_us(self, window_s: float) -> int:
        """Return the time before which everything is older than `window_s`, even if a clock has jumped."""
        history, window_us = self.read_history(), round(window_s * 1e6)
        return 0 if history is None else min(history.find_cutoff_us(window_us), time.time_ns() // 1000 - window_us)

    def write(self, recorded: RecordedClock) -> None:
        """Replace the zones' record. Raises StorageError unless a quorum of them accepts it."""
        zones, errors, data = self._location.zones, list[Exception](), self._encode(recorded)
        for zone in zones:
            try:
                zone.write(CLOCK_KEY, data)
            except (OSError, StorageError) as error:
                errors.append(error)
        if len(zones) - len(errors) < write_quorum(zones):
            raise StorageError(f"the clock record can't be stored: {errors[0]}")
        self._written = recorded

    def export(self) -> str:
        """Return the history up to now for another region's :meth:`mirror`, or "" if it is unknown."""
        return "" if (history := self.read_history()) is None else json.dumps(asdict(history))

    def mirror(self, exported: str, complete_us: int) -> None:
        """Store the history of the region whose commits this one copies. Raises like :meth:`write`."""
        self.write(RecordedClock(self.read_version() + 1, "", _parse_history(json.loads(exported)), complete_us))

    def upload(self) -> None:
        """Copy the jumps that this process has recorded to the bucket. Raises OSError or StorageError."""
        if (recorded := self._written) is None:
            return
        jumps = _select_jumps(recorded)
        if jumps != self._uploaded or time.monotonic() >= self._upload_due_s:
            if (stored := self.read_from_bucket()) is None or _select_jumps(stored) != jumps:
                self._location.bucket.write(CLOCK_KEY, self._encode(recorded))
            self._uploaded, self._upload_due_s = jumps, time.monotonic() + _BUCKET_CHECK_S

    def forget_upload(self) -> None:
        """Make the next :meth:`upload` look whether the bucket still has its copy."""
        self._uploaded = None

    def _read_newest(self, stores: Sequence[BlobStore]) -> RecordedClock | None:
        found, errors = list[RecordedClock](), list[Exception]()
        for store in stores:
            try:
                if (data := store.read(CLOCK_KEY)) is not None and (recorded := self._decode(data)) is not None:
                    found.append(recorded)
            except (OSError, StorageError) as error:
                level = log_level_for(error) if isinstance(error, OSError) else logging.DEBUG
                log.log(level, "%s not read in %s: %s", CLOCK_KEY, store, error)
                errors.append(error)
            except (ValueError, KeyError, TypeError) as error:
                log.warning("%s is damaged in %s: %r", CLOCK_KEY, store, error)
        if len(errors) >= write_quorum(stores):
            raise StorageError(f"the clock record can't be read: {errors[0]}")
        return max(found, key=lambda recorded: recorded.version, default=None)

    def _encode(self, recorded: RecordedClock) -> bytes:
        body = json.dumps(asdict(recorded))
        return json.dumps({"cluster_id": self._cluster_id, "crc32": crc32(body.encode()), "body": body}).encode()

    def _decode(self, data: bytes) -> RecordedClock | None:
        """Return None for the record of another cluster, which a forced recovery may leave behind."""
        document = json.loads(data)
        if crc32(str(document["body"]).encode()) != document["crc32"]:
            raise ValueError("wrong checksum")
        values = json.loads(document["body"])
        history = _parse_history(values["history"])
        is_own = document["cluster_id"] == self._cluster_id
        recorded = RecordedClock(values["version"], values["machine"], history, values.get("complete_us", 0))
        return recorded if is_own else None


def _parse_history(values: dict[str, Any]) -> ClockHistory:
    periods = tuple(Period(**period) for period in values["periods"])
    spans = tuple(Span(**span) for span in values.get("spans", ()))
    return ClockHistory(**{**values, "periods": periods, "spans": spans})


def _select_jumps(recorded: RecordedClock) -> object:
    """Return what a restore needs of the record, which leaves out the moving end of an open period."""
    *closed, last = recorded.history.periods
    return closed, (last.start_lsn, last.start_us) if recorded.history.is_open else last
