"""Sorts Arrow rows in bounded memory. DuckDB's own sort fails on a table that is much larger than its memory limit."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pyarrow as pa

from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.write_input import create_spool


class BatchSorter:
    """Sorts rows by a binary key. Values pass through the spool as bytes, so no type needs a conversion.

    The methods block, and raise 1114 if the disk is full.
    """

    def __init__(self, engine: Engine, schema: pa.Schema) -> None:
        self._spool, self._schema = create_spool(engine, is_keyed=True), schema

    def add(self, keys: pa.Array, rows: pa.RecordBatch) -> None:
        arrays = [array.view(_get_raw_type(array.type)).cast(pa.binary()) for array in rows.columns]
        self._spool.add_arrays([keys, *arrays], [False] * (1 + len(arrays)))

    def read(self, max_rows: int) -> Iterator[pa.RecordBatch]:
        """Yield all rows in order, at most `max_rows` at a time."""
        start, described = 0, json.dumps(["binary"] * len(self._schema))
        while rows := self._spool.read(start, max_rows):
            start, arrays = start + len(rows), []
            for kind, (buffers, _) in zip(self._schema.types, rows.build_arrays(described), strict=True):
                raw = pa.Array.from_buffers(pa.binary(), len(rows), list(map(pa.py_buffer, buffers)))
                arrays.append(raw.cast(_get_raw_type(kind)).view(kind))
            yield pa.record_batch(arrays, schema=self._schema)


def _get_raw_type(kind: pa.DataType) -> pa.DataType:
    return pa.binary() if kind in (pa.string(), pa.binary()) else pa.binary(kind.byte_width)
