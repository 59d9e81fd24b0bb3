"""Executes a SELECT in DuckDB, locally or on a reader, returning rows or packets, buffered or streamed.

A query with INTO or a named lock first tries its row program here.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cached_property, partial
from typing import Any

import duckdb

from aurora_mysql.catalog.collations.keys import is_plain_text
from aurora_mysql.core._native import RowSpool
from aurora_mysql.engine.transaction.queries import (
    STREAM_BATCH_ROWS,
    QueryStream,
    has_wide_rows,
    query_encoded,
    query_for_write,
    query_stream,
    run_query,
)
from aurora_mysql.engine.transaction.read_view import begins_with_newest, sees_newest
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import WriteInput, read_batches
from aurora_mysql.errors import ER, MySQLError, StalePlanError
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.sql.compiler.compiled_query import CompiledQuery, TargetQuery
from aurora_mysql.sql.context.plan import ReadOnlyPlan
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.functions.row_calls import sleep
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.lower.rows.program import RowProgram
from aurora_mysql.sql.result import (
    EncodedResult,
    EncodedRows,
    Result,
    ResultColumn,
    ResultSet,
    Value,
    choose_batch_rows,
    make_batch_encoder,
)
from aurora_mysql.sql.run.offload import can_offload, try_offload
from aurora_mysql.sql.run.row_runner import try_run
from aurora_mysql.sql.run.stored_call_runner import StoredCallRunner, run_session_calls
from aurora_mysql.sql.run.system_table_scan import load_system_tables
from aurora_mysql.sql.statements.select.locking import LockClause, LockedKeys, fill_locked_keys, lock_rows
from aurora_mysql.sql.statements.select.result_clauses import store_into
from aurora_mysql.util.closing_stream import ClosingStream

#: Fetching a result as Arrow batches pays off from this number of rows on.
ENCODING_THRESHOLD_ROWS = 10_000
#: A join without ORDER BY that scans more combinations of rows is streamed in any order, instead of being sorted.
MAX_SORTED_JOIN_ROWS = 500_000
#: DuckDB sorts a result that is expected to take up to 1/N of its memory limit.
_SORT_MEMORY_DIVISOR = 4


class _ConcurrentCommitError(StalePlanError):
    """A commit has changed the tables since the read view was opened."""


@dataclass
class SelectPlan(ReadOnlyPlan):
    """The plan of a query that runs in DuckDB. See :class:`aurora_mysql.sql.context.plan.Plan`."""

    services: InstanceServices
    select: CompiledQuery
    columns: list[ResultColumn] | None
    lock: LockClause | None = None
    #: The query for the keys of the rows to lock.
    locked_rows: TargetQuery | None = None
    #: With SKIP LOCKED: the number of key columns appended to `select`.
    hidden_keys: int = 0
    #: With SKIP LOCKED, instead of hidden keys: the relations from which `select` reads the locked keys.
    locked_keys: Sequence[LockedKeys] = ()
    #: With SKIP LOCKED: the LIMIT counts table rows, so locking can stop there.
    limits_locks: bool = True
    #: Returns (offset, limit) if they are applied here instead of in DuckDB.
    offset_limit: Callable[[Sequence[Value]], tuple[int, int | None]] | None = None
    #: Returns the offset that DuckDB applies. FOUND_ROWS() counts the skipped rows too.
    read_offset: Callable[[Sequence[Value]], int | None] | None = None
    #: SQL_CALC_FOUND_ROWS was specified.
    count_all: bool = False
    into: list[str] = field(default_factory=list)
    cacheable: bool = True
    #: Read the latest committed state instead of the read view, as a query with locks does.
    latest: bool = False
    #: An optimistic assumption has failed, so `exact` runs from now on.
    needs_exact: bool = False
    #: The statement is just ``SELECT SLEEP(n)``.
    only_sleeps: bool = False
    #: The last execution was slow.
    was_slow: bool = False
    #: The row count of the last execution, or None before the first.
    last_rows: int | None = None

    @cached_property
    def exact(self) -> SelectPlan | None:
        """The plan to fall back to, if the SQL of `select` rests on assumptions."""
        if not self.select.optimistic or (exact := self.select.lower().exact) is None:
            return None
        select = replace(self.select, duckdb=exact, optimistic=False)
        return SelectPlan(self.services, select, self.columns, read_offset=self.read_offset)

    @property
    def into_program(self) -> RowProgram | None:
        """The program that finds the row for INTO, if the statement does nothing else."""
        select = self.select
        has_more = self.latest or self.lock or self.offset_limit or select.sleep_s or select.calls
        return select.program if self.into and not has_more else None

    @property
    def _needs_rows(self) -> bool:
        """True if the query has clauses or calls that only :meth:`run` handles."""
        select = self.select
        return bool(self.offset_limit or self.into or select.sleep_s or select.calls or select.stored_calls)

    async def run_packed(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        """Run the query for a client that accepts wire-encoded rows, and encode them if there may be many."""
        assert tx is not None
        if self.exact is not None and await self._should_run_exact(tx):
            return await self.exact.run_packed(ctx, tx, params)
        select = self.select
        if self._needs_rows:
            return await self.run(ctx, tx, params)
        may_offload = not self.latest and self.was_slow and await can_offload(self.services, ctx, tx, select.tables)
        if not (may_offload or await self._expects_many_rows(tx)):
            return await self.run(ctx, tx, params)
        try:
            await self._lock_rows(ctx, tx, params)
            with self._track_slowness(tx):
                return await self._try_rows(ctx, tx, params) or await self._run_encoded(ctx, tx, params, may_offload)
        except (duckdb.Error, StalePlanError) as error:
            if self.exact is not None and self._was_too_optimistic(error):
                return await self.exact.run_packed(ctx, tx, params)
            if isinstance(error, _ConcurrentCommitError):
                return await self.run(ctx, tx, params)
            if isinstance(error, StalePlanError):
                raise
            raise map_duckdb_error(error) from error

    async def _drop_large_sort(self) -> None:
        """Stop sorting a join that has become too large for that, and for the row executor."""
        query = self.select.lower()
        if (sort := query.optional_sort) is None:
            return
        if math.prod([await self.services.engine.table_sizes.rows(one) for one in sort.scanned]) > MAX_SORTED_JOIN_ROWS:
            query.sql = sort.unsorted_sql
            query.optional_sort = query.keyed = None

    async def _expects_many_rows(self, tx: Transaction) -> bool:
        """Return True if the last result, or else the table sizes, justify the setup cost of Arrow batches."""
        if self.last_rows is not None:
            return self.last_rows >= ENCODING_THRESHOLD_ROWS
        sizes = self.services.engine.table_sizes
        for table in self.select.tables:
            if await sizes.rows(table) >= ENCODING_THRESHOLD_ROWS:
                return True
        return tx.handle.rows_written >= ENCODING_THRESHOLD_ROWS

    async def run_spooled(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Result | RowSpool:
        """Run the query for a caller that accepts a spool. Return rows if they are narrow, and were few last time.

        Table sizes are no guide here, because large results are often generated by joins of small tables or by
        recursion.
        """
        if self.exact is not None:
            return await self.exact.run_spooled(ctx, tx, params)
        select = self.select
        was_small = self.last_rows is not None and self.last_rows < ENCODING_THRESHOLD_ROWS
        if self._needs_rows or (was_small and not has_wide_rows(tx, select.tables)):
            return await self.run(ctx, tx, params)
        await self._lock_rows(ctx, tx, params)
        if (found := await self._try_rows(ctx, tx, params)) is not None:
            return found
        try:
            rows = await self._read_into_spool(ctx, tx, params)
        except duckdb.Error as error:
            raise map_duckdb_error(error) from error
        assert self.columns is not None
        return rows if isinstance(rows, RowSpool) else ResultSet(self.columns, rows)

    async def _read_into_spool(
        self, ctx: SessionContext, tx: Transaction, params: Sequence[Value], *, newest: bool = False
    ) -> WriteInput:
        """Run the query in DuckDB, and if possible let the spool sort the rows, which it does in bounded memory."""
        await self._drop_large_sort()
        select = self.select
        keyed = select.lower().keyed
        sql, sources = keyed or (select.sql, select.sources)
        rows = await query_for_write(
            tx,
            sql,
            bind_sources(sources, ctx, tx, params, later=True),
            tables=select.tables,
            latest=self.latest or newest,
            relations=await load_system_tables(select.relations, ctx, self.services, params),
            is_keyed=keyed is not None,
        )
        if (stale := self._staleness_error(tx, params, newest)) is not None:
            raise stale
        self._record_rows(ctx, params, len(rows))
        return rows

    async def _needs_spool(self, tx: Transaction) -> bool:
        """Return True if DuckDB may lack the memory to sort a client's result, because its rows are wide or many."""
        select, engine = self.select, self.services.engine
        if select.lower().keyed is None or select.stored_calls:
            return False
        if has_wide_rows(tx, select.tables):
            return True
        size_bytes = 0
        for table in select.tables:
            rows = await engine.table_sizes.rows(table) if self.last_rows is None else self.last_rows
            size_bytes += rows * engine.table_sizes.estimate_row_bytes(table)
        return size_bytes > engine.options.memory_limit_bytes // _SORT_MEMORY_DIVISOR

    async def _try_spool(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> ResultSet | None:
        """Sort a client's result in the spool. Return None if that is unnecessary, or if the disk is full."""
        if not await self._needs_spool(tx):
            return None
        assert self.columns is not None
        warning_count = len(ctx.warnings)
        try:
            rows = await self._read_into_spool(ctx, tx, params, newest=self._avoids_view(tx))
            if isinstance(rows, list):
                return ResultSet(self.columns, rows)
            # The first read writes the spool's last rows.
            await asyncio.to_thread(rows.read, 0, 0)
        except MySQLError as error:
            if error.errno != ER.RECORD_FILE_FULL:
                raise
            del ctx.warnings[warning_count:]
            return None
        return ResultSet(self.columns, (list(batch) async for batch in read_batches(rows)))

    async def _run_encoded(
        self, ctx: SessionContext, tx: Transaction, params: Sequence[Value], may_offload: bool
    ) -> Result:
        """Run the query and encode its Arrow batches, on a reader if `may_offload`."""
        select, columns = self.select, self.columns
        assert columns is not None
        await self._drop_large_sort()
        stream = None
        # A reader would sort in DuckDB, so it gets such a query only if the last result was small.
        prefers_reader = may_offload and (self.last_rows or 0) < STREAM_BATCH_ROWS
        if not prefers_reader and (spooled := await self._try_spool(ctx, tx, params)) is not None:
            return spooled
        if may_offload:
            stream = await try_offload(select, columns, self.services, ctx, tx, params)
        newest = stream is not None or self._avoids_view(tx)
        if stream is None:
            stream = await query_encoded(
                tx,
                select.sql,
                bind_sources(select.sources, ctx, tx, params, later=True),
                tables=select.tables,
                encode=make_batch_encoder(columns, is_binary=ctx.activity.wire_format == "binary"),
                batch_rows=choose_batch_rows(columns),
                latest=newest or self.latest,
                relations=await load_system_tables(select.relations, ctx, self.services, params),
            )
        stale = self._staleness_error(tx, params, newest)
        if stale is not None:
            async for _ in stream:
                pass
            raise stale
        if stream.is_complete:
            self._record_rows(ctx, params, 0 if stream.first is None else len(stream.first))
            await self._count_skipped_rows(ctx, tx, params)
            return ResultSet(columns, []) if stream.first is None else EncodedResult(columns, stream.first)
        return EncodedResult(columns, ClosingStream(self._count_rows(ctx, params, aiter(stream)), stream.aclose))

    async def run(self, ctx: SessionContext, tx: Transaction | None, params: Sequence[Value]) -> Result:
        assert tx is not None
        if self.exact is not None and await self._should_run_exact(tx):
            return await self.exact.run(ctx, tx, params)
        try:
            if self.select.sleep_s and not await sleep(ctx, self.select.sleep_s, alone=self.only_sleeps):
                return ResultSet(self.columns or [], [(1,)])
            await run_session_calls(self.select, self.services, ctx, tx, params)
            locking = self._effective_lock(tx)
            with self._track_slowness(tx):
                if locking is not None or self.offset_limit is not None or self.into:
                    return await self._run_buffered(ctx, tx, params)
                return await self._try_rows(ctx, tx, params) or await self._run_streaming(ctx, tx, params)
        except (duckdb.Error, StalePlanError) as error:
            if self.exact is not None and self._was_too_optimistic(error):
                return await self.exact.run(ctx, tx, params)
            if isinstance(error, StalePlanError):
                raise
            raise map_duckdb_error(error) from error

    async def _try_rows(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> ResultSet | None:
        """Run a query that needs no further locks in the row executor, if it has a program for that."""
        found = await try_run(self.select.program, ctx, tx, params, latest=self.latest)
        if found is None:
            return None
        self.last_rows, ctx.found_rows = len(found.rows), found.total
        return ResultSet(self.columns or [], found.rows)

    @contextmanager
    def _track_slowness(self, tx: Transaction) -> Iterator[None]:
        """Pass on to the transaction whether the last execution was slow, and record whether this one is."""
        tx.expects_long, tx.took_long = self.was_slow, False
        try:
            yield
        finally:
            self.was_slow, tx.expects_long = tx.took_long, False

    async def _should_run_exact(self, tx: Transaction) -> bool:
        return self.needs_exact or (self._avoids_view(tx) and not await begins_with_newest(tx, self.select.tables))

    def _avoids_view(self, tx: Transaction) -> bool:
        """Return True if the query should read the latest state instead of the transaction's read view.

        An overflow in an optimistic query would abort the DuckDB transaction that holds the view. Reading the latest
        state avoids that, and is valid as long as the two are the same.
        """
        return self.exact is not None and self.select.lower().narrowed and tx.keeps_view

    def _was_too_optimistic(self, error: Exception) -> bool:
        """Return True if the exact plan should run after `error`.

        After an overflow or a change of letter case statistics the switch is permanent; after a concurrent commit it is
        not. No row has been sent yet: sums are computed before the first row, and the rest is checked after the first
        batch.
        """
        if isinstance(error, StalePlanError):
            return self.needs_exact or isinstance(error, _ConcurrentCommitError)
        if self.select.lower().narrowed and isinstance(error, duckdb.OutOfRangeException | duckdb.ConversionException):
            self.needs_exact = True
            return True
        return False

    def _effective_lock(self, tx: Transaction) -> LockClause | None:
        """Return the lock clause if the rows that DuckDB finds need locks. Otherwise their ranges have them already."""
        return self.lock if self.lock is not None and (self.lock.skip_locked or not tx.locks_ranges) else None

    async def _run_streaming(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Result:
        select, columns = self.select, self.columns
        assert columns is not None
        await self._drop_large_sort()
        if (spooled := await self._try_spool(ctx, tx, params)) is not None:
            return spooled
        relations = await load_system_tables(select.relations, ctx, self.services, params)
        newest = self._avoids_view(tx)
        start = partial(
            query_stream, tx, select.sql, tables=select.tables, latest=self.latest or newest, relations=relations
        )
        calls = StoredCallRunner(select, ctx, tx, self.services)
        if select.stored_calls:
            small_result = await calls.run_until_resolved(params, lambda values: _fetch_if_small(start, values))
            if small_result is not None:
                if (stale := self._staleness_error(tx, params, newest)) is not None:
                    raise stale
                self._record_rows(ctx, params, len(small_result))
                return ResultSet(columns, small_result)
        stream = await start(calls.bind(params))
        batches = aiter(stream)
        first = await anext(batches, None)
        if (stale := self._staleness_error(tx, params, newest)) is not None:
            await stream.aclose()
            raise stale
        if first is None or len(first) < STREAM_BATCH_ROWS:
            rows: Any = first or []
            self._record_rows(ctx, params, len(rows))
            await self._count_skipped_rows(ctx, tx, params)
            return ResultSet(columns, rows)
        return ResultSet(columns, ClosingStream(self._count_rows(ctx, params, batches, first, calls), stream.aclose))

    def _record_rows(self, ctx: SessionContext, params: Sequence[Value], count: int) -> None:
        skipped = self.read_offset(params) if count and self.read_offset is not None else None
        self.last_rows, ctx.found_rows = count, count + (skipped or 0)

    async def _count_skipped_rows(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> None:
        """Set FOUND_ROWS() after an empty result, which doesn't tell how many rows OFFSET has skipped."""
        select, has_offset = self.select, self.read_offset is not None and self.read_offset(params)
        if ctx.found_rows or not has_offset or select.stored_calls or (query := select.lower().skipped_count) is None:
            return
        (sql, sources), warning_count = query, len(ctx.warnings)
        relations = await load_system_tables(select.relations, ctx, self.services, params)
        values = bind_sources(sources, ctx, tx, params, later=True)
        result = await run_query(tx, sql, values, tables=select.tables, latest=self.latest, relations=relations)
        ctx.found_rows = result.rows[0][0]
        del ctx.warnings[warning_count:]

    async def _count_rows[Batch: (list[Row], EncodedRows)](
        self,
        ctx: SessionContext,
        params: Sequence[Value],
        batches: AsyncIterator[Batch],
        first: Batch | None = None,
        calls: StoredCallRunner | None = None,
    ) -> AsyncIterator[Batch]:
        """Yield `first` and then `batches`, and record the row count for FOUND_ROWS() and the next execution.

        `calls` keeps the results of stored functions alive while the query runs.
        """
        total = 0
        try:
            if first is not None:
                total = len(first)
                yield first
            async for batch in batches:
                total += len(batch)
                yield batch
        except duckdb.Error as error:
            raise map_duckdb_error(error) from error
        finally:
            self._record_rows(ctx, params, total)
            del calls

    def _staleness_error(self, tx: Transaction, params: Sequence[Value], newest: bool) -> StalePlanError | None:
        """Return an error if the fetched rows are invalid. `newest` means that they were read outside the read view."""
        select, engine = self.select, self.services.engine
        has_other_case = not engine.case_stats.are_valid(select.lower().assumed)
        self.needs_exact |= has_other_case
        has_other_text = not all([is_plain_text(params[at]) for at in select.plain_params if type(params[at]) is str])
        has_new_flags = engine.irregular_values.has_gained_flags(select.tables, select.irregular)
        if has_other_case or has_other_text or has_new_flags:
            select.dependencies.expire()
            return StalePlanError("the plan's assumptions about values no longer hold")
        if newest and tx.keeps_view and not sees_newest(tx, select.tables):
            return _ConcurrentCommitError("the tables changed after the read view was opened")
        return None

    async def _lock_rows(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> list[set[KeyValues]]:
        """Lock the rows that the query reads, if they need it. Returns as :func:`lock_rows` does."""
        lock, limit = self._effective_lock(tx), None
        if lock is None or self.locked_rows is None:
            return []
        if lock.skip_locked and self.offset_limit is not None and self.limits_locks:
            offset, count = self.offset_limit(params)
            limit = None if count is None else offset + count
        return await lock_rows(self.locked_rows, lock, ctx, tx, params, self.services, limit)

    async def _run_buffered(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> Result:
        locked = await self._lock_rows(ctx, tx, params)
        rows = await self._read_all(ctx, tx, params, locked)
        if self.hidden_keys:
            rows = self._only_locked(rows, len(self.columns or ()), locked)
        return self.finish(rows, ctx, params)

    def finish(self, rows: list[Row], ctx: SessionContext, params: Sequence[Value]) -> Result:
        """Apply the clauses that follow the query: a LIMIT that is not a part of it, and INTO."""
        columns, total = self.columns or [], len(rows)
        self.last_rows = total
        if self.offset_limit is not None:
            offset, count = self.offset_limit(params)
            rows = rows[offset:] if count is None else rows[offset : offset + count]
        ctx.found_rows = total if self.count_all else len(rows)
        return store_into(self.into, rows, columns, ctx) if self.into else ResultSet(columns, rows)

    async def _read_all(
        self, ctx: SessionContext, tx: Transaction, params: Sequence[Value], locked: list[set[KeyValues]]
    ) -> list[Row]:
        select, latest = self.select, self.latest
        if (found := await try_run(select.program, ctx, tx, params, latest=latest)) is not None:
            return found.rows
        await self._drop_large_sort()
        uses = fill_locked_keys(select.relations, dict(zip(self.locked_keys, locked, strict=False)))
        relations = await load_system_tables(uses, ctx, self.services, params)
        find = partial(run_query, tx, select.sql, tables=select.tables, latest=latest, relations=relations)
        fetched = await StoredCallRunner(select, ctx, tx, self.services).run_until_resolved(params, find)
        if (stale := self._staleness_error(tx, params, newest=False)) is not None:
            raise stale
        return fetched.rows

    def _only_locked(self, rows: list[Row], width: int, locked: list[set[KeyValues]]) -> list[Row]:
        """For SKIP LOCKED, keep the rows whose hidden key columns are all locked by this transaction."""
        assert self.locked_rows is not None
        locked_rows = []
        for row in rows:
            at, is_locked = width, True
            for target, held_keys in zip(self.locked_rows.targets, locked, strict=True):
                size = len(target.table.key_positions)
                key = row[at : at + size]
                at += size
                is_locked = is_locked and (None in key or key in held_keys)
            if is_locked:
                locked_rows.append(row[:width])
        return locked_rows


async def _fetch_if_small(
    start: Callable[[list[Value]], Awaitable[QueryStream]], values: list[Value]
) -> list[Row] | None:
    """Run a query to completion. Return its rows, or None if they fill a batch or more."""
    stream = await start(values)
    fetched: list[Row] | None = []
    async for batch in stream:
        fetched = None if fetched is None or fetched or len(batch) == STREAM_BATCH_ROWS else batch
    return fetched
