"""Records which indexes were declared with USING BTREE, which SHOW CREATE TABLE then prints.

They are entries of `Table.options`, because instances of an earlier release fail on an unknown field of the catalog.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from aurora_mysql.catalog.model import Index, Table

_PREFIX = "INDEX_TYPE "


def has_declared_type(table: Table, index: Index) -> bool:
    return _PREFIX + index.name.lower() in table.options


def with_declared_types(table: Table, names: Collection[str]) -> Table:
    """Return `table` with USING BTREE for exactly the indexes with these lower-case `names`."""
    options = {name: value for name, value in table.options.items() if not name.startswith(_PREFIX)}
    for index in table.indexes:
        if index.name.lower() in names and index.shown_kind == "BTREE":
            options[_PREFIX + index.name.lower()] = "BTREE"
    return table if options == table.options else replace(table, options=options)
