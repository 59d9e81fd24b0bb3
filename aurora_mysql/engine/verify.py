"""Checks that a table's rows in the row store match those in DuckDB, and that its indexes there match those rows.

Both sides are read in their own order, because a lookup for each row would fetch a block for each row.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncGenerator
from contextlib import ExitStack, aclosing
from functools import partial

from aurora_mysql.catalog.duckdb_schema import quote
from aurora_mysql.catalog.model import Table
from aurora_mysql.core._native import FetchError, IndexCheck, StoreError
from aurora_mysql.engine.client_session import ClientSession
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rowstore.key_ranges import FULL_SCAN
from aurora_mysql.engine.rowstore.page_waits import convert_fetch_error
from aurora_mysql.engine.rowstore.run_source import RunSource
from aurora_mysql.engine.rowstore.table_rows import TableRows
from aurora_mysql.engine.state import EngineState
from aurora_mysql.engine.time_slice import TimeSlice, wait_unless_killed
from aurora_mysql.engine.transaction.queries import query_stream
from aurora_mysql.engine.transaction.row_reads import get_from_duckdb
from aurora_mysql.engine.transaction.run_reads import fetch_from_runs, read_on_worker, try_open_runs
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.redo.record import Row

_MAX_REPORTED = 100
_BATCH_ROWS = 64
#: Keeping every key would need as much memory as the table, so the sides are compared by groups of keys.
_GROUPS = 65_521
_ATTEMPTS = 3


class NotComparedError(Exception):
    """The row store has the table, but has declined to read it."""


async def find_mismatched_keys(engine: Engine, ctx: ClientSession, table: Table) -> list[Key]:
    """Return up to 100 keys on which the row store and DuckDB disagree at one LSN. Writes are not blocked.

    Raises:
        MySQLError: as a SELECT would.
        NotComparedError: writes have repeatedly ended the snapshot.
    """
    for attempt in range(1, _ATTEMPTS + 1):
        if (stored := await _find_readable(engine, ctx, table)) is None or engine.columnar_copies.lacks(table):
            break
        try:
            keys = await _compare(engine.begin(ctx, isolation="REPEATABLE-READ"), stored)
            if keys:
                await engine.copy_keeper.record_difference(table)
            return keys
        except NotComparedError:
            if attempt == _ATTEMPTS:
                raise
    return []


async def _find_readable(engine: EngineState, ctx: ClientSession, table: Table) -> TableRows | None:
    """Wait until the row store has applied a table's commits. Return None if it lacks the table."""
    stored = engine.row_store.table(table.id)
    while stored is not None and stored.is_loaded and stored.copy is not None and not stored.copy.is_idle:
        await stored.copy.wait_until_idle(ctx)
    return stored if stored is not None and stored.readable is not None else None


async def _open_runs(tx: Transaction, table: Table, stack: ExitStack) -> RunSource:
    """Return the table's runs in the read view. Raises NotComparedError."""
    await _find_readable(tx.engine, tx.ctx, table)
    if (source := try_open_runs(tx, table, tx.snapshot_lsn, stack)) is None:
        raise NotComparedError
    return source


async def _compare(tx: Transaction, stored: TableRows) -> list[Key]:
    tx.forced_columnar_copy = True
    try:
        sums: Counter[int] = Counter()
        for sign, read in ((1, _read_duckdb), (-1, _read_row_store)):
            async with aclosing(read(tx, stored)) as rows:
                async for key, row in rows:
                    sums[hash(key) % _GROUPS] += sign * hash(repr(row))  # -1 and -2 have the same hash
        groups = {group for group, difference in sums.items() if difference}
        return await _compare_groups(tx, stored, groups) if groups else []
    finally:
        await tx.rollback()


async def _compare_groups(tx: Transaction, stored: TableRows, groups: set[int]) -> list[Key]:
    table, mismatches, counts = stored.keys.table, list[Key](), Counter[int]()
    async with aclosing(_read_duckdb(tx, stored)) as rows:
        async for key, row in rows:
            if (group := hash(key) % _GROUPS) in groups and len(mismatches) < _MAX_REPORTED:
                if (found := await fetch_from_runs(tx, table, table.key_columns, [key], tx.snapshot_lsn)) is None:
                    raise NotComparedError
                counts[group] += len(found)
                if found != [row]:
                    mismatches.append(key)
    async for key, _ in _read_row_store(tx, stored):
        counts[hash(key) % _GROUPS] -= 1
    if with_extra_rows := {group for group in groups if counts[group] < 0}:
        async for key, _ in _read_row_store(tx, stored):
            is_suspect = hash(key) % _GROUPS in with_extra_rows and len(mismatches) < _MAX_REPORTED
            if is_suspect and await get_from_duckdb(tx, table, key) is None:
                mismatches.append(key)
    return mismatches


async def _read_duckdb(tx: Transaction, stored: TableRows) -> AsyncGenerator[tuple[Key, Row]]:
    table, time_slice = stored.keys.table, TimeSlice(tx.ctx)
    names = ", ".join(quote(column.name) for column in table.columns)
    stream = await query_stream(tx, f"SELECT {names} FROM {table.physical_name}", tables=[table])
    try:
        async for rows in stream:
            for row in rows:
                if time_slice.is_over():
                    await time_slice.yield_now()
                yield stored.keys.row_key(row), row
    finally:
        await stream.aclose()


async def _read_row_store(tx: Transaction, stored: TableRows) -> AsyncGenerator[tuple[Key, Row]]:
    """Yield the rows as they are stored. A scan through Arrow would hide a wrong scale or precision."""
    time_slice, table = TimeSlice(tx.ctx), stored.keys.table
    with ExitStack() as stack:
        batches = (await _open_runs(tx, table, stack)).read_rows(FULL_SCAN)
        while (rows := await read_on_worker(tx, partial(next, batches, None))) is not None:
            for start in range(0, len(rows), _BATCH_ROWS):
                for row in rows[start : start + _BATCH_ROWS]:
                    yield stored.keys.row_key(row), row
                if time_slice.is_over():
                    await time_slice.yield_now()


async def check_row_store(engine: EngineState, ctx: ClientSession, table: Table) -> list[str]:
    """Return a message for each index of the row store that lacks an entry or has a wrong one, and for wrong rows.

    Raises:
        MySQLError: 1317 if the statement is killed, or 1030 if the runs can't be read.
    """
    stored = await _find_readable(engine, ctx, table)
    if stored is None or (copy := stored.copy) is None:
        return []
    check, layout, numbers = IndexCheck(copy.native), copy.layout, None

    def try_step() -> list[int] | FetchError | StoreError | None:
        try:
            return check.step()
        except (FetchError, StoreError) as error:
            return error

    while numbers is None:
        # The chunk store may hang, so this takes none of the engine's threads.
        step = asyncio.ensure_future(asyncio.to_thread(try_step))
        await wait_unless_killed(ctx, step)
        if isinstance(outcome := step.result(), Exception):
            if isinstance(outcome, StoreError):
                engine.row_store.file.on_failure(copy.store, outcome)
            raise convert_fetch_error(outcome)
        numbers = outcome
    return [
        f"The row store's index of ({', '.join(layout.list_index_columns(number))}) doesn't match its rows"
        if number
        else "The row store's rows don't match their checksums"
        for number in numbers
    ]
