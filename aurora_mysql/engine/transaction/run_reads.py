"""Decides when DuckDB reads a table's runs instead of its columnar copy, and gives it the runs as a relation."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack
from functools import partial

import duckdb

from aurora_mysql.catalog.duckdb_schema import key_column_name
from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import RunView, StoreError
from aurora_mysql.engine.columnstore.arrow_slots import ArrowSlots
from aurora_mysql.engine.columnstore.file_errors import FileAccessError, ScanStoppedError, convert_file_failure
from aurora_mysql.engine.columnstore.snapshot import install_overlay, put_source
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.engine.keys import Key, project_normalized
from aurora_mysql.engine.rowstore.key_ranges import FULL_SCAN
from aurora_mysql.engine.rowstore.page_waits import convert_fetch_error
from aurora_mysql.engine.rowstore.run_source import RunSource
from aurora_mysql.engine.rowstore.store_file import NEWEST
from aurora_mysql.engine.transaction.duckdb_calls import with_cursor
from aurora_mysql.engine.transaction.table_loads import require_in_row_store
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.util.lsn import Lsn


async def select_for_runs(tx: Transaction, tables: Sequence[Table]) -> list[Table]:
    """Return those of `tables` whose runs the session scans, once the row store has them. Raises 1317."""
    if tx.uses_columnar_copy:
        return []
    stored = [table for table in {table.id: table for table in tables}.values() if not table.temporary]
    selected = [table for table in stored if await require_in_row_store(tx, table)]
    tx.engine.run_scans.fallbacks += len(stored) - len(selected)
    return selected


def try_open_runs(tx: Transaction, table: Table, lsn: Lsn, stack: ExitStack) -> RunSource | None:
    """Return a table's rows as of `lsn`, which last until `stack` ends, or None if the row store lacks them.

    `lsn` is NEWEST, the collected LSN, or that of an open read view.
    """
    engine = tx.engine
    lsn = engine.visible_lsn if lsn == NEWEST else lsn
    stored = engine.row_store.table(table.id)
    if stored is None or stored.keys.table is not table or (copy := stored.copy) is None or not copy.is_complete:
        return None
    lacks_commit = copy.waiting_lsn is not None and copy.waiting_lsn <= lsn
    if lacks_commit or copy.layout is not copy.last_layout or (view := RunView.open(copy.native, lsn)) is None:
        return None
    stored.hits += 1
    source = RunSource(engine.run_scans, copy, view, engine.layout_of(table), tx.ctx)
    stack.callback(_close, tx, source)
    return source


def _close(tx: Transaction, source: RunSource) -> None:
    source.close()
    if isinstance(source.failure, StoreError):
        tx.engine.row_store.file.on_failure(source.copy.store, source.failure)
    elif source.failure is not None:
        source.copy.on_failure(source.failure)


def open_selected(tx: Transaction, tables: Sequence[Table], lsn: Lsn, stack: ExitStack) -> dict[int, RunSource]:
    """Return by table id the runs of the result of :func:`select_for_runs`, apart from those that lack `lsn`."""
    lsn = tx.engine.visible_lsn if lsn == NEWEST and tables else lsn
    sources = {table.id: source for table in tables if (source := try_open_runs(tx, table, lsn, stack)) is not None}
    tx.engine.run_scans.fallbacks += len(tables) - len(sources)
    return sources


def put_runs(slots: ArrowSlots, source: RunSource) -> str:
    """Return a relation that can be read in place of the source's table. Call on a worker thread."""
    source.record_values()
    return put_source(slots, source.layout, source)


async def read_committed_rows[T](
    tx: Transaction, work: Callable[[duckdb.DuckDBPyConnection], T], tables: Sequence[Table]
) -> T:
    """Run :func:`with_cursor` for queries of `tables` by their physical names, which see at least the applied commits.

    `work` must fetch its results.
    """

    def run(cursor: duckdb.DuckDBPyConnection) -> T:
        slots = tx.engine.column_store.get_slots(cursor)
        cursor.execute(parse_cached(cursor, "BEGIN"))
        for source in sources.values():
            install_overlay(slots, source.layout.table, source.layout, {}, source=put_runs(slots, source))
        return work(cursor)

    with ExitStack() as stack:
        if not (sources := open_selected(tx, await select_for_runs(tx, tables), NEWEST, stack)):
            return await with_cursor(tx, work, tables)
        try:
            others = [table for table in tables if table.id not in sources]
            return await with_cursor(tx, run, others, begins_transaction=True)
        except duckdb.Error as error:
            raise convert_file_failure(error) or error from None


async def read_on_worker[T](tx: Transaction, read: Callable[[], T]) -> T:
    """Run a read of a source that doesn't pass through DuckDB. Raises 1317 or 1030."""
    try:
        with Waiting(tx.ctx, Wait.DISK_READ):
            return await asyncio.get_running_loop().run_in_executor(tx.engine.executor, read)
    except ScanStoppedError:
        raise mysql_error(ER.QUERY_INTERRUPTED) from None
    except FileAccessError as error:
        raise convert_fetch_error(error.__cause__) from None


async def fetch_from_runs(
    tx: Transaction, table: Table, columns: Sequence[str], values: Collection[Key], lsn: Lsn
) -> list[Row] | None:
    """Return the rows as of `lsn` that have one of the normalized `values` in the `columns` of a unique key.

    This serves the lookups that the row store has declined, such as those of long rows. It returns None if the row
    store lacks the rows, or has no index for them and the session may use the copy. Raises 1317 or 1030.
    """
    bounds = {key_column_name(table, name): [(one[at], one[at]) for one in values] for at, name in enumerate(columns)}
    normalized, wanted = project_normalized(table, [table.position[name.lower()] for name in columns]), set(values)

    def fetch(source: RunSource) -> list[Row] | None:
        found, search = list[Row](), source.plan_search(bounds)
        if search is FULL_SCAN and tx.uses_columnar_copy:
            return None
        try:
            for rows in source.read_rows(search):
                found += rows.take([at for at, value in enumerate(normalized.select(rows)) if value in wanted])
        except FileAccessError:
            if source.failure is None:
                raise
            return None  # the failure is reported when the source is closed
        return found

    with ExitStack() as stack:
        source = try_open_runs(tx, table, lsn, stack)
        return None if source is None else await read_on_worker(tx, partial(fetch, source))
