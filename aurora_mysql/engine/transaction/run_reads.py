"""Decides when DuckDB reads a table's runs instead of its columnar copy, and gives it the runs as a relation."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack
from functools import partial
from typing import NamedTuple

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
from aurora_mysql.engine.transaction.table_loads import require_in_row_store, wait_for_runs
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.util.lsn import Lsn


class RunSelection(NamedTuple):
    """The tables whose runs a statement reads. It can't read those in `required` in any other way."""

    tables: list[Table]
    required: list[Table]


async def select_for_runs(
    tx: Transaction, scanned: Sequence[Table], looked_up: Sequence[Table] = (), view_id: int | None = None
) -> RunSelection:
    """Choose the tables whose runs a query reads, and wait until the row store has them.

    Raises:
        MySQLError: 1030 or 1317. StalePlanError: a table was altered or dropped meanwhile.
    """
    engine = tx.engine
    version = None if view_id is None else engine.read_views.get_copies_version(view_id)
    required = engine.columnar_copies.list_lacking(tx.id, _list_stored([*scanned, *looked_up]), version)
    wanted = [] if tx.uses_columnar_copy else [table for table in _list_stored(scanned) if table not in required]
    loaded = [table for table in wanted if await require_in_row_store(tx, table)]
    engine.run_scans.fallbacks += len(wanted) - len(loaded)
    for table in required:
        await wait_for_runs(tx, table)
    return RunSelection(required + loaded, required)


def _list_stored(tables: Sequence[Table]) -> list[Table]:
    return [table for table in {table.id: table for table in tables}.values() if not table.temporary]


def try_open_runs(
    tx: Transaction, table: Table, lsn: Lsn, stack: ExitStack, *, ignores_backlog: bool = False
) -> RunSource | None:
    """Return a table's rows as of `lsn`, which last until `stack` ends, or None if the row store lacks them.

    `lsn` is NEWEST, the collected LSN, or that of an open read view. With `ignores_backlog`, it may lack commits.
    """
    engine = tx.engine
    lsn = engine.visible_lsn if lsn == NEWEST else lsn
    stored = engine.row_store.table(table.id)
    if stored is None or stored.keys.table is not table or (copy := stored.copy) is None or not copy.is_complete:
        return None
    lacks_commit = copy.waiting_lsn is not None and copy.waiting_lsn <= lsn and not ignores_backlog
    if lacks_commit or copy.layout is not copy.last_layout or (view := RunView.open(copy.native, lsn)) is None:
        return None
    stored.hits += 1
    tx.run_scans += 1
    source = RunSource(engine.run_scans, copy, view, lsn, engine.layout_of(table), tx.ctx)
    stack.callback(_close, tx, source)
    return source


def _close(tx: Transaction, source: RunSource) -> None:
    source.close()
    if tx.engine.columnar_copies.may_drop and tx.uses_columnar_copy:
        tx.engine.columnar_copies.get_use(source.layout.table).scanned_rows += source.scanned_rows
    if isinstance(source.failure, StoreError):
        tx.engine.row_store.file.on_failure(source.copy.store, source.failure)
    elif source.failure is not None:
        source.copy.on_failure(source.failure)


def open_selected(tx: Transaction, selection: RunSelection, lsn: Lsn, stack: ExitStack) -> dict[int, RunSource] | None:
    """Return by table id the selected runs that have `lsn`, or None if a required table isn't among them."""
    # Each reading of the visible LSN may return a later one, and all tables must show the same commit.
    lsn = tx.engine.visible_lsn if lsn == NEWEST and selection.tables else lsn
    sources = {one.id: source for one in selection.tables if (source := try_open_runs(tx, one, lsn, stack))}
    if not all(table.id in sources for table in selection.required):
        return None
    tx.engine.run_scans.fallbacks += len(selection.tables) - len(sources)
    return sources


async def open_runs(
    tx: Transaction,
    scanned: Sequence[Table],
    lsn: Lsn,
    stack: ExitStack,
    looked_up: Sequence[Table] = (),
    view_id: int | None = None,
) -> dict[int, RunSource]:
    """Return by table id the runs that a query reads at NEWEST or in a read view. DuckDB has the other tables.

    Raises like :func:`select_for_runs`, and 1412 if a table is newer than the read view.
    """
    while True:
        selection = await select_for_runs(tx, scanned, looked_up, view_id)
        with ExitStack() as opened:
            if (sources := open_selected(tx, selection, lsn, opened)) is not None:
                stack.push(opened.pop_all())
                return sources
        states = [tx.engine.row_store.table(table.id) for table in selection.required]
        if lsn != NEWEST and all(stored is not None and stored.readable is not None for stored in states):
            raise mysql_error(ER.TABLE_DEF_CHANGED)
        await asyncio.sleep(0)


def put_runs(slots: ArrowSlots, source: RunSource) -> str:
    """Return a relation that can be read in place of the source's table. Call on a worker thread."""
    source.record_values()
    return put_source(slots, source.layout, source)


async def query_committed[T](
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
        if not (sources := await open_runs(tx, tables, NEWEST, stack)):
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

    This serves the lookups that the row store has declined, such as those of long rows. If the table has a columnar
    copy, it returns None when the row store lacks the rows, or an index for them. Raises like :func:`open_runs`.
    """
    bounds = {key_column_name(table, name): [(one[at], one[at]) for one in values] for at, name in enumerate(columns)}
    normalized, wanted = project_normalized(table, [table.position[name.lower()] for name in columns]), set(values)

    def fetch(source: RunSource) -> list[Row] | None:
        found, search = list[Row](), source.plan_search(bounds)
        if search is FULL_SCAN and tx.uses_columnar_copy and not is_required:
            return None
        try:
            for rows in source.read_rows(search):
                found += rows.take([at for at, value in enumerate(normalized.select(rows)) if value in wanted])
        except FileAccessError:
            if source.failure is None or is_required:
                raise
            return None  # the failure is reported when the source is closed
        return found

    with ExitStack() as stack:
        required = await open_runs(tx, (), lsn, stack, [table])
        is_required, source = bool(required), required.get(table.id) or try_open_runs(tx, table, lsn, stack)
        return None if source is None else await read_on_worker(tx, partial(fetch, source))
