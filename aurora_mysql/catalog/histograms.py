"""The histograms of a table's columns, as the JSON text that information_schema.COLUMN_STATISTICS shows.

They are entries of `Table.options`, because instances of an earlier release fail on an unknown field of the catalog.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from aurora_mysql.catalog.model import Table

_PREFIX = "HISTOGRAM "


def read_histograms(table: Table) -> dict[str, str]:
    """Return the histograms by column name."""
    return {name.removeprefix(_PREFIX): text for name, text in table.options.items() if name.startswith(_PREFIX)}


def with_histograms(table: Table, histograms: Mapping[str, str]) -> Table:
    """Return the definition with only these histograms."""
    others = {name: value for name, value in table.options.items() if not name.startswith(_PREFIX)}
    return replace(table, options=others | {_PREFIX + name: text for name, text in histograms.items()})


def is_unique_column(table: Table, name: str) -> bool:
    """Return True if a unique index has only this column, which then can't have a histogram."""
    return any(index.unique and [c.lower() for c in index.columns] == [name.lower()] for index in table.indexes)
