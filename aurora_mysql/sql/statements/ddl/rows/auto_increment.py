"""Number the existing rows of a column that ALTER TABLE makes AUTO_INCREMENT."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.model import HIDDEN_KEY, Column, Table
from aurora_mysql.engine.auto_increment import AUTO_INCREMENT_LIMIT, max_auto_increment
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable


def compute_first_id(old: Table, altered: AlteredTable, counter: int) -> int:
    """Return the first value that the altered table generates. `counter` is the next value of `old`."""
    if altered.auto_increment is not None:
        return min(max(altered.auto_increment, 1), AUTO_INCREMENT_LIMIT)
    column = old.auto_increment_column
    return counter if column is not None and column.name in altered.origin.values() else 1


def compute_counter(old: Table, altered: AlteredTable, counter: int, highest: int) -> int:
    """Return the altered table's next AUTO_INCREMENT value or hidden key. `highest` is the largest stored one."""
    if altered.table.auto_increment_column is not None:
        highest = 0 if old.has_sequence else highest  # the check before the first insert finds it again
        return min(max(highest + 1, compute_first_id(old, altered, counter)), AUTO_INCREMENT_LIMIT)
    return highest + 1 if HIDDEN_KEY in altered.table.position else altered.auto_increment or 1


def fill_auto_increment(column: Column, values: Sequence[float | None], first: int, *, keeps_zero: bool) -> list[float]:
    """Return `values` with a number for each NULL or 0, as if they were inserted in order.

    For example, 0, 0, 10, NULL, 5 becomes 1, 2, 10, 11, 5. The caller checks the result for duplicates.
    """
    kind, largest = float if column.type.name in ("float", "double") else int, max_auto_increment(column)
    numbered, counter = [], first
    for value in values:
        number = kind(min(counter, largest)) if value is None or (value == 0 and not keeps_zero) else value
        counter = max(counter, round(number) + 1)
        numbered.append(number)
    return numbered
