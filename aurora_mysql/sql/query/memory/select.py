"""SELECTs that memory answers: rows by key, key range or index, of one table or a join; ORDER BY, LIMIT, DISTINCT,
simple aggregates; locking reads as well."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from time import thread_time
from typing import Any

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.fast_reads import PLAIN_LEVELS
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.fast_path import keep_ranges_now, lock_rows_now, memory_now
from aurora_mysql.engine.transaction.locking import lock_keys, lock_ranges
from aurora_mysql.engine.transaction.read_view import may_have_mixed_states
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.context.plan import EncoderFactory, FastRead, ReadPlan
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.evaluator.compiler import Constants, FallbackToDuckDB, RowFunction
from aurora_mysql.sql.query.locking import MAX_ROUNDS, LockClause
from aurora_mysql.sql.query.memory.base import MemoryFirst
from aurora_mysql.sql.query.memory.derived import Derive, Fold, each, picker, take_rows
from aurora_mysql.sql.query.memory.groups import Groups
from aurora_mysql.sql.query.memory.key_access import Access, FindAtOnce, Patience
from aurora_mysql.sql.query.memory.key_sets import Bound
from aurora_mysql.sql.query.memory.questions import MAX_WORK_S, Lacking, as_they_are
from aurora_mysql.sql.query.memory.walk_access import WalkAccess
from aurora_mysql.sql.result import Result, ResultColumn, ResultSet, Value
from aurora_mysql.sql.translate.lock_ranges import SearchedRanges

#: Rows of one execution whose subqueries are waited for, beyond which DuckDB answers.
_MAX_ASKED = 64
#: Expressions of which one turn of the event loop may compute the values, over all rows.
_MAX_STEPS = 50_000
#: The general way computes it, or tells what is wrong.
_UNSURE = (FallbackToDuckDB, MySQLError)


@dataclass(frozen=True, slots=True)
class Locking:
    """What a locking read locks: the rows of `table` that it finds, and the ranges that it `searched`."""

    table: Table
    wish: LockClause
    searched: SearchedRanges | None
    #: The other tables of a join, each with the position of its first column.
    joined: Sequence[tuple[Table, int]] = ()


#: With a longer literal, functions may take long for each row.
_LONGEST_TEXT = 4096


@dataclass
class MemorySelect(MemoryFirst):
    """See :class:`Plan`. `general` is the same statement through DuckDB, for what memory can't
    answer; its columns are ours. Given are the values at `positions` of each row, or what is `computed` of it, with the
    `constants` of the execution. `order` and `distinct` give what rows sort by and are told apart by (`backwards`: they
    are found in the opposite order); `limit` and `offset` are of what comes out, or `page` has both where all of it is
    counted (SQL_CALC_FOUND_ROWS). `folds` are aggregates of all rows;
    where there is more to it, rows become those of `groups`, of which `having` is true. `sorting` has what rows sort by
    where that is computed. `steps`: the expressions that are computed for each row."""

    access: Access
    general: ReadPlan
    columns: list[ResultColumn] | None
    constants: Constants
    positions: Sequence[int] = ()
    computed: Sequence[RowFunction] = ()
    folds: list[Fold] = field(default_factory=list)
    groups: Groups | None = None
    having: RowFunction | None = None
    sorting: list[tuple[RowFunction, bool]] = field(default_factory=list)
    distinct: Derive | None = None
    order: list[tuple[Derive, bool]] = field(default_factory=list)
    backwards: bool = False
    limit: Bound | None = None
    offset: Bound | None = None
    page: tuple[Bound, Bound | None] | None = None
    locking: Locking | None = None
    steps: int = 0
    writes: bool = False
    is_ddl: bool = False
    needs_transaction: bool = True
    cacheable: bool = True

    async def run_columns(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Result | ColumnRows:
        """As :meth:`run`, for a statement that takes columns: what DuckDB answers may come so."""
        found = await self._from_memory(ctx, tx, params)
        if found is not None:
            return found
        columns: Any = getattr(self.general, "run_columns", self.general.run)
        result: Result | ColumnRows = await columns(ctx, tx, params)
        return result

    async def _from_memory(
        self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]
    ) -> ResultSet | None:
        assert tx is not None and self.columns is not None
        given, start_lsn = params, tx.engine.visible_lsn
        if self.steps > 1 and any([value.__class__ is str and len(value) > _LONGEST_TEXT for value in params]):
            return None
        try:
            params = await self.constants.values(params, ctx, tx)
        except _UNSURE:
            return None
        turn, began_s = None, 0.0
        for _ in range(_MAX_ASKED):
            try:
                values = await self._answered(ctx, tx, params)
                if may_have_mixed_states(tx, start_lsn) and self.constants.has_subqueries:
                    # A commit arrived while rows were loaded, so the subqueries may have seen an earlier state.
                    return None
            except Lacking as lacking:
                if turn is None:
                    turn, began_s = TimeSlice(ctx), thread_time()
                if thread_time() - began_s > MAX_WORK_S or not await lacking.was_got(ctx, tx):
                    return None
                if turn.is_over():
                    await turn.yield_now()
                # That has brought what the other rows ask for, too.
                at_once = self._at_once(ctx, tx, given)
                if at_once is None:
                    continue
                values = at_once
            if values is None:
                return None
            ctx.found_rows = len(values)
            if self.page is not None:
                limit, offset = self.page
                first = 0 if offset is None else offset(params)
                values = values[first : first + limit(params)]
            return ResultSet(self.columns, values)
        return None

    def _at_once(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> list[Any] | None:
        """The answer without a wait, of a plain read."""
        # A read without a wait knows only the session's open transaction, not the view or the writes of another one.
        is_stateless = tx.autocommit and not tx.keeps_view and not tx.has_writes
        of_session = tx is ctx.transaction or (ctx.transaction is None and is_stateless)
        if self.locking is not None or tx.isolation not in PLAIN_LEVELS or not of_session:
            return None
        read = self.reader(tx.engine, as_they_are)
        found = None if read is None else read(ctx, params)
        return None if found is None else list(found)

    async def _answered(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> list[Any] | None:
        """None when DuckDB must answer. Raises Lacking."""
        locking = self.locking
        if locking is None:
            rows = await self.access.rows(ctx, tx, params, enough=self._enough(params))
        elif locking.wish.implied and not (tx.locks_sources and locking.searched is not None):
            rows = await self.access.rows(ctx, tx, params, latest=True, enough=self._enough(params))
        else:
            rows = await self._locked(locking, ctx, tx, params)
        if rows is None:
            return None
        try:
            if self.computed and self.steps * len(rows) > _MAX_STEPS:
                return await self._computed_in_turns(rows, ctx, params)
            return self._values(rows, ctx, params)
        except _UNSURE:
            if ctx.kill_query:
                raise mysql_error(1317) from None
            return None

    async def _computed_in_turns(self, rows: list[Row], ctx: SessionContext, params: Sequence[Value]) -> list[Any]:
        """As :meth:`_values`, of large expressions: others have the event loop between rows."""
        if self.groups is not None or self.sorting:
            raise FallbackToDuckDB
        arranged = self.locking is not None and self.limit is not None
        given = rows if arranged else self._arranged(rows, list, params)
        turn, values = TimeSlice(ctx), list[Any]()
        for row in given:
            if turn.is_over():
                await turn.yield_now()
            values += self._computed([row], ctx, params)
        return values

    def _values(self, rows: list[Row], ctx: SessionContext, params: Sequence[Value]) -> list[Any]:
        """The answer that is made of the rows found."""
        if self.folds:
            return [self._folded(rows)]
        given: Sequence[Row] = rows
        if self.locking is not None and self.limit is not None:
            pass  # they are arranged already
        elif self.computed:
            given = self._given(rows, ctx, params)
        else:
            return list(self._arranged(rows, picker(self.positions), params))
        return self._computed(given, ctx, params) if self.computed else list(picker(self.positions)(given))

    def _given(self, found: Sequence[Row], ctx: SessionContext, params: Sequence[Value]) -> Sequence[Row]:
        """The rows that the answer is computed of."""
        if self.groups is None and not self.sorting:
            return self._arranged(found, list, params)
        rows = list(found) if self.groups is None else self.groups.rows(found, params, ctx)
        having = self.having
        if having is not None:
            rows = [row for row in rows if having(row, params, ctx)]
        for key, descending in reversed(self.sorting):
            rows.sort(key=lambda row: key(row, params, ctx), reverse=descending)
        return self._cut(rows, params)

    def _computed(self, rows: Sequence[Row], ctx: SessionContext, params: Sequence[Value]) -> list[Row]:
        computed = self.computed
        return [tuple([compute(row, params, ctx) for compute in computed]) for row in rows]

    def _cut(self, items: Sequence[Any], params: Sequence[Value]) -> Sequence[Any]:
        """LIMIT and OFFSET."""
        if self.limit is None:
            return items
        offset = 0 if self.offset is None else self.offset(params)
        return items[offset : offset + self.limit(params)]

    async def _locked(
        self, locking: Locking, ctx: SessionContext, tx: Transaction, params: Sequence[Value]
    ) -> list[Row] | None:
        """The rows that the statement gives, locked and as they are now. What was waited for is looked at again."""
        table, wish = locking.table, locking.wish
        if locking.searched is not None:
            ranges = locking.searched.bind(params, ctx)
            await lock_ranges(tx, table, ranges, mode=wish.mode, nowait=wish.nowait)
        targets = [(target, start, set[Row]()) for target, start in ((table, 0), *locking.joined)]
        for _ in range(MAX_ROUNDS):
            rows = await self.access.rows(ctx, tx, params, latest=True, enough=self._enough(params))
            if rows is None:
                return None
            if self.limit is not None:
                if locking.joined and len(rows) > self.limit(params):
                    return None  # the join order would decide which rows are locked
                rows = list(self._arranged(rows, list, params))
            were_locked = True
            for target, start, locked in targets:
                keys = dict.fromkeys([tuple([row[start + at] for at in target.key_positions]) for row in rows])
                # The key is NULL where an outer join found no match.
                if fresh := [key for key in keys if key not in locked and None not in key]:
                    await lock_keys(tx, target, fresh, mode=wish.mode, nowait=wish.nowait)
                    locked.update(fresh)
                    were_locked = False
            if were_locked:
                return rows
        raise mysql_error(1205)

    def _locked_at_once(self, locking: Locking) -> FindAtOnce | None:
        """As :meth:`_locked`, where nothing must be waited for, in an open transaction."""
        table, searched = locking.table, locking.searched
        if locking.wish.mode != "X" or locking.joined:
            return None

        def find(ctx: SessionContext, params: Sequence[Value], enough: int | None) -> Sequence[Row] | None:
            transaction = ctx.transaction
            if transaction is None:
                return None
            if self.limit is None:
                return locked_now(table, self.access, searched, ctx, transaction, params)
            memory = memory_now(transaction, table)
            if memory is None:
                return None
            if searched is not None and not keep_ranges_now(transaction, table, searched.bind(params, ctx)):
                return None
            found = self.access.now(memory, ctx, params, enough)
            if found is None:
                return None
            wanted = self._arranged(found, list, params)
            if not lock_rows_now(transaction, table, wanted):
                return None
            # As they were found: they are arranged when they are encoded.
            kept = set(map(id, wanted))
            return [row for row in found if id(row) in kept]

        return find

    def reader(self, engine: EngineState, encoder: EncoderFactory) -> FastRead | None:
        """See :class:`aurora_mysql.sql.context.plan.MemoryPlan`."""
        if self.page is not None:
            return None
        find = self.access.at_once(engine) if self.locking is None else self._locked_at_once(self.locking)
        if find is None:
            return None
        bind, enough = self.constants.at_once(engine), self._enough
        if self.folds:
            encode = encoder(range(len(self.folds)))

            def answer(found: Sequence[Row], ctx: SessionContext, params: Sequence[Value]) -> Sequence[Any]:
                return (encode(self._folded(found)),)

        elif self.computed:
            encode = encoder(range(len(self.computed)))

            def answer(found: Sequence[Row], ctx: SessionContext, params: Sequence[Value]) -> Sequence[Any]:
                if self.steps * len(found) > _MAX_STEPS:
                    raise FallbackToDuckDB
                return list(map(encode, self._computed(self._given(found, ctx, params), ctx, params)))

        else:
            encode_rows = each(encoder(self.positions))

            def answer(found: Sequence[Row], ctx: SessionContext, params: Sequence[Value]) -> Sequence[Any]:
                return self._arranged(found, encode_rows, params)

        # Another way through memory.
        other = self.general.reader(engine, encoder) if isinstance(self.general, MemorySelect) else None
        patience = Patience()

        def read(ctx: SessionContext, params: Sequence[Value]) -> Sequence[Any] | None:
            if not patience.rest or patience.tries():
                try:
                    values = bind(params, ctx)
                    found = find(ctx, values, enough(values))
                    if found is not None:
                        rows = answer(found, ctx, values)
                        patience.failures = 0
                        return rows
                except _UNSURE:  # which may come after much work
                    patience.note(answered=False)
            return None if other is None else other(ctx, params)

        return read

    @property
    def gives_rows_as_found(self) -> bool:
        """Neither sorted nor grouped, and each of them."""
        arranged = self.order or self.backwards or self.sorting or self.folds
        return not arranged and self.distinct is None and self.groups is None

    def _enough(self, params: Sequence[Value]) -> int | None:
        """How many of the first rows decide the answer; None for all."""
        rough = isinstance(self.access, WalkAccess) and self.access.is_rough
        ordered = (self.order and not rough) or self.backwards or self.sorting
        if self.limit is None or ordered or self.distinct is not None or self.folds or self.groups is not None:
            return None
        return self.limit(params) + (0 if self.offset is None else self.offset(params))

    def _folded(self, rows: Sequence[Row]) -> tuple[Value, ...]:
        return tuple([fold.reduce(fold.values(rows)) for fold in self.folds])

    def _arranged(self, rows: Sequence[Row], make: Derive, params: Sequence[Value]) -> Sequence[Any]:
        """Apply DISTINCT, ORDER BY and LIMIT to `rows`, and then `make`."""
        if self.backwards:
            rows = rows[::-1]
        if (self.order or self.distinct is not None) and len(rows) > 1:
            numbers: Sequence[int] = range(len(rows))
            if self.distinct is not None:
                # In reverse, so that the first of equal rows is the one that stays in the dictionary.
                numbers = sorted(dict(zip(self.distinct(rows)[::-1], numbers[::-1], strict=True)).values())
            for keys_of, descending in reversed(self.order):
                numbers = sorted(numbers, key=keys_of(rows).__getitem__, reverse=descending)
            rows = take_rows(rows, numbers)
        return make(self._cut(rows, params))


def locked_now(
    table: Table,
    access: Access,
    searched: SearchedRanges | None,
    ctx: SessionContext,
    tx: Transaction,
    params: Sequence[Value],
    mode: LockMode = "X",
) -> list[Row] | None:
    """The rows that `access` finds, locked for writing, with what was `searched` kept free of new ones; None when
    something must be waited for or is not in memory. Locks may have been taken then, which the long way wants as well.
    """
    memory = memory_now(tx, table)
    if memory is None or (searched is not None and not keep_ranges_now(tx, table, searched.bind(params, ctx))):
        return None
    try:
        rows = access.now(memory, ctx, params)
    except _UNSURE:
        return None
    return rows if rows is not None and lock_rows_now(tx, table, rows, mode) else None
