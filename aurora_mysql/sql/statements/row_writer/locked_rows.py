"""Find and lock the latest versions of the rows that an UPDATE or DELETE matches."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

import duckdb

from aurora_mysql.catalog.model import Table
from aurora_mysql.core.types import LockMode
from aurora_mysql.engine.columnstore.snapshot import QueryResult
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.bulk_rows import wait_until_applied
from aurora_mysql.engine.transaction.locking import (
    get_for_update,
    get_last_lsn,
    has_exclusive_locks,
    has_whole_table,
    lock_keys,
    try_lock_whole_table,
)
from aurora_mysql.engine.transaction.queries import convert_to_rows, query_columns, query_stream
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import ESCALATION_LOCKS
from aurora_mysql.engine.transaction.write_input import collect_rows
from aurora_mysql.errors import mysql_error
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import KeyValues, Row
from aurora_mysql.sql.compiler.compiled_query import TargetQuery
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.run.locking_runner import read_with_locks
from aurora_mysql.sql.run.session_calls import run_session_calls
from aurora_mysql.sql.run.stored_call_runner import StoredCallRunner
from aurora_mysql.sql.run.system_table_scan import load_system_tables

_MAX_ATTEMPTS = 50
#: Above this many rows, lock them all before checking whether they changed.
_BATCH_LOCK_THRESHOLD = 50
#: From this many rows, return the result as columns.
COLUMNAR_THRESHOLD = 5_000
#: The keys of a large result are built and locked in parts of this size, because that blocks the event loop.
_KEYS_PER_STEP = 2_000


async def find_and_lock_rows(
    query: TargetQuery,
    services: InstanceServices,
    ctx: SessionContext,
    tx: Transaction,
    params: Sequence[Value],
    *,
    as_columns: bool = False,
    mode: LockMode = "X",
) -> list[Row] | ColumnRows:
    """Return the rows of `query`, with every target row locked and unchanged since it was read.

    `as_columns` allows a columnar result for a large single-target query. As in InnoDB, the condition is re-evaluated
    if another transaction changes a row while this one waits for its lock, so it holds for every row written.
    """
    if query.locks is not None and (found := await read_with_locks(query.locks, services, ctx, tx, params)) is not None:
        return found.rows
    await run_session_calls(query, services, ctx, tx, params)
    calls = StoredCallRunner(query, ctx, tx, services)
    for _ in range(_MAX_ATTEMPTS):
        seen_lsns = [get_last_lsn(tx, target.table) for target in query.targets]
        try:
            relations = await load_system_tables(query.relations, ctx, services)
            columnar = as_columns and not query.stored_calls and await _is_large_table(query.targets[0].table, tx)
            read = query_columns if columnar else _query_rows
            find = partial(read, tx, query.sql, tables=query.tables, latest=True, relations=relations)
            result: QueryResult | ColumnRows = await calls.run_until_resolved(params, find)
        except duckdb.InterruptException:
            raise mysql_error(1317) from None
        except duckdb.Error as error:
            raise map_duckdb_error(error) from None
        if isinstance(result, ColumnRows) and len(result) >= COLUMNAR_THRESHOLD:
            were_locked = await lock_columns(query.targets[0].table, result, tx)
            if were_locked or seen_lsns == [get_last_lsn(tx, target.table) for target in query.targets]:
                return result
            continue
        rows: Sequence[Row] = await convert_to_rows(tx, result) if isinstance(result, ColumnRows) else result.rows
        stable = True
        rows = await query.in_key_order(rows)
        # A table lock makes row locks unnecessary.
        row_locked = [target for target in query.targets if not has_whole_table(tx, target.table)]
        if row_locked and len(rows) > _BATCH_LOCK_THRESHOLD:
            for target in row_locked:
                await _lock_all(target.table, rows, target.start, tx, mode)
            if seen_lsns == [get_last_lsn(tx, target.table) for target in query.targets]:
                return list(rows)  # no transaction has written to the tables
        time_slice = TimeSlice(ctx)
        for row in rows if row_locked else ():
            if time_slice.is_over():
                await time_slice.yield_now()
            for target in row_locked:
                stable = await _lock_and_verify(target.table, row[target.start :], tx, mode) and stable
        if stable:
            return list(rows)
    raise mysql_error(1205)


async def _query_rows(
    tx: Transaction,
    sql: str,
    params: Sequence[Any],
    *,
    tables: Sequence[Table],
    latest: bool,
    relations: Mapping[str, Any] | None,
) -> QueryResult:
    """Return a query's rows within the limit on uncommitted rows, since a join can find more than its tables have."""
    stream = await query_stream(tx, sql, params, tables=tables, latest=latest, relations=relations)
    return QueryResult(stream.names, stream.types, await collect_rows(tx, stream))


async def _is_large_table(table: Table, tx: Transaction) -> bool:
    """Return True if the table is large enough for a columnar result."""
    await wait_until_applied(tx, table)  # the size estimate counts only applied rows, and the query waits anyway
    return await tx.engine.table_sizes.rows(table) >= COLUMNAR_THRESHOLD


async def lock_columns(table: Table, rows: ColumnRows, tx: Transaction) -> bool:
    """Lock `rows`. Return True if the transaction already had all their locks."""
    if has_whole_table(tx, table):
        return True
    if (tx.autocommit or len(rows) > ESCALATION_LOCKS) and try_lock_whole_table(tx, table):
        return False
    were_locked, time_slice = True, TimeSlice(tx.ctx)
    columns = [rows.column(position) for position in table.key_positions]
    for start in range(0, len(rows), _KEYS_PER_STEP):
        keys = _list_keys([column.slice(start, _KEYS_PER_STEP).to_pylist() for column in columns])
        were_locked = were_locked and has_exclusive_locks(tx, table, keys)
        if not were_locked:
            await lock_keys(tx, table, keys)
        if time_slice.is_over():
            await time_slice.yield_now()
    return were_locked


async def _lock_all(table: Table, rows: Sequence[Row], offset: int, tx: Transaction, mode: LockMode) -> None:
    """Lock the table's rows, whose columns begin at `offset` in `rows`."""
    time_slice = TimeSlice(tx.ctx)
    for start in range(0, len(rows), _KEYS_PER_STEP):
        part = rows[start : start + _KEYS_PER_STEP]
        keys = _list_keys([[row[offset + position] for row in part] for position in table.key_positions])
        await lock_keys(tx, table, keys, mode=mode)
        if time_slice.is_over():
            await time_slice.yield_now()


def _list_keys(columns: Sequence[Sequence[Value]]) -> list[KeyValues]:
    """Return the distinct keys in `columns`, without the NULLs of an outer join's unmatched rows."""
    return [key for key in dict.fromkeys(zip(*columns, strict=True)) if None not in key]


async def _lock_and_verify(table: Table, image: Row, tx: Transaction, mode: LockMode) -> bool:
    """Lock the row and return True if it is unchanged since it was read."""
    width = len(table.columns)
    key = tuple(image[p] for p in table.key_positions)
    if None in key:
        return True  # unmatched row of an outer join
    current = await get_for_update(tx, table, key, mode=mode)
    return current is not None and tuple(current[:width]) == tuple(image[:width])
