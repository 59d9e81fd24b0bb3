"""Feeds the rows of INSERT, REPLACE and LOAD DATA to the row writer."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress

from aurora_mysql.catalog.model import Index
from aurora_mysql.catalog.values.text_format import format_double
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.transaction.prefetching import should_prefetch
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import check_counters, escalate_locks, try_reserve_values
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Ok, Value
from aurora_mysql.sql.statements.row_writer.plan import WritePlan
from aurora_mysql.sql.statements.row_writer.requests import DEFAULT, Rows, RowWriter
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter

BATCH_ROWS = 5_000
#: From this many rows on, one query looks for all values of a unique index that the row store can't search.
_MIN_RESERVED_VALUES = 16
#: The keys of this many rows are computed at a time, because that blocks the event loop.
_KEYS_PER_STEP = 500


class RowInserter(RowWriter):
    """Inserts the rows of one execution. `several` says that the statement may have more than one."""

    def __init__(
        self, plan: WritePlan, ctx: SessionContext, tx: Transaction, params: Sequence[Value] = (), *, several: bool
    ) -> None:
        # NULL in a NOT NULL column fails a single-row INSERT in any mode.
        super().__init__(plan, ctx, tx, params, is_lenient=several and not ctx.settings.strict)
        self._several = several
        self.converters = plan.writer.get_converters(ctx, lenient=plan.ignore)
        #: The value of insert_id, once the statement has used it, and the number of values reserved from there.
        self._forced_id = self._forced_count = 0
        #: The ids that were reserved last, unless they have been looked for.
        self._new_ids = range(0)
        self.has_expected_rows = False

    def expect_rows(self, count: int) -> None:
        """Have the first generated id reserve one for each of the statement's `count` rows."""
        self.native.expect_rows(count)
        self.has_expected_rows = True

    async def prepare(self, row_count: int) -> None:
        """Make sure that the table's counters are above its rows."""
        engine, table = self.writer.engine, self.writer.table
        if not engine.auto_increment.is_checked(table):
            await check_counters(self.tx, table)
        # The core writes only tables that the row store has, and without a key, no search asks for this one.
        if (
            table.key_index is None
            and row_count < _MIN_RESERVED_VALUES
            and (stored := engine.row_store.table(table.id))
        ):
            await engine.row_store.load(stored)

    async def insert_values(self, literals: Sequence[Sequence[Value]]) -> None:
        """Insert the plan's `new_rows` once for each list of literals."""
        await self.prepare(len(literals) * len(self.plan.new_rows))
        await self.run("insert_values", literals)

    async def insert_rows(self, inputs: Sequence[Sequence[Value]]) -> None:
        """Insert rows that have a value or DEFAULT for each of the plan's `targets`."""
        await self.prepare(len(inputs))
        if len(inputs) >= _MIN_RESERVED_VALUES and not self.writer.table.temporary:
            await escalate_locks(self.tx, self.writer.table)
            for index in self.writer.unique:
                if await should_prefetch(self.tx, self.writer.table, index):
                    await self._reserve(index, await self._list_values(index, inputs))
        await self.run("insert", inputs)

    def build_result(self) -> Ok:
        ctx, first_id = self.ctx, self.counts.first_id
        ctx.last_insert_id = first_id or ctx.last_insert_id
        return Ok(*self.native.summarize_insert(self._several, len(ctx.warnings), ctx.id_from_function))

    async def _list_values(self, index: Index, inputs: Sequence[Sequence[Value]]) -> list[Key]:
        """Return the values that the rows will probably have in a unique index."""
        positions, values = [self.writer.table.position[name.lower()] for name in index.columns], list[Key]()
        if set(positions) <= set(self.plan.positions):
            for start in range(0, len(inputs), _KEYS_PER_STEP):
                values += self._convert_keys(index, positions, inputs[start : start + _KEYS_PER_STEP])
                await self._time_slice.yield_now()
        return values

    def _convert_keys(self, index: Index, positions: Sequence[int], inputs: Sequence[Sequence[Value]]) -> Iterator[Key]:
        sources = [(self.plan.positions.index(position), self.converters[position]) for position in positions]
        for row in inputs:
            if all(row[at] is not None and row[at] is not DEFAULT for at, _ in sources):
                with suppress(MySQLError):  # the writer reports the error when it gets to the row
                    yield self.writer.normalize(
                        index, [convert(row[at], 1, lambda *_: None) for at, convert in sources]
                    )

    async def _reserve(self, index: Index, values: Sequence[Key]) -> None:
        if values and await try_reserve_values(self.tx, self.writer.table, index, values):
            self._free_values[index.name] = set(values)

    async def _on_reserve_ids(self, writer: TableWriter, count: int) -> Rows:
        """Reserve values of the session's sequence, and return the first. Raises 1467."""
        counters, table, step = writer.engine.auto_increment, writer.table, self._id_step
        if forced := self.ctx.variables.get("insert_id"):
            self._forced_id = forced
            self.ctx.set_variables({"insert_id": 0})
        if self._forced_id:
            # As in MySQL, the statement's values continue from insert_id even if the counter is higher.
            first = self._forced_id + self._forced_count * step
            self._forced_count += count
            counters.bump(table, first + count * step - 1)
        else:
            first = counters.next(
                table, count * step, step=step, offset=self.ctx.variables.get("auto_increment_offset", 1)
            )
        self._new_ids = range(first, first + count * step, step)
        return [(first,)]

    async def _on_report_huge_id(self, _: TableWriter, value: float) -> None:
        error = mysql_error(1292, "INTEGER", format_double(value))
        if self.ctx.settings.strict and not self.plan.ignore:
            raise error
        self.ctx.warn("Warning", error.errno, error.message)

    async def _on_find_by_key(self, writer: TableWriter, table_id: int, key: Key) -> Rows:
        """Look for the next generated ids together, when the first of them is needed."""
        table, ids = self.writer.table, self._new_ids
        is_generated = table_id == table.id and table.key_positions == (self.writer.auto_position,) and key[0] in ids
        if is_generated and table.key_index is not None and not table.temporary:
            ids = ids[ids.index(key[0]) :]
            self._new_ids = ids[BATCH_ROWS:]
            if len(ids) >= _MIN_RESERVED_VALUES and await should_prefetch(self.tx, table, table.key_index):
                await self._reserve(table.key_index, [(number,) for number in ids[:BATCH_ROWS]])
        return await super()._on_find_by_key(writer, table_id, key)

    def release_ids(self) -> None:
        """Release the reserved AUTO_INCREMENT values for the execution that will insert the rows instead."""
        first, end = self.native.give_back_ids([])
        if self._forced_id:
            self.ctx.set_variables({"insert_id": self._forced_id})
        elif first < end:
            self.writer.engine.auto_increment.release(self.writer.table, first, end - first)
