"""Map the forms in which DuckDB stores values to Parquet types with the values that clients see.

Only types that all common readers take exactly are used. DuckDB, for example, reads a decimal of more than 38 digits as
a double, and a duration as an integer.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Column, ColumnType
from aurora_mysql.catalog.type_names import INTEGER_BITS
from aurora_mysql.catalog.values.json_tags import TAG_UNIT
from aurora_mysql.catalog.values.text_format import format_datetime, format_decimal, format_time
from aurora_mysql.catalog.values.wide_decimal import from_bignum, is_wide, round_to_scale
from aurora_mysql.catalog.values.zero_date import FIRST_DAY, LAST_DAY, decode_day_number
from aurora_mysql.engine.rows.arrow_rows import arrow_type

DATE_TYPES = ("date", "datetime", "timestamp")
_DAY_US = 86_400_000_000
_EPOCH = dt.datetime(1970, 1, 1)
_SIGNED_TYPES = {8: pa.int8(), 16: pa.int16(), 32: pa.int32(), 64: pa.int64()}


@dataclass(frozen=True, slots=True)
class ExportedColumn:
    """A column of a Parquet file. `convert` gets the values of the DuckDB `expression`, before the cast to its type."""

    field: pa.Field
    expression: str
    convert: Callable[[pa.Array], pa.Array] = lambda values: values

    def build_array(self, values: pa.Array) -> pa.Array:
        return self.convert(values).cast(self.field.type)


def build_zero_date_condition(column: Column) -> str:
    """Return a DuckDB condition for the values of a date column that the calendar lacks."""
    return f"{quote(column.name)} NOT BETWEEN '0001-01-01 00:00:00' AND '9999-12-31 23:59:59.999999'"


def plan_column(column: Column, *, has_zero_dates: bool) -> ExportedColumn:
    """Return how a column is exported. Parquet's dates can't express zero dates, so a column with any becomes text."""
    kind, name = column.type, quote(column.name)
    text, scale = pa.field(column.name, pa.string()), kind.scale or 0
    if has_zero_dates:
        format_value = _format_date if kind.name == "date" else partial(_format_datetime, scale)
        return ExportedColumn(text, f"epoch_us(CAST({name} AS TIMESTAMP))", partial(_format_numbers, format_value))
    if kind.name == "time":
        return ExportedColumn(text, f"epoch_us({name})", partial(_format_numbers, partial(_format_time, scale)))
    if is_wide(kind):
        return ExportedColumn(text, f"CAST({name} AS VARCHAR)", partial(_format_wide_decimals, scale))
    if kind.name == "json":
        return ExportedColumn(text, name, partial(pc.replace_substring, pattern=TAG_UNIT, replacement=""))
    return ExportedColumn(pa.field(column.name, _choose_type(column)), name)


def _choose_type(column: Column) -> pa.DataType:
    kind = column.type
    if (bits := _count_signed_bits(kind)) is not None:
        return next((one for width, one in _SIGNED_TYPES.items() if width >= bits), pa.decimal128(20, 0))
    has_zone = column.postgresql is not None and column.postgresql.base_name.endswith(" with time zone")
    if kind.name == "timestamp" or (kind.name == "datetime" and has_zone):
        return pa.timestamp("us", "UTC")
    return arrow_type(kind)


def _count_signed_bits(kind: ColumnType) -> int | None:
    """Return the width of a signed integer that holds all values of an integer type, or None for another type."""
    if kind.name in INTEGER_BITS:
        return INTEGER_BITS[kind.name] + kind.unsigned
    if kind.name == "bit":
        return (kind.length or 1) + 1
    return 16 if kind.name == "year" else None


def _format_numbers(format_value: Callable[[int], str], values: pa.Array) -> pa.Array:
    return pa.array([None if value is None else format_value(value) for value in values.to_pylist()], pa.string())


def _format_wide_decimals(scale: int, values: pa.Array) -> pa.Array:
    stored = values.to_pylist()
    texts = [None if text is None else format_decimal(round_to_scale(from_bignum(text), scale)) for text in stored]
    return pa.array(texts, pa.string())


def _format_time(scale: int, time_us: int) -> str:
    return format_time(dt.timedelta(microseconds=time_us), scale)


def _format_date(time_us: int) -> str:
    return _format_datetime(0, time_us).partition(" ")[0]


def _format_datetime(scale: int, time_us: int) -> str:
    day, clock_us = divmod(time_us, _DAY_US)
    if FIRST_DAY <= day <= LAST_DAY:
        return format_datetime(_EPOCH + dt.timedelta(microseconds=time_us), scale)
    return decode_day_number(day, clock_us).text(scale)
