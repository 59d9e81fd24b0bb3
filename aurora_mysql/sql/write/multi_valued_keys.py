"""Enforce UNIQUE multi-valued indexes: no two rows may share an element and the values of the other key parts.

No structure holds the elements. A write locks each of its elements, and then scans the table for a row that has one.
"""

from __future__ import annotations

import json
from collections.abc import Sequence

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import UNIQUE_MULTI_VALUED, Index, Table
from aurora_mysql.catalog.values.converters import render_key
from aurora_mysql.catalog.values.multi_valued import is_multi_valued
from aurora_mysql.engine.keys import Key, make_normalizer
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import lock_unique_values
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.redo.record import Row


class MultiValuedKey:
    """One UNIQUE multi-valued index of a table."""

    def __init__(self, table: Table, index: Index) -> None:
        self._table, self.index = table, index
        self._positions = [table.position[name.lower()] for name in index.columns]
        self._array_part = next(n for n, at in enumerate(self._positions) if is_multi_valued(table.columns[at].type))
        self._normalize = make_normalizer(table, index.columns)

    def entries(self, row: Row) -> list[Key]:
        """Return one index entry for each element of `row`, or none if a key part is NULL."""
        values = list(self.index.truncate_to_prefixes([row[at] for at in self._positions]))
        if None in values:
            return []
        part = self._array_part
        elements = json.loads(values[part])
        return [self._normalize([*values[:part], repr(element), *values[part + 1 :]]) for element in elements]

    async def find_conflict(self, tx: Transaction, row: Row, old: Row | None = None) -> Row | None:
        """Lock the entries that `row` has and `old` lacks. Return another row that has one of them, locked."""
        entries = self.entries(row)
        wanted = set(entries).difference(() if old is None else self.entries(old))
        if not wanted:
            return None
        await lock_unique_values(tx, self._table, self.index, [entry for entry in entries if entry in wanted])
        while (found := await self._search(tx, row, wanted)) is not None:
            # Another transaction may be deleting that row or changing its elements.
            locked = await get_for_update(tx, self._table, tuple(found[at] for at in self._table.key_positions))
            if locked is not None and wanted.intersection(self.entries(locked)):
                return locked
        return None

    async def _search(self, tx: Transaction, row: Row, wanted: set[Key]) -> Row | None:
        table, at = self._table, self._positions[self._array_part]
        stored, sought = (f"json_extract_string({array}, '$[*]')" for array in (quote(table.columns[at].name), "$1"))
        names = ", ".join(quote(column.name) for column in table.columns)
        sql = f"SELECT {names} FROM {table.physical_name} WHERE list_has_any({stored}, {sought})"
        result = await run_query(tx, sql, [row[at]], tables=[table], latest=True)
        return next((other for other in result.rows if wanted.intersection(self.entries(other))), None)

    def duplicate_error(self, row: Row) -> MySQLError:
        values = self.index.truncate_to_prefixes([row[at] for at in self._positions])
        return mysql_error(1062, render_key(values), f"{self._table.name}.{self.index.name}")


def multi_valued_keys(table: Table) -> list[MultiValuedKey]:
    return [MultiValuedKey(table, index) for index in table.indexes if index.kind == UNIQUE_MULTI_VALUED]


async def refuse_shared_elements(keys: Sequence[MultiValuedKey], tx: Transaction, old: Row, new: Row) -> None:
    """Raise 1062 if replacing `old` with `new` would violate one of `keys`."""
    for key in keys:
        if await key.find_conflict(tx, new, old) is not None:
            raise key.duplicate_error(new)
