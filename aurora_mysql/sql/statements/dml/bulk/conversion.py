"""Vectorized conversion of strings or query results to a column's storage type.

Bulk input nearly always fits its column exactly. Values that may raise a warning or an error are left to the per-row
converters, so that both paths give the same rows, warnings and errors.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from decimal import Decimal
from itertools import repeat
from typing import Any, overload

import numpy as np
import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.catalog.values.converters import INTEGER_RANGES, TEXT_BYTES, Converter, to_text
from aurora_mysql.core._native import TextRows
from aurora_mysql.engine.rows.arrow_rows import arrow_type
from aurora_mysql.errors import MySQLError
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.sql.result import Value

_FLOAT_LIMIT = 3.4028234663852886e38
_DATE_RANGES = {
    "date": (dt.date.min, dt.date.max),
    "datetime": (dt.datetime.min, dt.datetime.max),
    "timestamp": (dt.datetime(1970, 1, 1, 0, 0, 1), dt.datetime(2038, 1, 19, 3, 14, 7, 999999)),
}


@dataclass(frozen=True, slots=True)
class Repeated(Sequence[Value]):
    """A constant column: `value` repeated `rows` times."""

    value: Value
    rows: int

    def __len__(self) -> int:
        return self.rows

    def __iter__(self) -> Iterator[Value]:
        return repeat(self.value, self.rows)

    @overload
    def __getitem__(self, at: int) -> Value: ...
    @overload
    def __getitem__(self, at: slice) -> Sequence[Value]: ...
    def __getitem__(self, at: int | slice) -> Value | Sequence[Value]:
        selected = range(self.rows)[at]
        return self.value if isinstance(selected, int) else Repeated(self.value, len(selected))


#: A cast is tried on this many rows first. Arrow doesn't stop at a lossy value, and builds an error for each of them.
_PROBED_ROWS = 1000


def try_build_columns(rows: TextRows, are_binary: Sequence[bool]) -> tuple[list[Any], list[bool]] | None:
    """Return Arrow arrays of strings or bytes and which of them have numbers, or None if the rows don't fit."""
    if (columns := rows.build_columns(are_binary)) is None:
        return None
    arrays = [
        pa.Array.from_buffers(pa.binary() if is_binary else pa.string(), len(rows), list(map(pa.py_buffer, buffers)))
        for is_binary, (buffers, _) in zip(are_binary, columns, strict=True)
    ]
    return arrays, [has_number for _, has_number in columns]


def try_convert_values(column: Column, values: Sequence[Value], convert: Converter, *, utc: bool) -> Any:
    """Convert Python values with :func:`try_convert_array`."""
    kind = arrow_type(column.type)
    if isinstance(values, Repeated):
        if values.value is None:
            return pa.nulls(len(values), kind) if column.nullable else None
        one = _convert_each([values.value], convert, kind)
        return None if one is None else pa.repeat(one[0], len(values))
    value_types = set(map(type, values)) - {type(None)}
    try:
        if column.type.name in _TEXT_NAMES and value_types != {str}:
            array = pa.array([v.decode() if isinstance(v, bytes) else v if v is None else to_text(v) for v in values])
        elif column.type.name in _NUMERIC_NAMES and value_types and value_types <= {int, Decimal}:
            array = pa.array([v if v is None else to_text(v) for v in values])
        else:
            array = pa.array(values)
    except (ValueError, TypeError, OverflowError):  # mixed types, or out of Arrow's range
        return None
    return try_convert_array(column, array, convert, utc=utc)


