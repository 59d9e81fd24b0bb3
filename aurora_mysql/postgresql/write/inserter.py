"""Insert the rows of one execution of INSERT or COPY."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import zip_longest

from aurora_mysql.engine.transaction.locking import lock_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.write_input import BATCH_ROWS, RowCollector, read_batches
from aurora_mysql.postgresql.rows.storage import ColumnCodec, is_generated
from aurora_mysql.postgresql.statement import Session
from aurora_mysql.postgresql.write.conflict import OnConflict
from aurora_mysql.postgresql.write.defaults import generate_defaults
from aurora_mysql.postgresql.write.events import EventRun
from aurora_mysql.postgresql.write.returning import ReturnedRows
from aurora_mysql.postgresql.write.row_expressions import Execution
from aurora_mysql.postgresql.write.row_order import find_trigger_calls, needs_row_order
from aurora_mysql.postgresql.write.size_limit import check_postponed_size
from aurora_mysql.postgresql.write.target import Target
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.statements.row_writer.requests import DEFAULT, Rows, RowWriter
from aurora_mysql.sql.statements.row_writer.row_inserter import RowInserter
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter

#: The range of PostgreSQL's ordinary transaction ids.
_FIRST_XID, _XID_LIMIT = 3, 1 << 32


class Inserter(RowInserter):
    """Takes values for the columns `codecs`. If it `is_row_wise`, the defaults with calls are computed row by row.

    Each of the `returned` rows ends with its xmax, which is 0 unless ON CONFLICT has locked and updated it.
    """

    def __init__(
        self,
        session: Session,
        tx: Transaction,
        target: Target,
        codecs: Sequence[ColumnCodec],
        execution: Execution | None = None,
        on_conflict: OnConflict | None = None,
        returned: ReturnedRows | None = None,
        *,
        is_row_wise: bool = False,
    ) -> None:
        self._session, self._target, self._on_conflict, self._returned = session, target, on_conflict, returned
        self._execution = execution or Execution(session, ())
        is_row_wise = is_row_wise or needs_row_order(
            [find_trigger_calls(target.scope, target.insert_event), *target.default_calls.values()]
        )
        self._late_codecs = [codec for codec, calls in target.default_calls.items() if calls and is_row_wise]
        self._codecs = [*codecs, *(codec for codec in target.generating_codecs if codec not in codecs)]
        super().__init__(target.get_plan(self._codecs), session.ctx, tx, several=True)
        self._updated_count = 0
        keeps_rows = target.references_itself
        self._inserts = EventRun(session, target.insert_event)
        self._updates = EventRun(session, on_conflict.event) if on_conflict and on_conflict.updates else None
        self._needs_rows = bool(
            keeps_rows or returned or on_conflict or self._inserts.has_row_triggers or self._inserts.needs_rows
        )
        #: Set while a row is built that a trigger may still correct.
        self._is_provisional = False
        self._collector = RowCollector(tx.engine) if keeps_rows else None

    @property
    def affected(self) -> int:
        return self.counts.affected + self._updated_count

    async def begin(self) -> None:
        if self._target.table.postgresql_triggers:
            await lock_table(self.tx, self._target.table, "IX")  # a stale plan must be noticed before a trigger fires
        await self._inserts.begin()
        if self._updates is not None:
            await self._updates.begin()

    async def end(self) -> None:
        """Queue the AFTER triggers of the statement."""
        if self._updates is not None:
            await self._updates.end()
        await self._inserts.end()

    async def add_columns(self, columns: Sequence[Sequence[Value]], count: int) -> None:
        """Insert `count` rows, given as one sequence for each column."""
        await lock_table(self.tx, self._target.table, "IX")
        for start in range(0, count, BATCH_ROWS):
            size = min(count - start, BATCH_ROWS)
            batch = [list(values[start : start + size]) for values in columns]
            batch += [[DEFAULT] * size for _ in self._codecs[len(columns) :]]
            late = [at for at in map(self._codecs.index, self._late_codecs) if DEFAULT in batch[at]]
            for at in map(self._codecs.index, self._target.generating_codecs):
                if at not in late:
                    await self._generate_defaults(self._codecs[at], batch[at])
            rows = list(zip(*batch, strict=True)) or [()] * size
            await (self._insert_singly(rows, late) if late else self._insert(rows))
            check_postponed_size(self.ctx)

    async def _insert_singly(self, rows: Sequence[Sequence[Value]], positions: Sequence[int]) -> None:
        """Compute the defaults at `positions` only when the earlier rows are stored."""
        for row in map(list, rows):
            for at in positions:
                if row[at] is DEFAULT:
                    (row[at],) = await generate_defaults(self._session, self._target.table, self._codecs[at], 1)
            await self._insert([row])

    async def add_rows(self, rows: Sequence[Sequence[Value]]) -> None:
        """Insert rows, whose values may be DEFAULT."""
        if len(rows) == 1 and not self._target.generating_codecs:
            await self._insert(rows)
        else:
            await self.add_columns(list(zip(*rows, strict=True)), len(rows))

    async def add_row(self, row: Sequence[Value], defaults: Mapping[ColumnCodec, Value]) -> None:
        """Insert a row for which some defaults have been computed."""
        values = zip_longest(self._codecs, row, fillvalue=DEFAULT)
        await self.add_rows([[defaults.get(codec, value) for codec, value in values]])

    async def finish(self) -> None:
        if self._collector is not None:
            async for batch in read_batches(await self._collector.finish()):
                await self.run("require_parents", batch)
                check_postponed_size(self.ctx)

    async def _generate_defaults(self, codec: ColumnCodec, values: list[Value]) -> None:
        if places := [at for at, value in enumerate(values) if value is DEFAULT]:
            defaults = await generate_defaults(self._session, self._target.table, codec, len(places))
            for at, default in zip(places, defaults, strict=True):
                values[at] = default

    async def _insert(self, rows: Sequence[Sequence[Value]]) -> None:
        if not self._needs_rows:
            await self.insert_rows(rows)
            return
        await self.prepare()
        for inputs in rows:
            self._is_provisional = self._inserts.has_row_triggers
            (row,) = await self.run("build", [inputs])
            self._is_provisional = False
            if not self._inserts.has_row_triggers:
                await self._add(row)
            elif (changed := await self._inserts.fire_before((), row)) is not None:
                await self._add(await self._build_again(changed))

    async def _on_enforce_not_null(self, writer: TableWriter, row: Row) -> Rows:
        return [row] if self._is_provisional else await super()._on_enforce_not_null(writer, row)

    async def _on_check(self, writer: TableWriter, number: int, row: Row) -> None:
        if not self._is_provisional:
            await super()._on_check(writer, number, row)

    async def _on_store_generated(
        self, writer: TableWriter, position: int, number: int, allows_null: int, row: Row
    ) -> Rows:
        if self._is_provisional:
            return [(None,)]
        return await super()._on_store_generated(writer, position, number, allows_null, row)

    async def _build_again(self, row: Row) -> Row:
        positions = tuple(at for at, column in enumerate(self._target.columns) if not is_generated(column))
        writer = RowWriter(self._target.get_plan_for(positions), self.ctx, self.tx)
        return (await writer.run("build", [[row[at] for at in positions]]))[0]

    async def _add(self, row: Row) -> None:
        clause = self._on_conflict
        if clause is None or (existing := await clause.find(self._session, self, row)) is None:
            await self.run("add", [row])
            # The checks of foreign keys take stored rows, which may end with a hidden key.
            row += (None,) * (len(self._target.table.columns) - len(row))
            await self._inserts.add((), row)
            await self._record(row, xmax=0)
        elif self._updates and (updated := await clause.update(self._execution, self, self._updates, existing, row)):
            self._updated_count += 1
            await self._record(updated, xmax=_FIRST_XID + self.tx.id % (_XID_LIMIT - _FIRST_XID))

    async def _record(self, row: Row, *, xmax: int) -> None:
        if self._collector is not None:
            await self._collector.add([row])
        if self._returned is not None:
            await self._returned.add((*row, xmax))
