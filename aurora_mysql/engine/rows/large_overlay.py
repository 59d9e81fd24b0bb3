"""Copies many uncommitted rows into Arrow batches that DuckDB can scan, in bounded memory."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import pyarrow as pa

from aurora_mysql.encryption.spill_file import ReadBlock, SpillFile
from aurora_mysql.engine.locks.manager import Interruptible
from aurora_mysql.engine.rows.arrow_rows import ArrowLayout
from aurora_mysql.engine.rows.own_rows import OwnRows, reporting_spill_errors
from aurora_mysql.errors import ER, mysql_error

#: Each relation of an overlay keeps this much in memory.
MEMORY_BYTES = 16 << 20


class SpooledBatches:
    """Arrow batches in memory and then on disk. DuckDB reads them from the start for each scan."""

    def __init__(self, schema: pa.Schema, file: SpillFile) -> None:
        self._schema, self._file, self._free_bytes = schema, file, MEMORY_BYTES
        self._batches: list[pa.RecordBatch | ReadBlock] = []

    def add(self, rows: pa.Table) -> None:
        for batch in rows.to_batches() if rows.num_rows else ():
            self._free_bytes -= batch.nbytes
            self._batches.append(batch if self._free_bytes >= 0 else self._file.append(batch.serialize().to_pybytes()))

    def to_relation(self) -> pa.Table | SpooledBatches:
        """Return a table if all rows are in memory, because DuckDB's planner then knows their number."""
        return pa.Table.from_batches(self._batches, self._schema) if self._free_bytes >= 0 else self

    def __arrow_c_schema__(self) -> object:
        return self._schema.__arrow_c_schema__()

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        batches = (pa.ipc.read_record_batch(one(), self._schema) if callable(one) else one for one in self._batches)
        return pa.RecordBatchReader.from_batches(self._schema, batches).__arrow_c_stream__(requested_schema)


class LargeOverlay(NamedTuple):
    """The keys k0, k1, ... of the written and the deleted rows, and the written rows in their physical layout."""

    keys: SpooledBatches
    rows: SpooledBatches


def build_large_overlay(
    layout: ArrowLayout, writers: Sequence[OwnRows], directory: Path, ctx: Interruptible
) -> LargeOverlay:
    """Copy the rows of transactions, on a worker thread. Raises 1317, 1114 or 1030."""
    file, key_schema = SpillFile(directory), layout.keys(()).schema
    overlay = LargeOverlay(SpooledBatches(key_schema, file), SpooledBatches(layout.rows(()).schema, file))
    with reporting_spill_errors():
        for part in (part for own in writers for part in own.read_rows()):
            if ctx.kill_query:
                raise mysql_error(ER.QUERY_INTERRUPTED)
            rows, deleted = map(layout.rows, part)
            overlay.rows.add(rows)
            for changed in (rows, deleted):
                overlay.keys.add(changed.select(layout.key_names).rename_columns(key_schema.names))
    return overlay