def try_convert_array(column: Column, values: Any, convert: Converter, *, utc: bool) -> Any:
    """Convert an Arrow array of strings, bytes, numbers or dates to the column's storage type.

    Return None if a value may raise a warning or an error, including NULL in a NOT NULL column. `convert` is the
    column's per-value converter; `utc` is True if the session's time zone is UTC.
    """
    if values.null_count and not column.nullable:
        return None
    kind = arrow_type(column.type)
    if values.null_count == len(values):
        return pa.nulls(len(values), kind)
    if values.type not in (pa.string(), pa.binary()):
        stored = try_cast_array(column, values, kind, utc=utc)
        is_number = pa.types.is_integer(values.type) or pa.types.is_floating(values.type)
        if stored is None and is_number and pc.count_distinct(values).as_py() * _MIN_REPEATS <= len(values):
            return _convert_distinct(values, convert, kind)
        return stored
    if values.type == pa.binary() and not pa.types.is_binary(kind) and column.type.name != "bit":
        return None
    parse = _PARSERS.get(column.type.name)
    parsed = None
    if parse is not None and (column.type.name != "timestamp" or utc):
        try:
            parsed = parse(column, values, kind)
        except pa.ArrowInvalid:
            parsed = None
    return _convert_distinct(values, convert, kind) if parsed is None else parsed


def try_cast_array(column: Column, values: Any, kind: Any, *, utc: bool) -> Any:
    """Cast numbers, dates or datetimes to the storage type. Return None unless all are exact or round silently."""
    name, source_type = column.type.name, values.type
    if pa.types.is_float64(source_type) and (name in _INTEGER_NAMES or name == "decimal"):
        if name == "decimal" and column.type.unsigned and pc.any(pc.less(values, 0.0)).as_py():
            return None  # Rounding to zero would hide the sign.
        values = _round_doubles(values, kind)
        if values is None:
            return None
        source_type = values.type
    if name == "timestamp" and not utc:
        return None
    if not any(name in names and any(is_type(source_type) for is_type in types) for names, types in _CASTABLE_TYPES):
        return None
    if pa.types.is_boolean(source_type):
        values = pc.cast(values, pa.int64())
    try:
        if pa.types.is_decimal(kind) and not pa.types.is_decimal(source_type):
            values = pc.cast(values, pa.decimal128(20 if pa.types.is_unsigned_integer(source_type) else 19, 0))
        if len(values) > _PROBED_ROWS:
            pc.cast(values.slice(0, _PROBED_ROWS), kind)
        result = pc.cast(values, kind)
    except pa.ArrowInvalid:
        return None
    if pa.types.is_floating(kind):
        unrestricted = column.type.length is None and column.type.scale is None and not column.type.unsigned
        return result if unrestricted and pc.all(pc.is_finite(result), min_count=0).as_py() else None
    if pa.types.is_timestamp(kind):
        unit = 10 ** (6 - (column.type.scale or 0))
        micros = pc.cast(result, pa.int64())
        if not pc.all(pc.equal(pc.multiply(pc.divide(micros, unit), unit), micros), min_count=0).as_py():
            return None
    return _keep_if_in_range(column, result)


def _keep_if_in_range(column: Column, values: Any) -> Any:
    """Return the exact numbers, dates or datetimes, or None if one is outside the range of the column."""
    name = column.type.name
    if name == "decimal":
        return values if not column.type.unsigned or pc.min_max(values)["min"].as_py() >= 0 else None
    low, high = _DATE_RANGES.get(name) or INTEGER_RANGES[name, column.type.unsigned]
    return values if _is_in_range(values, pa.scalar(low, values.type), pa.scalar(high, values.type)) else None


def has_regular_dates(table: Any) -> bool:
    """Return True if all dates and datetimes in the Arrow table are in Python's range. Stored zero dates are not."""
    return all(
        _is_in_range(column, *(pa.scalar(limit, column.type) for limit in _DATE_RANGES[name]))
        for column in table.columns
        for is_type, name in ((pa.types.is_date, "date"), (pa.types.is_timestamp, "datetime"))
        if is_type(column.type)
    )


def _round_doubles(values: Any, kind: Any) -> Any:
    """Round doubles as MySQL does without a warning, or return None if the per-row converter is needed.

    Integers round half to even. Decimals round the double's shortest string form half away from zero.
    """
    try:
        if not pc.all(pc.is_finite(values), min_count=0).as_py():
            return None
        if not pa.types.is_decimal(kind):
            return pc.cast(pc.round(values, round_mode="half_to_even"), kind)
        # Tiny numbers round to zero, and their string form would have an exponent.
        small = pc.less(pc.abs(values), 0.1 ** (kind.scale + 1))
        texts = pc.cast(pc.if_else(small, 0.0, values), pa.string())
        if _has_substring(texts, "e"):
            return None
        rounded = pc.round(pc.cast(texts, _WIDE_DECIMAL), kind.scale, round_mode="half_towards_infinity")
        return pc.cast(rounded, kind)
    except pa.ArrowInvalid:
        return None


