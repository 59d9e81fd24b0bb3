"""Ordinals: values that sort like those of a column, and that are the bounds of an ordered index scan.

The ordinal of a string is the start of its sort key. All others are integers, so that a bound can be moved by one.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Callable
from decimal import MAX_PREC, Context, Decimal
from typing import Any

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.zero_date import ZeroDate
from aurora_mysql.core._native import MAX_SORT_KEY_BYTES
from aurora_mysql.engine.keys import INTEGER_TYPES
from aurora_mysql.engine.ordering import load_collation

DATE_TYPES = ("date", "datetime", "timestamp")
#: This sorts after the ordinal of every string.
AFTER_STRINGS = b"\xff" * (MAX_SORT_KEY_BYTES + 1)
_EXACT = Context(prec=MAX_PREC)


def has_order(column: Column) -> bool:
    """Return True if the column's values have ordinals."""
    name = column.type.name
    return name in INTEGER_TYPES or name in DATE_TYPES or name == "decimal" or is_coarse(column)


def is_coarse(column: Column) -> bool:
    """Return True if different values can have the same ordinal, as long strings with a common start do."""
    return column.type.name in ("char", "varchar")


def get_ordinal_limits(column: Column) -> tuple[Any, Any]:
    """Return inclusive bounds for the ordinals of all values but NULL."""
    if is_coarse(column):
        return b"", AFTER_STRINGS
    limit = 10**65 if column.type.name == "decimal" else 2**64
    return -limit, limit


def ordinal_of(column: Column) -> Callable[[Any], Any]:
    """Return a function that maps the column's values to ordinals, and NULL to None."""
    compute: Callable[[Any], Any] = _rank_time if column.type.name in DATE_TYPES else int
    if is_coarse(column):
        collation = load_collation(column.type.collation or "binary")
        return lambda value: None if value is None else collation.compute_sort_key(value)[:MAX_SORT_KEY_BYTES]
    if column.type.name == "decimal":
        scale = column.type.scale or 0
        return lambda value: None if value is None else int(Decimal(value).scaleb(scale, _EXACT))
    return lambda value: None if value is None else compute(value)


def to_bound(column: Column, ordinal: Any) -> Any:
    """Return the value with which the row store searches for an ordinal."""
    return Decimal(ordinal).scaleb(-(column.type.scale or 0), _EXACT) if column.type.name == "decimal" else ordinal


def _rank_time(value: dt.date | ZeroDate) -> int:
    """Number a date as the core's `rank_time` does, which leaves room for dates such as '2024-00-15'."""
    if isinstance(value, dt.datetime):
        clock_us = ((value.hour * 60 + value.minute) * 60 + value.second) * 1_000_000 + value.microsecond
    else:
        clock_us = value.clock or 0 if isinstance(value, ZeroDate) else 0
    return ((value.year * 13 + value.month) * 32 + value.day) * 86_400_000_000 + clock_us
