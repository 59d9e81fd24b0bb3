"""Describes the row store's indexes to the core."""

from __future__ import annotations

from collections.abc import Iterable

from aurora_mysql.catalog.duckdb_schema import has_old_keys, needs_collation_key
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.keys import HASHED_TYPES, TableKeys, is_scannable
from aurora_mysql.engine.rowstore.layout import Positions, StoreLayout
from aurora_mysql.sql.context.fallback_reasons import PythonReason
from aurora_mysql.sql.native.builder import PlanBuilder
from aurora_mysql.sql.native.operands import Data, require


def find_positions(table: Table, names: Iterable[str]) -> Positions:
    return tuple(table.position[name.lower()] for name in names)


class TableIndexes:
    """Describes the indexes of one table. Its methods raise NotNativeError."""

    def __init__(self, builder: PlanBuilder, table: Table) -> None:
        require(is_scannable(table) and not has_old_keys(table), PythonReason.TABLE)
        self.builder, self.table, self.keys = builder, table, TableKeys(table)
        self.layout = StoreLayout(self.keys)

    def describe(self, number: int, positions: Positions) -> Data:
        """Describe the leading columns of a stored index."""
        return {
            "table": self.table.id,
            "number": number,
            "parts": [self._describe_part(position) for position in positions],
            "is_whole_key": number == 0 and positions == self.table.key_positions,
        }

    def describe_lockable(self, positions: Positions) -> Data:
        """Describe the index that finds values of these columns, which must be able to name a lock."""
        require(
            all(self.table.columns[at].type.name in (*HASHED_TYPES, "enum") for at in positions), PythonReason.INDEX
        )
        require(positions in self.layout.by_values, PythonReason.INDEX)
        return self.describe(self.layout.by_values[positions].number, positions)

    def _describe_part(self, position: int) -> Data:
        column, collation = self.table.columns[position], None
        if needs_collation_key(column):
            collation = self.builder.add_collation(column.type.collation or "binary")
        return {"position": position, "kind": self.layout.kinds[position], "collation": collation}
