"""Resolve column references to positions in a row that concatenates the columns of a statement's tables."""

from __future__ import annotations

from collections.abc import Sequence

from sqlglot import exp

from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.sql.context.plan import PlanContext

#: A column and its position in the row.
LocatedColumn = tuple[Column, int]


class ColumnResolver:
    """Resolves columns among `tables`, which are given with their lower-case aliases."""

    def __init__(self, tables: Sequence[tuple[str, Table]], plan_ctx: PlanContext) -> None:
        self.tables = tables
        #: The position of each table's first column.
        self.starts: list[int] = []
        width = 0
        for _, table in tables:
            self.starts.append(width)
            width += len(table.columns)
        self._utc = plan_ctx.settings.zone_name == "UTC"

    def resolve(self, node: exp.Expression) -> tuple[int, Column] | None:
        """Return the table's index and the column that `node` refers to.

        Return None if there is no unique match, or if the stored value is not what clients see: a TIMESTAMP in a
        session that is not in UTC.
        """
        if not isinstance(node, exp.Column) or node.args.get("db") or isinstance(node.this, exp.Star):
            return None
        qualifier = node.table.lower()
        matches: list[tuple[int, Column]] = []
        for number, (alias, table) in enumerate(self.tables):
            column = table.column(node.name) if qualifier in ("", alias) else None
            if column is not None:
                matches.append((number, column))
        return matches[0] if len(matches) == 1 and self._is_stored_as_seen(matches[0][1]) else None

    def count_matches(self, node: exp.Column) -> int:
        """Return the number of columns that have the name of `node`."""
        qualifier = node.table.lower()
        return sum(qualifier in ("", alias) and table.column(node.name) is not None for alias, table in self.tables)

    def locate(self, node: exp.Expression) -> LocatedColumn | None:
        """Resolve `node`, and return the column with its position in the row."""
        matches = self.resolve(node)
        return None if matches is None else (matches[1], self.position(*matches))

    def position(self, number: int, column: Column) -> int:
        """Return the position in the row of a column of the table with the index `number`."""
        return self.starts[number] + self.tables[number][1].position[column.name.lower()]

    def _is_stored_as_seen(self, column: Column) -> bool:
        return self._utc or column.type.name != "timestamp"