#: Holds every digit of a double's shortest string form, if that has no exponent.
_WIDE_DECIMAL = pa.decimal128(38, 22)
#: Numbers go through the per-value converter only if each distinct one occurs this often on average.
_MIN_REPEATS = 20

_INTEGER_NAMES = {name for name, _ in INTEGER_RANGES}
#: Column types that can parse the string form of an exact number.
_NUMERIC_NAMES = {"decimal", "double", "float"}
_TEXT_NAMES = {"char", "varchar", "tinytext", "text", "mediumtext", "longtext"}
#: Column type names, paired with tests for the Arrow types that can be cast to them directly.
_CASTABLE_TYPES: tuple[tuple[set[str], tuple[Callable[[Any], bool], ...]], ...] = (
    (_INTEGER_NAMES, (pa.types.is_integer, pa.types.is_boolean)),
    ({"decimal"}, (pa.types.is_integer, pa.types.is_decimal)),
    ({"double"}, (pa.types.is_floating,)),
    ({"float"}, (pa.types.is_float32,)),
    ({"date"}, (pa.types.is_date,)),
    ({"datetime", "timestamp"}, (pa.types.is_date, pa.types.is_timestamp)),
)


class _ConversionWarning(Exception):
    """Raised when a converter reports a warning."""


def _convert_distinct(array: Any, convert: Converter, kind: Any) -> Any:
    """Call the converter once for each distinct value."""
    encoded = array.dictionary_encode()
    values = _convert_each(encoded.dictionary.to_pylist(), convert, kind)
    return None if values is None else values.take(encoded.indices)


def _convert_each(values: Sequence[Value], convert: Converter, kind: Any) -> Any:
    def warn(*_: object) -> None:
        raise _ConversionWarning

    try:
        stored = [convert(value, 1, warn) for value in values]
        return None if None in stored else pa.array(stored, type=kind)
    except (MySQLError, _ConversionWarning, pa.ArrowException):
        return None


def _has_substring(texts: Any, part: str) -> bool:
    return bool(pc.any(pc.match_substring(texts, part), min_count=0).as_py())


def _is_in_range(values: Any, low: Any, high: Any) -> bool:
    """Return True if all values are in range. Arrow compares them, because Python has no dates before year 1."""
    inside = pc.and_(pc.greater_equal(values, low), pc.less_equal(values, high))
    return bool(pc.all(inside, min_count=0).as_py())


def _parse_integers(column: Column, texts: Any, kind: Any) -> Any:
    if _has_substring(texts, "x") or _has_substring(texts, "X"):  # Arrow reads hexadecimal numbers
        return None
    return _keep_if_in_range(column, pc.cast(texts, kind))


def _parse_decimals(column: Column, texts: Any, kind: Any) -> Any:
    if _has_substring(texts, "e") or _has_substring(texts, "E"):  # Arrow overflows silently
        return None
    return _keep_if_in_range(column, pc.cast(texts, kind))


def _parse_floats(column: Column, texts: Any, kind: Any) -> Any:
    if column.type.length is not None or column.type.scale is not None or column.type.unsigned:
        return None
    values = pc.cast(texts, pa.float64())
    if not pc.all(pc.is_finite(values), min_count=0).as_py():
        return None
    if kind == pa.float32():
        return pc.cast(values, kind, safe=False) if _is_in_range(values, -_FLOAT_LIMIT, _FLOAT_LIMIT) else None
    return values


