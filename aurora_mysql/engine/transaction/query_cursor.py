"""Provides the DuckDB cursor for a query, with overlays for the rows that DuckDB lacks or would have to scan for."""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import AbstractAsyncContextManager, ExitStack, asynccontextmanager
from functools import partial

import duckdb
import pyarrow as pa

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.overlay_limits import open_partial_snapshot
from aurora_mysql.engine.columnstore.snapshot import (
    Overlay,
    Snapshot,
    end_cursor,
    end_snapshot,
    install_overlay,
    open_snapshot,
    put_rows,
)
from aurora_mysql.engine.columnstore.statement_cache import parse_cached
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rows.large_overlay import LargeOverlay, build_large_overlay
from aurora_mysql.engine.rows.own_rows import OwnRows
from aurora_mysql.engine.rows.temporary_tables import TemporaryRows
from aurora_mysql.engine.rowstore.run_source import RunSource
from aurora_mysql.engine.transaction.duckdb_calls import call_duckdb
from aurora_mysql.engine.transaction.key_lookups import (
    KeyLookup,
    find_lookups,
    read_row_store,
    read_snapshot,
    resolve_join,
)
from aurora_mysql.engine.transaction.read_view import (
    get_view_id,
    keeps_commit,
    open_view_snapshot,
    sees_newest,
    take_commit,
    take_view,
)
from aurora_mysql.engine.transaction.run_reads import RunSelection, open_runs, open_selected, put_runs, select_for_runs
from aurora_mysql.engine.transaction.statement_view import StatementView
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.viewed_tables import ViewedTable
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.batch import join_up_to
from aurora_mysql.redo.record import Row
from aurora_mysql.util.lsn import ZERO_LSN, Lsn
from aurora_mysql.util.threads import create_on_thread

#: A query that takes less time than this has not filled DuckDB's memory.
_MIN_SPILL_S = 0.02


@asynccontextmanager
async def open_cursor(
    tx: Transaction,
    sql: str,
    params: Sequence[object],
    tables: Sequence[Table],
    latest: bool,
    relations: Mapping[str, pa.Table] | None = None,
    view: StatementView | None = None,
) -> AsyncIterator[duckdb.DuckDBPyConnection]:
    """Yield a cursor for the query `sql` only. See `run_query` for the arguments."""
    engine, began_s = tx.engine, time.monotonic()
    for table in tables:
        await tx.use_table(table)
    viewed = {one.table.id: one for one in (relations or {}).values() if isinstance(one, ViewedTable)}
    relations = {name: one for name, one in (relations or {}).items() if not isinstance(one, ViewedTable)}
    lookups = await find_lookups(tx, sql, params, [table for table in tables if table.id not in viewed])
    if tx.uses_columnar_copy:
        scanned = [table for table in tables if table.id not in lookups]
        engine.apply_queue.deferral.record_query(one for one in scanned if not engine.columnar_copies.lacks(one))
        engine.columnar_copies.record_scans(scanned if tx.forced_columnar_copy is None else ())
    state = _reading_both(tx, tables, lookups, viewed) if viewed else _choose_state(tx, tables, latest, lookups, view)
    async with state as cursor:
        for table in tables:
            if table.id in engine.crashed:  # the applier has marked it since the transaction first used it
                raise mysql_error(ER.CRASHED_ON_USAGE, table.name)
        engine.column_store.scans.add_query(
            [engine.table_sizes.get_last_estimate(table) for table in tables if table.id not in lookups]
        )
        for name, relation in relations.items():
            cursor.register(name, relation)
        try:
            yield cursor
        finally:
            # DuckDB refuses other work on a cursor whose result has not been fetched to its end.
            engine.abandoned_queries.run_when_idle(cursor, cursor.abort)
            for name in relations:
                engine.abandoned_queries.run_when_idle(cursor, partial(cursor.unregister, name))
    if time.monotonic() - began_s > _MIN_SPILL_S:
        await asyncio.get_running_loop().run_in_executor(engine.executor, engine.column_store.scans.check_spill)


