"""Runs a statement's calls of DuckDB on worker threads, where KILL can interrupt them."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Sequence
from functools import partial

import duckdb

from aurora_mysql.catalog.model import Table
from aurora_mysql.engine.columnstore.abandoned_queries import InterruptibleCall
from aurora_mysql.engine.columnstore.file_errors import convert_file_failure, is_out_of_memory, is_stopped_scan
from aurora_mysql.engine.columnstore.snapshot import end_cursor
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.waits import Wait, Waiting
from aurora_mysql.errors import ER, StalePlanError, mysql_error

#: What DuckDB says when a snapshot is older than a table's definition.
_LATER = re.compile(r"does not exist|not found in FROM clause|does not have a column")


async def with_cursor[T](
    tx: Transaction,
    work: Callable[[duckdb.DuckDBPyConnection], T],
    tables: Sequence[Table] | None = None,
    *,
    begins_transaction: bool = False,
) -> T:
    """Run :func:`call_duckdb` with a cursor that sees all applied commits of `tables`, by default those that `tx` uses.

    If DuckDB runs out of memory, `work` is repeated once the applier has made room, and again for as long as it loads
    more index blocks. Then it fails with error 1041, or with 1114 if the disk has no room for it.
    With `begins_transaction`, `work` leaves a transaction open, which is rolled back where no KILL can interrupt that.
    """
    if deltas := tx.engine.column_store.deltas:
        if tables is None:
            tables = [delta.table for delta in deltas.values() if delta.table.id in tx.handle.list_tables()]
        with Waiting(tx.ctx, Wait.DUCKDB):
            await tx.engine.apply_queue.wait(tx.engine.applied_lsn, tables)
    memory, index_bytes = tx.engine.column_store.memory, -1
    while True:
        try:
            return await _call_with_cursor(tx, work, begins_transaction)
        except duckdb.Error as error:
            if not is_out_of_memory(error):
                raise
            await tx.engine.apply_queue.free_memory().wait()
            if memory.index_bytes <= index_bytes:
                raise convert_file_failure(error) or mysql_error(ER.OUT_OF_RESOURCES) from None
            index_bytes = memory.index_bytes


async def _call_with_cursor[T](
    tx: Transaction, work: Callable[[duckdb.DuckDBPyConnection], T], begins_transaction: bool
) -> T:
    engine = tx.engine
    cursor = engine.column_store.borrow()
    try:
        return await call_duckdb(tx, cursor, work)
    finally:
        end: Callable[[], object] = partial(engine.column_store.release, cursor)
        if begins_transaction:
            end = partial(engine.executor.submit, end_cursor, engine.column_store, cursor)
        engine.abandoned_queries.run_when_idle(cursor, end)


async def call_duckdb[T](
    tx: Transaction, cursor: duckdb.DuckDBPyConnection, work: Callable[[duckdb.DuckDBPyConnection], T]
) -> T:
    """Run `work(cursor)` on a worker thread. Raises 1317 if killed, and 1412 for a table newer than the snapshot.

    The thread may still be running after an error, so further uses of the cursor go through
    :meth:`AbandonedQueries.run_when_idle`.
    """
    ctx, engine = tx.ctx, tx.engine
    if ctx.kill_query:
        raise mysql_error(ER.QUERY_INTERRUPTED)
    ctx.usage.used_duckdb = True
    with Waiting(ctx, Wait.DUCKDB):
        turn = await engine.admission.enter(ctx, expects_long=tx.expects_long)
    done = asyncio.get_running_loop().run_in_executor(engine.executor, work, cursor)
    call = InterruptibleCall(engine.abandoned_queries, cursor, done)
    ctx.on_kill.append(call.interrupt)
    try:
        with Waiting(ctx, Wait.DUCKDB):
            return await call.result()
    except BaseException as error:
        snapshots = map(engine.read_views.get_snapshot, (tx.id, *tx.handle.list_statement_views()))
        if snapshot := next((one for one in snapshots if one is not None and one.cursor is cursor), None):
            snapshot.broken = True  # also by the interrupt that follows a cancellation
            if isinstance(error, duckdb.CatalogException | duckdb.BinderException) and _LATER.search(str(error)):
                raise mysql_error(ER.TABLE_DEF_CHANGED) from None
        elif isinstance(error, duckdb.CatalogException) and not engine.is_writer:
            # On a reader, a schema change waits for no metadata lock.
            await engine.ingested_schema.wait_for_catalog(engine.visible_lsn)
            if not engine.catalog.tables_by_id.keys() >= set(tx.handle.list_tables()):
                raise StalePlanError("a table was dropped or altered") from None
        if isinstance(error, duckdb.InterruptException) or is_stopped_scan(error):
            raise mysql_error(ER.QUERY_INTERRUPTED) from None
        if is_out_of_memory(error):
            engine.apply_queue.free_memory()
        raise
    finally:
        ctx.on_kill.remove(call.interrupt)
        if call.is_abandoned:
            tx.took_long = True
            done.add_done_callback(lambda _: engine.admission.leave(turn))
        else:
            tx.took_long = engine.admission.leave(turn) or tx.took_long
