"""Converts values of DuckDB's Python client, which returns zero dates and wide decimals as strings."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from decimal import Decimal
from typing import Any

import duckdb

from aurora_mysql.catalog.values.wide_decimal import NATIVE_DIGITS, from_bignum
from aurora_mysql.catalog.values.zero_date import ZeroDate, decode_zero_date, encode_zero_date
from aurora_mysql.redo.record import Row

_DATES = ("DATE", "TIMESTAMP")

Rows = list[Row]

#: The client holds the GIL while it builds rows. Small batches unblock the event loop and cost no extra time.
_FETCH_BATCH_ROWS = 64


def convert_fetched(rows: Rows, types: Sequence[str]) -> Rows:
    """Convert fetched `rows` with these DuckDB types to row values. Return the same list if nothing changes."""
    for position, kind in enumerate(types):
        if kind == "BIGNUM":
            rows = [
                row if row[position] is None else (*row[:position], from_bignum(row[position]), *row[position + 1 :])
                for row in rows
            ]
        if kind in _DATES and any(row[position].__class__ is str for row in rows):
            rows = [
                (*row[:position], decode_zero_date(row[position]), *row[position + 1 :])
                if row[position].__class__ is str
                else row
                for row in rows
            ]
    return rows


def to_duckdb_param(value: Any) -> object:
    """Convert `value` to a parameter for a DuckDB statement."""
    if value.__class__ is Decimal and len(value.as_tuple().digits) > NATIVE_DIGITS:
        return format(value, "f")
    if value.__class__ is ZeroDate:
        return duckdb.Value(encode_zero_date(value), "DATE" if value.clock is None else "TIMESTAMP")
    return value


def fetch_batches(cursor: duckdb.DuckDBPyConnection) -> Iterator[Rows]:
    """Fetch and convert the cursor's result, a few rows at a time."""
    types = [str(d[1]) for d in cursor.description or ()]
    while rows := cursor.fetchmany(_FETCH_BATCH_ROWS):
        yield convert_fetched(rows, types)


def fetch_all(cursor: duckdb.DuckDBPyConnection) -> Rows:
    """Fetch and convert the remaining rows of the cursor's result."""
    types = [str(d[1]) for d in cursor.description or ()]
    rows = cursor.fetchmany(_FETCH_BATCH_ROWS)
    if len(rows) == _FETCH_BATCH_ROWS:
        while more := cursor.fetchmany(_FETCH_BATCH_ROWS):
            rows += more
    return convert_fetched(rows, types)