def _choose_state(
    tx: Transaction, tables: Sequence[Table], latest: bool, lookups: Mapping[int, KeyLookup], view: StatementView | None
) -> AbstractAsyncContextManager[duckdb.DuckDBPyConnection]:
    # A query that reads no table only computes expressions. As in InnoDB, it must not open the read view.
    if tables and keeps_commit(tx, view) and not latest:
        return _reading_view(tx, tables, lookups, view)
    is_dirty = tx.isolation == "READ-UNCOMMITTED" and not latest
    scans_runs = not tx.uses_columnar_copy or bool(tx.engine.columnar_copies.list_lacking(tx.id, tables))
    if lookups or (tables and (tx.engine.apply_queue.is_busy or scans_runs)):
        return _looking_up_newest(tx, tables, lookups, is_dirty, view)
    return _reading_newest(tx, tables, is_dirty, view)


@asynccontextmanager
async def _reading_both(
    tx: Transaction, tables: Sequence[Table], lookups: Mapping[int, KeyLookup], viewed: Mapping[int, ViewedTable]
) -> AsyncIterator[duckdb.DuckDBPyConnection]:
    """Read the newest rows of `tables`, and the `viewed` relations as of the read view."""
    if tx.has_lasting_view:
        await take_view(tx)
    async with _looking_up_newest(tx, tables, lookups, is_dirty=False) as cursor:
        for one in viewed.values():
            if tx.has_lasting_view and not sees_newest(tx, [one.table]):
                async with _reading_view(tx, [one.table], {}) as view:
                    await one.copy(tx, view, cursor)
            else:
                await call_duckdb(tx, cursor, one.alias_newest)
        yield cursor


@asynccontextmanager
async def _reading_view(
    tx: Transaction, tables: Sequence[Table], lookups: Mapping[int, KeyLookup], view: StatementView | None = None
) -> AsyncIterator[duckdb.DuckDBPyConnection]:
    scanned, lsn = [table for table in tables if table.id not in lookups], await take_commit(tx, view)
    with ExitStack() as stack:
        looked_up = [lookup.table for lookup in lookups.values()]
        runs = await open_runs(tx, scanned, lsn, stack, looked_up, get_view_id(tx, view))
        snapshot = await open_view_snapshot(tx, [table for table in tables if table.id not in runs], lookups, view)
        try:
            for table_id, planned in lookups.items():
                lookup = await resolve_join(tx, planned, snapshot)
                rows: Sequence[Row] | RunSource | None = await read_row_store(tx, lookup, snapshot.lsn)
                if rows is None:
                    rows = runs.get(table_id) or await read_snapshot(tx, lookup, snapshot)
                await _refresh_overlays(tx, snapshot, [lookup.table], {table_id: rows}, view)
            await _refresh_overlays(tx, snapshot, scanned, runs, view)
            yield snapshot.cursor
        finally:
            if snapshot.cursor in tx.engine.abandoned_queries:
                tx.engine.read_views.abandon(get_view_id(tx, view), snapshot)


