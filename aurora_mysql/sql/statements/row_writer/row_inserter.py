"""Feeds the rows of INSERT, REPLACE and LOAD DATA to the row writer."""

from __future__ import annotations

from collections.abc import Sequence

from aurora_mysql.catalog.values.text_format import format_double
from aurora_mysql.core.programs.writes import Operation
from aurora_mysql.engine.transaction.large_writes import ESCALATION_LOCKS
from aurora_mysql.engine.transaction.locking import try_lock_whole_table
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import check_counters
from aurora_mysql.errors import ER, mysql_error
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.result import Ok, Value
from aurora_mysql.sql.statements.row_writer.plan import WritePlan
from aurora_mysql.sql.statements.row_writer.requests import Inputs, Rows, RowWriter
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter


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
        self._expected_rows = 0

    def expect_rows(self, count: int) -> None:
        """Have the first generated id reserve one for each of the statement's `count` rows."""
        self.native.expect_rows(count)
        self._expected_rows = count

    async def prepare(self) -> None:
        """Make sure that the table's counters are above its rows."""
        engine, table = self.writer.engine, self.writer.table
        if not engine.auto_increment.is_checked(table):
            await check_counters(self.tx, table)

    async def insert_values(self, literals: Inputs) -> None:
        """Insert the plan's `new_rows` once for each list of literals."""
        await self._prepare_and_run("insert_values", literals)

    async def insert_rows(self, inputs: Inputs) -> None:
        """Insert rows that have a value or DEFAULT for each of the plan's `targets`."""
        await self._prepare_and_run("insert", inputs)

    async def _prepare_and_run(self, operation: Operation, inputs: Inputs) -> None:
        await self.prepare()
        # Lock the table at once if the statement's rows alone would escalate its locks.
        is_large = max(len(inputs), self._expected_rows) > ESCALATION_LOCKS
        may_repeat_rows = self.plan.replace or self.plan.ignore or self.plan.assignments is not None
        if is_large and not (may_repeat_rows or self.writer.triggers or self.writer.table.temporary):
            await self.tx.use_table(self.writer.table)
            try_lock_whole_table(self.tx, self.writer.table)
        await self.run(operation, inputs)

    def build_result(self) -> Ok:
        ctx, first_id = self.ctx, self.counts.first_id
        if first_id and not self.writer.hides_id:
            ctx.last_insert_id = first_id
        return Ok(*self.native.summarize_insert(self._several, len(ctx.warnings), ctx.statement.id_from_function))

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
        return [(first,)]

    async def _on_report_huge_id(self, _: TableWriter, value: float) -> None:
        error = mysql_error(ER.TRUNCATED_WRONG_VALUE, "INTEGER", format_double(value))
        if self.ctx.settings.strict and not self.plan.ignore:
            raise error
        self.ctx.warn("Warning", error.errno, error.message)
