"""Ordinals: integers that sort like a column's values, and that are the bounds of an ordered index scan."""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from decimal import Decimal
from typing import Any

from aurora_mysql.catalog.collations.sort_keys import sort_prefix
from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.engine.keys import INTEGER_TYPES

#: The ordinals of all values lie strictly between these two.
NULL_ORDINAL, MAX_ORDINAL = -(2**64), 2**64
DATE_TYPES = ("date", "datetime", "timestamp")
#: The ordinal of a decimal is its digits as a 64-bit integer.
_MAX_DECIMAL_DIGITS = 18
_EPOCH = dt.datetime(1970, 1, 1)
_MICROSECOND = dt.timedelta(microseconds=1)
#: Dates such as '2024-00-15' are stored after this ordinal, and are therefore out of order.
LAST_DATE_ORDINAL = (dt.datetime.max - _EPOCH) // _MICROSECOND


class NoOrderError(Exception):
    """The value has no ordinal that sorts correctly."""


def has_order(column: Column) -> bool:
    """Return True if the column's values have ordinals."""
    name = column.type.name
    if name == "decimal":
        return (column.type.length or 10) <= _MAX_DECIMAL_DIGITS
    return name in INTEGER_TYPES or name in DATE_TYPES or is_coarse(column)


def is_coarse(column: Column) -> bool:
    """Return True if different values can have the same ordinal, as strings with a common prefix do."""
    return column.type.name in ("char", "varchar")


def ordinal_of(column: Column) -> Callable[[Any], int]:
    """Return a function that maps the column's values to ordinals. The function raises NoOrderError."""
    if is_coarse(column):
        collation = column.type.collation or "binary"
        return lambda value: NULL_ORDINAL if value is None else sort_prefix(value, collation)
    if column.type.name == "decimal":
        scale = column.type.scale or 0
        return lambda value: NULL_ORDINAL if value is None else int(Decimal(value).scaleb(scale))
    if column.type.name in INTEGER_TYPES:
        return lambda value: NULL_ORDINAL if value is None else value
    return _to_microseconds


def _to_microseconds(value: dt.date | ZeroDate | None) -> int:
    if value is None:
        return NULL_ORDINAL
    if isinstance(value, ZeroDate):
        if not value.is_zero:
            raise NoOrderError
        return value.microseconds
    return (value - _EPOCH if isinstance(value, dt.datetime) else value - _EPOCH.date()) // _MICROSECOND
