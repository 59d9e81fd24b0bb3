"""Compute the new values of one row in PostgreSQL's order, in which an expression can see an earlier default."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby

from aurora_mysql.postgresql.rows.expressions import Readers, Scope, Texts
from aurora_mysql.postgresql.rows.storage import ColumnCodec
from aurora_mysql.postgresql.tree import Node
from aurora_mysql.postgresql.write.defaults import generate_defaults
from aurora_mysql.postgresql.write.next_values import NextValues
from aurora_mysql.postgresql.write.row_expressions import Execution, RowExpressions
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.result import Value


class RowValues:
    """Each of `items` is an expression, or a column whose default is to be computed."""

    def __init__(self, scope: Scope, items: Sequence[Node | ColumnCodec], readers: Readers | None = None) -> None:
        self._table = scope.table
        self._steps: list[RowExpressions | NextValues | ColumnCodec] = []
        for is_default, group in groupby(items, lambda item: isinstance(item, ColumnCodec)):
            members = list(group)
            if is_default:
                self._steps += [one for one in members if isinstance(one, ColumnCodec)]
            else:
                nodes = [one for one in members if isinstance(one, dict)]
                self._steps.append(NextValues.try_build(scope, nodes, readers) or RowExpressions(scope, nodes, readers))

    @property
    def needs_mirror(self) -> bool:
        """True if the expressions take a request to the mirror for each row."""
        return any(
            isinstance(step, RowExpressions) or (isinstance(step, NextValues) and step.needs_mirror)
            for step in self._steps
        )

    async def evaluate(self, execution: Execution, row: Row) -> tuple[Texts, dict[ColumnCodec, Value]]:
        """Return the texts of the expressions, and the defaults."""
        texts: Texts = []
        defaults = {}
        for step in self._steps:
            if isinstance(step, ColumnCodec):
                (defaults[step],) = await generate_defaults(execution.session, self._table, step, 1)
            else:
                texts += await step.evaluate(execution, row)
        return texts, defaults
