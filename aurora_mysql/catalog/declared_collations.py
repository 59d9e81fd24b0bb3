"""Records which columns were declared with a character set or a collation, which SHOW CREATE TABLE then prints.

A column usually was if its collation differs from the table's. The exceptions are entries of `Table.options`, because
instances of an earlier release fail on an unknown field of the catalog.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from aurora_mysql.catalog.model import Column, Table

_PREFIX = "DECLARED_COLLATION "


def has_declared_collation(table: Table, column: Column) -> bool:
    stored = table.options.get(_PREFIX + column.name.lower())
    return column.type.collation != table.collation if stored is None else stored == "1"


def with_declared_collations(table: Table, names: Collection[str]) -> Table:
    """Return `table` with a declared collation for exactly the columns with these lower-case `names`."""
    options = {name: value for name, value in table.options.items() if not name.startswith(_PREFIX)}
    for column in table.user_columns:
        is_declared = column.name.lower() in names
        if column.type.collation is not None and is_declared != (column.type.collation != table.collation):
            options[_PREFIX + column.name.lower()] = str(int(is_declared))
    return table if options == table.options else replace(table, options=options)
