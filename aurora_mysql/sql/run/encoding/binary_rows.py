"""Vectorized encoding of Arrow columns as binary protocol row packets, using numpy."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.values.zero_date import FIRST_DAY, LAST_DAY, decode_day_number
from aurora_mysql.sql.result import HEADER_BYTES, EncodedRows, ResultColumn
from aurora_mysql.sql.run.encoding.text_values import value_text

_TINY, _SHORT, _LONG, _FLOAT, _DOUBLE, _LONGLONG, _INT24, _YEAR = 1, 2, 3, 4, 5, 8, 9, 13
_INT_BYTES = {_TINY: 1, _SHORT: 2, _YEAR: 2, _LONG: 4, _INT24: 4, _LONGLONG: 8}
_DATES, _TIME = frozenset((7, 10, 12, 14)), 11
_INTEGERS = frozenset(("BOOLEAN", "TINYINT", "SMALLINT", "INTEGER", "BIGINT", "UTINYINT", "USMALLINT", "UINTEGER"))
#: Length-encoded integers: the prefix byte, the number of bytes that follow, and the exclusive upper limit.
_LONG_LENGTHS = ((0xFC, 2, 1 << 16), (0xFD, 3, 1 << 24), (0xFE, 8, 1 << 62))
_DAY_US = 86_400_000_000
_FIRST_US, _END_US = FIRST_DAY * _DAY_US, (LAST_DAY + 1) * _DAY_US


def row_struct(columns: Sequence[ResultColumn], types: Sequence[str]) -> list[str] | None:
    """Return a select list that packs the columns ``c1``, ``c2``, ... into one struct for :func:`pack_structs`.

    Return None if one of the DuckDB `types` is unsupported.
    """
    fields = []
    for number, (column, kind) in enumerate(zip(columns, types, strict=False), start=1):
        value = _field(f"c{number}", column, kind.upper())
        if value is None:
            return None
        fields.append(f"f{number} := {value}")
    return [f"struct_pack({', '.join(fields)})"]


def _field(sql: str, column: ResultColumn, kind: str) -> str | None:
    code = column.type_code
    if code in _INT_BYTES:
        # Any integer fits in eight bytes.
        return f"CAST({sql} AS BIGINT)" if kind in _INTEGERS else sql if kind == "UBIGINT" else None
    if code in (_FLOAT, _DOUBLE):
        finite = f"CASE WHEN NOT isfinite({sql}) THEN error('AURORA:1690:DOUBLE') ELSE CAST({sql} AS DOUBLE) END"
        return finite if kind in ("FLOAT", "DOUBLE") else None
    if code in _DATES:
        return f"CAST({sql} AS TIMESTAMP)" if kind in ("DATE", "TIMESTAMP") else None
    text = None if code == _TIME else value_text(sql, column, kind)
    return None if text is None else text.sql


@dataclass(slots=True)
class _EncodedColumn:
    """An encoded column. Each value has `sizes` bytes: `fixed_sizes` from its row of `fixed`, the rest from `data`."""

    sizes: Any
    fixed: Any
    fixed_sizes: Any
    data: Any = None


def pack_structs(structs: Any, columns: Sequence[ResultColumn]) -> EncodedRows:
    """Encode a batch of rows. `structs` is the Arrow array produced by the select list from :func:`row_struct`."""
    count, width = len(structs), len(columns)
    bitmap = HEADER_BYTES + 1
    start = bitmap + (width + 9) // 8
    sizes = np.full(count, start, dtype=np.int64)
    parts, missing = [], []
    for column, values in zip(columns, structs.flatten(), strict=True):
        part = _encode_column(column, values)
        present = values.is_valid().to_numpy(zero_copy_only=False)
        part.sizes = np.where(present, part.sizes, 0)
        sizes += part.sizes
        parts.append(part)
        missing.append(~present)
    bounds = np.concatenate(([0], np.cumsum(sizes)))
    data = bytearray(int(bounds[-1]))
    out = np.frombuffer(data, dtype=np.uint8)
    offsets = bounds[:-1] + start
    for number, (part, null) in enumerate(zip(parts, missing, strict=True), start=2):
        out[bounds[:-1][null] + bitmap + number // 8] |= 1 << number % 8
        _write_column(out, offsets, part, ~null)
        offsets = offsets + part.sizes
    return EncodedRows(data, bounds)


def _write_column(out: Any, offsets: Any, part: _EncodedColumn, present: Any) -> None:
    for byte in range(part.fixed.shape[1]):
        rows = present & (part.fixed_sizes > byte)
        out[offsets[rows] + byte] = part.fixed[rows, byte]
    if part.data is not None:
        sizes = np.where(present, part.sizes - part.fixed_sizes, 0)
        first = np.cumsum(sizes) - sizes
        out[np.repeat(offsets + part.fixed_sizes - first, sizes) + np.arange(len(part.data))] = part.data


def _encode_column(column: ResultColumn, values: Any) -> _EncodedColumn:
    if column.type_code in _INT_BYTES:
        return _encode_integers(pc.fill_null(values, 0).to_numpy(), _INT_BYTES[column.type_code])
    if column.type_code in (_FLOAT, _DOUBLE):
        kind = np.dtype("<f4" if column.type_code == _FLOAT else "<f8")
        return _encode_fixed(pc.fill_null(values, 0.0).to_numpy().astype(kind))
    if column.type_code in _DATES:
        return _encode_datetimes(pc.fill_null(values.cast(pa.int64()), 0).to_numpy())
    return _encode_strings(values)


def _encode_fixed(numbers: Any) -> _EncodedColumn:
    size = numbers.dtype.itemsize
    rows = np.ascontiguousarray(numbers).view(np.uint8).reshape(len(numbers), size)
    sizes = np.full(len(numbers), size, dtype=np.int64)
    return _EncodedColumn(sizes, rows, sizes)


def _encode_integers(numbers: Any, size: int) -> _EncodedColumn:
    if size < 8 and len(numbers):
        # Accept the signed and the unsigned range, as the row-by-row encoder does.
        low, high = int(numbers.min()), int(numbers.max())
        if low < -(1 << 8 * size - 1) or high >= 1 << 8 * size:
            raise OverflowError(f"a number between {low} and {high} does not fit its column")
    part = _encode_fixed(numbers.astype(np.dtype("<u8") if numbers.dtype.kind == "u" else np.dtype("<i8")))
    sizes = np.full(len(numbers), size, dtype=np.int64)
    return _EncodedColumn(sizes, part.fixed[:, :size], sizes)


def _encode_datetimes(micros: Any) -> _EncodedColumn:
    """Encode datetimes: length, year, month, day, then time of day and microseconds unless they are zero."""
    rows = np.zeros((len(micros), 12), dtype=np.uint8)
    time_us = micros % _DAY_US
    days = (micros // _DAY_US).astype("datetime64[D]")
    months = days.astype("datetime64[M]")
    years = months.astype("datetime64[Y]").astype(np.int64) + 1970
    rows[:, 1], rows[:, 2] = years & 0xFF, years >> 8
    rows[:, 3] = months.astype(np.int64) % 12 + 1
    rows[:, 4] = (days - months.astype("datetime64[D]")).astype(np.int64) + 1
    seconds, fraction = time_us // 1_000_000, time_us % 1_000_000
    rows[:, 5], rows[:, 6], rows[:, 7] = seconds // 3600, seconds // 60 % 60, seconds % 60
    for byte in range(4):
        rows[:, 8 + byte] = fraction >> 8 * byte & 0xFF
    sizes = np.where(time_us == 0, 4, np.where(fraction == 0, 7, 11))
    for row in np.flatnonzero((micros < _FIRST_US) | (micros >= _END_US)).tolist():
        # Zero dates and invalid dates.
        day = decode_day_number(int(micros[row] // _DAY_US))
        rows[row, 1:5] = (day.year & 0xFF, day.year >> 8, day.month, day.day)
        if day.is_zero and not time_us[row]:
            sizes[row] = 0
    rows[:, 0] = sizes
    return _EncodedColumn(sizes + 1, rows, sizes + 1)


def _encode_strings(values: Any) -> _EncodedColumn:
    values = pc.fill_null(values, b"" if pa.types.is_binary(values.type) else "")
    _, offset_buffer, data_buffer = values.buffers()
    offsets = np.frombuffer(offset_buffer, dtype=np.int32)[values.offset : values.offset + len(values) + 1]
    sizes = np.diff(offsets).astype(np.int64)
    data = np.frombuffer(b"" if data_buffer is None else data_buffer, dtype=np.uint8)[offsets[0] : offsets[-1]]
    longest = int(sizes.max(initial=0))
    lead = np.zeros((len(sizes), 1 if longest <= 250 else 9), dtype=np.uint8)
    lead[:, 0] = np.minimum(sizes, 250)
    lead_sizes = np.ones(len(sizes), dtype=np.int64)
    low = 251
    for prefix, size, limit in _LONG_LENGTHS:
        rows = np.flatnonzero((sizes >= low) & (sizes < limit)) if longest >= low else ()
        if len(rows):
            lead[rows, 0] = prefix
            lead_sizes[rows] = 1 + size
            for byte in range(size):
                lead[rows, 1 + byte] = sizes[rows] >> 8 * byte & 0xFF
        low = limit
    return _EncodedColumn(lead_sizes + sizes, lead, lead_sizes, data)
