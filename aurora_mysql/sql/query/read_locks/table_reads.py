"""Take the locks of a statement's reads."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import islice
from typing import TYPE_CHECKING

import duckdb

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.locks.gaps import KeyRange, Leading
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.locking import (
    count_locks,
    get_for_update,
    get_last_lsn,
    has_whole_table,
    lock_keys,
    lock_ranges,
    lock_table_now,
    queue_for_ranges,
    unlock_absent,
)
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import ESCALATION_LOCKS
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.sql.context.session import RowFunction, SessionContext
from aurora_mysql.sql.expressions.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.expressions.parameters import bind_sources
from aurora_mysql.sql.expressions.tree import RestartInDuckDB
from aurora_mysql.sql.query.row_runner import try_run
from aurora_mysql.sql.query.system_table_scan import load_system_tables
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.rows.program import RowProgram
from aurora_mysql.sql.translate.lock_ranges import SearchedRanges
from aurora_mysql.sql.translate.output import SelectSql

if TYPE_CHECKING:
    from aurora_mysql.sql.context.services import InstanceServices

#: A table that is searched for more values, or scanned further for a LIMIT, is locked by its whole range.
MAX_LOOKUPS = 50_000
#: More gaps than this are merged into one, so that taking them does not block the event loop.
_MAX_GAPS = 1000
#: Up to this many keys are read one by one, to lock only the gap of those that have no row.
_MAX_POINT_LOOKUPS = 64
#: A scan for a LIMIT first reads this many rows more than it needs, and then this many times as many.
_SCAN_GROWTH = 16
#: A statement fails with a lock wait timeout if what it reads changes this many times under it.
_MAX_ROUNDS = 1000


@dataclass(slots=True)
class Execution:
    """One execution of a statement. `params` are its literals, followed by the lengths of its limited scans."""

    services: InstanceServices
    ctx: SessionContext
    tx: Transaction
    params: list[Value]

    async def rows(self, query: SelectSql) -> Sequence[Row] | None:
        """Run `query` on the newest state. Return None if an expression fails: the query may evaluate it for rows that
        the statement doesn't, so it is left to the statement to report errors and warnings."""
        ctx, warned = self.ctx, len(self.ctx.warnings)
        try:
            if (found := await try_run(query.program, ctx, self.tx, self.params, latest=True)) is not None:
                return found.rows
            values = bind_sources(query.sources, ctx, self.tx, self.params, later=True)
        except MySQLError:
            return None
        else:
            relations = await load_system_tables(query.relations, ctx, self.services)
            try:
                result = await run_query(
                    self.tx, query.sql, values, tables=query.tables, latest=True, relations=relations
                )
            except duckdb.InterruptException as error:
                raise map_duckdb_error(error) from error
            except duckdb.Error:
                return None
            return result.rows
        finally:
            del ctx.warnings[warned:]


@dataclass(slots=True)
class LimitedScan:
    """A scan in the order of `columns` that ends when enough rows have matched.

    `counts` add up to that number; each is the index of a literal, or a number in a tuple. `query` gives the `columns`
    of the first rows and whether each matches; its LIMIT is the parameter `slot`. `matches` tests a row in memory.
    """

    columns: tuple[str, ...]
    descending: bool
    counts: list[int | tuple[int]]
    slot: int
    query: SelectSql
    matches: RowFunction | None
    leading: Leading


