"""Joins of few rows, made in memory: table after table, each found by values that are known by then."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.fast_reads import try_open_table
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rowstore.lookup import (
    MAX_ROWS,
    IndexColumns,
    KeyLookup,
    TableView,
)
from aurora_mysql.engine.rowstore.ordered_scan import MAX_FILTERED_ROWS, OrderedScan
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.transaction.row_reads import open_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.compiler import RowFunction
from aurora_mysql.sql.query.memory.conjuncts import SeveralOf, Source
from aurora_mysql.sql.query.memory.key_access import Access, FindAtOnce, span_of
from aurora_mysql.sql.query.memory.key_sets import Bound
from aurora_mysql.sql.result import Value

#: Pairs of rows that a join looks at, beyond which DuckDB does it faster.
_MAX_LOOKS = 4096


@dataclass(frozen=True, slots=True)
class OneOf:
    """A column has one of the values that `several` gives."""

    several: SeveralOf


#: A column's value: of a literal, or from the rows found so far (by position); or a list of them, of one column.
Given = Source | int | OneOf


@dataclass(slots=True)
class Step:
    """One table. `given` are the values of the first columns of its key (all of them, if `whole`), with bounds for the
    next one, or those of `index`; of a small table (`all_rows`) nothing is. `rows` gives those of a derived table.

    `normal` makes of key values what is compared. `start`: where its columns stand in the joined rows. `rest`: what
    else must be true of its row, `equal` and `tests`: of the joined row so far (pairs of positions that must be equal;
    functions). An `optional` table (of a LEFT JOIN) leaves a row without a match as it is; so do several that are found
    together, of which the first one `begins` and the last one `ends`. `after`: what the rows that
    come out must fulfil.
    """

    table: Table
    start: int
    given: list[Given]
    whole: bool = False
    all_rows: bool = False
    rows: RowFunction | None = None
    low: Bound | None = None
    high: Bound | None = None
    index: IndexColumns | None = None
    normal: Callable[[Sequence[Value]], Key] = tuple
    optional: bool = False
    begins: bool = False
    ends: bool = False
    rest: list[RowFunction] = field(default_factory=list)
    equal: list[tuple[int, int]] = field(default_factory=list)
    tests: list[RowFunction] = field(default_factory=list)
    after: list[RowFunction] = field(default_factory=list)


class JoinAccess(Access):
    """Rows are those of the tables, one behind the other, as the statement names the tables; `steps` may be in another
    order."""

    def __init__(self, steps: Sequence[Step], width: int) -> None:
        super().__init__()
        self._steps, self._width = steps, width

    async def _rows(
        self, ctx: SessionContext, tx: Transaction, params: Sequence[Value], latest: bool, enough: int | None
    ) -> list[Row] | None:
        views: list[TableView | None] = []
        for step in self._steps:
            view = None
            if step.rows is None:
                view = await open_table(tx, step.table, latest=latest, only_if_small=step.all_rows)
                if view is None:
                    return None
            views.append(view)
        return self._joined(ctx, views, params)

    def at_once(self, engine: EngineState) -> FindAtOnce:
        steps = self._steps

        def find(ctx: SessionContext, params: Sequence[Value], _: int | None) -> list[Row] | None:
            memories: list[TableView | None] = []
            for step in steps:
                if step.rows is not None:
                    memories.append(None)
                    continue
                memory = try_open_table(engine, ctx, step.table)
                if memory is None:
                    return None
                memories.append(memory)
            return self._joined(ctx, memories, params)

        return find

    def _joined(
        self, ctx: SessionContext, memories: Sequence[TableView | None], params: Sequence[Value]
    ) -> list[Row] | None:
        """None when memory can't tell, or there are very many."""
        joined: list[list[Any]] = [[None] * self._width]
        looks = 0
        outer: list[list[Any]] = []
        for step, memory in zip(self._steps, memories, strict=True):
            if step.begins:
                outer = [[*row, number] for number, row in enumerate(joined)]
                joined = outer
            find = _finder(step, memory, ctx, params)
            start, stop = step.start, step.start + len(step.table.columns)
            tests, after = step.tests, step.after
            longer: list[list[Any]] = []
            for before in joined:
                rows = find(before)
                looks += 0 if rows is None else len(rows)
                if rows is None or looks > _MAX_LOOKS:
                    return None
                matched = False
                for row in rows:
                    made = before.copy()
                    made[start:stop] = row
                    if not all(made[a] == made[b] and made[a] is not None for a, b in step.equal):
                        continue
                    if tests and not all(test(made, params, ctx) for test in tests):  # type: ignore[arg-type]
                        continue
                    matched = True
                    longer.append(made)
                if step.optional and not matched:
                    longer.append(before)
                if len(longer) > MAX_ROWS:
                    return None
            if step.ends:
                matching = {row[-1] for row in longer}
                longer += [row for row in outer if row[-1] not in matching]
                longer.sort(key=itemgetter(-1))
                longer = [row[:-1] for row in longer]
            if after:
                longer = [made for made in longer if all(test(made, params, ctx) for test in after)]  # type: ignore[arg-type]
            joined = longer
        return [tuple(row) for row in joined]


def _finder(
    step: Step, memory: TableView | None, ctx: SessionContext, params: Sequence[Value]
) -> Callable[[Sequence[Value]], Sequence[Row] | None]:
    """What finds the rows of a step that go with a joined row; each search is made once."""
    known: dict[tuple[Value, ...], Sequence[Row] | None] = {}
    places = [given if isinstance(given, int) else None for given in step.given]
    fixed = [None if isinstance(given, int | OneOf) else given(params) for given in step.given]
    rest = step.rest
    listed = next((number for number, given in enumerate(step.given) if isinstance(given, OneOf)), None)

    def find_each(before: Sequence[Value]) -> Sequence[Row] | None:
        """Of each value of the list: those that are equal in their column's eyes find the same rows."""
        assert listed is not None
        one_of = step.given[listed]
        assert isinstance(one_of, OneOf)
        assert memory is not None
        rows: dict[Row, Row] = {}
        key_of = memory.stored.keys.row_key
        for fixed[listed] in one_of.several(params):
            found = find(before)
            if found is None or len(rows) > MAX_ROWS:
                return None
            rows.update((key_of(row), row) for row in found)
        return list(rows.values())

    def find(before: Sequence[Value]) -> Sequence[Row] | None:
        values = tuple([f if p is None else before[p] for p, f in zip(places, fixed, strict=True)])
        if values in known:
            return known[values]
        if None in values:
            return ()
        rows: Sequence[Row] | None
        if step.rows is not None:
            given: Any = step.rows((), params, ctx)
            rows = given
        else:
            found = _rows(step, memory, values, params)
            rows = None if found is None else list(found)
        if rest and rows:
            rows = [row for row in rows if all(test(row, params, ctx) for test in rest)]
        known[values] = rows
        return rows

    return find if listed is None else find_each


def _rows(step: Step, memory: TableView | None, values: Row, params: Sequence[Value]) -> Sequence[Row] | None:
    assert memory is not None
    if step.all_rows:
        rows = OrderedScan(memory).by_key()
        return None if step.rest and rows is not None and len(rows) > MAX_FILTERED_ROWS else rows
    if step.whole:
        return memory.get(step.normal(values))
    if step.index is not None:
        return memory.rows(step.index.having(step.index.normal(values)))
    return memory.rows(KeyLookup((span_of(step.normal(values), step.low, step.high, params),)))
