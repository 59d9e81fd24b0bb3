"""Records the attributes of indexes and checks that have no effect, but that SHOW and information_schema report.

They are entries of `Table.options`, because instances of an earlier release fail on an unknown field of the catalog.
An ALTER TABLE starts without them, and adds those that still apply.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from aurora_mysql.catalog.model import Check, Index, Table

_BTREE_PREFIX = "USING_BTREE "
_CHECK_PREFIX = "WRITTEN_CHECK "
_KEYS_DISABLED = "KEYS_DISABLED"


def is_declared_btree(table: Table, index: Index) -> bool:
    return _BTREE_PREFIX + index.name.lower() in table.options


def with_declared_btrees(table: Table, names: Iterable[str]) -> Table:
    """Return `table` with USING BTREE for exactly the indexes with these `names`."""
    existing = {index.name.lower() for index in table.indexes if index.shown_kind == "BTREE"}
    options = {name: value for name, value in table.options.items() if not name.startswith(_BTREE_PREFIX)}
    options |= {_BTREE_PREFIX + name: "1" for name in sorted(existing.intersection(map(str.lower, names)))}
    return table if options == table.options else replace(table, options=options)


def has_disabled_keys(table: Table) -> bool:
    """Return True if SHOW INDEX calls the non-unique indexes disabled. As in InnoDB, they work all the same."""
    return _KEYS_DISABLED in table.options


def with_disabled_keys(table: Table, is_disabled: bool) -> Table:
    options = {name: value for name, value in table.options.items() if name != _KEYS_DISABLED}
    options |= {_KEYS_DISABLED: "1"} if is_disabled else {}
    return table if options == table.options else replace(table, options=options)


def get_written_check(table: Table, check: Check) -> str:
    """Return the expression of `check`, with its column names in the letter case of the statement that added it."""
    return table.options.get(_CHECK_PREFIX + check.expression, check.expression)


def with_written_check(table: Table, check: Check, written: str) -> Table:
    """Return `table` with the `written` form of `check`. As in MySQL, it lasts until the next ALTER TABLE."""
    if written == check.expression:
        return table
    return replace(table, options={**table.options, _CHECK_PREFIX + check.expression: written})
