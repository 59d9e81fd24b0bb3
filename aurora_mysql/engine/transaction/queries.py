"""A transaction's DuckDB queries, run on its read view or the newest state with its write set overlaid."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Hashable, Mapping, Sequence
from contextlib import asynccontextmanager
from decimal import Decimal
from functools import partial
from typing import Any, Generic, TypeVar

import duckdb

from aurora_mysql.catalog.collations.keys import has_irregular_chars
from aurora_mysql.catalog.duckdb_schema import match_condition, quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.snapshot import Overlay, QueryResult, Snapshot, describe, install_overlay
from aurora_mysql.engine.columnstore.statement_cache import parse_cached, prepare_query
from aurora_mysql.engine.rows.duckdb_values import convert_fetched, to_duckdb_param
from aurora_mysql.engine.state import OpenTransaction
from aurora_mysql.engine.transaction.read_view import TransactionView
from aurora_mysql.redo.column_rows import ColumnRows
from aurora_mysql.redo.record import Row
from aurora_mysql.util.closing_stream import ClosingStream

_T = TypeVar("_T")

#: Rows per batch of a streamed result.
STREAM_BATCH_ROWS = 2048
#: A query that takes less time than this has not filled DuckDB's memory.
_MIN_SPILL_S = 0.02
#: Maximum cached SQL variants per query. Its parameter types rarely vary.
_MAX_SQL_VARIANTS = 4

#: DuckDB types that Arrow represents without conversion.
_ARROW_NATIVE_TYPES = frozenset(
    (
        *("TINYINT", "SMALLINT", "INTEGER", "BIGINT", "UTINYINT", "USMALLINT", "UINTEGER", "UBIGINT"),
        *("BOOLEAN", "FLOAT", "DOUBLE", "VARCHAR", "BLOB", "DATE", "TIMESTAMP"),
    )
)

#: Message prefixes of DuckDB errors, which Arrow passes on as plain text.
_ARROW_ERRORS: dict[str, type[duckdb.Error]] = {
    "INTERRUPT Error": duckdb.InterruptException,
    "Out of Range Error": duckdb.OutOfRangeException,
    "Conversion Error": duckdb.ConversionException,
    "Out of Memory Error": duckdb.OutOfMemoryException,
}


class QueryStream:
    """A result fetched in batches. Exhaust it or call :meth:`aclose`; the transaction reads nothing else meanwhile."""

    def __init__(self, names: list[str], types: list[str], batches: AsyncIterator[list[tuple[Any, ...]]]) -> None:
        self.names = names
        self.types = types
        self._batches = batches

    def __aiter__(self) -> AsyncIterator[list[tuple[Any, ...]]]:
        return self._batches

    async def aclose(self) -> None:
        await self._batches.aclose()  # type: ignore[attr-defined]


class ProjectedStream(Generic[_T]):
    """A stream of batches of one computed column, built on worker threads.

    `is_complete` means that `first` is the only batch. Exhaust the stream or call :meth:`aclose`; the transaction reads
    nothing else meanwhile.
    """

    def __init__(self, first: _T | None, is_complete: bool, batches: AsyncIterator[_T]) -> None:
        self.first = first
        self.is_complete = is_complete
        self._batches = batches

    def __aiter__(self) -> AsyncIterator[_T]:
        return self._batches

    async def aclose(self) -> None:
        await self._batches.aclose()  # type: ignore[attr-defined]


class TransactionQueries(TransactionView):
    async def query(
        self,
        sql: str,
        params: Sequence[Any] = (),
        *,
        tables: Sequence[Table],
        latest: bool = False,
        relations: Mapping[str, Any] | None = None,
    ) -> QueryResult:
        """Run a DuckDB SELECT over `tables` (named ``t<id>``) with $1..$n bound to `params`.

        The query sees this transaction's writes on top of its snapshot or, with `latest`, of the newest committed
        state. `relations` are additional Arrow tables by name, such as system tables.

        Raises:
            MySQLError: 1317 if killed.
            duckdb.Error: if the query fails.
        """

        def run(cursor: duckdb.DuckDBPyConnection) -> QueryResult:
            cursor.execute(*prepare_query(cursor, sql, params))
            names, types = describe(cursor)
            return QueryResult(names, types, convert_fetched(cursor.fetchall(), types))

        async with self._reading(tables, latest, relations) as cursor:
            return await self._call(cursor, run)

    async def query_columns(
        self,
        sql: str,
        params: Sequence[Any] = (),
        *,
        tables: Sequence[Table],
        latest: bool = False,
        relations: Mapping[str, Any] | None = None,
    ) -> QueryResult | ColumnRows:
        """Run :meth:`query`, but return columns if Arrow represents all result types exactly."""

        def run(cursor: duckdb.DuckDBPyConnection) -> QueryResult | ColumnRows:
            relation = _relation(cursor, sql, params)
            types = [str(kind) for kind in relation.types]
            if all(kind in _ARROW_NATIVE_TYPES or kind.startswith("DECIMAL") for kind in types):
                return ColumnRows(relation.to_arrow_table())
            return QueryResult(relation.columns, types, convert_fetched(relation.fetchall(), types))

        async with self._reading(tables, latest, relations) as cursor:
            return await self._call(cursor, run)

    async def rows_of(self, columns: ColumnRows) -> list[Row]:
        """Convert a result of :meth:`query_columns` to the rows that :meth:`query` would return."""

        def run(cursor: duckdb.DuckDBPyConnection) -> list[Row]:
            relation = cursor.from_arrow(columns.table)
            return convert_fetched(relation.fetchall(), [str(kind) for kind in relation.types])

        return await self._with_cursor(run)

    async def query_stream(
        self,
        sql: str,
        params: Sequence[Any] = (),
        *,
        tables: Sequence[Table],
        latest: bool = False,
        relations: Mapping[str, Any] | None = None,
    ) -> QueryStream:
        """Run :meth:`query` and stream the result in batches, to bound its memory."""
        reading = self._reading(tables, latest, relations)
        cursor = await reading.__aenter__()

        def start(cursor: duckdb.DuckDBPyConnection) -> tuple[list[str], list[str], list[tuple[Any, ...]]]:
            cursor.execute(*prepare_query(cursor, sql, params))
            names, types = describe(cursor)
            return names, types, convert_fetched(cursor.fetchmany(STREAM_BATCH_ROWS), types)

        try:
            names, types, first = await self._call(cursor, start)
        except BaseException as error:
            await reading.__aexit__(type(error), error, error.__traceback__)
            raise

        async def batches() -> AsyncIterator[list[tuple[Any, ...]]]:
            rows = first
            while rows:
                yield rows
                if len(rows) < STREAM_BATCH_ROWS:
                    break
                rows = await self._call(cursor, lambda c: convert_fetched(c.fetchmany(STREAM_BATCH_ROWS), types))

        async def release() -> None:
            await reading.__aexit__(None, None, None)

        if len(first) < STREAM_BATCH_ROWS:
            # The result is complete, so release the cursor now.
            await reading.__aexit__(None, None, None)
            return QueryStream(names, types, _one_batch(first))
        return QueryStream(names, types, ClosingStream(batches(), release))

    async def query_projected(
        self,
        sql: str,
        params: Sequence[Any] = (),
        *,
        tables: Sequence[Table],
        project: Callable[[list[str]], Sequence[str] | None],
        finish: Callable[[Any], _T],
        batch_rows: int,
        sql_cache: dict[Hashable, str],
        latest: bool = False,
        relations: Mapping[str, Any] | None = None,
    ) -> ProjectedStream[_T] | None:
        """Stream one column that is computed from a query's result.

        `project` receives the query's column types and returns select lists, each applied to the previous one. If it
        returns None, so does this method, without reading. `sql_cache` keeps the resulting SQL, because asking DuckDB
        for the types costs as much as planning the query.

        `finish` turns an Arrow array into a batch on a worker thread. The next batch is prefetched, so two are in
        memory.
        """
        reading = self._reading(tables, latest, relations)
        cursor = await reading.__aenter__()
        loop = asyncio.get_running_loop()

        def step(reader: Any) -> _T | None:
            try:
                batch = reader.read_next_batch()
            except StopIteration:
                return None
            except OSError as error:
                raise _duckdb_error(str(error)) from None
            return finish(batch.column(0)) if batch.num_rows else step(reader)

        def start(cursor: duckdb.DuckDBPyConnection) -> tuple[Any, _T | None, _T | None] | None:
            kinds = tuple(map(type, params))
            text = sql_cache.get(kinds)
            if text is None:
                projections = project([str(kind) for kind in _relation(cursor, sql, params).types])
                if projections is None:
                    return None
                text = sql
                for projection in projections:
                    text = f"SELECT {projection} FROM ({text})"
                if (
                    Decimal not in kinds and len(sql_cache) < _MAX_SQL_VARIANTS
                ):  # a decimal's type depends on its digits
                    sql_cache[kinds] = text
            reader = _relation(cursor, text, params).to_arrow_reader(batch_rows)
            try:
                first = step(reader)
                second = None if first is None else step(reader)
            except BaseException:
                reader.close()
                raise
            if second is None:
                reader.close()
            return reader, first, second

        try:
            started = await self._call(cursor, start)
        except BaseException as error:
            await reading.__aexit__(type(error), error, error.__traceback__)
            raise
        if started is None or started[2] is None:
            # The result is complete, so release the cursor now.
            await reading.__aexit__(None, None, None)
            return None if started is None else ProjectedStream(started[1], True, _no_batches())
        reader, first, second = started

        async def batches() -> AsyncIterator[_T]:
            prefetch: asyncio.Future[_T | None] | None = None
            try:
                assert first is not None
                yield first
                batch = second
                while batch is not None:
                    prefetch = loop.create_task(self._call(cursor, lambda _: step(reader)))
                    yield batch
                    batch = await prefetch
            finally:
                if prefetch is not None and not prefetch.done():
                    await asyncio.wait([prefetch])
                    prefetch.exception()

        async def release() -> None:
            try:
                if cursor in self._engine.abandoned_queries:
                    self._engine.abandoned_queries.run_when_idle(cursor, reader.close)
                else:
                    await loop.run_in_executor(self._engine.executor, reader.close)
            finally:
                await reading.__aexit__(None, None, None)

        return ProjectedStream(first, False, ClosingStream(batches(), release))

    async def find_by_columns(
        self, table: Table, columns: Sequence[str], values: Sequence[Any], collations: Sequence[str | None]
    ) -> list[Row]:
        """Return the newest committed and own rows whose `columns` may equal `values`, for a foreign key.

        `collations` are the parent table's key collations. The caller compares the keys of the rows.
        """

        def find(cursor: duckdb.DuckDBPyConnection) -> list[Row]:
            # The flag is read this late because overlaying the transaction's own rows can set it.
            is_flagged = self._engine.irregular_values.has_strings(table.id)
            conditions = []
            for number, (name, value, collation) in enumerate(zip(columns, values, collations, strict=True), 1):
                column = table.columns[table.position[name.lower()]]
                is_irregular = is_flagged or (
                    isinstance(value, str) and has_irregular_chars(value, column.type.collation)
                )
                conditions.append(
                    match_condition(column, collation, quote(name), f"${number}", is_irregular=is_irregular)
                )
            names = ", ".join(quote(c.name) for c in table.columns)
            sql = f"SELECT {names} FROM {table.physical_name} WHERE {' AND '.join(conditions)}"
            cursor.execute(*prepare_query(cursor, sql, [to_duckdb_param(v) for v in values]))
            return convert_fetched(cursor.fetchall(), describe(cursor)[1])

        async with self._reading([table], latest=True) as cursor:
            return await self._call(cursor, find)

    @asynccontextmanager
    async def _reading(
        self, tables: Sequence[Table], latest: bool, relations: Mapping[str, Any] | None = None
    ) -> AsyncIterator[duckdb.DuckDBPyConnection]:
        engine, began_s = self._engine, time.monotonic()
        async with self._reading_tables(tables, latest) as cursor:
            engine.column_store.scans.add_query([engine.table_sizes.get_last_estimate(table) for table in tables])
            for name, relation in (relations or {}).items():
                cursor.register(name, relation)
            try:
                yield cursor
            finally:
                for name in relations or ():
                    engine.abandoned_queries.run_when_idle(cursor, partial(cursor.unregister, name))
        if time.monotonic() - began_s > _MIN_SPILL_S:
            await asyncio.get_running_loop().run_in_executor(engine.executor, engine.column_store.scans.check_spill)

    @asynccontextmanager
    async def _reading_tables(self, tables: Sequence[Table], latest: bool) -> AsyncIterator[duckdb.DuckDBPyConnection]:
        engine = self._engine
        for table in tables:
            await self.use_table(table)
        # A query that reads no table only computes expressions. As in InnoDB, it must not open the read view.
        if tables and self._consistent and not latest:
            snapshot = await self._view(*tables)
            try:
                await self._refresh_overlays(snapshot, tables)
                yield snapshot.cursor
            finally:
                if snapshot.cursor in engine.abandoned_queries:
                    self._leave_snapshot(snapshot)
            return
        last_lsn = max((engine.row_store.last_lsn(t.id) for t in tables), default=0)
        if last_lsn > engine.applied_lsn:
            await engine.apply_queue.wait(last_lsn)
        dirty = self.isolation == "READ-UNCOMMITTED" and not latest
        for table in tables if dirty else ():
            engine.native.recall_writers(table.id)
        writers: list[OpenTransaction] = [*engine.transactions.values()] if dirty else [self]
        own = [t for t in tables if t.temporary or any(tx.writes_to(t) for tx in writers)]
        cursor = await self._borrow_with_overlay(own, writers)
        try:
            yield cursor
        finally:
            end: Callable[[], object] = partial(engine.column_store.release, cursor)
            if own:
                end = partial(engine.executor.submit, self._end_cursor, cursor, [t.id for t in own])
            engine.abandoned_queries.run_when_idle(cursor, end)

    async def _borrow_with_overlay(
        self, own: Sequence[Table], writers: Sequence[OpenTransaction]
    ) -> duckdb.DuckDBPyConnection:
        """Borrow a cursor that sees the uncommitted rows of `writers` in the tables `own`."""
        engine = self._engine
        if not own:
            return engine.column_store.borrow()
        overlays = [
            (t, engine.layout_of(t), {k: r for tx in writers for k, r in tx.own_rows(t)}, self._base(t)) for t in own
        ]

        overlaid = [t.id for t in own]

        def prepare() -> duckdb.DuckDBPyConnection:
            cursor = engine.column_store.borrow()
            try:
                cursor.execute(parse_cached(cursor, "BEGIN"))
                for table, layout, images, base in overlays:
                    install_overlay(cursor, table, layout, images, base)
            except BaseException:
                self._end_cursor(cursor, overlaid)
                raise
            return cursor

        return await self._made(prepare, lambda cursor: self._end_cursor(cursor, overlaid))

    async def _refresh_overlays(self, snapshot: Snapshot, tables: Sequence[Table]) -> None:
        engine = self._engine
        stale = []
        for table in tables:
            own = self._buffer.tables.get(table.id)
            base = self._base(table)
            version = (0 if own is None else own.version, 0 if base is None else base.version)
            overlay = snapshot.overlays.get(table.id)
            if overlay is not None and overlay.version == version:
                continue
            images = {**snapshot.images(engine.keys_of(table)), **dict(self._buffer.rows(table.id))}
            if images or overlay is not None or base is not None:
                stale.append((table, engine.layout_of(table), images, base))
                snapshot.overlays[table.id] = Overlay(version)
        if stale:

            def install(cursor: duckdb.DuckDBPyConnection) -> None:
                for table, layout, images, base in stale:
                    install_overlay(cursor, table, layout, images, base)

            await self._call(snapshot.cursor, install)


def _relation(cursor: duckdb.DuckDBPyConnection, sql: str, params: Sequence[Any]) -> duckdb.DuckDBPyRelation:
    query, unbound = prepare_query(cursor, sql, params)
    return cursor.sql(query, params=unbound)


def _duckdb_error(text: str) -> duckdb.Error:
    """Rebuild the DuckDB exception from the message that Arrow passed on."""
    for prefix, kind in _ARROW_ERRORS.items():
        if text.startswith(prefix):
            return kind(text)
    return duckdb.Error(text)


async def _no_batches() -> AsyncIterator[Any]:
    return
    yield


async def _one_batch(rows: list[tuple[Any, ...]]) -> AsyncIterator[list[tuple[Any, ...]]]:
    if rows:
        yield rows
