"""Drops, truncates or exchanges large partitions online, by copying the table's other rows.

Rows are not stored by partition, so deleting those of a large one would keep the table locked for long.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from contextlib import AsyncExitStack
from dataclasses import replace

import pyarrow as pa
import pyarrow.compute as pc

from aurora_mysql.catalog.model import HIDDEN_KEY, CatalogDelta, Table
from aurora_mysql.engine.change_log import NetRows
from aurora_mysql.engine.ddl_lock import AlterTurn
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.parse.ddl.partitions import PartitionAction
from aurora_mysql.sql.parse.ddl.stored_expressions import referenced_columns
from aurora_mysql.sql.statements.ddl.altered_table import AlteredTable
from aurora_mysql.sql.statements.ddl.partitions.alter import count_matching_rows, plan_removal
from aurora_mysql.sql.statements.ddl.partitions.exchange import list_rekeyed_indexes, plan_exchange
from aurora_mysql.sql.statements.ddl.plan import DdlRun
from aurora_mysql.sql.statements.ddl.rows import batches
from aurora_mysql.sql.statements.ddl.rows.evaluation import evaluate
from aurora_mysql.sql.statements.ddl.rows.online import process_rows
from aurora_mysql.sql.statements.ddl.rows.rebuild import Rebuild
from aurora_mysql.sql.statements.ddl.rows.table_scan import open_scan

#: Up to this many batches are deleted or moved under the table's lock, which takes under a second.
_MAX_LOCKED_BATCHES = 5


class _Copy(Rebuild):
    """Fills the next storage of `old` with its own rows or those of `source`, in which they were unique."""

    def __init__(self, run: DdlRun, old: Table, new: Table, source: Table) -> None:
        altered = AlteredTable(old, new, {column.name.lower(): column.name for column in old.columns}, run.zone)
        super().__init__(run, altered, is_online=True, is_forced=False)
        self._indexes = list_rekeyed_indexes(new, source)
        self.keeps_keys = not self._indexes

    async def check_all(self) -> None:
        """Check only keys of another version, because every unique index has the partitioning columns."""
        await self._refuse_duplicates(self._indexes)

    async def keep(self, batch: pa.Table) -> pa.Table:
        return await Rebuild.add(self, batch) if batch.num_rows else batch

    async def discard(self, batch: pa.Table) -> None:
        if batch.num_rows:
            await Rebuild.remove(self, batch)


class _Split(_Copy):
    """Keeps the rows that fail `condition`, and passes the others to `receiver`, if there is one."""

    def __init__(self, run: DdlRun, old: Table, new: Table, condition: str, receiver: _Copy | None) -> None:
        super().__init__(run, old, new, old if receiver is None else receiver.old)
        self._condition, self._receiver = condition, receiver
        #: The rows that the last :meth:`add` has passed to `receiver`.
        self._passed = batches.build_batch(old, ())

    async def check_all(self) -> None:
        await super().check_all()
        if self._receiver is not None:
            await self._receiver.check_all()

    async def check_added(self, converted: pa.Table) -> None:
        """Check the rows for `receiver`. The kept ones stay under the same keys."""
        if self._receiver is not None and self._passed.num_rows:
            await self._receiver.check_added(self._passed)

    async def _divide(self, batch: pa.Table) -> tuple[pa.Table, pa.Table]:
        # A condition without columns still needs a row for each of the batch's.
        names = referenced_columns(self._condition) | {self.old.columns[0].name.lower()}
        positions = [at for at, column in enumerate(self.old.columns) if column.name.lower() in names]
        columns = tuple(replace(self.old.columns[at], generated=None) for at in positions)
        narrow = replace(self.old, columns=columns, partitioning=None)
        rows = await asyncio.to_thread(batches.to_rows, narrow, batch.select(positions))
        leaves = pa.array([bool(value) for (value,) in await evaluate(self._run, narrow, rows, [self._condition])])
        return batch.filter(pc.invert(leaves)), batch.filter(leaves)

    async def add(self, batch: pa.Table) -> pa.Table:
        kept, leaving = await self._divide(batch)
        if self._receiver is not None:
            self._passed = await self._receiver.keep(leaving)
        return await self.keep(kept)

    def select_removed(self, change: NetRows) -> list[Row]:
        """Return all old rows, because the new version of a row may go to the other copy, or to none."""
        return change.old_rows

    async def remove(self, batch: pa.Table) -> None:
        kept, leaving = await self._divide(batch)
        if self._receiver is not None:
            await self._receiver.discard(leaving)
        await self.discard(kept)


async def try_copy_partitions(run: DdlRun, turn: AlterTurn, table: Table, action: PartitionAction) -> bool:
    """Carry out `action` online and return True, unless it moves few rows. Raises the errors of that action."""
    other = None
    if action.kind == "EXCHANGE":
        new, (other, condition) = table, plan_exchange(run, table, action)
    elif action.kind in ("DROP", "TRUNCATE"):
        new, condition = plan_removal(table, action)
    else:
        return False
    if turn.has_table or (other is not None and HIDDEN_KEY in table.position):
        return False  # the hidden keys of two tables can collide
    moved = await count_matching_rows(run, table, condition) + (await batches.count_rows(run, other) if other else 0)
    if moved <= _MAX_LOCKED_BATCHES * min(batches.count_batch_rows(run, one) for one in (table, other or table)):
        return False
    async with AsyncExitStack() as stack:
        receiver = None if other is None else _Copy(run, other, other, table)
        split = _Split(run, table, new, condition, receiver)
        copies = [split] if receiver is None else [split, receiver]
        for copy in copies:
            stack.push_async_callback(copy.close)
        if receiver is not None:
            other_turn = await stack.enter_async_context(run.engine.schema.with_alter_turn(run.ctx, receiver.old))
            await other_turn.lock_table()
            plan_exchange(run, table, action)  # a new foreign key may reference the other table
            await _take_other_rows(run, split, receiver, condition)
        await process_rows(run, turn, split, await batches.estimate_rows(run, table))
        await _commit(run, copies)
    return True


async def _take_other_rows(run: DdlRun, split: _Split, receiver: _Copy, condition: str) -> None:
    """Copy the rows of the locked other table into the partitioned one. Raises 1737 if one doesn't belong there."""
    if await count_matching_rows(run, receiver.old, f"NOT ({condition})"):
        raise mysql_error(ER.ROW_DOES_NOT_MATCH_PARTITION)
    await receiver.begin()
    await split.begin()
    async with open_scan(run, receiver.old, is_ordered=False) as scan:
        while (batch := await scan.read()) is not None:
            await split.keep(batch)


async def _commit(run: DdlRun, copies: Sequence[_Copy]) -> None:
    engine, locked = run.engine, [copy.old for copy in copies]
    async with engine.schema.with_table_exclusive(run.ctx, locked):
        tables, statements, first_id = dict[tuple[str, str], Table | None](), list[str](), engine.catalog.next_table_id
        for table_id, copy in enumerate(copies, first_id):
            outcome = await copy.finish(table_id)
            assert outcome.hidden is not None, "an online copy has a hidden table"
            tables |= {(copy.old.database, copy.old.name): outcome.table}
            tables |= {(outcome.hidden.database, outcome.hidden.name): None}
            statements += outcome.statements
        await run.commit(CatalogDelta(tables=tables, next_table_id=first_id + len(copies)), statements, locked)
