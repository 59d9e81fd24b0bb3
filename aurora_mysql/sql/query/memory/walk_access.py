"""Access by an ordered scan of the key or an index: for ORDER BY with LIMIT, for ranges, and for small tables."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.keys import make_normalizer
from aurora_mysql.engine.rowstore.layout import Positions
from aurora_mysql.engine.rowstore.lookup import (
    TableView,
)
from aurora_mysql.engine.rowstore.ordered_scan import OrderedScan
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.compiler import RowFunction
from aurora_mysql.sql.query.memory.conjuncts import Source
from aurora_mysql.sql.query.memory.derived import make_key_sorter
from aurora_mysql.sql.query.memory.key_access import TableAccess
from aurora_mysql.sql.query.memory.key_sets import Bound
from aurora_mysql.sql.result import Value

#: Returns the lowest and the highest ordinal of one execution. The lowest is None if NULL is included.
Span = Callable[[Sequence[Value], SessionContext], tuple[Any, Any]]
#: The position of each sort column, and whether it is descending.
Order = Sequence[tuple[int, bool]]


class WalkAccess(TableAccess):
    """Finds the rows that satisfy `rest`, in `order`. `max_rows` of them decide the result, unless LIMIT does.

    If `is_rough`, the rows are sorted only by the first column's ordinal, and the caller must sort them again.
    """

    is_rough = False

    def __init__(self, table: Table, order: Order, rest: RowFunction | None, max_rows: int | None) -> None:
        super().__init__(table)
        self.order, self._rest, self._max_rows = order, rest, max_rows

    @property
    def has_filter(self) -> bool:
        return self._rest is not None

    def now(
        self, memory: TableView, ctx: SessionContext, params: Sequence[Value], enough: int | None = None
    ) -> list[Row] | None:
        """Decline, because only the general path takes the locks that a scan needs."""
        return None

    def _make_scan(
        self, view: TableView, ctx: SessionContext, params: Sequence[Value], enough: int | None
    ) -> OrderedScan:
        rest = self._rest
        test = None if rest is None else lambda row: rest(row, params, ctx)
        return OrderedScan(view, test, self._max_rows or enough, bool(self.order) and self.order[0][1])


class KeyWalk(WalkAccess):
    """Scans a `span` of an integer primary key, or the whole table. `skip` gives the number of rows to skip."""

    skip: Bound | None = None

    def __init__(
        self, table: Table, span: Span | None, order: Order, rest: RowFunction | None, max_rows: int | None = None
    ) -> None:
        super().__init__(table, order, rest, max_rows)
        self._span, self.is_full_scan = span, span is None and max_rows is None
        self._sort = make_key_sorter(table)

    def find(
        self, view: TableView, ctx: SessionContext, params: Sequence[Value], enough: int | None = None
    ) -> Sequence[Row] | None:
        scan, offset = self._make_scan(view, ctx, params, enough), 0 if self.skip is None else self.skip(params)
        if self._sort is not None:
            scan.enough = None
            rows = scan.by_key()
            return None if rows is None else self._sort(rows)[offset:]
        if self._span is None:
            return scan.by_key(offset=offset)
        low, high = self._span(params, ctx)
        return scan.by_key(() if low is None else (low,), (high,), offset)


class IndexWalk(WalkAccess):
    """Scans a `span` of the last of an index's `columns`, with `values` in the others."""

    def __init__(
        self,
        table: Table,
        columns: Positions,
        values: Sequence[Source],
        span: Span,
        order: Order,
        rest: RowFunction | None,
        max_rows: int | None,
        *,
        is_rough: bool,
    ) -> None:
        super().__init__(table, order, rest, max_rows)
        self._columns, self._values, self._span, self.is_rough = columns, values, span, is_rough
        self._normalize = make_normalizer(table, [table.columns[at].name for at in columns[:-1]])

    def find(
        self, view: TableView, ctx: SessionContext, params: Sequence[Value], enough: int | None = None
    ) -> Sequence[Row] | None:
        values = self._normalize([source(params) for source in self._values])
        if None in values:
            return ()
        scan = self._make_scan(view, ctx, params, enough)
        return scan.by_index(self._columns, values, *self._span(params, ctx), with_ties=self.is_rough)
