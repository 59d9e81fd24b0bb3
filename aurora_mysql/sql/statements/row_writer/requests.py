"""Runs the row writer, and answers its requests on the event loop. Long stretches of work run on a worker thread."""

from __future__ import annotations

import datetime as dt
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial
from typing import NoReturn, assert_never

from aurora_mysql.catalog.model import UNIQUE_MULTI_VALUED, Table
from aurora_mysql.core import _native
from aurora_mysql.core.programs.writes import Operation, Request
from aurora_mysql.core.types import LockMode, WriteCounts, WriterOptions
from aurora_mysql.engine.keys import Key
from aurora_mysql.engine.rowstore.page_waits import fetch_pages
from aurora_mysql.engine.time_slice import TimeSlice
from aurora_mysql.engine.transaction.large_writes import escalate_locks, spill_rows
from aurora_mysql.engine.transaction.locking import check_writer, wait_for_lock
from aurora_mysql.engine.transaction.queries import find_by_columns, spool_by_columns
from aurora_mysql.engine.transaction.read_view import sees_newest
from aurora_mysql.engine.transaction.table_loads import require_in_row_store
from aurora_mysql.engine.transaction.transaction import Transaction
from aurora_mysql.engine.transaction.unique_values import find_duplicated_keys, find_unique
from aurora_mysql.engine.transaction.write_input import WriteInput, read_all_batches, read_batches
from aurora_mysql.errors import ER, MySQLError, mysql_error
from aurora_mysql.redo.record import Row
from aurora_mysql.sql.bound_tree.python_functions import Run
from aurora_mysql.sql.context.postponed_key import PostponedKey
from aurora_mysql.sql.context.session import MAX_WARNINGS, SessionContext
from aurora_mysql.sql.context.statement_values import statement_time
from aurora_mysql.sql.functions.virtual_columns import find_computed_columns
from aurora_mysql.sql.lower.rows.attempt import get_max_string_bytes
from aurora_mysql.sql.result import Value
from aurora_mysql.sql.routines.links import StatementLinks
from aurora_mysql.sql.routines.triggers import check_not_busy
from aurora_mysql.sql.statements.row_expressions.execution_programs import ExecutionPrograms
from aurora_mysql.sql.statements.row_expressions.row_expression import RowExpression, set_last_insert_id
from aurora_mysql.sql.statements.row_writer import cascaded_rows, foreign_keys
from aurora_mysql.sql.statements.row_writer.description import describe_table, find_by_element
from aurora_mysql.sql.statements.row_writer.large_json import is_large_json, parse_json_in_thread
from aurora_mysql.sql.statements.row_writer.literal_rows import LiteralRows
from aurora_mysql.sql.statements.row_writer.plan import WritePlan
from aurora_mysql.sql.statements.row_writer.table_writer import TableWriter, is_ignorable
from aurora_mysql.sql.statements.row_writer.worker_steps import is_long, run_on_worker

#: Stands for the keyword DEFAULT in an input row.
DEFAULT: Value = object()

Rows = Sequence[Row]
Inputs = Sequence[Sequence[Value]] | LiteralRows
_Handler = Callable[..., Awaitable[Rows | _native.TableDescription | None]]
#: From this many input rows or lookups on, a statement waits for the row store instead of looking rows up in DuckDB.
MANY_ROWS = 500

#: The number of input values that one operation takes, because encoding them blocks the event loop.
_VALUES_PER_OPERATION = 10_000
#: An execution keeps the programs of this many values of VALUES.
_MAX_KEPT_VALUES = 100
_EPOCH, _MICROSECOND = dt.datetime.fromtimestamp(0, dt.UTC), dt.timedelta(microseconds=1)


