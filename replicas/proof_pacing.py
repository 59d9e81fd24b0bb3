"""Limits the rate of a long proof, and stores its progress, so that a restart or a failover doesn't begin it again."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable
from dataclasses import replace

from aurora_mysql import __version__
from aurora_mysql.core._native import IndexCheck
from aurora_mysql.errors import StorageError
from aurora_mysql.storage.checkpoints.proof_record import ProofProgress, ProofRecord, identify_runs
from aurora_mysql.storage.chunks.manifest import Checkpoint

_SAVE_INTERVAL_S = 30.0


class ProofPacer:
    """Methods block, and raise StorageError. `count_bytes` returns what this process has fetched."""

    def __init__(
        self, record: ProofRecord, checkpoint: Checkpoint, bytes_per_s: int, count_bytes: Callable[[], int]
    ) -> None:
        self._record, self._bytes_per_s, self._count_bytes = record, bytes_per_s, count_bytes
        earlier = record.read()
        self._resumed = record.unseal(earlier) if earlier.is_of(checkpoint) and earlier.release == __version__ else None
        if self._resumed is None:
            attempts = earlier.attempts if earlier.is_of(checkpoint) else 0
            earlier = ProofProgress(checkpoint.lsn, identify_runs(checkpoint), release=__version__, attempts=attempts)
        self._progress = replace(earlier, owner=secrets.token_hex(8))
        record.write(self._progress)
        self._saved_s = self._step_began_s = time.monotonic()
        self._counted_bytes = count_bytes()

    def begin_table(self, table_id: int, check: IndexCheck) -> bool:
        """Continue the table's check where it was saved. Return False if the table is proved already."""
        if self._resumed is not None and table_id == self._progress.table_id:
            check.resume(self._resumed)
        return table_id >= self._progress.table_id

    def end_step(self, table_id: int, check: IndexCheck) -> None:
        step_bytes = self._count_bytes() - self._counted_bytes
        time.sleep(max(step_bytes / self._bytes_per_s - (time.monotonic() - self._step_began_s), 0))
        now_s, progress = time.monotonic(), self._progress
        active_s = progress.active_s + now_s - self._step_began_s
        self._progress = replace(progress, read_bytes=progress.read_bytes + step_bytes, active_s=active_s)
        self._step_began_s, self._counted_bytes = now_s, self._counted_bytes + step_bytes
        if now_s - self._saved_s >= _SAVE_INTERVAL_S:
            if self._record.read().owner not in ("", progress.owner):
                raise StorageError("another instance has taken the proof over")
            self._progress = self._record.seal(replace(self._progress, table_id=table_id, attempts=0), check.save())
            self._record.write(self._progress)
            self._saved_s, self._resumed = now_s, None
