"""A transaction's DuckDB queries, run on its read view or the newest state with its write set overlaid."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import ExitStack, suppress
from typing import Any, Never

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.collations.keys import get_keys_version, has_irregular_chars
from aurora_mysql.catalog.duckdb_schema import key_collations, match_condition, quote
from aurora_mysql.catalog.model import Column, Table
from aurora_mysql.catalog.values.value_types import StorageValue
from aurora_mysql.catalog.values.wide_decimal import is_wide, to_bignum
from aurora_mysql.core._native import Rows
from aurora_mysql.engine.columnstore.snapshot import (
    QueryResult,
    describe,
)
from aurora_mysql.engine.columnstore.statement_cache import prepare_query
from aurora_mysql.engine.keys import make_picker
from aurora_mysql.engine.rows.duckdb_values import convert_fetched, fetch_batches, to_duckdb_param
from aurora_mysql.engine.rowstore.lookup import MAX_ROWS, IndexColumns, NotLoadedError
from aurora_mysql.engine.rowstore.page_waits import read_cached
from aurora_mysql.engine.transaction.arrow_results import read_arrow_batch, rebuild_duckdb_error
from aurora_mysql.engine.transaction.duckdb_calls import call_duckdb, with_cursor
from aurora_mysql.engine.transaction.query_cursor import open_cursor
from aurora_mysql.engine.transaction.row_reads import open_table
from aurora_mysql.engine.transaction.statement_view import StatementView
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import (
    WriteInput,
    add_batch,
    count_fetched_rows,
    create_spool,
    read_batches,
    unpack_if_small,
)
from aurora_mysql.redo.record import Row
from aurora_mysql.util.closing_stream import ClosingStream

#: Rows per batch of a streamed result.
STREAM_BATCH_ROWS = 2048

#: DuckDB types that Arrow represents without conversion.
_ARROW_NATIVE_TYPES = frozenset(
    (
        *("TINYINT", "SMALLINT", "INTEGER", "BIGINT", "UTINYINT", "USMALLINT", "UINTEGER", "UBIGINT"),
        *("BOOLEAN", "FLOAT", "DOUBLE", "VARCHAR", "BLOB", "DATE", "TIMESTAMP", "INTERVAL"),
    )
)


class QueryStream:
    """A result fetched in batches. Exhaust it or call :meth:`aclose`; the transaction reads nothing else meanwhile."""

    def __init__(self, names: list[str], types: list[str], batches: AsyncIterator[list[Row]]) -> None:
        self.names = names
        self.types = types
        self._batches = batches

    def __aiter__(self) -> AsyncIterator[list[Row]]:
        return self._batches

    async def aclose(self) -> None:
        await self._batches.aclose()  # type: ignore[attr-defined]


class EncodedStream[T]:
    """A stream of batches that worker threads have encoded.

    `is_complete` means that `first` is the only batch. Exhaust the stream or call :meth:`aclose`; the transaction reads
    nothing else meanwhile.
    """

    def __init__(self, first: T | None, is_complete: bool, batches: AsyncIterator[T]) -> None:
        self.first = first
        self.is_complete = is_complete
        self._batches = batches

    def __aiter__(self) -> AsyncIterator[T]:
        return self._batches

    async def aclose(self) -> None:
        await self._batches.aclose()  # type: ignore[attr-defined]


async def run_query(
    tx: Transaction,
    sql: str,
    params: Sequence[object] = (),
    *,
    tables: Sequence[Table],
    latest: bool = False,
    relations: Mapping[str, pa.Table] | None = None,
    view: StatementView | None = None,
) -> QueryResult:
    """Run a DuckDB SELECT over `tables` (named ``t<id>``) with $1..$n bound to `params`.

    The query sees this transaction's writes on top of its snapshot or, with `latest`, of the newest committed
    state. Instead of either, it can read through a statement's `view`. `relations` are additional Arrow tables by
    name, such as system tables, or a `ViewedTable`.

    Raises:
        MySQLError: 1317 if killed.
        duckdb.Error: if the query fails.
    """

    def run(cursor: duckdb.DuckDBPyConnection) -> QueryResult:
        cursor.execute(*prepare_query(cursor, sql, params))
        names, types = describe(cursor)
        return QueryResult(names, types, convert_fetched(cursor.fetchall(), types))

    async with open_cursor(tx, sql, params, tables, latest, relations, view) as cursor:
        return await call_duckdb(tx, cursor, run)


async def query_value(tx: Transaction, sql: str, params: Sequence[object]) -> Any:
    """Return the value of a query without tables, which may run while the transaction streams another result."""

    def run(cursor: duckdb.DuckDBPyConnection) -> object:
        cursor.execute(*prepare_query(cursor, sql, params))
        return convert_fetched(cursor.fetchall(), describe(cursor)[1])[0][0]

    return await with_cursor(tx, run, ())


def has_wide_rows(tx: Transaction, tables: Sequence[Table]) -> bool:
    """Return True if a batch of :func:`query_stream` may be too large for a write, which needs a spool instead."""
    return count_fetched_rows(tx, tables) < STREAM_BATCH_ROWS


async def query_for_write(
    tx: Transaction,
    sql: str,
    params: Sequence[object] = (),
    *,
    tables: Sequence[Table],
    latest: bool = False,
    relations: Mapping[str, pa.Table] | None = None,
    order: Sequence[int] = (),
    is_keyed: bool = False,
) -> WriteInput:
    """Run :func:`run_query` for a result that may be large, and sort it as `RowSpool` does. Raises 1114."""

    def run(cursor: duckdb.DuckDBPyConnection) -> WriteInput:
        relation = _relation(cursor, sql, params)
        spool = create_spool(tx.engine, order, is_keyed=is_keyed)
        types = [str(kind) for kind in relation.types]
        fetched_rows = _limit_fetch(relation, STREAM_BATCH_ROWS, wide_rows)
        if all(kind in _ARROW_NATIVE_TYPES or kind.startswith("DECIMAL") for kind in types):
            are_decimal = [kind.startswith("DECIMAL") for kind in types]
            with relation.to_arrow_reader(fetched_rows) as reader:
                try:
                    for batch in reader:
                        add_batch(spool, batch, are_decimal)
                except OSError as error:
                    raise rebuild_duckdb_error(str(error)) from None
        else:
            cursor.execute(*prepare_query(cursor, sql, params))
            while rows := cursor.fetchmany(fetched_rows):
                spool.add_rows(Rows(convert_fetched(rows, types)))
        return unpack_if_small(spool)

    wide_rows = count_fetched_rows(tx, tables)
    async with open_cursor(tx, sql, params, tables, latest, relations) as cursor:
        return await call_duckdb(tx, cursor, run)


async def query_stream(
    tx: Transaction,
    sql: str,
    params: Sequence[object] = (),
    *,
    tables: Sequence[Table],
    latest: bool = False,
    relations: Mapping[str, pa.Table] | None = None,
    view: StatementView | None = None,
) -> QueryStream:
    """Run :func:`run_query` and stream the result in batches, to bound its memory."""
    reading = open_cursor(tx, sql, params, tables, latest, relations, view)
    cursor = await reading.__aenter__()

    def start(cursor: duckdb.DuckDBPyConnection) -> tuple[list[str], list[str], list[Row]]:
        cursor.execute(*prepare_query(cursor, sql, params))
        names, types = describe(cursor)
        return names, types, convert_fetched(cursor.fetchmany(STREAM_BATCH_ROWS), types)

    try:
        names, types, first = await call_duckdb(tx, cursor, start)
    except BaseException as error:
        await reading.__aexit__(type(error), error, error.__traceback__)
        raise

    async def batches() -> AsyncIterator[list[Row]]:
        rows = first
        while rows:
            yield rows
            if len(rows) < STREAM_BATCH_ROWS:
                break
            rows = await call_duckdb(tx, cursor, lambda c: convert_fetched(c.fetchmany(STREAM_BATCH_ROWS), types))

    async def release() -> None:
        await reading.__aexit__(None, None, None)

    if len(first) < STREAM_BATCH_ROWS:
        # The result is complete, so release the cursor now.
        await reading.__aexit__(None, None, None)
        return QueryStream(names, types, _one_batch(first))
    return QueryStream(names, types, ClosingStream(batches(), release))


async def query_encoded[T](
    tx: Transaction,
    sql: str,
    params: Sequence[object] = (),
    *,
    tables: Sequence[Table],
    encode: Callable[[pa.RecordBatch], T],
    batch_rows: int,
    latest: bool = False,
    relations: Mapping[str, pa.Table] | None = None,
    view: StatementView | None = None,
) -> EncodedStream[T]:
    """Run :func:`run_query` and stream what `encode` returns for each Arrow batch.

    `encode` runs on a worker thread. The next batch is prefetched, so two are in memory.
    """
    reading = open_cursor(tx, sql, params, tables, latest, relations, view)
    cursor = await reading.__aenter__()
    loop = asyncio.get_running_loop()
    readers = ExitStack()
    wide_rows = count_fetched_rows(tx, tables)

    def step(reader: pa.RecordBatchReader) -> T | None:
        if (batch := read_arrow_batch(reader)) is None:
            return None
        return encode(batch) if batch.num_rows else step(reader)

    def start(cursor: duckdb.DuckDBPyConnection) -> tuple[pa.RecordBatchReader, T | None, T | None]:
        relation = _relation(cursor, sql, params)
        reader = readers.enter_context(relation.to_arrow_reader(_limit_fetch(relation, batch_rows, wide_rows)))
        first = step(reader)
        second = None if first is None else step(reader)
        if second is None:
            readers.close()
        return reader, first, second

    async def release() -> None:
        abandoned = tx.engine.abandoned_queries
        try:
            if cursor in abandoned:
                abandoned.run_when_idle(cursor, readers.close)
            else:
                closing = loop.run_in_executor(tx.engine.executor, readers.close)
                abandoned.add(cursor, closing)  # If this task is cancelled, the cursor's next use waits for the call.
                await asyncio.shield(closing)
        finally:
            await reading.__aexit__(None, None, None)

    try:
        reader, first, second = await call_duckdb(tx, cursor, start)
    except BaseException:
        await release()
        raise
    if second is None:
        # The result is complete, so release the cursor now.
        await reading.__aexit__(None, None, None)
        return EncodedStream(first, True, _no_batches())

    async def batches() -> AsyncIterator[T]:
        prefetch: asyncio.Future[T | None] | None = None
        try:
            assert first is not None
            yield first
            batch: T | None = second
            while batch is not None:
                prefetch = loop.create_task(call_duckdb(tx, cursor, lambda _: step(reader)))
                yield batch
                batch = await prefetch
        finally:
            if prefetch is not None and not prefetch.done():
                await asyncio.wait([prefetch])
                prefetch.exception()

    return EncodedStream(first, False, ClosingStream(batches(), release))


async def find_by_columns(
    tx: Transaction,
    table: Table,
    columns: Sequence[str],
    values: Sequence[StorageValue],
    collations: Sequence[str | None],
) -> list[Row]:
    """Return the result of :func:`spool_by_columns` as one list."""
    found = await spool_by_columns(tx, table, columns, values, collations)
    return [row async for batch in read_batches(found) for row in batch]


async def spool_by_columns(
    tx: Transaction,
    table: Table,
    columns: Sequence[str],
    values: Sequence[StorageValue],
    collations: Sequence[str | None],
) -> WriteInput:
    """Return the newest committed and own rows whose `columns` may equal `values`, for a foreign key.

    `collations` are the parent table's key collations. The caller compares the keys of the rows.
    """
    indexed = None if table.temporary else IndexColumns.of(table, columns)
    # Older keys tell apart irregular strings that a parent with newer keys takes as equal.
    # Only the applier finds out whether a table has such strings, so the row store may be ahead of that knowledge.
    index_may_miss = any(
        get_keys_version(own) < get_keys_version(parent)
        for own, parent in zip(key_collations(table, columns), collations, strict=True)
    )
    if indexed is not None and not index_may_miss:
        with suppress(NotLoadedError):
            if (found := await _search_row_store(tx, table, indexed, values)) is not None:
                return found

    def find(cursor: duckdb.DuckDBPyConnection) -> WriteInput:
        # The flag is read this late because overlaying the transaction's own rows can set it.
        is_flagged = tx.engine.irregular_values.has_strings(table.id)
        conditions, params = [], []
        for number, (name, value, collation) in enumerate(zip(columns, values, collations, strict=True), 1):
            column = table.columns[table.position[name.lower()]]
            is_irregular = is_flagged or (isinstance(value, str) and has_irregular_chars(value, column.type.collation))
            wanted, param = _bind_value(column, number, value)
            conditions.append(match_condition(column, collation, quote(name), wanted, is_irregular=is_irregular))
            params.append(param)
        names = ", ".join(quote(c.name) for c in table.columns)
        sql = f"SELECT {names} FROM {table.physical_name} WHERE {' AND '.join(conditions)}"
        cursor.execute(*prepare_query(cursor, sql, params))
        spool = create_spool(tx.engine)
        for rows in fetch_batches(cursor):
            spool.add_rows(Rows(rows))
        return unpack_if_small(spool)

    # Only values that are compared without a collation can use an index, and for those `find` runs the same search.
    plain = [(name, value) for name, value in zip(columns, values, strict=True) if not isinstance(value, str)]
    search = f"FROM {table.physical_name} WHERE true" + "".join(f" AND {quote(name)} = ?" for name, _ in plain)
    async with open_cursor(tx, search, [value for _, value in plain], [table], latest=True) as cursor:
        return await call_duckdb(tx, cursor, find)


async def _search_row_store(
    tx: Transaction, table: Table, columns: IndexColumns, values: Sequence[StorageValue]
) -> list[Row] | None:
    """Return the newest committed and own rows with some values, unless they are many. Raises NotLoadedError."""
    view, wanted = await open_table(tx, table, latest=True), columns.normal(values)
    if view is None:
        return None
    found = await read_cached(tx.engine.executor, lambda: columns.having(wanted).find(view.stored, view.lsn), tx.ctx)
    if found is None or not view.own or None in wanted:
        return None if found is None else list(found)
    name, pick = f"values {columns.positions}", make_picker(columns.positions)
    return await view.own.try_overlay(found, name, lambda row: columns.normal(pick(row)), wanted, MAX_ROWS)


def _bind_value(column: Column, number: int, value: Any) -> tuple[str, object]:
    """Return the SQL and the value of parameter `number`, which is compared with `column`."""
    if is_wide(column.type):
        return f"CAST(${number} AS BIGNUM)", to_bignum(value)
    return f"${number}", to_duckdb_param(value)


def _relation(cursor: duckdb.DuckDBPyConnection, sql: str, params: Sequence[object]) -> duckdb.DuckDBPyRelation:
    query, unbound = prepare_query(cursor, sql, params)
    return cursor.sql(query, params=unbound)


def _limit_fetch(relation: duckdb.DuckDBPyRelation, usual_rows: int, wide_rows: int) -> int:
    """Return how many rows to fetch at a time. The tables' rows can widen the result only if it has strings."""
    is_limited = wide_rows < usual_rows and any(str(kind) in ("VARCHAR", "BLOB") for kind in relation.types)
    return wide_rows if is_limited else usual_rows


async def _no_batches() -> AsyncIterator[Never]:
    return
    yield


async def _one_batch(rows: list[Row]) -> AsyncIterator[list[Row]]:
    if rows:
        yield rows
