"""Store a large prepared transaction's changes as many small rows of an internal table (docs/internals/formats.md)."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from pathlib import Path

from aurora_mysql.catalog.model import INTERNAL_DATABASE, Column, ColumnType, Index, IndexPart, Table
from aurora_mysql.core._native import Rows
from aurora_mysql.engine.rows.own_rows import reporting_spill_errors
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.queries import query_for_write
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import BATCH_ROWS, read_batches
from aurora_mysql.engine.xa.branch import Xid
from aurora_mysql.engine.xa.record import XID_COLUMN, decode_record, encode_record
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import RowsBefore, TableChange
from aurora_mysql.redo.spilled_changes import ChangeSpool, spill_changes

PIECES_TABLE_KEY = (INTERNAL_DATABASE, "xa_pieces")
#: A scan in DuckDB holds thousands of values at once, and a piece should fit a page of the row store.
_PIECE_BYTES = 3_500


def define_pieces_table(table_id: int) -> Table:
    columns = (
        XID_COLUMN,
        Column("number", ColumnType("bigint"), nullable=False),
        Column("is_last", ColumnType("tinyint"), nullable=False),
        Column("piece", ColumnType("blob"), nullable=False),
    )
    key = Index("PRIMARY", (IndexPart("xid"), IndexPart("number")), unique=True)
    return Table(table_id, *PIECES_TABLE_KEY, columns, (key,))


async def build_pieces(tx: Transaction, xid: Xid, changes: Sequence[TableChange]) -> list[TableChange]:
    """Return the changes that store `changes` as pieces. Raises 1114, 1030 or 1317."""
    table, spool = tx.engine.catalog.tables[PIECES_TABLE_KEY], ChangeSpool(tx.engine.directory)

    def split(change: TableChange, first: int) -> TableChange:
        record, _ = encode_record([change])
        starts = range(0, len(record), _PIECE_BYTES)
        rows = [
            (xid.key, n, int(at == starts[-1]), record[at : at + _PIECE_BYTES]) for n, at in enumerate(starts, first)
        ]
        return spool.add(TableChange(table.id, Rows(rows), (), RowsBefore()))

    stored, count = list[TableChange](), 0
    with reporting_spill_errors():
        for change in changes:
            stored.append(await asyncio.to_thread(split, change, count))
            count += len(stored[-1].upserts)
            await TimeSlice(tx.ctx).yield_now()
    return stored


async def read_pieces(tx: Transaction, xid: Xid, count: int) -> list[TableChange]:
    """Return the changes that `count` pieces store. Raises 1114, 1030, or 1194 if a piece is missing."""
    table, spool = tx.engine.catalog.tables[PIECES_TABLE_KEY], ChangeSpool(tx.engine.directory)
    sql = f"SELECT number, is_last, piece FROM {table.physical_name} WHERE xid = unhex('{xid.key.hex()}')"
    rows = await query_for_write(tx, sql, tables=[table], latest=True, order=[0])
    if len(rows) != count:
        raise mysql_error(ER.CRASHED_ON_USAGE, table.name)
    changes, pieces = list[TableChange](), list[bytes]()

    def join() -> None:
        changes.extend(map(spool.add, decode_record(b"".join(pieces)).changes))
        pieces.clear()

    with reporting_spill_errors():
        async for batch in read_batches(rows):
            for _, is_last, piece in batch:
                pieces.append(piece)
                if is_last:
                    await asyncio.to_thread(join)
    return changes


async def build_removal(table: Table, xid: Xid, count: int, directory: Path) -> list[TableChange]:
    """Return the changes that delete `count` pieces. Raises 1114 or 1030."""
    batches = (range(start, min(start + BATCH_ROWS, count)) for start in range(0, count, BATCH_ROWS))
    changes = (TableChange(table.id, (), Rows([(xid.key, number) for number in batch])) for batch in batches)
    with reporting_spill_errors():
        return await asyncio.to_thread(spill_changes, changes, directory)
