"""The row path of INSERT, REPLACE and LOAD DATA: number, convert and check rows, then add them to the transaction."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from aurora_mysql.catalog.model import Column
from aurora_mysql.engine.auto_increment import max_auto_increment
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.locking import enter_gap, lock_table, wait_for_gap
from aurora_mysql.engine.transaction.read_view import sees_newest
from aurora_mysql.engine.transaction.row_needs import checks_parents
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import check_counters, put_new
from aurora_mysql.errors import MySQLError, mysql_error
from aurora_mysql.redo.record import Row, is_same_row
from aurora_mysql.sql.context.plan import PlanContext
from aurora_mysql.sql.context.session import SessionContext
from aurora_mysql.sql.dml.rows import foreign_keys
from aurora_mysql.sql.dml.rows.batch_conversion import try_convert_batch
from aurora_mysql.sql.dml.rows.large_json import is_large_json, parse_json_in_thread
from aurora_mysql.sql.dml.rows.row_changes import delete_row, replace_row
from aurora_mysql.sql.dml.rows.row_expression import RowExpression
from aurora_mysql.sql.dml.rows.table_writer import TableWriter, is_ignorable
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.triggers import check_not_busy

#: Sentinel for the keyword DEFAULT among a row's values.
DEFAULT: Any = object()

#: Rows per batch. From `_BULK_ROWS` rows, a single query checks a batch for duplicate unique values.
BATCH_ROWS = 5_000
_BULK_ROWS = 16

#: Most AUTO_INCREMENT values reserved at a time when the row count is unknown.
_MAX_RESERVED_IDS = 65_536


@dataclass(frozen=True)
class InsertRules:
    """The parts of an inserting statement other than its values.

    Attributes:
        targets: the columns that receive values, in order.
        update: the ON DUPLICATE KEY UPDATE assignments as (position, expression), with None for DEFAULT.
    """

    targets: Sequence[Column]
    replace: bool = False
    ignore: bool = False
    update: Sequence[tuple[int, RowExpression | None]] | None = None


class RowInserter:
    """Inserts the rows of one statement execution and counts the outcome.

    `number` counts rows processed, `affected` is the count sent to the client, and `deleted` counts rows that REPLACE
    removed. `first_id` is the first generated AUTO_INCREMENT value and `last_id` the last explicit one. `expected_rows`
    is the statement's row count, if known.
    """

    def __init__(
        self,
        plan_ctx: PlanContext,
        writer: TableWriter,
        rules: InsertRules,
        ctx: SessionContext,
        tx: Transaction,
        params: Sequence[Value],
        *,
        several: bool,
    ) -> None:
        check_not_busy(writer.table, ctx)
        self.plan_ctx, self.writer, self.rules = plan_ctx, writer, rules
        self.ctx, self.tx, self.params = ctx, tx, params
        table = writer.table
        # NULL in a NOT NULL column fails a single-row INSERT in any mode; non-strict multi-row ones use a default.
        self.nulls_lenient = rules.ignore or (several and not ctx.settings.strict)
        self.converters = writer.get_converters(ctx, lenient=rules.ignore)
        self.positions = [table.position[c.name.lower()] for c in rules.targets]
        supplied = set(self.positions)
        self.missing = [(p, c) for p, c in enumerate(writer.columns) if p not in supplied]
        self.missing.sort(key=self._rank_default)
        self._json_columns = [(p, c) for p, c in enumerate(writer.columns) if c.type.name == "json"]
        self.zero_generates = ctx.settings.zero_generates_id
        self.number = self.affected = self.duplicates = self.deleted = 0
        self.first_id = self.last_id = 0
        #: Rows that an upsert left as they were. They count as affected for clients that ask for found rows.
        self.unchanged = 0
        self.expected_rows = 0
        self._turn = TimeSlice(ctx)
        self._reserve_count = 1
        self._reserved: list[int] = []
        self._id_step: int = ctx.variables.get("auto_increment_increment", 1)
        #: The value of insert_id, once the statement has used it, and the number of values reserved from there.
        self._forced_id = self._forced_count = 0
        #: The largest explicit AUTO_INCREMENT value among rows that are built but not yet written.
        self._pending_explicit: float = 0
        self._parents: set[tuple[str, tuple[Value, ...]]] = set()
        referred = (table.database, table.name) in plan_ctx.engine.catalog.referencing
        #: REPLACE may skip deleting the old row if no foreign key or DELETE trigger would notice.
        self._can_skip_delete = not (
            referred or any(writer.triggers.has(when, "DELETE") for when in ("BEFORE", "AFTER"))
        )
        auto = table.auto_increment_column
        self._auto_is_key = auto is not None and table.key_columns == (auto.name,)

    @property
    def explicit_id(self) -> int:
        """Return the explicit id to report to the client. MySQL reports none if the statement wrote no row."""
        written = self.affected - (self.unchanged if self.ctx.found_rows_flag else 0)
        return round(self.last_id) if written else 0  # the column may be a FLOAT or DOUBLE

    async def insert_row(self, inputs: Sequence[Value], extras: Sequence[Value] = ()) -> None:
        """Insert one row of values for the target columns. `extras` are the query's additional select items.

        Raises:
            MySQLError: 1048, 1062, 1364, 1452, 3819 and conversion errors.
        """
        if self._turn.is_over():
            await self._turn.yield_now()
        await self._check_counters()
        try:
            row, new_id = await self._build_row(inputs)
        except MySQLError as error:
            self._ignore_or_raise(error)
            return
        # As in MySQL, what the BEFORE triggers wrote stays even if IGNORE skips the row.
        savepoint = self.tx.statement_mark()
        try:
            await self._write_row(row, new_id, extras)
        except MySQLError as error:
            self._ignore_or_raise(error)
            self.tx.rollback_to_mark(savepoint)

    async def _check_counters(self) -> None:
        if not self.writer.engine.auto_increment.is_checked(self.writer.table):
            await check_counters(self.tx, self.writer.table)

    async def insert_rows(self, inputs: Sequence[Sequence[Value]]) -> None:
        """Insert a batch of rows, with the same outcome as :meth:`insert_row` for each."""
        # Yield to other sessions between batches.
        await asyncio.sleep(0)
        if len(inputs) < _BULK_ROWS or self.rules.update is not None or self.writer.triggers:
            for values in inputs:
                await self.insert_row(values)
            return
        await self._check_counters()
        built = self._try_build_batch(inputs)
        if built is None:
            built = []
            for values in inputs:
                if self._turn.is_over():
                    await self._turn.yield_now()
                try:
                    built.append(await self._build_row(values))
                except MySQLError as error:
                    if not self.rules.ignore:
                        # An earlier row's error must be reported first.
                        await self._write_each(built)
                    self._ignore_or_raise(error)
        generated = bool(built) and all(new_id for _, new_id in built)
        rows = [row for row, _ in built]
        if (
            not self.writer.multi_valued
            and await self._all_have_parents(rows)
            and await put_new(self.tx, self.writer.table, rows, self.writer.unique)
        ):
            self._skip_past(self._pending_explicit)
            self.affected += len(rows)
            if generated and rows and self.writer.auto_position is not None:
                self.first_id = self.first_id or round(rows[0][self.writer.auto_position])
        else:
            await self._write_each(built)

    async def _all_have_parents(self, rows: Sequence[Row]) -> bool:
        """Return True if all parents exist before any of `rows` is inserted; False for a self-referencing table."""
        table = self.writer.table
        if any((fk.ref_database, fk.ref_table) == (table.database, table.name) for fk in table.foreign_keys):
            return not checks_parents(self.ctx)
        try:
            for row in rows:
                await self._require_parents(row)
        except MySQLError as error:
            if error.errno not in (1216, 1452):
                raise
            return False
        return True

    def _try_build_batch(self, inputs: Sequence[Sequence[Value]]) -> list[tuple[Row, bool]] | None:
        """Build the rows column by column, or return None if a value needs the per-value converter."""
        writer, count = self.writer, len(inputs)
        if writer.checks or writer.generated:
            return None
        columns: list[Sequence[Any] | None] = [None] * len(writer.columns)
        for position, column, values in zip(self.positions, self.rules.targets, zip(*inputs, strict=True), strict=True):
            if position == writer.auto_position:
                numbers = [1 if v is None else v for v in values]
                if any(v is not None for v in values) and len(set(map(type, values))) > 1:
                    return None
                columns[position] = None if values[0] is None else try_convert_batch(column, numbers)
                if values[0] is None:
                    continue
                if columns[position] is None or min(columns[position] or (0,)) <= 0:
                    return None
            else:
                columns[position] = try_convert_batch(column, values)
            if columns[position] is None:
                return None
        for position, column in self.missing:
            if position == writer.auto_position:
                continue
            constant = writer.get_constant_default(column)
            if constant is None:
                return None
            columns[position] = (
                try_convert_batch(column, constant * count) if constant[0] is not None else constant * count
            )
            if columns[position] is None:
                return None
        auto = writer.auto_position
        new_id = auto is not None and columns[auto] is None
        if auto is not None and new_id:
            numbers = [self._next_id() for _ in range(count)]
            columns[auto] = try_convert_batch(writer.columns[auto], numbers)
            if columns[auto] is None:
                raise mysql_error(1467)
        elif auto is not None:
            explicit = columns[auto] or (0,)
            self.last_id = explicit[-1]
            self._pending_explicit = max(explicit)
        self.number += count
        complete: list[Sequence[Any]] = [values for values in columns if values is not None]
        return [(row, new_id) for row in zip(*complete, strict=True)]

    async def _write_each(self, built: Sequence[tuple[Row, bool]]) -> None:
        for row, new_id in built:
            if self._turn.is_over():
                await self._turn.yield_now()
            try:
                await self._write_row(row, new_id, ())
            except MySQLError as error:
                self._ignore_or_raise(error)

    def _ignore_or_raise(self, error: MySQLError) -> None:
        if not self.rules.ignore or not is_ignorable(error):
            raise error
        self.duplicates += 1
        self.ctx.warn("Warning", error.errno, error.message)

    def _rank_default(self, missing: tuple[int, Column]) -> tuple[bool, int]:
        """Return a sort key that puts constant defaults first, then expression defaults in column order."""
        position, column = missing
        return self.writer.has_default_expression(column), position

    async def _build_default_input(self, target: int, values: Sequence[Any]) -> Row:
        """Return `values`, converted to their columns' types, as input for the default of the column at `target`."""
        writer, row = self.writer, list(values)
        inputs = set(writer.get_default_inputs(writer.columns[target]))
        generated = []
        for position, expression in reversed(writer.generated):  # a generated column reads only earlier ones
            if position in inputs:
                inputs.update(expression.reads)
                generated.append((position, expression))
        for position in inputs:
            # MySQL evaluates the keyword DEFAULT in place, before it stores the values to its right.
            is_later = target in self.positions and position in self.positions[self.positions.index(target) :]
            value = writer.get_initial_value(writer.columns[position]) if is_later else row[position]
            # Warnings are reported when the full row is converted.
            is_null = value is None or value is DEFAULT
            row[position] = None if is_null else self.converters[position](value, self.number, lambda *_: None)
        for position, expression in reversed(generated):
            value = await expression.evaluate(tuple(row), (), self.ctx, self.tx)
            row[position] = None if value is None else self.converters[position](value, self.number, lambda *_: None)
        return tuple(row)

    async def _build_row(self, inputs: Sequence[Value]) -> tuple[Row, bool]:
        """Return the row to store, and whether its AUTO_INCREMENT value was generated."""
        self.number += 1
        writer, ctx, tx = self.writer, self.ctx, self.tx
        ignore = self.rules.ignore
        values: list[Any] = [None] * len(writer.columns)
        for position, value in zip(self.positions, inputs, strict=True):
            values[position] = value
        defaulted = self.missing
        if DEFAULT in values:
            defaulted = [*defaulted, *((p, column) for p, column in enumerate(writer.columns) if values[p] is DEFAULT)]
            defaulted.sort(key=self._rank_default)
        before = writer.triggers.has("BEFORE", "INSERT")
        #: Required columns without a value, which a BEFORE trigger may still supply.
        deferred = [(p, column) for p, column in defaulted if before and writer.is_required(column)]
        for position, column in defaulted:
            if (position, column) in deferred or column.auto_increment:
                values[position] = None
            else:
                values[position] = await writer.compute_default(
                    column, await self._build_default_input(position, values), ctx, tx, ignore
                )
        for position, column in self._json_columns:
            if is_large_json(column, values[position]):
                values[position] = await parse_json_in_thread(values[position])
        auto = writer.auto_position
        new_id = auto is not None and (values[auto] is None or (self.zero_generates and values[auto] in (0, "0")))
        if auto is not None and new_id:
            values[auto] = 1
        row = writer.convert(values, self.converters, self.number, ctx, self.nulls_lenient, nulls=before)
        if auto is not None and not new_id and self.zero_generates and not row[auto]:
            new_id = True  # for example, a non-numeric string converted to 0
        if auto is not None and new_id:
            row = (*row[:auto], 0, *row[auto + 1 :])
        if before:
            row = await writer.generate(row, ctx, tx, number=self.number, lenient=ignore, nulls=True)
            row = await writer.triggers.fire("BEFORE", "INSERT", None, row, ctx, tx)
            for position, column in deferred:
                if row[position] is None and not column.nullable:
                    row = (
                        *row[:position],
                        await writer.compute_default(column, row, ctx, tx, ignore),
                        *row[position + 1 :],
                    )
            if auto is not None:
                # The trigger may set the id, or clear it to have one generated.
                new_id = row[auto] is None or (not row[auto] and (new_id or self.zero_generates))
                row = (*row[:auto], 0, *row[auto + 1 :]) if new_id else row
            row = writer.enforce_not_null(row, ctx, lenient=self.nulls_lenient)
        if writer.generated:
            row = await writer.generate(row, ctx, tx, number=self.number, lenient=ignore)
        if writer.checks:
            await writer.check(row, ctx, tx)
        # Number the row last: generated columns and checks cannot read the id, and a rejected row consumes none.
        if auto is not None and new_id:
            number = self.converters[auto](self._next_id(), self.number, ctx.warn)
            row = (*row[:auto], number, *row[auto + 1 :])
        elif auto is not None:
            explicit = row[auto]
            if explicit:
                self.last_id = round(explicit)
                self._pending_explicit = max(self._pending_explicit, explicit)
        return row, new_id

    def _skip_past(self, explicit: float) -> None:
        """Make the table's counter and the statement's reserved numbers continue above an `explicit` value."""
        self._pending_explicit = 0
        if explicit > 0:
            self.writer.engine.auto_increment.bump(self.writer.table, self._align_id(round(explicit) + 1) - 1)
            while self._reserved and self._reserved[-1] <= explicit:
                self._reserved.pop()

    def _next_id(self) -> int:
        """Return the statement's next AUTO_INCREMENT value.

        As in InnoDB, values are reserved for all VALUES rows together, or in doubling blocks for a query's rows. Unused
        values are lost.
        """
        if self._pending_explicit:
            self._skip_past(self._pending_explicit)
        if self._reserved:
            return self._reserved.pop()
        count = self.expected_rows or self._reserve_count
        self._reserve_count = min(self._reserve_count * 2, _MAX_RESERVED_IDS)
        self.expected_rows = 0
        first, step = self._reserve_ids(count), self._id_step
        self._reserved = list(range(first + (count - 1) * step, first, -step))
        # InnoDB's counter stops at the type's maximum, so a full table reports a duplicate.
        auto = self.writer.auto
        return min(first, max_auto_increment(auto)) if auto is not None else first

    def _reserve_ids(self, count: int) -> int:
        """Reserve `count` values of the session's sequence, and return the first. Raises 1467."""
        counters, table, span = self.writer.engine.auto_increment, self.writer.table, count * self._id_step
        if forced := self.ctx.variables.get("insert_id"):
            self._forced_id = forced
            self.ctx.set_variables({"insert_id": 0})
        if self._forced_id:
            # As in MySQL, the statement's values continue from insert_id even if the counter is higher.
            first = self._forced_id + self._forced_count * self._id_step
            self._forced_count += count
            counters.bump(table, first + span - 1)
            return first
        return counters.next(table, span, step=self._id_step, offset=self.ctx.variables.get("auto_increment_offset", 1))

    def _align_id(self, lowest: int) -> int:
        """Return the first value from `lowest` on that auto_increment_increment and auto_increment_offset allow."""
        offset: int = self.ctx.variables.get("auto_increment_offset", 1)
        return lowest + (offset - lowest) % self._id_step

    def _reuse_id(self, row: Row, new_id: bool) -> None:
        """Keep a generated value that was not stored for the statement's next row."""
        if new_id and self.writer.auto_position is not None:
            self._reserved.append(row[self.writer.auto_position])

    async def _require_parents(self, row: Row) -> None:
        table = self.writer.table
        if table.foreign_keys:
            await foreign_keys.require_parents(self.plan_ctx, self.ctx, self.tx, table, row, known=self._parents)

    async def _write_row(self, row: Row, new_id: bool, extras: Sequence[Value]) -> None:
        rules, writer, ctx, tx = self.rules, self.writer, self.ctx, self.tx
        table = writer.table
        self._pending_explicit = 0  # only a row that is written moves the counter
        mark = tx.statement_mark()
        while True:
            conflict = await writer.find_conflict(tx, row, shared=rules.update is None and not rules.replace)
            if conflict is None:
                # After REPLACE has deleted a row, the locks on the new row's values also cover that deletion.
                if mark[0] == tx.statement_mark()[0] and await wait_for_gap(tx, table, row, None, mark):
                    continue
                break
            index, other = conflict
            # A generated value that is a duplicate neither replaces a row nor is reused for the next one.
            id_conflicts = new_id and writer.auto is not None and index.columns == (writer.auto.name,)
            if rules.update is not None:
                self._reuse_id(row, new_id and not id_conflicts)
                await self._update(rules.update, other, row, extras)
                return
            if not rules.replace or id_conflicts:
                self._reuse_id(row, new_id and not id_conflicts)
                raise writer.build_duplicate_error(index, row)
            if is_same_row(other, row) and index.unique and index is writer.unique[-1] and self._can_skip_delete:
                await self._replace_identical(row)
                return
            await delete_row(self.plan_ctx, table, writer.triggers, ctx, tx, other)
            self.affected += 1
            self.deleted += 1
            self.duplicates += 1
        try:
            await self._require_parents(row)
        except MySQLError:
            self._reuse_id(row, new_id)
            raise
        if not writer.unique:
            # No row lock was taken, so wait explicitly for any transaction that holds the table lock.
            await lock_table(tx, table, "IX")
        await enter_gap(tx, table, row)
        tx.insert(table, row)
        if not new_id and writer.auto_position is not None:
            self._skip_past(row[writer.auto_position])
        if writer.triggers.has("AFTER", "INSERT"):
            await writer.triggers.fire("AFTER", "INSERT", None, row, ctx, tx)
        self.affected += 1
        if new_id and writer.auto_position is not None:
            self.first_id = self.first_id or round(row[writer.auto_position])

    def _has_stale_view(self) -> bool:
        """Return whether the table has committed changes that the transaction's read view doesn't show."""
        return bool(self.tx.snapshot_lsn) and not sees_newest(self.tx, [self.writer.table])

    async def _replace_identical(self, row: Row) -> None:
        """Replace `row` with itself, which MySQL treats as one inserted row."""
        writer, ctx, tx = self.writer, self.ctx, self.tx
        if self._has_stale_view():
            # Only a write makes the row visible to this transaction.
            await delete_row(self.plan_ctx, writer.table, writer.triggers, ctx, tx, row)
            tx.insert(writer.table, row)
        if writer.triggers.has("AFTER", "INSERT"):
            await writer.triggers.fire("AFTER", "INSERT", None, row, ctx, tx)
        self.affected += 1

    async def _update(
        self,
        assignments: Sequence[tuple[int, RowExpression | None]],
        old: Row,
        proposed: Row,
        extras: Sequence[Value],
    ) -> None:
        """Apply ON DUPLICATE KEY UPDATE. Each assignment sees the earlier ones' results and the proposed row."""
        writer, ctx, tx = self.writer, self.ctx, self.tx
        width = len(writer.columns)
        new = list(old)
        for position, expression in assignments:
            column = writer.columns[position]
            if expression is None:
                value = await writer.compute_default(column, tuple(new), ctx, tx, self.rules.ignore)
            else:
                value = await expression.evaluate((*new[:width], *proposed, *extras), self.params, ctx, tx)
            if value is None:
                new[position] = writer.resolve_null(column, ctx, lenient=self.nulls_lenient)
            else:
                if is_large_json(column, value):
                    value = await parse_json_in_thread(value)
                new[position] = self.converters[position](value, self.number, ctx.warn)
        changed = writer.apply_on_update(old, tuple(new), {position for position, _ in assignments}, ctx)
        self.duplicates += 1
        if (writer.triggers or not is_same_row(old, changed)) and not is_same_row(
            old, await replace_row(self.plan_ctx, writer, ctx, tx, old, changed, lenient=self.nulls_lenient)
        ):
            self.affected += 2
            if writer.auto_position is not None:
                self.last_id = changed[writer.auto_position]
                if changed[writer.auto_position] != old[writer.auto_position]:
                    self._skip_past(changed[writer.auto_position])
        else:
            self.unchanged += 1
            self.affected += 1 if ctx.found_rows_flag else 0
