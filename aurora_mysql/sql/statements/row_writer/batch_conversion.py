"""Checks a batch of generated integers against the range of their column."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.model import Column
from aurora_mysql.catalog.values.converters import INTEGER_RANGES


def try_convert_batch(column: Column, values: Sequence[int]) -> Sequence[int] | None:
    """Return the storage values, or None unless `column` has an integer type that holds all of them."""
    limits = INTEGER_RANGES.get((column.type.name, column.type.unsigned))
    return values if limits is not None and limits[0] <= min(values) and max(values) <= limits[1] else None