@dataclass(slots=True)
class TableRead:
    """The locks on one table of a statement.

    Attributes:
        searches: the index ranges; none for the whole table.
        values: gives the computed bounds of the ranges, in one row for each lookup.
        keys: gives the keys of the rows in the ranges; `access` finds the same rows in memory.
        matching: gives the keys to lock at READ COMMITTED; None if nothing is locked at that level.
        precedes_write: the statement reads the table with shared locks and then writes to it.
    """

    table: Table
    mode: LockMode
    nowait: bool
    searches: list[SearchedRanges] = field(default_factory=list)
    values: SelectSql | None = None
    keys: SelectSql | None = None
    program: RowProgram | None = None
    matching: SelectSql | None = None
    scan: LimitedScan | None = None
    precedes_write: bool = False

    async def lock(self, run: Execution) -> None:
        tx, table = run.tx, self.table
        if self.scan is not None:
            run.params[self.scan.slot] = 2**62
        if table.temporary or has_whole_table(tx, table, self.mode):
            return
        if not tx.locks_ranges:
            if self.matching is not None:
                await self._lock_matching(run, self.matching)
            return
        lookups = [()] if self.values is None else await run.rows(self.values)
        ranges, keys = (None, None) if lookups is None else await self._bind_ranges(run, lookups)
        if self.precedes_write:
            await queue_for_ranges(tx, table, ranges)
        if self.scan is not None and await self._lock_scan(run, self.scan, ranges):
            return
        if keys is not None:
            await self._lock_by_key(tx, keys)
        elif ranges is None or not await self._lock_in_ranges(run, ranges):
            await lock_ranges(tx, table, None, mode=self.mode, nowait=self.nowait)

    async def _bind_ranges(
        self, run: Execution, lookups: Sequence[Row]
    ) -> tuple[list[KeyRange] | None, list[KeyValues] | None]:
        """Return the ranges (None for the whole table), and the primary keys if each range is one."""
        if not self.searches or len(lookups) > MAX_LOOKUPS:
            return None, None
        ranges: dict[KeyRange, None] = {}
        by_key = all(search.is_key_lookup for search in self.searches)
        keys: dict[KeyValues, None] = {}
        time_slice = TimeSlice(run.ctx)
        for lookup in lookups:
            if time_slice.is_over():
                await time_slice.yield_now()
            params = [*run.params, *reversed(lookup)]
            for search in self.searches:
                bound_ranges = search.bind(params, run.ctx)
                if bound_ranges is None:
                    return None, None
                ranges.update((one, None) for one in bound_ranges if search.finds_null or not one.has_null_bound)
                if by_key:
                    keys.update((key, None) for key in search.keys(params, run.ctx) if None not in key)
        return list(ranges), list(keys) if by_key else None

    async def _lock_by_key(self, tx: Transaction, keys: list[KeyValues]) -> None:
        if len(keys) > _MAX_POINT_LOOKUPS:
            await self._lock_keys(tx, keys)
            return
        for key in _sort_keys(keys):
            if await get_for_update(tx, self.table, key, mode=self.mode, nowait=self.nowait) is None:
                unlock_absent(tx, self.table, key)

    async def _lock_keys(self, tx: Transaction, keys: Sequence[KeyValues]) -> None:
        if len(keys) > ESCALATION_LOCKS and lock_table_now(tx, self.table, self.mode):
            return
        await lock_keys(tx, self.table, _sort_keys(keys), mode=self.mode, nowait=self.nowait)

    async def _lock_in_ranges(self, run: Execution, ranges: list[KeyRange]) -> bool:
        """Lock the rows and the gaps of `ranges`. Return False if the rows can't be found.

        The rows come first, as in InnoDB: a transaction that waits for a row must not hold the gaps behind it, where
        the row's owner may be about to insert.
        """
        if not ranges:
            return True
        tx = run.tx
        seen_lsn = get_last_lsn(tx, self.table)
        if not await self._lock_rows_in_ranges(run):
            return False
        gaps = ranges if len(ranges) <= _MAX_GAPS else KeyRange.enclosing(ranges)
        await lock_ranges(tx, self.table, gaps, mode=self.mode, nowait=self.nowait)
        return get_last_lsn(tx, self.table) == seen_lsn or await self._lock_rows_in_ranges(run)

    async def _lock_rows_in_ranges(self, run: Execution) -> bool:
        keys = None if self.keys is None else await run.rows(self.keys)
        if keys is not None:
            await self._lock_keys(run.tx, keys)
        return keys is not None

    async def _from_memory(self, run: Execution) -> list[Row] | None:
        found = await try_run(self.program, run.ctx, run.tx, run.params, latest=True)
        return None if found is None else found.rows

    async def _lock_matching(self, run: Execution, query: SelectSql) -> None:
        """Lock the rows that match, and no gaps."""
        locked: set[KeyValues] = set()
        for _ in range(_MAX_ROUNDS):
            seen_lsn = get_last_lsn(run.tx, self.table)
            keys = [key for key in await run.rows(query) or () if key not in locked]
            await self._lock_keys(run.tx, keys)
            locked.update(keys)
            if not keys or get_last_lsn(run.tx, self.table) == seen_lsn:
                return
        raise mysql_error(1205)

    async def _lock_scan(self, run: Execution, scan: LimitedScan, ranges: list[KeyRange] | None) -> bool:
        """Lock rows and gaps as far as the scan goes. Return False if it goes too far to lock row by row."""
        tx, table = run.tx, self.table
        needed = sum(count[0] if isinstance(count, tuple) else int(run.params[count]) for count in scan.counts)
        if ranges is None:
            # Not a table lock: two statements that had each locked a row would deadlock in their next round.
            ranges = [scan.leading.between(None, None)]
        key_at = [scan.columns.index(name.lower()) for name in table.key_columns]
        locked: list[Row] | None = None
        for _ in range(_MAX_ROUNDS):
            seen_lsn = get_last_lsn(tx, table)
            scanned = await self._read_scan(run, scan, needed) if needed else ([], True)
            run.params[scan.slot] = 2**62 if scanned is None else len(scanned[0])
            if scanned is None:
                return False
            rows, hit_limit = scanned
            if rows == locked or not needed:
                return True
            keys = [tuple([row[at] for at in key_at]) for row in rows]
            waits = tx.engine.locks.statistics.waits
            await lock_keys(tx, table, keys, mode=self.mode, nowait=self.nowait)
            if tx.engine.locks.statistics.waits != waits and get_last_lsn(tx, table) != seen_lsn and locked is None:
                locked = [()]  # the scan may end elsewhere now, so its gaps are not known yet
                continue
            gaps = scan.leading.cut(ranges, rows[-1], descending=scan.descending) if hit_limit else ranges
            await lock_ranges(tx, table, gaps, mode=self.mode, nowait=self.nowait)
            if get_last_lsn(tx, table) == seen_lsn:
                return True
            locked = rows
        raise mysql_error(1205)

    async def _read_scan(self, run: Execution, scan: LimitedScan, needed: int) -> tuple[list[Row], bool] | None:
        """Return the index columns of the rows that the scan reads, and whether its LIMIT ends it."""
        rows = None if scan.matches is None else await self._from_memory(run)
        if rows is not None and scan.matches is not None:
            matches, rows = scan.matches, scan.leading.sorted(rows, descending=scan.descending)
            hits = (at for at, row in enumerate(rows) if matches(row, run.params, run.ctx))
            with suppress(RestartInDuckDB):
                last = next(islice(hits, min(needed - 1, len(rows)), None), None)
                return list(map(scan.leading.values_of, rows if last is None else rows[: last + 1])), last is not None
        count = min(needed + _SCAN_GROWTH, MAX_LOOKUPS)
        while True:
            run.params[scan.slot] = count
            result = await run.rows(scan.query)
            if result is None:
                return None
            ends = [at for at, row in enumerate(result, 1) if row[-1]]
            if len(ends) >= needed:
                return [row[:-1] for row in result[: ends[needed - 1]]], True
            if len(result) < count:
                return [row[:-1] for row in result], False
            if count == MAX_LOOKUPS:
                return None
            count = min(count * _SCAN_GROWTH, MAX_LOOKUPS)


