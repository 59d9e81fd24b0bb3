"""The plan of a SELECT, which tries the row executor before DuckDB."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing
from functools import partial

from aurora_mysql.core._native import PostgresqlCommand
from aurora_mysql.engine.transaction.write_input import RowCollector, WriteInput, read_batches
from aurora_mysql.postgresql.bind.queries import list_targets
from aurora_mysql.postgresql.demand import Demand
from aurora_mysql.postgresql.errors import PgError
from aurora_mysql.postgresql.mirror.builtins import Builtins, load_builtins
from aurora_mysql.postgresql.mirror.connection import Parameters
from aurora_mysql.postgresql.query.evaluator import Evaluator
from aurora_mysql.postgresql.query.late_calls import LateCalls, calls_code_per_row, calls_volatile_code
from aurora_mysql.postgresql.query.privileges import check_privileges, collect_privileges
from aurora_mysql.postgresql.query.runner import Query
from aurora_mysql.postgresql.rows.deferred import MAX_COUNT, deliver, refuse_pause, replace_limit
from aurora_mysql.postgresql.rows.results import open_batches, read_all
from aurora_mysql.postgresql.rows.row_query import MAX_BOUND_CHARS, RowQuery
from aurora_mysql.postgresql.statement import Outcome, RowBatch, Session, Statement, get_demand
from aurora_mysql.postgresql.translate.call_counts import find_only_source, reads_all_input


class _LateQuery:
    """A query whose select list the mirror computes for the rows that are read, and for those that OFFSET skips."""

    def __init__(self, statement: Statement, builtins: Builtins, time_zone: str, calls: LateCalls) -> None:
        self._statement, self._calls, node = statement, calls, calls.query
        counts = [node["limitOffset"], node["limitCount"] or replace_limit(node, None)["limitCount"]]
        self._counts = Evaluator(statement, counts) if node["limitOffset"] and calls.is_counted else None
        self._general = Query(statement, node)
        self.rows, self.is_counted = None, calls.is_counted
        if calls.is_counted:
            targets, takes_limit = list_targets(node), self._counts is not None
            self.rows = RowQuery.try_build(statement, builtins, time_zone, node, targets, takes_limit=takes_limit)

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        demand = get_demand(session, self._statement)
        offset, limit = await self._evaluate_counts(session, params)
        rows = await self._find(session, params, limit)
        batches = self._encode(session, params, formats, rows, offset, demand)
        return await deliver(session, demand if self._calls.is_counted else Demand(), batches)

    async def _evaluate_counts(self, session: Session, params: Parameters) -> tuple[int, int | None]:
        """Return the number of rows to skip, and that of all rows to find, unless the query applies both itself."""
        if self._counts is None:
            return 0, None
        (texts,) = await self._counts.evaluate(session, params, [()])
        offset, count = (None if text is None else int(text) for text in texts)
        for clause, value, sqlstate in (("OFFSET", offset, "2201X"), ("LIMIT", count, "2201W")):
            if (value or 0) < 0:
                raise PgError(sqlstate, f"{clause} must not be negative")
        return offset or 0, count and min(count + (offset or 0), MAX_COUNT)

    async def _find(self, session: Session, params: Parameters, limit: int | None) -> WriteInput:
        if self.rows is not None and (rows := await self.rows.fetch(session, params, limit=limit)) is not None:
            return rows
        query = Query(self._statement, replace_limit(self._calls.query, limit)) if self._counts else self._general
        collector = RowCollector(session.executor.engine)
        async with aclosing(await query.fetch(session, params)) as batches:
            async for batch in batches:
                await collector.add([(*row, None) for row in batch])  # A row without values can't be spooled.
        return await collector.finish()

    async def _encode(
        self,
        session: Session,
        params: Parameters,
        formats: Sequence[int],
        rows: WriteInput,
        offset: int,
        demand: Demand,
    ) -> AsyncIterator[RowBatch]:
        evaluator, missing = self._calls.evaluator, demand.max_rows or len(rows)
        async for batch in read_batches(rows):
            inputs = self._calls.select_inputs(batch)
            if start := min(offset, len(inputs)):
                await evaluator.encode(session, params, inputs[:start], formats)
                offset -= start
            while start < len(inputs):
                some = inputs[start : start + min(demand.next_rows or missing, missing)]
                yield await evaluator.encode(session, params, some, formats)
                start += len(some)
                if not (missing := missing - len(some)):
                    return


class QueryPlan:
    def __init__(
        self, statement: Statement, rows: RowQuery | None, late: _LateQuery | None = None, *, calls_code: bool = False
    ) -> None:
        assert statement.tree is not None
        self.rows, self.is_short = rows, rows is not None or (late is not None and late.rows is not None)
        self.needs, self._general = collect_privileges(statement), Query(statement, statement.tree)
        self._statement, self._late, self._calls_code = statement, late, calls_code

    async def run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        check_privileges(session, self.needs)
        if self._calls_code and not (self._late and self._late.is_counted):
            demand = get_demand(session, self._statement)
            if demand.is_stepwise:
                return await deliver(session, demand, self._run_at_first_fetch(session, params, formats, demand))
        return await self._run(session, params, formats)

    async def _run_at_first_fetch(
        self, session: Session, params: Parameters, formats: Sequence[int], demand: Demand
    ) -> AsyncIterator[RowBatch]:
        tree, effect_count = self._statement.tree, session.effect_count
        assert tree is not None
        rows = await read_all(session, await self._run(session, params, formats))
        is_ahead = session.effect_count > effect_count + 1 and not reads_all_input(tree)
        if is_ahead:
            is_ahead = calls_code_per_row(tree, await load_builtins(session.mirror, self._statement.schema.added))
        async with open_batches(Outcome("", rows)) as batches:
            async for batch in batches:
                if is_ahead:
                    refuse_pause(demand, batch)
                yield batch

    async def _run(self, session: Session, params: Parameters, formats: Sequence[int]) -> Outcome:
        found = None if self.rows is None else await self.rows.encode(session, params, formats)
        if found is None and self._late is not None:
            return await self._late.run(session, params, formats)
        return Outcome("SELECT", found or await self._choose_query(session).encode(session, params, formats))

    def _choose_query(self, session: Session) -> Query:
        """Return the query with a LIMIT if code reads only its first rows, so that its subqueries end early too."""
        tree, max_rows = self._statement.tree, get_demand(session, self._statement).max_rows
        assert tree is not None
        if not max_rows or tree["limitCount"] or tree["limitOffset"] or not find_only_source(tree):
            return self._general
        return Query(self._statement, replace_limit(tree, max_rows))

    def build_command(self, session: Session) -> PostgresqlCommand | None:
        return None if self.rows is None else self.rows.command


async def plan_rows(session: Session, statement: Statement) -> RowQuery | None:
    assert statement.tree is not None
    builtins, zone = await load_builtins(session.mirror, statement.schema.added), session.settings["TimeZone"]
    return RowQuery.try_build(statement, builtins, zone, statement.tree, list_targets(statement.tree))


async def plan_query(session: Session, statement: Statement) -> QueryPlan:
    builtins, zone = await load_builtins(session.mirror, statement.schema.added), session.settings["TimeZone"]
    build_calls = partial(LateCalls.try_build, statement, builtins)
    calls = await asyncio.to_thread(build_calls) if len(statement.source) > MAX_BOUND_CHARS else build_calls()
    rows = None if calls is not None and calls.is_counted else await plan_rows(session, statement)

    def build() -> QueryPlan:
        late = None if calls is None else _LateQuery(statement, builtins, zone, calls)
        calls_code = bool(statement.schema.added.functions) and calls_volatile_code(statement.tree, builtins)
        return QueryPlan(statement, rows, late, calls_code=calls_code)

    return await asyncio.to_thread(build) if rows is None and calls is None else build()
