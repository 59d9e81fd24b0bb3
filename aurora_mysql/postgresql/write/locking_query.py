"""The plan of a query with FOR UPDATE, FOR NO KEY UPDATE, FOR SHARE or FOR KEY SHARE.

As in PostgreSQL, the rows are locked in their order until there are enough for LIMIT or for the caller, and a row
that another transaction has changed meanwhile is evaluated again.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncGenerator, AsyncIterator, Sequence
from contextlib import aclosing
from typing import NamedTuple

from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import PostgresqlCommand
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.statement_view import StatementView
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.postgresql.bind.queries import list_targets
from aurora_mysql.postgresql.demand import Demand
from aurora_mysql.postgresql.errors import PgError, unsupported
from aurora_mysql.postgresql.mirror.builtins import load_builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.late_calls import LateCalls
from aurora_mysql.postgresql.query.privileges import collect_privileges
from aurora_mysql.postgresql.query.runner import Query
from aurora_mysql.postgresql.rows.deferred import deliver, replace_limit
from aurora_mysql.postgresql.rows.expressions import Expressions, Scope
from aurora_mysql.postgresql.rows.results import encode_texts
from aurora_mysql.postgresql.rows.row_query import RowQuery
from aurora_mysql.postgresql.statement import Outcome, RowBatch, Session, Statement, get_demand, get_view
from aurora_mysql.postgresql.tree import NOWAIT, SKIP_LOCKED
from aurora_mysql.postgresql.write.command import build_locking_query
from aurora_mysql.postgresql.write.execution import check_write, run_write
from aurora_mysql.postgresql.write.recheck import Recheck
from aurora_mysql.postgresql.write.size_limit import SizeLimit
from aurora_mysql.postgresql.write.versions import lock_newest
from aurora_mysql.redo.record import Row
from aurora_mysql.util.lsn import Lsn

#: By LockClauseStrength, from 1.
_CLAUSES = ("FOR KEY SHARE", "FOR SHARE", "FOR NO KEY UPDATE", "FOR UPDATE")
_MODES: tuple[LockMode, ...] = ("KS", "S", "U", "X")
#: A query with LIMIT first reads this many further rows, for those that are locked or gone.
_SPARE_ROWS = 64


class _Mark(NamedTuple):
    """A table to lock. Its stored columns begin at `start` in a candidate, which is a match of `Recheck`."""

    range_index: int
    table: Table
    start: int
    mode: LockMode
    wait_policy: int

    def get_row(self, candidate: Row) -> Row:
        return candidate[self.start : self.start + len(self.table.columns)]

    def get_key(self, candidate: Row) -> Row:
        return tuple([candidate[self.start + at] for at in self.table.key_positions])


async def plan_locking_query(session: Session, statement: Statement) -> LockingQuery:
    assert statement.tree is not None
    marks, start = [], 0
    for mark in statement.tree["rowMarks"]:
        relation = statement.schema.relations.get(statement.tree["rtable"][mark["rti"] - 1].get("relid"))
        if relation is None or not isinstance(table := relation.source, Table) or statement.tree["limitOption"] == 1:
            raise unsupported("locking the rows of a view or a subquery, or WITH TIES,", "Use FOR UPDATE OF a table.")
        marks.append(_Mark(mark["rti"], table, start, _MODES[mark["strength"] - 1], mark["waitPolicy"]))
        start += len(table.columns)
    return LockingQuery(
        Scope(
            statement,
            await load_builtins(session.mirror, statement.schema.added),
            session.settings["TimeZone"],
            marks[0].range_index,
        ),
        marks,
    )


class LockingQuery:
    def __init__(self, scope: Scope, marks: Sequence[_Mark]) -> None:
        self._statement, self._tree, self._marks = scope.statement, scope.tree, marks
        self.needs = collect_privileges(scope.statement)
        calls = LateCalls.try_build(scope.statement, scope.builtins)
        self._calls = calls if calls is not None and calls.is_counted else None
        node = self._node = {**(self._calls.query if self._calls else self._tree), "rowMarks": None}
        indexes = [mark.range_index for mark in marks]
        locked = [Scope(scope.statement, scope.builtins, scope.time_zone, index) for index in indexes]
        self._recheck = Recheck(locked, node, list_targets(node))
        self._targets = [*list_targets(node), *self._recheck.inputs]
        self._rows = RowQuery.try_build(
            scope.statement, scope.builtins, scope.time_zone, node, self._targets, indexes, takes_limit=True
        )
        self._stored_count = sum(len(mark.table.columns) for mark in marks)
        self._scope, self.is_short = scope, self._rows is not None
        self._limits = [
            Expressions(scope, [node] if (node := self._tree[name]) else []) for name in ("limitOffset", "limitCount")
        ]

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        check_write(session, f"SELECT {_CLAUSES[_MODES.index(self._marks[0].mode)]}", self.needs)
        offset, count = [await _evaluate_count(session, params, limit) for limit in self._limits]
        demand, schema = get_demand(session, self._statement), self._statement.schema
        wanted = (count := demand.limit(count)) and (offset or 0) + count
        limit = wanted and wanted + _SPARE_ROWS
        if demand.is_stepwise:
            candidates = await run_write(session, schema, lambda _: self._find(session, params, limit))
            rows = self._lock(session, params, self._list_candidates(session, params, limit, candidates), wanted)
            return await deliver(session, demand, self._encode_on_demand(session, rows, offset or 0, formats, demand))
        rows = self._lock(session, params, self._list_candidates(session, params, limit), wanted)
        locked = await run_write(session, schema, lambda _: _take(rows))
        return Outcome("SELECT", await encode_texts(session, self._statement.fields or (), locked[offset:], formats))

    async def _encode_on_demand(
        self, session: Session, rows: AsyncGenerator[Row], offset: int, formats: Sequence[int], demand: Demand
    ) -> AsyncIterator[RowBatch]:
        async def take(_: Transaction) -> list[Row]:
            return (await _take(rows, demand.next_rows and demand.next_rows + offset))[offset:]

        async with aclosing(rows):
            while locked := await run_write(session, self._statement.schema, take):
                offset = 0
                yield await encode_texts(session, self._statement.fields or (), locked, formats)

    def build_command(self, session: Session) -> PostgresqlCommand:
        mode, policy = self._marks[0].mode, self._marks[0].wait_policy
        return build_locking_query(self._scope, mode, skips=policy == SKIP_LOCKED, waits=policy != NOWAIT)

    async def _list_candidates(
        self, session: Session, params: Parameters, limit: int | None, found: list[Row] | None = None
    ) -> AsyncGenerator[Sequence[Row]]:
        """Yield the rows of the read view in lists. If `limit` rows weren't enough, a longer search follows."""
        yield (earlier := await self._find(session, params, limit) if found is None else found)
        while limit and len(earlier) >= limit:
            limit *= 4
            seen = Counter(row[: self._stored_count] for row in earlier)
            earlier, further = await self._find(session, params, limit), list[Row]()
            for row in earlier:
                seen[row[: self._stored_count]] -= 1
                if seen[row[: self._stored_count]] < 0:
                    further.append(row)
            yield further

    async def _lock(
        self, session: Session, params: Parameters, lists: AsyncGenerator[Sequence[Row]], wanted: int | None
    ) -> AsyncGenerator[Row]:
        """Yield the texts of each row that it has locked. It locks the next one only when it is asked for that."""
        view, count, time_slice = get_view(session), 0, TimeSlice(session.ctx)
        async with aclosing(lists):
            async for candidates in lists:
                for candidate in candidates:
                    if time_slice.is_over():
                        await time_slice.yield_now()
                    # PostgreSQL calls the functions before it tries the lock.
                    texts = await self._compute(session, params, candidate)
                    if any(view.find_writer(mark.table, mark.get_row(candidate)) for mark in self._marks):
                        continue
                    if (current := await self._lock_candidate(view.tx, candidate, view.lsn)) is None:
                        continue
                    if current != candidate[: self._stored_count] or self._has_newer_version(view, candidate):
                        if not (matches := await self._recheck.evaluate(session, params, [(candidate, current)])):
                            continue
                        texts = await self._compute(session, params, matches[0])
                    yield texts
                    if (count := count + 1) == wanted:
                        return

    def _has_newer_version(self, view: StatementView, candidate: Row) -> bool:
        marks = (mark for mark in self._marks if mark.mode != "KS")
        return any(view.has_newer_version(mark.table, mark.get_row(candidate)) for mark in marks)

    async def _compute(self, session: Session, params: Parameters, match: Row) -> Row:
        texts = match[self._stored_count :]
        if self._calls is None:
            return texts[: len(self._statement.fields or ())]
        return tuple((await self._calls.evaluator.evaluate(session, params, self._calls.select_inputs([texts])))[0])

    async def _lock_candidate(self, tx: Transaction, candidate: Row, seen_lsn: Lsn) -> Row | None:
        """Return the newest stored columns, or None if a row is gone or skipped."""
        stored: Row = ()
        for mark in self._marks:
            if None in mark.get_key(candidate):
                raise PgError("0A000", "FOR UPDATE cannot be applied to the nullable side of an outer join")
            row = await lock_newest(tx, mark.table, mark.get_row(candidate), seen_lsn, mark.mode, mark.wait_policy)
            if row is None:
                return None
            stored += row
        return stored

    async def _find(self, session: Session, params: Parameters, limit: int | None) -> list[Row]:
        width = len(self._targets)
        if self._rows is not None and (rows := await self._rows.fetch(session, params, limit=limit)) is not None:
            return [row[width:] + row[:width] for row in rows]
        node = replace_limit(self._node, limit)
        inputs = [{"node": "TARGETENTRY", "expr": one, "resjunk": False} for one in self._recheck.inputs]
        node["targetList"] = [*(node["targetList"] or ()), *inputs]
        stored = [(mark.range_index, at) for mark in self._marks for at in range(len(mark.table.columns))]
        found, size = list[Row](), SizeLimit()
        query = Query(self._statement, node, stored)
        async with aclosing(await query.fetch(session, params)) as batches:
            async for batch in batches:
                size.add_rows(len(batch), len(stored))
                size.add_text(sum(len(value) for row in batch for value in row if type(value) in (str, bytes)))
                found += [row[width:] + row[:width] for row in batch]
        return found


async def _take(rows: AsyncIterator[Row], max_rows: int = 0) -> list[Row]:
    taken = []
    async for row in rows:
        taken.append(row)
        if len(taken) == max_rows:
            break
    return taken


async def _evaluate_count(session: Session, params: Parameters, limit: Expressions) -> int | None:
    (texts,) = await limit.evaluate(session, params, [()])
    if texts and texts[0] is not None and texts[0].startswith("-"):
        raise PgError("2201W", "LIMIT and OFFSET must not be negative")
    return None if not texts or texts[0] is None else int(texts[0])
