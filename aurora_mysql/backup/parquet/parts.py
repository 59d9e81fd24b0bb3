"""Encode a table's rows as Parquet files. They are built in memory, so that no plaintext reaches a temporary file."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator

import pyarrow as pa
import pyarrow.parquet as pq

#: A row group ends at this size before compression.
ROW_GROUP_BYTES = 32 << 20
#: A file ends with the row group that reaches this size or number. The writer keeps each group's metadata in memory.
PART_BYTES, _PART_ROW_GROUPS = 32 << 20, 32
#: Higher levels take several times as long, and save little.
_GZIP_LEVEL = 1


def encode_parts(schema: pa.Schema, batches: Iterable[pa.RecordBatch]) -> Iterator[bytes]:
    """Yield the contents of the files. A table without rows gets one file, which has its columns."""
    groups = _collect_row_groups(batches)
    yield _encode_part(schema, groups)[0]
    while (part := _encode_part(schema, groups))[1]:
        yield part[0]
        del part


def _encode_part(schema: pa.Schema, groups: Iterator[pa.Table]) -> tuple[bytes, int]:
    """Return a file with the next row groups, and the number of its rows."""
    sink, rows = pa.BufferOutputStream(), 0
    with pq.ParquetWriter(sink, schema, compression="gzip", compression_level=_GZIP_LEVEL) as writer:
        for group in itertools.islice(groups, _PART_ROW_GROUPS):
            writer.write_table(group)
            rows += group.num_rows
            del group  # the next one is read before this name is bound again
            if sink.tell() >= PART_BYTES:
                break
    return sink.getvalue().to_pybytes(), rows


def _collect_row_groups(batches: Iterable[pa.RecordBatch]) -> Iterator[pa.Table]:
    pending, size_bytes = [], 0
    for batch in batches:
        pending.append(batch)
        size_bytes += batch.nbytes
        if size_bytes >= ROW_GROUP_BYTES:
            yield pa.Table.from_batches(pending)
            pending, size_bytes = [], 0
    if pending:
        yield pa.Table.from_batches(pending)