def _sort_keys(keys: Sequence[KeyValues]) -> Sequence[KeyValues]:
    """Sort keys, so that statements that want the same rows don't deadlock."""
    if len(keys) > MAX_LOOKUPS:
        return keys  # sorting them would block the event loop
    try:
        return sorted(keys)
    except TypeError:
        return keys  # zero dates have no order among dates


@dataclass(slots=True)
class ReadLocks:
    """The reads of a statement, in the order in which they are locked.

    The statement has `param_count` literals. It `repeats` if an earlier read depends on rows that a later one locks.
    """

    services: InstanceServices
    reads: list[TableRead]
    param_count: int
    scan_count: int
    repeats: bool

    async def take(self, ctx: SessionContext, tx: Transaction, params: Sequence[Value]) -> None:
        """Lock what the statement will read.

        Raises:
            MySQLError: 1205, 1213, 1317, 3572.
        """
        if not tx.engine.is_writer:
            return  # a reader has no locks; the query refuses a locking clause on its own tables
        run = Execution(self.services, ctx, tx, [*params[: self.param_count], *[0] * self.scan_count])
        for _ in range(_MAX_ROUNDS):
            seen, held = self._versions(tx), count_locks(tx)
            for read in self.reads:
                await read.lock(run)
            if not self.repeats or self._versions(tx) == seen or count_locks(tx) == held:
                return
        raise mysql_error(1205)

    def _versions(self, tx: Transaction) -> list[int]:
        return [get_last_lsn(tx, read.table) for read in self.reads if not read.table.temporary]
