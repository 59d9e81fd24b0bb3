"""The columnar encoding of bulk changes inside a redo record.

Consumers need Python tuples, so columns are msgpack arrays, which decode to Python values faster than Arrow does.
Temporal and decimal columns would need one msgpack extension per value, so temporal ones are 64-bit integers converted
by numpy (NULL is NaT) and decimals are strings. A column of mixed types stays generic.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import date, datetime, timedelta
from decimal import Decimal
from typing import Any

import numpy as np

from aurora_mysql.errors import CorruptRecordError
from aurora_mysql.redo.record import Row

#: A change with more upserts than this is written by column.
COLUMNAR_ROWS = 512

_GENERIC, _DECIMAL, _DATETIME, _DATE, _TIMEDELTA = 0, 1, 2, 3, 4
_UNIT = {_DATETIME: "<M8[us]", _DATE: "<M8[D]", _TIMEDELTA: "<m8[us]"}
_KIND: dict[type[Any], int] = {Decimal: _DECIMAL, datetime: _DATETIME, date: _DATE, timedelta: _TIMEDELTA}
_NONE = type(None)
#: Safely fits numpy's 64-bit microseconds. TIME values are far smaller.
_MAX_DELTA = timedelta(days=36_500_000)


def pack_columns(rows: Sequence[Row]) -> list[Any]:
    """Return ``[row count, [kind, data], ...]`` for msgpack.

    Raises:
        TypeError: a datetime has a time zone.
        ValueError: the rows differ in length.
    """
    return [len(rows), *(_pack_column(column) for column in zip(*rows, strict=True))]


def unpack_columns(packed: Sequence[Any]) -> list[Row]:
    """Decode the result of :func:`pack_columns`. Raises CorruptRecordError if it is malformed."""
    count = packed[0]
    columns = [_unpack_column(kind, data) for kind, data in packed[1:]]
    if not columns:
        raise CorruptRecordError("rows without columns")
    if any(len(column) != count for column in columns):
        raise CorruptRecordError("columns of different lengths")
    return list(zip(*columns, strict=True))


def _pack_column(column: Sequence[Any]) -> tuple[int, Any]:
    kinds = set(map(type, column))
    kinds.discard(_NONE)
    if len(kinds) != 1:
        return _GENERIC, column
    kind = _KIND.get(kinds.pop(), _GENERIC)
    if kind == _GENERIC:
        return _GENERIC, column
    if kind == _DECIMAL:
        return _DECIMAL, [None if v is None else str(v) for v in column]
    if kind == _DATETIME and any(v is not None and v.tzinfo is not None for v in column):
        raise TypeError("stored datetimes have no time zone")
    if kind == _TIMEDELTA and any(v is not None and abs(v) > _MAX_DELTA for v in column):
        return _GENERIC, column
    return kind, np.array(column, dtype=_UNIT[kind]).tobytes()


def _unpack_column(kind: int, data: Any) -> Sequence[Any]:
    if kind == _GENERIC:
        return data  # type: ignore[no-any-return]
    if kind == _DECIMAL:
        make: Callable[[str], Decimal] = Decimal
        return [None if v is None else make(v) for v in data]
    unit = _UNIT.get(kind)
    if unit is None:
        raise CorruptRecordError(f"unknown column kind {kind}")
    values: list[Any] = np.frombuffer(data, dtype=unit).tolist()
    return values
