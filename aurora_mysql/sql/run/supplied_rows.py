"""Finds the rows of a locking search in DuckDB, for a table that the row store lacks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

import duckdb

from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.engine.transaction.row_reads import duplicates_of
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import find_unique
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.compiler.range_query import IndexRange, compile_range_query
from aurora_mysql.sql.context.plan import make_runtime_context
from aurora_mysql.sql.context.services import InstanceServices
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.lower.duckdb.duckdb_errors import map_duckdb_error
from aurora_mysql.sql.lower.duckdb.parameters import bind_sources
from aurora_mysql.sql.lower.rows.attempt import WAITING_WORK, Attempt
from aurora_mysql.sql.lower.rows.program import SuppliedSearch
from aurora_mysql.sql.plan.indexes import has_stored_order

#: Planning a query for more ranges would block the event loop.
_RANGES_PER_QUERY = 50
_ROWS_PER_STEP = 1000
#: A search that wants a few rows gets this share of the most rows, and as many more as it wants.
_SPARE_SHARE = 5


async def supply_rows(
    attempt: Attempt, supplied: SuppliedSearch, arguments: Row, max_rows: int, services: InstanceServices
) -> None:
    """Answer a request with the rows in the ranges of `describe_ranges` in `core/native/src/exec/locking.rs`."""
    ctx, tx, search = attempt.run.ctx, attempt.run.tx, supplied.search
    assert tx is not None
    table, wanted, ranges = search.table, arguments[0], list(_read_ranges(supplied, arguments[1:]))
    keys, rows, is_partial = tx.engine.keys_of(table), list[Row](), False
    if supplied.is_key_lookup and _reads_newest(supplied, tx):
        for _, key, _ in ranges:
            if (row := await find_unique(tx, table, table.key_index, keys.values_key(key))) is not None:
                rows += duplicates_of(tx, table, key) or (row,)
    else:
        is_ordered = len(search.scans) == 1 and len(ranges) <= _RANGES_PER_QUERY
        is_ordered = is_ordered and all(
            has_stored_order(table, at) or at in search.fixed for at in search.index.positions
        )
        limit = min(max_rows, wanted + max_rows // _SPARE_SHARE) if is_ordered and wanted is not None else max_rows
        rows = await _query(supplied, ranges, limit, is_ordered=is_ordered, run=(services, ctx, tx))
        is_partial = len(rows) >= limit
        rows = rows if is_ordered or not is_partial else []
    time_slice = TimeSlice(ctx)
    for start in range(0, len(rows) or 1, _ROWS_PER_STEP):
        part = [(keys.row_key(row), row) for row in rows[start : start + _ROWS_PER_STEP]]
        attempt.execution.supply(part, keys.number_kinds, is_partial)
        if time_slice.is_over():
            await time_slice.yield_now()
    attempt.execution.answer((), 0 if table.temporary else WAITING_WORK)


def _reads_newest(supplied: SuppliedSearch, tx: Transaction) -> bool:
    return not (supplied.reads_view and tx.has_lasting_view)


def _read_ranges(supplied: SuppliedSearch, values: Row) -> Iterator[IndexRange]:
    at = 0
    while at < len(values):
        number, length = values[at : at + 2]
        at += length + 5
        yield supplied.search.scans[number][0], values[at - length - 3 : at - 3], values[at - 3 : at]


async def _query(
    supplied: SuppliedSearch,
    ranges: Sequence[IndexRange],
    limit: int,
    *,
    is_ordered: bool,
    run: tuple[InstanceServices, SessionContext, Transaction],
) -> list[Row]:
    """Return at most about `limit` rows. The columns that the program doesn't read are NULL."""
    (services, ctx, tx), search, table = run, supplied.search, supplied.search.table
    positions = sorted(
        {*range(supplied.width), *table.key_positions, *(at for index, _ in search.scans for at in index.positions)}
    )
    places = [positions.index(at) if at in positions else None for at in range(len(table.columns))]
    found, time_slice, seen = list[Row](), TimeSlice(ctx), set[Row]()
    get_key = tx.engine.keys_of(table).key_values
    for start in range(0, len(ranges), _RANGES_PER_QUERY):
        part = ranges[start : start + _RANGES_PER_QUERY]
        query = compile_range_query(
            search, part, positions, limit, make_runtime_context(services, ctx), is_ordered=is_ordered
        )
        try:
            result = await run_query(
                tx,
                query.sql,
                bind_sources(query.sources, ctx, tx, ()),
                tables=[table],
                latest=_reads_newest(supplied, tx),
            )
        except duckdb.Error as error:
            raise map_duckdb_error(error) from error
        for picked in result.rows:
            row = tuple([None if at is None else picked[at] for at in places])
            if len(ranges) <= _RANGES_PER_QUERY or get_key(row) not in seen:
                found.append(row)
                seen.add(get_key(row))
            if time_slice.is_over():
                await time_slice.yield_now()
        if len(found) >= limit:
            break
    return found
