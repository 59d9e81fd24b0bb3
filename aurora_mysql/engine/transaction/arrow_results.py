"""Reads DuckDB's results through Arrow, and restores the errors that Arrow reports as text."""

from __future__ import annotations

import duckdb
import pyarrow as pa

#: Message prefixes of DuckDB errors, which Arrow passes on as plain text.
_ARROW_ERRORS: dict[str, type[duckdb.Error]] = {
    "INTERRUPT Error": duckdb.InterruptException,
    "Out of Range Error": duckdb.OutOfRangeException,
    "Conversion Error": duckdb.ConversionException,
    "Out of Memory Error": duckdb.OutOfMemoryException,
}


def rebuild_duckdb_error(text: str) -> duckdb.Error:
    """Rebuild the DuckDB exception from the message that Arrow passed on."""
    for prefix, kind in _ARROW_ERRORS.items():
        if text.startswith(prefix):
            return kind(text)
    return duckdb.Error(text)


def read_arrow_batch(reader: pa.RecordBatchReader) -> pa.RecordBatch | None:
    """Return the next batch, or None at the end."""
    try:
        return reader.read_next_batch()
    except StopIteration:
        return None
    except OSError as error:
        raise rebuild_duckdb_error(str(error)) from None
