"""Turns a transaction's rows into the changes of its commit. Worker threads pack and compress those of a large one.

A statement that writes ascending keys has most of this done while it runs. The core notices if it then changes a row
that was already read, and the commit starts again from the first row.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path

from aurora_mysql.engine.rows.changes import build_change
from aurora_mysql.engine.rows.own_rows import PART_BYTES, OwnRows, reporting_spill_errors
from aurora_mysql.redo.change_codec import pack_change
from aurora_mysql.redo.large_body import CompressedChanges
from aurora_mysql.redo.record import TableChange
from aurora_mysql.redo.spilled_changes import ChangeSpool
from aurora_mysql.util.threads import read_ahead

#: The encoder takes over a table's rows from this size on.
MIN_BYTES = 2 << 20
#: Small parts leave little work for the commit, but each costs the appliers time, so they grow with the statement.
MIN_PART_BYTES, _PART_DIVISOR = 512 << 10, 16


class CommitEncoder:
    """Belongs to one transaction. `compressed` has the first changes of the result of :meth:`collect`."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._spool = ChangeSpool(directory)
        self.compressed = CompressedChanges(directory)
        self._job: asyncio.Future[None] | None = None
        self._is_stopped = False

    def encode_early(self, own: OwnRows) -> None:
        """Have a worker thread catch up with the rows of the transaction's first table, unless it is doing so."""
        is_idle = self._job is None or (self._job.done() and self._job.exception() is None)
        if is_idle and self._has_early_part(own):
            self._job = asyncio.get_running_loop().run_in_executor(None, self._encode_early_parts, own)

    def _has_early_part(self, own: OwnRows) -> bool:
        wanted_bytes = min(max(self.compressed.raw_bytes // _PART_DIVISOR, MIN_PART_BYTES), PART_BYTES)
        return not self._is_stopped and own.native.unread_bytes >= wanted_bytes

    def _encode_early_parts(self, own: OwnRows) -> None:
        while self._has_early_part(own):
            rows, old_values, deleted, _ = own.native.read_early_changes(PART_BYTES)
            if rows or deleted:
                change = build_change(own.keys, rows, old_values, deleted)
                self._add(change, pack_change(change))

    def _add(self, change: TableChange, packed: bytes) -> None:
        self.compressed.add(self._spool.add(change, packed), packed)

    async def collect(self, tables: Sequence[OwnRows]) -> list[TableChange]:
        """Return the changes of the transaction's tables, in the order of their first writes. Raises 1114 or 1030."""
        self._is_stopped = True
        with reporting_spill_errors():
            if self._job is not None:
                await self._job
            if (start := tables[0].native.early_end) is None:
                self._spool = ChangeSpool(self._directory)
                self.compressed = CompressedChanges(self._directory)
            changes = list(self.compressed.changes)
            for own in tables:
                if start or is_worth_encoding(own):
                    if len(changes) > len(self.compressed.changes):
                        await asyncio.to_thread(self.compressed.complete, changes)
                    async for part in read_ahead((one, pack_change(one)) for one in own.read_changes(start or b"")):
                        await asyncio.to_thread(self._add, *part)
                    changes = list(self.compressed.changes)
                else:
                    changes += await own.collect_changes(self._spool)
                start = None
        return changes

    def close(self) -> None:
        """Stop the worker thread after its current part. Its outcome no longer matters."""
        self._is_stopped = True
        if self._job is not None:
            self._job.cancel()


def is_worth_encoding(own: OwnRows) -> bool:
    """Return True if the rows make their commit a large one."""
    writes = own.native
    return own.is_large and (
        writes.is_spilled or writes.unread_bytes >= MIN_BYTES or writes.size_bytes >= 4 * MIN_BYTES
    )