def _parse_strings(column: Column, strings: Any, kind: Any) -> Any:
    name = column.type.name
    if column.type.charset not in (None, "utf8mb4") and (
        column.type.charset == "binary" or not pc.all(pc.string_is_ascii(strings), min_count=0).as_py()
    ):
        return None
    if name in ("char", "varchar"):
        if name == "char":
            strings = pc.utf8_rtrim(strings, " ")
        max_length = column.type.length if column.type.length is not None else 1
        size = pc.max(pc.utf8_length(strings)).as_py()
    else:
        max_length, size = TEXT_BYTES[name], pc.max(pc.binary_length(strings)).as_py()
    return strings if size <= max_length else None


def _parse_bytes(column: Column, texts: Any, kind: Any) -> Any:
    max_length = column.type.length if column.type.name == "varbinary" else TEXT_BYTES[column.type.name]
    values = pc.cast(texts, kind)
    return values if max_length is not None and pc.max(pc.binary_length(values)).as_py() <= max_length else None


def _parse_fixed_bytes(column: Column, texts: Any, kind: Any) -> Any:
    values = pc.cast(texts, kind)
    length = 1 if column.type.length is None else column.type.length
    return values if _is_in_range(pc.binary_length(values), length, length) else None


def _parse_dates(column: Column, texts: Any, kind: Any) -> Any:
    if pc.min_max(pc.binary_length(texts)).as_py() != {"min": 10, "max": 10}:
        return None
    return _keep_if_in_range(column, pc.cast(texts, kind))


def _parse_datetimes(column: Column, texts: Any, kind: Any) -> Any:
    sizes = pc.min_max(pc.binary_length(texts)).as_py()
    if sizes["min"] < 10 or sizes["max"] > 26 or _has_substring(texts, "T"):
        return None
    scale = column.type.scale or 0
    if sizes["max"] > 19 + (scale + 1 if scale else 0):
        return None  # it may have to be rounded
    return _keep_if_in_range(column, pc.cast(texts, kind))


_PARSERS: dict[str, Callable[[Column, Any, Any], Any]] = {
    **{name: _parse_integers for name, _ in INTEGER_RANGES},
    "decimal": _parse_decimals,
    "double": _parse_floats,
    "float": _parse_floats,
    "datetime": _parse_datetimes,
    "timestamp": _parse_datetimes,
    "date": _parse_dates,
    "binary": _parse_fixed_bytes,
    **dict.fromkeys(_TEXT_NAMES, _parse_strings),
    **{name: _parse_bytes for name in ("varbinary", "tinyblob", "blob", "mediumblob", "longblob")},
}


_DAY_US = 86_400_000_000


def to_storage_rows(table: Table, rows: ColumnRows) -> ColumnRows | None:
    """Return the leading columns of `rows` in the storage types of `table`, or None if a date is not regular."""
    names, kinds = [c.name for c in table.columns], [arrow_type(c.type) for c in table.columns]
    result = rows.table.select(range(len(names))).rename_columns(names)
    for position, column in enumerate(result.columns):
        if column.type == pa.month_day_nano_interval():
            result = result.set_column(position, names[position], _to_durations(column.combine_chunks()))
    if result.schema.types != kinds:
        result = result.cast(pa.schema(list(zip(names, kinds, strict=True))))
    return ColumnRows(result) if has_regular_dates(result) else None


def _to_durations(intervals: Any) -> Any:
    """Convert DuckDB's TIME values (intervals without months) to Arrow durations."""
    parts = np.frombuffer(intervals.buffers()[1], dtype=[("months", "<i4"), ("days", "<i4"), ("nanos", "<i8")])
    parts = parts[intervals.offset : intervals.offset + len(intervals)]
    micros = parts["days"].astype(np.int64) * _DAY_US + parts["nanos"] // 1000
    return pa.array(micros, mask=pc.is_null(intervals).to_numpy(zero_copy_only=False)).cast(pa.duration("us"))


def compute_diff_mask(old: Any, new: Any) -> Any:
    """Return a mask of the values that differ, treating NULL as equal to NULL."""
    other = pc.fill_null(pc.not_equal(old, new), False)
    return pc.or_(other, pc.xor(pc.is_null(old), pc.is_null(new)))