@asynccontextmanager
async def _looking_up_newest(
    tx: Transaction,
    tables: Sequence[Table],
    lookups: Mapping[int, KeyLookup],
    is_dirty: bool,
    view: StatementView | None = None,
) -> AsyncIterator[duckdb.DuckDBPyConnection]:
    """Read both stores at one LSN. Only the tables that DuckDB must serve wait for the applier."""
    engine = tx.engine
    scanned = [table for table in tables if table.id not in lookups]
    looked_up = [lookup.table for lookup in lookups.values()]
    declined: list[Table] = []
    while True:
        selection = await select_for_runs(tx, scanned, looked_up)
        in_runs = [table for table in selection.tables if table in selection.required or table not in declined]
        in_duckdb = [table for table in (*scanned, *declined) if table not in in_runs]
        with ExitStack() as stack:
            # These keep the versions from `lsn` on, because DuckDB's snapshot decides only later which are read.
            lsn = engine.visible_lsn
            if open_selected(tx, RunSelection(selection.required, selection.required), lsn, stack) is None:
                await asyncio.sleep(0)
                continue
            snapshot = await _open_newest(tx, in_duckdb, lsn)
            stack.callback(engine.read_views.release, [snapshot])
            newest_lsn = engine.visible_lsn  # first, so that the next line covers it
            is_newest = _get_last_lsn(tx, in_duckdb) <= max(snapshot.lsn, snapshot.base_lsn)
            # The row store may still be applying a later commit, which it would always do during a long load.
            is_newest &= not any(_has_backlog(tx, table) for table in selection.required)
            lsn = max(newest_lsn if is_newest else lsn, snapshot.base_lsn if in_duckdb or not in_runs else ZERO_LSN)
            if (runs := open_selected(tx, RunSelection(in_runs, selection.required), lsn, stack)) is None:
                continue
            if len(runs) < len(in_runs):
                declined += [table for table in in_runs if table.id not in runs]
                continue
            for table_id, planned in lookups.items():
                lookup = await resolve_join(tx, planned, snapshot)
                is_applied = lookup.table in in_duckdb
                rows = await (read_snapshot(tx, lookup, snapshot) if is_applied else read_row_store(tx, lookup, lsn))
                if (source := runs.get(table_id) if rows is None else rows) is None:
                    declined.append(lookup.table)
                    break
                await _refresh_overlays(tx, snapshot, [lookup.table], {table_id: source}, view, is_dirty)
            else:
                await _refresh_overlays(tx, snapshot, scanned, runs, view, is_dirty)
                yield snapshot.cursor
                return


def _has_backlog(tx: Transaction, table: Table) -> bool:
    stored = tx.engine.row_store.table(table.id)
    return stored is None or stored.readable is None


async def _open_newest(tx: Transaction, tables: Sequence[Table], lsn: Lsn) -> Snapshot:
    """Return a snapshot that has at least the commits to `tables` up to `lsn`, which must be the collected LSN."""
    engine = tx.engine
    queue = engine.apply_queue
    store = engine.column_store
    end = partial(end_snapshot, store)
    if queue.is_busy:  # overlaying a few commits is then much faster than waiting for them
        pending = join_up_to(list(queue.pending), lsn)
        begin = partial(open_partial_snapshot, store, lsn, pending, engine.catalog, {table.id for table in tables})
        snapshot: Snapshot = await create_on_thread(engine.executor, begin, end)
        if not snapshot.lacking:
            return snapshot
        engine.read_views.release([snapshot])
    with Waiting(tx.ctx, Wait.DUCKDB):
        await queue.wait(_get_last_lsn(tx, tables), tables)
    return await create_on_thread(engine.executor, partial(open_snapshot, store, ZERO_LSN, (), engine.catalog), end)


@asynccontextmanager
async def _reading_newest(
    tx: Transaction, tables: Sequence[Table], is_dirty: bool, view: StatementView | None = None
) -> AsyncIterator[duckdb.DuckDBPyConnection]:
    engine = tx.engine
    # A table without its delta would be at an earlier commit than the others.
    with engine.apply_queue.keeping_merged(tables if len(tables) > 1 else ()):
        with Waiting(tx.ctx, Wait.DUCKDB):
            await engine.apply_queue.wait(_get_last_lsn(tx, tables), tables)
        own: list[tuple[Table, dict[Key, Row | None], LargeOverlay | None]] = []
        for table in tables:
            images: dict[Key, Row | None] = {}
            large = await _collect_uncommitted(tx, table, images, view, is_dirty)
            if images or large or table.temporary:
                own.append((table, images, large))
        cursor = await _borrow_with_overlay(tx, own)
        try:
            yield cursor
        finally:
            end: Callable[[], object] = partial(engine.column_store.release, cursor)
            if own:
                end = partial(engine.executor.submit, end_cursor, engine.column_store, cursor)
            engine.abandoned_queries.run_when_idle(cursor, end)