def _split(inputs: Inputs) -> Sequence[Inputs]:
    if isinstance(inputs, _native.Rows | LiteralRows) or len(inputs) == 1:
        return (inputs,)
    count = max(_VALUES_PER_OPERATION // (len(inputs[0]) + 1), 1) if inputs else 1
    return [inputs[start : start + count] for start in range(0, len(inputs), count)]


class RowWriter:
    """One execution of a `WritePlan`.

    Each request of the core calls the method `_on_<name>` with the writer of the table that it concerns: the
    statement's own, or one that a cascade has reached. The answer is a list of rows.
    """

    def __init__(
        self,
        plan: WritePlan,
        ctx: SessionContext,
        tx: Transaction,
        params: Sequence[Value] = (),
        *,
        is_lenient: bool = False,
    ) -> None:
        """With `is_lenient`, NULL in a NOT NULL column becomes the implicit default, as it does with IGNORE."""
        check_not_busy(plan.writer.table, ctx)
        self.plan, self.writer, self.ctx, self.tx, self.params = plan, plan.writer, ctx, tx, params
        self._is_lenient, self._time_slice = is_lenient or plan.ignore, TimeSlice(ctx)
        self._inputs: Inputs = ()
        self._input_count = self._lookup_count = 0
        #: The ids of the tables that the row store can't hold.
        self._unstored: set[int] = set()
        has_programs = plan.functions or self.writer.triggers
        self._links = (
            StatementLinks(self.writer.services, plan.functions, self.writer.triggers) if has_programs else None
        )
        self._programs: dict[int, ExecutionPrograms | None] = {}
        #: The remaining batches of a row's children, by the depth of the cascade.
        self._children: dict[int, AsyncIterator[Rows]] = {}
        self._id_step: int = ctx.variables.get("auto_increment_increment", 1)
        self._options = WriterOptions(
            ctx.client.found_rows_flag,
            foreign_keys.checks_parents(ctx),
            (statement_time(ctx) - _EPOCH) // _MICROSECOND,
            None if ctx.has_plain_ids else self._id_step,
            get_max_string_bytes(ctx),
            self._postpones_keys(),
        )
        self.native = self._create_native(plan.get_native(describe_table(plan.writer, ctx), ctx))

    def _postpones_keys(self) -> bool:
        return self.writer.postpones_keys()

    def _create_native(self, plan: _native.WritePlan) -> _native.RowWriter:
        literals, table = self.params if self.plan.assignments else (), self.writer.table
        native = _native.RowWriter(plan, self.tx.handle, literals, DEFAULT, self._options)
        if table.temporary and not self.ctx.temporary.require_rows(table).rows:
            native.expect_empty_table()
        return native

    def compile_for_literals(self) -> None:
        """Let the core compute the assignments whose programs depend on `params`. This must precede all other calls."""
        if any(one.pinned or one.sized for one in self.plan.list_expressions()):
            description = describe_table(self.writer, self.ctx)
            self.native = self._create_native(self.plan.build_native(description, self.ctx, self.params))

    @property
    def counts(self) -> WriteCounts:
        return WriteCounts(*self.native.get_counts())

    async def run_all(self, operation: Operation, rows: WriteInput) -> None:
        """Call :meth:`run` for the result of a query."""
        if isinstance(rows, list):
            await self.run(operation, rows)
            return
        async for batch in read_all_batches(rows):
            await self.run(operation, batch)

    async def run(self, operation: Operation, inputs: Inputs) -> list[Row]:
        """Carry out an operation for each input row, and return the rows that it produces.

        Raises:
            MySQLError: a violated constraint, a lock wait's error, or an error of a value or a trigger.
        """
        results: list[Row] = []
        self._input_count += len(inputs)
        try:
            for part in _split(inputs):
                if self._input_count >= MANY_ROWS:
                    await escalate_locks(self.tx, *self.writer.related.values())
                self._inputs = part
                results += await self._run_part(operation, part)
        finally:
            self._children.clear()
        return results

    async def _run_part(self, operation: Operation, part: Inputs) -> list[Row]:
        native, rows = self.native, part.encode() if isinstance(part, LiteralRows) else part
        if len(rows) >= MANY_ROWS or is_long(rows):
            step = await run_on_worker(self.tx, self.writer.table, partial(native.start, operation, rows))
        else:
            step = native.start(operation, rows)
        while True:
            # The wait must follow, because only it leaves the queue that the writer has joined. It notices KILL too.
            if self._time_slice.is_over() and (isinstance(step, list) or step[0] != "wait"):
                await self._time_slice.yield_now()
            if isinstance(step, list):
                return step
            step = await self._answer(native, *step)

    async def _answer(
        self, native: _native.RowWriter, name: Request, table_id: int | None, arguments: Sequence[Value]
    ) -> _native._WriterStep:
        writer = self.writer if table_id is None else self.writer.get_child(table_id, self.ctx)
        try:
            answer = await self._get_handler(name)(writer, *arguments)
        except MySQLError as error:
            if not self.plan.ignore or not is_ignorable(error):
                raise
            self.ctx.warn("Warning", error.errno, error.message)
            return native.skip_row()
        if name == "pause":  # The writer has worked for milliseconds, and probably has more rows.
            return await run_on_worker(self.tx, self.writer.table, native.resume)
        if self._links is not None and name in ("fire", "store"):
            self._links.refresh(native, self.ctx)
        return native.answer(answer)

    def _get_handler(self, name: Request) -> _Handler:
        match name:
            case "open":
                return self._on_open
            case "describe":
                return self._on_describe
            case "wait":
                return self._on_wait
            case "pause":
                return self._on_pause
            case "fetch_pages":
                return self._on_fetch_pages
            case "spill":
                return self._on_spill
            case "fire":
                return self._on_fire
            case "normalize":
                return self._on_normalize
            case "find":
                return self._on_find
            case "find_by_key":
                return self._on_find_by_key
            case "find_children":
                return self._on_find_children
            case "read_children":
                return self._on_read_children
            case "require_single_row":
                return self._on_require_single_row
            case "has_stale_view":
                return self._on_has_stale_view
            case "store":
                return self._on_store
            case "store_default":
                return self._on_store_default
            case "store_generated":
                return self._on_store_generated
            case "store_id":
                return self._on_store_id
            case "store_cascaded":
                return self._on_store_cascaded
            case "replace_null":
                return self._on_replace_null
            case "enforce_not_null":
                return self._on_enforce_not_null
            case "reserve_ids":
                return self._on_reserve_ids
            case "report_huge_id":
                return self._on_report_huge_id
            case "advance_counter":
                return self._on_advance_counter
            case "generate_hidden_keys":
                return self._on_generate_hidden_keys
            case "check":
                return self._on_check
            case "refuse_duplicate":
                return self._on_refuse_duplicate
            case "refuse_cascaded_duplicate":
                return self._on_refuse_cascaded_duplicate
            case "postpone_orphan":
                return self._on_postpone_orphan
            case "postpone_referenced":
                return self._on_postpone_referenced
            case "refuse_orphan":
                return self._on_refuse_orphan
            case "refuse_referenced":
                return self._on_refuse_referenced
            case "require_visible_child":
                return self._on_require_visible_child
            case "report_cascaded":
                return self._on_report_cascaded
            case "refuse_outside_view":
                return self._on_refuse_outside_view
            case _:
                assert_never(name)

    # -- tables and waits ---------------------------------------------------------------------------------------------

    async def _on_open(self, writer: TableWriter, table_id: int, mode: LockMode | None) -> None:
        table = writer.related[table_id]
        if mode is not None:
            check_writer(self.tx, table, mode)
        await self.tx.use_table(table)
        self.tx.own_rows(table)  # COMMIT needs the keys of a table that is not in the catalog.

    async def _on_describe(self, writer: TableWriter) -> _native.TableDescription:
        return describe_table(writer, self.ctx).copy_native()

    async def _on_wait(self, _: TableWriter) -> None:
        await wait_for_lock(self.tx)

    async def _on_pause(self, _: TableWriter) -> None:
        await escalate_locks(self.tx, *self.writer.related.values())

    async def _on_fetch_pages(self, _: TableWriter, pages: _native.MissedPages) -> None:
        await fetch_pages(self.tx.engine.executor, pages, self.tx.ctx)

    async def _on_spill(self, _: TableWriter) -> None:
        await spill_rows(self.tx)

    async def _on_fire(self, writer: TableWriter, timing: int, event: int, old: Row, new: Row) -> Rows:
        kind = ("BEFORE", "AFTER")[timing], ("INSERT", "UPDATE", "DELETE")[event]
        return [await writer.triggers.fire(*kind, old or None, new or None, self.ctx, self.tx)]

    # -- rows that the row store can't find ---------------------------------------------------------------------------

    async def _on_normalize(self, writer: TableWriter, call: int, values: Row) -> Rows:
        return [describe_table(writer, self.ctx).layout.normalizers[call](values)]

    async def _prepare_lookup(self, table: Table) -> None:
        """Wait for the row store if the statement is large. Through a cascade, it can be so with few input rows."""
        self._lookup_count += 1
        is_large = max(self._input_count, self._lookup_count) >= MANY_ROWS
        if is_large and table.id not in self._unstored and not await require_in_row_store(self.tx, table):
            self._unstored.add(table.id)

    async def _on_find(self, writer: TableWriter, call: int, values: Row) -> Rows:
        lookup = describe_table(writer, self.ctx).layout.lookups[call]
        await self._prepare_lookup((search := lookup.search).table)
        if search.index is not None and search.index.kind == UNIQUE_MULTI_VALUED:
            return await find_by_element(self.tx, search.table, lookup.positions[0], values)
        if search.collations:
            return await find_by_columns(self.tx, search.table, search.columns, values, search.collations)
        row = await find_unique(self.tx, search.table, search.index, search.normalize(values))
        return () if row is None else (row,)

    async def _on_find_by_key(self, writer: TableWriter, table_id: int, key: Key) -> Rows:
        await self._prepare_lookup(table := writer.related[table_id])
        return () if (row := await find_unique(self.tx, table, None, key)) is None else (row,)

    async def _on_find_children(self, parent: TableWriter, call: int, depth: int, values: Row) -> Rows:
        """Return the first batch of a row's children. An empty row at its end says that there may be more."""
        search = describe_table(parent, self.ctx).layout.lookups[call].search
        await self._prepare_lookup(search.table)
        children = await spool_by_columns(self.tx, search.table, search.columns, values, search.collations)
        if isinstance(children, list):
            return children

        async def read() -> AsyncIterator[Rows]:
            async for batch in read_batches(children):
                yield [*batch, ()]

        self._children[depth] = read()
        return await self._on_read_children(parent, depth)

    async def _on_read_children(self, _: TableWriter, depth: int) -> Rows:
        return await anext(self._children[depth], None) or ()

    async def _on_require_single_row(self, writer: TableWriter, key: Key) -> Rows:
        has_duplicates = await find_duplicated_keys(self.tx, writer.table)
        self.tx.refuse_duplicated(writer.table, key)
        return [(int(has_duplicates),)]

    async def _on_has_stale_view(self, writer: TableWriter) -> Rows:
        """Say whether the table has committed changes that the transaction's read view doesn't show."""
        return [(int(bool(self.tx.snapshot_lsn) and not sees_newest(self.tx, [writer.table])),)]

    # -- values -------------------------------------------------------------------------------------------------------

    async def _convert(self, writer: TableWriter, position: int, value: Value, number: int) -> Rows:
        if is_large_json(writer.columns[position], value):
            value = await parse_json_in_thread(value)
        convert = writer.get_converters(self.ctx, lenient=self.plan.ignore)[position]
        return [(None if value is None else convert(value, max(number, 1), self.ctx.warn),)]

    async def _on_store(self, writer: TableWriter, call: int, at: int, position: int, number: int, row: Row) -> Rows:
        """Return the stored value, whether the core may reuse it for equal values, and whether notes are dropped."""
        assignment, given = self.plan.calls[call], self._inputs[at]
        if isinstance(source := assignment.source, RowExpression):
            is_shared = call < len(self.plan.assignments or ())
            if call not in self._programs:
                self._programs[call] = source.begin_execution(is_shared=is_shared)
            # With many rows in the plan, each value of VALUES is evaluated only once.
            is_kept = is_shared or len(self._programs) <= _MAX_KEPT_VALUES
            programs = self._programs[call] if is_kept else self._programs.pop(call)
            value = await source.evaluate(row, self.params if is_shared else given, self.ctx, self.tx, programs)
        elif isinstance(source, int):
            value = given[source]
        else:
            assert source is not None
            value = await source(tuple(given), row, Run(self.ctx, self.tx, self.params))
        if assignment.sets_insert_id:
            set_last_insert_id(self.ctx, value)
        warning_count, is_large = len(self.ctx.warnings), self._input_count >= MANY_ROWS
        ((stored,),) = await self._convert(writer, position, value, number)
        drops_notes = warning_count >= MAX_WARNINGS or not self.ctx.variables.get("sql_notes", True)
        return [(stored, int(is_large and len(self.ctx.warnings) == warning_count), int(is_large and drops_notes))]

    async def _on_store_default(self, writer: TableWriter, position: int, number: int, row: Row) -> Rows:
        value = await writer.compute_default(writer.columns[position], row, self.ctx, self.tx, self.plan.ignore)
        return await self._convert(writer, position, value, number)

    async def _on_store_generated(
        self, writer: TableWriter, position: int, number: int, allows_null: int, row: Row
    ) -> Rows:
        value = await dict(writer.generated)[position].evaluate(row, (), self.ctx, self.tx)
        if value is None and not allows_null:
            return await self._on_replace_null(writer, position)
        if value is not None and allows_null and position in find_computed_columns(writer.table, self.ctx.settings):
            # This value is only read, and another session's may have fitted. MySQL takes the nearest one.
            return [(writer.get_converters(self.ctx, lenient=True)[position](value, 1, lambda *_: None),)]
        return await self._convert(writer, position, value, number)

    async def _on_store_id(self, writer: TableWriter, value: int, number: int) -> Rows:
        assert writer.auto_position is not None
        return await self._convert(writer, writer.auto_position, value, number)

    async def _on_store_cascaded(self, parent: TableWriter, number: int, parent_row: Row, row: Row) -> Rows:
        violation = self._describe_referenced(parent, number, parent_row)
        error = foreign_keys.build_error(parent.engine.catalog_of(self.ctx), self.ctx, violation)
        return [cascaded_rows.store_values(parent.table, violation.child, violation.key, row, error)]

    async def _on_replace_null(self, writer: TableWriter, position: int) -> Rows:
        return [(writer.resolve_null(writer.columns[position], self.ctx, lenient=self._is_lenient),)]

    async def _on_enforce_not_null(self, writer: TableWriter, row: Row) -> Rows:
        return [writer.enforce_not_null(row, self.ctx, lenient=self._is_lenient)]

    # -- counters -----------------------------------------------------------------------------------------------------

    async def _on_reserve_ids(self, writer: TableWriter, count: int) -> Rows:
        raise RuntimeError("only a RowInserter generates ids")

    async def _on_report_huge_id(self, _: TableWriter, value: float) -> None:
        raise RuntimeError("only a RowInserter checks ids")

    async def _on_advance_counter(self, writer: TableWriter, stored: int) -> None:
        offset: int = self.ctx.variables.get("auto_increment_offset", 1)
        writer.engine.auto_increment.bump(writer.table, stored + (offset - stored - 1) % self._id_step)

    async def _on_generate_hidden_keys(self, writer: TableWriter, count: int) -> Rows:
        return [(writer.engine.auto_increment.next_hidden_key(writer.table, count),)]

    # -- violations ---------------------------------------------------------------------------------------------------

    async def _on_check(self, writer: TableWriter, number: int, row: Row) -> None:
        if writer is self.writer:
            await writer.check(number, row, self.ctx, self.tx)
        # A source that doesn't log its cascades has run the same cascade, and has accepted the row.
        elif not self.ctx.origin_server_id or self.ctx.postponed_keys is not None:
            await cascaded_rows.check(writer, number, row, self.ctx, self.tx)

    async def _on_refuse_duplicate(self, writer: TableWriter, number: int, row: Row) -> NoReturn:
        raise writer.build_duplicate_error(writer.claimed[number], row)

    async def _on_refuse_cascaded_duplicate(
        self, parent: TableWriter, number: int, unique: int, parent_row: Row, row: Row
    ) -> NoReturn:
        child, _ = describe_table(parent, self.ctx).layout.children[number]
        index = parent.get_child(child.id, self.ctx).claimed[unique]
        raise cascaded_rows.build_duplicate_error(parent.table, parent_row, child, index, row)

    def _describe_orphan(self, writer: TableWriter, number: int, row: Row) -> PostponedKey:
        table = writer.table
        return foreign_keys.describe_violation(table, table.foreign_keys[number], table, row, is_orphan=True)

    def _describe_referenced(self, parent: TableWriter, number: int, row: Row) -> PostponedKey:
        child, key = describe_table(parent, self.ctx).layout.children[number]
        return foreign_keys.describe_violation(child, key, parent.table, row, is_orphan=False)

    async def _on_postpone_orphan(self, writer: TableWriter, number: int, row: Row) -> None:
        assert self.ctx.postponed_keys is not None
        self.ctx.postponed_keys.append(self._describe_orphan(writer, number, row))

    async def _on_postpone_referenced(self, parent: TableWriter, number: int, row: Row) -> None:
        assert self.ctx.postponed_keys is not None
        self.ctx.postponed_keys.append(self._describe_referenced(parent, number, row))

    async def _on_refuse_orphan(self, writer: TableWriter, number: int, row: Row) -> NoReturn:
        raise foreign_keys.build_error(writer.engine.catalog, self.ctx, self._describe_orphan(writer, number, row))

    async def _on_refuse_referenced(self, parent: TableWriter, number: int, row: Row) -> NoReturn:
        violation = self._describe_referenced(parent, number, row)
        catalog = parent.engine.catalog_of(self.ctx)
        raise foreign_keys.build_error(catalog, self.ctx, violation)

    async def _on_require_visible_child(self, parent: TableWriter, number: int, row: Row) -> None:
        await self.writer.require_visible(self.tx, describe_table(parent, self.ctx).layout.children[number][0], row)

    async def _on_report_cascaded(self, parent: TableWriter, number: int, old: Row, new: Row) -> None:
        raise RuntimeError("only the PostgreSQL endpoint applies single keys")

    async def _on_refuse_outside_view(self, _: TableWriter, number: int) -> NoReturn:
        raise mysql_error(ER.VIEW_CHECK_FAILED, self.plan.view_checks[number][0])
