"""Find and lock the latest versions of the rows that an UPDATE or DELETE matches."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from functools import partial

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import Rows
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.large_writes import ESCALATION_LOCKS, escalate_locks
from aurora_mysql.engine.transaction.locking import (
    get_for_update,
    get_last_lsn,
    has_whole_table,
    has_write_locks,
    lock_keys,
    try_lock_whole_table,
    wait_until_applied,
)
from aurora_mysql.engine.transaction.queries import has_wide_rows, query_for_write, query_stream
from aurora_mysql.engine.transaction.row_reads import get_stored
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import BATCH_ROWS, WriteInput, collect_rows, read_batches
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.sql.bind.target_rows import Target
from aurora_mysql.sql.compiler.compiled_query import TargetQuery
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.locking_runner import read_with_locks
from aurora_mysql.sql.run.stored_call_runner import StoredCallRunner, run_session_calls
from aurora_mysql.sql.run.system_table_scan import load_system_tables

_MAX_ATTEMPTS = 50
#: Above this many rows, lock them all before checking whether they changed.
_BATCH_LOCK_THRESHOLD = 50
#: The keys of a large result are built and locked in parts of this size, because that blocks the event loop.
_KEYS_PER_STEP = 2_000


async def find_and_lock_rows(
    query: TargetQuery,
    services: InstanceServices,
    ctx: SessionContext,
    tx: Transaction,
    params: Sequence[Value],
    *,
    mode: LockMode = "X",
) -> WriteInput:
    """Return the rows of `query`, with every target row locked and unchanged since it was read.

    As in InnoDB, the condition is re-evaluated if another transaction changes a row while this one waits for its lock,
    so it holds for every row written.
    """
    if query.locks is not None and (found := await read_with_locks(query.locks, services, ctx, tx, params)) is not None:
        return found.rows
    await run_session_calls(query, services, ctx, tx, params)
    calls = StoredCallRunner(query, ctx, tx, services)
    for attempt in range(_MAX_ATTEMPTS):
        seen_lsns = [get_last_lsn(tx, target.table) for target in query.targets]
        try:
            relations = await load_system_tables(query.relations, ctx, services)
            is_large = await _is_large_table(query.targets[0].table, tx) or has_wide_rows(tx, query.tables)
            rows = await calls.run_until_resolved(params, partial(_query_rows, query, tx, relations, is_large))
        except duckdb.InterruptException:
            raise mysql_error(ER.QUERY_INTERRUPTED) from None
        except duckdb.Error as error:
            raise map_duckdb_error(error) from None
        if isinstance(rows, list):
            rows = list(await query.in_key_order(rows))
        # A table lock makes row locks unnecessary.
        unlocked = [target for target in query.targets if not has_whole_table(tx, target.table)]
        if len(rows) > _BATCH_LOCK_THRESHOLD:
            were_locked = all([await _lock_all(target, rows, tx, mode) for target in unlocked])
            if were_locked or seen_lsns == [get_last_lsn(tx, target.table) for target in query.targets]:
                return rows
            # For many rows, a second query costs less than a lookup of each.
            if (len(rows) >= BATCH_ROWS and not attempt) or any(has_whole_table(tx, one.table) for one in unlocked):
                continue
        if not unlocked or await _verify_all(unlocked, rows, tx, mode):
            return rows
    raise mysql_error(ER.LOCK_WAIT_TIMEOUT)


async def _query_rows(
    query: TargetQuery, tx: Transaction, relations: Mapping[str, pa.Table] | None, is_large: bool, values: list[Value]
) -> WriteInput:
    """Return the query's rows, for a small table without the setup cost of Arrow. A join can still find very many."""
    sql, tables, order = query.sql, query.tables, query.sort_positions
    if is_large:
        return await query_for_write(tx, sql, values, tables=tables, latest=True, relations=relations, order=order)
    stream = await query_stream(tx, sql, values, tables=tables, latest=True, relations=relations)
    return await collect_rows(tx, stream, order)


async def _is_large_table(table: Table, tx: Transaction) -> bool:
    if table.temporary:
        return False
    # The size estimate counts only applied rows. The query waits anyway, unless the applier is busy with other tables.
    if not tx.engine.apply_queue.is_busy or get_stored(tx, table).bulk_lsn > tx.engine.applied_lsn:
        await wait_until_applied(tx, table)
    return await tx.engine.table_sizes.rows(table) + len(tx.own_rows(table)) >= BATCH_ROWS


async def _lock_all(target: Target, rows: WriteInput, tx: Transaction, mode: LockMode) -> bool:
    """Lock the target's rows. Return True if no other transaction could change them even before."""
    table, time_slice, were_locked = target.table, TimeSlice(tx.ctx), True
    if table.temporary or (len(rows) > ESCALATION_LOCKS and try_lock_whole_table(tx, table)):
        return table.temporary
    async for batch in read_batches(rows):
        for start in range(0, len(batch), _KEYS_PER_STEP):
            keys = _list_keys(target, batch[start : start + _KEYS_PER_STEP])
            were_locked = were_locked and has_write_locks(tx, table, keys)
            await lock_keys(tx, table, keys, mode=mode)
            if time_slice.is_over():
                await time_slice.yield_now()
        await escalate_locks(tx, table)
        if has_whole_table(tx, table):
            return False
    return were_locked


def _list_keys(target: Target, rows: Sequence[Row]) -> list[KeyValues]:
    """Return the target's distinct keys, without the NULLs of an outer join's unmatched rows."""
    positions = [target.start + position for position in target.table.key_positions]
    columns = [rows.column(at) if isinstance(rows, Rows) else [row[at] for row in rows] for at in positions]
    return [key for key in dict.fromkeys(zip(*columns, strict=True)) if None not in key]


async def _verify_all(targets: Sequence[Target], rows: WriteInput, tx: Transaction, mode: LockMode) -> bool:
    """Lock the rows, and return True if all are unchanged since they were read."""
    is_stable = True
    async for row in iter_rows(tx, rows):
        for target in targets:
            width = len(target.table.columns)
            image = tuple(row[target.start : target.start + width])
            key = tuple(image[at] for at in target.table.key_positions)
            if None not in key:  # An outer join may have found no row.
                current = await get_for_update(tx, target.table, key, mode=mode)
                is_stable = is_stable and current is not None and tuple(current[:width]) == image
    return is_stable


async def iter_rows(tx: Transaction, rows: WriteInput) -> AsyncIterator[Row]:
    """Yield the rows, and let other sessions run between them."""
    time_slice = TimeSlice(tx.ctx)
    async for batch in read_batches(rows):
        for row in batch:
            if time_slice.is_over():
                await time_slice.yield_now()
            yield row
