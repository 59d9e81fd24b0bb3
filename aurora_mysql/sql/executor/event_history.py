"""Stores how far each recurring event has got, so that the next writer knows which execution is still due."""

from __future__ import annotations

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Column, ColumnType, Index, IndexPart, Table
from aurora_mysql.engine.client_session import NoSession
from aurora_mysql.engine.engine import Engine
from aurora_mysql.engine.transaction.locking import get_for_update
from aurora_mysql.engine.transaction.queries import run_query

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


async def record_progress(engine: Engine, key: tuple[str, str], time_us: int) -> None:
    """Record that no execution of an event is due up to `time_us`."""
    session = NoSession()
    table = await engine.schema.create_internal_table(session, _TABLE_KEY, _define_table)
    tx, row = engine.begin(session, autocommit=True), (key[0].encode(), key[1].encode(), time_us)
    try:
        if (old := await get_for_update(tx, table, row[:2])) is None:
            tx.insert(table, row)
        elif old[2] < time_us:
            tx.update(table, old, row)
        await tx.commit()
    finally:
        await tx.rollback()


def _define_table(table_id: int) -> Table:
    names = [Column(name, ColumnType("varbinary", 256), nullable=False) for name in ("db", "name")]
    key = Index("PRIMARY", tuple(IndexPart(column.name) for column in names), unique=True)
    return Table(table_id, *_TABLE_KEY, (*names, Column("started_us", ColumnType("bigint"), nullable=False)), (key,))
