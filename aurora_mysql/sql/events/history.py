"""Stores how far each event has got, so that the next writer knows which execution is still due."""

from __future__ import annotations

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Column, ColumnType, Index, IndexPart, Table
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.queries import run_query
from aurora_mysql.redo.record import Commit, TableChange

_TABLE_KEY = (INTERNAL_DATABASE, "event_history")


async def load_history(engine: Engine) -> dict[tuple[str, str], int]:
    """Return the time up to which each event has been started, and forget the events that were dropped."""
    if (table := engine.catalog.tables.get(_TABLE_KEY)) is None:
        return {}
    tx, history = engine.begin(NoSession(), autocommit=True), {}
    try:
        for row in (await run_query(tx, f"FROM {table.physical_name}", tables=[table], latest=True)).rows:
            if (key := (row[0].decode(), row[1].decode())) in engine.catalog.events:
                history[key] = row[2]
            elif (locked := await get_for_update(tx, table, row[:2])) is not None:
                tx.delete(table, locked)
        await tx.commit()
    finally:
        await tx.rollback()
    return history


async def create_history(engine: Engine) -> None:
    """Create the table unless it exists."""
    await engine.schema.create_internal_table(NoSession(), _TABLE_KEY, _define_table)


def build_progress(engine: Engine, key: tuple[str, str], done_us: int | None) -> list[TableChange]:
    """Return the change that stores an event's progress, or that deletes its row if `done_us` is None.

    Only the scheduler writes the table, so the change needs no lock. If the table is missing, the list is empty.
    """
    if (table := engine.catalog.tables.get(_TABLE_KEY)) is None:
        return []
    names = (key[0].encode(), key[1].encode())
    return [TableChange(table.id, deletes=[names]) if done_us is None else TableChange(table.id, [(*names, done_us)])]


async def record_progress(engine: Engine, key: tuple[str, str], done_us: int | None) -> None:
    """Commit the change of :func:`build_progress` by itself."""
    if changes := build_progress(engine, key, done_us):
        await engine.commit_log.commit(Commit(changes=changes))


def _define_table(table_id: int) -> Table:
    names = [Column(name, ColumnType("varbinary", 256), nullable=False) for name in ("db", "name")]
    key = Index("PRIMARY", tuple(IndexPart(column.name) for column in names), unique=True)
    return Table(table_id, *_TABLE_KEY, (*names, Column("started_us", ColumnType("bigint"), nullable=False)), (key,))