def _get_last_lsn(tx: Transaction, tables: Sequence[Table]) -> Lsn:
    return max([tx.engine.row_store.changes.last_lsn(table.id) for table in tables], default=ZERO_LSN)


async def _collect_uncommitted(
    tx: Transaction, table: Table, images: dict[Key, Row | None], view: StatementView | None, is_dirty: bool
) -> LargeOverlay | None:
    """Add the transaction's own rows to `images`, and for a dirty read those of the others. Return them if many."""
    engine = tx.engine
    others = engine.native.core.list_writers(table.id) if is_dirty else ()
    writers = [OwnRows(other, engine.keys_of(table)) for other in others if other.id != tx.id]
    writers += [(view or tx).own_rows(table)] if tx.has_writes else []
    large = []
    for own in writers:
        if own.is_large:
            large.append(own)
        else:
            await own.collect_images(images)
    if not large:
        return None
    return await asyncio.to_thread(build_large_overlay, engine.layout_of(table), large, engine.directory, tx.ctx)


async def _borrow_with_overlay(
    tx: Transaction, own: Sequence[tuple[Table, dict[Key, Row | None], LargeOverlay | None]]
) -> duckdb.DuckDBPyConnection:
    """Borrow a cursor that sees the given uncommitted rows of each table."""
    engine = tx.engine
    if not own:
        return engine.column_store.borrow()
    overlays = [(table, engine.layout_of(table), images, _find_base(tx, table), large) for table, images, large in own]
    end = partial(end_cursor, engine.column_store)

    def prepare() -> duckdb.DuckDBPyConnection:
        cursor = engine.column_store.borrow()
        try:
            cursor.execute(parse_cached(cursor, "BEGIN"))
            for table, layout, images, base, large in overlays:
                install_overlay(engine.column_store.get_slots(cursor), table, layout, images, base, large=large)
        except BaseException:
            end(cursor)
            raise
        return cursor

    return await create_on_thread(engine.executor, prepare, end)


def _find_base(tx: Transaction, table: Table) -> TemporaryRows | None:
    """Return the committed rows of a temporary table, or None for any other table."""
    return tx.ctx.temporary.require_rows(table) if table.temporary else None


async def _refresh_overlays(
    tx: Transaction,
    snapshot: Snapshot,
    tables: Sequence[Table],
    supplied: Mapping[int, Sequence[Row] | RunSource],
    view: StatementView | None,
    is_dirty: bool = False,
) -> None:
    """Install the overlays that are outdated. `supplied` has committed rows that stand for their whole table."""
    engine = tx.engine
    stale = []
    for table in tables:
        own, base = (view or tx).own_rows(table), _find_base(tx, table)
        version = (own.native.version, 0 if base is None else base.version)
        overlay = snapshot.overlays.get(table.id)
        if overlay is not None and overlay.version == version and table.id not in supplied:
            continue
        images = {} if isinstance(supplied.get(table.id), RunSource) else dict(snapshot.images(own.keys))
        large = await _collect_uncommitted(tx, table, images, view, is_dirty)
        has_source = table.id in supplied or table.id in snapshot.sources or table.storage_name in snapshot.deltas
        if images or large or overlay is not None or base is not None or has_source:
            stale.append((table, engine.layout_of(table), images, base, large, version))
    if stale:
        slots = engine.column_store.get_slots(snapshot.cursor)

        def install(cursor: duckdb.DuckDBPyConnection) -> None:
            for table, layout, images, base, large, version in stale:
                snapshot.overlays[table.id] = Overlay(None)
                rows = supplied.get(table.id)
                if isinstance(rows, RunSource):
                    source = put_runs(slots, rows)
                else:
                    source = snapshot.get_source(table) if rows is None else put_rows(slots, layout, layout.rows(rows))
                install_overlay(slots, table, layout, images, base, source, large)
                snapshot.overlays[table.id] = Overlay(version if rows is None else None)

        await call_duckdb(tx, snapshot.cursor, install)
